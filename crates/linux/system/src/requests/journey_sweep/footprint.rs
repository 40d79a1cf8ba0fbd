//! Tells from their SQL whether two writes can interfere.
//!
//! This only orders the cases: the holds of a pair that has nothing in common move out of the first
//! pass. A trigger or a cascade can connect tables that no statement names.

use crate::sweep::steps::{self, Step};
use std::collections::BTreeSet;

/// The statements that name no table.
const CONTROLS: [&str; 7] = ["BEGIN", "COMMIT", "RELEASE", "ROLLBACK", "SAVEPOINT", "SET", "START"];

/// The tables of a write.
#[derive(Default)]
struct Footprint {
    used: BTreeSet<String>,
    changed: BTreeSet<String>,
}

impl Footprint {
    /// Returns `None` unless the write changes a table, and all of its messages are understood.
    fn of<'a>(messages: impl IntoIterator<Item = &'a str>) -> Option<Self> {
        let mut footprint = Self::default();
        for message in messages {
            let text = message.to_uppercase().replace(['"', '`'], "");
            let words = text.split([' ', '(', ')', ';']).filter(|word| !word.is_empty());
            // The empty word stands before the first keyword.
            let words = Vec::from_iter([""].into_iter().chain(words));

            let mut has_table = false;
            for triple in words.windows(3) {
                let &[before, keyword, table] = triple else { continue };
                let changes = matches!((before, keyword), (_, "INTO") | ("DELETE", "FROM"))
                    || keyword == "UPDATE" && !["FOR", "DO", "KEY"].contains(&before);
                if changes || ["FROM", "JOIN"].contains(&keyword) {
                    let table = table.rsplit('.').next().unwrap_or(table);
                    footprint.used.insert(table.to_owned());
                    footprint.changed.extend(changes.then(|| table.to_owned()));
                    has_table = true;
                }
            }

            let is_control = words.get(1).is_some_and(|word| CONTROLS.contains(word));
            if !has_table && !is_control {
                return None;
            }
        }
        (!footprint.changed.is_empty()).then_some(footprint)
    }

    fn is_apart_from(&self, other: &Self) -> bool {
        self.changed.is_disjoint(&other.used) && other.changed.is_disjoint(&self.used)
    }
}

/// Returns whether neither of two writes changes a table that the other uses.
pub(super) fn are_apart(one: &[Step], other: &[Step]) -> bool {
    let [one, other] = [one, other].map(|steps| {
        let messages = steps::requests(steps).map(|index| steps[index].message.as_deref());
        Footprint::of(messages.collect::<Option<Vec<_>>>()?)
    });
    one.zip(other).is_some_and(|(one, other)| one.is_apart_from(&other))
}

#[test]
fn only_understood_statements_keep_writes_apart() {
    let comment = ["BEGIN", "SELECT id FROM posts", "INSERT INTO comments (text)"];
    let comment = Footprint::of(comment).expect("a footprint");

    for (statement, is_apart) in [
        ("UPDATE users SET name = $1", Some(true)),
        ("DELETE FROM \"public\".\"posts\"", Some(false)),
        ("UPDATE users SET n = (SELECT count(*) FROM comments)", Some(false)),
        ("SELECT 1 FROM users FOR UPDATE", None),
        ("INCR visits", None),
    ] {
        let other = Footprint::of([statement]);
        assert_eq!(other.map(|other| other.is_apart_from(&comment)), is_apart, "{statement}");
    }
}
