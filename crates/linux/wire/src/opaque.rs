//! Describes the bytes of a protocol that has no decoder, such as MQTT, NATS or AMQP.
//!
//! Readable text is quoted, and a few other bytes are shown in hex, as in `32 0d 00 08 "readings"`.
//! A password may be split over several sends, and could not be recognized in hex. So the bytes to
//! hide are located in the whole stream, before any part of it is described.

use super::names::is_credential;
use super::reader::find;
use super::text;
use std::ops::Range;

/// The fewest characters in a row that count as text among binary data.
const MIN_TEXT: usize = 4;
/// The most bytes in a row that are shown in hex.
const MAX_HEX: usize = 16;

/// A line that starts with one of these words goes on with credentials.
const LOGIN_LINES: [&str; 9] = [
    "AUTH",
    "AUTHENTICATE",
    "AUTHORIZATION",
    "CONNECT",
    "COOKIE",
    "LOGIN",
    "PASS",
    "PASSCODE",
    "PROXY-AUTHORIZATION",
];
/// Texts that mark a binary message as a login.
const LOGIN_MARKS: [&str; 6] = ["MQTT", "MQIsdp", "PLAIN", "SCRAM-", "sasl", "digest"];
/// A client logs in within this many turns. Some protocols agree on a version first.
const LOGIN_TURNS: usize = 5;

/// Bytes that must not be shown.
struct Hidden {
    bytes: Range<usize>,
    replacement: String,
}

/// One direction of a connection.
pub struct Stream<'a> {
    bytes: &'a [u8],
    /// The bytes as text with the same offsets. Those that are not UTF-8 are zero.
    pub text: String,
    /// In the order of their starts.
    hidden: Vec<Hidden>,
}

impl<'a> Stream<'a> {
    /// Locates the passwords in a stream that follow a key or a command.
    pub fn new(bytes: &'a [u8]) -> Self {
        let mut stream = Self { bytes, text: as_text(bytes), hidden: Vec::new() };
        for place in passwords(&stream.text) {
            stream.hide(place, "***");
        }
        stream
    }

    /// Replaces some bytes in all descriptions.
    pub fn hide(&mut self, bytes: Range<usize>, replacement: &str) {
        let index = self.hidden.partition_point(|other| other.bytes.start < bytes.start);
        self.hidden.insert(index, Hidden { bytes, replacement: replacement.to_owned() });
    }

    /// Hides the logins in a client's stream whose passwords have no key. A *turn* is all that the
    /// client sends between two of its receives.
    pub fn hide_logins(&mut self, turns: &[Range<usize>]) {
        let mut prompts: usize = 0;
        for (index, turn) in turns.iter().enumerate().take(LOGIN_TURNS) {
            let bytes =
                self.bytes.get(turn.start..turn.end.min(self.bytes.len())).unwrap_or_default();
            let text = as_text(bytes);

            // The first of several turns usually opens a session, whatever the protocol is.
            let opens_session =
                index == 0 && turns.len() > 1 && text.split(is_binary).any(is_readable);
            let is_marked = LOGIN_MARKS.iter().any(|mark| text.contains(mark));
            let is_login = opens_session || is_marked || is_sasl_plain(bytes);
            if prompts > 0 || (is_login && text.contains(is_binary)) {
                self.hide(turn.clone(), "<login>");
            }

            // After these, the server prompts for the credentials.
            prompts = match text.to_ascii_uppercase().trim_end() {
                line if line.starts_with("AUTH LOGIN") => 2,
                line if line.ends_with(" PLAIN") => 1,
                _ => prompts.saturating_sub(1),
            };
        }
    }

    /// Returns whether any of these bytes is hidden.
    pub fn hides(&self, range: &Range<usize>) -> bool {
        self.hidden.iter().any(|hidden| overlap(&hidden.bytes, range))
    }

    /// Describes some of the bytes on one line of a trace, if the stream has them.
    pub fn describe(&self, range: Range<usize>) -> Option<String> {
        self.bytes.get(range.clone())?;
        Some(text::clip(&self.describe_whole(range), text::MAX_REQUEST))
    }

