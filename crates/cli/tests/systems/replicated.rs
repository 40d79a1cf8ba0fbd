//! Tests settings that differ between cases (`[vary]`), invariants across machines, and the panics
//! of Rust programs.

use super::commands::shell;
use super::images::saved_case;
use super::{IDLE, Project, guide_block};
use crate::common::json;

/// Returns a project whose two machines run a script and then idle.
fn replicas(script: &str) -> Project {
    let machines = "[machines.replica]\ncount = 2\nready = 'true'\n\
                    run = 'sh $TRIBUNAL_PROJECT/replica.sh && sleep 1d'";
    let report = r#"report() { echo "$1" >>"$ANTITHESIS_SDK_LOCAL_OUTPUT"; }"#;
    Project::of_machines(machines, "sleep 1; checked", "")
        .with("replica.sh", format!("{report}\n{script}"))
}

#[test]
fn a_failure_needs_one_value_and_drifts_without_it() {
    let project = replicas("echo $SNAPSHOT_EVERY >/tmp/every");
    let client = ". ./functions.sh; sleep 1; checked; [ $(cat /tmp/every) -gt 5 ]";
    let project = project.with("client.sh", client);
    let table = guide_block("clusters.md", "[vary]");
    project.edit(
        "tribunal.toml",
        "[workload]",
        &format!("{table}MODE = ['a', 'b', true]\n[workload]"),
    );
    project.edit("tribunal.toml", "shrink = false", "");

    let needs = ["  settings SNAPSHOT_EVERY = 5\n", "the setting SNAPSHOT_EVERY = 5\n"];
    project.expect("test --seeds 40", 1, &needs);
    let replay = &format!("replay {}", saved_case(&project));

    // A saved case stores the value and not its index, so reordering the list changes nothing.
    project.edit("tribunal.toml", "20, 5]", "5, 20]");
    project.expect(replay, 1, &["reproduces"]);
    project.edit("tribunal.toml", "5, 20]", "20]");
    project.expect(replay, 2, &["no longer has the setting SNAPSHOT_EVERY = 5"]);
}

#[test]
#[ignore = "slow"]
fn requests_are_compared_with_serial_runs_that_have_their_values() {
    let project = Project::new(&format!(
        "faults = 'none'\nseeds = 16\nvary.WORD = ['a', 'b']\n{IDLE}\
         [requests]\nadd = 'echo $WORD >>/tmp/state'\n\
         [workload]\nsetup = ': >/tmp/state'\nstate = 'cat /tmp/state'"
    ));

    let report = &json(&project.run("test --json").exits(0))[0];
    let counts = ["a", "b"].map(|value| report["evidence"]["settings"]["WORD"][value].as_u64());
    assert!(counts.iter().all(|count| *count > Some(0)), "{report}");
}

/// Returns a project whose machine fails unless `setup` has seen the same values as `run`.
fn configured(keys: &str) -> Project {
    let machine = "[machines.db]\nready = 'true'\nsetup = 'sh $TRIBUNAL_PROJECT/configure.sh'\n\
                   run = '[ $(cat db.conf) = $SIZE$MODE ] && sleep 1d'";
    let project = Project::of_machines(machine, "sleep 1; checked", "");
    project.set(keys);
    project.with("configure.sh", "echo $SIZE$MODE >db.conf")
}

#[test]
fn a_script_of_setup_gets_the_values_of_the_case() {
    let project = configured("vary = { MODE = ['a', 'b'], OTHER = [1, 2], SIZE = [5000, 3] }");
    project.expect("test --seeds 16 --faults none", 0, &["varied   SIZE", "varied   MODE"]);

    let project = project.with("configure.sh", "[ $SIZE != 3 ] && echo $SIZE$MODE >db.conf");
    project.expect("test", 2, &["the setup", "settings SIZE = 3"]);
}

