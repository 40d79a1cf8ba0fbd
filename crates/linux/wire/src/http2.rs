//! Decodes HTTP/2 without TLS, with the methods and statuses of gRPC.
//!
//! A connection interleaves the *frames* of many *streams*, each of which has one request and its
//! response. A message's bytes reach from its first frame to its last, so messages can overlap.
//! Headers are compressed with HPACK, whose state depends on all earlier headers. So decoding ends
//! at the first block of headers that is damaged.

use super::http::{SHOWN_HEADERS, intent_of};
use super::{Exchange, HTTP2_PREFACE, Language, Reader, Stream, opaque, text};
use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;
use std::ops::Range;

// The types of frames, from RFC 9113, section 6.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const PUSH_PROMISE: u8 = 5;
const GOAWAY: u8 = 7;
const CONTINUATION: u8 = 9;

// The flags of frames.
const END_STREAM: u8 = 0x01;
const END_HEADERS: u8 = 0x04;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;

/// The highest bit of a stream's id is reserved.
const STREAM_MASK: u64 = 0x7fff_ffff;
/// The largest HPACK table. One byte can repeat any of its entries, so this limits the output.
const MAX_TABLE: usize = 1 << 16;

/// The headers that are kept, besides [`SHOWN_HEADERS`]. Others may have credentials.
const NEEDED_HEADERS: [&str; 6] =
    [":method", ":path", ":status", "content-type", "grpc-status", "grpc-message"];
/// Parts of the names of gRPC methods whose messages are hidden. Protobuf has no field names, so
/// only the method reveals a password.
const LOGIN_METHODS: [&str; 9] = [
    "login",
    "signin",
    "signup",
    "authenticate",
    "passw",
    "secret",
    "credential",
    "token",
    "useradd",
];

/// The names of gRPC's statuses, by their numbers.
const GRPC_STATUSES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];
/// The names of HTTP/2's errors, by their numbers.
const ERRORS: [&str; 12] = [
    "NO_ERROR",
    "PROTOCOL_ERROR",
    "INTERNAL_ERROR",
    "FLOW_CONTROL_ERROR",
    "SETTINGS_TIMEOUT",
    "STREAM_CLOSED",
    "FRAME_SIZE_ERROR",
    "REFUSED_STREAM",
    "CANCEL",
    "COMPRESSION_ERROR",
    "CONNECT_ERROR",
    "ENHANCE_YOUR_CALM",
];

struct Frame<'a> {
    kind: u8,
    flags: u8,
    stream: u64,
    /// Its contents, without padding, a priority or a promised stream.
    payload: &'a [u8],
}

impl<'a> Frame<'a> {
    fn read(reader: &mut Reader<'a>) -> Option<Self> {
        // The header has a length of three bytes, the type, the flags and a stream id of four.
        let len = reader.big_endian(3)? as usize;
        let &[kind, flags] = reader.take(2)? else { return None };
        let stream = reader.big_endian(4)? & STREAM_MASK;
        let mut payload = reader.take(len)?;

        if matches!(kind, DATA | HEADERS | PUSH_PROMISE) && flags & PADDED != 0 {
            let (&padding, rest) = payload.split_first()?;
            payload = &rest[..rest.len().checked_sub(padding.into())?];
        }

        // A priority is a stream id and a weight of one byte. A promise starts with a stream id.
        let skipped = match kind {
            HEADERS if flags & PRIORITY != 0 => 5,
            PUSH_PROMISE => 4,
            _ => 0,
        };
        Some(Self { kind, flags, stream, payload: payload.get(skipped..)? })
    }

    /// Returns the block of headers that starts in this frame, and reads its further frames.
    fn header_block(&self, reader: &mut Reader<'a>) -> Option<Vec<u8>> {
        let mut block = self.payload.to_vec();
        let mut flags = self.flags;
        while flags & END_HEADERS == 0 {
            let next = Self::read(reader).filter(|next| next.kind == CONTINUATION)?;
            block.extend(next.payload);
            flags = next.flags;
        }
        Some(block)
    }
}

/// One direction of a stream: a request or a response.
#[derive(Default)]
struct Half {
    bytes: Range<usize>,
    /// Its headers and trailers. A final status replaces an interim one.
    headers: BTreeMap<&'static str, String>,
    body: Vec<u8>,
    is_complete: bool,
    /// The error with which its sender has ended the stream.
    reset: Option<String>,
}

/// A `GOAWAY` frame: the server's notice that it ignores all streams after `last_stream`.
struct GoAway {
    bytes: Range<usize>,
    last_stream: u64,
    error: String,
}

/// All that one end of a connection has sent.
#[derive(Default)]
struct Side {
    streams: BTreeMap<u64, Half>,
    go_aways: Vec<GoAway>,
}

impl Side {
    fn read(mut reader: Reader<'_>) -> Self {
        let mut hpack = loona_hpack::Decoder::new();
        hpack.set_max_allowed_table_size(MAX_TABLE);

        let mut side = Self::default();
        while side.read_frame(&mut reader, &mut hpack).is_some() {}
        side
    }

