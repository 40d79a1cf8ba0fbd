//! The *objects* of this process, which are its executable and its shared libraries, and the values
//! with which their statics have started.
//!
//! Those *first values* are copied after relocation, but before any constructor. A later copy could
//! have pointers to the heap, and two processes would then own one allocation.

use crate::os::raw;
use libc::{Elf64_Phdr, c_char, c_int, c_void, dl_phdr_info};
use std::ffi::CStr;
use std::ops::Range;
use std::sync::OnceLock;

/// A function of an object's `.init_array`, which gets the arguments of C's `main`.
pub(crate) type Constructor = unsafe extern "C" fn(c_int, *const *const c_char, *const *mut c_char);

/// The most writable segments whose first values are kept. An object has one or two.
const MAX_SEGMENTS: usize = 512;

/// The starts of the names of glibc's libraries, and of the compilers' own. Tribunal runs on them,
/// and they manage the heap and the threads of all processes.
const RUNTIME_LIBRARIES: [&str; 14] = [
    "ld-linux",
    "linux-vdso",
    "libc.so",
    "libm.so",
    "libdl.so",
    "librt.so",
    "libpthread.so",
    "libutil.so",
    "libresolv.so",
    "libnss_",
    "libgcc_s.so",
    "libstdc++.so",
    "libc++",
    "libunwind",
];

/// The tags of the dynamic section that name constructors.
const DT_INIT: usize = 12;
const DT_INIT_ARRAY: usize = 25;
const DT_INIT_ARRAYSZ: usize = 27;

/// The first values of the part of a writable segment that is not all zeros.
#[derive(Clone, Copy, Default)]
struct FirstValues {
    start: usize,
    bytes: &'static [u8],
}

static FIRST_VALUES: OnceLock<[FirstValues; MAX_SEGMENTS]> = OnceLock::new();

// SAFETY: the dynamic linker calls this section's functions before all constructors, and this one
// needs none of them: it neither allocates, nor uses the environment.
#[unsafe(link_section = ".preinit_array")]
#[used]
static BEFORE_CONSTRUCTORS: extern "C" fn() = copy_first_values;

extern "C" fn copy_first_values() {
    let mut all = [FirstValues::default(); MAX_SEGMENTS];
    let mut free = all.iter_mut();
    Object::for_each(&mut |object| {
        for (segment, slot) in object.writable_segments().zip(&mut free) {
            let (start, len) = (object.base + segment.p_vaddr as usize, segment.p_filesz as usize);
            let map = map_zeros(len.max(1));
            // SAFETY: both ranges have this length, no other thread exists, and the map stays.
            let bytes = unsafe {
                copy_changes(bytes_at(start..start + len), map, &[]);
                bytes_at(map..map + len)
            };
            *slot = FirstValues { start, bytes };
        }
    });
    _ = FIRST_VALUES.set(all);
}

fn segment_with(address: usize) -> Option<&'static FirstValues> {
    // This reference also makes the linker keep the hook.
    std::hint::black_box(&BEFORE_CONSTRUCTORS);
    let has = |first: &&FirstValues| address.wrapping_sub(first.start) < first.bytes.len();
    FIRST_VALUES.get()?.iter().take_while(|first| first.start != 0).find(has)
}

/// Returns the first values of a range within one segment. Any bytes that it lacks are zeros.
pub(super) fn first_values(range: Range<usize>) -> &'static [u8] {
    let Some(FirstValues { start, bytes }) = segment_with(range.start) else { return &[] };
    &bytes[range.start - start..bytes.len().min(range.end - start)]
}

/// The executable or a shared library.
#[derive(Clone, Copy)]
pub(super) struct Object {
    /// What this process adds to the addresses in its file.
    pub(super) base: usize,
    /// The address of the calling thread's thread-local storage for it.
    pub(super) thread_locals: usize,
    path: &'static CStr,
    segments: &'static [Elf64_Phdr],
}

impl Object {
    /// Returns the loaded objects, starting with the executable. None may be closed afterwards.
    pub(super) fn all() -> Vec<Self> {
        let mut all = Vec::new();
        Self::for_each(&mut |object| all.push(object));
        all
    }

