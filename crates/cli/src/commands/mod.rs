//! The commands, one module each.

mod ask;
#[cfg(systems)]
mod cache;
mod check;
mod debug;
mod doctor;
mod exec;
mod explore;
mod export;
mod init;
mod keys;
mod list;
mod mark_fixed;
mod merge;
#[cfg(feature = "built-in")]
mod observe;
mod power;
mod replay;
mod serve;
mod shrink;
mod test;
mod usage;
mod values;
mod view;
mod why;

use crate::exit::{self, Failure};
use crate::resolve::scenarios::Registry;
use clap::{CommandFactory as _, Parser, Subcommand};
use std::ffi::OsString;

#[derive(Parser)]
#[command(
    name = "tribunal",
    version,
    help_template = help_template(),
    about = "Finds bugs in protocols, services, storage engines and programs by simulating faults",
    after_help = "Without a command, `tribunal` runs `explore`, which searches every scenario that \
         `tribunal list` shows.\n\n\
         Exit codes: 0 holds · 1 violated · 2 unknown or interrupted · 64 wrong command \
         line · 65 bad input file · 70 bug in Tribunal · 74 file or network error · 75 \
         nondeterminism · 130 interrupted twice"
)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    /// Print a report's details too, such as statistics and further commands
    #[arg(long, global = true, display_order = 900)]
    verbose: bool,
}

#[derive(Subcommand)]
pub(crate) enum Command {
    Explore(explore::Arguments),
    Test(test::Arguments),
    Merge(merge::Arguments),
    Replay(replay::Arguments),
    Shrink(shrink::Arguments),
    MarkFixed(mark_fixed::Arguments),
    View(view::Arguments),
    Why(why::Arguments),
    Exec(exec::Arguments),
    Debug(debug::Arguments),
    Export(export::Arguments),
    Check(check::Arguments),
    Power(power::Arguments),
    #[cfg(feature = "built-in")]
    Observe(::observe::trials::Arguments),
    List(list::Arguments),
    Init(init::Arguments),
    Doctor(doctor::Arguments),
    #[cfg(systems)]
    Cache(cache::Arguments),
    Serve(serve::Arguments),
    Ask(ask::Arguments),
    Keys(keys::Arguments),
}

/// The headings of `--help`, with their commands. Most users need only the first group.
const GROUPS: [(&str, &[&str]); 5] = [
    ("Start here", &["init", "explore", "test", "replay"]),
    ("Work on a failure", &["why", "view", "shrink", "debug", "exec", "export", "mark-fixed"]),
    ("Set up and scale a search", &["list", "doctor", "merge", "power", "cache"]),
    ("Check without simulation", &["check", "observe"]),
    ("Run a protocol as real servers", &["serve", "ask", "keys"]),
];

/// Returns the layout of `--help`. Clap itself can only list all commands under one heading.
fn help_template() -> String {
    let all = Command::augment_subcommands(clap::Command::new("tribunal"));
    let is_listed = |name| GROUPS.iter().any(|(_, names)| names.contains(&name));
    debug_assert!(all.get_subcommands().all(|command| is_listed(command.get_name())));
    let header = all.get_styles().get_header();
    let mut template = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in GROUPS {
        let mut group = clap::Command::new(heading).disable_help_subcommand(true);
        for (order, command) in
            names.iter().filter_map(|name| all.find_subcommand(name)).enumerate()
        {
            group = group.subcommand(command.clone().display_order(order));
        }
        let list = group.help_template("{subcommands}").render_help();
        template += &format!("\n{header}{heading}:{header:#}\n{}", list.ansi());
    }
    template + &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}")
}

/// Parses a command line. If there is nothing to run, prints why and returns the exit code.
pub(crate) fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Command, u8> {
    match Arguments::try_parse_from(arguments) {
        Ok(parsed) => {
            if parsed.verbose {
                explorer::verbosity::enable();
            }
            Ok(parsed.command.unwrap_or_else(|| Command::Explore(Default::default())))
        }
        Err(error) => {
            usage::print(&error, &Arguments::command());
            // `--help` and `--version` arrive as errors too.
            Err(if error.use_stderr() { exit::USAGE } else { exit::HOLDS })
        }
    }
}

impl Command {
    pub(crate) fn run(&self, registry: &Registry) -> Result<u8, Failure> {
        match self {
            Self::Explore(arguments) => explore::run(registry, arguments),
            Self::Test(arguments) => test::run(arguments),
            Self::Merge(arguments) => merge::run(registry, arguments),
            Self::Replay(arguments) => replay::run(registry, arguments),
            Self::Shrink(arguments) => shrink::run(registry, arguments),
            Self::MarkFixed(arguments) => mark_fixed::run(registry, arguments),
            Self::View(arguments) => view::run(registry, arguments),
            Self::Why(arguments) => why::run(registry, arguments),
            Self::Exec(arguments) => exec::run(arguments),
            Self::Debug(arguments) => debug::run(registry, arguments),
            Self::Export(arguments) => export::run(registry, arguments),
            Self::Check(arguments) => check::run(arguments),
            Self::Power(arguments) => power::run(registry, arguments),
            #[cfg(feature = "built-in")]
            Self::Observe(arguments) => observe::run(arguments),
            Self::List(arguments) => list::run(registry, arguments),
            Self::Init(arguments) => init::run(arguments),
            Self::Doctor(arguments) => doctor::run(arguments),
            #[cfg(systems)]
            Self::Cache(arguments) => cache::run(arguments),
            Self::Serve(arguments) => serve::run(registry, arguments),
            Self::Ask(arguments) => ask::run(registry, arguments),
            Self::Keys(arguments) => keys::run(registry, arguments),
        }
    }
}
