//! A search of the catalog: what it leaves in a user's project, and what it has not tested.

use crate::common::{files, scratch_dir};
use crate::{json, typed};
use std::fs;

#[test]
fn a_search_of_all_scenarios_leaves_a_project_alone() {
    let project = scratch_dir("whole-catalog");
    fs::write(project.join("tribunal.toml"), "").expect("a file");

    // One case each is too few to catch every broken protocol.
    let report = typed("explore --seeds 1 --no-shrink", &project).exits(2).out;
    let first_line = report.lines().next().expect("a line");
    assert!(first_line.contains("`tribunal test`"), "{report}");

    let mut outside_target = files(&project);
    outside_target.retain(|file| !file.starts_with(project.join("target")));
    assert_eq!(outside_target, [project.join("tribunal.toml")]);
    assert!(!project.join("tests").exists());

    let (_, id) = report.trim_end().rsplit_once(" replay ").expect("a command");
    assert!(!id.contains('/'), "{id}");
    typed(&format!("replay {id}"), &project).exits(1);
}

#[test]
fn a_committed_case_keeps_its_id_when_it_is_found_again() {
    let project = scratch_dir("found-again");
    typed("explore naive::lock_redis --no-focus --no-shrink", &project).exits(1);
    let committed = &files(&project.join("tests/repros"))[0];
    let id = committed.file_stem().expect("a name").display();

    let temporary = project.join("target/tribunal/repros");
    let text = fs::read_to_string(committed).expect("a case");
    fs::create_dir_all(&temporary).expect("a directory");
    fs::write(temporary.join(format!("{id}.toml")), text + "# again\n").expect("a file");

    typed(&format!("replay {id}"), &project).exits(1);
}

#[test]
fn a_pass_names_the_faults_that_it_has_not_exercised() {
    let project = scratch_dir("not-exercised");
    let explore = "explore register --seeds 200";

    // Random cases have no reboots, unless the scenario or a flag asks for them.
    let report = typed(&format!("{explore} --strategy random"), &project).exits(0).out;
    let (_, missed) = report.split_once("faults not exercised").expect("a list");
    assert!(missed.contains("reboot") && !missed.contains("crash"), "{report}");
    assert!(report.contains("22 of 23 kinds"), "{report}");

    let lines = json(&typed(&format!("{explore} --json"), &project).exits(0));
    assert_eq!(lines[0]["not_exercised"], serde_json::json!([]));
}

#[test]
fn a_report_says_partition_where_its_json_says_cut() {
    let project = scratch_dir("partition");
    let explore = "explore register --seeds 200";

    let report = typed(&format!("{explore} --verbose"), &project).exits(0).out;
    let words: Vec<_> = report.split_whitespace().collect();
    assert!(words.contains(&"partition") && !words.contains(&"cut"), "{report}");

    let lines = json(&typed(&format!("{explore} --json"), &project).exits(0));
    assert!(lines[0]["faults"]["cut"]["effective"].as_u64() > Some(0), "{}", lines[0]);
}
