//! Labels the sends and receives of a finished run with the texts of their decoded messages.
//!
//! The trace has *transfers*: single sends and receives, each with a range of bytes in a *stream*,
//! which is one direction of a connection. A reader wants *messages*, such as an SQL statement, and
//! *exchanges*, which pair a request with its reply. The two do not line up: a large message takes
//! several transfers, and a pipelined transfer carries several messages.
//!
//! So each stream is decoded as a whole, and the messages are matched to transfers by their byte
//! ranges. A message gets the time and the line of the transfer with its last byte, because only
//! then is it complete. In a protocol without a decoder, each transfer is described by itself.

use crate::execution::secrets::SECRETS;
use crate::execution::state::topology::Topology;
use crate::execution::state::trace::{Trace, Transfer};
use crate::narration::{Exchange, Meaning};
use history::Intent;
use std::collections::BTreeMap;
use std::ops::Range;
use wire::{Decoder, HTTP2_PREFACE, Language, Message, opaque};
use world::parts::ErrorStatus;

/// The maximum length of a message in an event's text, in characters.
const MAX_TEXT: usize = 60_000;
/// The text of a transfer in which no message ends.
const PART: &str = "(part of a message)";
/// The text of a transfer of HTTP/2 that belongs to no message, such as settings or a ping.
const OTHER_FRAMES: &str = "(other HTTP/2 frames)";
/// The maximum length of a plain line of text for which the kernel's own description is kept.
const MAX_PLAIN_LINE: usize = 40;

/// How many characters of a message are quoted by a fault on one of its packets.
const MAX_QUOTE: usize = 60;

/// The decoded traffic of a run.
#[derive(Default)]
pub(in crate::execution) struct Decoded {
    pub(in crate::execution) exchanges: Vec<Exchange>,
    /// A short name for the message of each transfer, by the transfer's time.
    pub(in crate::execution) names: BTreeMap<u64, String>,
}

/// Returns the send times of the requests that commit a write: a write outside a transaction, or
/// the end of a transaction that has written.
pub(in crate::execution) fn commit_times(exchanges: &[Exchange]) -> Vec<u64> {
    let mut times = Vec::new();
    for connection in exchanges.chunk_by(|one, next| one.connection == next.connection) {
        let mut is_in_transaction = false;
        let mut has_written = false;
        for exchange in connection {
            let commits = match exchange.intent {
                Intent::Write => !is_in_transaction,
                Intent::End => has_written,
                _ => false,
            };
            if commits {
                times.push(exchange.sent_at);
            }

            // Without autocommit, as with MySQL's drivers, a transaction has an end but no begin.
            has_written |= exchange.intent == Intent::Write;
            if matches!(exchange.intent, Intent::Begin | Intent::End) {
                is_in_transaction = exchange.intent == Intent::Begin;
                has_written = false;
            }
        }
    }
    times
}

/// Returns the stream from a connection's client to its server.
fn request_stream(connection: u64) -> u64 {
    2 * connection + 1
}

/// Returns the stream from a connection's server to its client.
fn reply_stream(connection: u64) -> u64 {
    2 * connection
}

/// One end of a stream. Sender and receiver can split the same bytes differently.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    Sender { stream: u64 },
    Receiver { stream: u64 },
}

/// The transfers that carry a message at one end of its stream, as indices into the trace's list.
#[derive(Default)]
struct Carriers<'a> {
    parts: &'a [usize],
    /// The part with the last byte, if the message has got that far.
    completing: Option<usize>,
}

/// A run's transfers, indexed by stream.
struct Streams<'a> {
    transfers: &'a [Transfer],
    /// The indices of the transfers at each end, in the order of their bytes.
    by_end: BTreeMap<End, Vec<usize>>,
}

impl<'a> Streams<'a> {
    fn new(transfers: &'a [Transfer]) -> Self {
        let mut by_end = BTreeMap::<End, Vec<usize>>::new();
        for (index, transfer) in transfers.iter().enumerate() {
            let stream = transfer.message.stream;
            let end =
                if transfer.is_send { End::Sender { stream } } else { End::Receiver { stream } };
            by_end.entry(end).or_default().push(index);
        }
        Self { transfers, by_end }
    }

    fn at(&self, end: End) -> &[usize] {
        self.by_end.get(&end).map_or(&[], Vec::as_slice)
    }

    /// Returns the sends and the receives of a stream.
    fn at_both_ends(&self, stream: u64) -> Vec<usize> {
        [self.at(End::Sender { stream }), self.at(End::Receiver { stream })].concat()
    }

    fn bytes(&self, index: usize) -> Range<usize> {
        let bytes = &self.transfers[index].message.bytes;
        bytes.start as usize..bytes.end as usize
    }

