//! Splits a text into *words*, the smallest parts that the oracle compares or masks.
//!
//! `job 3fa1 took 2 attempts` has five words and four spaces, so a mask for the random `3fa1`
//! leaves the count of attempts alone. A word's [`Form`] helps to pair rows and to name a mask. It
//! never masks the word: a balance of 1500000000 has the form of a time, and is still compared.

use super::time::{Time, count_digits};
use std::ops::Range;

const UUID: &str = "ffffffff-ffff-ffff-ffff-ffffffffffff";
/// The shortest words with the forms [`Form::Code`] and [`Form::Token`].
const CODE_LEN: usize = 8;
const TOKEN_LEN: usize = 24;

/// What a word looks like.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum Form {
    /// A character that can be part of an encoded random value, such as the `-` in `aB3-x9`.
    Joiner,
    /// A space, or any other punctuation.
    Separator,
    Integer,
    Time,
    Uuid,
    /// Letters and digits, long enough that two random ones differ.
    Code,
    /// A long code, such as a hash.
    Token,
    Plain,
}

impl Form {
    pub(crate) fn is_punctuation(self) -> bool {
        matches!(self, Self::Joiner | Self::Separator)
    }

    /// Returns whether two such words are equal only if one is a copy of the other.
    pub(crate) fn is_unique(self) -> bool {
        matches!(self, Self::Uuid | Self::Code | Self::Token)
    }

    /// Returns the name of a form that generated values often have.
    pub(crate) fn placeholder(self) -> Option<&'static str> {
        match self {
            Self::Time => Some("<time>"),
            Self::Uuid => Some("<uuid>"),
            Self::Token => Some("<token>"),
            _ => None,
        }
    }
}

/// Iterates over the bytes and the form of each word, including punctuation.
pub(crate) fn split(text: &str) -> impl Iterator<Item = (Range<usize>, Form)> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let (len, form) = first_word(&text[end..])?;
        end += len;
        Some((end - len..end, form))
    })
}

/// Replaces each time, UUID and token with the name of its form.
pub(crate) fn with_placeholders(text: &str) -> String {
    split(text).map(|(bytes, form)| form.placeholder().unwrap_or(&text[bytes])).collect()
}

/// Returns whether a character has the form [`Form::Joiner`].
pub(crate) fn is_joiner(c: char) -> bool {
    "-_+/=.%~".contains(c)
}

fn first_word(text: &str) -> Option<(usize, Form)> {
    let first = text.chars().next()?;
    if !first.is_alphanumeric() {
        let form = if is_joiner(first) { Form::Joiner } else { Form::Separator };
        return Some((first.len_utf8(), form));
    }
    let fits = |(wanted, byte): (u8, u8)| {
        if wanted == b'f' { byte.is_ascii_hexdigit() } else { wanted == byte }
    };
    if text.len() >= UUID.len() && UUID.bytes().zip(text.bytes()).all(fits) {
        return Some((UUID.len(), Form::Uuid));
    }
    if let Some(time) = Time::parse(text) {
        return Some((time.len, Form::Time));
    }

    // Chinese has no spaces, so a number or a code also ends where the script changes.
    let continues = |c: char| c.is_alphanumeric() && c.is_ascii() == first.is_ascii();
    let len = text.find(|c| !continues(c)).unwrap_or(text.len());
    let digits = text[..len].bytes().filter(u8::is_ascii_digit).count();
    if digits == len {
        // A duration may be 0.98 in each serial run and 1.02 in a case, so that is one word.
        return Some(match text[len..].strip_prefix('.').map_or(0, count_digits) {
            0 => (len, Form::Integer),
            decimals => (len + 1 + decimals, Form::Plain),
        });
    }

    // The padding of Base64 depends on the length of the number that it encodes.
    let is_padded = matches!(&text[len..], "=" | "==") && text.len().is_multiple_of(4);
    let len = if is_padded { text.len() } else { len };

    let form = match len {
        TOKEN_LEN.. if digits > 0 => Form::Token,
        CODE_LEN.. if digits > 1 => Form::Code,
        _ => Form::Plain,
    };
    Some((len, form))
}
