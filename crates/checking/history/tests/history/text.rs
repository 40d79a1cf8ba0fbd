//! Decodes text files.

use history::{terminal, text::from_bytes};

const TEXT: &str = "{:f :read}\n{:f :write, :value \"é\0\"}\n";

fn utf16(mark: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    format!("{mark}{TEXT}").encode_utf16().flat_map(unit).collect()
}

#[test]
fn every_way_to_save_a_text() {
    for (name, bytes) in [
        ("UTF-8", TEXT.as_bytes().to_vec()),
        ("a mark", format!("\u{feff}{TEXT}").into_bytes()),
        ("UTF-16LE", utf16("\u{feff}", u16::to_le_bytes)),
        ("UTF-16BE", utf16("\u{feff}", u16::to_be_bytes)),
        ("old Macs' lines", TEXT.replace('\n', "\r").into_bytes()),
        ("colors", TEXT.replace(":f", "\u{1b}[1;32m:f\u{1b}[0m").into_bytes()),
    ] {
        assert_eq!(terminal::plain(from_bytes(bytes).expect(name)), TEXT, "{name}");
    }
}

#[test]
fn the_error_about_other_bytes_names_the_cause() {
    let latin1 = TEXT.chars().map(|letter| letter as u8).collect();
    let mut truncated = utf16("\u{feff}", u16::to_le_bytes);
    truncated.pop();

    for (bytes, cause) in [
        (utf16("", u16::to_le_bytes), "UTF-16 without a byte order mark"),
        (utf16("", u16::to_be_bytes), "UTF-16 without a byte order mark"),
        (b"\x7fELF\x02\x01\x01\0\xb0".to_vec(), "a binary file"),
        (latin1, "line 2 is not valid UTF-8"),
        (truncated, "line 2 is not valid UTF-16LE"),
    ] {
        let error = from_bytes(bytes).expect_err(cause).to_string();
        assert!(error.contains(cause), "{error}");
    }
}
