//! The shell: runs one [`Node`](node::Node) as a real server on tokio, and its clients.
//!
//! [`Server`] passes events to the node and applies its effects one by one, as the simulated engine
//! does. It does all I/O through three traits, so the same shell runs on a real machine and on a
//! simulated one:
//!
//! | trait | on a real machine | |
//! |---|---|---|
//! | [`Transport`] | [`Tcp`](tcp::Tcp) | frames between machines, which may be lost silently |
//! | [`Disk`] | `Files` | a few files, with defined behavior on power loss |
//! | [`Clock`] | `SystemClock` | a monotonic clock, a wall clock, and sleeping |
//!
//! An [`Observer`] lets an engine see every effect and intervene. [`Client`] is the client side.
//! Frames and records are [`codec`] encodings; [`log`] describes the on-disk format, and [`tcp`]
//! the wire protocol. A [`roster`] keeps out nodes that have lost part of their log.
//!
//! The crate builds against tokio, or against madsim-tokio under `--cfg madsim`. Real files, system
//! clocks and signals are available only with tokio.

pub mod client;
pub mod log;
pub mod roster;
pub mod tcp;

mod backoff;
mod clock;
mod disk;
mod identity;
mod observer;
#[cfg(all(unix, not(madsim)))]
mod real;
mod server;
mod timers;
mod transport;
mod wire;

pub use backoff::Backoff;
pub use client::{Client, Outcome, Policy, Resend};
pub use clock::Clock;
pub use disk::Disk;
pub use identity::Identity;
pub use observer::{Edge, Event, Observer, Refused};
#[cfg(all(unix, not(madsim)))]
pub use real::{Files, OpenError, RosterError, RosterFile, SystemClock, random_id, terminated};
pub use server::{End, Error, Server};
pub use transport::Transport;
pub use wire::{Wire, WireOf, WireRef};
