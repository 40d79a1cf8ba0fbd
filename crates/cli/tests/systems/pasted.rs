//! Requests as people paste them either work, or get a message that names the cause.

use super::{IDLE, Project};

fn project(requests: &str) -> Project {
    Project::new(&format!(
        "faults = 'none'\nseeds = 2\n{IDLE}[requests]\n{requests}\n\
         [workload]\nsetup = ': >/tmp/state'\nstate = 'cat /tmp/state'\n"
    ))
}

#[test]
fn a_browsers_quotes_work_without_bash() {
    let request = r"add = '''echo say $'it\'s\u0021' >>/tmp/state'''";
    project(request).expect("test", 0, &["say it's!"]);
}

#[test]
fn mistakes_name_their_cause() {
    for (line, words) in [
        ("add = 'curl web/cart -d a=1&b=2'", "`add` has an unquoted `&`"),
        ("faults = 'crash'", "move it to the top of the file"),
        ("seeds = 3", "move it to the top of the file"),
        ("recovery_time = '9s'", "move it to [workload]"),
    ] {
        project(line).expect("test", 65, &[words]);
    }
    project("add = 'false http://localhost:8000/'").expect("test", 2, &["connects to localhost"]);
}

#[test]
fn a_request_may_have_the_name_of_a_setting() {
    project("faults = 'echo a >>/tmp/state'\nsetup = 'true'").expect("test", 0, &["HOLDS"]);
}
