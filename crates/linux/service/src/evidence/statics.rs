//! The ways in which a test may have watched or configured its nodes through a static. They are
//! [doubts](super::doubts), unless some case shows that each side keeps its own value.

use serde::{Deserialize, Serialize};

/// The name with which `allow_unchecked` accepts separate copies.
pub(crate) const NAME: &str = "statics";

/// What one case has done with a static that both the test and its nodes can use.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum StaticRole {
    /// Only one side has changed its copy. The other reads it, or has not needed it yet.
    OneSided,
    /// Both have changed theirs, and the test's body has another value than a node.
    Divergent,
    /// Both have changed theirs, as processes do that use the same library.
    Separate,
}

/// Says that the test and its nodes do not share a static, and how they can.
pub(crate) fn describe(path: &str) -> String {
    let name = path.rsplit("::").next().unwrap_or(path);
    format!(
        "the test and its nodes both use the static `{path}`, but each process has its own copy. \
         To share one, add `shared_statics = [{name:?}]` to `#[tribunal::test]`"
    )
}
