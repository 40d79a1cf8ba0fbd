//! The arguments of `tribunal explore`.

use crate::commands::values::{duration, faults, strategy};
use crate::exit::Failure;
use crate::report::results::Results;
use crate::report::shards::{ScenarioResult, Shards};
use crate::resolve::{engines, repros};
use clap::{Args, Parser};
use explorer::{AnyScenario, Expected, Focus, SeedToken, Shard, Strategy};
use std::num::NonZero;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use world::{Faults, Mutant, Seed};

// The headings of `--help`.
const EFFORT: &str = "How much to search";
const SEED: &str = "Reproducing a seed";
const CASES: &str = "Which cases to run";
const FAILURES: &str = "Failures";
const OUTPUT: &str = "Output";

/// Search scenarios for failures; without a name, search all of them
#[derive(Args, Clone, Default)]
#[command(after_help = "Examples:\n  tribunal explore bank --seeds 100000\n  \
    tribunal explore two_phase_commit --mutant send_before_force")]
pub(crate) struct Arguments {
    /// Scenarios by name, which `tribunal list` shows; or this package's tests of services and
    /// stores, as FILE::TEST
    pub(super) scenarios: Vec<String>,
    /// How many cases to run per scenario [default: 20000, or fewer with more than ten scenarios]
    #[arg(long, allow_negative_numbers = true, value_name = "N")]
    #[arg(help_heading = EFFORT)]
    pub(super) seeds: Option<u64>,
    /// How long to search each scenario, such as 30s or 1h30m
    #[arg(long, value_name = "TIME", conflicts_with = "seeds", value_parser = duration)]
    #[arg(help_heading = EFFORT)]
    pub(super) budget: Option<Duration>,
    /// Run the case of this seed once, such as 0x29 or sweep-417
    #[arg(long, value_name = "S", conflicts_with_all = ["seeds", "budget"])]
    #[arg(help_heading = SEED)]
    pub(super) seed: Option<SeedToken>,
    /// With --seed: shrink a failure too, which runs many more cases
    #[arg(long, requires = "seed", conflicts_with = "no_shrink")]
    #[arg(help_heading = SEED)]
    pub(super) shrink: bool,
    /// Allow at most N operations per case
    #[arg(long, allow_negative_numbers = true, value_name = "N")]
    #[arg(help_heading = CASES)]
    pub(super) max_calls: Option<u16>,
    /// Allow at most N faults per case, and no random message faults on top of them
    #[arg(long, allow_negative_numbers = true, value_name = "N")]
    #[arg(help_heading = CASES)]
    pub(super) max_faults: Option<u16>,
    /// Allow only these kinds of faults, separated by commas, or `none`
    #[arg(long, value_name = "KINDS", value_parser = faults)]
    #[arg(help_heading = CASES)]
    pub(super) faults: Option<Faults>,
    /// Report any failure of a built-in known-bad protocol, not just the flaw that it is named for
    #[arg(long, help_heading = FAILURES)]
    pub(super) no_focus: bool,
    /// The engine that runs the cases; `tribunal list` shows them [default: heap]
    #[arg(long, value_name = "ENGINE", help_heading = CASES)]
    pub(super) engine: Option<String>,
    /// Test this mutant; `tribunal list SCENARIO` shows the IDs
    #[arg(long, value_name = "ID", help_heading = CASES)]
    pub(super) mutant: Option<Mutant>,
    /// Try a different set of cases: any number, decimal or 0x…
    #[arg(long, value_name = "C", help_heading = CASES)]
    pub(super) campaign: Option<Seed>,
    /// How many threads to use; the result is the same for any number
    #[arg(long, allow_negative_numbers = true, value_name = "J")]
    #[arg(help_heading = EFFORT)]
    pub(super) jobs: Option<NonZero<usize>>,
    /// How to choose cases: portfolio (random cases, and cases whose faults respond to the run),
    /// random, or sweep (bounded exhaustive search) [default: portfolio]
    #[arg(long, value_name = "S", value_parser = strategy)]
    #[arg(help_heading = CASES)]
    pub(super) strategy: Option<Strategy>,
    /// Stop each scenario at its first violation
    #[arg(long, help_heading = EFFORT)]
    pub(super) first: bool,
    /// Ignore failures with this signature, such as a known bug; with `SIGNATURE ~ TEXT`, only
    /// those whose message contains the text; can be repeated
    #[arg(long, value_name = "SIGNATURE", help_heading = FAILURES)]
    pub(super) except: Vec<String>,
    /// Run part I of N, such as 2/7, to divide a search among machines; `merge` combines their
    /// --out files
    #[arg(long, value_name = "I/N", conflicts_with_all = ["budget", "seed", "report", "junit"])]
    #[arg(help_heading = EFFORT)]
    pub(super) shard: Option<Shard>,
    /// The shards' results. If set, `merge` is running, and no case is run.
    #[arg(skip)]
    pub(super) shard_results: Option<Arc<Shards<ScenarioResult>>>,
    #[command(flatten)]
    pub(super) output: Output,
}

