//! Decides how long to watch for a crash loop after the faults have ended.
//!
//! One late exit proves nothing: a server may exit on a dead connection, restart and then work. So
//! a *watch* lets the machines run until none has exited for a quiet period, or until they have had
//! [`LIMIT`] to settle. Exits that also go on in the *controls*, the case's runs without faults,
//! are normal for the system and do not count.

use super::{Controls, LIMIT, LateExit};
use std::time::Duration;

/// The times of a watch in progress.
#[derive(Clone, Copy)]
pub(crate) struct Watch {
    /// When the machines were ready again, which is when the watch began.
    pub(crate) ready: Duration,
    /// The quiet period: how long the machines must run without an exit.
    pub(crate) well: Duration,
    pub(crate) now: Duration,
}

/// Returns `None` if the watch goes on. Otherwise returns the exits of the last quiet period, of
/// which a system that is well has none. `exits` is in the order in which they happened.
pub(crate) fn end_of_watch(
    exits: &[LateExit],
    controls: Option<&Controls>,
    Watch { ready, well, now }: Watch,
) -> Option<Vec<LateExit>> {
    if now < ready + well {
        return None;
    }

    let is_excused = |exit: &LateExit| controls.is_some_and(|controls| controls.excuse(exit));
    let counted: Vec<_> =
        exits.iter().filter(|exit| exit.at >= ready && !is_excused(exit)).collect();
    let recent: Vec<_> = counted.iter().copied().filter(|exit| now < exit.at + well).collect();
    let Some(latest) = recent.last() else { return Some(Vec::new()) };

    let is_over = if controls.is_some() {
        // A restart after 290 s may still be the last one. A restart after 300 s is too late.
        latest.at >= ready + LIMIT
    } else {
        // Only the controls can show whether repeated exits are normal, so waiting is pointless.
        // A machine that has exited just once may still settle, which saves running them.
        let exits_of = |name: &str| counted.iter().filter(|exit| exit.name == name).count();
        recent.iter().all(|exit| exits_of(&exit.name) > 1)
    };
    is_over.then(|| recent.into_iter().cloned().collect())
}