    /// Adds the next frame to its stream. Returns `None` if it is incomplete or damaged.
    fn read_frame(
        &mut self,
        reader: &mut Reader<'_>,
        hpack: &mut loona_hpack::Decoder<'_>,
    ) -> Option<()> {
        let start = reader.at;
        let frame = Frame::read(reader)?;
        let mut payload = Reader::new(frame.payload);

        // A promise's headers are not shown, but decoding them keeps HPACK's table up to date.
        let mut headers = BTreeMap::new();
        if matches!(frame.kind, HEADERS | PUSH_PROMISE) {
            headers = read_headers(&frame.header_block(reader)?, hpack)?;
        } else if frame.kind == GOAWAY {
            let last_stream = payload.big_endian(4)? & STREAM_MASK;
            let error = name_of(payload.big_endian(4)?, &ERRORS);
            self.go_aways.push(GoAway { bytes: start..reader.at, last_stream, error });
        }
        if !matches!(frame.kind, DATA | HEADERS | RST_STREAM) {
            return Some(());
        }

        let empty = Half { bytes: start..start, ..Half::default() };
        let half = self.streams.entry(frame.stream).or_insert(empty);
        // A server may reset a stream after its whole response, only to stop the request's body.
        if half.is_complete {
            return Some(());
        }

        match frame.kind {
            DATA => half.body.extend(frame.payload),
            HEADERS => half.headers.extend(headers),
            _ => half.reset = Some(name_of(payload.big_endian(4)?, &ERRORS)),
        }
        half.bytes.end = reader.at;
        half.is_complete = half.reset.is_some() || frame.flags & END_STREAM != 0;
        Some(())
    }
}

/// Decodes a block of headers, and returns those that are needed or shown.
fn read_headers(
    block: &[u8],
    hpack: &mut loona_hpack::Decoder<'_>,
) -> Option<BTreeMap<&'static str, String>> {
    let mut headers = BTreeMap::new();
    let result = hpack.decode_with_cb(block, |name, value| {
        let mut kept = NEEDED_HEADERS.into_iter().chain(SHOWN_HEADERS);
        if let Some(name) = kept.find(|kept| name.eq_ignore_ascii_case(kept.as_bytes())) {
            headers.entry(name).or_insert_with(|| text::of(&value));
        }
    });
    result.is_ok().then_some(headers)
}

fn name_of(code: u64, names: &[&str]) -> String {
    names.get(code as usize).map_or_else(|| code.to_string(), ToString::to_string)
}

impl Half {
    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    fn is_grpc(&self) -> bool {
        self.header("content-type").starts_with("application/grpc")
    }

    /// Formats the body of a request for `path`, or that of its response.
    fn describe_body(&self, path: &str) -> String {
        if !self.is_grpc() {
            return text::of(&self.body);
        }

        let method = path.rsplit('/').next().unwrap_or_default().to_ascii_lowercase();
        let is_login = LOGIN_METHODS.iter().any(|part| method.contains(part));

        // Each gRPC message follows a compression flag of one byte and a length of four.
        let mut body = Reader::new(&self.body);
        let mut messages = Vec::new();
        while let Some(compression) = body.big_endian(1)
            && let Some(len) = body.big_endian(4)
            && let Some(message) = body.take(len as usize)
        {
            if is_login || compression != 0 {
                messages.push(format!("<{len} bytes>"));
            } else {
                messages.push(opaque::describe_body(message));
            }
        }
        messages.join(", ")
    }

    /// Formats a request, as in `gRPC /Bank/Charge {"key":"a"}`.
    fn describe_request(&self) -> String {
        let method = if self.is_grpc() { "gRPC" } else { self.header(":method") };
        let path = self.header(":path");

        let mut parts = vec![format!("{method} {path}")];
        for name in SHOWN_HEADERS {
            parts.extend(self.headers.get(name).map(|value| format!("[{name}: {value}]")));
        }
        parts.push(self.describe_body(path));
        parts.join(" ")
    }

    /// Formats the response to a request for `path`. An error's text is in `Err`.
    fn describe_response(&self, path: &str) -> Result<String, String> {
        if let Some(error) = &self.reset {
            return Err(format!("RST_STREAM {error}"));
        }

        // A failed gRPC call has the HTTP status 200 too.
        let body = self.describe_body(path);
        if let Ok(code) = self.header("grpc-status").parse() {
            let status = name_of(code, &GRPC_STATUSES);
            let message = percent_decode_str(self.header("grpc-message")).decode_utf8_lossy();
            return match code {
                0 => Ok(format!("{status} {body}")),
                _ => Err(format!("{status} {message} {body}")),
            };
        }

        let text = format!("{} {body}", self.header(":status"));
        if text.starts_with(['4', '5']) { Err(text) } else { Ok(text) }
    }
}

/// Appends an exchange for each stream that the client has opened.
pub(super) fn decode(
    mut requests: Reader<'_>,
    replies: Reader<'_>,
    exchanges: &mut Vec<Exchange>,
) -> Option<()> {
    requests.take(HTTP2_PREFACE.len())?;
    let client = Side::read(requests);
    let server = Side::read(replies);

    for (stream, request) in client.streams {
        let Some(method) = request.headers.get(":method") else { continue };
        let text = request.describe_request();
        let mut exchange =
            Exchange::new(Language::Http, intent_of(method), request.bytes.clone(), text);

        if let Some(response) = server.streams.get(&stream).filter(|half| half.is_complete) {
            let result = response.describe_response(request.header(":path"));
            exchange.answer(response.bytes.clone(), result);
            exchange.status = response.header(":status").parse().ok();
        } else if let Some(notice) =
            server.go_aways.iter().find(|notice| notice.last_stream < stream)
        {
            exchange.answer(notice.bytes.clone(), Err(format!("GOAWAY {}", notice.error)));
        } else if request.is_grpc() {
            let has_body = server.streams.get(&stream).is_some_and(|half| !half.body.is_empty());
            exchange.stream = Some(if has_body { Stream::Answering } else { Stream::Silent });
        }
        exchanges.push(exchange);
    }
    Some(())
}
