//! The faults that only services and programs have. [`FaultKind`] is exhaustive, so their kinds are
//! a type of their own, but a set of [`Faults`] can hold both.

use super::table::ServiceKind;
use super::{FaultKind, Faults};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

impl fmt::Display for ServiceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A kind of fault of either type.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum AnyKind {
    /// One that protocols can have too.
    Common(FaultKind),
    /// One that only services and programs have.
    Service(ServiceKind),
}

impl AnyKind {
    /// Returns the name that users write.
    pub fn name(self) -> &'static str {
        match self {
            Self::Common(kind) => kind.name(),
            Self::Service(kind) => kind.name(),
        }
    }
}

impl From<FaultKind> for AnyKind {
    fn from(kind: FaultKind) -> Self {
        Self::Common(kind)
    }
}

impl From<ServiceKind> for AnyKind {
    fn from(kind: ServiceKind) -> Self {
        Self::Service(kind)
    }
}

impl FromStr for AnyKind {
    type Err = ();

    fn from_str(name: &str) -> Result<Self, ()> {
        let own = ServiceKind::named(name);
        own.map(Self::Service).or_else(|| name.parse().ok().map(Self::Common)).ok_or(())
    }
}

impl fmt::Display for AnyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Parses a list such as `crash,reset`, or `none`. In it, `default` stands for these kinds.
///
/// # Errors
/// Returns the first word that names no kind.
pub fn parse_kinds(list: &str, default: Faults) -> Result<Faults, &str> {
    let mut kinds = Faults::NONE;
    for name in
        list.split(',').map(str::trim).filter(|name| !name.is_empty() && list.trim() != "none")
    {
        kinds = match name {
            "default" => kinds.and(default),
            _ => kinds.with(name.parse::<AnyKind>().map_err(|()| name)?),
        };
    }
    Ok(kinds)
}

/// The moment in a connection's life at which it breaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Phase {
    /// Its handshake has just ended.
    Accepted,
    /// It is open now. If none is, the next one breaks when it is accepted.
    Open,
    /// The end that has connected sends something, which is lost.
    Request,
    /// The other end sends something, of which only the start arrives.
    Reply {
        /// The number of bytes that arrive, modulo the reply's length.
        bytes: u32,
    },
}

/// What happens to a connection that breaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Breakage {
    /// Both ends get a reset.
    Reset,
    /// Both ends read the end of the stream, as from a proxy that closes both of its sockets.
    Close,
    /// Every later packet is dropped.
    Silence,
}

/// What happens to the lookups of a name.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LookupFault {
    /// They take this long.
    Slow(#[serde(with = "humantime_serde")] Duration),
    /// They fail with a temporary error.
    Fail,
    /// The name does not exist while its machine is down.
    Vanish,
}
