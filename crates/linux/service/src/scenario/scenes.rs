//! The *scene* of a journey's case: the write before which the replay of the script stops.
//!
//! A case names that write, and those that it sends. It has no positions in the script, and adapts
//! its times to the replay, so it survives new requests there.

use super::{Service, ServiceCase, timing};
use explorer::subject::SavedCase;
use std::time::Duration;

/// The time from the end of a replay that has run late to the case's first call.
const LEAD: Duration = Duration::from_secs(1);

/// Returns the name of the write whose scene a case is in.
pub fn scene_of(case: &ServiceCase) -> Option<&str> {
    case.settings.scene.as_deref()
}

/// Puts a case in the scene of the write with this name.
pub fn set_scene(case: &mut ServiceCase, write: Option<&str>) {
    case.settings.scene = write.map(str::to_owned);
}

/// Returns the name of the request of each call.
pub fn calls_of(case: &ServiceCase) -> Vec<String> {
    case.calls.iter().filter_map(|call| call.op.to().ok()).collect()
}

/// Postpones a case whose first call is overdue, because the script has become longer.
pub(crate) fn wait_for_replay(case: &mut ServiceCase, now: Duration) {
    let first_call =
        case.calls.iter().map(|call| call.at).min().filter(|_| scene_of(case).is_some());
    if let Some(late) = first_call.and_then(|at| now.checked_sub(at)) {
        postpone(case, late + LEAD);
    }
}

fn postpone(case: &mut ServiceCase, by: Duration) {
    // A case file has whole microseconds.
    let by = Duration::from_micros(by.as_micros() as u64);
    timing::postpone(case, by);
    case.end_at += by;
}

impl Service {
    /// Moves a random case to the scene of a write, whose replay is over by the time `ready`.
    pub fn move_to_scene(&self, case: &mut ServiceCase, write: &str, ready: Duration) {
        set_scene(case, Some(write));
        postpone(case, ready.saturating_sub(timing::setup_time(self)));
    }

    /// Returns a write that a saved case names, and that the journey no longer has.
    pub(crate) fn missing_write(&self, saved: &SavedCase) -> Option<String> {
        let requests = self.test.requests().filter(|requests| requests.is_journey)?;
        let case = super::parse(saved).ok()?.case;

        let mut names = calls_of(&case).into_iter().chain(scene_of(&case).map(str::to_owned));
        names.find(|name| requests.write_of(name).is_none())
    }
}