#[test]
fn a_prepared_system_warns_that_its_disks_do_not_vary() {
    let project = configured("prepare = true\nenv.SIZE = '1'\nvary.OTHER = [1, 2]");
    project.expect("test --seeds 8 --faults none", 0, &["only with the first value of OTHER"]);
}

#[test]
fn a_variable_that_cannot_vary_is_refused() {
    for (keys, error) in [
        ("vary.A = []", "expected a list of values"),
        ("vary.A = 5", "expected a list of values"),
        ("vary.A = [[1]]", "expected a list of values"),
        ("vary.'a b' = [1]", "expected the name of a variable"),
        ("vary.TRIBUNAL_INDEX = [1]", "sets TRIBUNAL_INDEX itself"),
        ("vary.A = [1]\nenv.B = '$A'", "`env` cannot refer to $A"),
        ("vary.SIZE = [1]\nprepare = true", "`setup` runs once for all cases"),
    ] {
        let project = Project::of_machines(&format!("{IDLE}setup = 'echo $SIZE'"), "checked", "");
        project.set(keys);
        project.expect("test", 65, &["tribunal.toml:", error]);
    }
}

#[test]
fn any_program_can_write_the_claims_of_the_guide() {
    let claims = guide_block("clusters.md", r#"{"tribunal_agree""#);
    let script = String::from_iter(claims.lines().map(|claim| format!("report '{claim}'\n")));
    replicas(&script.repeat(2)).expect("test", 0, &[r#""applied entry" 3, "vote" 3"#]);

    let differs = script.replace(r#""term": 2"#, r#""term": '$TRIBUNAL_INDEX'"#);
    let words =
        ["signature  invariant / applied entry", r#"INVARIANT applied entry 7: {"term":1}"#];
    replicas(&differs).expect("test", 1, &words);

    let decreases = script.clone() + &script.replace("[2, 1]", "[1, 9]");
    replicas(&decreases).expect("test", 1, &["invariant / vote", "has [1, 9], but had [2, 1]"]);

    for (old, new) in [
        ("[2, 1]", "-1"),
        ("tribunal_agree", "tribunal_agrees"),
        ("key", "id"),
        ("tribunal_agree", "agree"),
        (": 7", ": 18446744073709551616001"),
    ] {
        replicas(&script.replace(old, new)).expect("test", 2, &["wrote an invalid assertion"]);
    }
}

/// A replica that breaks an invariant by naming itself as the leader. With an argument, a thread
/// panics first, and the main thread then panics too.
///
/// The test below expects the call of `agree` on line 8 of this text.
const PROGRAM: &str = r#"
fn main() {
    std::thread::sleep(std::time::Duration::from_millis(500));
    let panics = std::env::args().len() > 1;
    std::thread::spawn(move || assert!(!panics, "the log has a hole")).join().expect("no core");

    probe::never_decreases("vote", [2, 1]);
    probe::agree("\"leader\"\n", 2, std::env::var("TRIBUNAL_MACHINE").unwrap());
}
"#;

#[test]
#[ignore = "slow"]
fn a_rust_program_has_invariants_and_its_first_panic_is_the_cause() {
    let manifest = format!(
        "package = {{ name = 'node', edition = '2021' }}\n\
         dependencies.probe.path = '{}/../probe'\n[workspace]",
        env!("CARGO_MANIFEST_DIR")
    );
    let project = replicas("$TRIBUNAL_PROJECT/node").with("Cargo.toml", manifest);
    let project = project.with("src/main.rs", PROGRAM);
    shell(&project, "cargo build && cp target/debug/node . && TRIBUNAL_MACHINE=a ./node").exits(0);

    project.expect("test --repros target/first", 1, &["has \"replica-", " · src/main.rs:8"]);

    project.edit("replica.sh", "/node", "/node panic");
    let words = ["signature  panic / panic / main.rs: the log has a hole", "  then     replica-"];
    project.expect("test", 1, &words);
}
