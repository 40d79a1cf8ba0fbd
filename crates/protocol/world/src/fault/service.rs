//! The parameters of the faults that only services and programs have: broken connections
//! ([`Phase`], [`Breakage`]) and failed name lookups ([`LookupFault`]).

use super::FaultKind;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// The moment in a connection's life at which it breaks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Phase {
    /// Right after the handshake.
    Accepted,
    /// At once, if a connection is open. Otherwise the next connection breaks when it is accepted.
    Open,
    /// When the client sends data. That data is lost.
    Request,
    /// When the server sends data. Only the first bytes arrive.
    Reply {
        /// The number of bytes that arrive, modulo the reply's length.
        bytes: u32,
    },
}

/// What happens to a connection that breaks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Breakage {
    /// Both ends get a reset.
    Reset,
    /// Both ends read the end of the stream, as from a proxy that closes both of its sockets.
    Close,
    /// Every later packet is dropped.
    Silence,
    /// The client gets an HTTP error, and then both ends read the end of the stream.
    Answer {
        /// The status of the error response.
        status: ErrorStatus,
        /// How many of the client's retries of that request get 503 without taking effect.
        repeats: u16,
        /// The longest time for which the error repeats.
        #[serde(default = "one_minute", with = "humantime_serde")]
        lasts: Duration,
        /// Whether only the machine's own calls to its dependencies get the error.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        only_dependencies: bool,
    },
}

fn one_minute() -> Duration {
    Duration::from_mins(1)
}

impl Breakage {
    /// Returns the kind of fault that causes this breakage.
    pub fn kind(self) -> FaultKind {
        match self {
            Self::Reset | Self::Close => FaultKind::Reset,
            Self::Silence => FaultKind::HalfOpen,
            Self::Answer { .. } => FaultKind::ErrorReply,
        }
    }

    /// Returns whether this breakage can happen in `phase`. An HTTP error needs a request or a
    /// reply to replace. It may replace a reply only if its status allows that the request has
    /// taken effect: 502 may, and 429 may not.
    pub fn suits(self, phase: Phase) -> bool {
        match (self, phase) {
            (Self::Answer { status, .. }, Phase::Reply { .. }) => status.may_follow_effect(),
            (Self::Answer { .. }, Phase::Accepted | Phase::Open) => false,
            _ => true,
        }
    }
}

/// An HTTP status that any service may give, whatever the request was.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(try_from = "u16", into = "u16")]
pub struct ErrorStatus(u16);

impl ErrorStatus {
    /// 429 Too Many Requests.
    pub const THROTTLED: Self = Self(429);
    /// 503 Service Unavailable, the status that clients most commonly retry.
    pub const UNAVAILABLE: Self = Self(503);
    /// Every status that a fault can give.
    pub const ALL: [Self; 5] =
        [Self::THROTTLED, Self(500), Self(502), Self::UNAVAILABLE, Self(504)];

    /// Returns whether a request with this status may still have taken effect. A proxy can send
    /// 502, 503 or 504 after the server has done the work. But callers may trust a 429, and a
    /// service may promise that a 500 has been rolled back.
    pub fn may_follow_effect(self) -> bool {
        matches!(self.0, 502..=504)
    }

    /// Returns the reason phrase of the HTTP status line.
    pub fn reason(self) -> &'static str {
        match self.0 {
            429 => "Too Many Requests",
            500 => "Internal Server Error",
            502 => "Bad Gateway",
            503 => "Service Unavailable",
            504 => "Gateway Timeout",
            other => unreachable!("{other} is not in `ErrorStatus::ALL`"),
        }
    }
}

impl TryFrom<u16> for ErrorStatus {
    type Error = &'static str;

    fn try_from(number: u16) -> Result<Self, Self::Error> {
        let known = Self::ALL.into_iter().find(|status| status.0 == number);
        known.ok_or("expected the status 429, 500, 502, 503 or 504")
    }
}

impl From<ErrorStatus> for u16 {
    fn from(status: ErrorStatus) -> Self {
        status.0
    }
}

impl fmt::Display for ErrorStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// What happens to the lookups of a name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LookupFault {
    /// Each lookup takes this long.
    Slow(#[serde(with = "humantime_serde")] Duration),
    /// Each lookup fails with a temporary error.
    Fail,
    /// The name does not exist while its machine is down.
    Vanish,
}
