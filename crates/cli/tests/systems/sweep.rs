//! The sweep's cases that follow a message or outlast a timeout, and the requests that it skips.

use super::images::saved_case;
use super::{IDLE, Project};

const BOOKING: &str = include_str!("../../../../tests/systems/requests/booking.py");
/// Sends a line to a machine, and prints the reply. Fails unless that is a whole line.
const ASK: &str = r#"exec 3<>/dev/tcp/$1/80 && echo "${*:2}" >&3 && read -r <&3 && echo $REPLY"#;

fn booking(bug: &str, faults: &str, request: &str) -> Project {
    let file = format!(
        "faults = '{faults}'\nseeds = 12\nenv.BUG = '{bug}'\n\
         [machines.seats]\nrun = 'python3 -S $TRIBUNAL_PROJECT/booking.py seats'\nready = 80\n\
         [machines.agent]\nrun = 'python3 -S $TRIBUNAL_PROJECT/booking.py agent'\nready = 80\n\
         [requests]\nbook = 'bash ask.sh {request}'\n\
         [workload]\nstate = 'bash ask.sh seats count'\n"
    );
    Project::new(&file).with("booking.py", BOOKING).with("ask.sh", ASK)
}

fn find_replay_and_fix(bug: &str, faults: &str, fault_text: &str) {
    let project = booking(bug, faults, "agent book");
    project.expect("test", 1, &["no serial run leaves this state", "1 fault ·", fault_text]);

    let saved = saved_case(&project);
    project.expect(&format!("replay {saved}"), 1, &[", as saved", fault_text]);

    project.edit("tribunal.toml", &format!("'{bug}'"), "''");
    project.expect(&format!("mark-fixed {saved}"), 0, &["must do so from now on"]);
}

#[test]
#[ignore = "slow"]
fn a_stall_outlasts_the_timeout_of_its_sender() {
    find_replay_and_fix("late-try", "pause", "is released after 12.0s");
}

#[test]
#[ignore = "slow"]
fn a_sender_without_a_timeout_holds() {
    let project = booking("patient", "pause", "agent book");
    project.expect("test --seeds 8", 0, &["all 6 single-fault cases"]);
}

#[test]
#[ignore = "slow"]
fn a_connection_is_reset_between_two_statements() {
    find_replay_and_fix("idle", "reset", "is reset between two messages");
}

#[test]
#[ignore = "slow"]
fn a_machine_stops_after_the_last_send_of_its_reply() {
    let project = booking("", "crash", "seats try a");
    project.expect("test --seeds 2 --no-shrink", 1, &["step     1 of 1 of book"]);
}

#[test]
fn a_request_that_cannot_be_swept_is_named() {
    let project = Project::new(&format!(
        "faults = 'none'\n{IDLE}[requests]\n\
         open = {{ run = 'echo open >/tmp/door', retry = true }}\nlock = 'echo locked >/tmp/door'\n\
         [workload]\nsetup = 'echo shut >/tmp/door'\nstate = 'cat /tmp/door'\n\
         final = '! grep locked /tmp/door'\n"
    ));
    project.expect("test --seeds 1", 0, &["`lock` was not swept"]);
}
