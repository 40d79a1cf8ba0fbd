//! Tests that an operation whose argument and outcome are both unknown can account for one
//! otherwise unexplained state change, but not for two.

use crate::common::{code, edn};
use std::fmt::Write as _;

/// One test case: the flags, a state-changing operation without an argument, and two observations
/// that each need one such operation to be valid.
type Row = (&'static str, &'static str, [&'static str; 2]);

const ROWS: &[Row] = &[
    ("--model cas-register", "write nil", ["read nil -> 5", "read nil -> 6"]),
    ("--model cas-register", "cas nil", ["cas [5 6] -> [5 6]", "read nil -> 7"]),
    (
        "--model multi-register",
        "txn nil",
        ["txn [[:r 1 nil]] -> [[:r 1 5]]", "txn [[:r 1 nil]] -> [[:r 1 6]]"],
    ),
    ("--model kv", "put [1 nil]", ["get [1 nil] -> [1 \"a\"]", "get [1 nil] -> [1 \"b\"]"]),
    ("--model kv", "append [1 nil]", ["get [1 nil] -> [1 \"a\"]", "get [1 nil] -> [1 \"ab\"]"]),
    ("--model counter", "add nil", ["read nil -> 5", "read nil -> 9"]),
    ("--model fetch-and-add", "add nil", ["add 1 -> 5", "read nil -> 9"]),
    ("--model set", "add nil", ["read nil -> #{5}", "read nil -> #{5 6}"]),
    ("--model set", "add nil", ["contains 5 -> true", "add 6 -> false"]),
    ("--model queue", "enqueue nil", ["dequeue nil -> 5", "dequeue nil -> 5"]),
    ("--model stack", "push nil", ["pop nil -> 5", "pop nil -> 6"]),
    ("--model log", "append nil", ["read 0 -> 5", "append 7 -> 2"]),
    ("--checker set", "add nil", ["read nil -> #{5}", "read nil -> #{5 6}"]),
    ("--checker set-full", "add nil", ["read nil -> #{5}", "read nil -> #{5 6}"]),
    ("--checker total-queue", "enqueue nil", ["dequeue nil -> 5", "dequeue nil -> 6"]),
];

/// Returns the EDN for an operation that times out.
fn lost(process: usize, change: &str) -> String {
    edn(&format!("{process} invoke {change}; {process} info {change}"))
}

/// Returns the EDN for a successful operation, given as `f argument -> result`.
fn done(operation: &str) -> String {
    let (request, result) = operation.split_once(" -> ").expect("a result");
    let (f, _) = request.split_once(' ').expect("an argument");
    edn(&format!("0 invoke {request}; 0 ok {f} {result}"))
}

#[test]
fn one_operation_explains_one_change() {
    for (flags, change, [first, second]) in ROWS {
        let (one, two) = (lost(1, change), lost(2, change));
        let (first, second) = (done(first), done(second));
        for (history, wanted) in [
            (format!("{one}{first}"), 0),
            (format!("{one}{first}{second}"), 1),
            (format!("{one}{two}{first}{second}"), 0),
            (format!("{one}{first}{two}{second}"), 0),
            (format!("{first}{one}"), 1),
        ] {
            assert_eq!(code(&history, flags), wanted, "{flags}\n{history}");
        }
    }
}

#[test]
fn an_unknown_value_stays_what_it_was_first_seen_as() {
    for (flags, change, observations, wanted) in [
        ("--model log", "append nil", &["read 0 -> 5", "read 0 -> 5"][..], 0),
        ("--model log", "append nil", &["read 0 -> 5", "read 0 -> 6"], 1),
        ("--model kv", "append [1 nil]", &["put [1 \"a\"] -> nil", "get [1 nil] -> [1 \"b\"]"], 1),
        (
            "--model cas-register --initial 1",
            "write nil",
            &["cas [1 2] -> false", "read nil -> 3"],
            0,
        ),
        (
            "--model cas-register --initial 1",
            "write nil",
            &["cas [1 2] -> false", "read nil -> 1"],
            1,
        ),
        (
            "--model cas-register --initial nil",
            "write nil",
            &["write 1 -> 1", "read nil -> nil"],
            0,
        ),
        ("--checker counter", "add nil", &["read nil -> 500"], 0),
        ("--checker counter", "add nil", &["add 2 -> 2", "read nil -> 1"], 1),
        ("--checker counter", "add nil", &["add -2 -> -2", "read nil -> -7"], 0),
        ("--txn list-append", "txn nil", &["txn [[:r 1 nil]] -> [[:r 1 [5]]]"], 2),
        ("--txn list-append", "txn [[:append 1 nil]]", &["txn [[:r 1 nil]] -> [[:r 1 [5]]]"], 2),
        ("--txn rw-register", "txn [[:w 1 nil]]", &["txn [[:r 1 nil]] -> [[:r 1 5]]"], 2),
        ("--model multi-register", "txn [[:w 1 nil]]", &["txn [[:r 1 nil]] -> [[:r 1 5]]"], 0),
        ("--model multi-register", "txn [[:w 1 nil]]", &["txn [[:r 2 nil]] -> [[:r 2 5]]"], 1),
        // The operation does not say to which register it wrote.
        ("--model cas-register", "write nil", &["read [1 nil] -> [1 5]"], 2),
    ] {
        let history = lost(1, change)
            + &observations.iter().map(|observation| done(observation)).collect::<String>();
        assert_eq!(code(&history, flags), wanted, "{flags}\n{history}");
    }
}

#[test]
fn a_timeout_that_names_its_argument_explains_only_that() {
    let lost = edn("1 invoke add nil; 1 info add 5");
    assert_eq!(code(&(lost.clone() + &done("read nil -> #{5}")), "--model set"), 0);
    assert_eq!(code(&(lost + &done("read nil -> #{6}")), "--model set"), 1);
}

#[test]
#[ignore = "slow"]
fn the_size_of_the_set_does_not_matter() {
    const SIZE: usize = 200;
    let adds: String =
        (0..SIZE).map(|element| done(&format!("add {element} -> {element}"))).collect();
    let read = |elements: std::ops::Range<usize>| {
        let listed = elements.fold(String::new(), |mut all, element| {
            write!(all, "{element} ").expect("memory");
            all
        });
        done(&format!("read nil -> #{{{listed}}}"))
    };
    for (change, elements, wanted) in [
        ("add nil", 0..SIZE + 1, 0),
        ("add nil", 0..SIZE + 2, 1),
        ("add nil", 0..SIZE - 1, 1),
        ("remove nil", 0..SIZE - 1, 0),
        ("remove nil", 1..SIZE - 1, 1),
        ("remove nil", 0..SIZE + 1, 1),
    ] {
        let history = [lost(1, change), adds.clone(), read(elements.clone())].concat();
        assert_eq!(code(&history, "--model set"), wanted, "{change}, {elements:?}");
    }
}

/// A small random generator (xorshift), so that the test is seeded.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 8) as usize % bound
    }
}

