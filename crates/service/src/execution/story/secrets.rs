//! Masks secrets, such as the values of `pass_env`, in everything that leaves a run.
//!
//! A run is judged on its real texts, and its results are masked before any report quotes them. By
//! then a value may have been escaped, split into lines or packets, or cut off. So this looks for
//! pieces of it, and compares texts without their escapes and whitespace.

use crate::evidence::Fact;
use crate::options::{self, Options};
use crate::protocol::Ran;
use checkers::{Anomaly, Verdict};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::LazyLock;
use world::EventKind;
use world::parts::Tag;

/// The length of the shortest value, and of the shortest piece of one, that is masked.
const MIN_LEN: usize = 6;
/// The length from which any piece is masked. A shorter one, such as the `postgres` of a URL, also
/// occurs by chance, so only a cut at both of its ends shows that it is from the value.
const UNIQUE_LEN: usize = 12;

/// The secrets of this process's trial.
pub(in crate::execution) static SECRETS: LazyLock<Secrets> =
    LazyLock::new(|| Secrets::new(&options::current()));

/// Those that the labels in older cases lack.
static LISTED: LazyLock<Secrets> =
    LazyLock::new(|| Secrets::new(&Options { secrets: &[], ..options::current() }));

/// Returns a text without the secrets of this process's trial.
pub fn masked(text: &str) -> String {
    SECRETS.masked(text)
}

/// Masks a signature as a run with these options would, which leaves the checker's name as it is.
pub fn mask_signature(options: &Options, signature: &str) -> String {
    let (checker, rest) = signature.split_at(signature.find(" / ").unwrap_or(signature.len()));
    checker.to_owned() + &Secrets::new(options).masked(rest)
}

pub(in crate::execution) struct Secrets {
    values: Vec<Secret>,
    hosts: &'static [&'static str],
}

struct Secret {
    name: &'static str,
    /// The value, as [`decode`] returns it.
    bytes: Vec<u8>,
    /// The offsets at which its lines start and end.
    edges: BTreeSet<usize>,
    /// The offsets of each of its shortest pieces.
    pieces: BTreeMap<Vec<u8>, Vec<usize>>,
}

impl Secret {
    fn new(name: &'static str, value: &str) -> Option<Self> {
        let (mut bytes, mut edges) = (Vec::new(), BTreeSet::from([0]));
        for line in value.lines() {
            bytes.extend(decode(line).into_iter().map(|(byte, _)| byte));
            edges.insert(bytes.len());
        }
        if value.chars().count() < MIN_LEN || bytes.is_empty() {
            return None;
        }
        let mut pieces = BTreeMap::<_, Vec<_>>::new();
        for (offset, piece) in bytes.windows(MIN_LEN.min(bytes.len())).enumerate() {
            pieces.entry(piece.to_vec()).or_default().push(offset);
        }
        Some(Self { name, bytes, edges, pieces })
    }

    /// Returns the length of the longest piece of the value at the start of `text`. `is_cut` says
    /// whether the text may have been cut at an offset.
    fn find(&self, text: &[u8], is_cut: impl Fn(usize) -> bool) -> Option<usize> {
        let offsets = self.pieces.get(text.get(..MIN_LEN.min(self.bytes.len()))?)?;
        let piece = |&offset: &usize| {
            let len = self.bytes[offset..].iter().zip(text).take_while(|(a, b)| a == b).count();
            let is_edge = |at| self.edges.contains(&(offset + at)) || is_cut(at);
            let is_certain = |len: &usize| *len >= UNIQUE_LEN || is_edge(0) && is_edge(*len);
            (MIN_LEN.min(len)..=len).rfind(is_certain)
        };
        offsets.iter().filter_map(piece).max()
    }
}

