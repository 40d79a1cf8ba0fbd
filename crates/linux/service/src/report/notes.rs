//! The notes on a failure that may be the harness's doing, and the advice on an unknown verdict.

use crate::test::Test;
use explorer::{Counterexample, Report};

/// The note on a failure whose clients learn only the number of their operations.
pub(crate) const COUNTED_CALLS: &str = "shrinking and `why` could remove only each \
    client's last operations. To remove any, read $TRIBUNAL_PLAN instead of $TRIBUNAL_OPERATIONS";

/// Adds advice to the reason why no operation succeeded, if the clients could not connect. Their
/// errors are the user's own text, so there is no error code to test.
pub(crate) fn advise(report: &mut Report) {
    for reason in report.vacuous.iter_mut().filter(|reason| reason.contains("Connection refused")) {
        *reason += ". A server must listen on its machine's address and port, not on 127.0.0.1. \
                    If it is slow to start, set `startup_time`";
    }
}

/// Returns a warning to print with a violation that may be an artifact: of preparing a system, or
/// of shrinking a client program's operations.
pub(crate) fn note(failure: &Counterexample, test: &Test) -> Option<&'static str> {
    if test.requests().is_some() {
        return None;
    }

    let (calls_before, _) = failure.before;
    let (calls, faults) = failure.after;
    if test.machines.prepares_system && faults == 0 {
        return Some(
            "this fails without faults. `prepare = true` stops the machines after the \
             setup, so remove it if they keep that data only in memory",
        );
    }
    if test.programs().is_some() && calls == 1 && faults == 0 && calls_before > 1 {
        return Some(
            "one operation fails without faults. If your check assumes more \
             operations, see the original failure with --no-shrink",
        );
    }
    None
}