    /// Returns the byte range of each *turn* of a connection's client: a series of sends with no
    /// receive between them.
    fn turns(&self, connection: u64) -> Vec<Range<usize>> {
        let sends = self.at(End::Sender { stream: request_stream(connection) });
        let receives = self.at(End::Receiver { stream: reply_stream(connection) });
        let received_before = |send: &usize| receives.partition_point(|receive| receive < send);

        let turns = sends.chunk_by(|send, next| received_before(send) == received_before(next));
        turns.map(|turn| self.bytes(turn[0]).start..self.bytes(turn[turn.len() - 1]).end).collect()
    }

    /// Describes the transfers of a stream that has no decoder, by their indices.
    fn describe_opaque(&self, stream: u64, bytes: &[u8]) -> BTreeMap<usize, String> {
        let connection = stream / 2;
        let mut contents = opaque::Stream::new(bytes);
        SECRETS.mask_stream(&mut contents);
        if stream == request_stream(connection) {
            contents.hide_logins(&self.turns(connection));
        }

        let mut texts = BTreeMap::new();
        for index in self.at_both_ends(stream) {
            let range = self.bytes(index);
            if contents.hides(&range) || !bytes.get(range.clone()).is_some_and(is_plain_line) {
                texts.extend(contents.describe(range).map(|text| (index, text)));
            }
        }
        texts
    }

    /// Finds the transfers whose bytes overlap those of a message.
    fn carriers(&self, end: End, message: &Message) -> Carriers<'_> {
        let Some(all) = self.by_end.get(&end) else { return Carriers::default() };
        if message.bytes.is_empty() {
            return Carriers::default();
        }

        let wanted = message.bytes.start as u64..message.bytes.end as u64;
        let bytes_of = |index: &usize| &self.transfers[*index].message.bytes;

        // Transfers are in byte order, so two binary searches find the overlap. Of 0..10, 10..20
        // and 20..30, the first two carry the message 5..15, and the second completes it.
        let later = &all[all.partition_point(|index| bytes_of(index).end <= wanted.start)..];
        let parts = &later[..later.partition_point(|index| bytes_of(index).start < wanted.end)];
        let completing = parts.last().copied().filter(|index| bytes_of(index).end >= wanted.end);
        Carriers { parts, completing }
    }

    /// Returns when the last byte of a message has passed one end of its stream.
    fn completed_at(&self, end: End, message: &Message) -> Option<u64> {
        let index = self.carriers(end, message).completing?;
        Some(self.transfers[index].at)
    }

    /// Shortens an exchange and adds its times, unless its request was never sent in full.
    fn summarize(&self, connection: u64, exchange: &wire::Exchange) -> Option<Exchange> {
        let request_time = |end| self.completed_at(end, &exchange.request);
        let reply_time = |end| self.completed_at(end, exchange.reply.as_ref()?);
        let (request, reply) = exchange.shorten();

        Some(Exchange {
            connection,
            intent: exchange.intent,
            object: exchange.object(),
            is_http: exchange.language == Language::Http,
            request,
            reply,
            is_error: exchange.is_error,
            forged_status: None,
            differs_from_serial: false,
            sent_at: request_time(End::Sender { stream: request_stream(connection) })?,
            read_at: request_time(End::Receiver { stream: request_stream(connection) }),
            replied_at: reply_time(End::Sender { stream: reply_stream(connection) }),
            received_at: reply_time(End::Receiver { stream: reply_stream(connection) }),
        })
    }
}

/// Returns whether the kernel has already quoted all of these bytes.
fn is_plain_line(bytes: &[u8]) -> bool {
    bytes.len() <= MAX_PLAIN_LINE && bytes.iter().all(|byte| matches!(byte, b' '..=b'~' | b'\n'))
}

/// The last send of a request that a fault has answered before the request was complete.
struct CutShort {
    transfer: usize,
    /// The HTTP status of the fault's reply.
    status: ErrorStatus,
}

/// The texts that the transfers have been given so far.
#[derive(Default)]
struct Labels {
    /// The messages that end in each transfer, by its index. Empty if it has only a part of one.
    texts: BTreeMap<usize, Vec<String>>,
    /// The text of each transfer in a protocol without a decoder, by its index.
    opaque_texts: BTreeMap<usize, String>,
    cut_short: Vec<CutShort>,
    /// Becomes [`Decoded::names`].
    names: BTreeMap<u64, String>,
}

impl Labels {
    /// Labels the transfers of a connection of HTTP/2 that carry no message.
    fn add_other_frames(&mut self, streams: &Streams<'_>, connection: u64) {
        for stream in [request_stream(connection), reply_stream(connection)] {
            for index in streams.at_both_ends(stream) {
                self.texts.entry(index).or_insert_with(|| vec![OTHER_FRAMES.to_owned()]);
            }
        }
    }

    /// Labels all sends and receives that carry a message.
    fn add(&mut self, streams: &Streams<'_>, stream: u64, message: &Message, name: &str) {
        for end in [End::Sender { stream }, End::Receiver { stream }] {
            let carriers = streams.carriers(end, message);
            for &index in carriers.parts {
                let texts = self.texts.entry(index).or_default();
                if carriers.completing == Some(index) {
                    texts.push(format!("{:.MAX_TEXT$}", message.text));
                }
                self.names.insert(streams.transfers[index].at, name.to_owned());
            }
        }
    }
}

