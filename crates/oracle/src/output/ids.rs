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
pub(super) fn is_id(key: &str) -> bool {
    is_own(key) || stem(key).is_some()
}

pub(super) fn is_own(key: &str) -> bool {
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
    name.trim_end_matches('s').replace(['_', '-'], "").to_lowercase()
}

/// Returns the name that makes a number an id, given the text before it: `orders` after `/orders/`.
pub(super) fn name_before(before: &str) -> Option<&str> {
    let start = before.char_indices().rev().take(MAX_CONTEXT).last()?.0;
    let before = &before[start..];

    if let Some(path) = before.strip_suffix('/') {
        // A date such as 1/31 is no URL.
        let url = before.rsplit([' ', '\t', '"', '\'', '=', '(', '>', '|', ',']).next()?;
        return (url.starts_with('/') || url.contains("://")).then(|| last_name(path));
    }
    if let Some(label) = before.strip_suffix('#') {
        // `&#39;` is a character of HTML.
        return (!label.ends_with('&')).then(|| last_name(label.trim_end()));
    }

    let is_padding = |c| matches!(c, ' ' | '"' | '\'');
    let label = before.trim_end_matches(is_padding).strip_suffix(['=', ':'])?;
    let key = last_name(label.trim_end_matches(is_padding));
    is_id(key).then_some(key)
}

fn last_name(text: &str) -> &str {
    text.rsplit(|c: char| !c.is_alphanumeric() && !"_-".contains(c)).next().unwrap_or(text)
}
