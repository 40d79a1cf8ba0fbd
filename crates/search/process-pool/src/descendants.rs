//! Lets a command wait for all processes that its tests have started.
//!
//! A test ends by killing its workers, whose own children follow a moment later. Those orphans
//! would go to PID 1. Then `time` would not count their CPU time, and a container without an init
//! would keep them as zombies.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Within [`waiting_for_them`], the ids of the children that this process had before, such as the
/// `tee` of `> >(tee log)`. They are left alone.
static INHERITED: Mutex<Option<BTreeSet<i32>>> = Mutex::new(None);

fn inherited() -> MutexGuard<'static, Option<BTreeSet<i32>>> {
    INHERITED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs a command line's work, and then waits for the processes of its tests. The work must leave
/// no child that it means to wait for later.
pub fn waiting_for_them<T>(work: impl FnOnce() -> T) -> T {
    *inherited() = Some(os::children());
    let result = work();

    inherited().iter().for_each(os::reap);
    result
}

/// Kills the processes of the tests, waits for them, and exits. Left alone, a test would finish
/// its case, and print its report after the command has ended.
pub fn kill_and_exit(code: i32) -> ! {
    // The lock keeps the work from starting another test, or from exiting with another code.
    let locked = inherited();
    if let Some(inherited) = &*locked {
        os::kill_children(inherited);
        os::reap(inherited);
    }
    std::process::exit(code)
}

/// Makes this process the parent of its descendants' orphans, if it is going to wait for them.
/// Other commands, such as `serve`, may run for days, and must not collect zombies meanwhile.
pub(crate) fn adopt() {
    if inherited().is_some() {
        os::adopt();
    }
}

#[cfg(target_os = "linux")]
mod os {
    use rustix::process::{Pid, Signal, WaitOptions};
    use rustix::process::{child_subreaper, getpid, kill_process, set_child_subreaper, wait};
    use std::collections::BTreeSet;
    use std::time::Duration;

    const POLL_INTERVAL: Duration = Duration::from_millis(2);
    /// The most polls in a row at which no process ends. A build may have started a daemon.
    const MAX_IDLE_POLLS: u32 = 1000;

    pub(super) fn adopt() {
        let _unsupported = set_child_subreaper(Some(getpid()));
    }

    fn has_started_test() -> bool {
        matches!(child_subreaper(), Ok(Some(_)))
    }

    /// Returns the ids of this process's children, or none if the kernel does not list them.
    pub(super) fn children() -> BTreeSet<i32> {
        let mut ids = BTreeSet::new();
        for thread in std::fs::read_dir("/proc/self/task").into_iter().flatten().flatten() {
            let list = std::fs::read_to_string(thread.path().join("children")).unwrap_or_default();
            ids.extend(list.split_whitespace().flat_map(str::parse::<i32>));
        }
        ids
    }

    pub(super) fn kill_children(inherited: &BTreeSet<i32>) {
        if has_started_test() {
            for child in children().difference(inherited).copied().filter_map(Pid::from_raw) {
                let _already_dead = kill_process(child, Signal::KILL);
            }
        }
    }

    /// Waits for all children but the `inherited` ones.
    pub(super) fn reap(inherited: &BTreeSet<i32>) {
        if !has_started_test() {
            return;
        }

        let mut idle_polls = 0;
        while idle_polls < MAX_IDLE_POLLS {
            match wait(WaitOptions::NOHANG) {
                Ok(Some(_)) => idle_polls = 0,
                Ok(None) => {
                    let left = children();
                    if !left.is_empty() && left.is_subset(inherited) {
                        return;
                    }
                    idle_polls += 1;
                    std::thread::sleep(POLL_INTERVAL);
                }
                Err(_no_children) => return,
            }
        }
    }
}

/// Only Linux runs tests in a tree of processes.
#[cfg(not(target_os = "linux"))]
mod os {
    use std::collections::BTreeSet;

    pub(super) fn adopt() {}

    pub(super) fn children() -> BTreeSet<i32> {
        BTreeSet::new()
    }

    pub(super) fn kill_children(_: &BTreeSet<i32>) {}

    pub(super) fn reap(_: &BTreeSet<i32>) {}
}
