//! Lists that grow with every message of a run.

use super::raw;

/// The room that a list starts with. `malloc` maps a block of over 32 MiB by itself.
const RESERVED: usize = 40 << 20;
/// The part of a list that keeps small pages, because a short run would not repay a huge one.
const SMALL_PART: usize = 256 << 10;
const HUGE_PAGE: usize = 2 << 20;

/// Returns an empty list for which memory is reserved, outside the heap of the code under test.
///
/// Only the pages that it uses cost anything. An ordinary list is copied whenever it doubles, and
/// each copy faults in new pages.
pub fn long_list<T>() -> Vec<T> {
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
