//! Decompresses gzip and zstd, which are recognized by content because media types are unreliable.

use flate2::bufread::MultiGzDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};
use std::io::{self, BufRead, BufReader, Read};

pub(crate) const BUFFER_BYTES: usize = 64 << 10;

const GZIP: &[u8] = b"\x1f\x8b";
const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";

pub(crate) fn is_compressed(start: &[u8]) -> bool {
    let is_skippable_frame = matches!(start, [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..]);
    start.starts_with(GZIP) || start.starts_with(ZSTD) || is_skippable_frame
}

/// Returns a reader of the plain contents of `input`.
pub(crate) fn decompress<'a>(input: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut input = BufReader::with_capacity(BUFFER_BYTES, input);
    let start = input.fill_buf()?;
    if start.starts_with(b"\xfd7zXZ\0") || start.starts_with(b"BZh91AY") {
        Err(io::Error::other("only gzip and zstd are supported, not xz or bzip2"))
    } else if start.starts_with(GZIP) {
        Ok(Box::new(BufReader::with_capacity(BUFFER_BYTES, MultiGzDecoder::new(input))))
    } else if is_compressed(start) {
        // The decoder limits the window's size only from its second frame on.
        let (mut decoder, empty_frame) = (FrameDecoder::new(), [ZSTD, b"\x20\0\x01\0\0"].concat());
        decoder.decode_all(&empty_frame, &mut []).map_err(io::Error::other)?;
        Ok(Box::new(Frames { input, decoder }))
    } else {
        Ok(Box::new(input))
    }
}

/// A reader of concatenated zstd frames. Podman's `zstd:chunked` has one for each file, and an
/// index in skippable frames.
struct Frames<R> {
    input: R,
    decoder: FrameDecoder,
}

impl<R: BufRead> Read for Frames<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.decoder.can_collect() == 0 {
            let result = if !self.decoder.is_finished() {
                let one = BlockDecodingStrategy::UptoBlocks(1);
                self.decoder.decode_blocks(&mut self.input, one).map(drop)
            } else if self.input.fill_buf()?.is_empty() {
                return Ok(0);
            } else {
                self.decoder.reset(&mut self.input)
            };
            match result {
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => _ = io::copy(&mut (&mut self.input).take(length.into()), &mut io::sink())?,
                result => result.map_err(io::Error::other)?,
            }
        }
        self.decoder.read(buffer)
    }
}
