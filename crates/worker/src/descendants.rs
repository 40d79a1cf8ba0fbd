//! Lets a command wait for all processes that its tests have started.
//!
//! A test ends by killing its workers, whose own children follow a moment later. Those orphans
//! would go to PID 1. Then `time` would not count their CPU time, and a container without an init
//! would keep them as zombies.

use std::sync::atomic::{AtomicBool, Ordering};

/// Whether this process is within [`waiting_for_them`].
static WILL_WAIT: AtomicBool = AtomicBool::new(false);

/// Runs a command line's work, and then waits for the processes of its tests. The work must leave
/// no child that it means to wait for later.
pub fn waiting_for_them<T>(work: impl FnOnce() -> T) -> T {
    WILL_WAIT.store(true, Ordering::Relaxed);
    #[cfg(target_os = "linux")]
    let inherited = linux::children().unwrap_or_default();

    let result = work();

    #[cfg(target_os = "linux")]
    linux::reap(&inherited);
    result
}

/// Makes this process the parent of its descendants' orphans, if it is going to wait for them.
/// Other commands, such as `serve`, may run for days, and must not collect zombies meanwhile.
pub(crate) fn adopt() {
    if WILL_WAIT.load(Ordering::Relaxed) {
        #[cfg(target_os = "linux")]
        linux::adopt();
    }
}

#[cfg(target_os = "linux")]
mod linux {
    use rustix::process::{WaitOptions, child_subreaper, getpid, set_child_subreaper, wait};
    use std::collections::BTreeSet;
    use std::time::Duration;

    const POLL_INTERVAL: Duration = Duration::from_millis(2);
    /// The most polls in a row at which no process ends. A build may have started a daemon.
    const MAX_IDLE_POLLS: u32 = 1000;

    pub(super) fn adopt() {
        let _unsupported = set_child_subreaper(Some(getpid()));
    }

    /// Returns the ids of the main thread's children, which include all orphans.
    pub(super) fn children() -> Option<BTreeSet<String>> {
        let list =
            std::fs::read_to_string(format!("/proc/self/task/{}/children", std::process::id()));
        Some(list.ok()?.split_whitespace().map(str::to_owned).collect())
    }

    /// Waits for all children but the `inherited` ones, such as the `tee` of `> >(tee log)`.
    pub(super) fn reap(inherited: &BTreeSet<String>) {
        if !matches!(child_subreaper(), Ok(Some(_))) {
            return;
        }

        let mut idle_polls = 0;
        while idle_polls < MAX_IDLE_POLLS {
            match wait(WaitOptions::NOHANG) {
                Ok(Some(_)) => idle_polls = 0,
                Ok(None)
                    if children()
                        .is_some_and(|left| !left.is_empty() && left.is_subset(inherited)) =>
                {
                    return;
                }
                Ok(None) => {
                    idle_polls += 1;
                    std::thread::sleep(POLL_INTERVAL);
                }
                Err(_no_children) => return,
            }
        }
    }
}
