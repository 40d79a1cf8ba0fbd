//! Jepsen's operation maps in JSON, as elle-cli reads them: concatenated objects, or one array.
//! Keywords are written as strings, and keys that look like integers are parsed as integers.

use super::syntax::Syntax;
use crate::recorded::{Misread, Recorded, operations};

/// Parses the operations of a text.
pub(crate) fn recorded(text: &str) -> impl Iterator<Item = Result<Recorded<'_>, Misread>> {
    operations(text, Syntax::Json)
}
