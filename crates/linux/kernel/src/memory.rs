//! The view that handlers have of their caller's memory.

use crate::errno::{Errno, SysResult, fail};
use std::os::fd::BorrowedFd;

/// An address in the caller's memory.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub(crate) struct Addr(pub(crate) usize);

impl Addr {
    pub(crate) fn is_null(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn offset(self, bytes: usize) -> Self {
        Self(self.0.wrapping_add(bytes))
    }
}

/// The memory of a calling process.
///
/// A handler may access only what the call's man page says that the call accesses. [`Buffers`]
/// enforces that for data of variable length.
pub(crate) trait Memory: AddressSpace {
    /// Fills `into` from `address`.
    fn read(&self, address: Addr, into: &mut [u8]) -> Result<(), Errno>;

    /// Copies `bytes` to `address`.
    fn write(&self, address: Addr, bytes: &[u8]) -> Result<(), Errno>;
}

/// The arguments of an `mmap` call, with a real file in place of the simulated one.
#[derive(Clone, Copy)]
pub(crate) struct Mapping<'a> {
    pub(crate) address: Addr,
    pub(crate) len: usize,
    pub(crate) protection: i32,
    pub(crate) flags: i32,
    /// The file and the offset in it. `None` maps zeros.
    pub(crate) file: Option<(BorrowedFd<'a>, u64)>,
}

/// The layout of a calling process's memory.
pub(crate) trait AddressSpace {
    fn page_size(&self) -> usize;

    /// Fails with `ENOMEM` unless all of a range is mapped. `address` must be page-aligned.
    fn check_mapped(&self, address: Addr, len: usize) -> SysResult<()>;

    /// Carries out the caller's `mmap`. Only the handler of a call that maps memory may use this.
    fn map(&self, mapping: Mapping<'_>) -> SysResult<Addr>;

    /// Carries out the caller's `mremap`. Only the handler of that system call may use this.
    fn remap(
        &self,
        address: Addr,
        old_len: usize,
        len: usize,
        flags: i32,
        target: Addr,
    ) -> SysResult<Addr>;
}

impl dyn Memory + '_ {
    /// Reads a value.
    pub(crate) fn get<T: Plain>(&self, address: Addr) -> Result<T, Errno> {
        let bytes = &mut [0; MAX_PLAIN][..T::SIZE];
        self.read(address, bytes)?;
        Ok(T::decode(bytes))
    }

    /// Reads a value, unless the address is null.
    pub(crate) fn get_optional<T: Plain>(&self, address: Addr) -> Result<Option<T>, Errno> {
        if address.is_null() { Ok(None) } else { self.get(address).map(Some) }
    }

    /// Writes a value.
    pub(crate) fn put<T: Plain>(&self, address: Addr, value: &T) -> Result<(), Errno> {
        let bytes = &mut [0; MAX_PLAIN][..T::SIZE];
        value.encode(bytes);
        self.write(address, bytes)
    }

    /// Writes a value, unless the address is null.
    pub(crate) fn put_optional<T: Plain>(&self, address: Addr, value: &T) -> Result<(), Errno> {
        if address.is_null() { Ok(()) } else { self.put(address, value) }
    }

    /// Reads a string up to its terminating zero, which must be within `PATH_MAX` bytes.
    pub(crate) fn string(&self, address: Addr) -> Result<Vec<u8>, Errno> {
        self.string_within(address, libc::PATH_MAX as usize)?.ok_or(Errno(libc::ENAMETOOLONG))
    }

