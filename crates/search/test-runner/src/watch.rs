//! Progress messages for slow tests. A failure is saved and printed as soon as it is found, before
//! it is shrunk.

use explorer::subject::{save_findings, ticking};
use explorer::{Drafts, Effort, Progress};
use std::io::Write as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// How often a watcher looks at the work.
pub(crate) const TICK: Duration = Duration::from_millis(100);
/// The ticks before a failure is reported on its own. Most tests finish sooner.
const FIRST_REPORT: u64 = 30;
/// The ticks between two progress lines.
const REPORT_INTERVAL: u64 = 100;

/// What a search with a plan tells the progress lines.
#[derive(Debug, Default)]
pub struct Outlook {
    /// What it is doing in place of running cases.
    stage: Mutex<Option<String>>,
    /// The number of its cases, or 0 if that is not known.
    cases: AtomicU64,
    /// The number of cases that are running again to confirm an outage.
    reruns: Mutex<Arc<AtomicU64>>,
}

impl Outlook {
    /// Says what the search is doing, or with `None` that it runs its cases.
    pub fn set_stage(&self, stage: Option<String>) {
        *self.stage.lock().unwrap_or_else(PoisonError::into_inner) = stage;
    }

    /// Announces the number of cases, so that the time left can be estimated.
    pub fn expect(&self, cases: u64) {
        self.cases.store(cases, Ordering::Relaxed);
    }

    /// Follows the number of cases that are running again to confirm an outage.
    pub fn count_reruns(&self, reruns: Arc<AtomicU64>) {
        *self.reruns.lock().unwrap_or_else(PoisonError::into_inner) = reruns;
    }

    /// Returns the end of a progress line that explains a slow case, or an empty text.
    fn delay(&self) -> &'static str {
        match self.reruns.lock().unwrap_or_else(PoisonError::into_inner).load(Ordering::Relaxed) {
            0 => "",
            _ => " · running a case again with more time, to see whether the system recovers",
        }
    }

    fn stage(&self) -> Option<String> {
        self.stage.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Reports the progress of a test's search, and passes on a request to stop.
pub(crate) struct Watch<'a> {
    pub(crate) name: &'a str,
    /// Where failures are saved at once. `None` if the test expects one.
    pub(crate) drafts: Option<&'a Drafts>,
    pub(crate) progress: &'a Progress,
    pub(crate) effort: &'a Effort,
    pub(crate) outlook: &'a Outlook,
    /// The number of shards that divide the outlook's cases.
    pub(crate) shards: u64,
    pub(crate) stop: &'a AtomicBool,
}

impl Watch<'_> {
    /// Runs `work` under watch.
    pub(crate) fn during<T>(&self, work: impl FnOnce() -> T) -> T {
        let mut reported = 0;
        let mut search_time = Duration::ZERO;
        let on_tick = |ticks: u64| {
            if self.outlook.stage().is_none() {
                search_time += TICK;
            }

            let is_stopped = self.stop.load(Ordering::Relaxed);
            self.progress.stop.fetch_or(is_stopped, Ordering::Relaxed);
            self.effort.stop.fetch_or(is_stopped, Ordering::Relaxed);
            if let Some(drafts) = self.drafts.filter(|_| ticks >= FIRST_REPORT || is_stopped) {
                for message in save_findings(self.progress, drafts, &mut reported) {
                    print(&format!("{}: {message}", self.name));
                }
            }
            if ticks.is_multiple_of(REPORT_INTERVAL) {
                print(&format!(
                    "{}: {}{}",
                    self.name,
                    self.status(search_time),
                    self.outlook.delay()
                ));
            }
        };
        ticking(TICK, on_tick, work)
    }

    fn status(&self, search_time: Duration) -> String {
        if let Some(stage) = self.outlook.stage() {
            return stage;
        }

        let Progress { cases, violations, .. } = self.progress;
        let expected = self.outlook.cases.load(Ordering::Relaxed).div_ceil(self.shards);
        match [&self.effort.runs, cases, violations].map(|count| count.load(Ordering::Relaxed)) {
            [0, cases, violations] if (1..expected).contains(&cases) => {
                let left = time_left(search_time, cases, expected);
                format!("{cases} of {expected} cases, {violations} failed, about {left} left")
            }
            [0, cases, violations] => format!("{cases} cases, {violations} violations so far"),
            [runs, ..] if expected > 0 => {
                format!("explaining the findings, after {runs} runs to shrink one")
            }
            [runs, ..] => format!("shrinking: {runs} runs so far"),
        }
    }
}

/// Estimates how long the remaining cases will take.
fn time_left(spent: Duration, done: u64, all: u64) -> String {
    match (spent.as_secs() * (all - done)).div_ceil(done).max(1) {
        seconds @ ..100 => format!("{seconds} s"),
        seconds => format!("{} min", seconds.div_ceil(60)),
    }
}

/// Writes directly to standard error, because the test harness captures `eprintln!`.
pub fn print(text: &str) {
    let _shown = writeln!(std::io::stderr(), "{}", explorer::printable(text));
}

#[test]
fn the_time_left_follows_the_pace_so_far() {
    let left = |all| time_left(Duration::from_secs(20), 10, all);
    assert_eq!([left(40), left(400)], ["60 s", "13 min"]);
}
