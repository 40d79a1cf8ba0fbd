//! Decodes Redis's protocol (RESP), in versions 2 and 3, into lines such as `GET k → tea`.
//!
//! A command is an array or a line, and gets one value as its reply, so the two streams are paired
//! in order. Decoding stops at a command that ends this pairing, such as `MONITOR`. Each command
//! gets an [`Intent`], by which a report separates reads and writes from a client's housekeeping.
//! Credentials are dropped, and a Lua script is shown as the commands that it calls.

use super::names::is_credential;
use super::text::{self, MAX_REQUEST, MAX_VALUE, clip, quoted_len};
use super::{Exchange, Language, Message, Reader};
use history::Intent;
use std::collections::BTreeMap;

/// The deepest array that is decoded.
const MAX_DEPTH: u32 = 16;
/// The commands that manage the connection or the server, and touch no data.
const SESSION: &[&str] = &[
    "AUTH", "HELLO", "CLIENT", "SELECT", "PING", "INFO", "QUIT", "COMMAND", "CONFIG", "ACL",
    "SCRIPT", "REPLCONF",
];
/// The suffixes of the commands that only read. `GET` also covers `HGET` and `MGET`.
const READ_SUFFIXES: &[&str] = &[
    "GET", "GETALL", "EXISTS", "TTL", "TYPE", "KEYS", "SCAN", "LEN", "CARD", "RANGE", "MEMBER",
    "MEMBERS", "SCORE", "RANK", "COUNT", "VALS", "LINDEX", "LPOS", "XREAD", "WATCH", "TIME",
];
/// The suffixes of common writes, by which a connection with inline commands is recognized.
const WRITE_SUFFIXES: &[&str] = &[
    "SET", "SETNX", "SETEX", "INCR", "INCRBY", "DECR", "DECRBY", "DEL", "PUSH", "POP", "ADD",
    "REM", "APPEND", "EXPIRE", "MULTI", "EVAL", "EVALSHA", "PUBLISH", "FLUSHALL", "FLUSHDB",
];

/// The summary of each loaded script, by its hash.
pub(super) type Scripts = BTreeMap<String, String>;

/// Formats a string as one word, in quotes if it needs them.
fn word(bytes: &[u8]) -> String {
    let text = text::of(bytes);
    let is_plain =
        !text.is_empty() && !text.contains(char::is_whitespace) && !text.starts_with('\'');
    let is_binary = text.as_bytes() != bytes;

    if is_plain || is_binary { text } else { text::quote(&text) }
}

/// A decoded value, with its parts already formatted.
enum Value {
    Scalar(String),
    /// An array, a set, a push message, or the alternating keys and values of a map.
    List(Vec<String>),
}

impl Value {
    /// Reads a value. Its first line has one byte for its type, and then its size or its contents.
    fn read(stream: &mut Reader<'_>, depth: u32) -> Option<Self> {
        let (kind, line) = stream.until(b"\r\n")?.split_first()?;
        if depth >= MAX_DEPTH {
            return None;
        }

        let line = text::of(line);
        Some(match (kind, line.parse::<usize>()) {
            // A bulk string, a verbatim string or a bulk error.
            (b'$' | b'=' | b'!', Ok(len)) => {
                let bytes = stream.take(len.checked_add(2)?)?.strip_suffix(b"\r\n")?;
                // A verbatim string starts with its format, such as `txt:`.
                Self::Scalar(word(if *kind == b'=' { bytes.get(4..)? } else { bytes }))
            }
            // Attributes only annotate the value that follows them.
            (b'|', Ok(pairs)) => {
                Self::read_list(stream, pairs.checked_mul(2)?, depth)?;
                Self::read(stream, depth + 1)?
            }
            (b'*' | b'~' | b'>', Ok(count)) => Self::read_list(stream, count, depth)?,
            (b'%', Ok(pairs)) => Self::read_list(stream, pairs.checked_mul(2)?, depth)?,
            // Version 2 writes null as a string or an array of size -1.
            (b'$' | b'*' | b'_', _) => Self::Scalar("nil".to_owned()),
            // A status, an error, an integer, a double, a boolean or a big number.
            (b'+' | b'-' | b':' | b',' | b'#' | b'(', _) => Self::Scalar(line),
            _ => return None,
        })
    }

    /// Reads the items of a list, and hides each one that follows a key such as `password`.
    fn read_list(stream: &mut Reader<'_>, count: usize, depth: u32) -> Option<Self> {
        let mut items = Vec::new();
        for _ in 0..count {
            items.push(Self::read(stream, depth + 1)?.into_text());
        }
        Some(Self::List(without_passwords(items)))
    }

