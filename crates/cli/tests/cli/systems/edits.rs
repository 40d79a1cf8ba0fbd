//! A failure is shrunk in few runs, and its saved case outlives edits of the system.

use super::{Project, guide_block, matches};
use crate::common::{files, json};
use std::fs;

/// A register that answers before its rename is durable.
const REGISTER: &str = r#"
import _socket, os, time
def sync(path):
    os.fsync(os.open(path, os.O_RDONLY))
def handle(f, value="null"):
    # on request
    if f == "write":
        with open("new", "w") as file:
            file.write(value)
        sync("new")
        os.rename("new", "value")
        # the fix
    return open("value").read() if os.path.exists("value") else 0
# on start
listener = _socket.socket()
listener.setsockopt(_socket.SOL_SOCKET, _socket.SO_REUSEADDR, 1)
listener.bind(("", 7000))
listener.listen()
while True:
    connection = _socket.socket(fileno=listener._accept()[0])
    try:
        connection.settimeout(1)
        connection.sendall(f"ok {handle(*connection.recv(99).decode().split())}\n".encode())
    except (OSError, TypeError):
        pass
    connection.close()
"#;

/// Two processes that share a counter without a lock.
const COUNTER: &str = r#"
def handle(f):
    # on request
    counter = os.open("counter", os.O_RDWR | os.O_CREAT)
    ticket = int(os.pread(counter, 20, 0) or 0) + 1
    os.pwrite(counter, b"%20d" % ticket, 0)
    return ticket
os.fork()
while True:"#;

/// Edits that leave the bug in place.
const HARMLESS: [(&str, &str); 2] = [
    ("# on start", "time.sleep(0.05)"),
    ("# on request", "print(f, file=open('access.log', 'a'))"),
];

fn register() -> Project {
    let client = "while read -u 4 n _; do
        if ((n % 2)); then call read; else call write $((n + 1)); fi; done 4<$TRIBUNAL_PLAN";
    let project = Project::of_server("", client, "check = '--model cas-register --initial 0'");
    project.edit("tribunal.toml", "'none'\nseeds = 3\nshrink = false", "'power_loss'");
    project.with("server.py", REGISTER)
}

impl Project {
    /// Returns the path of its only saved case.
    fn only_case(&self) -> String {
        let [saved] = &files(&self.path("tests/repros"))[..] else { panic!("expected one case") };
        saved.strip_prefix(&self.0).expect("its own").display().to_string()
    }

    fn text(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect("a file")
    }

    /// Searches, and returns the number of runs that have shrunk the failure.
    fn shrink_runs(&self) -> u64 {
        let lines = json(&self.run("test --json").exits(1));
        lines.iter().find_map(|line| line["shrink_runs"].as_u64()).expect("a shrunk failure")
    }
}

#[test]
#[ignore = "slow"]
fn a_case_outlives_edits_and_catches_a_regression() {
    let project = register();
    assert!(project.shrink_runs() <= 30);
    let saved = project.only_case();
    let (once, mark) = (format!("replay --once {saved}"), format!("mark-fixed {saved}"));
    let open = project.text(&saved);
    let anchor = guide_block("saved-cases.md", "[[case.nodes.anchors]]");
    assert!(matches(&format!("…\n{anchor}…"), &open), "{open}");
    for (old, new) in HARMLESS {
        project.edit("server.py", old, new);
        project.expect(&once, 1, &["server.py has changed"]);
    }
    project.expect(&mark, 1, &["does not pass"]);

    project.edit("server.py", "# the fix", "sync('.')");
    project.expect(&format!("shrink --refit {saved}"), 0, &["is unchanged"]);
    assert_eq!(project.text(&saved), open);
    project.expect(&mark, 0, &["similar cases did not have its failure"]);
    let unchanged = project.run(&format!("replay {saved}")).exits(0);
    assert!(!unchanged.out.contains("similar"), "{}", unchanged.out);

    project.edit("server.py", "sync('.')", "pass");
    project.expect(&once, 1, &["reproduces"]);
    project.expect("test", 1, &["fixed, but it fails again"]);
}

