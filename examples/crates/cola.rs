//! Tests cola, a text CRDT. The crate computes where edits belong, and the adapter stores the text.

use cola::{Deletion, Insertion, Replica, Text};
use std::collections::BTreeMap;
use std::ops::Range;
use tribunal::foreign::Foreign;
use tribunal::foreign::document::{Document, DocumentScenario};
use tribunal::prelude::*;
use tribunal::proptest::char::range;

/// An edit. Positions are taken modulo the length of the text.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
enum Edit {
    Type(usize, char),
    Erase(usize, usize),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
enum Update {
    Typed(Insertion, char),
    Erased(Deletion),
}

struct Notes {
    replica: Replica,
    text: String,
    /// The characters of remote insertions, kept for those that are backlogged.
    letters: BTreeMap<(u64, usize), char>,
}

fn name(text: &Text) -> (u64, usize) {
    (text.inserted_by(), text.temporal_range().start)
}

fn erase(text: &mut String, ranges: Vec<Range<usize>>) {
    ranges.into_iter().rev().for_each(|range| text.replace_range(range, ""));
}

impl Document for Notes {
    type Edit = Edit;
    type Update = Foreign<Update>;

    fn edits() -> impl Strategy<Value = Edit> {
        prop_oneof![
            2 => (0..8usize, range('a', 'z')).prop_map(|(at, letter)| Edit::Type(at, letter)),
            1 => (0..8usize, 1..4usize).prop_map(|(at, many)| Edit::Erase(at, many))
        ]
    }

    fn new(me: NodeId) -> Self {
        let replica = Replica::new(100, 0).fork(u64::from(me.0) + 1);
        Self { replica, text: String::new(), letters: BTreeMap::new() }
    }

    fn edit(&mut self, edit: Edit) -> Self::Update {
        let length = self.text.len();
        Foreign::new(match edit {
            Edit::Type(at, letter) => {
                self.text.insert(at % (length + 1), letter);
                Update::Typed(self.replica.inserted(at % (length + 1), 1), letter)
            }
            Edit::Erase(at, many) => {
                let from = at % length.max(1);
                let range = from..length.min(from + many);
                self.text.replace_range(range.clone(), "");
                Update::Erased(self.replica.deleted(range))
            }
        })
    }

    fn merge(&mut self, update: &Self::Update) {
        match &update.0 {
            Update::Typed(insertion, letter) => {
                self.letters.insert(name(insertion.text()), *letter);
                if let Some(at) = self.replica.integrate_insertion(insertion) {
                    self.text.insert(at, *letter);
                }
            }
            Update::Erased(deletion) => {
                erase(&mut self.text, self.replica.integrate_deletion(deletion))
            }
        }
        // One pass over the backlog may unblock more of it.
        while let Some((text, at)) = self.replica.backlogged_insertions().next() {
            self.text.insert(at, self.letters[&name(&text)]);
        }
        while let Some(ranges) = self.replica.backlogged_deletions().next() {
            erase(&mut self.text, ranges);
        }
    }

    fn content(&self) -> String {
        format!("{:?}", self.text)
    }
}

fn main() -> std::process::ExitCode {
    tribunal::main(vec![Box::new(DocumentScenario::<Notes>::new("cola"))])
}