/// Decodes the captured bytes of each connection, and puts the messages into the trace.
pub(in crate::execution) fn decode(trace: &mut Trace, topology: &Topology) -> Decoded {
    let captured = std::mem::take(&mut trace.captured);
    let streams = Streams::new(&trace.transfers);
    let mut decoder = Decoder::default();
    let mut labels = Labels::default();
    let mut exchanges = Vec::new();

    for (&stream, requests) in captured.iter() {
        // Connection `n` has the streams `2n` and `2n + 1`. Both are decoded together, so visit
        // each connection only once, by its requests.
        let connection = stream / 2;
        if stream != request_stream(connection) {
            continue;
        }

        let replies = captured.get(&reply_stream(connection)).map_or(&[][..], Vec::as_slice);
        let mut decoded = decoder.decode(requests, replies);
        // An in-process node's own protocol can look like a database's.
        decoded.retain(|exchange| topology.runs_programs() || exchange.language == Language::Http);
        let is_http2 = requests.starts_with(HTTP2_PREFACE);
        let is_opaque = decoded.is_empty() && !is_http2 && !opaque::is_encrypted(requests);
        if is_opaque && topology.runs_programs() {
            labels.opaque_texts.extend(streams.describe_opaque(stream, requests));
            labels.opaque_texts.extend(streams.describe_opaque(reply_stream(connection), replies));
        }

        // The error reply that a fault has forged on this connection. It is taken below by the
        // request that it answers.
        let mut answer = trace.answers.get(&(connection as usize));
        for mut exchange in decoded {
            // Mask before shortening, which could cut a secret in two.
            for message in exchange.messages() {
                SECRETS.mask(&mut message.text);
            }
            let Some(mut summary) = streams.summarize(connection, &exchange) else { continue };

            // The forged reply answers the first request whose real reply does not end before it.
            let reply_end = exchange.reply.as_ref().map(|reply| reply.bytes.end as u64);
            let own = answer.take_if(|answer| reply_end.is_none_or(|end| end > answer.sequence));
            summary.forged_status = own.map(|answer| answer.status.into());

            // The name may end up in a saved case. For HTTP/2 it is only the path, because a
            // password in a protobuf body has no key by which it could be masked.
            let name = format!("`{}`", if is_http2 { &summary.object } else { &summary.request });
            labels.add(&streams, stream, &exchange.request, &name);
            if let Some(reply) = &exchange.reply {
                let name = format!("the reply to {name}");
                labels.add(&streams, reply_stream(connection), reply, &name);
            }
            exchanges.push(summary);
        }

        // A request that expects `100 Continue` gets its error before it is complete.
        if let Some(answer) = answer
            && let Some(&transfer) = streams.at(End::Sender { stream }).last()
        {
            labels.cut_short.push(CutShort { transfer, status: answer.status });
        }

        if is_http2 && cfg!(feature = "http2") {
            labels.add_other_frames(&streams, connection);
        }
    }

    let names = std::mem::take(&mut labels.names);
    write_labels(trace, labels);
    Decoded { exchanges, names }
}

/// Replaces the texts of the transfers in the trace.
fn write_labels(trace: &mut Trace, labels: Labels) {
    for (index, texts) in labels.texts {
        let text = if texts.is_empty() { PART.to_owned() } else { texts.join("; ") };
        let connection = trace.transfers[index].message.stream / 2;
        set_text(trace, index, format!("#{connection} {text}"));
        trace.transfers[index].mean(&mut trace.events, Meaning::Decoded);
    }

    for (index, text) in labels.opaque_texts {
        set_text(trace, index, text);
    }

    for CutShort { transfer: index, status } in labels.cut_short {
        let transfer = &mut trace.transfers[index];
        let text = match transfer.is_traced {
            true => &mut trace.events[transfer.index].text,
            false => &mut transfer.text,
        };
        text.insert_str(0, &format!("(not delivered, and gets {status}) "));
    }
}

/// Replaces the raw bytes in a transfer's line with a decoded text.
pub(super) fn set_text(trace: &mut Trace, index: usize, text: String) {
    let transfer = &mut trace.transfers[index];
    let events = &mut trace.events;

    // A fault on one of its packets quotes raw bytes, which may have a password. Such an event
    // has the transfer's time, and gets the masked text instead.
    let later = events.iter_mut().skip(transfer.index);
    for event in later.take_while(|event| event.at == transfer.at) {
        if let Some(fault) = event.quote().map(|(fault, _)| fault.to_owned()) {
            event.set_quote(&fault, &format!("{text:.MAX_QUOTE$}"));
        }
    }

    // A transfer that has no event in the trace keeps its text itself.
    if transfer.is_traced {
        events[transfer.index].text = text;
    } else {
        transfer.text = text;
    }
}
