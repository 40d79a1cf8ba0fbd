//! Plants one anomaly in a valid history.

use crate::formats::fields;
use crate::run::{CLIENTS, Line};
use serde_json::{Value, json};

/// A number that no workload uses as a value, key or process.
const FRESH: usize = 900_000_000;

/// Where an anomaly is planted, in per cent of the history.
const PLACES: [usize; 3] = [5, 50, 95];

/// The anomalies of transactions, on keys of their own. A transaction is a process, an outcome and
/// micro-operations: `x1` writes 1 to `x`, and `x=12` reads `x` after the writes of 1 and 2. `|`
/// separates concurrent transactions, and `;` consecutive ones.
const TRANSACTIONS: [(&str, &str); 11] = [
    ("G0", "a ok x1 y2 | b ok x2 y1 | c ok x=12 y=12"),
    ("G1a", "a fail x1 | b ok x=1"),
    ("G1b", "a ok x1 x2 | b ok x=1"),
    ("G1c", "a ok x1 y=1 | b ok y1 x=1"),
    ("internal", "a ok x1 x="),
    ("lost update", "a ok x= x1 | b ok x= x2"),
    ("G-single", "a ok x1 y1 ; b ok x=1 y=1 x2 y2 | c ok x=1 y=12"),
    ("long fork", "a ok x1 y1 ; b ok x=1 x2 | c ok y=1 y2 | d ok x=12 y=1 | e ok x=1 y=12"),
    ("G2-item", "a ok x1 y1 ; b ok x=1 y=1 x2 | c ok x=1 y=1 y2"),
    ("G-single-process", "a ok x1 ; a ok x2 ; a ok x=1"),
    ("G-single-realtime", "a ok x1 ; b ok x2 ; c ok x=1"),
];

/// A long fork among keys that are written once.
const FORK: &str = "a ok x1 | b ok y1 | c ok x=1 y= | d ok x= y=1";

/// A valid history, and the text of each line.
pub struct Valid<'a> {
    lines: &'a [Line],
    texts: Vec<String>,
    /// The index of each operation's invocation.
    invoked: Vec<usize>,
}

/// The lines that replace the line at an index.
type Edit = (usize, Vec<Line>);

fn text(line: &Line) -> String {
    format!("{{{}}}\n", fields(line))
}

impl<'a> Valid<'a> {
    pub fn new(lines: &'a [Line]) -> Self {
        let invoked = (0..lines.len()).filter(|at| lines[*at].kind == "invoke").collect();
        Self { lines, texts: lines.iter().map(text).collect(), invoked }
    }

    /// Returns the history as EDN.
    pub fn text(&self) -> String {
        self.texts.concat()
    }

    /// Returns the name and the history of each anomaly that the workload can have.
    pub fn with_anomalies(&self, transactions: bool) -> impl Iterator<Item = (String, String)> {
        let mut edits = Vec::new();
        let forks = !transactions && self.mentions("[:w ");
        let drained = self.lines.last().is_some_and(|line| line.f == "drain");
        for (nth, place) in PLACES.into_iter().enumerate() {
            let at = self.lines.len() * place / 100;
            let mut add = |name: &str, edit: Option<Edit>| {
                edits.extend(edit.map(|edit| (format!("{name} at {place} %"), edit)));
            };
            // A second value of a key is outside the long-fork workload, so its verdict is unknown.
            add("phantom value", self.phantom(at).filter(|_| !forks));
            add("stale read", self.replayed(at, at.saturating_sub(100)));
            add("very stale read", self.replayed(at, at / 10));
            add("future read", self.replayed(at, (at + self.lines.len()) / 2));
            // So is that of `total-queue` if a dequeue that timed out may have taken the element.
            add("lost write", self.lost(at).filter(|_| !drained));
            add("lost elements", self.unmatched(at, "enqueue", "dequeue", Value::from));
            let holder = |fresh| json!({ ":client": fresh, ":fence": fresh });
            add("many holders", self.unmatched(at, "acquire", "release", holder));
            for (name, from) in [("stale", at.saturating_sub(200)), ("very stale", at / 10)] {
                add(&format!("{name} read in a transaction"), self.extended(at, from));
            }
            if forks {
                add("long fork", Some(self.script(at, FORK)));
            }
            let some = TRANSACTIONS.iter().skip(nth).step_by(PLACES.len());
            for (name, script) in some.filter(|_| transactions) {
                add(name, Some(self.script(at, script)));
            }
        }
        edits.into_iter().map(|(name, (at, lines))| {
            let new: String = lines.iter().map(text).collect();
            (name, [self.texts[..at].concat(), new, self.texts[at + 1..].concat()].concat())
        })
    }

