//! `tribunal test`: searches the system that a `tribunal.toml` describes.

use super::values::{duration, fault_list, faults};
use crate::exit::{self, Failure};
use crate::report::results::Results;
use crate::report::searched;
use crate::resolve::{repros, systems};
use crate::terminal::{paste, progress};
use clap::Args;
use explorer::SeedToken;
use explorer::subject::Error;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::time::Duration;
use worker::test_program::{Search, Typed};
use world::{Faults, Seed};

/// Test a system of programs in any language, which a tribunal.toml describes
#[derive(Args)]
#[command(
    after_help = "Examples:\n  tribunal init --programs my-system && tribunal test my-system\n  \
    tribunal test --faults crash,partition --budget 10m"
)]
pub(crate) struct Arguments {
    /// The file, or its directory
    #[arg(default_value = systems::FILE)]
    file: PathBuf,
    /// How many cases to run [default: the file's `seeds`, or 100]
    #[arg(long, allow_negative_numbers = true, value_name = "N")]
    seeds: Option<NonZero<u64>>,
    /// How long to search, such as 30s or 1h30m; the search then goes on after a failure
    #[arg(long, value_name = "TIME", conflicts_with = "seeds", value_parser = duration)]
    budget: Option<Duration>,
    /// Run the case of this seed once, and show the programs' output
    #[arg(long, value_name = "S", conflicts_with_all = ["seeds", "budget"])]
    seed: Option<SeedToken>,
    /// The kinds of faults instead of the file's, separated by commas, or `none`
    #[arg(long, value_name = "KINDS", value_parser = faults)]
    faults: Option<Faults>,
    /// Ignore failures with this signature, like the file's `ignore`; with `SIGNATURE ~ TEXT`, only
    /// those whose message contains the text; can be repeated
    #[arg(long, value_name = "SIGNATURE")]
    except: Vec<String>,
    /// Try a different set of cases: any number, decimal or 0x…
    #[arg(long, value_name = "C")]
    campaign: Option<Seed>,
    /// How many cases run at once; the result is the same for any number
    #[arg(long, allow_negative_numbers = true, value_name = "J")]
    jobs: Option<NonZero<usize>>,
    /// Stop at the first violation, even with --budget
    #[arg(long)]
    first: bool,
    /// Do not shrink failing cases
    #[arg(long)]
    no_shrink: bool,
    /// Print JSON lines instead of stories
    #[arg(long)]
    json: bool,
    /// Write the JSON lines to a file too
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Where to save failing cases [default: tests/repros beside the file; in CI or with --seed,
    /// target/tribunal/repros]
    #[arg(long, value_name = "DIR")]
    repros: Option<PathBuf>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<u8, Failure> {
    let Arguments { file, json, out, .. } = arguments;
    let file = if file.is_dir() { &file.join(systems::FILE) } else { file };
    let (mut test, search) = (systems::open(file)?, arguments.search(file)?);
    let mut results = Results::open(*json, out.as_deref())?;
    test.outputs = results.outputs(search.repros.as_deref());
    // The directory for cases may be the project itself, which stays visible.
    test.outputs
        .extend(search.repros.iter().map(|it| explorer::repro::folder(it, &test.name, None)));
    let code = match test.search(search, &*progress::stop_on_interrupt()?) {
        Ok(searched) => {
            let code = searched::report(&searched, &mut results, *json, Some(file))?;
            Ok(if searched.passes { exit::HOLDS } else { code })
        }
        Err(error @ (Error::NotStarted(_) | Error::Interrupted)) => {
            results.write_line(&serde_json::json!({
                "version": explorer::json::VERSION, "kind": "report", "scenario": test.name,
                "cases": 0, "verdict": "unknown", "undecided_reason": error.to_string(),
            }))?;
            Err(error.into())
        }
        Err(error) => return Err(error.into()),
    };
    results.close().and(code)
}

impl Arguments {
    fn search(&self, file: &Path) -> Result<Search, Failure> {
        let faults: Option<Vec<_>> = self.faults.map(|kinds| kinds.iter().collect());
        let mut arguments = "test".to_owned();
        if file != Path::new(systems::FILE) {
            arguments += &format!(" {}", paste::quote(&file.to_string_lossy()));
        }
        if let Some(kinds) = self.faults {
            arguments += &format!(" --faults {}", fault_list(kinds));
        }
        let directory = file.parent().unwrap_or(file).to_owned();
        Ok(Search {
            seeds: self.seeds.map(u64::from),
            time: self.budget,
            seed: self.seed.map(|seed| seed.to_string()),
            campaign: self.campaign.map(|campaign| campaign.0),
            jobs: self.jobs,
            first: self.first,
            no_shrink: self.no_shrink,
            repros: self.repros.as_deref().map(repros::for_test).transpose()?,
            faults,
            except: self.except.clone(),
            rerun: None,
            typed: Some(Typed { program: paste::line(&[]), arguments, directory }),
        })
    }
}
