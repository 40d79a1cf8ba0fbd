//! The options that all cases of a search share.

use super::engine::Engine;
use std::sync::Arc;
use world::{Faults, Mutant};

/// Restrictions on a search's cases. Also selects the engine that runs them, and the mutant to
/// enable.
#[doc(alias = "filter")]
#[derive(Clone, Debug, Default)]
pub struct CaseOptions {
    /// If set, only these kinds of faults are generated.
    pub faults: Option<Faults>,
    /// The maximum number of faults per case. Setting it also turns off random message faults.
    pub max_faults: Option<u16>,
    /// The maximum number of calls per case.
    pub max_calls: Option<u16>,
    /// The mutant.
    pub mutant: Option<Mutant>,
    /// The name of a checker whose findings are ignored, to see what the other checkers find. Only
    /// the heap engine supports this.
    pub deaf_to: Option<String>,
    /// The engine, if not `heap`. Cases get only the faults that it supports.
    pub engine: Option<Arc<dyn Engine>>,
}

impl CaseOptions {
    /// Returns whether the number of faults or calls is limited. Only random cases support such
    /// limits.
    pub(crate) fn limits_size(&self) -> bool {
        self.max_faults.is_some() || self.max_calls.is_some()
    }
}