    fn into_text(self) -> String {
        match self {
            Self::Scalar(text) => text,
            Self::List(items) => format!("[{}]", items.join(", ")),
        }
    }

    fn into_words(self) -> Vec<String> {
        match self {
            Self::Scalar(text) => vec![text],
            Self::List(items) => items,
        }
    }
}

/// Hides each item that follows a key such as `password` or `user:7:password`.
fn without_passwords(mut items: Vec<String>) -> Vec<String> {
    let mut is_secret = false;
    for item in &mut items {
        let name = item.rsplit(|c: char| !c.is_alphanumeric() && !"_-".contains(c)).next();
        let is_key = name.is_some_and(is_credential);
        if is_secret {
            "***".clone_into(item);
        }
        is_secret = is_key;
    }
    items
}

/// Returns whether a connection speaks this protocol. Many others also have lines such as `GET k`,
/// so an inline command counts only if the server answers as Redis does, or if it is a login that
/// has no answer yet.
pub(super) fn is_spoken(requests: &[u8], replies: &[u8]) -> bool {
    let starts_with = |name: &str| {
        requests.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name.as_bytes()))
    };
    let is_answered = Value::read(&mut Reader::new(replies), 0).is_some();

    let first_word = requests.trim_ascii_start().split(u8::is_ascii_whitespace).next();
    let name = text::of(first_word.unwrap_or_default()).to_ascii_uppercase();
    let mut known = SESSION.iter().chain(READ_SUFFIXES).chain(WRITE_SUFFIXES);

    requests.starts_with(b"*")
        || (starts_with("AUTH ") && replies.is_empty())
        || (is_answered && known.any(|suffix| name.ends_with(suffix)))
        || replies.starts_with(b"-NOAUTH ")
}

/// Returns whether a line gives the size of an array, a bulk string or a map.
#[inline]
pub(super) fn is_size(line: &[u8]) -> bool {
    matches!(line, [b'*' | b'$' | b'%', b'0'..=b'9', ..])
}

/// Returns whether the start of some commands has the word `AUTH`, which a password follows.
#[inline]
pub(super) fn has_login(commands: &[u8]) -> bool {
    const AUTH: &[u8] = b"$4\r\nAUTH\r\n";

    commands.starts_with(b"*")
        && commands.windows(AUTH.len()).any(|window| window.eq_ignore_ascii_case(AUTH))
}

/// Reads the words of a command, which is an array or else *inline*: a line as one would type it.
fn read_command(requests: &mut Reader<'_>) -> Option<Vec<String>> {
    if requests.rest.starts_with(b"*") {
        return Some(Value::read(requests, 0)?.into_words());
    }

    let mut line = str::from_utf8(requests.until(b"\n")?).ok()?.trim();
    let mut words = Vec::new();
    while !line.is_empty() {
        let len = if line.starts_with(['"', '\'']) {
            quoted_len(line, true)
        } else {
            line.find(char::is_whitespace).unwrap_or(line.len())
        };
        words.push(line[..len].to_owned());
        line = line[len..].trim_start();
    }
    Some(without_passwords(words))
}

/// Names a script by the commands that it calls, as in `<script: GET, DEL>`.
fn summarize(script: &str) -> String {
    let mut commands = Vec::new();
    for call in script.split("call(").skip(1) {
        let mut words = call.split(|c: char| !c.is_ascii_alphabetic());
        let Some(name) = words.find(|word| !word.is_empty()) else { continue };
        let name = name.to_ascii_uppercase();
        if !commands.contains(&name) {
            commands.push(name);
        }
    }

    format!("<script: {}>", commands.join(", "))
}

/// Decides the intent of a command. An unknown one may change data, so it counts as a write.
fn classify(name: &str, words: &[String], reply: Option<&str>) -> Intent {
    let has_read_suffix = READ_SUFFIXES.iter().any(|suffix| name.ends_with(suffix));
    match name {
        _ if SESSION.contains(&name) => Intent::Session,
        "MULTI" => Intent::Begin,
        "EXEC" | "DISCARD" => Intent::End,
        // `SETRANGE` ends like a read. The others return the old value, so nil means a new key.
        "SETRANGE" | "GETSET" => Intent::Write,
        "SET" if words.iter().skip(3).any(|word| word.eq_ignore_ascii_case("GET")) => Intent::Write,
        // `ZREMRANGEBYSCORE` ends like a read, but removes items.
        _ if has_read_suffix && !name.contains("REM") => Intent::Read,
        // A pop of an empty list changes nothing. A script may write and still return nil.
        _ if reply == Some("nil") && !name.starts_with("EVAL") && name != "FCALL" => Intent::Read,
        _ => Intent::Write,
    }
}

