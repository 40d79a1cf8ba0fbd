//! A mistake in a test's file, and where it is.

use super::secrets::mask_error;
use toml::Spanned;

/// A reason to refuse a file.
pub(crate) struct Mistake {
    /// The position in the text, in bytes, if one place is to blame.
    pub(crate) offset: Option<usize>,
    pub(crate) message: String,
}

/// Returns the error for a mistake in a key or a value.
pub(crate) fn mistake<T, U>(at: &Spanned<T>, message: impl Into<String>) -> Result<U, Mistake> {
    Err(Mistake { offset: Some(at.span().start), message: message.into() })
}

/// Returns the error for a mistake that has no single place, such as a missing key.
pub(crate) fn general_mistake<U>(message: impl Into<String>) -> Result<U, Mistake> {
    Err(Mistake { offset: None, message: message.into() })
}

impl Mistake {
    /// Formats the message for the file with this name and text, and quotes the line. Secrets are
    /// masked in both.
    pub(super) fn describe(&self, name: &str, text: &str) -> String {
        const MAX_QUOTED: usize = 200;

        let message = mask_error(text, &self.message);
        let Some(offset) = self.offset else { return format!("{name}: {message}") };
        let index = text.bytes().take(offset).filter(|byte| *byte == b'\n').count();
        let line = mask_error(text, text.lines().nth(index).unwrap_or_default());
        format!("{name}:{}: {message}\n    │ {line:.MAX_QUOTED$}", index + 1)
    }
}
