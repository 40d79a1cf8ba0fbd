//! Reads numbers and strings from bytes that may end anywhere.

/// A cursor over bytes. Its methods return `None` if too few are left.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    pub(crate) rest: &'a [u8],
    /// The number of bytes taken so far.
    pub(crate) at: usize,
}

impl<'a> Reader<'a> {
    #[inline]
    pub(crate) fn new(rest: &'a [u8]) -> Self {
        Self { rest, at: 0 }
    }

    #[inline]
    pub(crate) fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let taken = self.rest.split_off(..count)?;
        self.at += count;
        Some(taken)
    }

    #[inline]
    pub(crate) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.first_chunk().copied()
    }

    /// Takes the bytes before a terminator, and skips that.
    pub(crate) fn until(&mut self, end: &[u8]) -> Option<&'a [u8]> {
        let taken = self.take(find(self.rest, end)?)?;
        self.take(end.len())?;
        Some(taken)
    }

    pub(crate) fn big_endian(&mut self, count: usize) -> Option<u64> {
        Some(self.take(count)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    pub(crate) fn little_endian(&mut self, count: usize) -> Option<u64> {
        Some(self.take(count)?.iter().rfold(0, |number, byte| number << 8 | u64::from(*byte)))
    }
}

/// Interprets the lowest one to eight bytes of a number as signed.
pub(crate) fn signed(number: u64, bytes: usize) -> i64 {
    let unused_bits = 64 - 8 * bytes;
    ((number << unused_bits) as i64) >> unused_bits
}

/// Returns the position of some bytes within others.
pub fn find(bytes: &[u8], part: &[u8]) -> Option<usize> {
    bytes.windows(part.len()).position(|window| window == part)
}
