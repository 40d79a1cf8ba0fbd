//! Serializes a case for the process that runs it.
//!
//! Most Rust tests use JSON, because TOML would take a tenth of a case's time. A case in TOML never
//! begins with a brace, so the reader can distinguish the two.

use super::ServiceCase;
use explorer::Data;

/// Writes a case as JSON, unless that would change one of its operations.
pub(super) fn to_json(case: &ServiceCase) -> Option<String> {
    let is_exact = !case.calls.iter().any(|call| has_float(&call.op));
    is_exact.then(|| serde_json::to_string(case).ok()).flatten()
}

/// Returns whether a value contains a float. JSON cannot carry those exactly: it has no infinities,
/// and its parser may round the last digit.
fn has_float(data: &Data) -> bool {
    match data {
        Data::Float(_) => true,
        Data::List(items) => items.iter().any(has_float),
        Data::Table(table) => table.values().any(has_float),
        Data::Bool(_) | Data::Integer(_) | Data::Text(_) => false,
    }
}

/// Reads a case in either format.
///
/// # Errors
/// If the text is not a service's case.
pub(crate) fn parse_case(text: &str) -> Result<ServiceCase, String> {
    match text.starts_with('{') {
        true => serde_json::from_str(text).map_err(|error| error.to_string()),
        false => toml::from_str(text).map_err(|error| error.message().to_owned()),
    }
}
