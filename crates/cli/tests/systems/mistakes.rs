//! Tests that each mistake in `tribunal.toml` is reported with its line number.

use super::Project;

/// A valid file of seven lines.
const FILE: &str = "seeds = 1\n[machines.db]\nrun = 'sleep 1d'\nready = 80\n[workload]\nrun = 'true'\nclients = 1\n";

/// Each row replaces one line of `FILE`. The error must name that line, and contain the message.
#[test]
fn each_mistake_has_its_line() {
    let long_name = format!("[machines.{}]", "a".repeat(61));
    for (line, text, message) in [
        (1, "seed = 1", "unknown key `seed`, expected one of `seeds`"),
        (1, "seeds = ", ""),
        (1, "faults = 'crsh'", "no fault kind \"crsh\""),
        (1, "faults = ['reorder']", "reorder is not available"),
        (1, "fault_period = '500y'", "expected a time"),
        (1, "env = { 'A=B' = 'c' }", "environment variable"),
        (2, "[machines.'größe']", "host name"),
        (2, "[machines.'a+b']", "letters, digits, - or _"),
        (2, long_name.as_str(), "at most 60 characters"),
        (2, "[machines.localhost]", "reserved"),
        (1, "expected = 'fails'", "or a signature"),
        (1, "ignore = [{ signature = 'lost' }]", "expected a signature"),
        (2, "[machines.TEST]", "reserved"),
        (2, "[machines.db]\nafter = ['db']", "cycle"),
        (3, "run = 'sh $TRIBUNAL_PROJECT/server.sh'", "there is no server.sh"),
        (3, "run = 'sh functions.sh'", "write $TRIBUNAL_PROJECT/functions.sh"),
        (4, "raedy = 80", "unknown key `raedy`"),
        (4, "ready = 70000", "expected a port"),
        (4, "ready = ''", "expected a port"),
        (4, "ready = 'localhost:80'", "this is an address"),
        (4, "ready = 'http://db/health'", "this is an address"),
        (4, "after = ['cache']", "there is no [machines.cache]"),
        (4, "files = 'disk'", "not a directory"),
        (4, "may_lose = 1", "at least one machine must be left"),
        (6, "write = 'true'", "also needs `read`"),
        (6, "read = 'true'", "`read` needs `write` or `add`"),
        (6, "add = 'true'\nread = 'true'", "also needs `servers`"),
        (6, "add = 'true'\nwrite = 'true'", "keep one of them"),
        (6, "servers = 'db'", "`servers` needs clients"),
        (7, "write = 'true'\nread = 'true'", "this replaces `run`"),
        (7, "servers = 'bd'", "there is no [machines.bd]"),
        (7, "servers = 'db'", "`servers` needs `check`"),
        (7, "servers = 'db'\ncheck = '--checker set'\npace = false", "remove `pace = false`"),
        (7, "leave = 'true'", "also needs `servers`"),
        (7, "admin.defrag = 'true'", "also needs `servers`"),
        (6, "run = ''", "expected a command"),
        (6, "run = 'python3 clinet.py'", "there is no clinet.py"),
        (7, "clients = 0", "from 1 to 32"),
        (7, "check = '--model cas-regster'", "the nearest is \"cas-register\""),
        (7, "check = '--model kv --total 5'", "need --checker bank"),
    ] {
        let mut lines: Vec<_> = FILE.lines().collect();
        lines[line - 1] = text;
        Project::new(&lines.join("\r\n")).expect(
            "test",
            65,
            &[&format!("tribunal.toml:{line}: "), message],
        );
    }
    for (keys, message) in [
        ("", "missing key `nodes`"),
        ("nodes = 1\navailability = 0.9", "expected \"total\""),
        ("nodes = 1\nisolation = 'serializable'", "only the workloads txn-"),
    ] {
        let file = format!("[maelstrom]\nrun = 'true'\nworkload = 'echo'\n{keys}");
        Project::new(&file).expect("test", 65, &[message]);
    }
    Project::new("").expect("test", 65, &["expected [machines.NAME] and [workload]"]);
    Project::empty().expect("test", 74, &["tribunal.toml", "init --programs"]);
    Project::new(FILE).expect("test --faults reorder", 64, &["reorder is not available"]);
    Project::new(FILE).expect("test --faults wipe", 64, &["wipe needs machines with `may_lose"]);
    Project::new(FILE).expect("test --faults replace", 64, &["needs the command `leave`"]);
}

#[test]
fn each_mistake_about_a_cluster_has_its_line() {
    const CLUSTER: &str = "[machines.db]\nrun = 'sleep 1d'\n[workload]\nservers = 'db'\n";
    const COMMANDS: &str = "write = 'true'\nread = 'true'\n";
    const SQL: &str = "[workload.transactions]\nrun = 'true'\nread = '$TRIBUNAL_KEY'\n";
    const APPEND: &str = "append = '$TRIBUNAL_KEY $TRIBUNAL_VALUE'\n";

    for (line, keys, message) in [
        (7, format!("{COMMANDS}join = 'true'"), "`join` needs `leave`"),
        (7, format!("{COMMANDS}digest = 'true'"), "needs several `servers`"),
        (8, format!("{COMMANDS}[workload.admin]\nleave = 'true'"), "move it above this table"),
        (8, format!("{COMMANDS}[workload.admin]\n'a b' = 'true'"), "expected a name"),
        (9, format!("{SQL}{APPEND}isolation = 'serialisable'"), "serializable"),
        (
            8,
            format!("{SQL}append = '$TRIBUNAL_KEY'\nisolation = 'serializable'"),
            "$TRIBUNAL_VALUE",
        ),
        (8, format!("{COMMANDS}{SQL}{APPEND}isolation = 'serializable'"), "keep one"),
    ] {
        let place = format!("tribunal.toml:{line}: ");
        Project::new(&format!("{CLUSTER}{keys}")).expect("test", 65, &[&place, message]);
    }
}
