//! Reserves memory for the lists that grow with every message of a run.

use super::raw;

/// The initial capacity of a list, in bytes. `malloc` gives a block of over 32 MiB a memory map of
/// its own, outside the heap.
const RESERVED: usize = 40 << 20;
/// The number of bytes at the start of a list that stay on small pages, because a huge page would
/// cost a short run more than it saves.
const SMALL_PART: usize = 256 << 10;
const HUGE_PAGE: usize = 2 << 20;

/// Returns an empty list for which memory is reserved, outside the heap of the code under test.
///
/// Only the pages that it uses cost anything. An ordinary list is copied whenever it doubles, and
/// each copy faults in new pages. The calling thread's system calls must be real.
pub(crate) fn long_list<T>() -> Vec<T> {
    let mut list = Vec::new();
    if list.try_reserve_exact(RESERVED / size_of::<T>().max(1)).is_err() || size_of::<T>() == 0 {
        return list;
    }

    let start = (list.as_ptr() as usize + SMALL_PART).next_multiple_of(HUGE_PAGE);
    let len = RESERVED - SMALL_PART - 2 * HUGE_PAGE;
    // SAFETY: the range lies inside the list's block, and this advice changes no contents.
    unsafe { raw::syscall(libc::SYS_madvise, [start, len, libc::MADV_HUGEPAGE as usize, 0, 0, 0]) };
    list
}
