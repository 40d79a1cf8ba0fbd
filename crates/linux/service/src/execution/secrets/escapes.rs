//! Removes the escapes from a text, so that a secret is recognized however it was written.
//!
//! A secret and the text around it are read in the same way, and then compared. Each reading drops
//! whitespace, control characters, backslashes and single quotes, which quoting adds and removes.

use base64::prelude::{BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD, Engine as _};
use std::collections::BTreeSet;
use std::ops::Range;

/// The length of the longest escape, `&DiacriticalGrave;`.
const MAX_ESCAPE: usize = 18;
/// HTML's names for ASCII, each after its character.
const ENTITIES: &str = "&amp <lt >gt \"quot 'apos !excl #num $dollar %percnt (lpar )rpar *ast \
    *midast +plus ,comma .period /sol :colon ;semi =equals ?quest @commat [lsqb [lbrack \\bsol \
    ]rsqb ]rbrack ^Hat _lowbar _UnderBar `grave `DiacriticalGrave {lcub {lbrace |vert |verbar \
    }rcub }rbrace \tTab \nNewLine";
/// HTML's names for the characters from U+00A0 on.
const LATIN_ENTITIES: &str = "nbsp iexcl cent pound curren yen brvbar sect uml copy ordf laquo not \
    shy reg macr deg plusmn sup2 sup3 acute micro para middot cedil sup1 ordm raquo frac14 frac12 \
    frac34 iquest Agrave Aacute Acirc Atilde Auml Aring AElig Ccedil Egrave Eacute Ecirc Euml \
    Igrave Iacute Icirc Iuml ETH Ntilde Ograve Oacute Ocirc Otilde Ouml times Oslash Ugrave Uacute \
    Ucirc Uuml Yacute THORN szlig agrave aacute acirc atilde auml aring aelig ccedil egrave eacute \
    ecirc euml igrave iacute icirc iuml eth ntilde ograve oacute ocirc otilde ouml divide oslash \
    ugrave uacute ucirc uuml yacute thorn yuml";

/// Which escapes are replaced.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Reading {
    /// Those with a backslash, as in JSON, Rust and Python. This finds `abcdef` in the pattern
    /// `%abcdef%`, whose start only looks like an escape.
    Quoted,
    /// Also those of URLs and HTML, nested in any order. `+` is dropped, as it may be a space.
    Encoded,
}

/// A text without its escapes.
#[derive(Default)]
pub(super) struct Decoded {
    pub(super) bytes: Vec<u8>,
    /// The part of the text from which each byte comes.
    pub(super) places: Vec<Range<usize>>,
}

impl Decoded {
    fn push(&mut self, bytes: &[u8], place: Range<usize>) {
        for byte in bytes {
            self.bytes.push(*byte);
            self.places.push(place.clone());
        }
    }

    /// Replaces an escape at the end, and returns whether there was one.
    fn unescape_end(&mut self) -> bool {
        let len = self.bytes.len();
        for start in len.saturating_sub(MAX_ESCAPE)..len {
            if let Some(bytes) = unescape(&self.bytes[start..]) {
                let place = self.places[start].start..self.places[len - 1].end;
                self.bytes.truncate(start);
                self.places.truncate(start);
                self.push(&bytes, place);
                return true;
            }
        }
        false
    }
}

impl Reading {
    pub(super) fn decode(self, text: &str) -> Decoded {
        match self {
            Self::Quoted => decode_quoted(text),
            Self::Encoded => decode_encoded(text),
        }
    }
}

fn is_kept(byte: u8) -> bool {
    byte > b' ' && byte != b'\''
}

fn utf8(character: char) -> Vec<u8> {
    character.to_string().into_bytes()
}

fn decode_quoted(text: &str) -> Decoded {
    let mut decoded = Decoded::default();
    let mut start = 0;
    while let Some(&byte) = text.as_bytes().get(start) {
        if byte.is_ascii_alphanumeric() {
            decoded.push(&[byte], start..start + 1);
            start += 1;
            continue;
        }

        let rest = text[start..].trim_start_matches('\\');
        let is_escaped = rest.len() < text.len() - start;
        let code = |range| u32::from_str_radix(rest.get(range)?, 16).ok();
        let escape = match rest.as_bytes() {
            _ if !is_escaped => None,
            [b'n' | b'r' | b't', ..] => Some((Vec::new(), 1)),
            [b'x', ..] => code(1..3).map(|byte| (vec![byte as u8], 3)),
            [b'u', ..] => code(1..5).and_then(char::from_u32).map(|c| (utf8(c), 5)),
            _ => None,
        };
        let plain = || rest.chars().next().map_or((Vec::new(), 0), |c| (utf8(c), c.len_utf8()));
        let (mut bytes, len) = escape.unwrap_or_else(plain);

        let end = text.len() - rest.len() + len;
        bytes.retain(|byte| is_kept(*byte));
        decoded.push(&bytes, start..end);
        start = end;
    }
    decoded
}

