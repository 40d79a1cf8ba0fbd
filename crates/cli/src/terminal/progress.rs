//! Shows progress during a search or shrinking: a bar on a terminal, and otherwise a line every
//! 10 s. A failure is saved and printed as soon as it is found.

use crate::exit::Failure;
use crate::terminal::print::note;
use explorer::abandon::GRACE_PERIOD;
use explorer::subject::{save_findings, ticking};
use explorer::trace::size;
use explorer::{Drafts, Effort, Progress};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::io::IsTerminal as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// How often progress is polled.
pub(crate) const TICK: Duration = Duration::from_millis(50);
/// Ticks before the bar appears, so that short runs show none.
const BAR_DELAY: u64 = 4;
/// Ticks to wait before announcing failures as they are found. A search that ends sooner reports
/// them only at its end.
const ANNOUNCE_DELAY: u64 = 20;
/// Ticks between progress lines when standard error is not a terminal.
const LINE_INTERVAL: u64 = 200;

/// Signals within this interval count as one, because the `timeout` command signals the process and
/// then its whole group.
const SIGNAL_DEBOUNCE: Duration = Duration::from_millis(500);

/// The time of the first Ctrl-C or SIGTERM.
static INTERRUPTED_AT: OnceLock<Instant> = OnceLock::new();

/// Returns a flag that the first Ctrl-C sets, so that the work can stop and report its results. A
/// second Ctrl-C exits the process.
#[expect(clippy::disallowed_methods, reason = "signals arrive in real time")]
pub(crate) fn stop_on_interrupt() -> Result<Arc<AtomicBool>, Failure> {
    let stop = Arc::new(AtomicBool::new(false));
    let seen = Arc::clone(&stop);
    ctrlc::set_handler(move || {
        seen.store(true, Ordering::Relaxed);
        if INTERRUPTED_AT.get_or_init(Instant::now).elapsed() > SIGNAL_DEBOUNCE {
            process_pool::descendants::kill_and_exit(130);
        }
    })
    .map_err(|error| Failure::internal(format!("cannot handle Ctrl-C: {error}")))?;
    Ok(stop)
}

/// Returns a callback that prints cargo's progress, under a heading that says what is being built.
pub(crate) fn build_logger(what: &str) -> impl FnMut(&str) + Send {
    let mut heading = Some(format!("building {what}"));
    move |line| {
        heading.take().into_iter().for_each(|heading| note!("{heading}"));
        note!("{line}");
    }
}

/// Shows the progress of `run`, a search of `seeds` cases. With `drafts`, each failure is saved
/// as soon as it is found.
pub(crate) fn track_search<T>(
    name: &str,
    seeds: u64,
    stop: &AtomicBool,
    drafts: Option<&Drafts>,
    run: impl FnOnce(&Progress) -> T,
) -> T {
    let progress = Progress::default();
    let template = "{prefix:<40} {wide_bar} {pos} cases, {per_sec}, {msg}";
    let bar = bar(Some(seeds), template, name);
    let mut announced = 0;
    let on_tick = |ticks: u64| {
        if stop.load(Ordering::Relaxed) {
            progress.stop.store(true, Ordering::Relaxed);
        }
        if let Some(drafts) = drafts.filter(|_| ticks > ANNOUNCE_DELAY) {
            for message in save_findings(&progress, drafts, &mut announced) {
                bar.suspend(|| note!("{name}: {message}"));
            }
        }
        let cases = progress.cases.load(Ordering::Relaxed);
        let violations = progress.violations.load(Ordering::Relaxed);
        let steps = progress.steps.load(Ordering::Relaxed);
        update(&bar, ticks, Some(cases), &format!("{violations} violations"), || {
            format!("{name}: {cases} cases, {steps} steps, {violations} violations so far")
        });
    };
    let done = ticking(TICK, on_tick, || run(&progress));
    bar.finish_and_clear();
    done
}

/// Shows the progress of shrinking. Ctrl-C stops it. After an interrupted search, it gets the
/// rest of the grace period, which is enough for most failures.
pub(crate) fn track_shrinking<T>(
    name: &str,
    stop: &AtomicBool,
    effort: &Effort,
    work: impl FnOnce() -> T,
) -> T {
    let bar = bar(None, "{prefix:<40} {spinner} shrinking: {msg}", name);
    let interrupted = stop.load(Ordering::Relaxed);
    let is_overdue = || INTERRUPTED_AT.get().is_some_and(|at| at.elapsed() > GRACE_PERIOD);
    let on_tick = |ticks: u64| {
        if !interrupted && stop.load(Ordering::Relaxed) || is_overdue() {
            effort.stop.store(true, Ordering::Relaxed);
        }
        let runs = effort.runs.load(Ordering::Relaxed);
        let calls = effort.calls.load(Ordering::Relaxed) as usize;
        let faults = effort.faults.load(Ordering::Relaxed) as usize;
        let so_far = match calls {
            0 => format!("{runs} runs"),
            _ => format!("{runs} runs, {} so far", size((calls, faults))),
        };
        update(&bar, ticks, None, &so_far, || format!("{name}: shrinking: {so_far}"));
    };
    let done = ticking(TICK, on_tick, work);
    bar.finish_and_clear();
    done
}

fn bar(length: Option<u64>, template: &str, name: &str) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(length, ProgressDrawTarget::stderr());
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    bar.set_prefix(name.to_owned());
    bar
}

fn update(
    bar: &ProgressBar,
    ticks: u64,
    position: Option<u64>,
    message: &str,
    line: impl FnOnce() -> String,
) {
    if !std::io::stderr().is_terminal() {
        if ticks.is_multiple_of(LINE_INTERVAL) {
            note!("{}", line());
        }
    } else if ticks > BAR_DELAY {
        bar.set_message(html_report::printable(message).into_owned());
        match position {
            Some(position) => bar.set_position(position),
            None => bar.tick(),
        }
    }
}
