//! Calls on the address space.
//!
//! The allocator makes these calls while it holds its lock. So for anonymous memory, the handlers
//! return [`Stop::Native`] without allocating or freeing.

use super::sync::{FALLIBLE, sync_error, wait_for_sync};
use super::{Call, check_flags};
use crate::disk::{SyncTarget, Write};
use crate::errno::{Stop, SysResult, fail, unsupported};
use crate::file::WRITE_SEALS;
use crate::fs::{Body, Device, Map};
use crate::id::Ino;
use crate::memory::{Addr, Mapping};
use crate::syscall::flags::*;
use libc::{MAP_SHARED_VALIDATE, PROT_WRITE};
use std::ops::Range;
use std::os::fd::AsFd as _;

/// Rounds a range up to whole pages. Fails with `EINVAL` if `start` is not page-aligned.
fn pages(call: &Call<'_>, start: Addr, len: usize) -> SysResult<Range<usize>> {
    let size = call.memory.page_size();
    match len.checked_next_multiple_of(size).and_then(|len| start.0.checked_add(len)) {
        Some(end) if start.0.is_multiple_of(size) => Ok(start.0..end),
        _ => fail(libc::EINVAL),
    }
}

/// Returns the flags for the real `mmap`. They omit `MAP_LOCKED`, because its success would depend
/// on the host's limits.
pub(crate) fn host_flags(flags: i32) -> i32 {
    let modeled = MMAP.bits(|decision| decision == Decision::Modeled);
    flags & (modeled | libc::MAP_TYPE) & !MAP_LOCKED
}

/// Returns whether `MAP_SHARED_VALIDATE` accepts these flags. `MAP_SHARED` ignores unknown ones.
fn are_supported(flags: i32) -> bool {
    let supported = MMAP.bits(|decision| !matches!(decision, Decision::Fails(_)));
    flags & !supported == 0
}

pub(crate) fn mmap(
    call: &mut Call<'_>,
    address: Addr,
    len: usize,
    protection: i32,
    flags: i32,
    fd: i32,
    offset: u64,
) -> SysResult {
    if flags & libc::MAP_LOCKED != 0 {
        call.check_lockable(len, libc::EAGAIN)?;
    }
    if flags & MAP_HUGETLB != 0 {
        // Only a file on `hugetlbfs` could have huge pages, so a map of any file fails with
        // `EINVAL`.
        check_flags(!flags & MAP_ANONYMOUS, 0)?;
        MMAP.decide(MAP_HUGETLB)?;
    }
    let file = match flags & MAP_ANONYMOUS {
        0 => call.opened_fd(fd, libc::ENODEV),
        _ => Err(Stop::Native),
    };
    let opened = match file {
        Err(Stop::Native) if flags & MAP_FIXED != 0 => return munmap(call, address, len),
        file => file?,
    };
    let shared = match flags & libc::MAP_TYPE {
        _ if len == 0 || pages(call, Addr(offset as usize), 0).is_err() => {
            return fail(libc::EINVAL);
        }
        MAP_PRIVATE => false,
        MAP_SHARED_VALIDATE if !are_supported(flags) => return fail(libc::EOPNOTSUPP),
        MAP_SHARED | MAP_SHARED_VALIDATE => true,
        _ => return fail(libc::EINVAL),
    };
    let inode = opened.inode;
    let stores = shared && protection & PROT_WRITE != 0;
    let is_sealed = call.kernel.fs[inode].file().is_ok_and(|file| file.is_sealed(WRITE_SEALS));
    let may_write = opened.is_writable() && !is_sealed;
    if !opened.is_readable() || stores && !may_write {
        return fail(if opened.is_readable() && is_sealed { libc::EPERM } else { libc::EACCES });
    }
    let backing = match &mut call.kernel.fs[inode].body {
        Body::File(file) => Some(file.backing(shared && may_write)?),
        Body::Device(Device::Zero) => None,
        _ => return fail(libc::ENODEV),
    };
    let flags = host_flags(flags);
    let file = backing.as_ref().map(|backing| (backing.as_fd(), offset));
    let address = call.memory.map(Mapping { address, len, protection, flags, file })?;
    let addresses = pages(call, address, len)?;
    let map = backing.map(|_| {
        let addresses = addresses.clone();
        let machine = call.here;
        let process = call.kernel.current();
        Map { addresses, inode, offset, machine, process, shared, may_write }
    });
    if stores && let Ok(file) = call.kernel.fs[inode].file() {
        file.expect_stores();
    }
    call.kernel.replace_maps(addresses, map);
    Ok(address.0)
}

