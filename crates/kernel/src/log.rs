//! The log of what processes do. It is hashed to compare runs, and shown in failure reports.

use crate::id::Id;
use node::mix;
use std::ops::Range;

/// Something that a process has done.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    /// Nanoseconds since the simulation started.
    pub at: u64,
    /// The process's machine.
    pub machine: Id,
    /// The kind of activity.
    pub activity: Activity,
    /// The other machine, for a send or a receive.
    pub peer: Option<Id>,
    /// A description, such as `9 bytes to log`.
    pub text: String,
    /// The file's name, for a write or a successful sync.
    pub file: Option<String>,
    /// A hash of all the bytes that were written, sent or received.
    pub payload: u64,
    /// Its sequence number in the simulation, which is also its key in the result of
    /// [`source_lines`](crate::source_lines).
    pub number: u64,
    /// The bytes of a send or a receive between two machines.
    pub message: Option<Message>,
    /// For a send or a [`PacketFault`], the packet's number on its link. See
    /// [`restart_packet_counts`](crate::control::restart_packet_counts).
    pub packet: u32,
}

/// Identifies transferred bytes, so that a receive can be matched with its send.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Message {
    /// Identifies one direction of a connection, or a datagram's contents. The stream from the end
    /// that has connected is odd, and the one before it has the replies.
    pub stream: u64,
    /// The bytes' positions in the stream.
    pub bytes: Range<u64>,
}

/// A fault on one packet.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum PacketFault {
    /// It arrives later by this many nanoseconds.
    Delay(u64),
    /// It is lost. TCP sends it again after a timeout.
    Loss,
}

/// The kinds of activity that are logged.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Activity {
    /// A write to a file.
    Write,
    /// The creation of a directory or a link.
    Create,
    /// A rename, or an exchange of two names.
    Rename,
    /// The removal of a file or directory.
    Unlink,
    /// A sync of a file or directory.
    Sync,
    /// A send.
    Send,
    /// A read of received data.
    Receive,
    /// A preemption that the machine's schedule has caused.
    Preempt,
    /// An injected I/O error.
    Error,
    /// A line of a program's output.
    Output,
    /// A fault on a packet. It has the number from its [`PacketTrigger`](crate::PacketTrigger), or
    /// `None` if it was drawn at random.
    Packet(PacketFault, Option<usize>),
    /// The [`ConnectionFault`](crate::ConnectionFault) with this id breaks a connection.
    Break(u32),
    /// The [`NameFault`](crate::NameFault) with this id affects a lookup.
    Lookup(u32),
    /// A preemption, or the delay of a message, that a [`Cue`](crate::Cue) has caused.
    Hold,
    /// A message begins to [stall](crate::Response::Stall).
    Stall,
}

pub(crate) fn hash(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let hash = words.iter().fold(bytes.len() as u64, |h, word| mix(h, u64::from_le_bytes(*word)));
    rest.iter().fold(hash, |hash, byte| mix(hash, u64::from(*byte)))
}

/// The most bytes of a payload that a description shows.
const MAX_LEN: usize = 60;

/// Describes a payload: the start of its first line if it is text, and otherwise its length.
pub(crate) fn preview(bytes: &[u8]) -> String {
    let start = &bytes[..bytes.len().min(MAX_LEN + 1)];
    let line = start.windows(2).position(|two| two == b"\r\n").unwrap_or(start.len());
    let start = &start[..line.min(MAX_LEN)];
    let printable = |byte: &u8| byte.is_ascii_graphic() || b" \r\n\t".contains(byte);
    if start.is_empty() || !start.iter().all(printable) {
        return format!("{} bytes", bytes.len());
    }
    let more = if bytes.len() > start.len() { " …" } else { "" };
    format!("{:?}{more}", String::from_utf8_lossy(start))
}

/// Describes a message. Of a binary protocol such as PostgreSQL's, this shows the text in it, and
/// of Redis's the words without their lengths.
pub(crate) fn preview_message(bytes: &[u8]) -> String {
    preview_frames(bytes, false)
}

/// Returns the offsets of the 32-bit lengths in PostgreSQL's messages, or of one that comes first.
fn length_offsets(bytes: &[u8]) -> Vec<usize> {
    let (mut offsets, mut at) = (Vec::from_iter(bytes.starts_with(&[0, 0]).then_some(0)), 0);
    while let Some(&[b'1'..=b'z', 0, a, b, c]) = bytes.get(at..at + 5) {
        offsets.push(at + 1);
        at += 1 + u32::from_be_bytes([0, a, b, c]) as usize;
    }
    offsets
}

