//! Tests the `check` command: its reports, JSON output, exit codes and error messages.

use crate::common::run_with;
use flate2::{Compression, write::GzEncoder};
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

/// The directory of sample histories and their expected reports.
const OWN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/histories");

/// Writes a temporary file.
fn file(name: &str, text: impl AsRef<[u8]>) -> String {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    fs::write(&path, text).expect("a file");
    path.to_str().expect("a path in UTF-8").to_owned()
}

/// Runs `check` with space-separated arguments, asserts its exit code, and returns its output.
#[track_caller]
fn check(arguments: &str, code: u8) -> String {
    let (ended, said) = run_with(arguments.split(' '));
    assert_eq!(ended, code, "{arguments}:\n{said}");
    said
}

/// Returns the path of a sample history.
fn own(name: &str) -> String {
    format!("{OWN}/{name}")
}

/// Compares a history's report with the expected one in `file`. The report's `method` line is
/// ignored, because it may change.
#[track_caller]
fn golden(history: &str, flags: &str, file: &str) {
    let said = check(&format!("{} {flags}", own(history)), 1).replace(&own(""), "");
    let (said, method) = said.split_once("  method   ").expect("a method");
    assert_eq!(method.lines().count(), 1);
    let golden = fs::read_to_string(own(file)).unwrap_or_default();
    assert!(said == golden, "{file} says\n{golden}\nand not\n{said}");
}

#[test]
fn a_violation_is_told_by_the_lines_of_its_file() {
    golden("overwritten.edn", "--model cas-register", "overwritten.txt");
    golden("write-skew.json", "--txn list-append --isolation serializable", "write-skew.txt");
}

#[test]
fn machines_get_a_line_of_json() {
    let json = |arguments: &str, code| -> serde_json::Value {
        let said = check(&format!("{OWN}/{arguments} --json"), code);
        assert_eq!(said.lines().count(), 1);
        serde_json::from_str(&said).expect("a line of JSON")
    };
    let line = json("overwritten.edn --model cas-register", 1);
    for (key, value) in [
        ("kind", "check"),
        ("verdict", "violated"),
        ("format", "edn"),
        ("against", "--model cas-register"),
    ] {
        assert_eq!(line[key], value, "{line}");
    }
    assert_eq!(line["version"], 1);
    assert_eq!(line["operations"], 5, "{line}");
    assert_eq!(line["unknown_outcomes"], 1, "{line}");
    let culprit = &line["evidence"]["no_order"]["culprit"];
    assert_eq!(culprit["lines"], serde_json::json!([11, 12]), "{line}");

    let line = json("write-skew.json --txn list-append --isolation serializable", 1);
    let steps = &line["evidence"]["phenomena"][0]["steps"];
    assert!(steps.as_array().is_some_and(|steps| steps.len() >= 2), "{line}");
    let line = json("write-skew.json --txn list-append --isolation snapshot-isolation", 0);
    assert_eq!((&line["verdict"], &line["evidence"]), (&"holds".into(), &().into()));
}

