//! Runs the campaigns of `tribunal test -- COMMAND`, and collects their results.
//!
//! A *campaign* runs one [`Subject`], a single test or the whole command, under many seeds.
//!
//! When this command is cargo's *runner*, cargo starts every test program through it. That includes
//! tests which use Tribunal themselves. Such a test *declines* to run inside another simulation,
//! and is then run *natively*, as an ordinary process.

use super::{Arguments, rerun};
use crate::exit::{self, Failure};
use crate::report::results::Results;
use crate::report::{json, junit, searched};
use crate::resolve::command::{DEADLINE, Program, Subject, cargo, notes};
use crate::terminal::print::{note, print_line};
use crate::terminal::{paste, progress};
use explorer::story::plural;
use explorer::subject::Error;
use explorer::{SeedToken, Verdict, repro};
use process_pool::test_program::{Search, Searched, Typed};
use std::num::NonZero;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use test_runner::nested::DECLINED;

/// The seed of the run that shows the output of a test that passes.
const SHOWN_SEED: &str = "0x1";

/// The campaigns of one command.
pub(super) struct Campaigns<'a> {
    flags: &'a Arguments,
    search: Search,
    results: Results,
    suite: junit::Suite,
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

impl<'a> Campaigns<'a> {
    pub(super) fn new(flags: &'a Arguments, program: &Program) -> Result<Self, Failure> {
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

        let is_runner = program.target.is_some() || cargo::is_doctest(&program.path);
        let name = match std::env::var_os("CARGO_PKG_NAME") {
            _ if !is_runner => junit::SUITE.to_owned(),
            Some(package) => format!("{}::{}", package.display(), program.name()),
            None => program.name(),
        };
        let suite = junit::Suite {
            name,
            invocation: if is_runner { cargo::invocation_id() } else { None },
            cases: Vec::new(),
        };

        Ok(Self {
            flags,
            search,
            results: Results::open(flags.json, flags.out.as_deref())?,
            suite,
            deadline: flags.deadline.unwrap_or(DEADLINE),
            stop: progress::stop_on_interrupt()?,
            shows_output: false,
            code: exit::HOLDS,
        })
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// Prints text, unless standard output is for JSON.
    pub(super) fn print(&self, text: &str) -> Result<(), Failure> {
        if self.flags.json { Ok(()) } else { print_line(text) }
    }

    /// Runs a command's only subject, prints its report, and returns the exit code.
    pub(super) fn run_only(mut self, subject: &Subject<'_>) -> Result<u8, Failure> {
        let ended = self.run(subject)?;
        self.print(&ended.text)?;
        self.finish(Vec::new())
    }

    /// Completes the files with the results, and returns the exit code.
    pub(super) fn finish(mut self, not_run: Vec<String>) -> Result<u8, Failure> {
        if !not_run.is_empty() {
            self.results.report_not_run(not_run)?;
            self.code = exit::worse(self.code, exit::UNKNOWN);
        }

        let written = self.flags.junit.as_deref().map_or(Ok(()), |path| self.suite.write(path));
        self.results.close()?;
        written?;
        Ok(self.code)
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
            Ok(searched) if has_declined(subject, &searched) => {
                self.report_without_cases(subject, run_natively(subject)?)?
            }
            Ok(searched) => self.report(subject, searched, &typed)?,
            // An unsupported flag would fail every test, so stop now. Any other error is reported
            // for this test only, and the remaining tests still run.
            Err(error @ Error::Unsupported(_)) => return Err(error.into()),
            Err(error) => self.report_without_cases(subject, Ended::of_error(subject, error))?,
        };

        self.code = exit::worse(self.code, ended.code);
        self.suite.cases.push(junit::Case {
            name: subject.title(),
            problem: (ended.code != exit::HOLDS).then(|| ended.verdict.clone()),
            output: ended.text.clone(),
            time: started.elapsed(),
        });
        Ok(ended)
    }

    /// Runs a campaign. Cases do not print their output, so if `shows_output` is set, a passing
    /// test runs once more with a single seed to show it.
    fn search(&self, subject: &Subject<'_>, search: &Search) -> Result<Searched, Error> {
        let mut test = subject.open(self.deadline);
        self.flags.hide_outputs(&mut test, &self.results, search);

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
            let mut lines = vec![case.headline_as(&subject.title())];
            lines.extend(rerun::of_case(typed, case).map(|line| format!("  rerun    {line}")));
            lines.extend(case.story.iter().cloned());
            searched.text = lines.join("\n");
            *saved = None;
        }
        Ok(searched)
    }

    /// Writes a campaign's JSON lines, and summarizes its result.
    fn report(
        &mut self,
        subject: &Subject<'_>,
        searched: Searched,
        typed: &Typed,
    ) -> Result<Ended, Failure> {
        self.results.write_line(&searched.json)?;
        if let Some((case, saved)) = &searched.failure {
            let mut line = json::failure_json(case, saved.as_deref(), None);
            let path = saved.as_ref().map(|path| paste::quote(&path.to_string_lossy()));
            line["rerun"] = rerun::of_case(typed, case).into();
            line["replay"] = path.map(|path| format!("{} replay {path}", typed.program)).into();
            self.results.write_line(&line)?;
        }

        if has_saved_case(subject, &searched)
            && let Err(failure) = notes::write(subject, Some(self.deadline))
        {
            note!("warning: `replay` may not find this command: {}", failure.message);
        }

        let code = searched::exit_code(&searched);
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

    /// Writes the JSON line of a subject that has run natively, or not at all.
    fn report_without_cases(
        &mut self,
        subject: &Subject<'_>,
        ended: Ended,
    ) -> Result<Ended, Failure> {
        let mut line = serde_json::json!({
            "version": json::JSON_VERSION, "kind": "report", "scenario": subject.name(),
            "cases": 0, "verdict": explorer::json::verdict(&ended.verdict),
        });
        if let Verdict::Unknown(why) = &ended.verdict {
            line["undecided_reason"] = why.clone().into();
        }
        self.results.write_line(&line)?;
        Ok(ended)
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

impl Ended {
    fn of_error(subject: &Subject<'_>, error: Error) -> Self {
        let Failure { code, message } = error.into();
        let verdict = Verdict::Unknown(message);
        let text = format!("{}   {verdict}", subject.title());
        Self { code, verdict, is_simulated: true, summary: "UNKNOWN".to_owned(), text }
    }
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

/// Runs a test that uses Tribunal itself, as cargo would without a runner.
fn run_natively(subject: &Subject<'_>) -> Result<Ended, Failure> {
    let program = &subject.program.path;
    let output = Command::new(program).args(&subject.arguments).output();
    let output = output.map_err(|error| Failure::io(program, &error))?;

    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let summary = |result| format!("{result} (runs its own simulations)");
    if output.status.success() {
        return Ok(Ended {
            code: exit::HOLDS,
            verdict: Verdict::Holds,
            is_simulated: false,
            summary: summary("ok"),
            text,
        });
    }

    let verdict =
        Verdict::Violated(explorer::Anomaly::new("test", "exit", output.status.to_string()));
    Ok(Ended {
        code: exit::VIOLATED,
        verdict,
        is_simulated: false,
        summary: summary("FAILED"),
        text,
    })
}
