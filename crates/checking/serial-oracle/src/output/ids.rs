//! Recognizes the words that may be numbers from a sequence.
//!
//! A rolled-back insert uses up a number, so a correct case can have order 34 where every serial
//! run has order 2. Serial runs have no such gaps, so this cannot be learned. Only its key or its
//! surroundings can identify an id:
//!
//! | example | sign |
//! |---|---|
//! | `"id": 3`, `user_id=3`, `?noteId=3`, `data-id="3"` | a key that ends in `id` or `pk` |
//! | `/orders/3` | a segment of a URL's path |
//! | `Order #3` | a number sign |

use std::collections::BTreeSet;

/// The keys that identify their own row. Other ids refer to some other row.
const OWN_KEYS: [&str; 7] = ["id", "_id", "Id", "ID", "pk", "uuid", "rowid"];
/// How far back a number's key or the start of its URL may be. This keeps parsing linear.
const MAX_CONTEXT: usize = 120;

/// What is known about an id.
#[derive(Debug)]
pub(crate) struct Id {
    /// Identifies its column. Each table has its own sequence, so order 1 is unrelated to item 1.
    pub(crate) column: u64,
    /// What it identifies, such as `order` for `order_id` or for an `id` within `orders`.
    pub(crate) entity: String,
    /// Whether it identifies the row that contains it.
    pub(crate) is_own: bool,
}

/// Returns whether a key usually holds an id: `pk`, `user_id` and `userId` do, but `paid` does not.
pub(crate) fn is_id(key: &str) -> bool {
    is_own(key) || stem(key).is_some()
}

pub(crate) fn is_own(key: &str) -> bool {
    OWN_KEYS.contains(&key)
}

/// Returns `user` for `user_id` or `userId`.
fn stem(key: &str) -> Option<&str> {
    if key == "ids" {
        return Some("");
    }
    let suffixes = ["_id", "-id", "_ids", "_pk", "_ID", "Id", "Ids", "ID"];
    suffixes.iter().find_map(|suffix| key.strip_suffix(suffix))
}

/// Gives one name to `order_items`, `orderItem` and `order_item_id`.
pub(crate) fn entity(name: &str) -> String {
    let name = stem(name).unwrap_or(name);
    let name = name.replace(['_', '-'], "").to_lowercase();
    match name.strip_suffix("ies") {
        Some(start) => format!("{start}y"),
        None => name.trim_end_matches(['s', 'e']).to_owned(),
    }
}

/// Returns the entities that a command probably lists, as `curl web/orders` and `select * from
/// orders` do. Their tables have no name in its output.
pub(crate) fn listed_by(command: &str) -> BTreeSet<String> {
    let words: Vec<&str> = command.split_whitespace().collect();

    let mut entities = BTreeSet::new();
    for pair in words.windows(2) {
        let path = pair[1].split('?').next().unwrap_or_default();
        let name = last_name(path.trim_end_matches(|c: char| !c.is_alphanumeric()));
        if name.ends_with('s') && (path.contains('/') || pair[0].eq_ignore_ascii_case("from")) {
            entities.insert(entity(name));
        }
    }
    entities
}

/// Returns the name that makes a number an id, given the text before it: `orders` after `/orders/`.
pub(super) fn name_before(before: &str) -> Option<&str> {
    let start = before.char_indices().rev().take(MAX_CONTEXT).last()?.0;
    let before = &before[start..];

    if let Some(path) = before.strip_suffix('/') {
        // A date such as 1/31 is no URL.
        let url = before.rsplit([' ', '\t', '"', '\'', '=', '(', '>', '|', ',']).next()?;
        return (url.starts_with('/') || url.contains("://") || path.ends_with('s'))
            .then(|| last_name(path));
    }
    if let Some(label) = before.strip_suffix('#') {
        // `&#39;` is a character of HTML.
        return (!label.ends_with('&')).then(|| last_name(label.trim_end()));
    }

    let is_padding = |c| matches!(c, ' ' | '"' | '\'');
    let label = before.trim_end_matches(is_padding).strip_suffix(['=', ':'])?;
    // A form has its keys in another attribute, as in `name="id" value="3"`.
    let label = label.strip_suffix(" value").unwrap_or(label);
    let key = last_name(label.trim_end_matches(is_padding));
    is_id(key).then_some(key)
}

fn last_name(text: &str) -> &str {
    text.rsplit(|c: char| !c.is_alphanumeric() && !"_-".contains(c)).next().unwrap_or(text)
}
