//! Runs the searches of `tribunal test -- COMMAND`, and collects their results.
//!
//! A search runs one [`Subject`], a single test or the whole command, under many seeds.
//!
//! When this command is cargo's *runner*, cargo starts every test program through it. That includes
//! tests which use Tribunal themselves. Such a test *declines* to run inside another simulation,
//! and is then run *natively*, as an ordinary process.

use super::{Arguments, hide_outputs, rerun};
use crate::exit::{self, Failure};
use crate::report::results::Results;
use crate::resolve::command::{DEADLINE, Program, Subject, cargo, notes};
use crate::terminal::print::note;
use crate::terminal::{paste, progress};
use explorer::subject::Error;
use explorer::trace::plural;
use explorer::{SeedToken, Verdict, field, repro};
use process_pool::test_program::{Search, Searched, Typed};
use std::num::NonZero;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use test_runner::nested::DECLINED;
use test_runner::report::{self, Saved, Section, json, junit};

/// The seed of the run that shows the output of a test that passes.
const SHOWN_SEED: &str = "0x1";

/// The searches of one command.
pub(super) struct Searches<'a> {
    pub(super) flags: &'a Arguments,
    search: Search,
    pub(super) results: &'a mut Results,
    /// The real time that one case of the current subject may take.
    deadline: Duration,
    stop: Arc<AtomicBool>,
    /// Whether a test that passes runs once more, to show its output.
    pub(super) shows_output: bool,
    /// The exit code so far.
    pub(super) code: u8,
}

/// The result of one subject.
pub(super) struct Ended {
    pub(super) code: u8,
    verdict: Verdict,
    /// `false` if the subject declined the simulation and was run natively.
    pub(super) is_simulated: bool,
    /// The result in a few words.
    pub(super) summary: String,
    /// The whole report.
    pub(super) text: String,
}

