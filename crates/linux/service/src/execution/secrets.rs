//! Masks secrets, such as the values of `pass_env`, in everything that leaves a run.
//!
//! A run is judged on its real texts, and its results are masked before any report quotes them. By
//! then a value may have been escaped, split into lines or packets, or truncated. So this module
//! searches for pieces of each value, and ignores escapes and whitespace when it compares.
//!
//! A *piece* is a substring of a secret. A *reading* is one way to undo a text's escapes, such as
//! those of JSON or of URLs. A *cut* is a place where a report may have truncated a value, such as
//! a quote or an ellipsis. A *label* describes a system call. Saved cases place faults by labels.

mod credentials;
mod escapes;
mod results;
mod saved;

pub(in crate::execution) use credentials::add_credential;
pub use credentials::mask_credentials;
pub(crate) use saved::mask_saved_case;

use crate::test::{Environment, Test};
use credentials::credentials;
use escapes::{Decoded, Reading, base64_forms};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{LazyLock, OnceLock};
use wire::opaque;

/// The length of the shortest value, and of the shortest piece of one, that is masked.
const MIN_LEN: usize = 6;
/// The length from which a piece is always masked. A shorter one, such as the `postgres` of a URL,
/// can occur by chance. It is masked only if each of its ends is a cut, or the end of a line of the
/// value.
const UNIQUE_LEN: usize = 12;
/// The fewest bytes that a value must have after decoding. For example, `%41%42` decodes to `AB`,
/// which is too short to search for.
const MIN_DECODED_LEN: usize = 4;
/// The bits of an index in [`Secrets::starts`].
const START_BITS: u32 = 18;

/// The values from outside that this process's test has. A process runs only one test, and masks
/// text in places that have no other access to it, such as the kernel.
static ENVIRONMENT: OnceLock<Environment> = OnceLock::new();

/// The secrets among those values.
pub(in crate::execution) static SECRETS: LazyLock<Secrets> =
    LazyLock::new(|| Secrets::new(ENVIRONMENT.get_or_init(Environment::default)));

/// Makes this process mask a test's secrets. Call it before anything is masked.
pub fn hide_secrets(test: &Test) {
    assert!(ENVIRONMENT.set(test.environment.clone()).is_ok(), "the secrets are already known");
}

/// Returns a text without the secrets of this process's trial.
pub fn masked(text: &str) -> String {
    SECRETS.masked(text)
}

/// Masks a signature as a run of this test would.
pub fn mask_signature(test: &Test, signature: &str) -> String {
    Secrets::new(&test.environment).masked_signature(signature)
}

/// A set of secrets, with an index for finding their pieces.
pub(in crate::execution) struct Secrets {
    values: Vec<Secret>,
    /// A filter that skips most of a text: whether any piece may start with four given bytes,
    /// indexed by their [`start_index`].
    starts: Vec<bool>,
    /// For each [`start_index`], the indexes in `values` of the secrets with a piece that starts
    /// so.
    by_start: BTreeMap<usize, BTreeSet<usize>>,
    /// Whether a secret has fewer than four bytes, so that the index cannot be used.
    has_tiny_value: bool,
    /// The machines' names, which are not masked even if they occur in a secret.
    hosts: Vec<String>,
}

/// One reading of a secret value.
struct Secret {
    name: String,
    /// How many earlier secrets have the same name, as two passwords in one variable do.
    namesakes: usize,
    /// Whether a short piece is left unmasked if it is exactly one word of the value. Otherwise
    /// `SECRET_KEY=dev-orders-1` would mask the JSON key `"orders"`, whose quotes look like cuts.
    spares_words: bool,
    reading: Reading,
    /// The value in that reading.
    bytes: Vec<u8>,
    /// The offsets at which its lines start and end.
    edges: BTreeSet<usize>,
    /// The offsets of each of its shortest pieces.
    pieces: BTreeMap<Vec<u8>, Vec<usize>>,
}

/// A piece of a secret in a text.
struct Found<'a> {
    secret: &'a Secret,
    /// Its offsets in the secret's bytes.
    piece: Range<usize>,
    /// Its offsets in the text.
    place: Range<usize>,
}

