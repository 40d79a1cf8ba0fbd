//! The requests and responses of a journey, without the details of their transport.
//!
//! A replayed request has other values, and a connection of its own. So it loses the headers about
//! its length, its connection and the client's cache. It also asks for no compression.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::hash::Hasher as _;
use std::io::Read;
use wire::http::Frame;
use world::Digest;

/// The longest body that is compared as text. A longer one is compared by its hash.
const MAX_TEXT: usize = 1 << 20;
/// The most bytes of a recording, and so of one message.
pub(crate) const MAX_BYTES: usize = 16 << 20;

const TRANSPORT_HEADERS: [&str; 7] = [
    "accept-encoding",
    "connection",
    "content-length",
    "expect",
    "http2-settings",
    "transfer-encoding",
    "upgrade",
];
/// With these, a GET may get an empty 304. In a write they are preconditions, and stay.
const CACHE_HEADERS: [&str; 2] = ["if-modified-since", "if-none-match"];
/// Parts of the names of headers that differ between two requests for the same data.
const INCIDENTAL_HEADERS: [&str; 8] =
    ["cookie", "correlation", "csrf", "idempotency", "postman", "referer", "request-id", "trace"];

/// A header, a cookie, or a value in a form or in JSON.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) value: String,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Headers(pub(super) Vec<Field>);

/// Where a request goes. A machine's address can change, but its name cannot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Destination {
    pub(crate) machine: String,
    pub(crate) port: u16,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) to: Destination,
    pub(crate) method: String,
    /// The path and the query.
    pub(crate) target: String,
    pub(crate) headers: Headers,
    pub(crate) body: Vec<u8>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) headers: Headers,
    /// The decompressed body, or its hash if it is no text.
    pub(crate) text: String,
    /// Whether only the end of the connection has ended it.
    pub(crate) is_unframed: bool,
}

impl Field {
    pub(super) fn new(name: &str, value: &str) -> Self {
        Self { name: name.to_owned(), value: value.to_owned() }
    }

    pub(super) fn is(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }

    /// Reads `name=value`.
    fn of_cookie(text: &str) -> Option<Self> {
        text.trim().split_once('=').map(|(name, value)| Self::new(name, value))
    }

    /// Returns the `user:password` of a header for Basic authentication.
    pub(super) fn basic_login(&self) -> Option<String> {
        let encoded = self.value.strip_prefix("Basic ")?;
        String::from_utf8(BASE64_STANDARD.decode(encoded).ok()?).ok()
    }
}

impl Headers {
    fn of(frame: &Frame) -> Self {
        Self(frame.headers().map(|(name, value)| Field::new(name, value)).collect())
    }

    fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|header| header.is(name)).map(|header| header.value.as_str())
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.all(name).next()
    }

    /// Returns whether the `Content-Type` contains a text.
    pub(crate) fn has_type(&self, kind: &str) -> bool {
        self.get("content-type").is_some_and(|value| value.contains(kind))
    }
}

impl Request {
    pub(crate) fn new(frame: &Frame, to: Destination) -> Self {
        let (method, target) = frame.title().split_once(' ').unwrap_or_default();
        let cache: &[_] = if method == "GET" { &CACHE_HEADERS } else { &[] };

        let mut headers = Headers::of(frame);
        headers
            .0
            .retain(|header| !TRANSPORT_HEADERS.iter().chain(cache).any(|name| header.is(name)));
        if headers.get("host").is_none() {
            headers.0.push(Field::new("Host", &to.machine));
        }

        let body = frame.body().to_vec();
        Self { to, method: method.to_owned(), target: target.to_owned(), headers, body }
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut head = format!("{} {} HTTP/1.1\r\n", self.method, self.target);
        for Field { name, value } in &self.headers.0 {
            head += &format!("{name}: {value}\r\n");
        }
        if self.method != "GET" || !self.body.is_empty() {
            head += &format!("Content-Length: {}\r\n", self.body.len());
        }
        [head.as_bytes(), b"\r\n", &self.body].concat()
    }

    pub(crate) fn path(&self) -> &str {
        self.target.split('?').next().unwrap_or_default()
    }

    pub(super) fn query(&self) -> Option<&str> {
        self.target.split_once('?').map(|(_, query)| query)
    }

    /// Returns the body, if it is a URL-encoded form. `curl -d` gives JSON that type too.
    pub(super) fn form(&self) -> Option<&str> {
        let body = str::from_utf8(&self.body).ok()?;
        let is_form =
            self.headers.has_type("x-www-form-urlencoded") && !body.starts_with(['{', '[']);
        is_form.then_some(body)
    }

    pub(super) fn cookies(&self) -> impl Iterator<Item = Field> {
        self.headers.all("cookie").flat_map(|list| list.split(';')).filter_map(Field::of_cookie)
    }