/// Formats a command without credentials. Remembers each script that is loaded, so that its summary
/// can replace the hash in later calls.
fn describe(
    name: &str,
    mut words: Vec<String>,
    reply: Option<&str>,
    scripts: &mut Scripts,
) -> String {
    match (name, &mut words[1..], reply) {
        ("AUTH" | "HELLO" | "MIGRATE", ..) => words.truncate(1),
        ("ACL" | "CONFIG", ..) => words.truncate(3),
        ("SCRIPT", [_load, script], Some(hash)) => {
            scripts.insert(hash.to_owned(), summarize(script));
        }
        ("EVALSHA", [hash, ..], _) => {
            if let Some(summary) = scripts.get(hash) {
                hash.clone_from(summary);
            }
        }
        _ => {}
    }
    words.join(" ")
}

/// Reads push messages up to the one that repeats a command's name and its first channel.
fn read_confirmation(replies: &mut Reader<'_>, command: &[String]) -> Option<Message> {
    while replies.rest.starts_with(b">") {
        let start = replies.at;
        let Some(push) = Value::read(replies, 0) else {
            // The remains of an incomplete message must not be taken for a reply.
            replies.rest = &[];
            break;
        };

        let words = push.into_words();
        if words.iter().zip(command).take(2).all(|(word, sent)| word.eq_ignore_ascii_case(sent)) {
            return Some(Message {
                bytes: start..replies.at,
                text: Value::List(words).into_text(),
            });
        }
    }
    None
}

/// Appends the exchanges of a connection, as long as commands and replies can be paired.
pub(super) fn decode(
    mut requests: Reader<'_>,
    mut replies: Reader<'_>,
    scripts: &mut Scripts,
    exchanges: &mut Vec<Exchange>,
) -> Option<()> {
    while !requests.rest.is_empty() {
        let request_start = requests.at;
        let words = read_command(&mut requests)?;
        // An empty line gets no reply.
        let Some(name) = words.first().map(|name| name.to_ascii_uppercase()) else { continue };

        // In version 3, a subscriber gets push messages, so its other commands still pair up.
        if name.ends_with("SUBSCRIBE") && replies.rest.starts_with(b">") {
            let bytes = request_start..requests.at;
            let mut exchange =
                Exchange::new(Language::Redis, Intent::Session, bytes, words.join(" "));
            exchange.reply = read_confirmation(&mut replies, &words);
            exchanges.push(exchange);
            continue;
        }

        let starts_stream =
            name.ends_with("SUBSCRIBE") || name.ends_with("SYNC") || name == "MONITOR";
        let may_mute_replies = name == "CLIENT" && words.get(1)?.eq_ignore_ascii_case("REPLY");
        if starts_stream || may_mute_replies {
            break;
        }

        // Push messages, such as cache invalidations, answer no command.
        while replies.rest.starts_with(b">") && Value::read(&mut replies, 0).is_some() {}
        let reply_start = replies.at;
        let is_error = matches!(replies.rest, [b'-' | b'!', ..]);
        let reply = Value::read(&mut replies, 1).map(Value::into_text);

        // Two errors are routine. After `NOSCRIPT`, the client loads the script and tries again.
        // Clients also try subcommands of `CLIENT` that only newer servers have.
        let lacks_script =
            is_error && reply.as_ref().is_some_and(|text| text.starts_with("NOSCRIPT"));
        let is_failure = is_error && !lacks_script && name != "CLIENT";
        let intent =
            if lacks_script { Intent::Session } else { classify(&name, &words, reply.as_deref()) };

        let command = describe(&name, words, reply.as_deref(), scripts);
        let mut exchange =
            Exchange::new(Language::Redis, intent, request_start..requests.at, command);
        match reply {
            Some(text) if is_failure => exchange.answer(reply_start..replies.at, Err(text)),
            Some(text) => exchange.answer(reply_start..replies.at, Ok(text)),
            // The remains of an incomplete reply must not be taken for the next one.
            None => replies.rest = &[],
        }
        exchanges.push(exchange);
    }
    Some(())
}

/// Shortens each long argument of a command.
pub(super) fn shorten(mut text: &str) -> String {
    let mut words = Vec::<String>::new();
    while !text.is_empty() {
        let len =
            if text.starts_with('\'') { Some(quoted_len(text, false)) } else { text.find(' ') };
        let (word, rest) = text.split_at(len.unwrap_or(text.len()));

        let is_script = matches!(&words[..], [name] if name.eq_ignore_ascii_case("EVAL"));
        words.push(if is_script { summarize(word) } else { clip(word, MAX_VALUE) });
        text = rest.trim_start();
    }

    clip(&words.join(" "), MAX_REQUEST)
}
