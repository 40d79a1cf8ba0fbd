//! The calls on System V semaphores, with the errors of `semget(2)`, `semop(2)` and `semctl(2)`.
//!
//! Each machine has its own sets. Every caller counts as a set's owner, so only the owner's
//! permission bits are checked.

use crate::errno::{SysResult, fail, unsupported};
use crate::id::local_pid;
use crate::memory::{Addr, Plain as _, Timespec, plain};
use crate::program::semaphores::{MAX_VALUE, Operation, Semaphore, Set};
use crate::scheduler::Channel;
use crate::syscall::Call;
use libc::{EINVAL, ERANGE, IPC_CREAT, IPC_EXCL, IPC_PRIVATE};

/// `SEMMSL`, the size of the largest set.
const MAX_SEMAPHORES: i32 = 32_000;
/// `SEMOPM`, the most operations in one call.
const MAX_OPERATIONS: u32 = 500;

/// The bits of a set's mode that let its owner read it, and alter it.
const READ: u32 = 0o400;
const ALTER: u32 = 0o200;
/// All permission bits of a mode.
const PERMISSIONS: u32 = 0o777;

/// The size of a [`Status`] without padding after its two times.
const UNPADDED_SIZE: usize = 88;
/// The bytes of padding after each of those times. Only x86-64 has any.
const TIME_PADDING: usize = (size_of::<libc::semid_ds>() - UNPADDED_SIZE) / 2;

plain! {
    /// `struct semid64_ds`.
    struct Status {
        key: i32, uid: u32, gid: u32, creator_uid: u32, creator_gid: u32, mode: u32,
        sequence: [u8; 24], operated: i64, padding: [u8; TIME_PADDING], changed: i64,
        more_padding: [u8; TIME_PADDING], count: usize, unused: [u8; 16],
    }
}

/// Returns a set, if its mode has `permission`, which is [`READ`] or [`ALTER`].
fn find<'a>(call: &'a mut Call<'_>, id: i32, permission: u32) -> SysResult<&'a mut Set> {
    let set = call.kernel.semaphore_set(call.here, id)?;
    if set.mode & permission == 0 { fail(libc::EACCES) } else { Ok(set) }
}

pub(crate) fn semget(call: &mut Call<'_>, key: i32, count: i32, flags: i32) -> SysResult {
    if !(0..=MAX_SEMAPHORES).contains(&count) {
        return fail(EINVAL);
    }
    let has = |wanted| flags & wanted == wanted;
    let mode = flags as u32 & PERMISSIONS;
    // If the caller asks for a permission for the owner, the group or others, the set must grant it
    // to its owner.
    let needed = (mode | mode << 3 | mode << 6) & 0o700;

    let sets = &call.kernel.programs.semaphores.sets;
    let mut own = sets.range((call.here, 0)..=(call.here, i32::MAX));
    match own.find(|(_, set)| set.key == key && key != IPC_PRIVATE) {
        Some(_) if has(IPC_CREAT | IPC_EXCL) => fail(libc::EEXIST),
        Some((_, set)) if count as usize > set.semaphores.len() => fail(EINVAL),
        Some((_, set)) if needed & !set.mode != 0 => fail(libc::EACCES),
        Some(((_, id), _)) => Ok(*id as usize),
        None if key != IPC_PRIVATE && !has(IPC_CREAT) => fail(libc::ENOENT),
        None if count == 0 => fail(EINVAL),
        None => Ok(create_set(call, key, mode, count as usize) as usize),
    }
}

/// Adds a set of `count` semaphores to the caller's machine, and returns its id.
fn create_set(call: &mut Call<'_>, key: i32, mode: u32, count: usize) -> i32 {
    let changed = call.kernel.timestamp(call.here).seconds;
    let all = &mut call.kernel.programs.semaphores;
    let created = all.created.entry(call.here).or_default();
    let id = *created;
    *created += 1;

    let semaphores = vec![Semaphore::default(); count];
    all.sets.insert((call.here, id), Set { key, mode, semaphores, changed, ..Set::default() });
    id
}

pub(crate) fn semop(call: &mut Call<'_>, id: i32, array: Addr, count: u32) -> SysResult {
    let no_timeout = Addr(0);
    semtimedop(call, id, array, count, no_timeout)
}

