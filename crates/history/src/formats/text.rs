//! Decodes text that an editor, a shell or a terminal may have changed.

use std::borrow::Cow;

/// Decodes UTF-8 or UTF-16, with or without a byte order mark. It accepts any line endings and
/// removes colour codes. Other encodings are read byte by byte, which is enough to compare values.
pub fn decode(bytes: Vec<u8>) -> String {
    let wide = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units = bytes.chunks_exact(2).map(|pair| unit([pair[0], pair[1]]));
        char::decode_utf16(units).map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER)).collect()
    };
    let text = match &bytes[..] {
        [0xff, 0xfe, rest @ ..] => wide(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => wide(rest, u16::from_be_bytes),
        [1..=255, 0, 1..=255, 0, ..] => wide(&bytes, u16::from_le_bytes),
        [0, 1..=255, 0, 1..=255, ..] => wide(&bytes, u16::from_be_bytes),
        _ => String::from_utf8(bytes)
            .unwrap_or_else(|error| error.into_bytes().into_iter().map(char::from).collect()),
    };
    let mut plain = Cow::Borrowed(text.strip_prefix('\u{feff}').unwrap_or(&text));
    if plain.contains('\r') && !plain.contains('\n') {
        plain = Cow::Owned(plain.replace('\r', "\n"));
    }
    if plain.contains("\u{1b}[") {
        plain = Cow::Owned(colourless(&plain));
    }
    match plain {
        Cow::Borrowed(plain) if plain.len() == text.len() => text,
        plain => plain.into_owned(),
    }
}

/// Removes ANSI escape sequences such as `ESC [ 3 2 m`, which end at the first letter.
fn colourless(text: &str) -> String {
    let mut pieces = text.split("\u{1b}[");
    let first = pieces.next().unwrap_or_default().to_owned();
    pieces.fold(first, |mut text, piece| {
        let end = piece.find(|c: char| c.is_ascii_alphabetic()).map_or(0, |at| at + 1);
        text.push_str(&piece[end..]);
        text
    })
}

#[cfg(test)]
mod tests {
    use super::decode;

    const TEXT: &str = "{:f :write, :value \"é\"}\n{:f :read}\n";

    #[test]
    fn every_way_to_save_a_text() {
        let wide = |mark: &str, unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
            format!("{mark}{TEXT}").encode_utf16().flat_map(unit).collect()
        };
        for (name, bytes) in [
            ("UTF-8", TEXT.as_bytes().to_vec()),
            ("a mark", format!("\u{feff}{TEXT}").into_bytes()),
            ("UTF-16LE", wide("\u{feff}", u16::to_le_bytes)),
            ("UTF-16BE", wide("\u{feff}", u16::to_be_bytes)),
            ("UTF-16LE without a mark", wide("", u16::to_le_bytes)),
            ("UTF-16BE without a mark", wide("", u16::to_be_bytes)),
            ("Latin-1", TEXT.chars().map(|c| c as u8).collect()),
            ("old Macs' lines", TEXT.replace('\n', "\r").into_bytes()),
            ("colours", TEXT.replace(":f", "\u{1b}[1;32m:f\u{1b}[0m").into_bytes()),
        ] {
            assert_eq!(decode(bytes), TEXT, "{name}");
        }
    }
}
