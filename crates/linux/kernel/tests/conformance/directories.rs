//! The C library's directory streams, and the functions that are built on them.

use crate::files::c_path;
use crate::harness::{compare, simulated};
use libc::{DIR, dirent64};
use std::ffi::{CStr, CString};
use std::fs;
use std::path::Path;

/// Fills a directory, so that it has 200 entries with `.` and `..`.
fn fill(directory: &Path) -> CString {
    (1..198).for_each(|n| fs::write(directory.join(format!("file-{n}")), "").unwrap());
    fs::write(directory.join("n".repeat(255)), "").unwrap();
    c_path(directory)
}

/// Reads at most `limit` names, with `readdir_r`, `readdir64_r` and `readdir64` in turn.
///
/// # Safety
/// The stream must be open.
unsafe fn read(stream: *mut DIR, limit: usize) -> Vec<CString> {
    // SAFETY: the caller vouches for the stream, and the other pointers are to locals.
    let next = |index| unsafe {
        let (mut entry, mut result): (dirent64, *mut dirent64) = std::mem::zeroed();
        let (into, to) = (&raw mut entry, &raw mut result);
        match index % 3 {
            0 => assert_eq!(libc::readdir_r(stream, into.cast(), to.cast()), 0),
            1 => assert_eq!(libc::readdir64_r(stream, into, to), 0),
            _ => result = libc::readdir64(stream),
        }
        (!result.is_null()).then(|| CStr::from_ptr((&raw const (*result).d_name).cast()).into())
    };
    (0..limit).map_while(next).collect()
}

#[isolated::test]
fn a_stream_can_be_read_in_every_way_and_repositioned() {
    // SAFETY: the stream is open until the last call.
    let seen = compare(|directory| unsafe {
        let stream = libc::opendir(fill(directory).as_ptr());
        let (start, first) = (libc::telldir(stream), read(stream, 150));
        let (middle, rest) = (libc::telldir(stream), read(stream, 1000));
        libc::seekdir(stream, middle);
        let mut repeats = libc::telldir(stream) == middle && read(stream, 1000) == rest;
        libc::seekdir(stream, start);
        repeats &= read(stream, 150) == first;
        libc::rewinddir(stream);
        let mut all = read(stream, 1000);
        all.sort();
        (rest.len(), repeats, libc::closedir(stream), all)
    });
    assert_eq!((seen.0, seen.1, seen.3.len()), (50, true, 200));
}

#[isolated::test]
fn a_removed_directory_is_empty_and_its_descriptor_closes_on_exec() {
    // SAFETY: the stream is open until the last call, and `errno` is this thread's.
    compare(|directory| unsafe {
        let path = directory.join("removed");
        fs::create_dir(&path).unwrap();
        let stream = libc::fdopendir(libc::open(c_path(&path).as_ptr(), libc::O_RDONLY));
        fs::remove_dir(path).unwrap();
        *libc::__errno_location() = 0;
        let end = (libc::readdir(stream).is_null(), *libc::__errno_location());
        (end, libc::fcntl(libc::dirfd(stream), libc::F_GETFD), libc::closedir(stream))
    });
}

#[isolated::test]
#[cfg(target_arch = "x86_64")]
fn scandir_glob_and_nftw_see_every_entry() {
    use libc::{c_char, c_int, c_void};
    use std::ptr::null_mut;
    type Visit = extern "C" fn(*const c_char, *const c_void, c_int, *mut c_void) -> c_int;
    unsafe extern "C" {
        fn scandir(
            path: *const c_char,
            list: *mut *mut c_void,
            filter: usize,
            order: usize,
        ) -> c_int;
        fn nftw(path: *const c_char, visit: Visit, descriptors: c_int, flags: c_int) -> c_int;
    }
    thread_local!(static VISITED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) });
    extern "C" fn visit(_: *const c_char, _: *const c_void, _: c_int, _: *mut c_void) -> c_int {
        VISITED.set(VISITED.get() + 1);
        0
    }
    // SAFETY: the pointers are to strings and locals. The results are leaked.
    let seen = compare(|directory| unsafe {
        let (path, mut matches) = (fill(directory), std::mem::zeroed());
        libc::glob(c_path(directory.join("file-1?")).as_ptr(), 0, None, &mut matches);
        nftw(path.as_ptr(), visit, 4, 0);
        (scandir(path.as_ptr(), &mut null_mut(), 0, 0), matches.gl_pathc, VISITED.take())
    });
    assert_eq!(seen, (200, 10, 199));
}

#[isolated::test]
fn a_stream_from_outside_the_simulation_stays_with_the_c_library() {
    let directory = tempfile::tempdir().unwrap();
    // SAFETY: the stream is open until the last call, and one thread uses it at a time.
    unsafe {
        let stream = libc::opendir(fill(directory.path()).as_ptr());
        // The first read fetches all entries, so the simulated thread needs no descriptor.
        let (address, first) = (stream.expose_provenance(), read(stream, 1).len());
        let rest =
            simulated(move |_| read(std::ptr::with_exposed_provenance_mut(address), 199).len());
        assert_eq!((first, rest, libc::closedir(stream)), (1, Ok(199), 0));
    }
}
