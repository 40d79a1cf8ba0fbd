//! A JSON message as a trace shows it: with its fields in their own order, and without secrets.
//!
//! A *field* is a scalar at any depth. A *variant* is a key that starts with a capital, which is
//! how serde writes an enum.

use crate::execution::secrets::SECRETS;
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use std::fmt;

/// The most characters of a string that are shown.
const MAX_STRING: usize = 32;
/// The most items of a list that are shown: the first ones, and the last.
const MAX_ITEMS: usize = 4;
/// Stands for fields that are left out.
const GAP: &str = "…";

pub(super) enum Json {
    /// A scalar or an empty container, as it is shown.
    Scalar(String),
    List(Vec<Json>),
    Object(Vec<(String, Json)>),
}

pub(super) struct Field<'a> {
    /// The keys that lead to it.
    pub(super) path: String,
    /// The last of those.
    pub(super) key: &'a str,
    pub(super) value: &'a str,
}

impl Json {
    /// Parses one value or several.
    pub(super) fn parse_all(bytes: &[u8]) -> Option<Vec<Self>> {
        let all = Result::from_iter(serde_json::Deserializer::from_slice(bytes).into_iter());
        all.ok().filter(|all: &Vec<Self>| !all.is_empty())
    }

    /// Returns the outermost keys, through the objects that have only one.
    pub(super) fn shape(&self) -> String {
        let Self::Object(entries) = self else { return String::new() };
        match &entries[..] {
            [(key, inner)] => format!("{key}.{}", inner.shape()),
            _ => String::from_iter(entries.iter().flat_map(|(key, _)| [key, " "])),
        }
    }

    pub(super) fn fields(&self) -> Vec<Field<'_>> {
        let mut fields = Vec::new();
        self.add_fields("", "", &mut fields);
        fields
    }

    fn add_fields<'a>(&'a self, path: &str, key: &'a str, fields: &mut Vec<Field<'a>>) {
        match self {
            Self::Scalar(value) => fields.push(Field { path: path.to_owned(), key, value }),
            Self::List(items) => items.iter().for_each(|item| item.add_fields(path, key, fields)),
            Self::Object(entries) => {
                for (key, inner) in entries {
                    inner.add_fields(&format!("{path}.{key}"), key, fields);
                }
            }
        }
    }

    /// Formats the message with some of its [`fields`](Self::fields).
    pub(super) fn format(&self, shown: &[bool]) -> String {
        let is_whole = !shown.contains(&false);
        let mut printer = Printer { shown: shown.iter(), is_whole };
        printer.print(self, true).unwrap_or_else(|| GAP.to_owned())
    }
}

struct Printer<'a> {
    /// Whether each of the remaining fields is shown.
    shown: std::slice::Iter<'a, bool>,
    is_whole: bool,
}

impl Printer<'_> {
    /// Formats a value, unless none of its fields is shown.
    ///
    /// A shortened message keeps the variants, its top keys and each field's own key. The keys
    /// between those say the least, as `leader_id` does in `vote leader_id term 2`.
    fn print(&mut self, json: &Json, is_top: bool) -> Option<String> {
        let mut parts = Vec::new();
        match json {
            Json::Scalar(value) => return self.shown.next()?.then(|| value.clone()),
            Json::List(items) => {
                parts.extend(items.iter().map(|item| self.print(item, false)));
                let has_objects = items.iter().any(|item| !matches!(item, Json::Scalar(_)));
                let list = join(parts, true, if has_objects { "; " } else { " " })?;
                return Some(format!("[{list}]"));
            }
            Json::Object(entries) => {
                for (key, inner) in entries {
                    let is_variant = key.starts_with(char::is_uppercase);
                    let is_shown =
                        self.is_whole || is_top || is_variant || !matches!(inner, Json::Object(_));
                    let text = self.print(inner, is_top && entries.len() == 1);
                    parts.push(
                        text.map(|text| if is_shown { format!("{key} {text}") } else { text }),
                    );
                }
            }
        }
        join(parts, is_top, " ")
    }
}

/// Joins the parts that are shown. With `marks_gaps`, it also says where the others were.
fn join(mut parts: Vec<Option<String>>, marks_gaps: bool, separator: &str) -> Option<String> {
    parts.iter().flatten().next()?;
    parts.dedup_by(|part, before| part.is_none() && before.is_none());

    let gap = marks_gaps.then(|| GAP.to_owned());
    Some(Vec::from_iter(parts.into_iter().filter_map(|part| part.or(gap.clone()))).join(separator))
}

/// Formats a string. It keeps its quotes only if it is not one word.
fn show(text: &str) -> String {
    // Masking comes first, because it would miss a part of a secret.
    let text = SECRETS.masked(text);
    let more = if text.chars().count() > MAX_STRING { GAP } else { "" };
    let text = format!("{text:.MAX_STRING$}{more}");

    let is_word = text.chars().all(|c| c.is_alphanumeric() || "_-./@$…".contains(c));
    if is_word && !text.is_empty() { text } else { format!("{text:?}") }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(JsonVisitor)
    }
}

struct JsonVisitor;

impl<'de> Visitor<'de> for JsonVisitor {
    type Value = Json;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Scalar("null".to_owned()))
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json, E> {
        Ok(Json::Scalar(value.to_string()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Json, E> {
        Ok(Json::Scalar(value.to_string()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Json, E> {
        Ok(Json::Scalar(value.to_string()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Json, E> {
        Ok(Json::Scalar(format!("{value:?}")))
    }

    fn visit_str<E>(self, value: &str) -> Result<Json, E> {
        Ok(Json::Scalar(show(value)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Json, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = access.next_element()? {
            items.push(item);
        }

        if items.len() > MAX_ITEMS {
            let hidden = MAX_ITEMS - 2..items.len() - 1;
            let count = Json::Scalar(format!("+{}", hidden.len()));
            items.splice(hidden, [count]);
        }
        Ok(if items.is_empty() { Json::Scalar("[]".to_owned()) } else { Json::List(items) })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Json, A::Error> {
        let mut entries = Vec::new();
        while let Some((key, value)) = access.next_entry::<String, Json>()? {
            let is_secret = wire::names::is_credential(&key);
            entries
                .push((show(&key), if is_secret { Json::Scalar("***".to_owned()) } else { value }));
        }
        Ok(if entries.is_empty() { Json::Scalar("{}".to_owned()) } else { Json::Object(entries) })
    }
}
