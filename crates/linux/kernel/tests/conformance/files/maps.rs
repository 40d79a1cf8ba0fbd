//! Maps of files and of anonymous memory.

use super::calls::{contents, create};
use super::{c, checked, compare_transcripts, see};
use crate::harness::compare;
use libc::*;
use std::fs::{self, File};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileExt as _;
use std::ptr::null_mut;

/// A multiple of the page size on every platform.
const SPAN: usize = 1 << 16;
const READ_WRITE: i32 = PROT_READ | PROT_WRITE;

/// The address of a map, which is leaked unless a test unmaps it.
#[derive(Clone, Copy)]
struct Map(*mut c_void);

impl Map {
    fn new(fd: i32, len: usize, protection: i32, flags: i32, offset: usize) -> Result<Self, i32> {
        // SAFETY: without `MAP_FIXED`, no existing memory is affected.
        let base = unsafe { mmap(null_mut(), len, protection, flags, fd, offset as i64) };
        checked(base as isize).map(|_| Self(base))
    }

    fn at(self, offset: usize) -> *mut c_void {
        self.0.wrapping_byte_add(offset)
    }

    fn get(self, offset: usize) -> char {
        // SAFETY: the tests read only where the map and its file both extend.
        unsafe { self.at(offset).cast::<u8>().read_volatile().into() }
    }

    fn set(self, offset: usize, value: u8) {
        // SAFETY: as in `get`, for writable maps.
        unsafe { self.at(offset).cast::<u8>().write_volatile(value) };
    }
}

#[isolated::test]
fn maps_are_coherent_with_each_other_and_with_calls() {
    compare_transcripts(|root| {
        let (file, mut seen) = (create(root.join("file"), "abcd"), Vec::new());
        let [first, second, private] = [MAP_SHARED, MAP_SHARED, MAP_PRIVATE]
            .map(|flags| Map::new(file.as_raw_fd(), 4, READ_WRITE, flags, 0).unwrap());
        let all = |offset| [first, second, private].map(|map| map.get(offset));
        see!(seen, first.set(0, b'1'), all(0), contents(&file));
        see!(seen, file.write_at(b"2", 1), all(1), private.set(2, b'3'), all(2), contents(&file));
        see!(seen, c!(msync(first.0, 4, MS_SYNC)), file.set_len(1), file.set_len(4), all(1));
        see!(seen, drop(file), second.set(3, b'4'), fs::read(root.join("file")));
        see!(
            seen,
            [first, second, private].map(|map| c!(munmap(map.0, 4))),
            fs::read(root.join("file"))
        );
        seen
    });
}

#[isolated::test]
fn a_map_can_be_split_moved_and_made_writable() {
    compare_transcripts(|root| {
        let (file, mut seen) = (create(root.join("file"), ""), Vec::new());
        file.set_len(9 * SPAN as u64).unwrap();
        let stored = || contents(&file).match_indices('x').map(|(at, _)| at).collect::<Vec<_>>();
        let map = Map::new(file.as_raw_fd(), 3 * SPAN, PROT_READ, MAP_SHARED, SPAN).unwrap();
        see!(seen, c!(mprotect(map.0, 3 * SPAN, READ_WRITE)), map.set(SPAN, b'x'));
        see!(
            seen,
            c!(munmap(map.at(SPAN), SPAN)),
            map.set(0, b'x'),
            c!(munmap(map.0, SPAN)),
            stored()
        );
        // SAFETY: the range is the rest of the map, which is not used again.
        let moved = Map(unsafe { mremap(map.at(2 * SPAN), SPAN, 5 * SPAN, MREMAP_MAYMOVE) });
        see!(seen, moved.set(4 * SPAN, b'x'), stored(), c!(msync(moved.0, SPAN, MS_SYNC)));
        see!(seen, moved.set(1, b'x'), c!(munmap(moved.0, 5 * SPAN)), stored());
        seen
    });
}

