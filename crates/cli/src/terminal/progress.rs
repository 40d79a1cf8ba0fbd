//! Shows progress during a campaign or shrinking: a bar on a terminal, and otherwise a line every
//! 10 s. A failure is saved and printed as soon as it is found.

use crate::exit::Failure;
use explorer::story::size;
use explorer::{Drafts, Effort, Progress};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::io::IsTerminal as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

/// How often somebody looks.
const LOOK: Duration = Duration::from_millis(50);
/// Looks before the bar is drawn: most is over before.
const DRAWN: u64 = 4;
/// Looks before a failure is worth a word by itself.
const TOLD: u64 = 20;
/// Looks between two plain lines.
const PLAIN: u64 = 200;

/// Signals this close together count as one: `timeout` signals the process and then its group.
const ONE_SIGNAL: Duration = Duration::from_millis(500);

/// Ctrl-C stops the work, which reports its results so far. A second one ends the process.
#[expect(clippy::disallowed_methods, reason = "signals arrive in real time")]
pub(crate) fn stop_on_interrupt() -> Result<Arc<AtomicBool>, Failure> {
    let stop = Arc::new(AtomicBool::new(false));
    let seen = Arc::clone(&stop);
    let mut first = None;
    ctrlc::set_handler(move || {
        seen.store(true, Ordering::Relaxed);
        if first.get_or_insert_with(Instant::now).elapsed() > ONE_SIGNAL {
            std::process::exit(130);
        }
    })
    .map_err(|error| Failure::ours(format!("cannot wait for Ctrl-C: {error}")))?;
    Ok(stop)
}

/// Returns a callback that prints cargo's progress, under a heading that says what is being built.
pub(crate) fn building(what: &str) -> impl FnMut(&str) + Send {
    let mut heading = Some(format!("building {what}"));
    move |line| {
        heading.take().into_iter().for_each(|heading| eprintln!("{heading}"));
        eprintln!("{line}");
    }
}

/// Runs a campaign of so many cases. What it finds is saved at once, where there are drafts.
pub(crate) fn campaign<T>(
    name: &str,
    seeds: u64,
    stop: &AtomicBool,
    drafts: Option<&Drafts>,
    run: impl FnOnce(&Progress) -> T,
) -> T {
    let progress = Progress::default();
    let template = "{prefix:<40} {wide_bar} {pos} cases, {per_sec}, {msg}";
    let bar = bar(Some(seeds), template, name);
    let mut told = 0;
    let look = |looks: u64| {
        if stop.load(Ordering::Relaxed) {
            progress.stop.store(true, Ordering::Relaxed);
        }
        if let Some(drafts) = drafts.filter(|_| looks > TOLD) {
            told = tell(name, &progress, drafts, told, &bar);
        }
        let cases = progress.cases.load(Ordering::Relaxed);
        let violations = progress.violations.load(Ordering::Relaxed);
        let steps = progress.steps.load(Ordering::Relaxed);
        show(&bar, looks, Some(cases), &format!("{violations} violations"), || {
            format!("{name}: {cases} cases, {steps} steps, {violations} violations so far")
        });
    };
    let done = watched(look, || run(&progress));
    bar.finish_and_clear();
    done
}

/// Saves and tells the findings behind the first `told`, and says how many there are now.
fn tell(name: &str, progress: &Progress, drafts: &Drafts, told: usize, bar: &ProgressBar) -> usize {
    let found = progress.found.lock().unwrap_or_else(PoisonError::into_inner).clone();
    for finding in found.iter().skip(told) {
        let (seed, anomaly) = (finding.seed, &finding.anomaly);
        let saved = match drafts.save(finding) {
            Ok(path) => format!("saved    {}, not shrunk yet", path.display()),
            Err(error) => format!("unsaved  {error}"),
        };
        bar.suspend(|| eprintln!("{name}: seed {seed} fails: {anomaly}\n  {saved}"));
    }
    found.len()
}

/// Lets a case be made small. Ctrl-C ends that, unless it has ended the campaign before.
pub(crate) fn shrinking<T>(
    name: &str,
    stop: &AtomicBool,
    effort: &Effort,
    work: impl FnOnce() -> T,
) -> T {
    let bar = bar(None, "{prefix:<40} {spinner} shrinking: {msg}", name);
    let interrupted = stop.load(Ordering::Relaxed);
    let look = |looks: u64| {
        if !interrupted && stop.load(Ordering::Relaxed) {
            effort.stop.store(true, Ordering::Relaxed);
        }
        let runs = effort.runs.load(Ordering::Relaxed);
        let calls = effort.calls.load(Ordering::Relaxed) as usize;
        let faults = effort.faults.load(Ordering::Relaxed) as usize;
        let so_far = match calls {
            0 => format!("{runs} runs"),
            _ => format!("{runs} runs, {} so far", size((calls, faults))),
        };
        show(&bar, looks, None, &so_far, || format!("{name}: shrinking: {so_far}"));
    };
    let done = watched(look, work);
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

fn show(
    bar: &ProgressBar,
    looks: u64,
    position: Option<u64>,
    message: &str,
    line: impl FnOnce() -> String,
) {
    if !std::io::stderr().is_terminal() {
        if looks.is_multiple_of(PLAIN) {
            eprintln!("{}", line());
        }
    } else if looks > DRAWN {
        bar.set_message(message.to_owned());
        match position {
            Some(position) => bar.set_position(position),
            None => bar.tick(),
        }
    }
}

/// Looks again and again while something is done.
pub(crate) fn watched<T>(mut look: impl FnMut(u64) + Send, work: impl FnOnce() -> T) -> T {
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for looks in 1.. {
                std::thread::sleep(LOOK);
                if done.load(Ordering::Relaxed) {
                    return;
                }
                look(looks);
            }
        });
        let _done = Done(&done);
        work()
    })
}

/// Ends the watching, also when the work panics.
struct Done<'a>(&'a AtomicBool);

impl Drop for Done<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
