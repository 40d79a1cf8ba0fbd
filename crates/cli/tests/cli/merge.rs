//! Merged shards give the same result as an unsharded search.

use super::{KNOWN_BAD, json, tribunal, typed};
use crate::common::{run, scratch_dir};
use serde_json::Value;
use std::path::Path;

/// Runs a search in `shards` parts and merges them. With 0, runs it unsharded.
fn results(dir: &Path, arguments: &str, shards: usize, code: i32) -> Vec<Value> {
    let explore = format!("explore --no-shrink {arguments}");
    if shards == 0 {
        return json(&typed(&format!("{explore} --json"), dir).exits(code));
    }
    let mut merge = "merge --json --no-shrink".to_owned();
    for shard in (1..=shards).rev() {
        let ran = typed(&format!("{explore} --shard {shard}/{shards} --out {shard}.jsonl"), dir);
        assert!(ran.code == 0 || ran.code == code, "{shard}/{shards}: {}", ran.err);
        merge += &format!(" {shard}.jsonl");
    }
    json(&typed(&merge, dir).exits(code))
}

#[test]
#[ignore = "slow"]
fn merged_shards_equal_an_unsharded_campaign() {
    let campaigns = [
        ("login --seeds 4200", 0),
        ("register --strategy sweep --faults loss --seeds 2200", 0),
        (&format!("{KNOWN_BAD} --seeds 500 --strategy random --campaign 0x7"), 1),
        ("register --mutant send_before_force --faults crash,loss --first", 1),
    ];
    for (nth, (arguments, code)) in campaigns.into_iter().enumerate() {
        let dir = scratch_dir(&format!("shards-{nth}"));
        let mut whole = results(&dir, arguments, 0, code);
        for line in &mut whole {
            if let Some(speed) = line.get_mut("cases_per_second") {
                *speed = 0.into();
            }
        }
        for shards in [1, 2, 7] {
            assert_eq!(results(&dir, arguments, shards, code), whole, "{arguments:?} in {shards}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_shard_that_is_missing_is_named() {
    let dir = scratch_dir("missing-shard");
    let ran = |words: &str| typed(words, &dir);
    ran("explore register --seeds 300 --shard 1/3").exits(64).complains(&["--out FILE"]);
    ran("explore register --seeds 300 --shard 4/3 --out 4").exits(64).mentions(&["2/7"]);
    ran("explore register --seeds 300 --shard 1/99999 --out 4").exits(64).mentions(&["65,535"]);
    ran("explore register --seeds 300 --shard 1/3 --out 1").exits(0);
    ran("explore register --seeds 300 --shard 3/3 --out 3").exits(0);
    let again = "explore register --seeds 300 --shard 2/3 --out FILE";
    ran("merge 1 3").exits(65).complains(&["shard 2/3", again]);
    ran("explore register --seeds 200 --shard 2/3 --out 2").exits(0);
    ran("merge 1 2 3").exits(65).complains(&["2:1", "--seeds 200", "--seeds 300"]);
    ran("explore register --seeds 300 --out 2").exits(0);
    ran("merge 1 2 3").exits(65).complains(&["no shard's result"]);
    ran("merge 1 2 none").exits(65);
}

#[test]
#[ignore = "slow"]
fn a_shard_is_merged_only_as_it_was_written() {
    let dir = scratch_dir("changed-shard");
    let ran = |words: &str| typed(words, &dir);
    let written = |flags: &str| {
        ran(&format!("explore register {flags} --out other")).exits(0);
        std::fs::read_to_string(dir.join("other")).expect("a result")
    };
    let with = |text: String| {
        std::fs::write(dir.join("other"), text).expect("a file");
        ran("merge 1 other")
    };
    ran("explore register --seeds 200 --campaign 1 --shard 1/2 --out 1").exits(0);
    let second = written("--seeds 200 --campaign 1 --shard 2/2");
    ran("merge 1 other --out ./1").exits(64).complains(&["overwrite 1"]);
    with(format!("\u{feff}{second}\r\n{second}")).exits(0);
    with(second.replace("\"steps\":", "\"steps\":1")).exits(65).complains(&["other:1: changed"]);
    // Imitate another build: run different cases, but record the first shard's arguments.
    let other = written("--seeds 200 --campaign 2 --shard 2/2").replace("\"0x2\"", "\"0x1\"");
    with(other).exits(65).complains(&["one build"]);
    let other = written("--seeds 100 --campaign 1 --shard 1/2").replace("\"100\"", "\"200\"");
    with(other).exits(65).complains(&["different result for shard 1/2"]);

    let empty = ran("explore register --seeds 9 --shard 2/2 --out 2").exits(0).out;
    assert!(empty.contains("no cases") && !empty.contains("UNKNOWN"), "{empty}");
}

/// Earlier releases did not take the first part of a signature for a pattern.
#[test]
fn a_shard_that_stopped_at_a_failure_which_is_now_ignored_does_not_hold() {
    let dir = scratch_dir("stopped-shard");
    let flags = "--except none --no-shrink --shard 1/1 --out 1";
    typed(&format!("explore naive::lock_redis --seeds 400 {flags}"), &dir).exits(1);
    let shard = std::fs::read_to_string(dir.join("1")).expect("a result");
    std::fs::write(dir.join("1"), shard.replace("\"none\"", "\"lock\"")).expect("a file");
    let merged = typed("merge 1", &dir).exits(2);
    assert!(merged.out.contains("shard 1/1 stopped at an ignored failure"), "{}", merged.out);
    assert!(!merged.err.contains("no case failed"), "{}", merged.err);
}

/// Runs the commands of each file in `examples/templates/many-machines` locally, one shard at a
/// time.
#[cfg(unix)]
#[test]
#[expect(clippy::disallowed_methods, reason = "the scripts look for `tribunal` where a shell does")]
#[ignore = "slow"]
fn the_files_for_clusters_divide_a_campaign() {
    use std::process::Command;

    let examples =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/templates/many-machines");
    let dir = scratch_dir("clusters");
    let program = Path::new(env!("CARGO_BIN_EXE_tribunal")).parent().expect("a directory");
    let path = format!("{}:{}", program.display(), std::env::var("PATH").expect("a path"));
    let start = |command: &mut Command| {
        run(command.current_dir(&dir).env("PATH", &path).env_remove("CI")).exits(0);
    };
    let merged = |count: usize| {
        let files: Vec<String> = (1..=count).map(|shard| format!("shard-{shard}.jsonl")).collect();
        let words = [&["merge", "--json"], &*files.iter().map(String::as_str).collect::<Vec<_>>()];
        let lines = json(&run(tribunal(&words.concat()).current_dir(&dir)).exits(0));
        lines[0]["cases"].as_u64()
    };

    let submit = |array: &[u32]| {
        for shard in array {
            start(
                Command::new(examples.join("slurm.sh"))
                    .args(["register", "--seeds", "3000"])
                    .env("SLURM_ARRAY_TASK_ID", shard.to_string())
                    .env("SLURM_ARRAY_TASK_COUNT", array.len().to_string())
                    .env("SLURM_CPUS_PER_TASK", "2"),
            );
        }
    };
    submit(&[1, 2, 3, 4, 5, 6, 7]);
    std::fs::remove_file(dir.join("shard-3.jsonl")).expect("a result");
    submit(&[3]);
    assert_eq!(merged(7), Some(3000));

    let job = std::fs::read_to_string(examples.join("kubernetes.yaml")).expect("the job");
    let (_, script) = job.split_once("- |\n").expect("a script");
    let (script, _) = script.split_once("volumeMounts").expect("its end");
    let script = script.replace("raft_register --seeds 7000000", "register --seeds 700");
    for index in 0..7 {
        let index = index.to_string();
        start(Command::new("sh").args(["-c", &script]).env("JOB_COMPLETION_INDEX", index));
    }
    assert_eq!(merged(7), Some(700));
    // The Job's script turns exit code 1 (a violation) into 0, and passes the others through.
    for (code, seen) in [(1, 0), (2, 2), (64, 64), (70, 70), (74, 74), (75, 75)] {
        let script = format!("tribunal() {{ return {code}; }}\n{script}");
        run(Command::new("sh").args(["-c", &script]).env("JOB_COMPLETION_INDEX", "0")).exits(seen);
    }

    let workflow = std::fs::read_to_string(examples.join("github.yml")).expect("the workflow");
    let steps = workflow.lines().filter_map(|line| line.split_once("run: cargo run --release --"));
    let steps: Vec<String> = steps.map(|(_, words)| format!("tribunal{words}")).collect();
    for shard in 1..=7 {
        let variables = [("CAMPAIGN", "register --seeds 350"), ("SHARD", &shard.to_string())];
        start(Command::new("sh").args(["-c", &steps[0]]).envs(variables));
    }
    start(Command::new("sh").args(["-c", &steps[1]]));
    assert_eq!(merged(7), Some(350));
}
