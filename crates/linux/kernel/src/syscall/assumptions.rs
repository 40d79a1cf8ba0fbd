//! The errors that a test assumes for calls that are not simulated.

use super::describe::error_number;
use super::{Call, name};
use crate::errno::{Stop, SysResult, fail};

/// Checks that `error` names an error, such as `ENOSYS`.
///
/// # Errors
/// Says what was expected.
pub fn check_error_name(error: &str) -> Result<(), String> {
    let unknown = || format!("{error:?} is not an error: expected a name such as \"ENOSYS\"");
    error_number(error).map(drop).ok_or_else(unknown)
}

impl Call<'_> {
    /// Replaces the result of a call that is not modeled, if the test assumes an error for it.
    pub(super) fn apply_assumptions(&mut self, number: i64, result: SysResult) -> SysResult {
        let Err(Stop::Unsupported(what)) = &result else { return result };
        let (assumed, name) = (&self.kernel.config.unsimulated, name(number));
        let find = |key: &str| assumed.iter().find(|(call, _)| *call == key);
        let Some((_, error)) = find(what).or(find(&name)) else { return result };
        let Some(errno) = error_number(error) else { return result };
        let what = if what.is_empty() { &name } else { what };
        self.kernel.assumptions.insert((what.clone(), error.clone()));
        fail(errno)
    }
}
