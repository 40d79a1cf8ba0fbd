//! Progress messages for slow tests. A failure is saved and printed as soon as it is found, before
//! it is shrunk.

use explorer::{Drafts, Effort, Progress};
use std::io::Write as _;
use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

/// The time before a failure is reported on its own. Most tests finish sooner.
const FIRST_REPORT: Duration = Duration::from_secs(3);
/// The time between two lines about shrinking.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Reports the progress of a test's campaign.
pub(crate) struct Watch<'a> {
    pub(crate) scenario: String,
    pub(crate) drafts: &'a Drafts,
    pub(crate) effort: &'a Effort,
}

impl Watch<'_> {
    /// Runs `work`, and reports `progress` from another thread if it is given.
    pub(crate) fn during<T>(&self, progress: Option<&Progress>, work: impl FnOnce() -> T) -> T {
        let Some(progress) = progress else { return work() };
        std::thread::scope(|scope| {
            let (_working, done) = channel::<()>();
            scope.spawn(move || {
                let mut reported = 0;
                let mut pause = FIRST_REPORT;
                // The sender is dropped when `work` returns or panics.
                while let Err(RecvTimeoutError::Timeout) = done.recv_timeout(pause) {
                    let before = reported;
                    reported = self.report_findings(progress, reported);
                    pause = if reported > 0 { REPORT_INTERVAL } else { FIRST_REPORT };
                    if before > 0 && before == reported {
                        self.print(&format!("{}: {}", self.scenario, self.status()));
                    }
                }
            });
            let done = work();
            drop(_working);
            done
        })
    }

    fn report_findings(&self, progress: &Progress, reported: usize) -> usize {
        let found = progress.found.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for finding in found.iter().skip(reported) {
            let (name, seed, anomaly) =
                (&self.scenario, self.drafts.token(finding), &finding.anomaly);
            let saved = self.drafts.save_and_describe(finding);
            self.print(&format!("{name}: seed {seed} fails: {anomaly}\n  {saved}"));
        }
        found.len()
    }

    fn status(&self) -> String {
        let runs = self.effort.runs.load(Ordering::Relaxed);
        match runs {
            0 => "still searching".to_owned(),
            _ => format!("shrinking: {runs} runs so far"),
        }
    }

    /// Writes directly to standard error, because the test harness captures `eprintln!` until the
    /// end.
    fn print(&self, line: &str) {
        let _told = writeln!(std::io::stderr(), "{}", explorer::printable(line));
    }
}
