//! Puts a run's own tokens and ids into the recorded requests.
//!
//! A replay learns each live value from the response that [introduces](super::values) it. A later
//! request may have that value in its URL, its headers or its body, each with its own encoding. A
//! value that the run has not got yet stays as it was, so the server usually refuses that request.

use super::Journey;
use super::message::{Request, Response};
use super::values::{self, Pair};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use percent_encoding::percent_decode_str;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// A map from values to the ones that replace them.
#[derive(Clone, Default)]
pub(crate) struct Replacements(BTreeMap<String, String>);

impl Journey {
    /// Learns the values that a step introduces from its live response.
    pub(crate) fn learn(&self, step: usize, live: &Response, values: &mut Replacements) {
        let mut missing = self.steps[step].introduces.clone();
        if missing.is_empty() {
            return;
        }

        for Pair { recorded, live } in values::pairs(&self.exchange(step).response, live) {
            if missing.remove(&recorded) && recorded != live {
                values.insert(recorded, live);
            }
        }
    }

    /// Like [`Self::learn`], for a read that is sent before its time. Its lists may lack the item
    /// that the script has taken a value from, and no other item must stand in for that.
    pub(crate) fn learn_early(&self, step: usize, live: Response, values: &mut Replacements) {
        self.learn(step, &Response { text: values::without_lists(&live.text), ..live }, values);
    }

    /// Returns a step's request, as it must be sent once the steps before `position` have run.
    pub(crate) fn rewritten(&self, step: usize, position: usize, values: &Replacements) -> Request {
        let mut request = self.request_before(step, position);

        let segments = request.path().split('/').map(|segment| values.apply_to_segment(segment));
        let path = Vec::from_iter(segments).join("/");
        request.target = match request.query() {
            Some(query) => format!("{path}?{}", values.apply_to_form(query)),
            None => path,
        };

        for header in &mut request.headers.0 {
            header.value = match header.basic_login() {
                Some(login) => format!("Basic {}", BASE64_STANDARD.encode(values.apply(&login))),
                None => values.apply(&header.value),
            };
        }

        request.body = match request.form() {
            Some(form) => values.apply_to_form(form).into_bytes(),
            None => values.apply_to_bytes(&request.body),
        };
        request
    }
}

impl Replacements {
    pub(crate) fn insert(&mut self, old: String, new: String) {
        self.0.insert(old, new);
    }

    /// Replaces each value that is not just a part of a word. Of two that overlap, the longer wins.
    pub(crate) fn apply(&self, text: &str) -> String {
        let is_within_word = |at: usize| {
            text[..at].ends_with(char::is_alphanumeric)
                && text[at..].starts_with(char::is_alphanumeric)
        };

        let mut found = Vec::new();
        for old in self.0.keys().filter(|old| old.len() <= text.len()) {
            found.extend(text.match_indices(old.as_str()));
        }
        found.sort_by_key(|(start, old)| (*start, Reverse(old.len())));

        let mut result = String::new();
        let mut copied = 0;
        for (start, old) in found {
            let end = start + old.len();
            if start >= copied && !is_within_word(start) && !is_within_word(end) {
                result.extend([&text[copied..start], &self.0[old]]);
                copied = end;
            }
        }
        result + &text[copied..]
    }

    fn apply_to_segment(&self, segment: &str) -> String {
        if !segment.contains('%') {
            return self.apply(segment);
        }

        let plain = percent_decode_str(segment).decode_utf8_lossy();
        let changed = self.apply(&plain);
        if changed == plain {
            return segment.to_owned();
        }
        String::from_iter(form_urlencoded::byte_serialize(changed.as_bytes())).replace('+', "%20")
    }

    /// Changes a query or a form. The other fields keep the encoding that the client gave them.
    fn apply_to_form(&self, form: &str) -> String {
        let change = |field: &str| {
            let (name, value) = form_urlencoded::parse(field.as_bytes()).next()?;
            let changed = [self.apply(&name), self.apply(&value)];
            if changed == [name, value] {
                return None;
            }

            let [name, value] = &changed;
            Some(form_urlencoded::Serializer::new(String::new()).append_pair(name, value).finish())
        };

        let fields = form.split('&').map(|field| change(field).unwrap_or_else(|| field.to_owned()));
        Vec::from_iter(fields).join("&")
    }

    /// Changes the text in a body. An upload has binary data between its fields.
    fn apply_to_bytes(&self, body: &[u8]) -> Vec<u8> {
        let mut changed = Vec::new();
        for chunk in body.utf8_chunks() {
            changed.extend_from_slice(self.apply(chunk.valid()).as_bytes());
            changed.extend_from_slice(chunk.invalid());
        }
        changed
    }
}
