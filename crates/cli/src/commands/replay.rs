//! `tribunal replay`: runs a saved case again and prints its trace.

use crate::exit::{self, Failure};
use crate::resolve::scenarios::Registry;
use crate::resolve::{cases, repros};
use crate::terminal::print::{note, print_line};
use clap::Args;
use explorer::field;
use explorer::page::folder::{self, Folder};
use explorer::{Replay, Replayed, Verdict, repro, trace};
use std::io::IsTerminal as _;
use std::path::Path;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt as _;
use world::{EventKind, TraceEvent};

/// Run a saved case again (exit code 1: reproduces, 0: passes, 2: drifted)
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal replay 4f1c\n  \
    RUST_LOG=tribunal=debug tribunal replay tests/repros/bank/4f1c2a90.toml --until 120")]
pub(crate) struct Arguments {
    /// A saved case: its path, or a prefix of its file name
    repro: String,
    /// Print the full trace, with every event
    #[arg(long)]
    trace: bool,
    /// Print every event up to the one with this number
    #[arg(long, allow_negative_numbers = true, value_name = "EVENT")]
    until: Option<usize>,
    /// Print only this machine's output, with virtual times
    #[arg(long, value_name = "MACHINE", conflicts_with_all = ["trace", "until", "diff"])]
    log: Option<String>,
    /// Compare with another saved case, and print the first event that differs
    #[arg(long, value_name = "OTHER")]
    diff: Option<String>,
    /// Run the case exactly once; otherwise a run that differs from the saved one is repeated, to
    /// detect nondeterminism, and similar cases are tried if it passes on changed code
    #[arg(long)]
    once: bool,
    /// Use the container images that the case has recorded, not those that their names mean now
    #[arg(long)]
    pinned: bool,
    /// Do not build the images of the Compose file's services first
    #[arg(long)]
    no_build: bool,
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    let mut case = cases::open_with(registry, &arguments.repro, arguments.pinned)?;
    if !arguments.no_build && !arguments.pinned {
        cases::build_images(std::slice::from_ref(&case))?;
    }
    let replay = if arguments.once { case.replay(true)? } else { case.reproduce(false)? };
    let path = &case.saved.path;
    if let Some(machine) = &arguments.log {
        return print_log(&replay, machine);
    }
    log(&replay, arguments.until);
    if let Some(other) = &arguments.diff {
        let other = cases::open(registry, other)?.replay(false)?;
        print_line(first_difference(&replay, &other))?;
        return Ok(exit::HOLDS);
    }
    if arguments.trace || arguments.until.is_some() && !is_logging() {
        let limit = arguments.until.map_or(usize::MAX, |event| event.saturating_add(1));
        for (index, event) in events(&replay).iter().enumerate().take(limit) {
            print_line(format!("{index:>5} {}", describe(event, &replay.names)))?;
        }
    } else {
        print_line(replay.story.join("\n"))?;
    }
    print_line(field!("verdict", "{}", replay.outcome.verdict))?;
    let (digest, saved) = (repro::hex(replay.outcome.digest), &replay.expected_digest);
    print_line(match digest == *saved {
        true => field!("digest", "{digest}, as saved"),
        false => field!("digest", "{digest}, saved as {saved}: this is a different run"),
    })?;
    if replay.outcome.verdict.is_violated() {
        let again = repros::command(&["replay"], path);
        case.print_folder(|root| Folder::of_replay(&replay, path, &again, root))?;
    }
    match &replay.replayed {
        Replayed::Reproduces => print_line(field!("replay", "reproduces"))?,
        Replayed::Passes => print_line(field!("replay", "passes"))?,
        Replayed::Drifted(why) => {
            print_line(field!("replay", "drifted: {why}"))?;
            print_line(field!("refit", "{}", repros::command(&["shrink", "--refit"], path)))?;
        }
    }
    Ok(exit_code(&replay.replayed))
}

pub(super) fn events(replay: &Replay) -> &[TraceEvent] {
    world::parts::without_attachments(&replay.events)
}

/// Returns the index of the machine that `flag` names.
pub(super) fn find_machine(replay: &Replay, flag: &str, machine: &str) -> Result<usize, Failure> {
    let is_named = |name: &String| name.replace(' ', "-") == machine.replace(' ', "-");
    replay.names.iter().position(is_named).ok_or_else(|| {
        let names = replay.names.join(", ");
        Failure::usage(format!("{flag} {machine}: expected one of {names}"))
    })
}

/// Prints one machine's log, and returns the exit code.
fn print_log(replay: &Replay, machine: &str) -> Result<u8, Failure> {
    let node = find_machine(replay, "--log", machine)?;
    print_line(folder::log(&replay.events, node).trim_end())?;
    Ok(exit_code(&replay.replayed))
}