    fn describe_whole(&self, range: Range<usize>) -> String {
        let mut parts = Vec::new();
        let mut shown = range.start;
        for Hidden { bytes, replacement } in &self.hidden {
            if shown < range.end && overlap(bytes, &(shown..range.end)) {
                parts.push(readable(&self.bytes[shown..bytes.start.max(shown)]));
                parts.push(replacement.clone());
                shown = bytes.end.min(range.end);
            }
        }
        parts.push(readable(&self.bytes[shown..range.end]));

        // Only the end of a line may be left after a password.
        parts.retain(|part| part != "\"\"");
        text::one_line(&parts.join(" "))
    }
}

/// Describes a whole message within another protocol. Its secrets remain text, and can be masked.
#[cfg(feature = "http2")]
pub(super) fn describe_body(bytes: &[u8]) -> String {
    let text = as_text(bytes);
    if text.contains(is_binary) { Stream::new(bytes).describe_whole(0..bytes.len()) } else { text }
}

/// Returns whether a client starts TLS, at once or after a short request for it.
pub fn is_encrypted(requests: &[u8]) -> bool {
    find(&requests[..requests.len().min(64)], &[0x16, 3, 1]).is_some()
}

fn overlap(first: &Range<usize>, second: &Range<usize>) -> bool {
    first.start < second.end && second.start < first.end
}

fn as_text(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|_| '\0'));
    }
    text
}

fn is_binary(letter: char) -> bool {
    letter.is_ascii_control() && !matches!(letter, '\r' | '\n' | '\t')
}

fn is_readable(run: &str) -> bool {
    run.chars().count() >= MIN_TEXT
}

/// Returns whether a message ends in SASL's `\0user\0password`, apart from padding.
fn is_sasl_plain(bytes: &[u8]) -> bool {
    let fields = bytes.rsplit(|byte| *byte == 0).skip_while(|field| field.is_empty());
    let is_word = |field: &&[u8]| field.len() > 1 && !as_text(field).contains(is_binary);
    fields.take(2).filter(is_word).count() == 2
}

/// Locates the values of keys such as `password`, and the arguments of commands such as `AUTH`.
fn passwords(text: &str) -> Vec<Range<usize>> {
    let mut places = Vec::new();
    let mut start = 0;
    let mut open_key = None;

    for line in text.split(|letter: char| letter.is_ascii_control() && letter != '\t') {
        let end = start + line.len();
        if is_readable(line) {
            places.extend(open_key.take().map(|key_start| key_start..end));

            let values = text::passwords(line);
            // A binary format, such as BSON, has a length between a key and its value.
            if values.is_empty() && !line.contains(' ') && is_credential(line) {
                open_key = Some(start);
            }
            places.extend(values.iter().map(|value| start + value.start..start + value.end));
            places.extend(login_arguments(line).map(|offset| start + offset..end));
        }
        start = end + 1;
    }

    places.extend(open_key.map(|key_start| key_start..text.len()));
    places
}

/// Returns where the credentials start in a line such as `AUTH sesame`, or IMAP's `a1 LOGIN …`.
fn login_arguments(line: &str) -> Option<usize> {
    let (first, rest) = line.split_once([' ', ':'])?;
    let is_login = LOGIN_LINES.iter().any(|word| first.eq_ignore_ascii_case(word));
    (is_login || rest.starts_with("LOGIN ")).then_some(first.len() + 1)
}

/// Quotes the text in some bytes, with the rest in hex or as a size.
fn readable(bytes: &[u8]) -> String {
    let text = as_text(bytes);
    let mut parts = Vec::new();
    let mut start = 0;
    let mut shown = 0;

    for run in text.split(is_binary) {
        if is_readable(run) || run.len() == text.len() {
            parts.push(hex(&bytes[shown..start]));
            parts.push(format!("\"{}\"", text::one_line(run)));
            shown = start + run.len();
        }
        start += run.len() + 1;
    }

    parts.push(hex(&bytes[shown..]));
    parts.join(" ").trim().to_owned()
}

fn hex(bytes: &[u8]) -> String {
    if bytes.len() > MAX_HEX {
        return format!("<{} bytes>", bytes.len());
    }
    Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).join(" ")
}
