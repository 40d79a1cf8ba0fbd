//! Decodes text files.

use history::text::decode;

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
        ("colors", TEXT.replace(":f", "\u{1b}[1;32m:f\u{1b}[0m").into_bytes()),
    ] {
        assert_eq!(decode(bytes), TEXT, "{name}");
    }
}
