//! The lines of the *plan*: the file `$TRIBUNAL_PLAN`, from which a client reads one line for each
//! operation.

use super::Run;
use node::mix;
use service::driver::Assignment;

/// The size of a line's seed, which then is a valid integer in any language.
const SEED_BITS: u32 = 31;

/// One line of the plan, which stands for one operation.
#[derive(Clone, Copy)]
pub(super) struct Line {
    /// No other line of the run has this number.
    pub(super) number: u32,
    /// Set if the test has `servers`.
    pub(super) assignment: Option<Assignment>,
}

impl Run<'_> {
    /// Returns the seed of a line.
    pub(super) fn seed_of(&self, number: u32) -> u64 {
        mix(self.driver.seed().unwrap_or(0), number.into()) >> (u64::BITS - SEED_BITS)
    }

    /// Formats a line as `NUMBER SEED`, or as `NUMBER SEED ROLE HOST`.
    pub(super) fn format_line(&self, Line { number, assignment }: Line) -> String {
        let seed = self.seed_of(number);
        match assignment {
            Some(Assignment { role, server }) => {
                format!(
                    "{number} {seed} {} {}\n",
                    self.driver.role_name(role),
                    self.driver.name(server)
                )
            }
            None => format!("{number} {seed}\n"),
        }
    }
}
