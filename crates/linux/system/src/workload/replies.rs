//! Checks the replies that a command has received, as far as their protocol has a decoder.
//!
//! `curl` and `redis-cli` exit with 0 after an error reply, so their traffic is the only sign of
//! it. The rules use only what a protocol defines, such as a status, and never an error's wording.

use explorer::output::one_line;
use service::driver::{Transcript, masked};
use std::collections::BTreeSet;
use wire::{Exchange, Stream, http};

/// The starts of the decoded errors with which HTTP and gRPC say that something does not exist.
const NOT_FOUND: [&str; 3] = ["404", "410", "NOT_FOUND"];

/// The words that precede an error reply in a problem's text.
pub(super) const REPLY: &str = "gets the reply ";

/// What the servers have answered to one command.
#[derive(Default)]
pub(super) struct Replies {
    /// The first reason why the command may not have worked.
    pub(super) problem: Option<Problem>,
    /// The methods of the gRPC calls that were still open at its end.
    pub(super) open_streams: BTreeSet<String>,
    /// The methods in `open_streams` for which the server had sent no message yet.
    pub(super) silent_streams: BTreeSet<String>,
    /// The last reply, or all bytes of the last connection if those have no decoder.
    pub(super) last: String,
    /// Whether it has read anything from a server.
    pub(super) has_any: bool,
}

/// A request without a good reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Problem {
    /// Completes a sentence about the command, as in "gets the reply 503".
    pub(super) text: String,
    /// The reply's status, if it is one of `NOT_FOUND`.
    pub(super) not_found: Option<&'static str>,
    request: String,
}

impl Problem {
    fn new(request: &str, text: impl Into<String>) -> Self {
        Self { text: text.into(), not_found: None, request: request.to_owned() }
    }

    fn error(request: &str, reply: &str) -> Self {
        let status = reply.split(' ').next();
        let not_found = NOT_FOUND.into_iter().find(|known| Some(*known) == status);
        let text = format!("{REPLY}{}", one_line(&masked(reply.trim_end())));
        Self { not_found, ..Self::new(request, text) }
    }
}

impl Replies {
    /// Checks a command's connections, oldest first. `may_be_cut` is whether a fault has begun
    /// while it ran.
    pub(super) fn of(connections: &[Transcript], may_be_cut: bool, is_read: bool) -> Self {
        let mut replies = Self::default();
        let mut problems: Vec<Problem> = Vec::new();

        for connection in connections {
            let Transcript { sent, read, .. } = connection;
            let exchanges = wire::Decoder::default().decode(sent, read);
            if !read.is_empty() {
                let decoded = exchanges.iter().rev().find_map(|exchange| exchange.reply.as_ref());
                replies.has_any = true;
                replies.last = decoded.map_or_else(
                    || String::from_utf8_lossy(read).into_owned(),
                    |reply| reply.text.clone(),
                );
            }

            for (index, exchange) in exchanges.iter().enumerate() {
                let is_last = index + 1 == exchanges.len();
                if exchange.stream.is_some() {
                    replies.open_streams.insert(exchange.object());
                }

                if exchange.stream == Some(Stream::Silent) {
                    replies.silent_streams.insert(exchange.object());
                } else if exchange.stream == Some(Stream::Answering) && !(is_read && may_be_cut) {
                    // A stream, such as the one that renews a lease, stays open for as long as its
                    // client runs. But a read may print only a part of one that a fault has cut.
                } else if let Some(problem) = check(exchange, connection, is_last, may_be_cut) {
                    problems.push(problem);
                } else {
                    // A client may retry a refused request, often on another host. This success
                    // cancels the earlier failures of the same request.
                    problems.retain(|earlier| earlier.request != exchange.request.text);
                }
            }

            // A server may refuse a request before all of it was sent.
            if exchanges.is_empty() && matches!(http::responses(sent, read)[..], [None]) {
                problems.push(Problem::new("", "gets no complete reply"));
            }
        }

        problems.extend(connections.last().and_then(check_last_response));

        // A "not found" may mean a missing key only if nothing else has gone wrong. So the first
        // problem of any other kind takes precedence.
        replies.problem = problems.into_iter().min_by_key(|problem| problem.not_found.is_some());
        replies
    }
}

