//! The output of a command, in the form in which it is compared: a tree whose leaves are words.
//!
//! Nothing is hidden here, except the fields that the user has listed in `mask`. Which differences
//! matter is decided later, from the serial runs.

mod build;
mod canceled;
mod document;
pub(crate) mod ids;
mod markup;
mod sections;
pub(crate) mod time;
pub(crate) mod words;

pub use document::named_values;
use ids::Id;
pub(crate) use sections::is_read;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::rc::Rc;
use time::Time;
use words::Form;

/// The key of a reply's `Location` header.
pub(crate) const LOCATION: &str = "Location";
/// The key of the line that stands for the canceled rows of a state.
pub(crate) const CANCELED: &str = "(canceled rows)";

/// A reply, or a reading of the state.
#[derive(Default)]
pub(crate) struct Output {
    /// Its status, or its outcome if it has none.
    pub(crate) head: String,
    /// How the command has failed. That is shown, and not compared.
    pub(crate) failure: Option<String>,
    /// The output in a standard layout, to which all ranges of bytes refer.
    pub(crate) text: String,
    /// The list of its documents.
    pub(crate) root: Tree,
    pub(crate) words: Vec<Word>,
    /// The words of each item of a list.
    pub(crate) rows: Vec<Range<usize>>,
    /// The values without any word, by their first byte.
    pub(crate) empty_values: BTreeMap<usize, Rc<Field>>,
    /// The number of its canceled rows.
    pub(crate) canceled: usize,
    /// The paths that `mask` has left out.
    pub(crate) masked: BTreeSet<String>,
    /// The entries of `mask` and of `exact` that apply to it.
    pub(crate) masks: BTreeSet<String>,
    pub(crate) exact: BTreeSet<String>,
}

/// A part of an output, with its structure.
#[derive(Default)]
pub(crate) struct Tree {
    pub(crate) kind: Kind,
    pub(crate) span: Span,
    pub(crate) children: Vec<Tree>,
}

#[derive(Default)]
pub(crate) enum Kind {
    /// A line, a cell, or a JSON value such as `5` or `null`.
    #[default]
    Text,
    /// A JSON string. `"5"` differs from `5`.
    String,
    /// A key and its value.
    Entry,
    /// Entries in any order.
    Object,
    /// Values in a fixed order.
    Tuple,
    /// Items whose order is usually not compared, because a query need not sort its rows.
    List(Rc<Field>),
    /// Like a list, for the documents of an output or the lines of an HTML element.
    Documents(Rc<Field>),
}

/// A stretch of an output. If it is empty, it marks where something is missing.
#[derive(Clone, Default)]
pub(crate) struct Span {
    pub(crate) words: Range<usize>,
    pub(crate) bytes: Range<usize>,
}

pub(crate) struct Word {
    pub(crate) bytes: Range<usize>,
    /// A hash of its text.
    pub(crate) hash: u64,
    pub(crate) form: Form,
    pub(crate) field: Rc<Field>,
    /// The number of separators before it in its value.
    pub(crate) offset: u32,
    /// The innermost of the [`Output::rows`] that contains it.
    pub(crate) row: usize,
    /// Whether it is a value by itself, unlike the 3 in `"Order 3"`.
    pub(crate) is_whole_value: bool,
    pub(crate) id: Option<Box<Id>>,
}

/// The place of a value. The rows of a table share their fields.
#[derive(Clone, Default)]
pub(crate) struct Field {
    /// The command's name and the keys that lead to it, such as `state.orders.total`.
    pub(crate) path: String,
    /// A hash of the path.
    pub(crate) slot: u64,
    pub(crate) key: String,
    /// Whether this is the place of an object's keys, and not of a value.
    pub(crate) is_key: bool,
    pub(crate) is_exact: bool,
    /// Whether it is within an array or a table.
    pub(crate) is_in_list: bool,
    /// Whether it is the place of such a list's items themselves.
    pub(crate) is_item: bool,
    pub(crate) table: Rc<Table>,
}

/// A kind of row. Two tables can share a path, as when `state` prints several.
#[derive(Default)]
pub(crate) struct Table {
    pub(crate) id: u64,
    pub(crate) has_own_id: bool,
    /// Whether its one row is a field of a row that has an id, as in `"owner": {"id": 2}`.
    pub(crate) is_reference: bool,
}

impl Output {
    pub(crate) fn text_of(&self, span: &Span) -> &str {
        &self.text[span.bytes.clone()]
    }

    pub(crate) fn words_of(&self, span: &Span) -> &[Word] {
        &self.words[span.words.clone()]
    }

    pub(crate) fn spell(&self, word: &Word) -> &str {
        &self.text[word.bytes.clone()]
    }

    /// Returns the value of a word that looks like a time.
    pub(crate) fn time_of(&self, word: &Word) -> Option<Time> {
        if word.form == Form::Time { Time::parse(self.spell(word)) } else { None }
    }
}

/// Hashes a value, with the same result in every process.
pub(crate) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