    fn mentions(&self, word: &str) -> bool {
        self.texts.iter().take(100).any(|text| text.contains(word))
    }

    /// Returns the completions from line `from` on that have a result, with their invocations.
    fn results(&self, from: usize) -> impl Iterator<Item = (usize, &Line, &Line)> {
        let lines = self.lines.iter().enumerate().skip(from);
        let pairs = lines.map(|(at, line)| (at, &self.lines[self.invoked[line.op]], line));
        pairs.filter(|(_, begin, end)| end.kind == "ok" && begin.value != end.value)
    }

    /// Changes a result to one that nothing wrote.
    fn phantom(&self, from: usize) -> Option<Edit> {
        // A send that returns another message than its own is refused as bad input.
        self.results(from).filter(|(_, _, end)| end.f != "send").find_map(|(at, begin, end)| {
            let mut end = end.clone();
            spoil(&begin.value, &mut end.value).then(|| (at, vec![end]))
        })
    }

    /// Inserts before line `at` a copy of an operation with a result, from line `from` on.
    /// Sends and transactions that write are skipped, so that written values stay unique.
    fn replayed(&self, at: usize, from: usize) -> Option<Edit> {
        let reads = |micro: &Value| micro[0] == ":r" || micro[0] == ":read";
        let (_, begin, end) = self.results(from).find(|(_, _, end)| match end.f {
            "txn" => end.value.as_array().is_some_and(|all| all.iter().all(reads)),
            f => f != "send",
        })?;
        // A new consumer may start anywhere, so an existing one gets the result.
        if end.f == "poll" {
            let (at, _, poll) = self.results(at).find(|(_, _, end)| end.f == "poll")?;
            return Some((at, vec![Line { value: end.value.clone(), ..poll.clone() }]));
        }
        Some(self.inserted(at, begin.f, &begin.value, &end.value))
    }

    /// Adds a read from line `from` on to a transaction from line `at` on.
    fn extended(&self, at: usize, from: usize) -> Option<Edit> {
        let micros = |line: &Line| line.value.as_array().cloned().unwrap_or_default();
        let mut old = self.results(from).flat_map(|(_, _, end)| micros(end));
        let read = old.find(|step| step[0] == ":r" && (step[2].is_u64() || step[2][0].is_u64()))?;
        let (at, _, end) = self.results(at).find(|(_, _, end)| {
            end.f == "txn"
                && micros(end).len() > 2
                && micros(end).iter().all(|step| step[1] != read[1])
        })?;
        Some((
            at,
            vec![Line { value: micros(end).into_iter().chain([read]).collect(), ..end.clone() }],
        ))
    }

