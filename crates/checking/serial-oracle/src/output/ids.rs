//! Recognizes the words that are written like ids.
//!
//! | example | sign |
//! |---|---|
//! | `"id": 3`, `user_id=3`, `?noteId=3`, `data-id="3"` | a key whose last word is `id` or `pk` |
//! | `/orders/3` | a segment of a URL's path |
//! | `Order #3` | a number sign |
//!
//! The syntax does not show which table an id refers to. The rest of the key, such as `user` in
//! `user_id`, is only compared with other keys, and never with the names of tables.

/// The keys that identify their own row. Other ids may refer to some other row.
const OWN_KEYS: [&str; 7] = ["id", "_id", "Id", "ID", "pk", "uuid", "rowid"];
/// How far back a number's key or the start of its URL may be. This keeps parsing linear.
const MAX_CONTEXT: usize = 120;

/// What is known about an id.
#[derive(Debug)]
pub(crate) struct Id {
    /// Identifies its column. Each table has its own sequence, so order 1 is unrelated to item 1.
    pub(crate) column: u64,
    /// A hash of its key or label, such as `order_id`, unless that is one of the [`OWN_KEYS`].
    pub(crate) name: Option<u64>,
}

impl Id {
    /// Returns whether it identifies the row that contains it.
    pub(crate) fn is_own(&self) -> bool {
        self.name.is_none()
    }

    /// Returns the id's *label*: a hash that is equal for ids with the same key in any output, such
    /// as every `order_id`. An own id uses its column instead.
    pub(crate) fn label(&self) -> u64 {
        self.name.unwrap_or(self.column)
    }
}

/// Returns whether a key usually holds an id: `pk`, `user_id` and `userId` do, but `paid` does not.
pub(crate) fn is_id(key: &str) -> bool {
    let is_break = |pair: &[u8]| {
        b"_-".contains(&pair[0]) || !pair[0].is_ascii_uppercase() && pair[1].is_ascii_uppercase()
    };
    let last_word = &key[key.as_bytes().windows(2).rposition(is_break).map_or(0, |at| at + 1)..];
    is_own(key) || ["id", "ids", "pk"].iter().any(|word| last_word.eq_ignore_ascii_case(word))
}

pub(crate) fn is_own(key: &str) -> bool {
    OWN_KEYS.contains(&key)
}

/// Returns the label that makes a number an id, given the text before: `orders` after `/orders/`.
pub(super) fn name_before(before: &str) -> Option<&str> {
    let start = before.char_indices().rev().take(MAX_CONTEXT).last()?.0;
    let before = &before[start..];

    if let Some(path) = before.strip_suffix('/') {
        // A date such as 1/31 is no URL.
        let label = last_name(path);
        let url = before.rsplit([' ', '\t', '"', '\'', '=', '(', '>', '|', ',']).next()?;
        return (url.starts_with('/') || label.starts_with(char::is_alphabetic)).then_some(label);
    }
    if let Some(label) = before.strip_suffix('#') {
        // `&#39;` is a character of HTML.
        return (!label.ends_with('&')).then(|| last_name(label.trim_end()));
    }

    let is_padding = |c| matches!(c, ' ' | '"' | '\'');
    let label = before.trim_end_matches(is_padding).strip_suffix(['=', ':'])?;
    // A form has its keys in another attribute, as in `name="id" value="3"`.
    let label = label.trim_suffix(" value");
    let key = last_name(label.trim_end_matches(is_padding));
    is_id(key).then_some(key)
}

/// Returns the trailing run of letters, digits, `_` and `-` in a text.
fn last_name(text: &str) -> &str {
    text.rsplit(|c: char| !c.is_alphanumeric() && !"_-".contains(c)).next().unwrap_or(text)
}
