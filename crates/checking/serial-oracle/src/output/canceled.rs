//! Takes the rows of canceled sagas out of a state, and counts them.
//!
//! Such a row's reason and progress depend on the fault, so no serial run can say what they should
//! be. But the row must exist, or an accepted order could vanish. So only the count is compared.

use super::document::{Node, Style};
use super::hash;
use history::requests::Pattern;

/// Removes the rows that match any of the patterns. Returns a hash of the id of each, or else of
/// the whole row.
pub(super) fn remove(documents: &mut Vec<Node>, patterns: &[Pattern]) -> Vec<u64> {
    let mut filter = Filter { patterns, removed: Vec::new() };
    if !patterns.is_empty() {
        documents.retain_mut(|document| filter.keeps(document, false) && !is_empty(document));
    }
    filter.removed
}

struct Filter<'a> {
    patterns: &'a [Pattern],
    removed: Vec<u64>,
}

impl Filter<'_> {
    /// Returns `false` for a canceled row. Otherwise, removes the canceled rows within the node.
    fn keeps(&mut self, node: &mut Node, is_item: bool) -> bool {
        let has = |(key, wanted): (&String, &String)| {
            value_of(node, key, is_item).is_some_and(|found| is_equal(wanted, found))
        };
        if self.patterns.iter().any(|pattern| pattern.iter().all(has)) {
            self.removed.push(value_of(node, "id", false).map_or_else(|| hash(&*node), hash));
            return false;
        }

        // The `payment` of a stuck order may be canceled too, and must still be compared.
        let mut keys = self.patterns.iter().flat_map(Pattern::keys);
        if is_item && keys.all(|key| value_of(node, key, false).is_some()) {
            return true;
        }

        match node {
            Node::List(items) | Node::Element(items) => {
                items.retain_mut(|item| self.keeps(item, true))
            }
            Node::Record(_, fields) => {
                fields.retain_mut(|(_, value)| self.keeps(value, false) && !is_empty(value));
            }
            Node::Text(_) | Node::Word(_) => {}
        }
        true
    }
}

/// Returns a row's value for a key. An item of a list may wrap its fields, as in GraphQL's
/// `{"node": {"status": "canceled"}}`.
fn value_of<'a>(row: &'a Node, key: &str, may_wrap: bool) -> Option<&'a str> {
    let Node::Record(_, fields) = row else { return None };

    match fields.iter().find(|(name, _)| name == key) {
        Some((_, Node::Text(value) | Node::Word(value))) => Some(value),
        None if may_wrap => fields.iter().find_map(|(_, inner)| value_of(inner, key, false)),
        _ => None,
    }
}

/// Compares values as text, because a table has no types. CSV may quote them.
fn is_equal(wanted: &str, found: &str) -> bool {
    match (wanted, found.trim_matches('"')) {
        ("true", "t" | "1") | ("false", "f" | "0") => true,
        (wanted, found) => wanted == found,
    }
}

/// Returns whether a node may stand for "no rows". A list with only canceled rows must equal one
/// that never had any, which Go prints as `null`, and `sqlite3` not at all.
fn is_empty(node: &Node) -> bool {
    match node {
        Node::List(items) => items.is_empty(),
        Node::Record(Style::Object | Style::Line(_), fields) => fields.is_empty(),
        Node::Word(word) => word == "null",
        _ => false,
    }
}
