//! What the runs of `[requests]` do besides the requests: late readings and warnings.

use super::{IDLE, Project};

/// Returns a project whose commands only share files in /tmp.
fn project(settings: &str, request: &str, workload: &str) -> Project {
    Project::new(&format!(
        "{settings}\nseeds = 6\nshrink = false\n{IDLE}[requests]\nadd = '{request}'\n\
         [workload]\nstate = 'cat /tmp/state'\n{workload}\n"
    ))
}

const SETUP: &str = "setup = ': >/tmp/state'";

#[test]
#[ignore = "slow"]
fn a_late_reading_is_no_operation_and_precedes_a_final_that_changes_the_state() {
    let last = "test $(wc -l </tmp/state) = $TRIBUNAL_OPERATIONS && echo drained >/tmp/state";
    let workload = format!("{SETUP}\nrecovery_time = '5s'\nfinal = '{last}'");

    let project = project("faults = 'crash'", "echo a >>/tmp/state", &workload);
    project.expect("test", 0, &["185s after the faults", "`recovery_time` makes that longer"]);
}

#[test]
#[ignore = "slow"]
fn the_advice_for_a_failure_without_faults_makes_it_a_violation() {
    let request = "mkdir /tmp/lock && sleep 1 && echo a >>/tmp/state && rmdir /tmp/lock";
    let advice = "available_during = \"none\"";

    let project = project("faults = 'none'", request, SETUP);
    project.expect("test", 0, &["`add` failed without any fault", "File exists", advice]);

    project.edit("tribunal.toml", "seeds =", &format!("{advice}\nseeds ="));
    project.expect("test", 1, &["got no answer", "File exists"]);
}