/// The output options, which `explore` and `merge` share.
#[derive(Args, Clone, Default)]
pub(crate) struct Output {
    /// Do not shrink failing cases
    #[arg(long, help_heading = FAILURES)]
    pub(crate) no_shrink: bool,
    /// Print JSON lines instead of tables and traces
    #[arg(long, help_heading = OUTPUT)]
    pub(crate) json: bool,
    /// Write the JSON lines to a file too
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    pub(crate) out: Option<PathBuf>,
    /// Write the results as JUnit XML too
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    pub(crate) junit: Option<PathBuf>,
    /// Write an HTML report into this directory, with a page for each failure
    #[arg(long, value_name = "DIR", help_heading = OUTPUT)]
    pub(crate) report: Option<PathBuf>,
    /// Where to save failing cases [default: tests/repros; target/tribunal/repros in CI, with
    /// --mutant or an unshrunk --seed, and for the expected failures of a search of all scenarios]
    #[arg(long, value_name = "DIR", help_heading = FAILURES)]
    pub(crate) repros: Option<PathBuf>,
}

impl Output {
    /// See [`Results::during`].
    pub(super) fn during(
        &self,
        work: impl FnOnce(&mut Results) -> Result<u8, Failure>,
    ) -> Result<u8, Failure> {
        Results::during(self.json, self.out.as_deref(), self.junit.as_deref(), work)
    }
}

/// Parses the arguments that a shard recorded in its result file.
#[derive(Parser)]
#[command(no_binary_name = true)]
pub(super) struct RecordedArguments {
    #[command(flatten)]
    pub(super) arguments: Arguments,
}

impl Arguments {
    /// Returns whether the user has named scenarios. Otherwise all are searched.
    pub(super) fn names_scenarios(&self) -> bool {
        !self.scenarios.is_empty()
    }

    /// Returns the directory for a scenario's saved cases. By default, only cases that are worth
    /// committing go to the source tree.
    pub(super) fn repro_root(&self, scenario: &dyn AnyScenario) -> PathBuf {
        // A search of all scenarios may run in any project. The expected failure of a known-bad
        // protocol does not belong in that project's source tree.
        let is_routine =
            self.scenarios.is_empty() && scenario.shape().expected == Expected::Violated;
        // An unshrunk case would keep a smaller case of the same failure from being saved.
        let is_unshrunk = self.seed.is_some() && !self.shrink;

        let is_temporary = is_routine || is_unshrunk || self.mutant.is_some();
        match (&self.output.repros, is_temporary) {
            (None, true) => PathBuf::from(repros::TEMPORARY),
            (chosen, _) => repros::root(chosen.as_deref()),
        }
    }

    /// Returns the scenario's *focus*, which limits the search of a known-bad protocol to the flaw
    /// that it is named for. Returns `None` if a flag selects other cases or failures.
    pub(super) fn focus(&self, scenario: &dyn AnyScenario) -> Option<Focus> {
        let is_lifted = self.no_focus
            || self.faults.is_some()
            || self.max_faults.or(self.max_calls).is_some()
            || matches!(self.seed, Some(SeedToken::Swept { .. }))
            || self.mutant.is_some()
            || !self.except.is_empty()
            || self.strategy == Some(Strategy::Sweep)
            || self.engine.as_deref().is_some_and(engines::is_non_heap);
        if is_lifted { None } else { scenario.erased().focus() }
    }

    /// Returns the arguments that affect the result, as command-line words.
    pub(super) fn to_words(&self) -> Vec<String> {
        let mut words = self.scenarios.clone();
        let mut push = |flag: &str, value: Option<String>| {
            if let Some(value) = value {
                words.extend([flag.to_owned(), value]);
            }
        };
        push("--seeds", self.seeds.map(|seeds| seeds.to_string()));
        push("--campaign", self.campaign.map(|campaign| campaign.to_string()));
        push("--strategy", self.strategy.map(|strategy| strategy.name().to_owned()));
        push("--faults", self.faults.map(|kinds| kinds.list(",")));
        push("--max-faults", self.max_faults.map(|most| most.to_string()));
        push("--max-calls", self.max_calls.map(|most| most.to_string()));
        push("--mutant", self.mutant.as_ref().map(ToString::to_string));
        push("--engine", self.engine.clone());
        for known in &self.except {
            push("--except", Some(known.clone()));
        }

        words.extend(self.first.then(|| "--first".to_owned()));
        words.extend(self.no_focus.then(|| "--no-focus".to_owned()));
        words
    }
}
