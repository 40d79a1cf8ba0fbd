//! Removes from a reply what differs between correct runs: generated values, and the order of rows.

use super::document::{self, Node, Style, is_id};
use service::requests::{Outcome, Part, Reply, Requests};
use std::collections::{BTreeMap, BTreeSet};

/// The key under which a reply's outcome is compared.
pub(super) const OUTCOME: &str = "(outcome)";
/// The end of the path of an object's keys.
const KEYS: &str = ".*";
/// The shortest word that is taken for a token, if it has a digit.
const TOKEN_LEN: usize = 24;
/// The keys that identify their own row.
const OWN_IDS: [&str; 4] = ["id", "_id", "pk", "uuid"];

/// The forms of generated values. `0` is a digit, `f` a hexadecimal one, and `a` a letter.
const PATTERNS: [(&str, &str); 9] = [
    ("ffffffff-ffff-ffff-ffff-ffffffffffff", "<uuid>"),
    ("0000-00-00T00:00:00", "<time>"),
    ("0000-00-00 00:00:00", "<time>"),
    ("aaa, 00 aaa 0000 00:00:00", "<time>"),
    ("00:00:00", "<time>"),
    ("1000000000", "<time>"),
    ("1000000000000", "<time>"),
    ("1000000000000000", "<time>"),
    ("1000000000000000000", "<time>"),
];

/// A single value, after masking.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Leaf {
    /// The command's name and the keys that lead to it, such as `state.orders.total`.
    pub(super) path: String,
    pub(super) key: String,
    pub(super) value: String,
}

/// A reply as it is compared.
#[derive(Debug, Default)]
pub(super) struct View {
    /// Its status, or its outcome if it has none.
    pub(super) head: String,
    /// How it has failed, which is not compared.
    failure: Option<String>,
    pub(super) documents: Vec<Node>,
    pub(super) leaves: Vec<Leaf>,
    /// The paths of its masked values, each with what stands for them.
    pub(super) masked: BTreeSet<(&'static str, String)>,
    /// The entries of `exact` that apply to it.
    pub(super) exact: BTreeSet<String>,
}

impl PartialEq for View {
    fn eq(&self, other: &Self) -> bool {
        (&self.head, &self.documents) == (&other.head, &other.documents)
    }
}

impl View {
    /// Returns the values that only one of two views has.
    pub(super) fn changes(&self, other: &Self) -> Vec<Leaf> {
        [surplus(&self.leaves, &other.leaves), surplus(&other.leaves, &self.leaves)].concat()
    }

    /// Returns the paths to mask so that two views agree. Random keys come first and alone, because
    /// they change all paths below them.
    pub(super) fn varying(&self, other: &Self) -> Vec<String> {
        let changes = self.changes(other);
        let outermost = changes.iter().filter(|it| it.key == KEYS).min_by_key(|it| it.path.len());
        if let Some(keys) = outermost {
            return vec![keys.path.clone()];
        }
        let stable = surplus(&self.leaves, &changes);
        let paths = |Leaf { path, key, value }: &Leaf| {
            // Lines of different kinds share their positions, so only similar words are masked.
            let is_shared = key.starts_with('#') && stable.iter().any(|it| it.path == *path);
            let len = value.trim_matches('"').len();
            match is_shared {
                true => (len.saturating_sub(1)..=len + 2).map(|len| sized(path, len)).collect(),
                false => vec![path.clone()],
            }
        };
        changes.iter().filter(|it| it.key != OUTCOME).flat_map(paths).collect()
    }

