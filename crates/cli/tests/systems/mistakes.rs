//! A mistake in the file is named with its line.

use super::Project;

const FILE: &str = "seeds = 1\n[machines.db]\nrun = 'sleep 1d'\nready = 80\n[workload]\nrun = 'true'\nclients = 1\n";

#[test]
fn each_mistake_has_its_line() {
    for (line, text, message) in [
        (1, "seed = 1", "unknown key `seed`, expected one of `seeds`"),
        (1, "seeds = ", ""),
        (1, "faults = 'crsh'", "no fault kind \"crsh\""),
        (1, "faults = ['reorder']", "reorder is not available"),
        (1, "fault_period = '500y'", "expected a time"),
        (1, "env = { 'A=B' = 'c' }", "environment variable"),
        (2, "[machines.'größe']", "host name"),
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
}