/// Forgets the files that are mapped in a range, and leaves the rest to the real kernel.
pub(crate) fn munmap(call: &mut Call<'_>, address: Addr, len: usize) -> SysResult {
    if len > 0 {
        let addresses = pages(call, address, len)?;
        call.set_locked(addresses.clone(), false);
        call.kernel.replace_maps(addresses, None);
    }
    Err(Stop::Native)
}

pub(crate) fn mremap(
    call: &mut Call<'_>,
    address: Addr,
    old_len: usize,
    len: usize,
    flags: i32,
    target: Addr,
) -> SysResult {
    let old = pages(call, address, old_len)?;
    let Some(map) = call.kernel.maps_within(old.start..old.start + 1).next().cloned() else {
        return if flags & libc::MREMAP_FIXED == 0 {
            Err(Stop::Native)
        } else {
            munmap(call, target, len)
        };
    };
    if flags & libc::MREMAP_DONTUNMAP != 0 || old_len == 0 {
        return unsupported("mremap that duplicates a map of a file");
    }
    let address = call.memory.remap(address, old_len, len, flags, target)?;
    let addresses = pages(call, address, len)?;
    let offset = map.offset + (old.start - map.addresses.start) as u64;
    // Add the new map first, so that the file stays mapped throughout.
    let moved = Map { addresses: addresses.clone(), offset, ..map };
    call.kernel.replace_maps(addresses.clone(), Some(moved));
    let vacated = if addresses.start == old.start { addresses.end..old.end } else { old };
    if !vacated.is_empty() {
        call.kernel.replace_maps(vacated, None);
    }
    Ok(address.0)
}

pub(crate) fn mprotect(
    call: &mut Call<'_>,
    address: Addr,
    len: usize,
    protection: i32,
) -> SysResult {
    if protection & PROT_WRITE != 0 && len > 0 {
        for (inode, may_write) in shared_files(call, pages(call, address, len)?) {
            if !may_write {
                return fail(libc::EACCES);
            }
            call.kernel.fs[inode].file()?.expect_stores();
        }
    }
    Err(Stop::Native)
}

/// Returns the files that have shared maps in a range, and whether those may be written. This does
/// not allocate if there are none.
fn shared_files(call: &Call<'_>, addresses: Range<usize>) -> Vec<(Ino, bool)> {
    let maps = call.kernel.maps_within(addresses);
    maps.filter(|map| map.shared).map(|map| (map.inode, map.may_write)).collect()
}

pub(crate) fn madvise(call: &mut Call<'_>, address: Addr, len: usize, advice: i32) -> SysResult {
    let addresses = pages(call, address, len)?;
    let decision = MADVISE.decide(advice)?;
    let of_file = call.kernel.maps_within(addresses.clone()).next().is_some();
    let is_locked = call.is_locked(&addresses);
    match advice {
        _ if len == 0 => Ok(0),
        MADV_DONTNEED | MADV_FREE | MADV_REMOVE | MADV_COLD | MADV_PAGEOUT if is_locked => {
            fail(libc::EINVAL)
        }
        MADV_FREE if of_file => fail(libc::EINVAL),
        MADV_REMOVE if of_file => punch_holes(call, addresses),
        _ if decision == Decision::NoEffect => call.memory.check_mapped(address, len).map(|()| 0),
        _ => Err(Stop::Native),
    }
}

/// Frees the parts of files that a range maps.
fn punch_holes(call: &mut Call<'_>, addresses: Range<usize>) -> SysResult {
    let maps: Vec<Map> = call.kernel.maps_within(addresses.clone()).cloned().collect();
    for map in maps {
        if !map.shared || !map.may_write {
            return fail(libc::EACCES);
        }
        call.kernel.write_file(call.here, map.inode, Write::Hole(map.offsets(&addresses)))?;
    }
    call.memory.check_mapped(Addr(addresses.start), addresses.len()).map(|()| 0)
}

