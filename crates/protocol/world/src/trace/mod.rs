//! The records of a run: its digest (a hash of its events), the events themselves, its outline (a
//! summary for search strategies), and the history of the clients' operations.

mod digest;
mod event;
mod log;
mod outline;
mod recorder;
mod tag;
mod text;

pub use digest::Digest;
pub use event::{EventKind, Trace, TraceEvent};
pub use log::queue_log;
pub(crate) use log::take_logs;
pub use outline::{Acted, Handled, Observed, Outline, Sent};
pub use recorder::{Recorder, last_asked};
pub use tag::{ChangedPath, Tag, without_attachments};
pub(crate) use text::debug;
pub use text::{describe_end, texts, told_of};
