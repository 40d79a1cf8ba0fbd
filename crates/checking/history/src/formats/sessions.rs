//! The formats of weak-isolation checkers, which list transactions by session and have no times. In
//! AWDIT's `sessions`, `-----` ends a transaction and `=====` a session. In `plume`, each line
//! names its session and transaction.
//!
//! ```text
//! w 0 1          w(0,1,0,0)      the first session writes 1 to key 0
//! -----
//! r 0 1          r(0,1,0,1)      and its next transaction reads it
//! =====
//! ```
//!
//! Every key starts at 0, so a read of 0 that no transaction wrote reads the initial state. In
//! `plume`, transaction -1 holds the writes of aborted transactions.

use super::number::number;
use crate::recorded::{Format, Kind, Misread, Problem, Process, Recorded, start_of};
use crate::value::{Scalar, Value};
use std::collections::{BTreeMap, BTreeSet};

/// One read or write. Consecutive accesses with the same session and transaction number form one
/// transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Access<'a> {
    /// The line of the file, from 1.
    pub line: usize,
    /// The session's number.
    pub session: i64,
    /// The transaction's number, or [`ABORTED`] if it never took effect.
    pub transaction: i64,
    /// Whether this is a write.
    pub write: bool,
    /// The key.
    pub key: Value<'a>,
    /// The value that was written or read.
    pub value: Value<'a>,
}

/// The transaction number that marks an aborted transaction in `plume` files.
pub const ABORTED: i64 = -1;

/// One access, as `(is_write, key, value)`.
type Done<'a> = (bool, Value<'a>, Value<'a>);

/// Returns whether a line is an access: in the `plume` format if `plume`, else in `sessions`.
pub(crate) fn is_access(line: &str, plume: bool) -> bool {
    if plume { plume_access(line).is_some() } else { access(line).is_some() }
}

fn access(line: &str) -> Option<Done<'_>> {
    let mut words = line.split_whitespace();
    let done = (is_write(words.next()?)?, value(words.next()?), value(words.next()?));
    words.next().is_none().then_some(done)
}

fn plume_access(line: &str) -> Option<(Done<'_>, i64, i64)> {
    if let Some(plain) = plain(line.as_bytes()) {
        return Some(plain);
    }
    let (f, rest) = line.split_once('(')?;
    let mut words = rest.strip_suffix(')')?.split(',').map(str::trim);
    let done = (is_write(f.trim())?, value(words.next()?), value(words.next()?));
    let of = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
    words.next().is_none().then_some((done, of.0, of.1))
}

/// Parses the common case quickly: a `plume` line with short numbers and no spaces.
fn plain<'a>(line: &[u8]) -> Option<(Done<'a>, i64, i64)> {
    let (write, mut rest) = match line {
        [b'r', b'(', rest @ ..] => (false, rest),
        [b'w', b'(', rest @ ..] => (true, rest),
        _ => return None,
    };
    let mut numbers = [0; 4];
    for (nth, number) in numbers.iter_mut().enumerate() {
        let length = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        if !(1..19).contains(&length) {
            return None;
        }
        let (digits, after) = rest.split_at(length);
        *number = digits.iter().fold(0, |sum, digit| 10 * sum + i64::from(digit - b'0'));
        let (end, after) = after.split_first()?;
        if *end != if nth < 3 { b',' } else { b')' } {
            return None;
        }
        rest = after;
    }
    let [key, value, session, transaction] = numbers;
    rest.is_empty().then_some(((write, Value::Int(key), Value::Int(value)), session, transaction))
}

fn value(text: &str) -> Value<'_> {
    number(text).unwrap_or(Value::Text(text.into()))
}

fn is_write(f: &str) -> Option<bool> {
    match f {
        "r" | "R" => Some(false),
        "w" | "W" => Some(true),
        _ => None,
    }
}

/// Parses the accesses of a text in file order. Any `format` other than [`Format::Plume`] is read
/// as [`Format::Sessions`].
pub fn accesses(
    format: Format,
    text: &str,
) -> impl Iterator<Item = Result<Access<'_>, Misread>> + Clone {
    let plume = format == Format::Plume;
    let (mut session, mut transaction) = (0, 0);
    // The latest transaction of each session in a `plume` file.
    let mut latest = BTreeMap::new();
    (1..).zip(text.lines()).filter_map(move |(line, text)| {
        let text = text.trim();
        let is_rule = |of: u8| text.len() > 2 && text.bytes().all(|byte| byte == of);
        if text.is_empty() {
            return None;
        }
        let done = if plume {
            let access = plume_access(text);
            if let Some((_, of, nth)) = access
                && ((of, nth) != (session, transaction) || latest.is_empty())
            {
                (session, transaction) = (of, nth);
                if nth != ABORTED && latest.insert(of, nth) == Some(nth) {
                    let expected = "the lines of each transaction next to each other";
                    let problem = Problem::Text { found: start_of(text), expected };
                    return Some(Err(Misread { line, problem }));
                }
            }
            access.map(|(done, ..)| done)
        } else if is_rule(b'-') {
            transaction += 1;
            return None;
        } else if is_rule(b'=') {
            (session, transaction) = (session + 1, 0);
            return None;
        } else {
            access(text)
        };
        let access = done.map(|(write, key, value)| Access {
            line,
            session,
            transaction,
            write,
            key,
            value,
        });
        Some(access.ok_or_else(|| Misread {
            line,
            problem: Problem::Text {
                found: start_of(text),
                expected: if plume {
                    "r(key,value,session,transaction) or w(…)"
                } else {
                    "\"r key value\", \"w key value\", ----- or ====="
                },
            },
        }))
    })
}

/// Parses the transactions of a text, in file order. Each becomes a completion without an
/// invocation.
pub(crate) fn recorded(
    format: Format,
    text: &str,
) -> impl Iterator<Item = Result<Recorded<'_>, Misread>> {
    let (accesses, wrong) = match accesses(format, text).collect::<Result<Vec<_>, _>>() {
        Ok(accesses) => (accesses, None),
        Err(misread) => (Vec::new(), Some(Err(misread))),
    };
    let zeros = accesses.iter().filter(|access| access.write && access.value == Value::Int(0));
    let zeros: BTreeSet<Scalar> = zeros.filter_map(|access| access.key.scalar()).collect();
    let mut at = 0;
    let transactions = std::iter::from_fn(move || {
        let of = |access: &Access<'_>| (access.session, access.transaction);
        let transaction = accesses[at..].chunk_by(|a, b| of(a) == of(b)).next()?;
        at += transaction.len();
        Some(Ok(ended(transaction, &zeros)))
    });
    wrong.into_iter().chain(transactions)
}

/// Returns a transaction's completion. `zeros` are the keys to which 0 was written.
fn ended<'a>(accesses: &[Access<'a>], zeros: &BTreeSet<Scalar>) -> Recorded<'a> {
    let micro = |access: &Access<'a>| {
        let written = || access.key.scalar().is_some_and(|key| zeros.contains(&key));
        let nothing = !access.write && access.value == Value::Int(0) && !written();
        let f = Value::Word(if access.write { "w" } else { "r" }.into());
        let read = if nothing { Value::Nil } else { access.value.clone() };
        Value::List(vec![f, access.key.clone(), read])
    };
    let first = &accesses[0];
    Recorded {
        line: first.line,
        kind: if first.transaction == ABORTED { Kind::Fail } else { Kind::Ok },
        process: Process::Number(first.session),
        f: "txn".into(),
        key: None,
        value: Value::List(accesses.iter().map(micro).collect()),
        time: None,
    }
}
