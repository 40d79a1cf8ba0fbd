//! `tribunal debug`: rebuilds a package with full debug information, and runs a saved case under a
//! debugger.

use super::exec::parse_time;
use super::replay;
use crate::exit::Failure;
use crate::resolve::command::notes;
use crate::resolve::scenarios::Registry;
use crate::resolve::{cases, rebuild, repros, systems, tests};
use crate::terminal::progress;
use clap::Args;
use explorer::{invocation, trace, unclaimed};
use process_pool::build::cargo;
use process_pool::test_program::{ARGUMENT, CRASH, LineKind, Role, STOPS, Stop};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use world::parts::Tag;

/// The debuggers to look for, in order.
const DEBUGGERS: [&str; 2] = ["gdb", "lldb"];

/// Open a saved case in gdb or lldb, with local variables and no time limit
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    tribunal debug 4f1c --at 1390.1ms --machine server-2\n  \
    tribunal debug 4f1c --with raft -- -ex 'break lib.rs:42' -ex run")]
pub(crate) struct Arguments {
    /// A saved case: its path, or a prefix of its file name
    repro: String,
    /// For a service: run to the trace's lines with this time, such as 1390.1ms
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    at: Option<Duration>,
    /// Stop only at this machine's lines with that time
    #[arg(long, requires = "at")]
    machine: Option<String>,
    /// For a service: run to the line with this number in `replay --trace`
    #[arg(long, conflicts_with = "at")]
    event: Option<usize>,
    /// The debugger to start [default: gdb, or else lldb]
    #[arg(long, value_name = "PROGRAM")]
    debugger: Option<String>,
    /// Also compile this dependency for debugging; can be repeated
    #[arg(long, value_name = "PACKAGE")]
    with: Vec<String>,
    /// For a store: debug the process after this crash, or with 0 the first [default: the last]
    #[arg(long, value_name = "N")]
    crash: Option<usize>,
    /// Arguments for the debugger
    #[arg(last = true, value_name = "ARGUMENTS")]
    rest: Vec<OsString>,
}

/// Replaces this process with the debugger.
pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    let (saved, header) = cases::read(&arguments.repro)?;
    let path = saved.path;
    let name = &header.case.scenario;
    let is_test = tests::is_test_engine(header.engine.as_deref());
    if arguments.crash.is_some() && header.engine.as_deref() != Some("store") {
        return Err(Failure::usage("--crash: expected the case of a store's sweep"));
    }

    let is_program = unclaimed::is_of_system(&header) || unclaimed::is_of_command(name);
    let has_stops = arguments.at.is_some() || arguments.event.is_some();
    if has_stops && (is_program || !tests::is_service_engine(header.engine.as_deref())) {
        return Err(Failure::usage("--at and --event: expected the case of a Rust service's test"));
    }

    let absolute = path.canonicalize().map_err(|error| Failure::unreadable(&path, &error))?;
    let debugger = arguments.debugger.clone().map_or_else(find_debugger, Ok)?;
    let mut command = Command::new(&debugger);
    let is_lldb = debugger.contains("lldb");
    if is_test {
        // A user who names a line wants to get there without other stops.
        let preemptions = PreemptionStop::of(&saved.text, is_program)
            .filter(|stop| !has_stops || *stop == PreemptionStop::Stepped);
        prepare_for_simulation(&mut command, is_lldb, preemptions);
    }
    if has_stops {
        run_to_stops(&mut command, is_lldb, &find_stops(registry, arguments)?)?;
    }
    command.args(&arguments.rest).arg(if is_lldb { "--" } else { "--args" });

    match header.engine.as_deref() {
        // A protocol's case runs on the heap engine, in this program itself.
        None => {
            repros::scenario(registry, name, &path)?;
            let package = std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from);
            let package = package.ok_or_else(|| {
                Failure::usage("`debug` rebuilds this program: start it with `cargo run -- debug`")
            })?;
            command.arg(build_program(&package, &arguments.with)?);
            command.args(["replay", "--once"]).arg(absolute);
        }
        // Any other case runs in its test program.
        Some(_) if is_test => {
            let test = if unclaimed::is_of_system(&header) {
                systems::of_case(&path, name)?
            } else if unclaimed::is_of_command(name) {
                notes::find(&path, name)?.test
            } else {
                cases::test_of(&path, name, |test| debug_flags(test, &arguments.with))?
            };

            let debugged = test.command(Role::Debug);
            command.arg(debugged.get_program()).args(debugged.get_args());
            command.envs(debugged.get_envs().filter_map(|(name, value)| Some((name, value?))));
            command.envs(arguments.crash.map(|crash| (CRASH, crash.to_string())));
            command.env(ARGUMENT, absolute).current_dir(test.package.unwrap_or_default());
        }
        Some(engine) => {
            return Err(Failure::usage(format!(
                "{} runs on {engine}: `debug` works for the heap engine, services and stores",
                path.display()
            )));
        }
    }

    // This returns only if the debugger cannot start.
    Err(Failure::file(rebuild::exec(&mut command).message))
}

