//! Waits for a signal to stop.

use std::io;
use tokio::signal::unix::{SignalKind, signal};

/// Returns a future that completes when the process receives SIGTERM or SIGINT. After this call,
/// those signals no longer terminate the process.
///
/// # Errors
///
/// Fails if the signal handlers cannot be installed.
pub fn terminated() -> io::Result<impl Future<Output = ()>> {
    let (mut term, mut int) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    Ok(async move {
        tokio::select! {
            biased;
            _ = term.recv() => {}
            _ = int.recv() => {}
        }
    })
}
