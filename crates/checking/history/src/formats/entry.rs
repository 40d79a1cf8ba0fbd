//! Defines `Entry`, a recorded line with the extra fields that only some checkers need, and
//! `Assumptions`, the list of guesses made while reading a file.

use crate::recorded::Recorded;
use crate::value::Value;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

/// One line of a recorded history, with its `:error` and `:final?` fields.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Entry<'a> {
    /// The invocation or completion.
    pub recorded: Recorded<'a>,
    /// The `:error` field or the log's error column, or [`Value::Nil`] if there is none.
    pub error: Value<'a>,
    /// Whether the line has `:final? true`, which marks a read made after all faults have ended.
    pub is_final: bool,
    /// The `:index` field, with which Jepsen numbers the entries of a history.
    pub index: Option<i64>,
}

impl Entry<'_> {
    /// Returns an owned copy that does not borrow the text.
    pub fn into_owned(self) -> Entry<'static> {
        let Self { recorded, error, is_final, index } = self;
        Entry { recorded: recorded.into_owned(), error: error.into_owned(), is_final, index }
    }
}

impl<'a> From<Recorded<'a>> for Entry<'a> {
    fn from(recorded: Recorded<'a>) -> Self {
        Self { recorded, error: Value::Nil, is_final: false, index: None }
    }
}

/// The assumptions that were made to read a history. Clones share one list.
///
/// Each note is a lower-case clause, to be printed after the label "assumed".
#[derive(Clone, Default, Debug)]
pub struct Assumptions(Rc<RefCell<Notes>>);

#[derive(Default, Debug)]
struct Notes {
    in_order: Vec<String>,
    seen: BTreeSet<String>,
}

impl Assumptions {
    /// Adds a note, unless the list already has it.
    pub fn note(&self, text: impl Into<String>) {
        let text = text.into();
        let mut notes = self.0.borrow_mut();
        if !notes.seen.contains(&text) {
            notes.seen.insert(text.clone());
            notes.in_order.push(text);
        }
    }

    /// Removes and returns all notes, in the order in which they were first made.
    pub fn take(&self) -> Vec<String> {
        self.0.take().in_order
    }
}
