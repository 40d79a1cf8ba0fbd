//! Tests that no input which can affect a verdict is silently ignored: it must be understood,
//! rejected, or reported as an assumption.

use crate::common::{code, edn, report, run};
use std::fs;
use std::process::Command;

const WRITE: &str = "0 invoke write 1; 0 ok write 1";
const ADD: &str = "0 invoke add 1; 0 ok add 1";
const NIL: &str = "1 invoke read; 1 ok read nil";

/// Checks each row: a history's lines, the flags, the expected exit code, and a phrase that the
/// report must contain.
#[track_caller]
fn expect(rows: &[(&[&str], &str, u8, &str)]) {
    for (lines, flags, wanted, phrase) in rows {
        let (code, text) = report(&edn(&lines.join(";")), flags);
        assert!(code == *wanted && text.contains(phrase), "{lines:?} {flags}: {code}\n{text}");
    }
}

#[test]
fn a_read_of_nil_is_checked_or_counted() {
    let get = "0 invoke put [1 2]; 0 ok put; 0 invoke get [1 nil]; 0 ok get [1 nil]";
    let txn = "0 invoke txn [[:r 1 nil]]; 0 ok txn [[:r 1 nil]]";
    let store = "0 invoke txn [[:w 1 0]]; 0 ok txn [[:w 1 0]]";
    let one = "1 invoke read; 1 ok read 1";
    let unsure = "0 invoke write 1; 0 info write 1";
    expect(&[
        (&[WRITE, one, NIL], "--model cas-register", 1, "Value(nil)"),
        (&[unsure, one, NIL], "--model cas-register", 1, "Value(nil)"),
        (&[NIL, WRITE, one], "--model cas-register", 0, "HOLDS"),
        (&[WRITE, one, NIL], "--model cas-register --initial 0", 1, "Value(nil)"),
        (&[unsure, one, NIL], "--model cas-register --initial 0", 1, "Value(nil)"),
        (&[NIL, WRITE, one], "--model cas-register --initial 0", 0, "skipped 1 read (line 2)"),
        (&[txn], "--model multi-register", 2, "skipped 1 read (line 2)"),
        (&[store, txn], "--model multi-register", 1, "VIOLATED"),
        (&[ADD, NIL], "--model set", 1, "nil means the empty set"),
        (&[ADD, NIL], "--checker set", 1, "nil means the empty set"),
        (&[ADD, NIL], "--checker set-full", 1, "lost"),
        (&[ADD, NIL], "--checker counter", 1, "nil means a total of 0"),
        (&[ADD, NIL], "--model counter", 1, "nil means a total of 0"),
        (&[NIL], "--checker bank --total 10", 1, "a sum of 0"),
        (&[NIL, NIL], "--checker bank", 2, "no read found an account"),
        (&[get], "--model kv", 1, "the key is absent"),
        (&[NIL, ADD], "--checker set-full", 2, "no element was ever read"),
    ]);
}

#[test]
fn a_write_that_began_after_a_read_is_not_blamed() {
    let one = "1 invoke read; 1 ok read 1";
    let failed = "0 invoke write 1; 0 fail write 1";
    expect(&[
        (&[one, failed], "--model cas-register", 1, "No write of 1 had begun"),
        (&[one, WRITE], "--model cas-register", 1, "No write of 1 had begun"),
        (&[failed, one, WRITE], "--model cas-register", 1, "lines 1..2, which failed"),
    ]);
}

