//! Finds where HTTP/1 messages end, and pairs each request with its response.
//!
//! Besides decoding traffic for reports, the harness uses this to repeat requests, and to read the
//! statuses of `[requests]`. A fault can cut a connection anywhere, so a message counts only once
//! all of it is there. `httparse` reads the *head*: the first line and the headers. Parsing is
//! lenient, because rejecting a sloppy request is up to the server under test. So a line may end
//! with a bare LF instead of CRLF, which RFC 9112 (section 2.2) lets a recipient accept.
//!
//! A request's *title* is its method and its target, as in `GET /orders`.

mod connection;
mod conversation;

pub use connection::{Connection, Request};
pub use conversation::{Conversation, Transport};

use super::{Exchange, Language, Reader, text};
use crate::reader::find;
use history::Intent;
use httparse::{EMPTY_HEADER, ParserConfig, Status};

/// The longest head that is buffered, in bytes. Anything longer is taken for another protocol.
const MAX_HEAD: usize = 64 << 10;
/// The most headers of a response. A request may have any number.
const MAX_HEADERS: usize = 256;
/// The headers that decide what a repeated request does. Others are noise, or have credentials.
pub(super) const SHOWN_HEADERS: [&str; 3] = ["Idempotency-Key", "If-Match", "If-None-Match"];

/// The [`Frame::status`] of a request.
const NO_STATUS: u16 = 0;
const SWITCHING_PROTOCOLS: u16 = 101;
const NO_CONTENT: u16 = 204;
const NOT_MODIFIED: u16 = 304;

/// A request or a response that has arrived whole.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Frame {
    /// Its first line and its headers.
    head: String,
    /// Its body, without the sizes of its chunks.
    body: Vec<u8>,
    /// The length of the whole message on the wire, in bytes.
    pub len: usize,
    /// Its status, or 0 for a request.
    pub status: u16,
    /// Whether the body has no declared length, and so ends only when the connection closes.
    pub is_unframed: bool,
}

/// How the end of a body is found.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BodyLength {
    Fixed(usize),
    Chunked,
    UntilClose,
}

impl Frame {
    /// Reads the request at the start of some bytes, once all of it is there.
    pub fn request(bytes: &[u8]) -> Option<Self> {
        let mut stream = Reader::new(bytes);
        let _leading_whitespace = stream.take(bytes.len() - bytes.trim_ascii_start().len())?;

        let head = stream.take(request_head_len(stream.rest)?)?;
        let frame = Self::new(head, NO_STATUS);
        let length = frame.body_length("");
        frame.with_body(length, stream)
    }

    /// Like [`request`](Self::request), for the final response to a request with this title.
    pub fn response(bytes: &[u8], title: &str) -> Option<Self> {
        let mut config = ParserConfig::default();
        config.ignore_invalid_headers_in_responses(true);

        let mut stream = Reader::new(bytes);
        loop {
            let mut headers = [EMPTY_HEADER; MAX_HEADERS];
            let mut response = httparse::Response::new(&mut headers);
            let Ok(Status::Complete(len)) = config.parse_response(&mut response, stream.rest)
            else {
                return None;
            };
            let frame = Self::new(stream.take(len)?, response.code?);

            if !frame.is_interim() {
                let length = frame.body_length(title);
                return frame.with_body(length, stream);
            }
        }
    }

    fn new(head: &[u8], status: u16) -> Self {
        let head = String::from_utf8_lossy(head).into_owned();
        Self { head, body: Vec::new(), len: 0, status, is_unframed: false }
    }

    /// Returns whether it is a response such as `100 Continue`, which precedes the final one.
    fn is_interim(&self) -> bool {
        self.status < 200 && self.status != SWITCHING_PROTOCOLS
    }

    /// Returns where its body ends. For a response, `title` is that of its request.
    fn body_length(&self, title: &str) -> BodyLength {
        // These have no body, even if their headers give a length.
        if matches!(self.status, SWITCHING_PROTOCOLS | NO_CONTENT | NOT_MODIFIED)
            || title.starts_with("HEAD ")
        {
            return BodyLength::Fixed(0);
        }

        if self.header("transfer-encoding").is_some() {
            return BodyLength::Chunked;
        }
        match self.header("content-length").and_then(|len| len.parse().ok()) {
            Some(len) => BodyLength::Fixed(len),
            // Without a length, a request has no body, but a response takes the rest of the stream.
            None if self.status == NO_STATUS => BodyLength::Fixed(0),
            None => BodyLength::UntilClose,
        }
    }