impl Found<'_> {
    /// Returns a one-word replacement that identifies the secret and the piece, such as `A_0to10`
    /// for the first ten bytes of `A`, or `A_no2` for the second secret named `A`.
    fn distinct_name(&self) -> String {
        let mut parts = vec![self.secret.name.clone()];
        if self.secret.namesakes > 0 {
            parts.push(format!("no{}", self.secret.namesakes + 1));
        }
        if self.piece.len() < self.secret.bytes.len() {
            parts.push(format!("{}to{}", self.piece.start, self.piece.end));
        }
        parts.join("_")
    }
}

impl Secret {
    fn new(name: &str, value: &str, namesakes: usize, reading: Reading) -> Option<Self> {
        let mut bytes = Vec::new();
        let mut edges = BTreeSet::from([0]);
        for line in value.lines() {
            bytes.extend(reading.decode(line).bytes);
            edges.insert(bytes.len());
        }

        let is_too_short = reading == Reading::Encoded && bytes.len() < MIN_DECODED_LEN;
        if value.chars().count() < MIN_LEN || bytes.is_empty() || is_too_short {
            return None;
        }

        let mut pieces = BTreeMap::<_, Vec<_>>::new();
        for (offset, piece) in bytes.windows(MIN_LEN.min(bytes.len())).enumerate() {
            pieces.entry(piece.to_vec()).or_default().push(offset);
        }
        Some(Self {
            name: name.to_owned(),
            namesakes,
            spares_words: false,
            reading,
            bytes,
            edges,
            pieces,
        })
    }

    /// Returns whether a piece is one of several words in the value.
    fn is_word(&self, piece: Range<usize>) -> bool {
        let mut words = self.bytes.split(|byte| !byte.is_ascii_alphabetic());
        piece.len() < self.bytes.len() && words.any(|word| *word == self.bytes[piece.clone()])
    }

    /// Returns the offsets of the longest piece of the value at the start of `text`. `is_cut` says
    /// whether the text may have been cut at an offset.
    fn find(&self, text: &[u8], is_cut: impl Fn(usize) -> bool) -> Option<Range<usize>> {
        let offsets = self.pieces.get(text.get(..MIN_LEN.min(self.bytes.len()))?)?;
        let piece = |&offset: &usize| {
            let len = self.bytes[offset..].iter().zip(text).take_while(|(a, b)| a == b).count();

            // A short piece counts only if each of its ends is a cut, or a line boundary of the
            // value.
            let is_edge = |at| self.edges.contains(&(offset + at)) || is_cut(at);
            let is_spared = |len| self.spares_words && self.is_word(offset..offset + len);
            let is_certain =
                |&len: &usize| len >= UNIQUE_LEN || is_edge(0) && is_edge(len) && !is_spared(len);
            (MIN_LEN.min(len)..=len).rfind(is_certain).map(|len| offset..offset + len)
        };
        offsets.iter().filter_map(piece).max_by_key(Range::len)
    }
}

/// Returns the index in [`Secrets::starts`] for the first four bytes of a text.
fn start_index(text: &[u8]) -> Option<usize> {
    const GOLDEN_RATIO: u32 = 0x9e37_79b9;
    let bytes = u32::from_le_bytes(*text.first_chunk()?);
    Some((bytes.wrapping_mul(GOLDEN_RATIO) >> (u32::BITS - START_BITS)) as usize)
}

/// Masks the label of an effect.
pub(in crate::execution) fn mask_label(label: &mut String) {
    SECRETS.mask(cut_login(label));
}

/// Removes the password from the label of Redis's inline `AUTH` command. A send's label consists of
/// the first two words sent, and here the second is the password.
fn cut_login(text: &mut String) -> &mut String {
    const LOGIN: &str = "\"AUTH ";
    if text.get(..LOGIN.len()).is_some_and(|start| start.eq_ignore_ascii_case(LOGIN)) {
        text.truncate(LOGIN.len());
    }
    text
}