/// Implements [`preview_message`]. With `keeps_lengths`, a length over 255 can appear as a letter.
pub(crate) fn preview_frames(bytes: &[u8], keeps_lengths: bool) -> String {
    if let Some(rows) = postgres_rows(bytes) {
        return preview(&rows);
    }
    let start = &bytes[..bytes.len().min(4 * MAX_LEN)];
    // The passwords of Redis and PostgreSQL must not reach a label.
    let has_auth = || start.windows(10).any(|it| it.eq_ignore_ascii_case(b"$4\r\nAUTH\r\n"));
    if !keeps_lengths && (start.starts_with(b"p\0\0") || start.starts_with(b"*") && has_auth()) {
        return format!("{} bytes", bytes.len());
    }
    let is_length = |run: &[u8]| matches!(run, [b'*' | b'$' | b'%', b'0'..=b'9', ..]);
    let is_binary = start.iter().take(8).any(|byte| *byte == 0);
    let has_text = if is_binary { has_word(start) } else { is_length(start) };
    if !has_text {
        return preview(bytes);
    }
    let is_text = |run: &&[u8]| match is_binary {
        true => has_word(run),
        false => !run.is_empty() && !is_length(run),
    };
    // A byte after three zeros is usually the end of a length.
    let unframed =
        |(at, byte): (usize, &u8)| if start[..at].ends_with(&[0; 3]) { 0 } else { *byte };
    let lengths = if keeps_lengths { Vec::new() } else { length_offsets(start) };
    let mut start: Vec<u8> = start.iter().enumerate().map(unframed).collect();
    for at in lengths {
        start.get_mut(at..at + 4).unwrap_or_default().fill(0);
    }
    let runs: Vec<_> = start.split(|byte| !matches!(byte, b' '..=b'~')).filter(is_text).collect();
    if runs.is_empty() { preview(bytes) } else { preview(&runs.join(&b' ')) }
}

/// Returns the first two words of a message's description, up to the first one with a digit.
pub(crate) fn leading_words(description: &str) -> String {
    let text = description.split('\\').next().unwrap_or_default();
    let words = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let words = words.take_while(|word| word.bytes().all(|byte| byte.is_ascii_alphabetic()));
    words.take(2).collect::<Vec<_>>().join(" ")
}

/// Replaces each number in a path by `#`.
pub(crate) fn without_numbers(path: &str) -> String {
    let mut plain: Vec<u8> =
        path.bytes().map(|byte| if byte.is_ascii_digit() { b'#' } else { byte }).collect();
    plain.dedup_by(|a, b| (*a, *b) == (b'#', b'#'));
    String::from_utf8_lossy(&plain).into_owned()
}

/// Returns whether there are five letters in a row.
fn has_word(bytes: &[u8]) -> bool {
    let mut letters = 0;
    for byte in bytes {
        letters = if byte.is_ascii_alphabetic() { letters + 1 } else { 0 };
        if letters == 5 {
            return true;
        }
    }
    false
}

/// Returns the first rows of a reply of PostgreSQL, if it has any and they are text.
fn postgres_rows(mut bytes: &[u8]) -> Option<Vec<u8>> {
    let mut rows = Vec::new();
    while let Some((&[kind, a, b, c, d], rest)) = bytes.split_first_chunk()
        && rows.len() <= MAX_LEN
    {
        let length = (u32::from_be_bytes([a, b, c, d]) as usize).checked_sub(4)?;
        let (body, rest) = rest.split_at_checked(length)?;
        bytes = rest;
        let (mut fields, mut separator) =
            (body.get(2..).filter(|_| kind == b'D'), b"row: ".as_slice());
        while let Some((length, rest)) = fields.and_then(<[u8]>::split_first_chunk) {
            let (value, rest) = match usize::try_from(i32::from_be_bytes(*length)) {
                Ok(length) => rest.split_at_checked(length)?,
                Err(_) => (b"NULL".as_slice(), rest),
            };
            rows.extend([separator, value, b" "].concat());
            (fields, separator) = (Some(rest), b"| ");
        }
    }
    rows.pop()?;
    rows.iter().all(|byte| matches!(byte, b' '..=b'~')).then_some(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_previewed_and_binary_data_is_counted() {
        assert_eq!(preview(b"get a\n"), "\"get a\\n\"");
        assert_eq!(preview(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n"), "\"GET / HTTP/1.1\" …");
        assert_eq!(preview(&[0, 1, 2]), "3 bytes");
        assert_eq!(preview_message(b"Q\0\0\0%SELECT 1\0"), "\"SELECT 1\"");
        assert_eq!(preview_message(b"*2\r\n$3\r\nGET\r\n$1\r\na\r\n"), "\"GET a\"");
        let row = b"D\0\0\0\x0f\0\x02\0\0\0\x017\xff\xff\xff\xffZ\0\0\0\x05I";
        assert_eq!(preview_message(row), "\"row: 7 | NULL\"");
        assert_eq!(preview_message(b"\0ab"), "3 bytes");
    }

    #[test]
    fn labels_omit_what_varies() {
        let words = |bytes: &[u8]| leading_words(&preview_message(bytes));
        assert_eq!(words(b"POST /orders/17 HTTP/1.1\r\n"), "POST orders");
        assert_eq!(words(b"read\n"), "read");
        assert_eq!(words(b"*2\r\n$3\r\nGET\r\n$4\r\nkey7\r\n"), "GET");
        assert_eq!(words(&[0, 1, 2]), "");
        assert_eq!(words(b"*2\r\n$4\r\nAUTH\r\n$6\r\nsesame\r\n"), "");
        assert_eq!(words(b"p\0\0\0\x0bsesame\0"), "");
        for length in (32..100_000u32).step_by(7).map(u32::to_be_bytes) {
            assert_eq!(words(&[b"Q", &length[..], b"SELECT id"].concat()), "SELECT id");
        }
        assert_eq!(words(b"\0\0\x01KSELECT id"), "SELECT id");
        assert_eq!(preview_frames(b"Q\0\0\x01KSELECT id", true), "\"KSELECT id\"");
        assert_eq!(without_numbers("wal/000017.log"), "wal/#.log");
    }

    #[test]
    fn the_hash_covers_every_byte() {
        for index in 0..203 {
            let mut changed = [7; 203];
            changed[index] = 8;
            assert_ne!(hash(&changed), hash(&[7; 203]), "byte {index}");
        }
    }
}
