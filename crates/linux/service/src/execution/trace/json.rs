//! Describes the sends and the writes that are JSON, by the fields that matter.
//!
//! The kernel quotes only the first bytes of a send or a write, which tend to be the same in all of
//! a protocol's messages. After the run, each JSON message is printed without quotes and braces:
//!
//! ```text
//! Append term 2 … entries [index 3] leader_commit 2
//! ```
//!
//! A message that is too long keeps the fields that distinguish it from others of its *shape*, the
//! messages with the same outermost keys. Fields that differ from the previous message on its
//! *route* (its sender, with its receiver or file) rank before those that only vary elsewhere in
//! the run. [`Rank`] has the whole order.

mod value;

use super::messages::set_text;
use crate::execution::secrets::SECRETS;
use crate::execution::state::trace::{Carrier, Trace};
use crate::narration::Meaning;
use std::collections::{BTreeMap, BTreeSet};
use value::{Field, Json};

/// The length to which a message is shortened.
const WIDTH: usize = 110;
/// The most bytes that may precede the JSON, as a length or a checksum does.
const MAX_PREFIX: usize = 24;
/// The most messages of one send or write that are shown. They are the last ones.
const MAX_MESSAGES: usize = 2;

/// The contents of one send or write.
struct Parsed {
    /// The first line of an HTTP message, or nothing.
    title: String,
    messages: Vec<Json>,
}

/// The field values of a run's messages, which show the fields that vary.
#[derive(Default)]
struct Shapes {
    fields: BTreeMap<FieldId, FieldHistory>,
    /// The fields of the last message of each series.
    previous: BTreeMap<Series, BTreeSet<FieldValue>>,
}

/// One field in all messages of one shape.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FieldId {
    shape: String,
    path: String,
}

/// The values that a field has had in the run.
struct FieldHistory {
    first: String,
    /// Whether it has had a value other than the first.
    varies: bool,
}

/// The messages of one shape on one route.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Series {
    route: String,
    shape: String,
}

/// A field of one message.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FieldValue {
    path: String,
    value: String,
}

impl FieldValue {
    fn of(field: &Field<'_>) -> Self {
        Self { path: field.path.clone(), value: field.value.to_owned() }
    }
}

/// The reasons to leave a field out, strongest first. The field with the lowest rank is shown
/// first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Whether it is unchanged, and repeats the key and the value of an earlier field. A message
    /// often has one fact several times, such as a term in each id of an entry.
    is_redundant: bool,
    /// Whether it is anything but a number.
    is_text: bool,
    /// Whether the previous message on its route had the same value, or there was none.
    is_unchanged: bool,
    /// Whether it has one value in the whole run.
    is_constant: bool,
    /// Its index in the message, which breaks ties.
    index: usize,
}

/// Rewrites the text of each send and write that is JSON. Call this after decoding.
pub(in crate::execution) fn describe_json(trace: &mut Trace) {
    let all = std::mem::take(&mut trace.json).into_iter();
    let all = Vec::from_iter(all.filter_map(|(carrier, bytes)| Some((carrier, parse(&bytes)?))));

    let mut shapes = Shapes::default();
    for message in all.iter().flat_map(|(_, parsed)| &parsed.messages) {
        shapes.learn(message);
    }

    for (carrier, parsed) in all {
        match carrier {
            Carrier::Send(index) => {
                let send = &trace.transfers[index];
                if send.meaning != Some(Meaning::Decoded) {
                    let route = format!("{} {}", send.address.from, send.address.to);
                    set_text(trace, index, shapes.describe(&route, &parsed));
                }
            }
            Carrier::Write(index, file) => {
                let event = &mut trace.events[index];
                let text = shapes.describe(&format!("{} {file}", event.node), &parsed);
                event.text = format!("{text} to {file}");
            }
        }
    }
}

/// Parses JSON objects, which may follow the head of an HTTP message or a short prefix.
fn parse(bytes: &[u8]) -> Option<Parsed> {
    let frame =
        wire::http::Frame::request(bytes).or_else(|| wire::http::Frame::response(bytes, ""));
    if let Some(frame) = frame {
        let title = format!("{} ", SECRETS.masked(wire::preview::plain(bytes)));
        return Some(Parsed { title, messages: Json::parse_all(frame.body())? });
    }

    // A binary length may itself contain the byte of a brace.
    let mut starts = (0..bytes.len().min(MAX_PREFIX)).filter(|start| bytes[*start] == b'{');
    let (start, messages) = starts.find_map(|at| Some((at, Json::parse_all(&bytes[at..])?)))?;

    // A prefix such as `PUT ` is kept as the title, and a binary one is dropped.
    let prefix = &bytes[..start];
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || b" :_-".contains(byte);
    let is_text = prefix.ends_with(b" ") && prefix.iter().all(is_word);
    let title = if is_text { String::from_utf8_lossy(prefix).into_owned() } else { String::new() };
    Some(Parsed { title, messages })
}

