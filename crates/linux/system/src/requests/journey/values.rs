//! Pairs the values of a recorded response with those of a live one.
//!
//! Tokens and ids depend on the seed, so a recorded request cannot be sent as it is. A value is
//! *introduced* by the first response that has it, if the script has not sent it before, and sends
//! it later. In a replay, the value at the same place of the live response takes its part.
//!
//! Headers and cookies are paired by name, JSON by key, and other text by a diff. The script may
//! use only a piece of a value, such as the id in a URL, or decode it first. So those pair up too.
//! A value that the script computes from a response, such as a signature, is out of reach.

use super::Step;
use super::message::Response;
use percent_encoding::percent_decode_str;
use serde_json::Value;
use serial_oracle::json;
use similar::{Algorithm, capture_diff_slices};
use std::collections::BTreeSet;

/// A shorter value, such as `12`, is in later requests by chance. Ids that short come from a
/// sequence, which gives the same ones in every replay.
const MIN_LEN: usize = 4;
/// The same for a word within a value, which is even likelier to be something else.
const MIN_WORD_LEN: usize = 8;
/// The items of a longer array are paired by their positions alone.
const MAX_MATCHED_ITEMS: usize = 200;

/// A recorded value, and the one in its place.
#[derive(Clone)]
pub(super) struct Pair {
    pub(super) recorded: String,
    pub(super) live: String,
}

#[derive(Default)]
struct Pairs(Vec<Pair>);

/// Returns the pairs of values of two responses to the same step.
pub(super) fn pairs(recorded: &Response, live: &Response) -> Vec<Pair> {
    let mut pairs = Pairs::default();
    pairs.add_headers(recorded, live);
    pairs.add_bodies(&recorded.text, &live.text);
    pairs.0
}

/// Fills in the values that each step introduces.
pub(super) fn find_introduced(steps: &mut [Step]) {
    let sent = Vec::from_iter(steps.iter().map(|step| step.exchange.request.plain_text()));
    let sent_words: BTreeSet<&str> = sent.iter().flat_map(|text| words(text)).collect();
    let mut seen = BTreeSet::new();

    for (index, step) in steps.iter_mut().enumerate() {
        let response = &step.exchange.response;
        for Pair { recorded, .. } in pairs(response, response) {
            // The set of words rules out most values without a search of all requests.
            let may_be_sent = words(&recorded).all(|word| sent_words.contains(word));
            if !may_be_sent || !seen.insert(recorded.clone()) {
                continue;
            }

            let first_use = sent.iter().position(|text| text.contains(&recorded));
            if first_use > Some(index) {
                step.introduces.insert(recorded);
            }
        }
    }
}

