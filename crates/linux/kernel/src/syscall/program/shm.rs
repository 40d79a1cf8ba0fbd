//! The calls on System V shared memory.

use crate::errno::{Errno, Stop, SysResult, fail, unsupported};
use crate::fs::Map;
use crate::id::local_pid;
use crate::memory::{Addr, Mapping, plain};
use crate::program::Segment;
use crate::space::PAGE;
use crate::syscall::{Call, files};
use libc::{IPC_CREAT, IPC_EXCL, IPC_PRIVATE, MAP_SHARED, PROT_READ, PROT_WRITE};
use std::os::fd::AsFd as _;

/// The mode bit of a segment that has been removed.
const SHM_DEST: u32 = 0o1000;
/// The first and the last of the commands that list segments.
const SHM_STAT: i32 = 13;
const SHM_STAT_ANY: i32 = 15;
/// The largest segment: the machine's memory.
const MAX_LEN: usize = 8 << 30;

plain! {
    /// `struct shmid64_ds`.
    struct Status {
        key: i32, uid: u32, gid: u32, creator_uid: u32, creator_gid: u32, mode: u32,
        sequence: [u8; 24], len: usize, times: [u8; 24], creator: i32, last_user: i32,
        attachments: usize, unused: [u8; 16],
    }
}

fn find<'a>(call: &'a mut Call<'_>, id: i32) -> Result<&'a mut Segment, Errno> {
    call.kernel.segment(call.here, id).ok_or(Errno(libc::EINVAL))
}

pub(crate) fn shmget(call: &mut Call<'_>, key: i32, len: usize, flags: i32) -> SysResult {
    let has = |wanted| flags & wanted == wanted;
    match call.kernel.find_segment(call.here, key).filter(|_| key != IPC_PRIVATE) {
        Some(_) if has(IPC_CREAT | IPC_EXCL) => fail(libc::EEXIST),
        Some((_, size)) if len > size => fail(libc::EINVAL),
        Some((id, _)) => Ok(id),
        None if key != IPC_PRIVATE && !has(IPC_CREAT) => fail(libc::ENOENT),
        None if len == 0 => fail(libc::EINVAL),
        None if len > MAX_LEN || has(libc::SHM_HUGETLB) => fail(libc::ENOMEM),
        None => Ok(call.kernel.add_segment(call.here, key, len, flags as u32 & 0o777)?),
    }
}

pub(crate) fn shmat(call: &mut Call<'_>, id: i32, address: Addr, flags: i32) -> SysResult {
    let Segment { len, inode, machine, .. } = *find(call, id)?;
    if flags & !libc::SHM_RDONLY != 0 || !address.is_null() {
        return unsupported("shmat with an address, or a flag other than SHM_RDONLY");
    }
    let (may_write, file) = (flags == 0, call.kernel.fs[inode].file()?);
    let backing = file.backing(true)?;
    file.expect_stores();
    let protection = if may_write { PROT_READ | PROT_WRITE } else { PROT_READ };
    let file = Some((backing.as_fd(), 0));
    let mapping = Mapping { address, len, protection, flags: MAP_SHARED, file };
    let Addr(start) = call.memory.map(mapping)?;
    let (addresses, process) = (start..start + len.next_multiple_of(PAGE), call.kernel.current());
    let map = Map { addresses, inode, offset: 0, machine, process, shared: true, may_write };
    call.kernel.replace_maps(map.addresses.clone(), Some(map));
    Ok(start)
}

pub(crate) fn shmdt(call: &mut Call<'_>, address: Addr) -> SysResult {
    let is_attachment = |map: &&Map| {
        let mut segments = call.kernel.programs.segments.iter();
        map.addresses.start == address.0 && segments.any(|segment| segment.inode == map.inode)
    };
    let mut maps = call.kernel.maps_within(address.0..address.0.saturating_add(1));
    let len = maps.find(is_attachment).ok_or(Errno(libc::EINVAL))?.addresses.len();
    drop(maps);
    match files::munmap(call, address, len) {
        Err(Stop::Native) => call.task().real.call(libc::SYS_munmap, [address.0, len, 0, 0, 0, 0]),
        result => result,
    }
}

pub(crate) fn shmctl(call: &mut Call<'_>, id: i32, command: i32, buffer: Addr) -> SysResult {
    match command {
        libc::IPC_RMID => find(call, id)?.is_removed = true,
        libc::IPC_STAT => {
            let Segment { key, len, mode, creator, inode, is_removed, .. } = *find(call, id)?;
            let (key, mode) = if is_removed { (IPC_PRIVATE, mode | SHM_DEST) } else { (key, mode) };
            let (uid, attachments) =
                (call.kernel.credentials().user.effective, call.kernel.fs.maps.count(inode));
            let owned =
                Status { uid, gid: uid, creator_uid: uid, creator_gid: uid, ..Status::default() };
            let creator = local_pid(creator);
            call.memory.put(buffer, &Status { key, mode, len, creator, attachments, ..owned })?;
        }
        libc::IPC_SET => {
            let (new, uid) =
                (call.memory.get::<Status>(buffer)?, call.kernel.credentials().user.effective);
            if [new.uid, new.gid] != [uid; 2] {
                return unsupported("shmctl(IPC_SET) with another owner");
            }
            find(call, id)?.mode = new.mode & 0o777;
        }
        // Nothing is ever swapped out.
        libc::SHM_LOCK | libc::SHM_UNLOCK => _ = find(call, id)?,
        libc::IPC_INFO | SHM_STAT..=SHM_STAT_ANY => {
            return unsupported("shmctl(IPC_INFO, SHM_INFO or SHM_STAT)");
        }
        _ => return fail(libc::EINVAL),
    }
    Ok(0)
}
