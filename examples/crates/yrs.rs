//! Tests Yrs on a document with a text, a map and a list.

use std::fmt::{self, Debug, Formatter};
use tribunal::foreign::document::{Document, DocumentScenario};
use tribunal::prelude::*;
use tribunal::proptest::char::range;
use yrs::{Array, Doc, GetString, Map, ReadTxn, Text, Transact, Update};
use yrs::{types::ToJson, updates::decoder::Decode};

/// An edit. Positions are taken modulo the current length.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
enum Edit {
    Type(u32, char),
    Erase(u32, u32),
    Set(u8, u8),
    Unset(u8),
    Push(u32, u8),
    Pull(u32),
}

/// An update in the crate's own encoding.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
struct Bytes(Vec<u8>);

impl Debug for Bytes {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match Update::decode_v1(&self.0) {
            Ok(update) => f.write_str(&format!("{update:?}").replace('\n', " ")),
            Err(error) => write!(f, "{error}"),
        }
    }
}

struct Notes(Doc);

impl Notes {
    fn roots(&self) -> (yrs::TextRef, yrs::MapRef, yrs::ArrayRef) {
        let doc = &self.0;
        let (text, map) = (doc.get_or_insert_text("text"), doc.get_or_insert_map("map"));
        (text, map, doc.get_or_insert_array("list"))
    }
}

impl Document for Notes {
    type Edit = Edit;
    type Update = Bytes;

    fn edits() -> impl Strategy<Value = Edit> {
        prop_oneof![
            3 => (0..8u32, range('a', 'z')).prop_map(|(at, letter)| Edit::Type(at, letter)),
            2 => (0..8u32, 1..4u32).prop_map(|(at, many)| Edit::Erase(at, many)),
            1 => (0..3u8, any::<u8>()).prop_map(|(key, value)| Edit::Set(key, value)),
            1 => (0..3u8).prop_map(Edit::Unset),
            1 => (0..8u32, any::<u8>()).prop_map(|(at, value)| Edit::Push(at, value)),
            1 => (0..8u32).prop_map(Edit::Pull)
        ]
    }

    fn new(me: NodeId) -> Self {
        Self(Doc::with_client_id(u64::from(me.0) + 1))
    }

    fn edit(&mut self, edit: Edit) -> Bytes {
        let (text, map, list) = self.roots();
        let mut txn = self.0.transact_mut();
        let (length, items) = (text.len(&txn), list.len(&txn));
        match edit {
            Edit::Type(at, letter) => {
                text.insert(&mut txn, at % (length + 1), &letter.to_string());
            }
            Edit::Erase(at, many) if length > 0 => {
                text.remove_range(&mut txn, at % length, many.min(length - at % length));
            }
            Edit::Set(key, value) => {
                map.insert(&mut txn, key.to_string(), i64::from(value));
            }
            Edit::Unset(key) => drop(map.remove(&mut txn, &key.to_string())),
            Edit::Push(at, value) => {
                list.insert(&mut txn, at % (items + 1), i64::from(value));
            }
            Edit::Pull(at) if items > 0 => list.remove(&mut txn, at % items),
            Edit::Erase(..) | Edit::Pull(_) => {}
        }
        Bytes(txn.encode_update_v1())
    }

    fn merge(&mut self, update: &Bytes) {
        let update = Update::decode_v1(&update.0).expect("it was encoded so");
        self.0.transact_mut().apply_update(update).expect("it is an update of this document");
    }

    fn content(&self) -> String {
        let (text, map, list) = self.roots();
        let txn = self.0.transact();
        let mut pairs: Vec<_> =
            map.iter(&txn).map(|(key, value)| format!("{key}={value}")).collect();
        pairs.sort();
        format!("{:?} {pairs:?} {}", text.get_string(&txn), list.to_json(&txn))
    }

    fn symptom(&self) -> Option<&'static str> {
        self.0.transact().store().pending_update().map(|_| "an update still waits")
    }
}

fn main() -> std::process::ExitCode {
    let mut pair = DocumentScenario::<Notes>::new("yrs_pair");
    pair.shape.nodes = 2;
    tribunal::main(vec![Box::new(DocumentScenario::<Notes>::new("yrs")), Box::new(pair)])
}