#[test]
#[ignore = "slow"]
fn a_case_whose_event_is_gone_drifts_and_a_similar_one_fails() {
    let project = register();
    project.expect("test", 1, &[]);
    let saved = project.only_case();
    // The reply is the last event of a write, so the power loss follows it.
    project.edit("server.py", "f\"ok {", "f\"info {");
    project.edit("client.sh", "entry $type", "entry ok");
    project.expect(&format!("replay --once {saved}"), 2, &["`db: send \"ok\"", "db now does"]);
    project.expect(&format!("replay {saved}"), 1, &["the case passes, but similar case"]);

    project.edit(&saved, "status = \"open\"", "status = \"fixed\"");
    project.expect(&format!("replay --once {saved}"), 0, &["note     fault"]);
    project.expect("test", 1, &["the similar case, as open", "nearby   tried"]);
    assert_eq!(files(&project.path("tests/repros")).len(), 2);
}

#[test]
#[ignore = "slow"]
fn a_race_outlives_edits() {
    let client = "while read -u 4 _; do call generate; done 4<$TRIBUNAL_PLAN";
    let project = Project::of_server("", client, "check = '--checker unique-ids'");
    project.edit("tribunal.toml", "seeds = 3\nshrink = false", "seeds = 400");
    project.edit("tribunal.toml", "clients = 1", "clients = 3");
    let project = project.with("server.py", REGISTER.replace("while True:", COUNTER));
    project.expect("test", 1, &["2 ops"]);
    let saved = project.only_case();
    for (old, new) in HARMLESS {
        project.edit("server.py", old, new);
        project.expect(&format!("replay --once {saved}"), 1, &[]);
    }
}

/// The first call now waits for the second, whose anchor waits for the first.
#[test]
fn a_call_does_not_wait_forever_for_its_anchor() {
    let client = "read n _ <$TRIBUNAL_PLAN; entry invoke write 1; touch /tmp/$n
        until [ -e /tmp/1 ] || ! [ -e waits ]; do sleep 1; done; entry ok write 1";
    let project = Project::of_client(client, "operations = 1\ncheck = '--model cas-register'");
    project.edit("tribunal.toml", "clients = 1", "clients = 2");
    let case = r#"version = 1
status = "fixed"
signature = "progress / no end"
message = ""
digest = ""
tribunal = "0.1.0+kernel.3"
engine = "service"
[case]
version = 1
scenario = "tribunal.toml"
seed = "0x1"
heal_at = "2s"
end_at = "1m"
sync = "0s"
faults = []
clients = { count = 2, give_up = "5s", deduplicated = false }
network = { profile = "datagram", fastest = "1ms", slowest = "1ms", tail = "1s" }
calls = [
    { id = 0, at = "100ms", client = 0, to = 0, op = "another operation" },
    { id = 1, at = "200ms", client = 1, to = 0, op = "another operation" },
]
[[case.nodes]]
name = "idle"
choices = { exact_calls = true }
anchors = [{ places = "call 1", since = "call 0", has_ended = true, delay = "1ms" }]
"#;
    let project = project.with("waits", "").with("tests/repros/tribunal-toml/a.toml", case);
    project.expect("replay --once tests/repros/tribunal-toml/a.toml", 0, &["10200 ms"]);
}

#[test]
fn shrinking_is_limited_by_runs() {
    let project = Project::of_client("[ $TRIBUNAL_OPERATIONS -lt 3 ]", "");
    project.edit("tribunal.toml", "shrink = false", "shrink_runs = 2");
    project.expect("test", 1, &["shrinking stopped early"]);
    project.edit("tribunal.toml", "shrink_runs = 2", "shrink_runs = 0");
    project.expect("test", 65, &["shrink_runs"]);
}