#[test]
fn a_flag_applies_or_is_reported() {
    let zero = "0 invoke txn [[:r 1 nil]]; 0 ok txn [[:r 1 0]]";
    let five = "0 invoke txn [[:w 1 5]]; 0 ok txn [[:w 1 5]]";
    let reset = "0 invoke txn [[:w 1 0]]; 0 ok txn [[:w 1 0]]";
    let seen = "0 invoke txn [[:r 1 nil]]; 0 ok txn [[:r 1 5]]";
    let gone = "0 invoke txn [[:r 1 nil]]; 0 ok txn [[:r 1 nil]]";
    let set = [ADD, "1 invoke read; 1 ok read [1]"];
    let text = "0 invoke read; 0 ok read \"abc\"";
    let get = "0 invoke get [1 nil]; 0 ok get [1 \"abc\"]";
    expect(&[
        (&[zero, five, seen], "--txn rw-register", 1, "VIOLATED"),
        (&[zero, five, seen], "--txn rw-register --initial 0", 0, "HOLDS"),
        (&[zero, five, seen], "--txn rw-register --initial 0 --isolation causal", 0, "HOLDS"),
        (&[five, zero], "--txn rw-register --initial 0", 1, "VIOLATED"),
        (&[gone], "--txn rw-register --initial 0", 1, "VIOLATED"),
        (&[zero, five, seen, reset], "--txn rw-register --initial 0", 2, "is also written"),
        (&set, "--checker set --initial 3", 0, "ignored  --initial"),
        (&set, "--checker set --steps 3", 0, "ignored  --steps"),
        (&[ADD], "--checker counter --initial abc", 64, "an integer"),
        (&[text], "--model cas-register --initial abc", 0, "HOLDS"),
        (&[get], "--model kv --initial abc", 0, "HOLDS"),
        (&[get], "--model kv --initial abd", 1, "VIOLATED"),
    ]);
}

#[test]
fn values_are_understood_or_refused() {
    let pairs = "0 invoke add [0 1]; 0 ok add [0 1]; 0 invoke add [1 1]; 0 ok add [1 1]";
    let ids = "0 invoke id; 0 ok id {:a 1, :b #{1 2}}; 0 invoke id; 0 ok id {:b #{2 1}, :a 1}";
    let twice = "0 invoke acquire; 0 ok acquire true; 1 invoke acquire; 1 ok acquire false";
    let enqueued = "0 invoke enqueue 1; 0 ok enqueue 1; 1 invoke dequeue";
    let named = "0 ok read {:cash 7, \"savings\" 13}";
    expect(&[
        (
            &[pairs, "1 invoke read; 1 ok read #{[1 1] [0 1]}"],
            "--checker set",
            0,
            "pairs are values",
        ),
        (&[pairs, "1 invoke read; 1 ok read [[0 1]]"], "--model set", 1, "[1 1]"),
        (&[pairs, "1 invoke read [0 nil]; 1 ok read [0 [1]]"], "--checker set", 0, "HOLDS"),
        (
            &["0 invoke write {:a 1}; 0 ok write; 0 invoke read; 0 ok read {:a 2}"],
            "--model cas-register",
            1,
            "{:a 2}",
        ),
        (&["0 invoke add false; 0 ok add false"], "--model set", 0, "HOLDS"),
        (
            &[
                "0 invoke put [1 2]; 0 ok put; 0 invoke delete [1 nil]; 0 ok delete; 0 invoke get [1 nil]; 0 ok get",
            ],
            "--model kv",
            0,
            "HOLDS",
        ),
        (&[ids], "--checker unique-ids", 1, "duplicate"),
        (&[twice], "--model mutex", 0, "false means that nothing happened"),
        (&[WRITE, "0 invoke CAS [1 2]; 0 ok CAS :conflict"], "--model cas-register", 65, "line 4"),
        (
            &["0 invoke write 1; 0 ok write 17"],
            "--model cas-register",
            0,
            "another value is ignored",
        ),
        (&["0 invoke append nil; 0 ok append 0"], "--model log", 65, "line 1"),
        (&["0 ok read [10 10]; 0 ok read [8 10]"], "--checker bank", 1, "a sum of 18"),
        (&[named], "--checker bank --total 20 --accounts cash,savings", 0, "HOLDS"),
        (&[named], "--checker bank --total 20 --accounts cash", 1, "not an account"),
        (&[enqueued, "1 fail dequeue nil, :error :empty"], "--checker total-queue", 1, "lost"),
        (
            &[enqueued, "1 fail dequeue nil, :error :timeout"],
            "--checker total-queue",
            2,
            "no dequeue",
        ),
        (
            &[enqueued, "1 fail dequeue; 1 invoke drain; 1 ok drain #{1}"],
            "--model queue",
            0,
            "HOLDS",
        ),
        (
            &["0 ok add 1, :key 1; 0 ok add 5, :key 2; 0 ok read 5, :key 2"],
            "--checker counter",
            0,
            ":key names",
        ),
    ]);
}