#[isolated::test]
fn a_file_can_be_mapped_over_reserved_memory() {
    let seen = compare(|root| {
        let file = create(root.join("file"), "abc");
        let map = Map::new(-1, SPAN, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, 0).unwrap();
        for (flags, fd) in [(MAP_SHARED, file.as_raw_fd()), (MAP_PRIVATE | MAP_ANONYMOUS, -1)] {
            // SAFETY: the range was reserved above, and nothing refers to it.
            assert_eq!(unsafe { mmap(map.0, SPAN, READ_WRITE, flags | MAP_FIXED, fd, 0) }, map.0);
            map.set(usize::from(fd < 0), b'x');
        }
        (map.get(0), contents(&file))
    });
    assert_eq!(seen, ('\0', "xbc".into()));
}

#[isolated::test]
fn maps_check_their_arguments() {
    compare_transcripts(|root| {
        let (file, mut seen) = (create(root.join("file"), "text"), Vec::new());
        let write_only = File::options().write(true).open(root.join("file")).unwrap();
        let [read_only, directory, zero] =
            [&root.join("file"), root, "/dev/zero".as_ref()].map(|path| File::open(path).unwrap());
        for fd in [&file, &write_only, &read_only, &directory, &zero].map(File::as_raw_fd) {
            for flags in [MAP_SHARED, MAP_PRIVATE] {
                see!(seen, Map::new(fd, 1, READ_WRITE, flags, 0).map(|map| map.get(0)));
            }
        }
        let (fd, attempt) =
            (file.as_raw_fd(), |fd, len, flags, at| Map::new(fd, len, 1, flags, at).err());
        see!(
            seen,
            attempt(fd, 0, MAP_SHARED, 0),
            attempt(fd, 1, 0, 0),
            attempt(fd, 1, MAP_SHARED, 1)
        );
        let map = Map::new(read_only.as_raw_fd(), 1, PROT_READ, MAP_SHARED, 0).unwrap();
        see!(seen, attempt(-1, 1, MAP_SHARED, 0), c!(mprotect(map.0, 1, READ_WRITE)));
        see!(seen, c!(msync(map.at(1), 1, MS_SYNC)), c!(msync(map.0, 1, MS_SYNC | MS_ASYNC)));
        see!(seen, c!(munmap(map.at(1), 1)), c!(munmap(map.0, 0)), map.get(1));
        seen
    });
}

#[isolated::test]
fn anonymous_memory_works() {
    compare_transcripts(|_| {
        let map = Map::new(-1, SPAN, READ_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, 0).unwrap();
        let (mut resident, mut seen) = (0, Vec::new());
        see!(seen, map.set(0, b'x'), c!(mincore(map.0, 1, &mut resident)), resident);
        see!(seen, c!(madvise(map.0, SPAN, MADV_DONTNEED)), map.get(0));
        see!(seen, c!(madvise(map.0, SPAN, MADV_FREE)), c!(munmap(map.0, SPAN)));
        // The allocator maps, remaps and unmaps this.
        let mut large = vec![0_u8; 40 << 20];
        see!(seen, large.reserve(80 << 20), large[9]);
        seen
    });
}

#[isolated::test]
fn a_library_of_the_host_can_be_loaded() {
    let load = |_: &std::path::Path| {
        // SAFETY: the names have terminating zeros, and this part of glibc is safe to initialize.
        unsafe {
            let library = dlopen(c"libresolv.so.2".as_ptr(), RTLD_NOW);
            !library.is_null() && !dlsym(library, c"inet_net_pton".as_ptr()).is_null()
        }
    };
    assert!(compare(load));
}

#[isolated::test]
fn a_backtrace_has_symbols() {
    #[inline(never)]
    fn capture() -> String {
        std::backtrace::Backtrace::force_capture().to_string()
    }

    let trace = crate::harness::simulated(|_| capture());
    assert!(trace.is_ok_and(|trace| trace.contains("a_backtrace_has_symbols")));
}