    /// Reads the body from a stream that is just past the head.
    fn with_body(mut self, length: BodyLength, mut stream: Reader<'_>) -> Option<Self> {
        self.body = match length {
            BodyLength::Fixed(len) => stream.take(len)?.to_vec(),
            BodyLength::Chunked => read_chunks(&mut stream)?,
            BodyLength::UntilClose => stream.take(stream.rest.len())?.to_vec(),
        };

        let is_unframed = length == BodyLength::UntilClose;
        Some(Self { len: stream.at, is_unframed, ..self })
    }

    /// Returns a request's method and its target.
    pub fn title(&self) -> &str {
        self.head.split(" HTTP/1.").next().unwrap_or_default()
    }

    /// Returns its target, without the scheme and the host of one that is meant for a proxy.
    pub fn path(&self) -> &str {
        let target = self.title().split(' ').nth(1).unwrap_or_default();
        if target.starts_with('/') {
            return target;
        }

        let Some((_scheme, rest)) = target.split_once("://") else { return target };
        rest.find('/').map_or("/", |start| &rest[start..])
    }

    /// Returns the value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers().find(|(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// Iterates over the names and the values of its headers.
    pub fn headers(&self) -> impl Iterator<Item = (&str, &str)> {
        let fields = self.head.lines().skip(1).filter_map(|line| line.split_once(':'));
        fields.map(|(name, value)| (name, value.trim()))
    }

    /// Returns its body, without the sizes of its chunks.
    pub fn body(&self) -> &[u8] {
        &self.body
    }
}

/// Returns whether a line has nothing but its end.
fn is_empty_line(line: &[u8]) -> bool {
    matches!(line, b"\r\n" | b"\n")
}

/// Returns the length of the head at the start of some bytes, once its empty line is there.
fn head_len(bytes: &[u8]) -> Option<usize> {
    let mut len = 0;
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        len += line.len();
        if is_empty_line(line) {
            return Some(len);
        }
    }
    None
}

/// Returns the length of a request's head, or `None` if that is incomplete or not HTTP/1.
fn request_head_len(bytes: &[u8]) -> Option<usize> {
    const VALID_LINE: &[u8] = b"GET / HTTP/1.1\r\n";

    if let Ok(len) = parse_request_head(bytes) {
        return len;
    }

    // `httparse` rejects a sloppy first line, such as one with raw spaces or Latin-1 in its target.
    // A server still answers that request, so it must count. Parse its headers after a valid line.
    let mut stream = Reader::new(bytes.trim_ascii_start());
    find(stream.until(b"\n")?, b" HTTP/1.")?;
    let line_len = bytes.len() - stream.rest.len();

    let repaired = [VALID_LINE, stream.rest].concat();
    let Ok(Some(repaired_len)) = parse_request_head(&repaired) else { return None };
    Some(repaired_len - VALID_LINE.len() + line_len)
}

/// Returns the length of a valid head with any number of headers, or `None` if it is incomplete.
fn parse_request_head(bytes: &[u8]) -> Result<Option<usize>, httparse::Error> {
    let mut config = ParserConfig::default();
    config.ignore_invalid_headers_in_requests(true);

    let mut capacity = MAX_HEADERS;
    loop {
        let mut headers = vec![EMPTY_HEADER; capacity];
        match config.parse_request(&mut httparse::Request::new(&mut headers), bytes) {
            Ok(Status::Complete(len)) => return Ok(Some(len)),
            Ok(Status::Partial) => return Ok(None),
            Err(httparse::Error::TooManyHeaders) => capacity *= 2,
            Err(error) => return Err(error),
        }
    }
}

/// Reads the line before a chunk. The size is hexadecimal, and extensions may follow a semicolon.
fn chunk_size(line: &[u8]) -> Option<usize> {
    let size = str::from_utf8(line).ok()?.split(';').next()?;
    usize::from_str_radix(size.trim(), 16).ok()
}

