//! The contents of a file, as sparse pages.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

/// The unit in which files are stored and written back, in bytes.
pub(crate) const PAGE: u64 = 4096;

/// The indices of all pages of a file.
pub(crate) const ALL_PAGES: Range<u64> = 0..u64::MAX / PAGE;

/// A change to a file's contents.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Write {
    /// Stores bytes, which must not be empty, and extends the file if necessary.
    Data { offset: u64, bytes: Vec<u8> },
    /// Truncates or extends the file.
    Length(u64),
    /// Zeroes a range, and keeps the length.
    Hole(Range<u64>),
}

impl Write {
    /// Returns a description for reports, such as `9 bytes at 4096`.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Data { offset, bytes } if bytes.len() == 1 => format!("1 byte at {offset}"),
            Self::Data { offset, bytes } => format!("{} bytes at {offset}", bytes.len()),
            Self::Length(len) => format!("the length {len}"),
            Self::Hole(hole) => format!("{} zeros at {}", hole.end - hole.start, hole.start),
        }
    }
}

/// Returns the indices of the pages that a range of bytes touches.
pub(crate) fn pages_of(bytes: &Range<u64>) -> Range<u64> {
    bytes.start / PAGE..bytes.end.div_ceil(PAGE)
}

/// One page of a file. Copies of the file share it until one of them changes it.
#[derive(Clone)]
pub(super) struct Page {
    /// They are borrowed from the map of a prepared disk, or else owned.
    pub(super) bytes: Cow<'static, [u8]>,
    hash: OnceLock<Option<u64>>,
}

impl Page {
    pub(super) fn new(bytes: impl Into<Cow<'static, [u8]>>) -> Arc<Self> {
        Arc::new(Self { bytes: bytes.into(), hash: OnceLock::new() })
    }

    /// Returns a hash of the bytes, or `None` if all are zero.
    pub(super) fn hash(&self) -> Option<u64> {
        static ZEROS: [u8; PAGE as usize] = [0; PAGE as usize];
        *self.hash.get_or_init(|| (*self.bytes != ZEROS).then(|| crate::log::hash(&self.bytes)))
    }

    fn bytes_mut(page: &mut Arc<Self>) -> &mut [u8] {
        let page = Arc::make_mut(page);
        page.hash.take();
        page.bytes.to_mut()
    }
}

/// A file's contents, stored as sparse pages. Missing pages and bytes past the length are zero.
#[derive(Clone, Default)]
pub(crate) struct Pages {
    pub(super) len: u64,
    /// Copies share this table too, so that a large file costs nothing until it changes.
    pub(super) pages: Arc<BTreeMap<u64, Arc<Page>>>,
}

impl Pages {
    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    /// Iterates over the stored pages, with their offsets. The last one may be short.
    pub(crate) fn stored(&self) -> impl ExactSizeIterator<Item = (u64, &[u8])> {
        self.pages.iter().map(|(index, page)| {
            (index * PAGE, &page.bytes[..(self.len - index * PAGE).min(PAGE) as usize])
        })
    }

    /// Returns at most `limit` bytes from `offset`.
    pub(crate) fn read(&self, offset: u64, limit: u64) -> Vec<u8> {
        let mut bytes = vec![0; self.len.saturating_sub(offset).min(limit) as usize];
        let range = offset..offset + bytes.len() as u64;
        for (index, page) in self.pages.range(pages_of(&range)) {
            let (in_page, in_range) = overlap(*index, &range);
            bytes[in_range].copy_from_slice(&page.bytes[in_page]);
        }
        bytes
    }

    pub(crate) fn apply(&mut self, write: &Write) {
        match write {
            Write::Data { offset, bytes } => {
                let range = *offset..offset + bytes.len() as u64;
                let pages = Arc::make_mut(&mut self.pages);
                for index in pages_of(&range) {
                    let zeros = || Page::new(vec![0; PAGE as usize]);
                    let page = Page::bytes_mut(pages.entry(index).or_insert_with(zeros));
                    let (in_page, in_range) = overlap(index, &range);
                    page[in_page].copy_from_slice(&bytes[in_range]);
                }
                self.len = self.len.max(range.end);
            }
            Write::Length(len) => {
                if *len < self.len {
                    self.zero(*len..self.len.next_multiple_of(PAGE));
                }
                self.len = *len;
            }
            Write::Hole(range) => self.zero(range.clone()),
        }
    }

    fn zero(&mut self, range: Range<u64>) {
        let (pages, mut emptied) = (Arc::make_mut(&mut self.pages), Vec::new());
        for (index, page) in pages.range_mut(pages_of(&range)) {
            match overlap(*index, &range).0 {
                in_page if in_page.len() == page.bytes.len() => emptied.push(*index),
                in_page => Page::bytes_mut(page)[in_page].fill(0),
            }
        }
        for index in emptied {
            pages.remove(&index);
        }
    }

    /// Returns the first offset from `offset` that is in a stored page.
    pub(crate) fn next_data(&self, offset: u64) -> Option<u64> {
        self.pages.range(offset / PAGE..).next().map(|(index, _)| offset.max(index * PAGE))
    }

    /// Returns the first offset from `offset` that is in a hole, or else the file's length.
    pub(crate) fn next_hole(&self, offset: u64) -> u64 {
        let mut index = offset / PAGE;
        while self.pages.contains_key(&index) {
            index += 1;
        }
        offset.max(index * PAGE).min(self.len)
    }
}

/// Returns the overlap of a page and a byte range twice: as offsets within the page, and as offsets
/// within the range.
fn overlap(index: u64, range: &Range<u64>) -> (Range<usize>, Range<usize>) {
    let base = index * PAGE;
    let (start, end) = (range.start.max(base), range.end.min(base + PAGE));
    let relative = |origin: u64| (start - origin) as usize..(end - origin) as usize;
    (relative(base), relative(range.start))
}