    /// Formats it as one text.
    pub(super) fn text(&self) -> String {
        let parts = [self.failure.as_ref().unwrap_or(&self.head).clone()]
            .into_iter()
            .chain(self.documents.iter().map(Node::to_string));
        parts.collect::<Vec<_>>().join(" ")
    }
}

/// Returns the entry that masks only a path's values of one length.
fn sized(path: &str, len: usize) -> String {
    format!("{path}\0{len}")
}

/// Returns the difference of two multisets.
pub(super) fn surplus<T: Ord + Clone>(one: &[T], other: &[T]) -> Vec<T> {
    let mut counts = BTreeMap::<&T, i64>::new();
    other.iter().for_each(|item| *counts.entry(item).or_default() += 1);
    let is_extra = |item: &&T| {
        counts.get_mut(*item).is_none_or(|count| std::mem::replace(count, *count - 1) <= 0)
    };
    one.iter().filter(is_extra).cloned().collect()
}

/// The rules of one test.
#[derive(Clone, Copy)]
pub(super) struct Masks<'a> {
    pub(super) requests: &'a Requests,
    /// The paths whose values differ between serial runs.
    pub(super) learned: &'a BTreeSet<String>,
    /// Whether keys count as values, and tokens stay: the next one may lack a digit.
    pub(super) is_learning: bool,
}

impl Masks<'_> {
    pub(super) fn view(self, part: Part, reply: &Reply) -> View {
        let (head, text) = match (reply.outcome, reply.status) {
            (Outcome::Unknown, _) => ("fails".to_owned(), ""),
            (_, Some(status)) => (status.to_string(), &*reply.text),
            (_, None) => ("ok".to_owned(), &*reply.text),
        };
        let leaf = Leaf { path: OUTCOME.into(), key: OUTCOME.into(), value: head.clone() };
        let (mut view, name) =
            (View { head, leaves: vec![leaf], ..View::default() }, self.requests.name(part));
        view.failure = (reply.outcome == Outcome::Unknown).then(|| reply.summary.clone());
        view.documents = self.list(document::parse(text), [name, name], &mut view);
        view
    }

    fn node(self, node: Node, place @ [path, key]: [&str; 2], view: &mut View) -> Node {
        let masked = match &node {
            Node::Text(text) | Node::Word(text) => self.value(text, place, view),
            _ => None,
        };
        let leaf = match node {
            Node::List(items) => return Node::List(self.list(items, place, view)),
            Node::Record(style, fields) => return self.record(style, fields, path, view),
            _ => masked.map_or(node, Node::Word),
        };
        view.leaves.push(Leaf { path: path.into(), key: key.into(), value: leaf.to_string() });
        leaf
    }

    fn record(
        self,
        style: Style,
        fields: Vec<(String, Node)>,
        path: &str,
        view: &mut View,
    ) -> Node {
        let (count, mut kept) = (fields.len(), Vec::new());
        for (key, value) in fields {
            let key = Self { is_learning: false, ..self }.replace_patterns(&key, path, view);
            let names = format!("{path}{KEYS}");
            let key = if style == Style::Object && self.learned.contains(&names) {
                view.masked.insert(("<varies>", names.clone()));
                "<varies>".to_owned()
            } else {
                key
            };
            if self.is_learning && style == Style::Object {
                view.leaves.push(Leaf { path: names, key: KEYS.into(), value: key.clone() });
            }
            // Rows of different lengths are from different tables.
            let width = if key.starts_with('#') { format!("/{count}") } else { String::new() };
            let path = format!("{path}.{key}{width}");
            if lists(&self.requests.mask, [&path, &key]) {
                view.masked.insert(("by `mask`", path));
            } else {
                kept.push((key.clone(), self.node(value, [&path, &key], view)));
            }
        }
        if style == Style::Object {
            kept.sort();
        }
        Node::Record(style, kept)
    }

    fn list(self, items: Vec<Node>, place: [&str; 2], view: &mut View) -> Vec<Node> {
        let (ids, mut counts) = (Vec::from_iter(items.iter().map(own_id)), BTreeMap::new());
        ids.iter().flatten().for_each(|id| *counts.entry(id).or_insert(0) += 1);
        let mut items: Vec<_> = items.into_iter().map(|it| self.node(it, place, view)).collect();
        // Two rows with one id must still differ from two rows with two.
        for (item, id) in items.iter_mut().zip(&ids) {
            if let (Node::Record(_, fields), Some(id)) = (item, id)
                && counts[id] > 1
                && let Some((key, Node::Word(word))) = fields.iter_mut().find(|it| it.0 == id.0)
                && let Some(name) = word.strip_suffix('>')
            {
                *word = format!("{name}, the same in {} rows>", counts[id]);
                let path = format!("{}.{key}", place[0]);
                view.leaves.push(Leaf { path, key: key.clone(), value: word.clone() });
            }
        }
        if !self.is_exact(place, view) {
            items.sort();
        }
        items
    }

    /// Returns whether `exact` lists a place, and records the entries that do.
    fn is_exact(self, place: [&str; 2], view: &mut View) -> bool {
        let entries = &self.requests.exact;
        view.exact.extend(entries.iter().filter(|it| place.contains(&it.as_str())).cloned());
        lists(entries, place)
    }

    /// Returns what stands for a value, if it is masked.
    fn value(self, text: &str, place @ [path, key]: [&str; 2], view: &mut View) -> Option<String> {
        if self.is_exact(place, view) {
            return None;
        }
        let is_number = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
        let mut note = |name: &'static str| {
            view.masked.insert((name, path.to_owned()));
            name
        };
        let plain = match text {
            "null" | "" => return None,
            _ if self.learned.contains(path) || self.learned.contains(&sized(path, text.len())) => {
                note("<varies>").to_owned()
            }
            _ if is_id(key) && is_number(text) => note("<id>").to_owned(),
            _ if text.starts_with('/') || text.starts_with("http") => {
                let parts = text.split('/').map(|it| if is_number(it) { note("<id>") } else { it });
                parts.collect::<Vec<_>>().join("/")
            }
            _ => text.to_owned(),
        };
        Some(self.replace_patterns(&plain, path, view)).filter(|masked| masked != text)
    }

    fn replace_patterns(self, mut text: &str, path: &str, view: &mut View) -> String {
        let mut masked = String::new();
        while let Some(first) = text.chars().next() {
            // A value that a request spells out is not generated.
            let is_given = |len| self.requests.list.iter().any(|it| it.run.contains(&text[..len]));
            let found = pattern(text).filter(|(_, name)| !self.is_learning || *name != "<token>");
            let (len, shown) = match found {
                Some((len, _)) if is_given(len) => (len, &text[..len]),
                Some((len, name)) => {
                    view.masked.insert((name, path.to_owned()));
                    (len, name)
                }
                None => {
                    let len = text.bytes().take_while(u8::is_ascii_alphanumeric).count();
                    (len.max(first.len_utf8()), &text[..len.max(first.len_utf8())])
                }
            };
            masked += shown;
            text = &text[len..];
        }
        masked
    }
}