impl Searches<'_> {
    /// Opens the outputs, passes the searches to `work`, and returns their exit code.
    pub(super) fn during(
        flags: &Arguments,
        program: &Program,
        work: impl FnOnce(&mut Searches<'_>) -> Result<(), Failure>,
    ) -> Result<u8, Failure> {
        test_runner::overrides::check().map_err(Failure::usage)?;
        let mut search = flags.search(&flags.file)?;
        if search.seed.is_none()
            && let Some(text) = std::env::var_os("TRIBUNAL_SEED")
        {
            let seed = text.to_string_lossy().parse::<SeedToken>();
            let seed = seed.map_err(|why| Failure::usage(format!("TRIBUNAL_SEED: {why}")))?;
            search.seed = Some(seed.to_string());
        }

        // nextest already runs a test on each core.
        if std::env::var_os("NEXTEST").is_some() && std::env::var_os("TRIBUNAL_JOBS").is_none() {
            search.jobs.get_or_insert(NonZero::<usize>::MIN);
        }

        flags.during(|results| {
            if program.target.is_some() || cargo::is_doctest(&program.path) {
                results.suite.invocation = cargo::invocation_id();
                results.suite.name = Some(match std::env::var_os("CARGO_PKG_NAME") {
                    Some(package) => format!("{}::{}", package.display(), program.name()),
                    None => program.name(),
                });
            }
            let mut searches = Searches {
                flags,
                search,
                results,
                deadline: flags.deadline.unwrap_or(DEADLINE),
                stop: progress::stop_on_interrupt()?,
                shows_output: false,
                code: exit::HOLDS,
            };
            work(&mut searches).map(|()| searches.code)
        })
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// Runs a command's only subject, prints its report, and returns the exit code.
    pub(super) fn run_only(flags: &Arguments, subject: &Subject<'_>) -> Result<u8, Failure> {
        Self::during(flags, subject.program, |searches| {
            let ended = searches.run(subject)?;
            searches.results.print(ended.text)
        })
    }

    /// Runs the last subject, which has all `tests` in one process. The deadline of a case is
    /// multiplied by their number.
    pub(super) fn run_together(
        &mut self,
        subject: &Subject<'_>,
        tests: usize,
    ) -> Result<Ended, Failure> {
        self.deadline = self.deadline.saturating_mul(tests.try_into().unwrap_or(u32::MAX));
        self.shows_output = false;
        self.run(subject)
    }

    /// Runs one subject, and records its result.
    #[expect(clippy::disallowed_methods, reason = "JUnit's format requires the elapsed time")]
    pub(super) fn run(&mut self, subject: &Subject<'_>) -> Result<Ended, Failure> {
        let started = Instant::now();
        let typed = rerun::typed(self.flags, subject);
        let searched = if cargo::is_doctest(&subject.program.path) {
            self.search_doctest(subject, &typed)
        } else {
            self.search(subject, &Search { typed: Some(typed.clone()), ..self.search.clone() })
        };

        let ended = match searched {
            Ok(searched) if has_declined(subject, &searched) => self.run_natively(subject)?,
            Ok(searched) => self.report(subject, searched, &typed)?,
            // An unsupported flag would fail every test, so stop now. Any other error is reported
            // for this test only, and the remaining tests still run.
            Err(error @ Error::Unsupported(_)) => return Err(error.into()),
            Err(error) => {
                let Failure { code, message } = error.into();
                let verdict = Verdict::Unknown(message);
                self.results.write_line(&json::without_cases(&subject.name(), &verdict))?;
                let text = Section::new(&subject.title(), &verdict).to_string();
                Ended { code, verdict, is_simulated: true, summary: "UNKNOWN".to_owned(), text }
            }
        };

        self.code = exit::worse(self.code, ended.code);
        self.results.suite.cases.push(junit::Case {
            name: subject.title(),
            problem: (ended.code != exit::HOLDS).then(|| ended.verdict.clone()),
            output: ended.text.clone(),
            time: started.elapsed(),
        });
        Ok(ended)
    }

    /// Runs a search. Cases do not print their output, so if `shows_output` is set, a passing
    /// test runs once more with a single seed to show it.
    fn search(&self, subject: &Subject<'_>, search: &Search) -> Result<Searched, Error> {
        let mut test = subject.open(self.deadline);
        hide_outputs(&mut test, self.results, search);

        let searched = test.search(search.clone(), &self.stop)?;
        if self.shows_output && searched.passes && search.seed.is_none() && !self.is_stopped() {
            let once = Search { seed: Some(SHOWN_SEED.to_owned()), ..search.clone() };
            let shown = test.search(once, &self.stop)?;
            if shown.verdict.is_violated() {
                return Ok(shown);
            }
        }
        Ok(searched)
    }

    /// Searches a doctest without saving any file. rustdoc gives all its programs the same name,
    /// and does not say which of them should panic, so no later run could use a saved case.
    fn search_doctest(&self, subject: &Subject<'_>, typed: &Typed) -> Result<Searched, Error> {
        let scratch = tempfile::tempdir().map_err(|error| Error::File(error.to_string()))?;
        let directory = Some(scratch.path().to_owned());
        let search = Search {
            typed: Some(Typed { target: directory.clone(), ..typed.clone() }),
            repros: directory,
            no_shrink: true,
            ..self.search.clone()
        };

        let mut searched = self.search(subject, &search)?;
        if let Some((case, saved)) = &mut searched.failure {
            let mut section = Section::of_case(&subject.title(), case);
            section.lead.extend(rerun::of_case(typed, case).map(|line| field!("rerun", "{line}")));
            searched.text = section.to_string();
            *saved = None;
        }
        Ok(searched)
    }

    /// Writes a search's JSON lines, and summarizes its result.
    fn report(
        &mut self,
        subject: &Subject<'_>,
        searched: Searched,
        typed: &Typed,
    ) -> Result<Ended, Failure> {
        self.results.write_line(&searched.json)?;
        if let Some((case, saved)) = &searched.failure {
            let saved = saved.as_ref().map(|path| path.display().to_string()).map(|path| Saved {
                replay: format!("{} replay {}", typed.program, paste::quote(&path)),
                is_known: false,
                path,
            });
            let rerun = rerun::of_case(typed, case);
            let failure = report::Failure { title: subject.title(), case, rerun, saved };
            self.results.write_line(&json::failure(&failure))?;
        }

        if has_saved_case(subject, &searched)
            && let Err(failure) = notes::write(subject, Some(self.deadline))
        {
            note!("warning: `replay` may not find this command: {}", failure.message);
        }

        let code = exit::of_test(&searched);
        let cases = searched.json["cases"].as_u64().unwrap_or_default();
        let summary = match (code, &searched.verdict) {
            (exit::HOLDS, _) => {
                let schedules = describe_plan(&searched.json["evidence"]["races"]["plan"]);
                format!("ok ({}{})", plural(cases as usize, "seed"), schedules.unwrap_or_default())
            }
            (exit::VIOLATED, Verdict::Violated(anomaly)) => {
                format!("FAILED ({})", anomaly.signature())
            }
            (exit::NONDETERMINISM, _) => "NONDETERMINISM".to_owned(),
            (_, Verdict::Unknown(why)) => {
                format!("UNKNOWN ({})", why.lines().next().unwrap_or_default())
            }
            _ => "UNKNOWN".to_owned(),
        };

        // Rust's panic hook suggests a variable that has another name here.
        let text = searched.text.replace("with `RUST_BACKTRACE=", "with `TRIBUNAL_BACKTRACE=");
        Ok(Ended { code, summary, verdict: searched.verdict, is_simulated: true, text })
    }

    /// Runs a test that uses Tribunal itself, as cargo would without a runner.
    fn run_natively(&mut self, subject: &Subject<'_>) -> Result<Ended, Failure> {
        let program = &subject.program.path;
        let output = Command::new(program).args(&subject.arguments).output();
        let output = output.map_err(|error| Failure::io(program, &error))?;

        let (verdict, result) = match output.status.success() {
            true => (Verdict::Holds, "ok"),
            false => (Verdict::violated("test", "exit", output.status.to_string()), "FAILED"),
        };
        self.results.write_line(&json::without_cases(&subject.name(), &verdict))?;
        Ok(Ended {
            code: exit::of(&verdict),
            verdict,
            is_simulated: false,
            summary: format!("{result} (runs its own simulations)"),
            text: String::from_utf8_lossy_owned([output.stdout, output.stderr].concat()),
        })
    }
}

/// Describes how many preemptions a test has searched exhaustively, or returns `None` if that is
/// zero or unknown. `plan` is `evidence.races.plan` in the test's JSON report.
fn describe_plan(plan: &serde_json::Value) -> Option<String> {
    let depth = plan["exhausted_depth"].as_u64().filter(|depth| *depth > 0)?;
    let left_out = if plan["is_partial"] == true { ", except in long loops" } else { "" };
    let most = plural(depth as usize, "preemption");
    let places =
        if plan["has_unseen_accesses"] == true { " at locks and atomic updates" } else { "" };
    Some(format!(", all schedules with up to {most}{places}{left_out}"))
}

/// Returns whether a subject has a saved case that `replay` must be able to find: a new failure, or
/// a committed case in `tests/repros`.
fn has_saved_case(subject: &Subject<'_>, searched: &Searched) -> bool {
    let committed = subject.program.directory.join("tests/repros");
    let has_failed = searched.verdict.is_violated() && !cargo::is_doctest(&subject.program.path);
    has_failed || repro::folder(&committed, &subject.name(), None).is_dir()
}

/// Returns whether a subject has declined the simulation because it uses Tribunal itself. A script
/// that only calls such a test does not count, because the rest of the script must not run
/// natively.
fn has_declined(subject: &Subject<'_>, searched: &Searched) -> bool {
    let is_rust = subject.test.is_some() && !subject.is_together()
        || cargo::is_doctest(&subject.program.path);
    is_rust && matches!(&searched.verdict, Verdict::Unknown(why) if why.contains(DECLINED))
}