/// Returns the bytes of a text without whitespace, control characters, backslashes and single
/// quotes, each with its position. Escapes as in JSON, Rust and Python are replaced by what they
/// stand for.
fn decode(text: &str) -> Vec<(u8, Range<usize>)> {
    let (mut decoded, mut start) = (Vec::new(), 0);
    while start < text.len() {
        let rest = text[start..].trim_start_matches('\\');
        let is_escaped = rest.len() < text.len() - start;
        let code = |range| u32::from_str_radix(rest.get(range)?, 16).ok();
        let utf8 = |c: char| c.to_string().into_bytes();
        let escape = match rest.as_bytes() {
            _ if !is_escaped => None,
            [b'n' | b'r' | b't', ..] => Some((Vec::new(), 1)),
            [b'x', ..] => code(1..3).map(|byte| (vec![byte as u8], 3)),
            [b'u', ..] => code(1..5).and_then(char::from_u32).map(|c| (utf8(c), 5)),
            _ => None,
        };
        let plain = || rest.chars().next().map_or((Vec::new(), 0), |c| (utf8(c), c.len_utf8()));
        let (bytes, len) = escape.unwrap_or_else(plain);
        let end = text.len() - rest.len() + len;
        decoded.extend(
            bytes
                .into_iter()
                .filter(|it| *it > b' ' && *it != b'\'')
                .map(|byte| (byte, start..end)),
        );
        start = end;
    }
    decoded
}

impl Secrets {
    fn new(options: &Options) -> Self {
        let values = options
            .variables
            .iter()
            .chain(options.secrets)
            .filter_map(|(name, value)| Secret::new(name, value));
        Self { values: values.collect(), hosts: options.hosts }
    }

    /// Returns [`Config::mask`](kernel::Config::mask).
    pub(in crate::execution) fn for_kernel(options: &Options) -> Option<fn(&mut String)> {
        (options.variables.len() + options.secrets.len() > 0).then_some(|text| SECRETS.mask(text))
    }

    /// Returns the mask for the labels of an older case.
    pub(in crate::execution) fn for_old_labels(options: &Options) -> Option<fn(&mut String)> {
        (!options.variables.is_empty()).then_some(|text| LISTED.mask(text))
    }

    /// Replaces each secret in a text by its variable's name.
    pub(in crate::execution) fn mask(&self, text: &mut String) {
        if self.values.is_empty() {
            return;
        }
        let (bytes, places): (Vec<u8>, Vec<Range<usize>>) = decode(text).into_iter().unzip();
        let (mut masked, mut copied, mut start) = (String::new(), 0, 0);
        while start < bytes.len() {
            let is_cut = |len: usize| {
                let (before, after) = bytes.split_at(start + len);
                let mut marks = ["\"", "│", "…", "...", "***"].into_iter().map(str::as_bytes);
                match len {
                    0 => before.is_empty() || marks.any(|mark| before.ends_with(mark)),
                    _ => after.is_empty() || marks.any(|mark| after.starts_with(mark)),
                }
            };
            let found = self
                .values
                .iter()
                .filter_map(|it| Some((it.find(&bytes[start..], is_cut)?, it.name)));
            let place = |len: usize| places[start].start.max(copied)..places[start + len - 1].end;
            match found.max().filter(|(len, _)| !self.is_host(text, place(*len))) {
                Some((len, name)) => {
                    let place = place(len);
                    masked.extend([&text[copied..place.start], "$", name]);
                    (copied, start) = (place.end, start + len);
                }
                None => start += 1,
            }
        }
        *text = masked + &text[copied..];
    }

    /// Returns whether a part of a text has nothing but some of a machine's name.
    fn is_host(&self, text: &str, part: Range<usize>) -> bool {
        let mut names = self.hosts.iter().flat_map(|host| text.match_indices(host));
        names.any(|(start, name)| {
            let mut characters = text[part.clone()].char_indices();
            let is_inside = |at| (start..start + name.len()).contains(&(part.start + at));
            characters.clone().any(|(at, _)| is_inside(at))
                && characters.all(|(at, c)| is_inside(at) || !c.is_alphanumeric())
        })
    }

    pub(in crate::execution) fn masked(&self, text: impl Into<String>) -> String {
        let mut text = text.into();
        self.mask(&mut text);
        text
    }

    pub(in crate::execution) fn mask_anomaly(
        &self,
        Anomaly { class, place, message, .. }: &mut Anomaly,
    ) {
        [class.to_mut(), place.to_mut(), message].into_iter().for_each(|text| self.mask(text));
    }

    pub(in crate::execution) fn mask_facts(&self, facts: &mut BTreeSet<Fact>) {
        let mask = |mut fact: Fact| {
            fact.text_mut().into_iter().for_each(|text| self.mask(text));
            fact
        };
        *facts = std::mem::take(facts).into_iter().map(mask).collect();
    }