    /// Inserts an acknowledged update that has no effect, just before a read.
    fn lost(&self, from: usize) -> Option<Edit> {
        let (at, read) = match self.results(from).next() {
            Some((_, _, end)) => (self.invoked[end.op], &end.value),
            None => (from, &Value::Null),
        };
        self.lines.iter().filter(|line| line.kind == "invoke").find_map(
            |Line { f, value, .. }| {
                let value = match *f {
                    "acquire" => json!({ ":client": 0, ":fence": FRESH }),
                    "add" | "write" | "broadcast" | "enqueue" | "push" if value.is_u64() => {
                        json!(FRESH)
                    }
                    "add" => json!({ ":val": FRESH, ":sts": FRESH }),
                    "put" => json!([read[0], "lost"]),
                    "txn" => {
                        let is_write = |micro: &&Value| !micro[2].is_null();
                        json!([[value.as_array()?.iter().find(is_write)?[0], read[0][1], FRESH]])
                    }
                    _ => return None,
                };
                Some(self.inserted(at, f, &value, &value))
            },
        )
    }

    /// Inserts more operations `f` in a row than the concurrent and the timed-out operations `undo`
    /// can account for.
    fn unmatched(
        &self,
        at: usize,
        f: &'static str,
        undo: &str,
        value: fn(usize) -> Value,
    ) -> Option<Edit> {
        self.lines.iter().find(|line| line.f == f)?;
        let timeouts = self.lines.iter().filter(|line| line.kind == "info" && line.f == undo);
        let values = (FRESH..).take(timeouts.count() + CLIENTS + 2).map(value);
        let lines = values.flat_map(|value| operation(f, &value, &value));
        Some((at, lines.chain([self.lines[at].clone()]).collect()))
    }

    fn inserted(&self, at: usize, f: &'static str, argument: &Value, result: &Value) -> Edit {
        let [begin, end] = operation(f, argument, result);
        (at, vec![begin, end, self.lines[at].clone()])
    }

    /// Inserts one of [`TRANSACTIONS`] before line `at`.
    fn script(&self, at: usize, script: &'static str) -> Edit {
        let lists = self.mentions(":append");
        let number = |name: &str| FRESH + usize::from(name.as_bytes()[0]);
        let micro = |word: &str, done: bool| {
            let values: Vec<u32> = word.chars().filter_map(|digit| digit.to_digit(10)).collect();
            match (word.contains('='), done, lists) {
                (false, _, _) => {
                    json!([if lists { ":append" } else { ":w" }, number(word), values[0]])
                }
                (true, false, _) => json!([":r", number(word), null]),
                (true, true, true) => json!([":r", number(word), values]),
                (true, true, false) => json!([":r", number(word), values.last()]),
            }
        };
        let mut lines = Vec::new();
        for (group, done) in script.split(';').flat_map(|group| [(group, false), (group, true)]) {
            for txn in group.split('|') {
                let words: Vec<&str> = txn.split_whitespace().collect();
                let value = words[2..].iter().map(|word| micro(word, done)).collect();
                let (process, kind) = (number(words[0]), if done { words[1] } else { "invoke" });
                lines.push(Line { process, kind, f: "txn", value, ..Line::default() });
            }
        }
        lines.push(self.lines[at].clone());
        (at, lines)
    }
}

/// Returns the lines of a successful operation of a new process.
fn operation(f: &'static str, argument: &Value, result: &Value) -> [Line; 2] {
    let line = Line { process: FRESH, f, ..Line::default() };
    [("invoke", argument), ("ok", result)].map(|(kind, value)| Line {
        kind,
        value: value.clone(),
        ..line.clone()
    })
}

/// Replaces the last number or string of `result` that the operation's `argument` does not have.
fn spoil(argument: &Value, result: &mut Value) -> bool {
    match result {
        _ if result == argument => return false,
        Value::Number(_) => *result = json!(FRESH),
        Value::String(text) if !text.starts_with(':') => text.push('?'),
        Value::Array(items) => {
            return items.iter_mut().enumerate().rev().any(|(at, item)| spoil(&argument[at], item));
        }
        Value::Object(fields) => {
            return fields
                .iter_mut()
                .filter(|(key, _)| *key != ":type")
                .any(|(key, field)| spoil(&argument[key], field));
        }
        _ => return false,
    }
    true
}
