//! Progress messages for slow tests. A failure is saved and printed as soon as it is found, before
//! it is shrunk.

use explorer::{Drafts, Effort, Progress};
use std::io::Write as _;
use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

/// How long a failure waits before it is told by itself: most trials are over before.
const PATIENCE: Duration = Duration::from_secs(3);
/// The time between two lines about shrinking.
const PAUSE: Duration = Duration::from_secs(10);

/// Who watches a trial.
pub(crate) struct Watch<'a> {
    pub(crate) scenario: String,
    pub(crate) drafts: &'a Drafts,
    pub(crate) effort: &'a Effort,
}

impl Watch<'_> {
    /// Watches while something is done, if there is something to watch.
    pub(crate) fn during<T>(&self, progress: Option<&Progress>, work: impl FnOnce() -> T) -> T {
        let Some(progress) = progress else { return work() };
        std::thread::scope(|scope| {
            let (_working, done) = channel::<()>();
            scope.spawn(move || {
                let mut told = 0;
                let mut pause = PATIENCE;
                // It is over when the other end is dropped, also by a panic.
                while let Err(RecvTimeoutError::Timeout) = done.recv_timeout(pause) {
                    let before = told;
                    told = self.tell(progress, told);
                    pause = if told > 0 { PAUSE } else { PATIENCE };
                    if before > 0 && before == told {
                        self.say(&format!("{}: {}", self.scenario, self.so_far()));
                    }
                }
            });
            let done = work();
            drop(_working);
            done
        })
    }

    fn tell(&self, progress: &Progress, told: usize) -> usize {
        let found = progress.found.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for finding in found.iter().skip(told) {
            let (name, seed, anomaly) = (&self.scenario, finding.seed, &finding.anomaly);
            let saved = match self.drafts.save(finding) {
                Ok(path) => format!("saved {}, not shrunk yet", path.display()),
                Err(error) => error.to_string(),
            };
            self.say(&format!("{name}: seed {seed} fails: {anomaly}\n  {saved}"));
        }
        found.len()
    }

    fn so_far(&self) -> String {
        let runs = self.effort.runs.load(Ordering::Relaxed);
        match runs {
            0 => "the search goes on".to_owned(),
            _ => format!("shrinking: {runs} runs so far"),
        }
    }

    /// Says it now: what a test prints is held back until it is over.
    fn say(&self, line: &str) {
        let _told = writeln!(std::io::stderr(), "{line}");
    }
}