/// Handles `msync`. `MS_SYNC` acts as an `fdatasync` of the range. The other flags do nothing on
/// Linux.
pub(crate) fn msync(call: &mut Call<'_>, address: Addr, len: usize, flags: i32) -> SysResult {
    check_flags(flags, libc::MS_ASYNC | libc::MS_SYNC | libc::MS_INVALIDATE)?;
    let addresses = pages(call, address, len)?;
    if flags & libc::MS_SYNC == 0 || flags & libc::MS_ASYNC != 0 || len == 0 {
        return Err(Stop::Native);
    }
    let maps = call.kernel.maps_within(addresses.clone()).filter(|map| map.shared && map.may_write);
    let mut files: Vec<_> = maps.map(|map| (map.inode, map.offsets(&addresses))).collect();
    // Parts of one map are synced together.
    files.dedup_by(|(inode, range), (first, all)| {
        if inode == first {
            *all = all.start.min(range.start)..all.end.max(range.end);
        }
        inode == first
    });
    if files.is_empty() {
        return Err(Stop::Native);
    }
    while let Some((inode, range)) = files.get(call.progress.done).cloned() {
        let target = SyncTarget::File { inode, range: Some(range), data_only: true };
        if !wait_for_sync(call, &target, FALLIBLE)? {
            return sync_error(call);
        }
        (call.progress.done, call.progress.sync) = (call.progress.done + 1, None);
    }
    Ok(0)
}

/// Reports every page as resident, so that the host's swapping cannot affect a run.
pub(crate) fn mincore(call: &mut Call<'_>, address: Addr, len: usize, vector: Addr) -> SysResult {
    let count = pages(call, address, len)?.len() / call.memory.page_size();
    call.memory.check_mapped(address, len)?;
    (0..count).try_for_each(|page| call.memory.put(vector.offset(page), &1_u8))?;
    Ok(0)
}

impl Call<'_> {
    pub(in crate::syscall) fn is_locked(&mut self, addresses: &Range<usize>) -> bool {
        self.kernel
            .fs
            .maps
            .locked(self.kernel.pid(self.here))
            .is_some_and(|locked| locked.overlaps(addresses))
    }

    pub(in crate::syscall) fn set_locked(&mut self, addresses: Range<usize>, is_locked: bool) {
        if is_locked || self.is_locked(&addresses) {
            self.kernel.fs.maps.lock(self.kernel.pid(self.here)).set(addresses, is_locked);
        }
    }
}

fn lock_pages(call: &mut Call<'_>, address: Addr, len: usize, is_locked: bool) -> SysResult {
    let skew = address.0 % call.memory.page_size();
    let range = pages(call, Addr(address.0 - skew), len.saturating_add(skew))?;
    call.memory.check_mapped(Addr(range.start), range.len())?;
    call.set_locked(range, is_locked);
    Ok(0)
}

pub(crate) fn munlock(call: &mut Call<'_>, address: Addr, len: usize) -> SysResult {
    lock_pages(call, address, len, false)
}

pub(crate) fn mlock(call: &mut Call<'_>, address: Addr, len: usize) -> SysResult {
    mlock2(call, address, len, 0)
}

pub(crate) fn mlock2(call: &mut Call<'_>, address: Addr, len: usize, flags: i32) -> SysResult {
    check_flags(flags, libc::MLOCK_ONFAULT as i32)?;
    call.check_lockable(len, libc::ENOMEM)?;
    lock_pages(call, address, len, true)
}

pub(crate) fn mlockall(call: &mut Call<'_>, flags: i32) -> SysResult {
    check_flags(flags, libc::MCL_CURRENT | libc::MCL_FUTURE | libc::MCL_ONFAULT)?;
    if flags & !libc::MCL_ONFAULT == 0 {
        return fail(libc::EINVAL);
    }
    call.check_lockable(0, libc::ENOMEM)?;
    // A closure shares its address space with the other machines, so only a program's is locked.
    if let Some(pid) = call.kernel.current() {
        call.kernel.fs.maps.lock(pid).future = flags & libc::MCL_FUTURE != 0;
        if flags & libc::MCL_CURRENT != 0 {
            call.set_locked(0..usize::MAX, true);
        }
    }
    Ok(0)
}

pub(crate) fn munlockall(call: &mut Call<'_>) -> SysResult {
    *call.kernel.fs.maps.lock(call.kernel.pid(call.here)) = Default::default();
    Ok(0)
}
