//! The worker program in which the madsim engine runs, and its launcher. The engine itself is
//! `explorer::engines::madsim`.
//!
//! madsim needs `--cfg madsim` for a whole program, so the engine cannot run in the process that
//! searches. The program `engine-madsim` is a worker, compiled with the flag. The library is the
//! launcher: [`Madsim`] starts workers, sends them cases ([`Request`]), and detects when one hangs
//! or dies. For a user's scenarios, the worker is the user's own program, compiled again with the
//! flag.
//!
//! # What the engine tests
//!
//! Each node runs as it is deployed, in `shell::Server` with its frames, codec and write-ahead log,
//! and each client in `shell::Client`. madsim provides the executor and the node lifecycle. The
//! network, disk and clocks are Tribunal's, because madsim's are too forgiving: datagrams are never
//! duplicated or delivered to a later incarnation, partitions drop nothing in flight, and files
//! survive every power loss.
//!
//! # Differences from the heap engine
//!
//! Cases, faults, addresses, histories, checkers and repros are the same. So are the fates of
//! messages, which are drawn by the same addresses. Schedules differ: a starting node reads and
//! syncs its log, and requests wait in an inbox. A node's own random numbers differ too. So a case
//! that fails on one engine may pass on the other, unless its faults are placed at effects,
//! messages or calls.
//!
//! # Faults
//!
//! Tribunal's network supports every kind of fault. The disk faults act on bytes, not on records:
//!
//! - `power_loss` and `torn_write` discard any unsynced bytes and directory entries.
//! - `failed_sync` can also hit the sync at startup. The data is lost in the next power loss,
//!   unless the shell writes it again.
//! - `bit_rot` corrupts only bytes that the log can prove were synced, because it promises no more:
//!   see `node_runtime::log`.
//!
//! `corrupt` flips a bit of a frame, which the shell's codec must reject.
//!
//! # madsim's TCP
//!
//! [`Profile::Tcp`] also tests `node_runtime::tcp`, over madsim's streams and with madsim's time:
//! framing, reconnects, keep-alives and outboxes. It lacks the faults on single frames (`delay`,
//! `loss`, `duplicate`, `reorder`, `corrupt`), and `slow_link`, because all links are alike. A
//! `cut` blocks segments when they are sent, not when they arrive. Messages have no known origin,
//! so faults placed by one may miss. Peers notice a killed process at once, unlike on a real
//! network.
//!
//! # Checks of the shell
//!
//! A starting node must find every durable record, or the whole snapshot that was replacing them.
//! It may refuse to start only if a fault has damaged its log. The checker `log` reports anything
//! else.

mod host;
mod profile;
mod request;
#[cfg(madsim)]
pub mod worker;

pub use host::{Madsim, StartError, is_worker, program};
pub use profile::Profile;
pub use request::Request;