impl Secrets {
    fn new(Environment { variables, secrets, hosts, .. }: &Environment) -> Self {
        let all = variables.iter().chain(secrets).map(|(name, value)| (&**name, &**value));
        let mut all = Vec::from_iter(all);
        let encoded = Vec::from_iter(all.iter().map(|&(name, value)| (name, base64_forms(value))));
        for (name, forms) in &encoded {
            all.extend(forms.iter().map(|form| (*name, form.as_str())));
        }
        let mut secrets = Self::of(&all, hosts, &[Reading::Quoted, Reading::Encoded]);

        // A value that only looks like a secret may consist of ordinary words. One that the test
        // lists is masked in any case.
        for secret in &mut secrets.values {
            secret.spares_words = variables.iter().all(|(name, _)| *name != secret.name);
        }
        secrets
    }

    fn of(all: &[(&str, &str)], hosts: &[String], readings: &[Reading]) -> Self {
        let mut secrets = Self {
            values: Vec::new(),
            starts: Vec::new(),
            by_start: BTreeMap::new(),
            has_tiny_value: false,
            hosts: hosts.to_vec(),
        };
        for (index, &(name, value)) in all.iter().enumerate() {
            let namesakes = all[..index].iter().filter(|(other, _)| *other == name).count();
            for &reading in readings {
                if let Some(secret) = Secret::new(name, value, namesakes, reading) {
                    secrets.add(secret);
                }
            }
        }
        secrets
    }

    fn add(&mut self, secret: Secret) {
        // Each case builds a set, and most tests have no secrets, so only the first makes room.
        self.starts.resize(1 << START_BITS, false);
        for piece in secret.pieces.keys() {
            match start_index(piece) {
                Some(index) => {
                    self.starts[index] = true;
                    self.by_start.entry(index).or_default().insert(self.values.len());
                }
                None => self.has_tiny_value = true,
            }
        }
        self.values.push(secret);
    }

    /// Returns [`Config::mask`](kernel::Config::mask).
    pub(in crate::execution) fn for_kernel(test: &Test) -> Option<fn(&mut String)> {
        let count = test.environment.variables.len() + test.environment.secrets.len();
        (count > 0 || test.requests().is_some()).then_some(|text| SECRETS.mask(text))
    }

    /// Replaces each secret in a text by its variable's name.
    pub(in crate::execution) fn mask(&self, text: &mut String) {
        for secrets in [self].into_iter().chain(&*credentials()) {
            secrets.replace(text, |found| found.secret.name.clone());
        }
    }

    /// Masks a text that will be compared. `"customer-1"` and `"customer-12"` must still differ,
    /// even if both are pieces of a secret.
    pub(in crate::execution) fn mask_distinctly(&self, text: &mut String) {
        self.replace(text, Found::distinct_name);
    }

    /// Hides the secrets in a stream, whose bytes may be shown in pieces or in hex.
    pub(in crate::execution) fn mask_stream(&self, stream: &mut opaque::Stream<'_>) {
        for secrets in [self].into_iter().chain(&*credentials()) {
            let all = [Reading::Quoted, Reading::Encoded]
                .map(|reading| secrets.find(&stream.text, reading));
            for found in all.into_iter().flatten() {
                stream.hide(found.place, &format!("${}", found.secret.name));
            }
        }
    }

    fn replace<'a>(&'a self, text: &mut String, name: fn(&Found<'a>) -> String) {
        let mut all = self.find(text, Reading::Quoted);
        all.extend(self.find(text, Reading::Encoded));
        if all.is_empty() {
            return;
        }
        all.sort_by_key(|found| (found.place.start, Reverse(found.place.end)));

        let mut masked = String::new();
        let mut copied = 0;
        for found in all {
            // Most secrets are found in both readings.
            if found.place.end > copied {
                masked.extend([&text[copied..found.place.start.max(copied)], "$", &name(&found)]);
                copied = found.place.end;
            }
        }
        *text = masked + &text[copied..];
    }

    /// Returns the pieces of secrets in one reading of a text.
    fn find(&self, text: &str, reading: Reading) -> Vec<Found<'_>> {
        let secrets = Vec::from_iter(self.values.iter().filter(|secret| secret.reading == reading));
        if secrets.is_empty() {
            return Vec::new();
        }

