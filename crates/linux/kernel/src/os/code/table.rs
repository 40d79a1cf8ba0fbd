//! A binary's sites and functions, as bytes that processes can share and search without parsing.
//!
//! A header is followed by the sites and then the functions, each in the order of their addresses.
//! All are records of the same size.

use crate::memory::{Plain, plain};
use std::ffi::CStr;

/// The instruction `pause`.
pub(super) const PAUSE: [u8; 2] = [0xf3, 0x90];

const RECORD: usize = 32;
type Record = [u8; RECORD];

/// The kind of access that an instruction makes to an atomic.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Access {
    /// A read.
    Load,
    /// A write.
    Store,
    /// A read-modify-write, such as taking a lock.
    Update,
}

/// An instruction before and after which a thread can be preempted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Site {
    pub(crate) address: u64,
    pub(crate) access: Access,
    /// If an operand is relative to `rip`: the position of that displacement in its code.
    pub(crate) relative_at: Option<u8>,
    len: u8,
    code: [u8; 16],
}

#[derive(Clone, Copy)]
pub(super) struct Function {
    pub(super) start: u64,
    pub(super) end: u64,
    /// The file offset of the function's mangled name, or 0 if it has no symbol.
    pub(super) symbol_at: u64,
}

plain! {
    struct Header { sites: u64, is_c_library: u64, unused: [u8; 16] }
}

plain! {
    struct SiteRecord { address: u64, code: [u8; 16], len: u16, access: u16, relative_at: u32 }
}

plain! {
    struct FunctionRecord { start: u64, end: u64, symbol_at: u64, unused: u64 }
}

/// A view of the bytes that [`encode`] has made.
pub(super) struct Table {
    is_c_library: bool,
    sites: &'static [Record],
    functions: &'static [Record],
}

impl Site {
    pub(super) fn new(address: u64, access: Access, bytes: &[u8], relative_at: Option<u8>) -> Self {
        let mut code = [0; 16];
        code[..bytes.len()].copy_from_slice(bytes);
        Self { address, access, relative_at, len: bytes.len() as u8, code }
    }

    pub(crate) fn code(&self) -> &[u8] {
        &self.code[..self.len.into()]
    }

    /// Returns whether it is a `pause`, with which a loop waits for another thread. That accesses
    /// nothing, and only keeps such a loop from running while its rival is preempted.
    pub(crate) fn is_pause(&self) -> bool {
        self.code() == PAUSE
    }

    /// Returns the address of the next instruction.
    #[cfg(target_arch = "x86_64")]
    pub(crate) fn end(&self) -> u64 {
        self.address + u64::from(self.len)
    }

    pub(super) fn moved(self, by: u64) -> Self {
        Self { address: self.address.wrapping_add(by), ..self }
    }

    fn decode(record: &Record) -> Self {
        let SiteRecord { address, code, len, access, relative_at } = SiteRecord::decode(record);
        Self {
            address,
            access: [Access::Load, Access::Store, Access::Update][usize::from(access)],
            relative_at: (relative_at > 0).then_some(relative_at as u8),
            len: len as u8,
            code,
        }
    }
}

impl Function {
    /// Returns its mangled name, which is empty if it has none.
    pub(super) fn symbol<'a>(&self, file: &'a [u8]) -> &'a [u8] {
        if self.symbol_at == 0 {
            return &[];
        }
        let rest = file.get(self.symbol_at as usize..);
        rest.and_then(|rest| CStr::from_bytes_until_nul(rest).ok()).map_or(&[], CStr::to_bytes)
    }
}

/// Returns the bytes of a table.
pub(super) fn encode(sites: &[Site], functions: &[Function], is_c_library: bool) -> Vec<u8> {
    let mut records = Vec::with_capacity(1 + sites.len() + functions.len());
    let header =
        Header { sites: sites.len() as u64, is_c_library: is_c_library.into(), unused: [0; 16] };
    records.push(record(&header));

    records.extend(sites.iter().map(|&Site { address, access, relative_at, len, code }| {
        let relative_at = relative_at.unwrap_or(0).into();
        record(&SiteRecord { address, code, len: len.into(), access: access as u16, relative_at })
    }));
    records.extend(functions.iter().map(|&Function { start, end, symbol_at }| {
        record(&FunctionRecord { start, end, symbol_at, unused: 0 })
    }));
    records.into_flattened()
}

fn record(value: &impl Plain) -> Record {
    let mut record = [0; RECORD];
    value.encode(&mut record);
    record
}

/// Returns the address with which a site's or a function's record begins.
fn address_of(record: &Record) -> u64 {
    u64::from_le_bytes(*record.first_chunk().expect("a record is longer than a word"))
}

impl Table {
    pub(super) fn new(bytes: &'static [u8]) -> Option<Self> {
        let (header, rest) = bytes.as_chunks::<RECORD>().0.split_first()?;
        let header = Header::decode(header);
        let (sites, functions) = rest.split_at_checked(header.sites as usize)?;
        Some(Self { is_c_library: header.is_c_library != 0, sites, functions })
    }

    pub(super) fn is_c_library(&self) -> bool {
        self.is_c_library
    }

    pub(super) fn has_functions(&self) -> bool {
        !self.functions.is_empty()
    }

    pub(super) fn sites(&self) -> impl Iterator<Item = Site> {
        self.sites.iter().map(Site::decode)
    }

    pub(super) fn site_at(&self, address: u64) -> Option<Site> {
        let index = self.sites.binary_search_by_key(&address, address_of).ok()?;
        Some(Site::decode(&self.sites[index]))
    }

    pub(super) fn function_at(&self, address: u64) -> Option<Function> {
        let later = self.functions.partition_point(|record| address_of(record) <= address);
        let FunctionRecord { start, end, symbol_at, .. } =
            FunctionRecord::decode(&self.functions[later.checked_sub(1)?]);
        (address < end).then_some(Function { start, end, symbol_at })
    }
}