    /// Reads a string, or returns `None` if its terminating zero is not within `limit` bytes.
    pub(crate) fn string_within(
        &self,
        address: Addr,
        limit: usize,
    ) -> Result<Option<Vec<u8>>, Errno> {
        let mut string = Vec::new();
        while string.len() < limit {
            let mut byte = [0];
            self.read(address.offset(string.len()), &mut byte)?;
            if byte == [0] {
                return Ok(Some(string));
            }
            string.push(byte[0]);
        }
        Ok(None)
    }
}

/// The buffers of one call, treated as a single sequence of bytes. No access goes beyond them.
#[derive(Clone, Debug)]
pub(crate) enum Buffers {
    Single(IoVec),
    Vector(Vec<IoVec>),
}

impl Buffers {
    /// The most bytes that Linux transfers in one call.
    const MAX_LEN: usize = 0x7fff_f000;

    pub(crate) fn single(base: Addr, len: usize) -> Self {
        Self::Single(IoVec { base, len: len.min(Self::MAX_LEN) })
    }

    fn parts(&self) -> &[IoVec] {
        match self {
            Self::Single(part) => std::slice::from_ref(part),
            Self::Vector(parts) => parts,
        }
    }

    /// Reads an array of `struct iovec`.
    pub(crate) fn vector(memory: &dyn Memory, array: Addr, count: usize) -> Result<Self, Errno> {
        if count > libc::UIO_MAXIOV as usize {
            return fail(libc::EINVAL);
        }
        let mut room = Self::MAX_LEN;
        let parts = (0..count).map(|index| {
            let IoVec { base, len } = memory.get(array.offset(index * IoVec::SIZE))?;
            isize::try_from(len).or(fail(libc::EINVAL))?;
            let len = len.min(room);
            room -= len;
            Ok(IoVec { base, len })
        });
        let parts = parts.filter(|part| !matches!(part, Ok(IoVec { len: 0, .. })));
        parts.collect::<Result<_, _>>().map(Self::Vector)
    }

    /// Returns whether this is an `iovec` array with a total length of 0. Linux does not pass such
    /// a call on to the file.
    pub(crate) fn is_empty_vector(&self) -> bool {
        self.parts().is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.parts().iter().map(|part| part.len).sum()
    }

    /// Reads at most `limit` bytes, after the first `skip`.
    #[expect(clippy::slow_vector_initialization, reason = "most buffers are small")]
    pub(crate) fn gather(
        &self,
        memory: &dyn Memory,
        skip: usize,
        limit: usize,
    ) -> Result<Vec<u8>, Errno> {
        // `vec![0; n]` would use `calloc`, which does without glibc's fast cache.
        let mut bytes = Vec::new();
        bytes.resize(self.len().saturating_sub(skip).min(limit), 0);
        let mut done = 0;
        for IoVec { base, len } in self.window(skip, limit) {
            memory.read(base, &mut bytes[done..done + len])?;
            done += len;
        }
        Ok(bytes)
    }

    /// Writes as many of `bytes` as fit after the first `skip`, and returns their number.
    pub(crate) fn scatter(
        &self,
        memory: &dyn Memory,
        skip: usize,
        bytes: &[u8],
    ) -> Result<usize, Errno> {
        let mut done = 0;
        for IoVec { base, len } in self.window(skip, bytes.len()) {
            memory.write(base, &bytes[done..done + len])?;
            done += len;
        }
        Ok(done)
    }

    /// Returns the nonempty parts that hold at most `limit` bytes after the first `skip`.
    fn window(&self, mut skip: usize, mut limit: usize) -> impl Iterator<Item = IoVec> {
        self.parts().iter().filter_map(move |part| {
            let skipped = skip.min(part.len);
            let len = (part.len - skipped).min(limit);
            (skip, limit) = (skip - skipped, limit - len);
            (len > 0).then(|| IoVec { base: part.base.offset(skipped), len })
        })
    }
}

/// The size of the largest [`Plain`] type.
const MAX_PLAIN: usize = 256;

/// A value with a fixed layout in the caller's memory.
pub(crate) trait Plain: Sized {
    const SIZE: usize;

    /// Decodes exactly `SIZE` bytes.
    fn decode(bytes: &[u8]) -> Self;