/// Generates a short concurrent history from the templates in `operations`, replacing each `X` with
/// a small random value. Also inserts one invocation of `change` that never completes, with `?` as
/// its argument.
fn draw(random: &mut Random, operations: &[&str], change: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    let mut open: [Option<String>; 2] = [None, None];
    for _ in 0..12 {
        let process = random.below(2);
        lines.push(open[process].take().unwrap_or_else(|| {
            let operation = operations[random.below(operations.len())];
            let operation = operation.replace('X', &random.below(3).to_string());
            let (request, result) = operation.split_once(" -> ").expect("a result");
            let (f, _) = request.split_once(' ').expect("an argument");
            open[process] = Some(format!("{process} ok {f} {result}"));
            format!("{process} invoke {request}")
        }));
    }
    lines.insert(random.below(6), format!("9 invoke {change} ?"));
    edn(&lines.join("; "))
}

/// With an unknown argument, a history must be valid exactly if some concrete argument makes it
/// valid. The test tries each concrete argument to find the expected verdict.
#[test]
#[ignore = "slow"]
fn the_verdict_is_the_best_of_all_arguments() {
    let set = ["add X -> nil", "remove X -> nil", "contains X -> false", "read nil -> #{X}"];
    let mut random = Random(0x5eed);
    for (flags, change, operations) in [
        (
            "--model cas-register",
            "write",
            &["write X -> X", "read nil -> X", "cas [X 1] -> false"][..],
        ),
        ("--model queue", "enqueue", &["enqueue X -> X", "enqueue X -> X", "dequeue nil -> X"]),
        ("--model stack", "push", &["push X -> X", "push X -> X", "pop nil -> X"]),
        ("--model set", "add", &set),
        ("--model set", "remove", &set),
    ] {
        let mut verdicts = [0; 2];
        for _ in 0..100 {
            let history = draw(&mut random, operations, change);
            let with = |argument: &str| code(&history.replace('?', argument), flags);
            let best = ["0", "1", "2", "3"].map(with).into_iter().min().expect("four verdicts");
            assert_eq!(with("nil"), best, "{flags}\n{history}");
            verdicts[usize::from(best == 1)] += 1;
        }
        assert!(verdicts.iter().all(|count| *count >= 3), "{flags}: {verdicts:?}");
    }
}

/// `--model set` has its own state representation and algorithm, so compare its verdicts with those
/// of the simpler `ListedSet` model.
#[test]
#[ignore = "slow"]
fn the_set_model_agrees_with_the_plain_one() {
    use check::recorded::{Dialect, Recording};
    use checkers::models::{ListedSet, ListedSetOp};
    use history::recorded::{Format, read};
    let reads =
        ["read nil -> #{X}", "read nil -> #{}", "read nil -> #{0 1}", "read nil -> #{0 1 2}"];
    let mut random = Random(0xfeed);
    let mut verdicts = [0; 2];
    for round in 0..400 {
        let changes = [["add X -> nil"; 2], ["add X -> true", "remove X -> nil"]][round % 2];
        let operations = [&changes[..], &changes, &changes, &reads].concat();
        let history = draw(&mut random, &operations, "add").replace('?', "2");
        let dialect = Dialect::default();
        let told = history::History::told(
            read(Format::Edn, &history),
            |line| ListedSetOp::asked(line, &line.value),
            |op, line| op.answer(&dialect, line, &line.value),
        );
        let plain = checkers::linearizable(&ListedSet::new(), &told.expect("a history").history);
        // A long prefix that changes nothing makes the checker try its polynomial algorithm.
        let padded = done("read nil -> #{}").repeat(70) + &history;
        for text in [&history, &padded] {
            // If no read completed, a valid history may be unknown.
            let code = code(text, "--model set");
            let code = if code == 2 && !text.contains(":ok, :f :read") { 0 } else { code };
            assert_eq!(code, u8::from(plain.is_violated()), "{history}");
        }
        verdicts[usize::from(plain.is_violated())] += 1;
    }
    assert!(verdicts.iter().all(|count| *count >= 20), "{verdicts:?}");
}
