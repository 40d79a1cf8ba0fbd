//! Names the mutant that a case runs in place of the correct protocol.

use node::{Mutation, MutationKind, UnknownMutation};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// A protocol with one rule broken. It is written as a generic mutation, such as
/// `drop_force(Commit)`, or as the id of one of the scenario's own mutants, such as `A1`.
#[doc(alias = "mutation")]
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Mutant {
    /// A bug that the engine can apply to any node.
    Generic(Mutation),
    /// The id of a bug that is specific to the scenario. The case runs on a modified version of the
    /// node's code.
    Own(String),
}

impl Mutant {
    /// Returns the mutation that the engine must apply, if the bug is generic.
    pub fn generic(&self) -> Option<&Mutation> {
        match self {
            Self::Generic(mutation) => Some(mutation),
            Self::Own(_) => None,
        }
    }
}

impl From<Mutation> for Mutant {
    fn from(mutation: Mutation) -> Self {
        Self::Generic(mutation)
    }
}

impl From<MutationKind> for Mutant {
    fn from(kind: MutationKind) -> Self {
        Self::Generic(kind.into())
    }
}

impl fmt::Display for Mutant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Generic(mutation) => mutation.fmt(f),
            Self::Own(id) => f.write_str(id),
        }
    }
}

impl FromStr for Mutant {
    type Err = UnknownMutation;

    /// Parses a generic mutation. Any other identifier is taken as a scenario's own bug.
    fn from_str(text: &str) -> Result<Self, UnknownMutation> {
        let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
        match text.parse() {
            Ok(mutation) => Ok(Self::Generic(mutation)),
            Err(_) if !text.is_empty() && text.chars().all(is_word) => {
                Ok(Self::Own(text.to_owned()))
            }
            Err(unknown) => Err(unknown),
        }
    }
}

impl TryFrom<String> for Mutant {
    type Error = UnknownMutation;

    fn try_from(text: String) -> Result<Self, UnknownMutation> {
        text.parse()
    }
}

impl From<Mutant> for String {
    fn from(mutant: Mutant) -> Self {
        mutant.to_string()
    }
}
