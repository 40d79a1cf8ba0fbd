//! Decodes a connection into requests and replies: HTTP, gRPC, PostgreSQL, MySQL and Redis.
//!
//! A *trace*, the report's account of a failing run, can then show `GET k → tea` in place of raw
//! bytes. Servers may listen on any port, so a connection's first bytes decide its protocol.
//!
//! This crate has all that Tribunal knows of these protocols. [`preview`] describes single messages
//! for the kernel's log, and [`http`] finds the requests that a test repeats or replays.
//!
//! Everything here is pure. A decoder stops at the first thing that it does not understand, and
//! returns whole texts, so that secrets can be masked before [`Exchange::shorten`] cuts them.

pub mod http;
#[cfg(feature = "http2")]
mod http2;
mod mysql;
pub mod names;
pub mod opaque;
mod postgres;
pub mod preview;
mod reader;
mod redis;
mod sql;
#[cfg(test)]
mod tests;
mod text;

use history::Intent;
use reader::{Reader, signed};
use std::ops::Range;

/// The first bytes of a client that speaks HTTP/2.
pub const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// A request or a reply.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Message {
    /// Its place in its stream.
    pub bytes: Range<usize>,
    /// Its contents, on one line.
    pub text: String,
}

/// The language of a request's text.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Language {
    /// A method, a target and a body.
    Http,
    /// A statement, with its parameters filled in.
    Sql,
    /// A command and its arguments.
    Redis,
}

/// A request with its reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Exchange {
    /// The request.
    pub request: Message,
    /// Its language.
    pub language: Language,
    /// Whether it reads, writes, or only manages a transaction or the connection.
    pub intent: Intent,
    /// The reply, if all of it was sent.
    pub reply: Option<Message>,
    /// Whether the reply is an error.
    pub is_error: bool,
    /// The status of an HTTP reply.
    pub status: Option<u16>,
    /// Set for a gRPC call whose reply has not ended.
    pub stream: Option<Stream>,
}

/// The progress of a gRPC call that is still open.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stream {
    /// The server has sent no message.
    Silent,
    /// The server has sent at least a part of a message.
    Answering,
}

/// Decodes the connections of one run, in the order in which they were opened.
#[derive(Default)]
pub struct Decoder {
    /// One connection may load a Redis script that another one calls.
    scripts: redis::Scripts,
}

impl Decoder {
    /// Decodes one connection, given all bytes that its client and its server have sent.
    pub fn decode(&mut self, requests: &[u8], replies: &[u8]) -> Vec<Exchange> {
        let client = Reader::new(requests);
        let server = Reader::new(replies);

        // Each decoder returns `None` where it cannot go on. The exchanges before that are kept.
        let mut exchanges = Vec::new();
        match (requests, replies) {
            #[cfg(feature = "http2")]
            _ if requests.starts_with(HTTP2_PREFACE) => {
                http2::decode(client, server, &mut exchanges)
            }
            // A MySQL server speaks first: a packet's header, protocol 10, and its version as text.
            (_, [_, _, 0, 0, 10, b'0'..=b'9', ..]) => mysql::decode(client, server, &mut exchanges),
            // A PostgreSQL client starts with a small length in four big-endian bytes.
            ([0, 0, ..], _) => postgres::decode(client, server, &mut exchanges),
            _ if redis::is_spoken(requests, replies) => {
                redis::decode(client, server, &mut self.scripts, &mut exchanges)
            }
            _ => http::decode(client, server, &mut exchanges),
        };

        for message in exchanges.iter_mut().flat_map(Exchange::messages) {
            message.text = text::without_passwords(&text::one_line(&message.text));
        }
        exchanges
    }
}

impl Exchange {
    fn new(
        language: Language,
        intent: Intent,
        bytes: Range<usize>,
        text: impl Into<String>,
    ) -> Self {
        let request = Message { bytes, text: text.into() };
        Self { request, language, intent, reply: None, is_error: false, status: None, stream: None }
    }

    /// Sets the reply. `Err` holds the text of an error that the server has sent.
    fn answer(&mut self, bytes: Range<usize>, result: Result<String, String>) {
        self.is_error = result.is_err();
        self.reply = Some(Message { bytes, text: result.unwrap_or_else(|error| error) });
    }

    /// Iterates over its request and its reply.
    pub fn messages(&mut self) -> impl Iterator<Item = &mut Message> {
        [&mut self.request].into_iter().chain(&mut self.reply)
    }

    /// Returns its request and its reply as a trace shows them.
    pub fn shorten(&self) -> (String, Option<String>) {
        let request = match self.language {
            Language::Sql => sql::shorten(&self.request.text),
            Language::Redis => redis::shorten(&self.request.text),
            Language::Http => text::clip(&self.request.text, text::MAX_REQUEST),
        };

        // An error often explains the failure, so more of it is shown.
        let width = if self.is_error { text::MAX_REQUEST } else { text::MAX_REPLY };
        (request, self.reply.as_ref().map(|reply| text::clip(&reply.text, width)))
    }

    /// Returns the table, the key or the path that it is about.
    pub fn object(&self) -> String {
        match self.language {
            Language::Sql => sql::table(&self.request.text),
            _ => self.request.text.split(' ').nth(1).unwrap_or_default().to_owned(),
        }
    }
}
