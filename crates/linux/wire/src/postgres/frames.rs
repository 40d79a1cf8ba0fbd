//! Splits PostgreSQL's streams into frames, and rows into values.
//!
//! The decoder reads whole connections with this. A [`preview`](crate::preview) has only one piece
//! of a stream, so its functions here accept any bytes, and their results must never change.

use super::{client, server};
use crate::Reader;
use std::ops::Range;

/// The size of the length of a frame or a value.
const LENGTH_SIZE: usize = 4;
/// The size of a frame's kind and its length.
const HEADER_SIZE: usize = 1 + LENGTH_SIZE;
/// A greater length suggests that the bytes are no header.
const MAX_PLAUSIBLE_LEN: usize = (1 << 24) - 1;

struct Header {
    kind: u8,
    /// The length of the body, and of this number itself.
    len: usize,
}

pub(super) struct Frame<'a> {
    pub(super) kind: u8,
    pub(super) body: Reader<'a>,
}

/// A parameter, or a column of a row.
pub(super) enum Value<'a> {
    Null,
    Bytes(&'a [u8]),
}

#[inline]
fn read_header(stream: &mut Reader<'_>) -> Option<Header> {
    let [kind, len @ ..] = stream.array::<HEADER_SIZE>()?;
    Some(Header { kind, len: u32::from_be_bytes(len) as usize })
}

/// Reads a frame. If that is incomplete, the stream stays where it is.
#[inline]
pub(super) fn read_frame<'a>(stream: &mut Reader<'a>) -> Option<Frame<'a>> {
    let mut ahead = *stream;
    let Header { kind, len } = read_header(&mut ahead)?;
    let body = Reader::new(ahead.take(len.checked_sub(LENGTH_SIZE)?)?);

    *stream = ahead;
    Some(Frame { kind, body })
}

#[inline]
pub(super) fn read_value<'a>(body: &mut Reader<'a>) -> Option<Value<'a>> {
    // A null has the length -1.
    match usize::try_from(i32::from_be_bytes(body.array()?)) {
        Ok(len) => body.take(len).map(Value::Bytes),
        Err(_) => Some(Value::Null),
    }
}

/// Formats the rows of a reply, as in `row: 7 | NULL`, until that is longer than `enough`. Returns
/// `None` if there is no row, or if the body of a frame is cut off before that.
#[inline]
pub(crate) fn first_rows(reply: &[u8], enough: usize) -> Option<Vec<u8>> {
    let mut stream = Reader::new(reply);
    let mut text = Vec::new();

    while stream.rest.len() >= HEADER_SIZE && text.len() <= enough {
        let Frame { kind, mut body } = read_frame(&mut stream)?;
        // The frame's end, and not its count of values, decides how many are shown.
        if kind != server::DATA_ROW || body.take(size_of::<u16>()).is_none() {
            continue;
        }

        let mut separator: &[u8] = b"row: ";
        while body.rest.len() >= LENGTH_SIZE {
            text.extend_from_slice(separator);
            match read_value(&mut body)? {
                Value::Null => text.extend_from_slice(b"NULL"),
                Value::Bytes(bytes) => text.extend_from_slice(bytes),
            }
            text.push(b' ');
            separator = b"| ";
        }
    }

    let _last_space = text.pop()?;
    Some(text)
}

/// Returns whether bytes begin like a client's frame with a password.
#[inline]
pub(crate) fn is_password(bytes: &[u8]) -> bool {
    matches!(bytes, [client::PASSWORD, 0, 0, ..])
}

/// Visits the place of each frame's length, for as long as the bytes look like frames.
#[inline]
pub(crate) fn for_each_length(bytes: &[u8], mut visit: impl FnMut(Range<usize>)) {
    // The first message of a client has no kind.
    if let [0, 0, _, _, ..] = bytes {
        return visit(0..LENGTH_SIZE);
    }

    let mut frame_start = 0;
    while let Some(rest) = bytes.get(frame_start..)
        && let Some(Header { kind, len }) = read_header(&mut Reader::new(rest))
        && matches!(kind, b'1'..=b'z')
        && len <= MAX_PLAUSIBLE_LEN
    {
        let length_start = frame_start + 1;
        visit(length_start..length_start + LENGTH_SIZE);
        frame_start = length_start + len;
    }
}