    fn mask_keys<T>(&self, map: &mut BTreeMap<String, T>) {
        *map = std::mem::take(map).into_iter().map(|(key, it)| (self.masked(key), it)).collect();
    }

    pub(in crate::execution) fn mask_run(
        &self,
        Ran { outcome, evidence, observed, record, inputs, .. }: &mut Ran,
    ) {
        match &mut outcome.verdict {
            Verdict::Holds => {}
            Verdict::Unknown(why) => self.mask(why),
            Verdict::Violated(anomaly) => self.mask_anomaly(anomaly),
        }
        outcome.errors.iter_mut().for_each(|(error, _)| self.mask(error));
        outcome.marks.iter_mut().for_each(|(mark, _)| self.mask(mark.to_mut()));
        self.mask_facts(&mut evidence.facts);
        self.mask_keys(&mut evidence.operations);
        observed
            .finished
            .iter_mut()
            .flat_map(|task| &mut task.failure)
            .for_each(|anomaly| self.mask_anomaly(anomaly));
        let exits = observed.exits.iter_mut().map(|exit| &mut exit.text);
        exits
            .chain(observed.required.iter_mut().map(|call| &mut call.text))
            .for_each(|text| self.mask(text));
        self.mask_keys(inputs);
        for event in &mut record.events {
            let original = event.text.clone();
            self.mask(&mut event.text);
            // A shell reads a line byte by byte, and no single piece would be recognized.
            if event.what == EventKind::Receive
                && !original.starts_with('#')
                && original.chars().count() < UNIQUE_LEN + 2
            {
                event.text = "a few bytes".to_owned();
            }
            // These tags point into the text.
            match event.tag().filter(|_| event.text != original) {
                Some(Tag::Unsynced { kept, .. }) => {
                    event.set_tag(Tag::Unsynced { kept, path: 0..0 })
                }
                Some(Tag::Reread { .. }) => event.set_tag(Tag::Reread { path: 0..0 }),
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use explorer::output::one_line;
    use proptest::strategy::{Strategy as _, ValueTree as _};
    use proptest::test_runner::TestRunner;

    fn mask(value: &str, text: &str) -> String {
        let values = Secret::new("TOKEN", value).into_iter().collect();
        Secrets { values, hosts: &["payments-service", "postgres"] }.masked(text)
    }

    #[test]
    fn values_are_masked_and_other_text_is_kept() {
        let url = "postgres://app:hunter22@payments-service:5432/accounts";
        for (value, text, masked) in [
            ("hunter22", "bad hunter22!", "bad $TOKEN!"),
            ("hunter22\n", "bad hunter22", "bad $TOKEN"),
            ("short", "short", "short"),
            ("pässwört", r#""p\u00e4ssw\xc3\xb6rt\n""#, r#""$TOKEN\n""#),
            ("first line\nsecond line", "db: second line!", "db: $TOKEN!"),
            ("abcdefghijklmnop", r#""GET /abcdefg" …"#, r#""GET /$TOKEN" …"#),
            (url, "cannot open postgres://app:hunter22@pay…", "cannot open $TOKEN…"),
            (url, "no accounts on payments-service: ask postgres", ""),
            ("postgres", "postgres exited", ""),
        ] {
            assert_eq!(mask(value, text), if masked.is_empty() { text } else { masked });
        }
    }

    #[test]
    fn no_piece_of_a_value_survives_quoting_or_cutting() {
        let runner = &mut TestRunner::deterministic();
        let strategy = (r#"([a-zA-Z0-9+/"\\é ]{12,70}\n){0,9}[a-zA-Z0-9]{8,500}\n?"#, 0..400usize);
        for _ in 0..100 {
            let (value, indent) = strategy.new_tree(runner).expect("a value").current();
            let json = serde_json::to_string(&value).expect("JSON");
            let cut = one_line(&(".".repeat(indent) + &value));
            let lines = value.lines().map(str::to_owned);
            for text in lines.chain([format!("{value:?}"), format!("{json:?}"), json, cut]) {
                let masked = mask(&value, &text).replace("$TOKEN", " ");
                let mut words = masked.split(|c: char| !c.is_ascii_alphanumeric());
                assert!(words.all(|word| word.len() < MIN_LEN), "{value:?} in {masked:?}");
            }
        }
    }
}
