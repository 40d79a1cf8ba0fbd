//! Progress messages for slow tests. A failure is saved and printed as soon as it is found, before
//! it is shrunk.

use explorer::{Drafts, Effort, Progress};
use std::io::Write as _;
use std::sync::PoisonError;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

/// How often a watcher looks at the work.
const TICK: Duration = Duration::from_millis(100);
/// The ticks before a failure is reported on its own. Most tests finish sooner.
const FIRST_REPORT: u64 = 30;
/// The ticks between two progress lines.
const REPORT_INTERVAL: u64 = 100;

/// Runs `work`, while another thread calls `on_tick` with the number of ticks so far.
pub(crate) fn ticking<T>(mut on_tick: impl FnMut(u64) + Send, work: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        // The sender is dropped when `work` returns or panics.
        let (_working, done) = channel::<()>();
        let waits = move |_: &u64| done.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout);
        scope.spawn(move || (1..).take_while(waits).for_each(&mut on_tick));
        work()
    })
}

/// Reports the progress of a test's campaign, and passes on a request to stop.
pub(crate) struct Watch<'a> {
    pub(crate) name: &'a str,
    /// Where failures are saved at once. `None` if the test expects one.
    pub(crate) drafts: Option<&'a Drafts>,
    pub(crate) progress: &'a Progress,
    pub(crate) effort: &'a Effort,
    pub(crate) stop: &'a AtomicBool,
}

impl Watch<'_> {
    /// Runs `work` under watch.
    pub(crate) fn during<T>(&self, work: impl FnOnce() -> T) -> T {
        let mut reported = 0;
        let on_tick = |ticks: u64| {
            let is_stopped = self.stop.load(Ordering::Relaxed);
            self.progress.stop.fetch_or(is_stopped, Ordering::Relaxed);
            self.effort.stop.fetch_or(is_stopped, Ordering::Relaxed);
            if ticks >= FIRST_REPORT || is_stopped {
                reported = self.report_findings(reported);
            }
            if ticks.is_multiple_of(REPORT_INTERVAL) {
                print(&format!("{}: {}", self.name, self.status()));
            }
        };
        ticking(on_tick, work)
    }

    /// Saves and prints the findings after the first `reported`. Returns the new total.
    fn report_findings(&self, reported: usize) -> usize {
        let Some(drafts) = self.drafts else { return 0 };
        let found = self.progress.found.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for finding in found.iter().skip(reported) {
            let case = drafts.origin(finding).map_or("a case".into(), |it| format!("seed {it}"));
            let saved = drafts.save_and_describe(finding);
            print(&format!("{}: {case} fails: {}\n  {saved}", self.name, finding.anomaly));
        }
        found.len()
    }

    fn status(&self) -> String {
        let Progress { cases, violations, .. } = self.progress;
        match [&self.effort.runs, cases, violations].map(|it| it.load(Ordering::Relaxed)) {
            [0, cases, violations] => format!("{cases} cases, {violations} violations so far"),
            [runs, ..] => format!("shrinking: {runs} runs so far"),
        }
    }
}

/// Writes directly to standard error, because the test harness captures `eprintln!`.
pub(crate) fn print(text: &str) {
    let _shown = writeln!(std::io::stderr(), "{}", explorer::printable(text));
}
