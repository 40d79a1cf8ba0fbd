//! The log of what processes do. It is hashed to compare runs, and shown in failure reports.

use crate::excerpts::Excerpt;
use crate::id::Id;
use node::mix;
use std::ops::Range;

/// One entry of the log, such as a write or a send by a process.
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
    /// The saved bytes of a send or a receive, from which it can be described later. If this is
    /// set, `text` is empty.
    pub excerpt: Option<Excerpt>,
    /// The file's name, for a write or a successful sync.
    pub file: Option<String>,
    /// A hash of all the bytes that were written, sent or received, or of a preemption.
    pub payload: u64,
    /// Its sequence number in the simulation, which is also its key in the result of
    /// [`source_lines`](crate::source_lines).
    pub number: u64,
    /// The bytes of a send or a receive between two machines.
    pub message: Option<Message>,
    /// For a send or a [`PacketFault`], the packet's number on its link. See
    /// [`restart_packet_counts`](crate::control::restart_packet_counts).
    pub packet: u32,
    /// The bytes of a write or a send, if they may end in a JSON object.
    pub json: Option<Vec<u8>>,
}

/// The longest JSON that a record keeps.
const MAX_JSON: usize = 16 << 10;

/// Returns [`Record::json`] for these bytes.
pub(crate) fn json(bytes: &[u8]) -> Option<Vec<u8>> {
    (bytes.len() <= MAX_JSON && bytes.trim_ascii_end().ends_with(b"}")).then(|| bytes.to_vec())
}

/// Identifies transferred bytes, so that a receive can be matched with its send.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Message {
    /// Identifies one direction of a connection, or a datagram's contents. Connection `n` has the
    /// stream `2 * n + 1` from the end that has connected, and `2 * n` for the replies.
    pub stream: u64,
    /// The bytes' positions in the stream.
    pub bytes: Range<u64>,
    /// Whether this is a TCP read that emptied the socket's receive buffer.
    pub is_all_that_arrived: bool,
}

/// A fault on one packet.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum PacketFault {
    /// The packet arrives later by this many nanoseconds.
    Delay(u64),
    /// The packet is lost. TCP retransmits it after a timeout.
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
    /// A preemption that the machine's schedule has caused. Its record has no text: see
    /// [`preemptions`](crate::control::preemptions).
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
    /// A buffer has filled up after the fault with this id [shrank](crate::control::shrink_buffers)
    /// it.
    FullBuffer(u32),
    /// The [`ConnectionFault`](crate::ConnectionFault) with this id answers an HTTP request.
    Answer(u32),
}

pub(crate) fn hash(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let hash = words.iter().fold(bytes.len() as u64, |h, word| mix(h, u64::from_le_bytes(*word)));
    rest.iter().fold(hash, |hash, byte| mix(hash, u64::from(*byte)))
}

/// Returns the first two words of a message's description, stopping before any word with a digit.
/// For example, `POST /orders/17` gives `POST orders`.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_omit_what_varies() {
        let words = |bytes: &[u8]| leading_words(&wire::preview::message(bytes));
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