fn exit_code(replayed: &Replayed) -> u8 {
    match replayed {
        Replayed::Reproduces => exit::VIOLATED,
        Replayed::Passes => exit::HOLDS,
        Replayed::Drifted(_) => exit::UNKNOWN,
    }
}

/// Reports that a command has no failure to work on, and returns the exit code.
pub(crate) fn report_no_failure(
    replay: &Replay,
    path: &Path,
    verb: &'static str,
) -> Result<u8, Failure> {
    let holds = replay.outcome.verdict == Verdict::Holds;
    if holds {
        print_line(field!(verb, "nothing to do: the case does not fail"))?;
    }
    if let Replayed::Drifted(why) = &replay.replayed {
        print_line(field!("drifted", "{why}"))?;
        print_line(field!("refit", "{}", repros::command(&["shrink", "--refit"], path)))?;
    }
    Ok(if holds { exit::HOLDS } else { exit::UNKNOWN })
}

/// Formats an event as one line of a trace.
pub(crate) fn describe(event: &TraceEvent, names: &[String]) -> String {
    let name = |node: node::NodeId| names.get(node.index()).map_or("", String::as_str);
    let peer = match (event.peer, event.what) {
        (None, _) => String::new(),
        // For a fault, `peer` is the intended receiver of the affected message.
        (Some(peer), EventKind::Send | EventKind::Reply | EventKind::Fault) => {
            format!(" to {}", name(peer))
        }
        (Some(peer), _) => format!(" from {}", name(peer)),
    };
    format!(
        "{:>10} {:<14} {:<10} {}{peer}",
        trace::time(event.at),
        name(event.node),
        event.kind_name(),
        event.text
    )
}

fn first_difference(one: &Replay, other: &Replay) -> String {
    let pairs = events(one).iter().zip(events(other)).enumerate();
    for (index, (a, b)) in pairs {
        if (a.at, a.node, a.what, &a.text) != (b.at, b.node, b.what, &b.text) {
            let (a, b) = (describe(a, &one.names), describe(b, &other.names));
            return format!("first different event: {index}\n  - {a}\n  + {b}\n");
        }
    }
    match one.events.len().abs_diff(other.events.len()) {
        0 => "no event differs\n".to_owned(),
        more => format!("the runs match until one ends; the other has {more} more events\n"),
    }
}

/// Emits the events through `tracing`, each with its virtual time, node and incarnation. Prints
/// nothing unless `RUST_LOG` enables it.
fn log(replay: &Replay, until: Option<usize>) {
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(std::io::stderr)
        .with_ansi(use_color())
        .without_time();
    let subscriber = tracing_subscriber::registry().with(log_filter()).with(lines);
    tracing::subscriber::with_default(subscriber, || {
        let limit = until.map_or(usize::MAX, |event| event.saturating_add(1));
        // Skip the log lines of the code under test: the trace already shows them.
        for event in events(replay).iter().take(limit).filter(|event| !event.is_log()) {
            let at = trace::time(event.at);
            let node = replay.names.get(event.node.index()).map_or("", String::as_str);
            let (incarnation, what) = (event.incarnation, event.kind_name());
            let text = &event.text;
            match event.what {
                EventKind::Fault | EventKind::Heal | EventKind::Boot => {
                    tracing::warn!(target: "tribunal", %at, node, incarnation, "{what} {text}");
                }
                EventKind::Invoke | EventKind::Ok | EventKind::Fail | EventKind::Info => {
                    tracing::info!(target: "tribunal", %at, node, incarnation, "{what} {text}");
                }
                _ => tracing::debug!(target: "tribunal", %at, node, incarnation, "{what} {text}"),
            }
        }
    });
}

/// Returns whether `RUST_LOG` is set. If so, `--until` limits the log instead of printing a trace.
fn is_logging() -> bool {
    std::env::var_os("RUST_LOG").is_some()
}

/// Parses `RUST_LOG`. A malformed value is reported, and disables logging.
fn log_filter() -> Targets {
    explorer::logs::filter().inspect_err(|why| note!("{why}")).ok().flatten().unwrap_or_default()
}

/// Returns whether to color logs: on a terminal or with `CLICOLOR_FORCE`, but not with `NO_COLOR`.
#[expect(clippy::disallowed_methods, reason = "the command line may read the environment")]
fn use_color() -> bool {
    let set = |name: &str| std::env::var(name).is_ok_and(|value| !value.is_empty() && value != "0");
    let disabled = std::env::var("NO_COLOR").is_ok_and(|value| !value.is_empty());
    !disabled && (set("CLICOLOR_FORCE") || std::io::stderr().is_terminal())
}