/// Adds the debugger's commands for a case that runs on the simulated kernel.
fn prepare_for_simulation(command: &mut Command, is_lldb: bool, stop: Option<PreemptionStop>) {
    // The simulated kernel catches system calls and breakpoints with these signals, so the debugger
    // must pass them on to the program.
    command.args(if is_lldb {
        ["-O", "process handle --stop false --notify false --pass true SIGSYS SIGILL"]
    } else {
        ["-iex", "handle SIGSYS SIGILL nostop noprint pass"]
    });

    let Some(stop) = stop else { return };
    eprintln!("note: {}", stop.note());
    if stop == PreemptionStop::Possible {
        command.args(if is_lldb {
            ["-o", "breakpoint set --name tribunal_preempts"]
        } else {
            ["-ex", "break tribunal_preempts"]
        });
    }
}

/// Replays the case as `replay` does, and prints and returns the lines that the arguments name.
fn find_stops(registry: &Registry, arguments: &Arguments) -> Result<Vec<Stop>, Failure> {
    let replay = cases::open(registry, &arguments.repro)?.replay(true)?;
    let node =
        arguments.machine.as_ref().map(|name| replay::find_machine(&replay, "--machine", name));
    let node = node.transpose()?;

    let mut stops = Vec::new();
    for (number, event) in replay::events(&replay).iter().enumerate() {
        // A trace rounds its times, so compare with the time that it shows.
        let has_time = arguments.at.is_some_and(|at| parse_time(&trace::time(event.at)) == Ok(at));
        let has_machine = node.is_none_or(|node| node == event.node.index());
        if arguments.event == Some(number) || has_time && has_machine {
            eprintln!("stop: {number:>5} {}", replay::describe(event, &replay.names));
            let kind = match event.tag {
                Some(Tag::Claim) => LineKind::Claim,
                _ if event.is_log() => LineKind::Log,
                _ => LineKind::Event(event.what),
            };
            stops.push(Stop { at: event.at, node: event.node.0, kind });
        }
    }

    if stops.is_empty() {
        let repro = &arguments.repro;
        return Err(Failure::usage(format!(
            "the trace has no such line: `replay {repro} --trace` lists them all"
        )));
    }
    Ok(stops)
}

/// Makes the debugger start the case, and stop at each of these lines.
fn run_to_stops(command: &mut Command, is_lldb: bool, stops: &[Stop]) -> Result<(), Failure> {
    let json =
        serde_json::to_string(stops).map_err(|error| Failure::internal(error.to_string()))?;
    command.env(STOPS, json).args(if is_lldb {
        ["-o", "breakpoint set --name tribunal_trace_line", "-o", "run"]
    } else {
        ["-ex", "break tribunal_trace_line", "-ex", "run"]
    });
    eprintln!("note: `bt` shows the thread that makes the line, and `continue` goes to the next");
    Ok(())
}

/// Whether the debugger can stop at the preemptions that a case lists.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum PreemptionStop {
    /// The debugger can stop, at a breakpoint in the simulated kernel.
    Possible,
    /// The debugger cannot stop, because the preempted thread is in another process.
    InProgram,
    /// The debugger cannot stop, because a preemption single-steps its thread.
    Stepped,
}

