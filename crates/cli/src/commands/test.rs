//! `tribunal test`: searches the system that a `tribunal.toml` describes, or tests a command.

mod command;
mod rerun;
mod searches;
pub(super) mod shards;

use super::explore::Output;
use super::values::{duration, short_fault_list, system_faults};
use crate::exit::{self, Failure};
use crate::report::results::Results;
use crate::report::shards::{ShardResult as _, Shards};
use crate::resolve::{repros, systems};
use crate::terminal::{paste, progress};
use clap::{Args, FromArgMatches as _};
use explorer::{SeedToken, Shard, Verdict};
use process_pool::test_program::{Part, Search, TestProgram, Typed};
use shards::{SystemResult, fingerprint};
use std::ffi::OsString;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;
use test_runner::report::json;
use world::{Faults, Seed};

/// Test the Compose services or the programs of a tribunal.toml, or any command
#[derive(Args)]
#[command(after_help = format!("Examples:\n  \
    tribunal test --faults crash,partition --budget 10m\n  \
    {}='tribunal test --' cargo test", crate::resolve::command::cargo::RUNNER))]
pub(crate) struct Arguments {
    /// The file, or its directory
    #[arg(default_value = systems::FILE)]
    file: PathBuf,
    /// How many cases to run [default: the file's `seeds`, or 100; 32 for a command, and the first
    /// pass for a journey]
    #[arg(long, allow_negative_numbers = true, value_name = "N")]
    seeds: Option<NonZero<u64>>,
    /// How long to search, such as 30s or 1h30m; the search then goes on after a failure
    #[arg(long, value_name = "TIME", conflicts_with = "seeds", value_parser = duration)]
    budget: Option<Duration>,
    /// Run the case of this seed once, and show the programs' output
    #[arg(long, value_name = "S", conflicts_with_all = ["seeds", "budget"])]
    seed: Option<SeedToken>,
    /// The kinds of faults instead of the file's, separated by commas, or `none`; `default`
    /// stands for those of a file that lists none
    #[arg(long, value_name = "KINDS", value_parser = system_faults)]
    faults: Option<Faults>,
    /// Ignore failures with this signature, like the file's `ignore`; with `SIGNATURE ~ TEXT`, only
    /// those whose message contains the text; can be repeated
    #[arg(long, value_name = "SIGNATURE")]
    except: Vec<String>,
    /// Try a different set of cases: any number, decimal or 0x…
    #[arg(long, value_name = "C")]
    campaign: Option<Seed>,
    /// How many cases run at once; the result is the same for any number [default: one per core]
    #[arg(long, allow_negative_numbers = true, value_name = "J")]
    jobs: Option<NonZero<usize>>,
    /// Run all cases, even after a failure, and list every finding
    #[arg(long, conflicts_with_all = ["first", "seed"])]
    keep_going: bool,
    /// Stop at the first violation, even with --budget, or if only replies differ
    #[arg(long)]
    first: bool,
    /// Do not shrink failing cases
    #[arg(long)]
    no_shrink: bool,
    /// Do not build the images of the Compose file's services first
    #[arg(long)]
    no_build: bool,
    /// Print JSON lines instead of traces
    #[arg(long)]
    json: bool,
    /// Write the JSON lines to a file too
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Write the result as JUnit XML too. As cargo's runner, all test programs add to FILE; with
    /// DIR/, each gets a file there
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Run only part I of N of the cases, for `tribunal merge`
    #[arg(long, value_name = "I/N", requires = "out")]
    #[arg(conflicts_with_all = ["budget", "seed", "junit"])]
    shard: Option<Shard>,
    /// Where to save failing cases [default: tests/repros beside the file; in CI or with --seed,
    /// target/tribunal/repros]
    #[arg(long, value_name = "DIR")]
    repros: Option<PathBuf>,
    /// The real time that one case of a command may take [default: 30s]
    #[arg(long, value_name = "TIME", requires = "command", conflicts_with = "file")]
    #[arg(value_parser = test_runner::overrides::parse_time)]
    deadline: Option<Duration>,
    /// Run each test of a Rust test program only alone, and not also together with the others
    #[arg(long, requires = "command")]
    alone: bool,
    /// Print the command's program and environment, for the `replay` that has started cargo
    #[arg(long, hide = true, requires = "command")]
    describe: bool,
    /// A command to test instead of a file: it must exit with 0 under every seed. It gets no faults
    /// unless --faults lists `pause` or `delay`
    #[arg(last = true, conflicts_with_all = ["file", "shard", "no_build"])]
    command: Vec<OsString>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<u8, Failure> {
    if let [program, rest @ ..] = &arguments.command[..] {
        return command::run(arguments, program, rest);
    }
    let part = arguments.shard.map_or(Part::Whole, Part::Shard);
    arguments.during(|results| arguments.run(part, results))
}

/// Merges the results of a test's shards, reports them, and returns the exit code.
pub(super) fn merge(shards: Shards<SystemResult>, output: &Output) -> Result<u8, Failure> {
    shards.check_complete(|own| !own.is_empty())?;
    let original = Arguments::parse(&shards.arguments)
        .map_err(|error| Failure::bad_input(format!("a shard's arguments: {error}")))?;
    if output.report.is_some() {
        return Err(Failure::usage("--report: only the search of a protocol has such a report"));
    }
    if original.file.is_file() && fingerprint(&original.file) != shards.results[0].fingerprint {
        let file = original.file.display();
        return Err(Failure::bad_input(format!("{file} has changed since the shards ran")));
    }

    // The shards' arguments say what was searched, and those of `merge` where the output goes.
    let Output { json, out, repros, no_shrink, junit, .. } = output.clone();
    let arguments = Arguments { json, out, repros, no_shrink, junit, ..original };
    let part = Part::Merge(shards.results.into_iter().map(|shard| shard.result).collect());
    arguments.during(|results| arguments.run(part, results))
}

impl Arguments {
    /// Parses the words that [`Self::shard_arguments`] returned.
    fn parse(words: &[String]) -> Result<Self, clap::Error> {
        let command = Self::augment_args(clap::Command::new("test").no_binary_name(true));
        Self::from_arg_matches(&command.try_get_matches_from(words)?)
    }