pub(crate) fn semtimedop(
    call: &mut Call<'_>,
    id: i32,
    array: Addr,
    count: u32,
    timeout: Addr,
) -> SysResult {
    // The thread that has woken this one has already applied its operations.
    if let Some(result) = call.kernel.programs.semaphores.results.remove(&call.thread) {
        return Ok(result.map(|()| 0)?);
    }

    if !(1..=MAX_OPERATIONS).contains(&count) {
        return fail(if count == 0 { EINVAL } else { libc::E2BIG });
    }
    let read = |index| call.memory.get(array.offset(index * Operation::SIZE));
    let operations = (0..count as usize).map(read).collect::<Result<Vec<Operation>, _>>()?;
    let timeout = call.memory.get_optional(timeout)?.map(Timespec::to_nanos).transpose()?;

    let pid = call.pid();
    let thread = call.thread;
    let now = call.kernel.timestamp(call.here).seconds;
    let gives_up = timeout == Some(0) || call.timed_out();
    let alters = operations.iter().any(|operation| operation.change != 0);
    let set = find(call, id, if alters { ALTER } else { READ })?;
    if operations.iter().any(|operation| usize::from(operation.index) >= set.semaphores.len()) {
        return fail(libc::EFBIG);
    }

    let blocked = set.apply(pid, &operations, now)?;
    if blocked.is_none() {
        call.kernel.complete_waiters(call.here, id);
        return Ok(0);
    }
    if gives_up {
        return fail(libc::EAGAIN);
    }
    set.waiters.push((thread, operations));
    call.block(&[Channel::Semaphores(id)], timeout.map(|nanos| call.after(nanos)))
}

pub(crate) fn semctl(
    call: &mut Call<'_>,
    id: i32,
    index: i32,
    command: i32,
    argument: Addr,
) -> SysResult {
    let memory = call.memory;
    let pid = call.pid();
    let uid = call.kernel.credentials().user.effective;
    let element = |index: usize| argument.offset(index * u16::SIZE);
    match command {
        libc::IPC_RMID => call.kernel.remove_semaphore_set(call.here, id)?,
        libc::IPC_STAT => {
            let &mut Set { key, mode, operated, changed, ref semaphores, .. } =
                find(call, id, READ)?;
            let owned =
                Status { uid, gid: uid, creator_uid: uid, creator_gid: uid, ..Status::default() };
            let count = semaphores.len();
            memory.put(argument, &Status { key, mode, operated, changed, count, ..owned })?;
        }
        libc::IPC_SET => {
            let new: Status = memory.get(argument)?;
            if [new.uid, new.gid] != [uid; 2] {
                return unsupported("semctl(IPC_SET) with another owner");
            }
            call.kernel.semaphore_set(call.here, id)?.mode = new.mode & PERMISSIONS;
        }
        libc::GETALL => {
            for (index, semaphore) in find(call, id, READ)?.semaphores.iter().enumerate() {
                memory.put(element(index), &(semaphore.value as u16))?;
            }
        }
        libc::SETALL => {
            let set = find(call, id, ALTER)?;
            let read = |index| checked(memory.get::<u16>(element(index))?.into(), pid);
            set.semaphores = (0..set.semaphores.len()).map(read).collect::<SysResult<_>>()?;
        }
        libc::SETVAL => {
            let new = checked(argument.0 as i32, pid)?;
            let set = find(call, id, ALTER)?;
            let Some(old) = set.semaphores.get_mut(index as usize) else { return fail(EINVAL) };
            *old = new;
        }
        libc::GETVAL | libc::GETPID | libc::GETNCNT | libc::GETZCNT => {
            return inspect(find(call, id, READ)?, index as usize, command);
        }
        libc::IPC_INFO | libc::SEM_INFO | libc::SEM_STAT | libc::SEM_STAT_ANY => {
            return unsupported("semctl(IPC_INFO, SEM_INFO or SEM_STAT)");
        }
        _ => return fail(EINVAL),
    }

    // These commands change the set, which may let its waiters proceed.
    if matches!(command, libc::IPC_SET | libc::SETALL | libc::SETVAL) {
        let now = call.kernel.timestamp(call.here).seconds;
        call.kernel.semaphore_set(call.here, id)?.changed = now;
        call.kernel.complete_waiters(call.here, id);
    }
    Ok(0)
}

/// Returns a semaphore that the process `pid` has set. Fails if `value` is out of range.
fn checked(value: i32, pid: i32) -> SysResult<Semaphore> {
    if (0..=MAX_VALUE).contains(&value) { Ok(Semaphore::new(value, pid)) } else { fail(ERANGE) }
}

/// Handles `GETVAL`, `GETPID`, `GETNCNT` and `GETZCNT` for the semaphore at `index`.
fn inspect(set: &Set, index: usize, command: i32) -> SysResult {
    let Some(semaphore) = set.semaphores.get(index) else { return fail(EINVAL) };
    let blocked = set.waiters.iter().filter_map(|(_, all)| set.first_blocked(all).ok()?);
    let blocked = blocked.filter(|operation| usize::from(operation.index) == index);
    Ok(match command {
        libc::GETVAL => semaphore.value as usize,
        libc::GETPID => local_pid(semaphore.user) as usize,
        // `GETZCNT` counts the threads that wait for zero, and `GETNCNT` the others.
        _ => blocked
            .filter(|operation| (operation.change == 0) == (command == libc::GETZCNT))
            .count(),
    })
}