#[test]
fn a_history_comes_from_standard_input_too() {
    let text = fs::read(own("overwritten.edn")).expect("a history");
    let mut command = Command::new(env!("CARGO_BIN_EXE_tribunal-check"));
    command.args(["-", "--model", "cas-register"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().expect("it runs");
    child.stdin.take().expect("a pipe").write_all(&text).expect("it reads");
    let ran = child.wait_with_output().expect("it ends");
    assert_eq!(ran.status.code(), Some(1));
    let out = String::from_utf8(ran.stdout).expect("a text");
    assert!(out.starts_with("standard input   VIOLATED"), "{out}");
}

/// Compressed files are read, including concatenated ones.
#[test]
fn what_is_packed_is_unpacked() {
    let text = "{:process 0, :type :invoke, :f :write, :value \"é\"}\n\
                {:process 0, :type :ok, :f :write, :value \"é\"}\n";
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(text.as_bytes()).expect("memory");
    let gzip = gzip.finish().expect("memory");
    let zstd = compress_to_vec(text.as_bytes(), CompressionLevel::Fastest);
    for (name, bytes, writes) in [
        ("plain.edn", text.as_bytes().to_vec(), 1),
        ("gzip.edn", gzip.clone(), 1),
        ("gzips.edn", gzip.repeat(2), 2),
        ("zstd.edn", zstd.clone(), 1),
        ("zstds.edn", zstd.repeat(2), 2),
    ] {
        let said = check(&format!("{} --model cas-register --json", file(name, bytes)), 0);
        assert!(said.contains(&format!("\"operations\":{writes},")), "{name}:\n{said}");
    }
    for (name, bytes) in [("cut.gz", &gzip[..20]), ("cut.zst", &zstd[..12])] {
        let said = check(&format!("{} --model cas-register", file(name, bytes)), 65);
        assert!(said.contains("cannot be unpacked"), "{said}");
    }
}

#[test]
fn what_is_no_text_is_called_by_its_name() {
    for (begin, name) in [(&b"JEPSEN\0\0"[..], "history.edn"), (b"PK\x03\x04..", "zip")] {
        let said = check(&format!("{} --model mutex", file("other", begin)), 65);
        assert!(said.contains(name), "{said}");
    }
}

/// Exit code 2: the verdict is unknown.
#[test]
fn what_constrains_nothing_is_unknown() {
    let failed = "{:process 0, :type :invoke, :f :read}\n{:process 0, :type :fail, :f :read}\n";
    for (name, text, why) in [
        ("empty.edn", "[]", "the history is empty"),
        ("none.edn", "", "the history is empty"),
        ("failed.edn", failed, "nothing in this history can be wrong: of its 1 operations"),
    ] {
        let said = check(&format!("{} --format edn --model cas-register", file(name, text)), 2);
        assert!(said.contains("UNKNOWN") && said.contains(why), "{said}");
    }
}

/// Exit code 64: a usage error.
#[test]
fn usage() {
    for (arguments, words) in [
        (
            "overwritten.edn",
            &["These flags fit the history's operations: --model cas-register."][..],
        ),
        ("overwritten.edn --model cas-regster", &["\"cas-register\"", "multi-register"]),
        ("overwritten.edn --checker bnk", &["\"bank\"", "long-fork"]),
        ("overwritten.edn --txn list-apend", &["\"list-append\"", "rw-register"]),
        ("overwritten.edn --txn list-append --isolation serialisable", &["\"serializable\""]),
        ("overwritten.edn --model mutex --isolation serializable", &["--txn"]),
        ("overwritten.edn --model mutex --checker bank", &["cannot be used with"]),
        ("overwritten.edn --model mutex --format ednn", &["\"edn\"", "porcupine-kv"]),
        ("overwritten.edn --model cas-register --initial [1", &["one value, such as 0"]),
        ("--model mutex", &["FILE", "Usage"]),
    ] {
        let said = check(&arguments.replace("overwritten.edn", &own("overwritten.edn")), 64);
        assert!(words.iter().all(|word| said.contains(word)), "{arguments}:\n{said}");
    }
    assert!(check("--help", 0).contains("Examples:\n"));
}

/// Exit code 65: invalid content. The one-line error names the file, the line and what was
/// expected.
#[test]
fn bad_histories() {
    const WRITE: &str = "{:process 0, :type :invoke, :f :write, :value 4}\n";
    const OK: &str = "{:process 0, :type :ok, :f :write, :value 4}\n";
    let info = OK.replace("ok", "info");
    for (text, flags, complaint) in [
        (WRITE.to_owned() + "{:process 0, :ty", "", "line 2: cut short: expected a whole"),
        (OK.to_owned(), "", "line 1: process 0 ends an operation, expected its invocation"),
        (WRITE.repeat(2), "", "line 2: process 0 begins an operation, but the one of line 1"),
        (WRITE.replace("write", "wrote"), "", "line 1: :f \"wrote\": expected read, write or"),
        (WRITE.replace("write", "cas"), "", "line 1: cas of 4: expected the value that is"),
        (WRITE.to_owned() + "{\"type\":\"ok\"}", "", "line 2: "),
        ([WRITE, &info, WRITE].concat(), "", "line 3: process 0 goes on"),
        (WRITE.to_owned() + &OK.replace("write", "read"), "", "line 2: process 0 ends read"),
        (String::new(), "", "line 1: an empty file: expected a history"),
        ("It was a dark and stormy night.".into(), "", "line 1: expected the first operation"),
        (
            WRITE.into(),
            " --format csv",
            "line 1: {:process 0, :type :invoke, :f :write, :value 4}: \
            expected a header such as",
        ),
    ] {
        let path = file("bad", text);
        let said = check(&format!("{path} --model cas-register{flags}"), 65);
        assert!(said.starts_with(&format!("{path}: {complaint}")), "{complaint}:\n{said}");
    }
}

/// Exit code 74: the page cannot be written, but the verdict is still printed.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
fn a_full_disk_costs_the_page_and_not_the_verdict() {
    let said =
        check(&format!("{} --model cas-register --html /dev/full", own("overwritten.edn")), 74);
    assert!(said.contains("VIOLATED") && !said.contains("  view "), "{said}");
}

/// Exit code 74: the file is missing or unreadable.
#[test]
fn histories_that_cannot_be_read() {
    assert!(check("no/such.edn --model mutex", 74).contains("no/such.edn"));
    assert!(check(&format!("{OWN} --model mutex"), 74).contains(OWN));
    assert!(check("no/such.txt --isolation causal", 74).contains("no/such.txt"));
}

/// The order of sessions in the file implies no real-time order.
#[test]
fn sessions_tell_nothing_of_time() {
    let path = file("sessions.txt", "w 0 1\nr 1 0\n=====\nw 1 7\n-----\nr 0 0\n");
    let said = check(&path, 1);
    assert!(said.contains("not strong-session-serializable: G2-item-process"), "{said}");
    assert!(!said.contains("realtime") && !said.contains("strong-read"), "{said}");
    assert!(said.contains("holds    strong-session-snapshot-isolation, serializable"), "{said}");
    check(&format!("{path} --isolation snapshot-isolation"), 0);
    let said = check(&format!("{path} --isolation strict-serializable"), 64);
    assert!(said.contains("needs times"), "{said}");
}

/// The Plume format lists the writes of aborted transactions under the transaction id -1.
#[test]
fn aborted_writes_of_plume() {
    let text = "w(0,1,0,0)\nw(0,2,0,-1)\nw(0,3,0,-1)\nr(0,1,1,0)\n";
    let path = file("aborted.txt", text);
    check(&format!("{path} --isolation causal"), 0);
    let path = file("aborted-read.txt", text.replace("r(0,1", "r(0,2"));
    for level in ["read-committed", "read-atomic", "causal"] {
        assert!(check(&format!("{path} --isolation {level}"), 1).contains("G1a"), "{level}");
    }
}

/// If a single operation shows the violation, the report omits the sections that would be empty.
#[test]
fn what_one_operation_shows_is_told_by_it_alone() {
    let line = |what: &str, value: &str| format!("{{:process 0, {what}, :value {value}}}\n");
    let write = |value: u32| {
        let value = value.to_string();
        line(":type :invoke, :f :write", &value) + &line(":type :ok, :f :write", &value)
    };
    let read = line(":type :invoke, :f :read", "nil") + &line(":type :ok, :f :read", "nil");
    let history = (0..2000).map(write).collect::<String>() + &read;
    let path = file("forgotten.edn", history);
    let said = check(&format!("{path} --model cas-register --initial nil"), 1);
    assert!(said.contains("Read -> Value(nil)") && !said.contains("Then:"), "{said}");
}