    /// Returns the decoded values of the query and the body.
    pub(super) fn fields(&self) -> Vec<Field> {
        let mut fields = Vec::new();
        for form in self.query().into_iter().chain(self.form()) {
            let pairs = form_urlencoded::parse(form.as_bytes());
            fields.extend(pairs.map(|(name, value)| Field::new(&name, &value)));
        }

        let body = String::from_utf8_lossy(&self.body);
        if self.headers.has_type("multipart/form-data") {
            fields.extend(body.split("form-data; name=\"").skip(1).filter_map(multipart_field));
        }
        [fields, json_fields(&body)].concat()
    }

    /// Returns whether a header, a field or a parameter is named like `Idempotency-Key`.
    pub(super) fn has_idempotency_key(&self) -> bool {
        self.fields().iter().chain(&self.headers.0).any(|Field { name, value }| {
            let is_key = !["", "null", "true", "false"].contains(&value.as_str());
            is_key && name.to_lowercase().contains("idempoten")
        })
    }

    /// Returns all that the request says, without its encodings.
    pub(super) fn plain_text(&self) -> String {
        let mut lines = vec![percent_decode_str(&self.target).decode_utf8_lossy().into_owned()];
        for field in self.fields().iter().chain(&self.headers.0) {
            lines.push(format!("{} {}", field.name, field.value));
            lines.extend(field.basic_login());
        }
        lines.push(String::from_utf8_lossy(&self.body).into_owned());
        lines.join("\n")
    }

    /// Returns a text that is equal for two requests for the same data, apart from their cookies.
    pub(super) fn identity(&self) -> String {
        let mut headers = self.headers.0.clone();
        headers.retain(|header| {
            let name = header.name.to_lowercase();
            !INCIDENTAL_HEADERS.iter().any(|part| name.contains(part))
        });
        format!("{:?}", (&self.to, &self.method, &self.target, headers, &self.body))
    }
}

impl Response {
    pub(crate) fn new(frame: &Frame) -> Self {
        let encoding = frame.header("content-encoding").unwrap_or_default();
        let body = decompress(frame.body(), encoding).unwrap_or_else(|| frame.body().to_vec());

        let text = match str::from_utf8(&body) {
            Ok(text) if text.len() <= MAX_TEXT && !text.contains('\0') => text.to_owned(),
            // A fault has cut it within a character.
            Err(error) if error.error_len().is_none() => String::from_utf8_lossy(&body).into(),
            _ => {
                let mut digest = Digest::default();
                digest.write(&body);
                format!("bytes={} hash={:016x}", body.len(), digest.value())
            }
        };
        let headers = Headers::of(frame);
        Self { status: frame.status, headers, text, is_unframed: frame.is_unframed }
    }

    /// Iterates over the cookies that it sets.
    pub(super) fn cookies(&self) -> impl Iterator<Item = Field> {
        self.headers.all("set-cookie").filter_map(|text| Field::of_cookie(text.split(';').next()?))
    }
}

/// Returns `None` unless the body is valid in a known encoding.
fn decompress(body: &[u8], encoding: &str) -> Option<Vec<u8>> {
    const BUFFER: usize = 4096;
    let decoder: Box<dyn Read> = match encoding.to_lowercase().as_str() {
        "gzip" | "x-gzip" => Box::new(flate2::read::MultiGzDecoder::new(body)),
        "deflate" => Box::new(flate2::read::ZlibDecoder::new(body)),
        "br" => Box::new(brotli_decompressor::Decompressor::new(body, BUFFER)),
        "zstd" => Box::new(ruzstd::decoding::StreamingDecoder::new(body).ok()?),
        _ => return None,
    };

    let mut plain = Vec::new();
    decoder.take(MAX_BYTES as u64).read_to_end(&mut plain).ok()?;
    Some(plain)
}

/// Reads a part of a multipart form, from its name on. A file is no field.
fn multipart_field(part: &str) -> Option<Field> {
    let (name, rest) = part.split_once('"')?;
    let (head, content) = rest.split_once("\r\n\r\n")?;
    let value = content.split("\r\n--").next()?;
    (!head.contains("filename=")).then(|| Field::new(name, value))
}

/// Returns each single value of a JSON document with its key. Other text has none.
pub(super) fn json_fields(text: &str) -> Vec<Field> {
    fn collect(key: &str, value: &Value, fields: &mut Vec<Field>) {
        match value {
            Value::Object(all) => all.iter().for_each(|(key, inner)| collect(key, inner, fields)),
            Value::Array(items) => items.iter().for_each(|item| collect(key, item, fields)),
            single => fields.push(Field::new(key, &serial_oracle::json::word(single))),
        }
    }

    let mut fields = Vec::new();
    if let Ok(document) = serial_oracle::json::parse(text) {
        collect("", &document, &mut fields);
    }
    fields
}