        let Decoded { bytes, places } = reading.decode(text);
        let mut all = Vec::new();
        let mut start = 0;
        while start < bytes.len() {
            let likely: Vec<&Secret> = match start_index(&bytes[start..]) {
                _ if self.has_tiny_value => secrets.clone(),
                Some(index) if self.starts[index] => {
                    let all = self.by_start[&index].iter().map(|&index| &self.values[index]);
                    all.filter(|secret| secret.reading == reading).collect()
                }
                _ => {
                    start += 1;
                    continue;
                }
            };

            // A quote, a column border or an ellipsis may mark where a report has cut a value. With
            // a `len` of 0, this looks before the piece, and otherwise after it.
            let is_cut = |len: usize| {
                let (before, after) = bytes.split_at(start + len);
                let mut marks = ["\"", "│", "…", "...", "***"].into_iter().map(str::as_bytes);
                match len {
                    0 => before.is_empty() || marks.any(|mark| before.ends_with(mark)),
                    _ => after.is_empty() || marks.any(|mark| after.starts_with(mark)),
                }
            };
            let candidates = likely.into_iter().filter_map(|secret| {
                let piece = secret.find(&bytes[start..], is_cut)?;
                let place = places[start].start..places[start + piece.len() - 1].end;
                Some(Found { secret, piece, place })
            });

            let longest = candidates.max_by_key(|found| (found.piece.len(), &found.secret.name));
            match longest.filter(|found| !self.is_host(text, found.place.clone())) {
                Some(found) => {
                    start += found.piece.len();
                    all.push(found);
                }
                None => start += 1,
            }
        }
        all
    }

    /// Returns whether a part of a text overlaps a machine's name, and has no letter or digit
    /// outside it. A database's URL may be a secret, but a report must still name its host.
    fn is_host(&self, text: &str, part: Range<usize>) -> bool {
        // Only a name that overlaps the part matters, and the text may be long.
        let mut names = self.hosts.iter().flat_map(|host| {
            (part.start.saturating_sub(host.len())..part.end)
                .filter(move |&start| text.as_bytes()[start..].starts_with(host.as_bytes()))
                .map(move |start| (start, host))
        });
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

    /// Masks a signature, except for the checker's name.
    fn masked_signature(&self, signature: &str) -> String {
        let (checker, rest) = signature.split_at(signature.find(" / ").unwrap_or(signature.len()));
        checker.to_owned() + &self.masked(rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use explorer::output::one_line;
    use proptest::strategy::{Strategy as _, ValueTree as _};
    use proptest::test_runner::TestRunner;

    fn mask(value: &str, text: &str) -> String {
        let readings = [Reading::Quoted, Reading::Encoded];
        let hosts = ["payments-service".to_owned(), "postgres".to_owned()];
        Secrets::of(&[("TOKEN", value)], &hosts, &readings).masked(text)
    }

    #[test]
    fn encoded_values_are_masked() {
        for text in [
            "a%26b%20%2Fc%27%2B%C3%A9%F0%9F%94%91",
            "a%26b+%2fc'%2b%c3%a9🔑",
            "a%2526b%2B%252Fc%2527%252Bé🔑",
            "a&amp;b &#x2F;c&#039;&plus;&eacute;&#128273;",
            r"a\u0026amp;b \/c\u0027\u002B\u00e9\\ud83d\\udd11",
        ] {
            assert_eq!(mask("a&b /c'+é🔑", &format!("<{text}>")), "<$TOKEN>", "{text}");
        }
        assert_eq!(mask("abcdef", "LIKE %abcdef%"), "LIKE %$TOKEN%");
    }

    #[test]
    fn a_word_of_a_secret_is_still_an_ordinary_word() {
        let mut test = Test::default();
        test.environment.secrets.push(("KEY".into(), "dev-orders-1".into()));
        let masked = Secrets::new(&test.environment).masked(r#"{"orders": "dev-orders-1"}"#);
        assert_eq!(masked, r#"{"orders": "$KEY"}"#);
    }

    #[test]
    fn compared_values_stay_distinct() {
        let secrets =
            Secrets::of(&[("A", "customer-123"), ("A", "sesame")], &[], &[Reading::Quoted]);
        let mut text = r#""customer-1" "customer-12" customer-123 sesame"#.to_owned();
        secrets.mask_distinctly(&mut text);
        assert_eq!(text, r#""$A_0to10" "$A_0to11" $A $A_no2"#);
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
