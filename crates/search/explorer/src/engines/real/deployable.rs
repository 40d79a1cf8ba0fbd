//! The object-safe trait through which this engine reaches a scenario's node type, and the types in
//! its methods. `typed` implements it.

use super::error::Error;
use crate::case::erased::AnyCase;
use crate::run::outcome::{Outcome, Record};
use node::NodeId;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use toml::Value;
use world::Seed;

/// A scenario that can run as processes. Its methods are documented on the public functions of
/// `real` that call them.
pub trait Deployable {
    /// Runs and checks a case. `paths` are the server program and a scratch directory.
    fn run(
        &self,
        case: &AnyCase,
        paths: (&Path, &Path),
        recording: bool,
    ) -> (Outcome, Record, Tally);
    fn deploy(&self, file: &Path, seed: Seed) -> Result<Vec<String>, Error>;
    fn serve(
        &self,
        file: &Path,
        node: NodeId,
        terms: Terms<'_>,
        ready: &mut dyn FnMut(SocketAddr, &Path) -> io::Result<()>,
    ) -> Result<(), Error>;
    fn ask(&self, file: &Path, first: Option<NodeId>, op: Value) -> Result<Answered, AskError>;
    fn example(&self, file: &Path) -> Result<String, Error>;
}

/// Counts of the faults that had an effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Tally {
    /// Processes killed after they had handled an event.
    pub kills: u64,
    /// Partitions that dropped a frame.
    pub cuts: u64,
    /// Pauses during which a frame arrived.
    pub stops: u64,
}

/// Options for [`serve`](crate::engines::real::serve()).
#[doc(alias = "options")]
#[derive(Clone, Copy, Debug, Default)]
pub struct Terms<'a> {
    /// A new file for this incarnation's journal, if an engine needs one.
    pub journal: Option<&'a Path>,
    /// Whether to exit when standard input closes, as it does when the parent exits.
    pub leashed: bool,
}

/// A cluster's answer to an operation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Answered {
    /// The operation took effect, with this result.
    Ok(String),
    /// The operation did not take effect and never will, for this reason.
    Fail(String),
    /// No answer arrived in time. The operation may or may not take effect.
    Unknown,
}

/// Why the operation could not be sent.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    /// The cluster cannot be used.
    #[error(transparent)]
    Cluster(#[from] Error),
    /// The operation is not valid.
    #[error("{reason}: expected an operation such as {example}")]
    Operation {
        /// The problem.
        reason: String,
        /// An example of a valid operation.
        example: String,
    },
}
