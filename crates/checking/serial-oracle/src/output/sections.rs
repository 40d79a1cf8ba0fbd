//! Parses the state of a journey, which has a section for each of its reads.
//!
//! The sections become one object, with the names of the reads for keys. So an item that moves from
//! `GET /todo` to `GET /done` changes the state, and a diff says which read is wrong.

use super::canceled;
use super::document::{self, Node, Style};
use history::requests::{Pattern, SECTION_MARKS};
use std::collections::BTreeMap;

/// How the name of each read begins.
const READ: &str = "GET ";

pub(super) struct Sections {
    pub(super) node: Node,
    /// The number of canceled rows, which `node` leaves out.
    pub(super) canceled: usize,
}

pub(super) fn parse(text: &str, columns: &[&str], patterns: &[Pattern]) -> Sections {
    let [opener, closer] = SECTION_MARKS;
    let mut fields = Vec::new();
    let mut canceled = BTreeMap::<u64, usize>::new();

    for section in text.split(opener).skip(1) {
        let (name, body) = section.split_once(closer).unwrap_or(("", section));
        let mut documents = document::parse(body, columns);

        // An order that several reads show is canceled only once.
        let mut rows = canceled::remove(&mut documents, patterns);
        rows.sort_unstable();
        for copies in rows.chunk_by(u64::eq) {
            let count = canceled.entry(copies[0]).or_default();
            *count = copies.len().max(*count);
        }

        let is_json = matches!(documents[..], [Node::List(_) | Node::Record(Style::Object, _)]);
        let value = if is_json { documents.remove(0) } else { Node::Element(documents) };
        fields.push((name.to_owned(), value));
    }
    Sections { node: Node::Record(Style::Object, fields), canceled: canceled.values().sum() }
}

/// Returns whether a key is the name of a read.
pub(crate) fn is_read(key: &str) -> bool {
    key.starts_with(READ)
}
