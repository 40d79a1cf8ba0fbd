//! `tribunal power` finds planted bugs, raises no false alarm, and updates Markdown tables.

use crate::{json, ran, shown};

#[test]
#[ignore = "slow"]
fn a_planted_bug_is_found_and_the_correct_protocol_holds() {
    let arguments = ["power", "register", "--mutants", "drop_force", "--campaigns", "1"];
    let arguments = [&arguments[..], &["--seeds", "4000"]].concat();
    let table = ran(&arguments).exits(0).out;
    let rows: Vec<&str> = table.lines().collect();
    assert_eq!(rows.len(), 5, "two strategies, without and with the bug:\n{table}");
    assert!(rows[4].starts_with("portfolio vs. random: 1.00× as fast"), "{table}");
    assert!(rows[..2].iter().all(|row| row.contains("holds, as expected")), "{table}");
    assert!(rows[2..].iter().any(|row| row.contains(" case")), "{table}");

    let printed = json(&ran(&[&arguments[..], &["--json"]].concat()).exits(0));
    assert_eq!(
        (&printed[0]["mutant"], &printed[0]["found"]),
        (&().into(), &Vec::<u64>::new().into())
    );
    for (line, holds) in [(&printed[0], true), (&printed[2], false)] {
        assert!(line["holds"] == holds && line["should_hold"] == holds, "{line}");
    }
    let found = printed[2..].iter().flat_map(|line| line["found"].as_array().expect("numbers"));
    assert!(found.count() > 0, "{printed:?}");
}

#[test]
#[ignore = "slow"]
fn several_bugs_get_a_total() {
    let bugs = "--mutants=drop_force,persist_instead_of_force";
    let flags = ["--strategies=portfolio", "--campaigns=1", "--seeds=2000"];
    let table = ran(&[&["power", "register", bugs], &flags[..]].concat()).exits(0).out;
    assert!(table.ends_with("portfolio finds 2 of 2 bugs, 2 in every campaign\n"), "{table}");
}

#[test]
#[ignore = "slow"]
fn a_page_keeps_its_text_and_the_rows_that_were_not_measured() {
    let page = crate::common::scratch_dir("power-table").join("bugs.md");
    std::fs::write(&page, "# Bugs\n").expect("a page");
    let path = page.to_str().expect("a plain path");
    for bug in ["drop_force", "send_before_force", "drop_force"] {
        ran(&["power", "register", "--mutants", bug, "--seeds", "90", "--table", path]).exits(0);
    }
    let text = std::fs::read_to_string(&page).expect("the page");
    assert!(text.starts_with("# Bugs\n\n| planted bug | about | random | portfolio |\n"), "{text}");
    let rows: Vec<&str> = text.lines().skip(4).filter_map(|row| row.split(" | ").next()).collect();
    assert_eq!(rows, ["| register", "| register + drop_force", "| register + send_before_force"]);
    ran(&["power", "register", "--mutants", "drop_force", "--table", &format!("{path}/below")])
        .exits(74);
}

#[test]
fn a_formatted_table_is_updated_and_one_of_other_strategies_is_left_alone() {
    let page = crate::common::scratch_dir("power-formatted").join("bugs.md");
    let before = "| planted bug   | about | aimed |\r\n| --- | --- | --- |\r\n\
                  | register      | old   | old   |\r\n| bank          | kept  | kept  |\r\n";
    std::fs::write(&page, before).expect("a page");
    let text = || std::fs::read_to_string(&page).expect("the page");
    let arguments =
        ["power", "register", "--mutants=drop_force", "--seeds=90", "--table", shown(&page)];
    ran(&arguments).exits(64).complains(&["--strategies aimed"]);
    assert_eq!(text(), before);
    ran(&[&arguments[..], &["--strategies=aimed"]].concat()).exits(0);
    let text = text();
    assert!(text.contains("kept") && !text.contains("| old"), "{text}");
    assert_eq!(text.matches("\r\n").count(), 5, "{text}");
}

#[test]
fn a_search_without_cases_proves_nothing() {
    let arguments = ["power", "register", "--mutants", "drop_force", "--seeds", "0"];
    let ran = ran(&arguments).exits(2);
    assert!(ran.out.contains("nothing proved") && !ran.out.contains("holds"), "{}", ran.out);
}

#[test]
fn an_unknown_mutant_is_refused() {
    let arguments = ["power", "register", "--mutants", "drop_forse"];
    ran(&arguments).exits(64).complains(&["\"drop_forse\"", "nearest is \"drop_force\""]);
}
