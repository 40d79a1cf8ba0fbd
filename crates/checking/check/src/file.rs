//! Reads a history file as text. It may be compressed.

use crate::Refused;
use flate2::read::MultiGzDecoder;
use ruzstd::decoding::StreamingDecoder;
use std::fs::File;
use std::io::{self, Read};

/// The maximum size of a history in bytes. The whole text is held in memory.
const MOST_BYTES: u64 = 2 << 30;

const GZIP: &[u8] = b"\x1f\x8b";
const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";

/// The magic bytes of files that are not text, each with advice on where to find the history.
const OTHERS: [(&[u8], &str); 3] = [
    (b"JEPSEN", "Jepsen's test.jepsen: expected the history.edn or history.txt beside it"),
    (b"PK\x03\x04", "a zip archive: unpack the history first"),
    (b"\xfd7zXZ\0", "compressed with xz: unpack it, or use gzip or zstd"),
];

/// Reads a whole file, or standard input for `-`.
pub(crate) fn text(file: &str) -> Result<String, Refused> {
    let failed = |error: &io::Error| Refused::file(format!("{file}: {error}"));
    let bytes = if file == "-" {
        all(io::stdin().lock(), file, failed)?
    } else {
        all(File::open(file).map_err(|error| failed(&error))?, file, failed)?
    };
    let damaged = |error: &io::Error| {
        Refused::bad_input(format!("{file}: this compressed file cannot be unpacked: {error}"))
    };
    let bytes = if bytes.starts_with(GZIP) {
        all(MultiGzDecoder::new(&*bytes), file, damaged)?
    } else if bytes.starts_with(ZSTD) {
        all(Frames(&bytes, None), file, damaged)?
    } else {
        bytes
    };
    if let Some((_, what)) = OTHERS.iter().find(|(begin, _)| bytes.starts_with(begin)) {
        return Err(Refused::bad_input(format!("{file}: this is {what}")));
    }
    let text = history::text::from_bytes(bytes)
        .map_err(|error| Refused::bad_input(format!("{file}: {error}")))?;
    Ok(history::terminal::plain(text))
}

fn all(
    from: impl Read,
    file: &str,
    failed: impl FnOnce(&io::Error) -> Refused,
) -> Result<Vec<u8>, Refused> {
    let mut bytes = Vec::new();
    from.take(MOST_BYTES + 1).read_to_end(&mut bytes).map_err(|error| failed(&error))?;
    if bytes.len() as u64 > MOST_BYTES {
        return Err(Refused::bad_input(format!(
            "{file}: expected a history of at most {MOST_BYTES} bytes"
        )));
    }
    Ok(bytes)
}

/// A reader of concatenated zstd frames. Appending to a compressed file adds a frame.
struct Frames<'a>(
    &'a [u8],
    Option<Box<StreamingDecoder<&'a [u8], ruzstd::decoding::FrameDecoder>>>,
);

impl Read for Frames<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            let decoder = match &mut self.1 {
                Some(decoder) => decoder,
                None if self.0.is_empty() => return Ok(0),
                None => {
                    let decoder = StreamingDecoder::new(self.0).map_err(io::Error::other)?;
                    self.1.insert(Box::new(decoder))
                }
            };
            match decoder.read(into)? {
                0 if !into.is_empty() => {
                    self.0 = *decoder.get_ref();
                    self.1 = None;
                }
                read => return Ok(read),
            }
        }
    }
}