    /// See [`Results::during`].
    fn during(
        &self,
        work: impl FnOnce(&mut Results) -> Result<u8, Failure>,
    ) -> Result<u8, Failure> {
        Results::during(self.json, self.out.as_deref(), self.junit.as_deref(), work)
    }

    /// Runs a part of the search of a system, reports it, and returns the exit code.
    fn run(&self, part: Part, results: &mut Results) -> Result<u8, Failure> {
        let file = if self.file.is_dir() { &self.file.join(systems::FILE) } else { &self.file };
        let stop = progress::stop_on_interrupt()?;
        let mut searched = results.record(&file.to_string_lossy(), |results| {
            let mut test = systems::open(file)?;
            let search = Search { part, ..self.search(file)? };
            hide_outputs(&mut test, results, &search);

            test.search(search, &stop).map_err(Failure::from).or_else(|failure| {
                // The system has not started, or the user has not waited for that.
                if failure.code == exit::UNKNOWN {
                    let verdict = Verdict::Unknown(failure.message.clone());
                    results.write_line(&json::without_cases(&test.name, &verdict))?;
                }
                Err(failure)
            })
        })?;

        let is_interrupted = stop.load(Ordering::Relaxed);
        if let Some((shard, result)) = self.shard.zip(searched.shard.take()) {
            let fingerprint = fingerprint(file);
            let result = SystemResult { fingerprint, shard, is_interrupted, result };
            results.write_line(&result.to_line(&self.shard_arguments(file)))?;

            // A shard without a failure has no verdict of its own: only `merge` can tell whether
            // the cases have checked enough.
            let has_failure = searched.verdict.is_violated() || searched.is_nondeterministic;
            if !has_failure && !is_interrupted {
                results.print(format!("{}: no failure in shard {shard}", file.display()))?;
                return Ok(exit::HOLDS);
            }
        }

        results.report(&searched, Some(file))?;
        Ok(if searched.passes { exit::HOLDS } else { exit::of_test(&searched) })
    }

    /// Returns the arguments on which the result of a search depends. A shard stores them for
    /// `merge`.
    fn shard_arguments(&self, file: &Path) -> Vec<String> {
        let mut words = vec![file.display().to_string()];
        words.extend(self.seeds.map(|seeds| format!("--seeds={seeds}")));
        words.extend(self.campaign.map(|campaign| format!("--campaign={campaign}")));
        words.extend(self.faults.map(|kinds| format!("--faults={}", kinds.list(","))));
        words.extend(self.keep_going.then(|| "--keep-going".to_owned()));
        words.extend(self.first.then(|| "--first".to_owned()));
        words.extend(self.no_build.then(|| "--no-build".to_owned()));
        words.extend(self.except.iter().map(|known| format!("--except={known}")));
        words
    }

    /// Converts the flags to a search of all cases. The caller narrows it for a shard.
    fn search(&self, file: &Path) -> Result<Search, Failure> {
        // The start of the commands that a report suggests.
        let mut arguments = "test".to_owned();
        if file != Path::new(systems::FILE) {
            arguments += &format!(" {}", paste::quote(&file.to_string_lossy()));
        }
        if let Some(kinds) = self.faults {
            arguments += &format!(" --faults {}", short_fault_list(kinds));
        }
        let directory = file.parent().unwrap_or(file).to_owned();
        let typed = Typed { program: paste::line(&[]), arguments, directory, ..Typed::default() };

        Ok(Search {
            seeds: self.seeds.map(u64::from),
            time: self.budget,
            seed: self.seed.map(|seed| seed.to_string()),
            campaign: self.campaign.map(|campaign| campaign.0),
            jobs: self.jobs,
            first: self.first,
            keep_going: self.keep_going,
            no_shrink: self.no_shrink,
            no_build: self.no_build,
            repros: self.repros.as_deref().map(repros::for_test).transpose()?,
            faults: self.faults,
            except: self.except.clone(),
            rerun: None,
            part: Part::Whole,
            typed: Some(typed),
        })
    }
}

/// Hides the files that this command writes from the code under test.
fn hide_outputs(test: &mut TestProgram, results: &Results, search: &Search) {
    test.outputs.extend(results.outputs(search.repros.as_deref()));
    if let Some(root) = &search.repros {
        // Hide only this test's subdirectory, because `root` may be the project itself, which must
        // stay visible.
        test.outputs.push(explorer::repro::folder(root, &test.name, None));
    }
    test.outputs.extend(results.junit_output());
}