    /// Encodes into exactly `SIZE` bytes.
    fn encode(&self, bytes: &mut [u8]);
}

impl<const N: usize> Plain for [u8; N] {
    const SIZE: usize = N;

    fn decode(bytes: &[u8]) -> Self {
        let mut array = [0; N];
        array.copy_from_slice(bytes);
        array
    }

    fn encode(&self, bytes: &mut [u8]) {
        bytes.copy_from_slice(self);
    }
}

macro_rules! integers {
    ($($type:ty)*) => {$(
        impl Plain for $type {
            const SIZE: usize = size_of::<Self>();

            fn decode(bytes: &[u8]) -> Self {
                Self::from_ne_bytes(Plain::decode(bytes))
            }

            fn encode(&self, bytes: &mut [u8]) {
                bytes.copy_from_slice(&self.to_ne_bytes());
            }
        }
    )*};
}
integers!(u8 i16 u16 i32 u32 i64 u64 usize);

impl Plain for Addr {
    const SIZE: usize = usize::SIZE;

    fn decode(bytes: &[u8]) -> Self {
        Self(usize::decode(bytes))
    }

    fn encode(&self, bytes: &mut [u8]) {
        self.0.encode(bytes);
    }
}

/// Defines a [`Plain`] struct. Its fields are packed, so padding must be declared as a field.
macro_rules! plain {
    ($(#[$meta:meta])* struct $name:ident { $($field:ident: $type:ty),* $(,)? }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
        pub(crate) struct $name {
            $(pub(crate) $field: $type),*
        }

        impl $crate::memory::Plain for $name {
            const SIZE: usize = 0 $(+ <$type as $crate::memory::Plain>::SIZE)*;

            fn decode(bytes: &[u8]) -> Self {
                let mut end = 0;
                Self {$($field: {
                    let start = end;
                    end += <$type as $crate::memory::Plain>::SIZE;
                    $crate::memory::Plain::decode(&bytes[start..end])
                }),*}
            }

            fn encode(&self, bytes: &mut [u8]) {
                let mut end = 0;
                $(
                    let start = end;
                    end += <$type as $crate::memory::Plain>::SIZE;
                    $crate::memory::Plain::encode(&self.$field, &mut bytes[start..end]);
                )*
            }
        }
    };
}
pub(crate) use plain;

plain! {
    /// `struct iovec`.
    struct IoVec { base: Addr, len: usize }
}

plain! {
    /// `struct timespec`.
    struct Timespec { seconds: i64, nanos: i64 }
}

plain! {
    /// `struct timeval`.
    struct Timeval { seconds: i64, micros: i64 }
}

/// Nanoseconds in a second.
pub(crate) const SECOND: u64 = 1_000_000_000;

impl Timespec {
    pub(crate) fn from_nanos(nanos: u64) -> Self {
        Self { seconds: (nanos / SECOND) as i64, nanos: (nanos % SECOND) as i64 }
    }

    /// Converts to nanoseconds, saturating. Fails with `EINVAL` if a field is out of range.
    pub(crate) fn to_nanos(self) -> Result<u64, Errno> {
        match (u64::try_from(self.seconds), u64::try_from(self.nanos)) {
            (Ok(seconds), Ok(nanos @ ..SECOND)) => {
                Ok(seconds.saturating_mul(SECOND).saturating_add(nanos))
            }
            _ => fail(libc::EINVAL),
        }
    }
}

impl Timeval {
    pub(crate) fn from_nanos(nanos: u64) -> Self {
        Self { seconds: (nanos / SECOND) as i64, micros: (nanos % SECOND / 1000) as i64 }
    }

    /// Converts to nanoseconds, saturating. Fails with `EINVAL` if a field is out of range.
    pub(crate) fn to_nanos(self) -> Result<u64, Errno> {
        Timespec { seconds: self.seconds, nanos: self.micros.saturating_mul(1000) }.to_nanos()
    }
}