    fn for_each(mut visit: &mut dyn FnMut(Self)) {
        unsafe extern "C" fn each(info: *mut dl_phdr_info, _: usize, visit: *mut c_void) -> c_int {
            // SAFETY: the linker passes a loaded object, and `visit` is the argument from below.
            unsafe {
                let info = &*info;
                (*visit.cast::<&mut dyn FnMut(Object)>())(Object {
                    base: info.dlpi_addr as usize,
                    thread_locals: info.dlpi_tls_data.addr(),
                    path: CStr::from_ptr(info.dlpi_name),
                    segments: std::slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into()),
                });
            }
            0
        }
        // SAFETY: `each` expects this type, which outlives the call.
        unsafe { libc::dl_iterate_phdr(Some(each), (&raw mut visit).cast()) };
    }

    /// Returns the path of a library with statics that was not loaded at the start, if any.
    pub(super) fn opened_later() -> Option<String> {
        let is_new = |object: &&Self| {
            let is_unknown = |segment: &Elf64_Phdr| {
                segment.p_filesz > 0 && segment_with(object.range_of(segment).start).is_none()
            };
            object.writable_segments().any(is_unknown) && !object.is_runtime()
        };
        Self::all().iter().find(is_new).map(|object| object.path.to_string_lossy().into_owned())
    }

    /// Returns whether this is one of the [`RUNTIME_LIBRARIES`], or a library with `malloc`.
    pub(super) fn is_runtime(&self) -> bool {
        let path = self.path.to_string_lossy();
        let name = path.rsplit('/').next().unwrap_or_default();
        let malloc = (libc::malloc as *const ()).addr();
        let has_malloc = self.segments.iter().any(|own| self.range_of(own).contains(&malloc));

        RUNTIME_LIBRARIES.iter().any(|start| name.starts_with(start))
            || path.contains("/gconv/")
            || has_malloc && !name.is_empty()
    }

    fn range_of(&self, segment: &Elf64_Phdr) -> Range<usize> {
        let start = self.base + segment.p_vaddr as usize;
        start..start + segment.p_memsz as usize
    }

    fn writable_segments(&self) -> impl Iterator<Item = &'static Elf64_Phdr> + use<> {
        let is_writable =
            |own: &&Elf64_Phdr| own.p_type == libc::PT_LOAD && own.p_flags & libc::PF_W != 0;
        self.segments.iter().filter(is_writable)
    }

    fn segment(&self, kind: u32) -> Option<Range<usize>> {
        self.segments.iter().find(|own| own.p_type == kind).map(|own| self.range_of(own))
    }

    /// Returns the addresses of its tables of pointers, which only relocation changes.
    pub(super) fn tables(&self) -> Range<usize> {
        self.segment(libc::PT_GNU_RELRO).unwrap_or_default()
    }

    /// Returns the addresses of its statics.
    pub(super) fn statics(&self) -> Vec<Range<usize>> {
        let tables = self.tables();
        let after_tables = |range: Range<usize>| match tables.contains(&range.start) {
            true => tables.end..range.end,
            false => range,
        };
        let ranges = self.writable_segments().map(|segment| after_tables(self.range_of(segment)));
        ranges.filter(|range| !range.is_empty()).collect()
    }

    /// Returns the addresses of its constructors, in the order in which they run.
    pub(super) fn constructors(&self) -> Vec<usize> {
        // SAFETY: the dynamic section is loaded, and nothing changes it any more.
        let entries = self.segment(libc::PT_DYNAMIC).map(|range| unsafe { words_at(range) });
        let entries = entries.unwrap_or_default().as_chunks().0;
        let value = |tag| entries.iter().find(|[own, _]| *own == tag).map(|[_, value]| *value);

        let mut all = Vec::from_iter(value(DT_INIT).map(|offset| self.base + offset));
        if let Some((offset, len)) = value(DT_INIT_ARRAY).zip(value(DT_INIT_ARRAYSZ)) {
            // SAFETY: so is the array, which has been relocated.
            all.extend(unsafe { words_at(self.base + offset..self.base + offset + len) });
        }
        all
    }
}

/// Returns the address of a new private map.
pub(super) fn map_zeros(len: usize) -> usize {
    let access = (libc::PROT_READ | libc::PROT_WRITE) as usize;
    let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE) as usize;
    // SAFETY: a map at an address of Linux's choice replaces nothing.
    let map = unsafe { raw::syscall(libc::SYS_mmap, [0, len, access, flags, usize::MAX, 0]) };
    usize::try_from(map).expect("the host has memory for a copy of the statics")
}

/// Copies `bytes` to a private map, whose pages take no memory where they stay as they are. The map
/// has the contents `old`, and then zeros.
///
/// # Safety
/// The map must be as long as `bytes` and apart from them, and nothing else may be using it.
pub(super) unsafe fn copy_changes(bytes: &[u8], map: usize, old: &[u8]) {
    const ZEROS: &[u8] = &[0; 4096];
    let old_chunks = old.chunks(ZEROS.len()).chain(std::iter::repeat(ZEROS));
    let chunks = bytes.chunks(ZEROS.len()).zip(old_chunks);

    for (address, (chunk, old)) in (map..).step_by(ZEROS.len()).zip(chunks) {
        if !old.starts_with(chunk) {
            let place = std::ptr::with_exposed_provenance_mut::<u8>(address);
            // SAFETY: the chunk has the same offset in `bytes` and in the map.
            unsafe { place.copy_from_nonoverlapping(chunk.as_ptr(), chunk.len()) };
        }
    }
}

/// # Safety
/// The range must be readable, and must not change while the slice is used.
pub(super) unsafe fn bytes_at(range: Range<usize>) -> &'static [u8] {
    // SAFETY: the caller vouches for it.
    unsafe {
        std::slice::from_raw_parts(std::ptr::with_exposed_provenance(range.start), range.len())
    }
}

/// Returns the aligned words within a range.
///
/// # Safety
/// As for [`bytes_at`].
pub(super) unsafe fn words_at(range: Range<usize>) -> &'static [usize] {
    // SAFETY: the caller vouches for the range, and any bytes are a valid word.
    unsafe { bytes_at(range).align_to().1 }
}
