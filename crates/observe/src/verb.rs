//! `tribunal observe`: runs a trial and reports the result.

use crate::arguments::Plan;
use crate::error::Error;
use crate::recorder::Tally;
use crate::run::{Observed, observe};
use crate::trials::Trial;
use crate::{Fault, Service};
use check::{FILE, HOLDS, UNKNOWN, USAGE, printable, quoted};
use clap::Parser;
use indicatif::{ProgressBar, ProgressStyle};
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// The default directory for histories.
const FOLDER: &str = "target/tribunal/observe";
/// The exit code for an internal error.
pub(crate) const OURS: u8 = 70;
/// The interval between checks for Ctrl-C.
const LOOK: Duration = Duration::from_millis(50);

/// Signals this close together count as one: `timeout` signals the process and then its group.
const ONE_SIGNAL: Duration = Duration::from_millis(500);

/// Runs a command-line program that tests your own server. It accepts the flags of
/// `tribunal observe`, without the trial name.
pub fn main<S: Service>(name: &str, service: &S) -> ExitCode {
    #[derive(Parser)]
    struct Program {
        #[command(flatten)]
        plan: Plan,
    }
    ExitCode::from(match Program::try_parse() {
        Ok(program) => told(name, None, service, &program.plan),
        Err(error) => {
            let _shown = error.print();
            if error.use_stderr() { USAGE } else { HOLDS }
        }
    })
}

fn told<S: Service>(name: &str, trial: Option<&Trial>, service: &S, plan: &Plan) -> u8 {
    let out = plan.out.clone().unwrap_or_else(|| Path::new(FOLDER).join(format!("{name}.jsonl")));
    match run(name, service, plan, out) {
        Ok(observed) => {
            let faults = plan.faults.clone().unwrap_or_else(|| service.faults());
            let idle = observed.idle(&faults);
            print!("{}", printable(&text(&observed, trial, &version(service), &idle)));
            // A pass proves nothing if the run was interrupted or a fault kind had no effect.
            let shown = idle.is_empty() && !observed.interrupted;
            if observed.said.code == HOLDS && !shown { UNKNOWN } else { observed.said.code }
        }
        Err(error) => {
            eprintln!("tribunal: {name}: {}", printable(&error.to_string()));
            match error {
                Error::Unjudged(_) => OURS,
                Error::Early => UNKNOWN,
                _ => FILE,
            }
        }
    }
}

/// Runs the trial with a progress bar. Ctrl-C ends it early and keeps the results; a second Ctrl-C
/// exits the process, which kills all servers.
#[expect(clippy::disallowed_methods, reason = "signals arrive in real time")]
fn run<S: Service>(name: &str, service: &S, plan: &Plan, out: PathBuf) -> Result<Observed, Error> {
    let asked = Arc::new(AtomicBool::new(false));
    let seen = Arc::clone(&asked);
    let mut first = None;
    ctrlc::set_handler(move || {
        seen.store(true, Ordering::Relaxed);
        if first.get_or_insert_with(Instant::now).elapsed() > ONE_SIGNAL {
            std::process::exit(130);
        }
    })
    .map_err(|error| std::io::Error::other(format!("cannot wait for Ctrl-C: {error}")))?;
    let stop = async {
        while !asked.load(Ordering::Relaxed) {
            sleep(LOOK).await;
        }
    };
    let bar = ProgressBar::new(plan.time.as_secs());
    if let Ok(style) = ProgressStyle::with_template("{prefix} {wide_bar} {msg}") {
        bar.set_style(style);
    }
    bar.set_prefix(name.to_owned());
    if !std::io::stderr().is_terminal() {
        eprintln!("{name}: {} s", plan.time.as_secs());
    }
    let observed = observe(service, plan, out, stop, |tally| {
        bar.set_position(bar.elapsed().as_secs());
        let faults: u32 = tally.faults.values().map(|(struck, _)| struck).sum();
        bar.set_message(format!("{} operations, {faults} faults", tally.operations()));
    });
    bar.finish_and_clear();
    observed
}

/// Returns the first line of the server's version output.
fn version<S: Service>(service: &S) -> String {
    let output = service.version().and_then(|mut command: Command| command.output().ok());
    let text = output.map_or_default(|output| [output.stdout, output.stderr].concat());
    String::from_utf8_lossy(&text).lines().next().unwrap_or_default().to_owned()
}

fn text(observed: &Observed, trial: Option<&Trial>, version: &str, idle: &[Fault]) -> String {
    let Observed { history, judge, said, beyond, tally, interrupted } = observed;
    let Tally { ok, failed, unknown, faults, ended } = tally;
    let mut text = said.text.clone();
    let mut line = |name: &str, value: &str| text.push_str(&format!("  {name:<8} {value}\n"));
    if let Some(trial) = trial {
        line("server", version);
        let expected = if trial.holds { "holds" } else { "violated" };
        line("manual", &format!("{} (expected: {expected})", trial.manual));
    }
    if let Some((judge, said)) = beyond {
        let shown = ["holds", "violated", "unknown"].get(usize::from(said.code));
        let shown = shown.copied().unwrap_or("unknown");
        line("more", &format!("not guaranteed: {judge}: {shown}"));
    }
    let all = tally.operations();
    line("asked", &format!("{all} operations: {ok} ok, {failed} failed, {unknown} unknown"));
    let faults = faults
        .iter()
        .map(|(kind, (struck, felt))| format!("{struck} {kind} ({felt} during an operation)"));
    line("struck", &faults.collect::<Vec<_>>().join(", "));
    for ended in ended {
        line("ended", ended);
    }
    if *interrupted {
        line("but", "the run was interrupted, so the history is partial");
    } else if let [_, ..] = idle {
        let idle: Vec<&str> = idle.iter().map(|kind| kind.name()).collect();
        line(
            "but",
            &format!("{} never overlapped an operation, and so was not tested", idle.join(", ")),
        );
    }
    let (program, history) = (program(trial), quoted(&history.to_string_lossy()));
    line("check", &format!("{program} check {history} {judge}"));
    line("view", &format!("{program} view {history} {judge}"));
    text
}

/// Returns the program to name in the suggested `check` and `view` commands. `tribunal observe`
/// passes on the name that it was invoked by, which works even if it is not installed.
fn program(trial: Option<&Trial>) -> String {
    let called = std::env::args_os().next().unwrap_or_default();
    match trial.is_some() && !Path::new(&called).ends_with("tribunal-observe") {
        true => quoted(&called.to_string_lossy()),
        false => "tribunal".to_owned(),
    }
}

/// Runs one of the named trials, and returns the exit code.
#[cfg(feature = "named")]
pub(crate) fn on<S: Service>(trial: &Trial, service: &S, plan: &Plan) -> u8 {
    told(trial.name, Some(trial), service, plan)
}
