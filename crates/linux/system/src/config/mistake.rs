//! A mistake in a test's file, and where it is.

use toml::Spanned;

/// A mistake, and its offset in the text.
pub(crate) struct Mistake(pub(crate) Option<usize>, pub(crate) String);

pub(crate) fn mistake<T, U>(at: &Spanned<T>, message: impl Into<String>) -> Result<U, Mistake> {
    Err(Mistake(Some(at.span().start), message.into()))
}