/// Returns whether a setting has a value's path or its key.
fn lists(setting: &[String], place: [&str; 2]) -> bool {
    setting.iter().any(|it| place.contains(&it.as_str()))
}

/// Returns the key and the value that identify a row, and all its keys, which stand for its table.
fn own_id(row: &Node) -> Option<(String, Node, Vec<String>)> {
    let Node::Record(_, fields) = row else { return None };
    let (key, id) = fields.iter().find(|(key, _)| OWN_IDS.contains(&&**key))?.clone();
    Some((key, id, fields.iter().map(|(key, _)| key.clone()).collect()))
}

/// Returns the length and the name of the generated value with which a text starts.
fn pattern(text: &str) -> Option<(usize, &'static str)> {
    let bytes = text.as_bytes();
    let digits = |from: usize| bytes[from..].iter().take_while(|it| it.is_ascii_digit()).count();
    let fits = |(wanted, byte): (u8, &u8)| match wanted {
        b'0' => byte.is_ascii_digit(),
        b'f' => byte.is_ascii_hexdigit(),
        b'a' => byte.is_ascii_alphabetic(),
        _ => wanted == *byte,
    };
    for (form, name) in PATTERNS {
        let len = form.len();
        let has_ended = bytes.get(len).is_none_or(|next| !next.is_ascii_hexdigit());
        if bytes.len() >= len && has_ended && form.bytes().zip(bytes).all(fits) {
            let fraction = if bytes.get(len) == Some(&b'.') { digits(len + 1) } else { 0 };
            return Some((len + fraction + fraction.min(1), name));
        }
    }
    let len =
        bytes.iter().take_while(|it| it.is_ascii_alphanumeric() || b"-_".contains(it)).count();
    (len >= TOKEN_LEN && bytes[..len].iter().any(u8::is_ascii_digit)).then_some((len, "<token>"))
}
