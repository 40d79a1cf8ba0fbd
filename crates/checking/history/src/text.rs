//! Decodes a user's text files: UTF-8, or the encoding that a byte order mark names.

use encoding_rs::UTF_8;
use std::borrow::Cow;
use std::io;
use std::path::Path;

/// Like [`std::fs::read_to_string`], but decodes with [`from_bytes`].
///
/// # Errors
/// If the file cannot be read, or is not text.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    from_bytes(std::fs::read(path)?)
}

/// Decodes a file's contents, and removes their byte order mark.
///
/// # Errors
/// [`io::ErrorKind::InvalidData`] if they are not text. The message names the cause.
pub fn from_bytes(bytes: Vec<u8>) -> io::Result<String> {
    let invalid = |cause: String| io::Error::new(io::ErrorKind::InvalidData, cause);
    let (text, encoding, is_malformed) = UTF_8.decode(&bytes);

    // ASCII in UTF-16 is also valid UTF-8. Only the start counts, because a value may hold a NUL.
    if text.bytes().take(8).any(|byte| byte == 0) {
        let cause = "this is a binary file, or UTF-16 without a byte order mark: expected UTF-8";
        return Err(invalid(cause.to_owned()));
    }
    if is_malformed {
        let before = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
        let line = before.split('\n').count();
        return Err(invalid(format!("line {line} is not valid {}", encoding.name())));
    }

    match text {
        // A history may have gigabytes, so avoid a copy.
        Cow::Borrowed(text) if text.len() == bytes.len() => {
            String::from_utf8(bytes).map_err(|error| invalid(error.to_string()))
        }
        text => Ok(text.into_owned()),
    }
}

/// Removes the byte order mark from a line of a stream in UTF-8.
pub fn without_mark(line: &[u8]) -> Cow<'_, str> {
    UTF_8.decode_with_bom_removal(line).0
}