/// Empties the arrays of a JSON text. Any other text stays as it is.
pub(super) fn without_lists(text: &str) -> String {
    fn clear(value: &mut Value) {
        match value {
            Value::Array(items) => items.clear(),
            Value::Object(fields) => fields.values_mut().for_each(clear),
            _ => {}
        }
    }

    let Ok(mut value) = json::parse(text) else { return text.to_owned() };
    clear(&mut value);
    json::text(&value)
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

impl Pairs {
    fn add_headers(&mut self, recorded: &Response, live: &Response) {
        for cookie in recorded.cookies() {
            if let Some(other) = live.cookies().filter(|other| other.name == cookie.name).last() {
                self.add(&cookie.value, &other.value);
            }
        }

        let headers = recorded.headers.0.iter();
        for header in
            headers.filter(|header| !header.is("set-cookie") && !header.is("content-length"))
        {
            if let Some(other) = live.headers.get(&header.name) {
                self.add(&header.value, other);
            }
        }
    }

    fn add_bodies(&mut self, recorded: &str, live: &str) {
        if let (Ok(recorded), Ok(live)) = (json::parse(recorded), json::parse(live)) {
            return self.add_json(&recorded, &live);
        }

        let [recorded, live] = [recorded, live].map(|text| {
            let parts = text.split(|c: char| c.is_whitespace() || "\"'<>".contains(c));
            Vec::from_iter(parts.filter(|part| !part.is_empty()))
        });
        for edit in capture_diff_slices(Algorithm::Myers, &recorded, &live) {
            for (old, new) in recorded[edit.old_range()].iter().zip(&live[edit.new_range()]) {
                self.add(old, new);
            }
        }
    }

    fn add_json(&mut self, recorded: &Value, live: &Value) {
        match (recorded, live) {
            (Value::Object(recorded), Value::Object(live)) => {
                // The keys that only one side has may be ids themselves.
                let mut new_keys = live.keys().filter(|key| !recorded.contains_key(*key));
                for (key, value) in recorded {
                    let other = if live.contains_key(key) { Some(key) } else { new_keys.next() };
                    if let Some(other) = other {
                        self.add(key, other);
                        self.add_json(value, &live[other]);
                    }
                }
            }
            (Value::Array(recorded), Value::Array(live)) => {
                for (index, item) in recorded.iter().enumerate() {
                    if let Some(other) = counterpart(item, index, live) {
                        self.add_json(item, other);
                    }
                }
            }
            (Value::String(_) | Value::Number(_), Value::String(_) | Value::Number(_)) => {
                self.add(&json::word(recorded), &json::word(live));
            }
            _ => {}
        }
    }

    /// Adds two values, their decoded forms, and their pieces.
    fn add(&mut self, recorded: &str, live: &str) {
        if recorded.len() < MIN_LEN {
            return;
        }

        let mut forms = vec![[recorded, live].map(str::to_owned)];
        if [recorded, live].iter().any(|value| value.contains(['%', '&'])) {
            // The decoded form comes first, in case only the live value has an escape.
            forms.insert(0, [recorded, live].map(without_entities));
            forms.push(
                [recorded, live].map(|value| percent_decode_str(value).decode_utf8_lossy().into()),
            );
        }

        for [recorded, live] in forms {
            self.add_pieces(&recorded, &live, MIN_LEN, |_| false);
            self.add_pieces(&recorded, &live, MIN_LEN, |c| "/?#&=;,\" ".contains(c));
            self.add_pieces(&recorded, &live, MIN_WORD_LEN, |c| {
                !c.is_alphanumeric() && !"_-".contains(c)
            });
        }
    }

    /// Splits two values, and pairs their pieces if they have equally many.
    fn add_pieces(&mut self, recorded: &str, live: &str, min_len: usize, splits: fn(char) -> bool) {
        if recorded.split(splits).count() != live.split(splits).count() {
            return;
        }

        for (old, new) in recorded.split(splits).zip(live.split(splits)) {
            if old.len() >= min_len {
                self.0.push(Pair { recorded: old.to_owned(), live: new.to_owned() });
            }
        }
    }
}

/// Returns the live item with the most fields of a recorded one, and of those the nearest. A list
/// that is sorted by random ids has another order in each run.
fn counterpart<'a>(item: &Value, index: usize, live: &'a [Value]) -> Option<&'a Value> {
    if live.len() > MAX_MATCHED_ITEMS || live.get(index) == Some(item) {
        return live.get(index);
    }

    let differences = |other: &Value| match item.as_object() {
        Some(fields) => fields.iter().filter(|(key, value)| other.get(key) != Some(value)).count(),
        None => usize::from(other != item),
    };
    let candidates = live.iter().enumerate();
    let best = candidates.min_by_key(|(at, other)| (differences(other), at.abs_diff(index)));
    best.map(|(_, other)| other)
}

/// Decodes the entities with which templates escape a URL or Base64 in an attribute.
fn without_entities(text: &str) -> String {
    let mut plain = text.to_owned();
    for symbol in ["+", "/", "="] {
        let code = symbol.as_bytes()[0];
        for entity in [format!("&#{code};"), format!("&#x{code:X};"), format!("&#x{code:x};")] {
            plain = plain.replace(&entity, symbol);
        }
    }
    plain.replace("&amp;", "&")
}