impl Shapes {
    /// Records which fields of a message differ from those of earlier ones with its shape.
    fn learn(&mut self, message: &Json) {
        let shape = message.shape();
        for Field { path, value, .. } in message.fields() {
            let known = self.fields.entry(FieldId { shape: shape.clone(), path });
            let history =
                known.or_insert_with(|| FieldHistory { first: value.to_owned(), varies: false });
            history.varies |= history.first != value;
        }
    }

    /// Formats the last messages of one send or write, which share the width of a line.
    fn describe(&mut self, route: &str, Parsed { title, messages }: &Parsed) -> String {
        let hidden = messages.len().saturating_sub(MAX_MESSAGES);
        let width = WIDTH / (messages.len() - hidden);

        let mut parts = Vec::from_iter((hidden > 0).then(|| format!("{hidden} more")));
        parts.extend(messages[hidden..].iter().map(|message| self.shorten(route, message, width)));
        format!("{title}{}", parts.join("; "))
    }

    /// Formats as many fields of a message as fit into `width` characters.
    fn shorten(&mut self, route: &str, message: &Json, width: usize) -> String {
        let shape = message.shape();
        let fields = message.fields();
        let series = Series { route: route.to_owned(), shape: shape.clone() };
        let previous = self.previous.insert(series, fields.iter().map(FieldValue::of).collect());

        let fits = |shown: &[bool]| message.format(shown).chars().count() <= width;
        let mut shown = vec![true; fields.len()];
        if fits(&shown) {
            return message.format(&shown);
        }

        let mut facts = BTreeSet::new();
        let mut ranks = Vec::new();
        for (index, field) in fields.iter().enumerate() {
            let is_repeat = !facts.insert((field.key, field.value));
            let is_unchanged =
                previous.as_ref().is_none_or(|fields| fields.contains(&FieldValue::of(field)));
            let history =
                self.fields.get(&FieldId { shape: shape.clone(), path: field.path.clone() });
            ranks.push(Rank {
                is_redundant: is_repeat && is_unchanged,
                is_text: field.value.parse::<f64>().is_err(),
                is_unchanged,
                is_constant: history.is_some_and(|history| !history.varies),
                index,
            });
        }
        ranks.sort_unstable();

        // Try each field in turn. One that is too long may be followed by a shorter one that fits.
        shown.fill(false);
        for Rank { index, .. } in ranks {
            shown[index] = true;
            if !fits(&shown) {
                shown[index] = false;
            }
        }
        message.format(&shown)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Describes the messages of one route.
    fn describe(all: &[&[u8]]) -> Vec<String> {
        let all = Vec::from_iter(all.iter().map(|bytes| parse(bytes).expect("JSON")));
        let mut shapes = Shapes::default();
        all.iter().flat_map(|parsed| &parsed.messages).for_each(|json| shapes.learn(json));
        all.iter().map(|parsed| shapes.describe("", parsed)).collect()
    }

    #[test]
    fn a_short_message_is_whole_and_keeps_its_order() {
        let all: [&[u8]; 6] = [
            b"{\"Vote\":{\"term\":2,\"last\":{\"index\":7},\"for\":null}}\n",
            b"\0\0\0{{\"set\":\"a b\\n\",\"ids\":[1,2],\"none\":[]}",
            b"PUT {\"password\":\"sesame\"}",
            b"{\"n\":1}\n{\"n\":2}\n{\"n\":3}\n",
            b"POST /a HTTP/1.1\r\ncontent-length: 7\r\n\r\n{\"n\":1}",
            b"{}",
        ];
        let expected = [
            "Vote term 2 last index 7 for null",
            "set \"a b\\n\" ids [1 2] none []",
            "PUT password ***",
            "1 more; n 2; n 3",
            "\"POST /a HTTP/1.1\" … n 1",
            "{}",
        ];
        assert_eq!(describe(&all), expected);
        assert!(parse(b"fn main() {}; {x}").is_none());
    }

    #[test]
    fn a_long_message_keeps_what_has_changed() {
        let message = |last: u32| {
            let padding = String::from_iter((0..30).map(|key| format!("\"field_{key}\":{key},")));
            format!("{{\"Append\":{{{padding}\"commit\":{{\"id\":{{\"index\":{last}}}}}}}}}")
        };

        for (text, last) in
            describe(&[message(3).as_bytes(), message(4).as_bytes()]).iter().zip(3..)
        {
            assert!(text.starts_with("Append field_0 0 "), "{text}");
            assert!(text.ends_with(&format!(" … commit index {last}")), "{text}");
            assert!(text.chars().count() <= WIDTH, "{text}");
        }
    }
}