/// Reads a chunked body, and returns its data.
fn read_chunks(stream: &mut Reader<'_>) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let size = chunk_size(stream.until(b"\n")?)?;
        if size == 0 {
            break;
        }

        body.extend(stream.take(size)?);
        stream.until(b"\n")?;
    }

    // Trailers may follow the last chunk. They end as a head does.
    stream.take(head_len(stream.rest)?)?;
    Some(body)
}

/// Returns the response to each request of a connection, or `None` if that is incomplete.
pub fn responses(mut sent: &[u8], mut read: &[u8]) -> Vec<Option<Frame>> {
    let mut responses = Vec::new();
    while let Some(request) = Frame::request(sent) {
        let response = Frame::response(read, request.title());
        sent = &sent[request.len..];
        read = match &response {
            Some(response) => &read[response.len..],
            None => &[],
        };
        responses.push(response);
    }

    // A server may refuse a request before its body is sent.
    if responses.is_empty() && read.starts_with(b"HTTP/1.") {
        responses.push(Frame::response(read, ""));
    }
    responses
}

/// Returns the status of a connection's first response, even if the rest of that is missing.
pub fn first_status(read: &[u8]) -> Option<u16> {
    // The minor version and a space come before the three digits.
    let digits = read.strip_prefix(b"HTTP/1.")?.get(2..5)?;
    str::from_utf8(digits).ok()?.parse().ok()
}

/// Removes interim responses, such as `100 Continue`, from the start of what a client has read.
/// Returns whether the whole head of another response follows.
pub fn skip_to_final_head(read: &mut Vec<u8>) -> bool {
    const STATUS_START: usize = "HTTP/1.1 ".len();

    while let Some(len) = head_len(read) {
        if read.get(STATUS_START) != Some(&b'1') {
            return true;
        }
        read.drain(..len);
    }
    false
}

/// Formats a request, as in `POST /orders [Idempotency-Key: 7] item=tea`.
fn describe(method: &str, request: &Frame) -> String {
    let mut headers = String::new();
    for name in SHOWN_HEADERS {
        if let Some(value) = request.header(name) {
            headers += &format!(" [{name}: {value}]");
        }
    }

    format!("{method} {}{headers} {}", request.path(), text::of(&request.body))
}

/// Returns whether a method reads or writes.
pub(super) fn intent_of(method: &str) -> Intent {
    if matches!(method, "GET" | "HEAD" | "OPTIONS") { Intent::Read } else { Intent::Write }
}

/// Appends the exchanges of a connection, until its requests end or are no longer HTTP.
pub(super) fn decode(
    mut requests: Reader<'_>,
    mut replies: Reader<'_>,
    exchanges: &mut Vec<Exchange>,
) -> Option<()> {
    loop {
        let request = Frame::request(requests.rest)?;
        let method = request.title().split(' ').next()?;
        let intent = intent_of(method);
        let bytes = requests.at..requests.at + request.len;
        exchanges.push(Exchange::new(Language::Http, intent, bytes, describe(method, &request)));
        requests.take(request.len)?;

        let Some(response) = Frame::response(replies.rest, request.title()) else { continue };
        let text = format!("{} {}", response.status, text::of(&response.body));
        let result = if response.status < 400 { Ok(text) } else { Err(text) };
        let exchange = exchanges.last_mut()?;
        exchange.answer(replies.at..replies.at + response.len, result);
        exchange.status = Some(response.status);
        replies.take(response.len)?;

        // The rest is another protocol, such as WebSocket, or a tunnel.
        if response.status == SWITCHING_PROTOCOLS || method == "CONNECT" {
            return None;
        }
    }
}

#[test]
fn only_a_whole_final_head_ends_the_wait_for_a_response() {
    let mut read = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n".to_vec();
    assert!(!skip_to_final_head(&mut read));
    assert_eq!(read, b"HTTP/1.1 200 OK\r\n");

    read.extend(b"\r\n");
    assert!(skip_to_final_head(&mut read));

    assert!(skip_to_final_head(&mut b"HTTP/1.1 100 Continue\n\nHTTP/1.0 200 OK\n\n".to_vec()));
}