impl PreemptionStop {
    /// Classifies the preemptions in the text of a saved case. Returns `None` if there are none.
    fn of(file: &str, is_program: bool) -> Option<Self> {
        let file: toml::Table = file.parse().ok()?;
        let nodes = file.get("case")?.get("nodes")?.as_array()?.iter();
        let lists = nodes.filter_map(|node| node.get("choices")?.get("preempt")?.as_array());
        let preemptions = Vec::from_iter(lists.flatten());

        if preemptions.is_empty() {
            None
        } else if is_program {
            Some(Self::InProgram)
        } else if preemptions.iter().any(|listed| listed.get("instruction").is_some()) {
            Some(Self::Stepped)
        } else {
            Some(Self::Possible)
        }
    }

    fn note(self) -> &'static str {
        match self {
            Self::Possible => {
                "the debugger stops at each preemption of an in-process thread, in \
                 `tribunal_preempts`. Its backtrace leads to your code"
            }
            Self::InProgram => {
                "the debugger cannot stop at this case's preemptions, because programs run in \
                 other processes. `tribunal replay` names their places"
            }
            Self::Stepped => {
                "the debugger cannot follow this case's preemption, which single-steps a thread, \
                 so the case may pass here. `tribunal replay` names its place"
            }
        }
    }
}

/// Returns the first debugger that is installed.
fn find_debugger() -> Result<String, Failure> {
    let runs = |name: &str| {
        Command::new(name).arg("--version").output().is_ok_and(|output| output.status.success())
    };
    for debugger in DEBUGGERS {
        if runs(debugger) {
            // The wrapper adds Rust's pretty-printers.
            let wrapper = format!("rust-{debugger}");
            return Ok(if runs(&wrapper) { wrapper } else { debugger.to_owned() });
        }
    }
    Err(Failure::file("neither gdb nor lldb is on PATH: install one, or name it with --debugger"))
}

/// Returns the cargo flags that compile `package` and the packages in `others` without optimization
/// and with full debug information. The flags leave all other dependencies alone, so those are not
/// rebuilt.
fn debug_flags(package: &Path, others: &[String]) -> Result<Vec<String>, Failure> {
    let path = package.join("Cargo.toml");
    let manifest =
        std::fs::read_to_string(&path).map_err(|error| Failure::unreadable(&path, &error))?;
    // If the manifest is invalid, cargo will say so when it builds the package.
    let manifest: toml::Table = manifest.parse().unwrap_or_default();
    let own = manifest.get("package").and_then(|package| package.get("name")?.as_str());

    let names = own.into_iter().chain(others.iter().map(String::as_str));
    let settings = names.flat_map(|name| {
        ["opt-level=0", "debug=2", "strip=false"]
            .map(|setting| format!("--config=profile.dev.package.{name:?}.{setting}"))
    });
    Ok(settings.collect())
}

/// Builds this program again for debugging, and returns its path.
fn build_program(package: &Path, others: &[String]) -> Result<PathBuf, Failure> {
    let program = std::env::current_exe().unwrap_or_default();
    let name = program.file_stem().unwrap_or_default();
    let mut others = others.to_vec();
    if cfg!(feature = "built-in") {
        // The built-in scenarios are generic, and their code is instantiated in `registry`.
        others.extend(["protocols", "scenarios", "registry"].map(str::to_owned));
    }

    let mut command = Command::new("cargo");
    command.args(["build", "--bin"]).arg(name).args(invocation::feature_flags());
    command.args(debug_flags(package, &others)?).current_dir(package);
    let about = "this program with debug information";
    let built = cargo::run(&mut command, &mut progress::build_logger(about));
    let built = built.map_err(|error| rebuild::failure(about, &error))?;

    let executable = built.into_iter().rev().find_map(|artifact| artifact.executable);
    executable.map(PathBuf::from).ok_or_else(|| Failure::internal("cargo built no program"))
}
