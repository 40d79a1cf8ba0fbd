//! Tests the reader of Jepsen's logs.

use super::{assert_refused, operations, read};

const FIRST: &str = "0\t:invoke\t:write\t1\n";

#[test]
fn any_prefix() {
    for prefix in [
        "INFO [jepsen worker 0] jepsen.util: [ 1234 ] ",
        "[1234] ",
        "[2026-01-05 12:00:01] [main]",
        "(pid 7) INFO ",
        "{GMT} 12 ",
        "# ",
        "history.txt:12:",
        "Jan  5 12:00:01 host java[77]: request 9 ",
    ] {
        for gap in ["\t", " "] {
            let lines = [FIRST, "0\t:ok\t:write\t1\n"].map(|line| line.replace('\t', gap));
            let text = format!("{prefix}Starting\n{prefix}{}{prefix}{}", lines[0], lines[1]);
            assert_eq!(operations(&text), ["0 Invoke write 1", "0 Ok write 1"], "{text}");
        }
    }
    let docker = "{\"log\":\"Starting\\n\"}\n{\"log\":\"INFO 0\\t:invoke\\t:write\\t1\\n\"}";
    assert_eq!(operations(docker), ["0 Invoke write 1"]);
}

#[test]
fn a_line_like_an_operation_is_never_skipped() {
    for line in [
        "msg=\"0\\t:ok\\t:write\\t1\"",
        "host: 0#011:ok#011:write#0111",
        "[ 12 ] 0\t:o",
        "0,:ok,:write,1",
        "0\t:okay\t:write\t1",
        "0\t:ok\t:write\t1\t1\t:ok\t:read\t1",
        "0\t:ok\t:read\t[1 2 ...]",
        "INFO [main] jepsen.core: Running test:",
    ] {
        assert_refused(&format!("{FIRST}{line}"), 2, "expected");
    }
}

#[test]
fn the_three_files_of_a_run_have_the_same_entries() {
    let error = "[:precondition-failed \"expected 1, but had 2\"]";
    let lines = [
        ("0", "invoke", "echo", "\"Please echo 1\"", ""),
        ("0", "ok", "echo", "{:type \"echo_ok\", :echo \"Please echo 1\"}", ""),
        (":nemesis", "info", "start", "[:isolated {\"n1\" #{\"n2\"}}]", ""),
        ("1", "ok", "poll", "[[:poll {\"9\" [[0 1]]}]]", ""),
        ("\"c\"", "fail", "cas", "[0 [1 3]]", error),
        ("2", "info", "write", "[0 4]", "\"indeterminate: Read timed out\""),
        ("3", "fail", "read", "[0 nil]", ":net-timeout"),
    ];
    let [mut edn, mut txt, mut log] = [const { String::new() }; 3];
    for (process, kind, f, value, error) in lines {
        let or_nil = if error.is_empty() { "nil" } else { error };
        edn += &format!("{{:process {process} :type :{kind} :f :{f} :value {value} ");
        edn += &format!(":error {or_nil}}}\n");
        txt += &format!("{process}\t:{kind}\t:{f}\t{value}\t{}\n", error.replace('"', ""));
        let (process, error) = (process.trim_matches('"'), error.trim_matches('"'));
        log += &format!("INFO jepsen.util: {process}\t:{kind}\t:{f}\t{value}\t{error}\n");
    }
    let entries = |text| format!("{:?}", read(text).expect("a history"));
    assert_eq!(entries(&txt), entries(&edn));
    assert_eq!(entries(&log), entries(&edn));
}
