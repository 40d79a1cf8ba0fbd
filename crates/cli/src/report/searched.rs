//! Reports a search that has run in a test program.

use super::json;
use super::results::Results;
use crate::exit::{self, Failure};
use crate::terminal::print::print_line;
use explorer::Verdict;
use process_pool::test_program::Searched;

/// Writes the results, prints the text unless `is_json`, and returns the exit code.
pub(crate) fn report(
    searched: &Searched,
    results: &mut Results,
    is_json: bool,
    system: Option<&std::path::Path>,
) -> Result<u8, Failure> {
    results.write_line(&searched.json)?;
    if let Some((exhibit, saved)) = &searched.failure {
        results.write_line(&json::failure_json(exhibit, saved.as_deref(), system))?;
    }
    if !is_json {
        print_line(&searched.text)?;
    }
    Ok(exit_code(searched))
}

/// Returns the exit code for a search.
pub(crate) fn exit_code(searched: &Searched) -> u8 {
    match searched.verdict {
        _ if searched.is_nondeterministic => exit::NONDETERMINISM,
        Verdict::Violated(_) => exit::VIOLATED,
        // A test also fails for a saved case that contradicts its status, or a missed failure.
        Verdict::Holds if searched.passes => exit::HOLDS,
        _ => exit::UNKNOWN,
    }
}