#[test]
fn unusual_columns_are_read_or_refused() {
    let stale = "0,invoke,write,1,1\n0,ok,write,1,2\n0,invoke,read,,5\n0,ok,read,1,6\n\
                 1,invoke,write,2,3\n1,ok,write,2,4\n";
    let overlap = "0,invoke,write,1\n1,invoke,write,2\n1,ok,write,2\n0,ok,write,1\n";
    let cas = "0,invoke,cas,[1 2],\n0,ok,cas,[1 2],false\n";
    for (header, rows, flags, wanted) in [
        ("process,type,f,value,when", stale, "--model cas-register", 1),
        ("process,type,f,value,elapsed_ms", stale, "--model cas-register", 65),
        ("node,type,f,value", overlap, "--model cas-register", 0),
        ("process,type,f,value,applied", cas, "--model cas-register", 65),
    ] {
        assert_eq!(code(&format!("{header}\n{rows}"), flags), wanted, "{header}");
    }
}

#[test]
fn a_checker_skips_only_what_cannot_change_the_verdict() {
    let (right, wrong) = ("1 invoke read; 1 ok read 1", "1 invoke read; 1 ok read 2");
    let (refresh, bump) = ("0 invoke refresh; 0 ok refresh", "0 invoke bump 1; 0 ok bump 1");
    expect(&[
        (&[ADD, refresh, right], "--checker counter", 0, ":refresh changes nothing"),
        (&[ADD, refresh, wrong], "--checker counter", 1, "read 2"),
        (&[ADD, bump, wrong], "--checker counter", 2, "the skipped :bump on line 3"),
        (&[ADD, "0 invoke incr; 0 ok incr", right], "--checker counter", 65, "line 3"),
        (&[ADD, right, "0 invoke final-read; 0 ok final-read 0"], "--checker counter", 1, "read 0"),
        (&[ADD, refresh, right], "--model counter", 65, "line 3"),
    ]);
}

#[test]
fn only_the_marked_reads_of_an_eventual_counter_count() {
    let read = |total| format!("1 invoke read nil, :final? true; 1 ok read {total}, :final? true");
    let stale = "1 invoke read; 1 ok read 0";
    expect(&[
        (&[ADD, stale, &read(1)], "--checker g-counter", 0, "HOLDS"),
        (&[ADD, stale, &read(1), &read(0)], "--checker g-counter", 1, "returned 0, not 1"),
        (
            &[ADD, &read(1), "1 invoke read; 1 ok read 0, :final? true"],
            "--checker g-counter",
            1,
            "not 1",
        ),
        (&[ADD, stale], "--checker pn-counter", 2, "no final read"),
    ]);
}

#[test]
fn equal_times_leave_operations_concurrent() {
    let client = |process: u8, operations: [&str; 2]| {
        let [a, b] = operations.map(|operation| operation.split_once(" -> ").expect("a result"));
        let lines = [("invoke", a.0, 1), ("ok", a.1, 2), ("invoke", b.0, 2), ("ok", b.1, 3)];
        lines.map(|(kind, rest, time)| format!("{process} {kind} {rest}, :time {time}")).join(";")
    };
    let writer = client(0, ["write 1 -> write 1", "write 2 -> write 2"]);
    let reader = |first, second| client(1, [first, second]);
    let early = reader("read nil -> read 2", "read nil -> read 2");
    let never = reader("read nil -> read 1", "read nil -> read 3");
    let untimed = "1 invoke read; 1 ok read 1";
    expect(&[
        (&[&writer, &early], "--model cas-register --order time", 2, "equal times"),
        (&[&writer, &never], "--model cas-register", 1, "Value(3)"),
        (
            &[&writer, "1 invoke read nil, :time 1; 1 ok read 2, :time 2"],
            "--model cas-register --order time",
            0,
            "order of :time",
        ),
        (&[&writer, &early, untimed], "--model cas-register", 65, "line 9: no time"),
    ]);
}

