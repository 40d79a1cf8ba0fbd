//! Judges how a command has ended, and names its failure.
//!
//! The exit status alone decides the verdict. But every failed Rust test has the same status, so
//! the output gives the signature. Shrinking then cannot slip from one assertion to another.

use explorer::output::{PrintedPanic, describe_output};
use explorer::signature::{add_alias, error_anomaly};
use explorer::{Anomaly, Verdict};
use std::os::unix::process::ExitStatusExt as _;
use std::process::Output;
use test_runner::nested::DECLINED;

/// The statuses with which a shell or the dynamic linker says that a program cannot start.
const NOT_STARTED: [i32; 2] = [126, 127];
/// The start of the line that a test prints if it returns an error.
const ERROR: &str = "Error: ";

pub(super) fn of(output: &Output) -> Verdict {
    if output.status.success() {
        return Verdict::Holds;
    }

    let errors = String::from_utf8_lossy(&output.stderr);
    if errors.lines().any(|line| line == DECLINED) {
        return Verdict::Unknown(DECLINED.to_owned());
    }

    let message = format!("the command ends with {}", describe_output(output));
    let place = match output.status.code() {
        Some(status) if NOT_STARTED.contains(&status) => return Verdict::Unknown(message),
        Some(status) => format!("status {status}"),
        None => format!("signal {}", output.status.signal().unwrap_or_default()),
    };

    let exit = Anomaly::new("test", "exit", message).with_place(place);
    let cause = rust_failure(&String::from_utf8_lossy(&output.stdout), &errors);
    Verdict::Violated(cause.unwrap_or(exit))
}

/// Returns the failed test's own panic or error, or else the last panic of any thread.
///
/// A test may have expected its earlier panics, and its workers often panic after it has ended.
fn rust_failure(report: &str, errors: &str) -> Option<Anomaly> {
    let lines = Vec::from_iter(errors.lines());
    let panics = PrintedPanic::all_in(&lines);
    let failed = failed_tests(report);
    let is_alone = report.lines().any(|line| line == "running 1 test");

    // libtest names each thread after its test.
    let last_of = |test: &&str| panics.iter().rfind(|panic| panic.thread == *test);
    let own = failed.iter().filter_map(last_of).min_by_key(|panic| panic.line);
    let error = lines.iter().rposition(|line| line.starts_with(ERROR));
    let error = error.filter(|_| !failed.is_empty());

    let mut failure = match (own, error) {
        // A test that goes on to return an error has caught its panic.
        (Some(own), error) if error < Some(own.line) || !is_alone => {
            own.anomaly(if is_alone { "" } else { &own.thread })
        }
        (_, Some(line)) => error_anomaly(&lines[line][ERROR.len()..]),
        // Among several tests, a panic may be one that another has expected.
        _ if !is_alone && !failed.is_empty() => return None,
        _ => return panics.last().map(|panic| panic.anomaly("")),
    };

    let is_other = |last: &&PrintedPanic| is_alone && last.anomaly("") != failure;
    if let Some(last) = panics.last().filter(is_other) {
        let other = last.anomaly("a thread");
        failure.message += &checkers::field!("also", "{}", other.message).below();
        add_alias(&mut failure, &other);
    }
    Some(failure)
}

/// Parses the list that ends a report of libtest.
fn failed_tests(report: &str) -> Vec<&str> {
    let list = report.rsplit_once("\nfailures:\n").map_or("", |(_, list)| list);
    list.lines().map_while(|line| line.strip_prefix("    ")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use explorer::signature::matches;

    const ALONE: &str = "running 1 test\n\nfailures:\n\nfailures:\n    a\n\ntest result: FAILED";
    const TOGETHER: &str = "running 2 tests\n\nfailures:\n    a\n\ntest result: FAILED";

    fn panic(thread: &str, message: &str) -> String {
        format!("\nthread '{thread}' (7) panicked at tests/x.rs:3:5:\n{message}\n")
    }

    #[test]
    fn the_failure_is_the_one_that_has_ended_the_test() {
        let (own, worker) = (panic("a", "wrong"), panic("<unnamed>", "closed"));
        let error = "Error: \"late\"\n";

        for (report, errors, place) in [
            (ALONE, format!("{own}{worker}"), Some("x.rs: wrong")),
            (ALONE, format!("{}{error}{own}", panic("a", "caught")), Some("x.rs: wrong")),
            (ALONE, format!("{own}\n{error}{worker}"), Some("late")),
            (ALONE, worker.clone(), Some("x.rs: closed")),
            (TOGETHER, format!("{own}{}", panic("b", "expected")), Some("x.rs: wrong")),
            (TOGETHER, panic("b", "expected"), None),
            ("", error.to_owned(), None),
        ] {
            let failure = rust_failure(report, &errors);
            assert_eq!(failure.as_ref().map(|failure| &*failure.place), place, "{errors}");

            let released = "panic / panic / x.rs: closed";
            let is_matched = failure.is_some_and(|failure| matches(&failure, released));
            assert_eq!(is_matched, errors.ends_with(&worker), "{errors}");
        }
    }
}
