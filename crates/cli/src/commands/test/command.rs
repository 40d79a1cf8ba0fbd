//! `tribunal test -- COMMAND`: decides how a command runs.
//!
//! As cargo's runner, this gets every program that cargo starts, whether or not that is a test.

use super::Arguments;
use super::searches::Searches;
use crate::exit::{self, Failure};
use crate::resolve::command::libtest::{self, Test, has_any};
use crate::resolve::command::{Program, Subject, cargo};
use crate::resolve::rebuild;
use crate::terminal::print::note;
use explorer::field;
use explorer::trace::plural;
use std::ffi::{OsStr, OsString};
use std::process::Command;

/// The flags with which a test program runs no test. `cargo bench` passes the last one.
const NO_TEST: [&str; 4] = ["--list", "--help", "-h", "--bench"];
/// libtest's flags that show the output of a test that passes.
const SHOW_OUTPUT: [&str; 3] = ["--nocapture", "--no-capture", "--show-output"];
/// The status of a test program with a failed test. Cargo reports any other as an abnormal exit.
const TEST_FAILED: u8 = 101;
const TOGETHER_HINT: &str = "each of these tests passes alone. If they are not meant to share a \
    process, pass `--test-threads=1` to them, or `--alone` to the runner";

pub(super) fn run(flags: &Arguments, name: &OsStr, arguments: &[OsString]) -> Result<u8, Failure> {
    let program = &Program::find(name)?;
    if flags.describe {
        return cargo::describe(&program.path);
    }
    if program.name() == "cargo" {
        return Err(Failure::usage(format!(
            "this would simulate the compiler too. Make Tribunal cargo's runner instead:\n  \
             {}='tribunal test --' cargo test",
            cargo::RUNNER
        )));
    }

    let code = run_program(flags, program, arguments)?;
    Ok(if code == exit::VIOLATED && program.target.is_some() { TEST_FAILED } else { code })
}

fn run_program(
    flags: &Arguments,
    program: &Program,
    arguments: &[OsString],
) -> Result<u8, Failure> {
    let run_natively = || Err(rebuild::exec(Command::new(&program.path).args(arguments)));
    if cargo::is_run(program) {
        note!("tribunal: `cargo run` starts no test, so {} runs natively", program.name());
        return run_natively();
    }

    if let Some(test) = Test::of_nextest(arguments).filter(|_| program.target.is_some()) {
        return Searches::run_only(flags, &test.subject(program));
    }

    // Merged doctests contain libtest, but ignore their arguments.
    let is_libtest = !cargo::is_doctest(&program.path)
        && libtest::is_in(&program.path).map_err(|error| Failure::io(&program.path, &error))?;
    if (is_libtest || program.target.is_some()) && has_any(arguments, &NO_TEST) {
        return run_natively();
    }
    if is_libtest {
        let tests = libtest::list(program, arguments, &[])?;
        let run = |searches: &mut Searches<'_>| run_each(searches, program, arguments, &tests);
        return Searches::during(flags, program, run);
    }

    // Other arguments have other saved cases, but `cargo test -q` must run the same ones.
    let mut arguments = arguments.to_vec();
    if program.target.is_some() {
        arguments.retain(|word| word != "--quiet" && !SHOW_OUTPUT.iter().any(|flag| word == flag));
    }
    Searches::run_only(flags, &Subject { program, arguments, test: None })
}

/// Runs a search for each test that libtest's arguments select, and reports as libtest does.
fn run_each(
    searches: &mut Searches<'_>,
    program: &Program,
    arguments: &[OsString],
    tests: &[Test],
) -> Result<(), Failure> {
    let runs_ignored = has_any(arguments, &["--ignored", "--include-ignored"]);
    searches.shows_output = has_any(arguments, &SHOW_OUTPUT);
    searches.results.print(format!("\nrunning {} under Tribunal", plural(tests.len(), "test")))?;

    let mut tally = Tally::default();
    let mut simulated = Vec::new();
    for test in tests {
        if test.is_ignored && !runs_ignored {
            tally.ignored += 1;
            searches.results.print(format!("test {} ... ignored", test.name))?;
        } else if searches.is_stopped() {
            tally.not_run.push(test.name.clone());
        } else {
            let ended = searches.run(&test.subject(program))?;
            searches.results.print(format!("test {} ... {}", test.name, ended.summary))?;
            simulated.extend((ended.code == exit::HOLDS && ended.is_simulated).then_some(test));
            tally.add(&test.name, ended.code, ended.text);
        }
    }

    // Tests that share a static or a file disturb each other only in one process. One that fails
    // alone would hide that.
    if simulated.len() > 1 && !searches.flags.alone && !libtest::has_one_thread(arguments) {
        let subject = libtest::together(program, &simulated, &libtest::list(program, &[], &[])?);
        if searches.is_stopped() {
            tally.not_run.push(subject.title());
        } else {
            let ended = searches.run_together(&subject, simulated.len())?;
            searches.results.print(format!("test {} ... {}", subject.title(), ended.summary))?;
            // The count of passed tests stays that of libtest.
            if ended.code != exit::HOLDS {
                let text = ended.text + &field!("note", "{TOGETHER_HINT}").below();
                tally.add(&subject.title(), ended.code, text);
            }
        }
    }

    searches.results.print(tally.report())?;
    // Cargo gives a filter to each test program, and most of them have no match.
    if tally.is_empty() && program.target.is_none() {
        searches.code = exit::UNKNOWN;
    }
    if !tally.not_run.is_empty() {
        searches.results.report_not_run(tally.not_run)?;
        searches.code = exit::worse(searches.code, exit::UNKNOWN);
    }
    Ok(())
}

/// The results of a program's tests.
#[derive(Default)]
struct Tally {
    passed: usize,
    ignored: usize,
    failed: Vec<String>,
    unknown: Vec<String>,
    not_run: Vec<String>,
    /// The reports of the tests that have not passed.
    reports: Vec<String>,
}

impl Tally {
    fn add(&mut self, name: &str, code: u8, report: String) {
        match code {
            exit::HOLDS => self.passed += 1,
            exit::VIOLATED => self.failed.push(name.to_owned()),
            _ => self.unknown.push(name.to_owned()),
        }
        self.reports.extend((code != exit::HOLDS).then_some(report));
    }

    fn is_empty(&self) -> bool {
        self.passed == 0 && self.reports.is_empty()
    }

    fn report(&self) -> String {
        let mut paragraphs = self.reports.clone();
        for (heading, names) in [("failures", &self.failed), ("unknown", &self.unknown)] {
            if !names.is_empty() {
                paragraphs.push(format!("{heading}:\n    {}", names.join("\n    ")));
            }
        }

        let result = if !self.failed.is_empty() {
            "FAILED"
        } else if !self.unknown.is_empty() || !self.not_run.is_empty() {
            "UNKNOWN"
        } else if self.is_empty() {
            "no test ran"
        } else {
            "ok"
        };
        paragraphs.push(format!(
            "test result: {result}. {} passed; {} failed; {} unknown; {} ignored",
            self.passed,
            self.failed.len(),
            self.unknown.len(),
            self.ignored
        ));
        format!("\n{}\n\n", paragraphs.join("\n\n"))
    }
}