#[test]
fn an_index_or_a_flag_decides_between_entries_and_times() {
    let history = |times: [u32; 6], indexed: bool| {
        let writes = "0 invoke write 1; 0 ok write 1; 0 invoke write 2; 0 ok write 2";
        let lines = writes.split(';').chain(["1 invoke read nil", "1 ok read 1"]).zip(times);
        let lines = lines.enumerate().map(|(index, (line, time))| match indexed {
            true => format!("{line}, :time {time}, :index {index}"),
            false => format!("{line}, :time {time}"),
        });
        lines.collect::<Vec<_>>().join(";")
    };
    let (overtaken, merged) = ([10, 20, 30, 40, 39, 50], [10, 20, 30, 40, 21, 22]);
    let flags = "--model cas-register";
    let (by_entries, by_time) =
        (&format!("{flags} --order entries"), &format!("{flags} --order time"));
    expect(&[
        (&[&history(overtaken, true)], flags, 1, "order of the entries"),
        (&[&history(merged, true)], flags, 1, "order of the entries"),
        (&[&history(merged, true)], by_time, 0, "order of :time"),
        (&[&history(overtaken, false).replace("read 1", "read 2")], flags, 0, "in the order of"),
        (&[WRITE], by_time, 0, "because they have no times"),
    ]);
    let differ = "invalid in the order of its entries and valid in the order of :time";
    for unindexed in [history(overtaken, false), history(merged, false)] {
        expect(&[
            (&[&unindexed], flags, 2, differ),
            (&[&unindexed], by_entries, 1, "order of the entries"),
            (&[&unindexed], by_time, 0, "order of :time"),
            (&[&unindexed.replace("read 1", "read 3")], flags, 1, "in the order of"),
        ]);
    }
    let table = "process,type,f,value,time\n0,invoke,read,,3\n0,ok,read,1,4\n\
                 1,invoke,write,1,1\n1,ok,write,1,2\n";
    assert_eq!([flags, by_time, by_entries].map(|flags| code(table, flags)), [0, 0, 1]);
}

#[test]
fn a_write_may_complete_with_the_value_that_it_stored() {
    let versioned = "0 invoke write [0 [nil 3]]; 0 ok write [0 [1 3]]";
    let read = |value: &str| format!("1 invoke read [0 [nil nil]]; 1 ok read [0 {value}]");
    let lost = "2 invoke write [0 [nil 4]]; 2 info write [0 [nil 4]]";
    let (changed, flags) = ("0 invoke write 1; 0 ok write 2", "--model cas-register");
    expect(&[
        (&[versioned, &read("[1 3]")], flags, 0, "the value on :ok was written"),
        (&[versioned, &read("[2 3]")], flags, 1, "the value on :ok was written"),
        (&[versioned, lost, &read("[2 4]")], flags, 2, "the write on line 3"),
        (&[changed, "1 invoke read; 1 ok read 2"], flags, 0, "the value on :ok was written"),
        (&[changed, "1 invoke read; 1 ok read 1"], flags, 0, "another value is ignored"),
        (&["0 invoke write :a; 0 ok write :b"], flags, 0, "another value is ignored"),
    ]);
}

#[test]
fn micro_operations_have_several_spellings() {
    let write = r#"0 invoke txn [[":w" 1 2]]; 0 ok txn [[":w" 1 2]]"#;
    let append = "0 invoke txn [[:append 1 2]]; 0 ok txn [[:append 1 2]]";
    let read = |result: &str| format!("1 invoke txn [[:r 1]]; 1 ok txn [[:r 1 {result}]]");
    expect(&[
        (&[write, &read("2")], "--txn rw-register", 0, "HOLDS"),
        (&[write, &read("2")], "--model multi-register", 0, "HOLDS"),
        (&[write, &read("3")], "--model multi-register", 1, "VIOLATED"),
        (&[append, &read("[2]")], "--txn list-append", 0, "HOLDS"),
        (&[append, &read("")], "--txn list-append", 65, "line 4"),
    ]);
}

