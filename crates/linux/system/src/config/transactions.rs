//! The table `[workload.transactions]`: how to run SQL, and the statements for lists.

use super::file::Script;
use super::mistake::{Mistake, mistake};
use crate::shell;
use check::Check;
use serde::Deserialize;
use toml::Spanned;

/// The variable in a statement that stands for its list's number.
pub(crate) const KEY: &str = "TRIBUNAL_KEY";
/// The variable in a statement that stands for the number to append.
pub(crate) const VALUE: &str = "TRIBUNAL_VALUE";

/// The keys of `[workload.transactions]`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "the table [workload.transactions]")]
pub(crate) struct Transactions {
    /// The command that runs its standard input on a server.
    pub(crate) run: Script,
    /// The level to check, as `tribunal check` names it.
    isolation: Spanned<String>,
    /// The statement that begins a transaction. The default is `BEGIN`.
    pub(crate) begin: Option<Spanned<String>>,
    /// The statement that appends a number to a list.
    pub(crate) append: Spanned<String>,
    /// The statement that prints a list.
    pub(crate) read: Spanned<String>,
}

impl Transactions {
    /// Checks the statements, and returns the checker of their history.
    pub(super) fn check(&self) -> Result<Check, Mistake> {
        for (statement, variable) in [(&self.append, KEY), (&self.append, VALUE), (&self.read, KEY)]
        {
            if !shell::references(statement.get_ref()).any(|name| name == variable) {
                return mistake(statement, format!("this statement must contain ${variable}"));
            }
        }

        let level = shell_words::quote(self.isolation.get_ref());
        Check::new(&format!("--txn list-append --isolation={level}")).or_else(|why| {
            mistake(&self.isolation, why.replace("'--isolation <LEVEL>'", "`isolation`"))
        })
    }
}