fn decode_encoded(text: &str) -> Decoded {
    // The result of one escape may be part of another, as in `%2526` and `\u0026amp;`.
    let mut all = Decoded::default();
    let mut escapes_end = 0;
    for (start, character) in text.char_indices() {
        let place = start..start + character.len_utf8();
        all.push(&text.as_bytes()[place.clone()], place);

        // Most of a long text is far from any escape.
        if matches!(character, '%' | '\\' | '&') {
            escapes_end = all.bytes.len() + MAX_ESCAPE;
        }
        while all.bytes.len() <= escapes_end && all.unescape_end() {}
    }

    // A backslash belongs to the next character, so that JSON stays valid if that is masked.
    let mut kept = Decoded::default();
    let mut backslash = None;
    for (byte, place) in all.bytes.into_iter().zip(all.places) {
        let start = backslash.take().unwrap_or(place.start);
        if byte == b'\\' {
            backslash = Some(start);
        } else if is_kept(byte) && byte != b'+' {
            kept.push(&[byte], start..place.end);
        }
    }
    kept
}

/// Returns what `escape` stands for, if it is exactly one escape.
fn unescape(escape: &[u8]) -> Option<Vec<u8>> {
    let code = match escape {
        [b'%', digits @ ..] | [b'\\', b'x', digits @ ..] if digits.len() == 2 => {
            return Some(vec![number(digits, 16)? as u8]);
        }
        [b'\\', b'n' | b'r' | b't'] => u32::from(' '),
        // Each level of quoting doubles a backslash.
        [b'\\', b'\\'] => u32::from('\\'),
        [b'\\', b'u', _, _, _, _] => number(&escape[2..], 16)?,
        [b'\\', b'u', _, _, _, _, b'\\', b'u', _, _, _, _] => {
            let pair = [number(&escape[2..6], 16)? as u16, number(&escape[8..], 16)? as u16];
            char::decode_utf16(pair).next()?.ok()?.into()
        }
        [b'&', b'#', b'x' | b'X', digits @ .., b';'] => number(digits, 16)?,
        [b'&', b'#', digits @ .., b';'] => number(digits, 10)?,
        [b'&', name @ .., b';'] => entity(str::from_utf8(name).ok()?)?.into(),
        _ => return None,
    };
    char::from_u32(code).map(utf8)
}

fn number(digits: &[u8], radix: u32) -> Option<u32> {
    let digits = str::from_utf8(digits).ok().filter(|digits| !digits.starts_with('+'))?;
    u32::from_str_radix(digits, radix).ok()
}

/// Returns the character with a name in HTML.
fn entity(name: &str) -> Option<char> {
    if let Some(entry) = ENTITIES.split(' ').find(|entry| entry[1..].eq_ignore_ascii_case(name)) {
        return entry.chars().next();
    }

    let index = LATIN_ENTITIES.split(' ').position(|entry| entry == name)?;
    ('\u{a0}'..='\u{ff}').nth(index)
}

/// Returns the characters that a value has in Base64, at each of the three offsets at which it may
/// start, and in both alphabets. Those that also depend on its neighbors are left out.
pub(super) fn base64_forms(value: &str) -> BTreeSet<String> {
    /// A longer value is usually encoded already, like a key in PEM.
    const MAX_LEN: usize = 512;

    let mut forms = BTreeSet::new();
    for offset in (0..3).filter(|_| (super::MIN_LEN..=MAX_LEN).contains(&value.len())) {
        let bytes = [&[0; 2][..offset], value.as_bytes()].concat();
        let own = (offset * 8).div_ceil(6)..bytes.len() * 8 / 6;
        for alphabet in [BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD] {
            forms.insert(alphabet.encode(&bytes)[own.clone()].to_owned());
        }
    }
    forms
}