#[test]
fn users_text_stays_text() {
    let lost =
        |value| format!("0 invoke add {value}; 0 ok add {value}; 0 invoke read; 0 ok read []");
    expect(&[
        (
            &[&lost("\"operation 1\"")],
            "--checker set",
            1,
            "\"operation 1\" was added by client 0 (lines 1..2)",
        ),
        (&[&lost("\"(call 1)\"")], "--checker set", 1, "\"(call 1)\" was added"),
    ]);
    let value = r#""\u001b[2J\u009b\u0007\u202e""#;
    for (lines, flags) in [
        (lost(value), "--checker set"),
        (lost(value), "--model set --json"),
        (format!("0 invoke add {value}"), "--model counter"),
    ] {
        let (_, text) = report(&edn(&lines), flags);
        assert!(text.contains(r"\u009b\u0007\u202e"), "{text}");
        assert!(text.chars().all(|c| c == '\n' || c == ' ' || c.is_ascii_graphic()), "{text:?}");
        assert!(
            !flags.ends_with("json") || serde_json::from_str::<serde_json::Value>(&text).is_ok()
        );
    }
}

#[test]
fn a_store_names_the_history_and_the_workload() {
    let folder = tempfile::tempdir().expect("a directory");
    let store = folder.path().join("store");
    let add = |run: &str, file: &str, text: &str| {
        fs::create_dir_all(store.join(run)).expect("a directory");
        fs::write(store.join(run).join(file), text).expect("a file");
    };
    let expect = |path: &str, flags: &str, wanted: u8, phrase: &str| {
        let (code, text) = run(&store.join(path), flags);
        assert!(code == wanted && text.contains(phrase), "{path} {flags}: {code}\n{text}");
    };
    // A stale read, and then each process's final read.
    let log = |last: u8| {
        let read = |process, total| {
            format!("{process}\t:invoke\t:read\tnil\n{process}\t:ok\t:read\t{total}\n")
        };
        format!(
            "0\t:invoke\t:add\t3\n0\t:ok\t:add\t3\n{}{}{}",
            read(1, 0),
            read(0, last),
            read(1, 3)
        )
    };
    add("g-counter/20260101T100000.000Z", "history.txt", &log(0));
    add("g-counter/20260102T100000.000Z", "history.txt", &log(3));
    expect("g-counter/20260101T100000.000Z", "", 1, "--checker g-counter");
    expect("g-counter", "", 0, "20260102T100000.000Z");
    expect("", "", 0, "the newest run");
    expect("", "--checker counter", 1, "out of bounds");

    let stale = "0 invoke txn [[:w 1 5]]; 0 ok txn [[:w 1 5]]; 1 invoke txn [[:r 1 nil]]; 1 ok txn [[:r 1 nil]]";
    let txns = "txn-rw-register/20260103T100000.000Z";
    add(txns, "history.edn", &edn(stale));
    expect(txns, "", 1, "the store names none");
    add(txns, "jepsen.log", "{:concurrency 2\n :consistency-models\n [:read-committed]\n}");
    expect(txns, "", 0, "--isolation read-committed");
    add(txns, "jepsen.log", "lein run test --consistency-models read-uncommitted --rate 9");
    expect(&format!("{txns}/history.edn"), "", 0, "--isolation read-uncommitted");
    expect("", "", 64, "several tests");
    add("latest", "history.edn", &edn(WRITE));
    expect("", "", 64, "--model cas-register");
    expect("", "--model cas-register", 0, "latest");
}

/// The limit applies to the memory growth of the whole process, so this test runs the command as a
/// separate process.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn reaching_the_memory_limit_is_unknown() {
    let history = edn(WRITE).repeat(100_000);
    assert_eq!(code(&edn(WRITE), "--model cas-register --memory 4096"), 0);
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&file, history).expect("room for it");
    for script in ["\"$@\" --memory 1", "\"$@\" --memory 1 --json", "ulimit -d 30000; \"$@\""] {
        let mut shell = Command::new("sh");
        shell.args(["-c", script, "sh", env!("CARGO_BIN_EXE_tribunal-check")]).arg(file.path());
        let output = shell.args(["--model", "cas-register"]).output().expect("it runs");
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.code() == Some(2) && text.contains("MiB of memory"), "{output:?}");
    }
}
