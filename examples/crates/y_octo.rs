//! Tests y-octo on a document with a text and a map. Its bugs are frequent and would hide each
//! other, so each scenario uses only the edits and the delivery order that one of them needs.

use std::fmt::{self, Debug, Formatter};
use tribunal::foreign::document::{Delivery, Document, DocumentScenario};
use tribunal::prelude::*;
use y_octo::{Doc, Map, Text};

/// Writes to a map, in causal order.
const MAP: u8 = 0;
/// Insertions of several letters, in causal order.
const WORDS: u8 = 1;
/// Insertions and deletions of single letters, in causal order.
const ERASE: u8 = 2;
/// Insertions of single letters, in any order.
const UNORDERED: u8 = 3;

/// Positions are taken modulo the length of the text.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
enum Edit {
    Type(u64, String),
    Erase(u64),
    Set(u8, u8),
}

/// An update in the crate's own encoding.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
struct Bytes(Vec<u8>);

impl Debug for Bytes {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

struct Notes<const EDITS: u8> {
    doc: Doc,
    text: Text,
    map: Map,
    /// The error of the first update that the crate refused.
    refused: Option<String>,
}

impl<const EDITS: u8> Document for Notes<EDITS> {
    type Edit = Edit;
    type Update = Bytes;
    const DELIVERY: Delivery = if EDITS == UNORDERED { Delivery::Once } else { Delivery::Causal };

    fn edits() -> impl Strategy<Value = Edit> {
        let typed =
            |word: &'static str| (0..8u64, word).prop_map(|(at, text)| Edit::Type(at, text));
        match EDITS {
            MAP => (0..3u8, any::<u8>()).prop_map(|(key, value)| Edit::Set(key, value)).boxed(),
            WORDS => typed("[a-z]{1,3}").boxed(),
            ERASE => prop_oneof![typed("[a-z]"), (0..8u64).prop_map(Edit::Erase)].boxed(),
            _ => typed("[a-z]").boxed(),
        }
    }

    fn new(me: NodeId) -> Self {
        let doc = Doc::with_client(u64::from(me.0) + 1);
        let text = doc.get_or_create_text("text").expect("the name is free");
        let map = doc.get_or_create_map("map").expect("the name is free");
        Self { doc, text, map, refused: None }
    }

    fn edit(&mut self, edit: Edit) -> Bytes {
        let (before, length) = (self.doc.get_state_vector(), self.text.len());
        let edited = match edit {
            Edit::Type(at, word) => self.text.insert(at % (length + 1), word),
            Edit::Erase(_) if length == 0 => Ok(()),
            Edit::Erase(at) => self.text.remove(at % length, 1),
            Edit::Set(key, value) => self.map.insert(key.to_string(), value.to_string()),
        };
        edited.expect("the position exists");
        Bytes(self.doc.encode_state_as_update_v1(&before).expect("the document can be encoded"))
    }

    fn merge(&mut self, update: &Bytes) {
        if let Err(error) = self.doc.apply_update_from_binary_v1(&update.0) {
            self.refused.get_or_insert(error.to_string());
        }
    }

    fn content(&self) -> String {
        let mut pairs: Vec<_> =
            self.map.iter().map(|(key, value)| format!("{key}={value}")).collect();
        pairs.sort();
        let refused = self.refused.as_ref().map_or(String::new(), |why| format!(" ({why})"));
        format!("'{}' {{{}}}{refused}", self.text, pairs.join(" "))
    }

    fn symptom(&self) -> Option<&'static str> {
        let waits = self.doc.has_pending_updates().then_some("an update still waits");
        self.refused.as_ref().map(|_| "an update is refused").or(waits)
    }
}

fn main() -> std::process::ExitCode {
    tribunal::main(vec![
        Box::new(DocumentScenario::<Notes<MAP>>::new("y_octo_map")),
        Box::new(DocumentScenario::<Notes<WORDS>>::new("y_octo_words")),
        Box::new(DocumentScenario::<Notes<ERASE>>::new("y_octo_erase")),
        Box::new(DocumentScenario::<Notes<UNORDERED>>::new("y_octo_unordered")),
    ])
}