/// Returns the problem of the HTTP response with which a command ends, if that is no success.
fn check_last_response(connection: &Transcript) -> Option<Problem> {
    let status = http::responses(&connection.sent, &connection.read).pop()??.status;
    match status {
        ..300 => None,
        // `curl` without `-L` exits with 0 when a follower sends it to the leader.
        300..400 => Some(Problem::new("", format!("does not follow the redirect {status}"))),
        // `check` has seen most errors, but not one that came before the end of its request.
        400.. => Some(Problem::error("", &status.to_string())),
    }
}

/// Returns the problem of one request, if it has any. `is_last` is whether it ends its connection.
fn check(
    exchange: &Exchange,
    Transcript { sent, read, .. }: &Transcript,
    is_last: bool,
    may_be_cut: bool,
) -> Option<Problem> {
    let request = &exchange.request.text;
    if exchange.intent == history::Intent::Session {
        // A request that only sets up the session may fail without affecting the operation.
        return None;
    }

    let Some(reply) = &exchange.reply else {
        // `curl --fail` does not wait for an error's body.
        return Some(match http::first_status(read).filter(|status| *status >= 400) {
            Some(status) if exchange.request.bytes.start == 0 => {
                Problem::error(request, &status.to_string())
            }
            _ => Problem::new(request, "gets no complete reply"),
        });
    };

    // A client answers a challenge for credentials with another request.
    let is_challenge = exchange.status == Some(401) && !is_last;
    if exchange.is_error && !is_challenge {
        return Some(Problem::error(request, &reply.text));
    }

    // A body without a length ends with its connection, so a fault cuts it without a sign.
    let is_unframed =
        || http::responses(sent, read).pop().flatten().is_some_and(|last| last.is_unframed);
    (is_last && may_be_cut && is_unframed())
        .then(|| Problem::new(request, "gets a reply that a fault may have cut short"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUT: &str = "PUT /k HTTP/1.1\r\nContent-Length: 1\r\n\r\n7";
    const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
    const BUSY: &str = "HTTP/1.1 503 Busy\r\nContent-Length: 0\r\n\r\n";

    fn problem(connections: &[(&str, &str)]) -> Option<Problem> {
        let transcript = |&(sent, read): &(&str, &str)| Transcript {
            stream: 1,
            sent: sent.into(),
            read: read.into(),
        };
        Replies::of(&Vec::from_iter(connections.iter().map(transcript)), true, false).problem
    }

    #[test]
    fn an_error_or_a_missing_reply_is_no_success() {
        let add = "*3\r\n$4\r\nSADD\r\n$1\r\ns\r\n$1\r\n7\r\n";
        assert_eq!(problem(&[(add, ":1\r\n")]), None);
        assert!(problem(&[(add, "-READONLY replica\r\n")]).is_some());
        assert!(problem(&[(add, "")]).is_some());

        assert_eq!(problem(&[(PUT, OK)]), None);
        assert!(problem(&[(PUT, BUSY)]).is_some());
        assert!(problem(&[(PUT, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n12")]).is_some());
        assert!(problem(&[(PUT, "HTTP/1.0 200 OK\r\n\r\n12")]).is_some());
        assert!(problem(&[(PUT, "HTTP/1.1 307 -\r\nContent-Length: 0\r\n\r\n")]).is_some());
    }

    #[test]
    fn only_the_same_request_makes_up_for_a_refused_one() {
        assert_eq!(problem(&[(PUT, BUSY), (PUT, OK)]), None);
        assert!(problem(&[(PUT, OK), (PUT, BUSY)]).is_some());
        assert!(problem(&[(PUT, BUSY), ("GET /health HTTP/1.1\r\n\r\n", OK)]).is_some());
    }

    #[test]
    fn not_found_is_recognized_without_its_body() {
        let get = "GET /k HTTP/1.1\r\n\r\n";
        let head = "HTTP/1.1 404 Not Found\r\nContent-Length: 2\r\n\r\n";
        let not_found = |read: &str| problem(&[(get, read)]).and_then(|problem| problem.not_found);

        assert_eq!(not_found(head), Some("404"));
        assert_eq!(not_found(&format!("{head}no")), Some("404"));
        assert_eq!(not_found(BUSY), None);
    }
}
