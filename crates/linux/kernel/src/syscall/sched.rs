//! Calls on the scheduling attributes of threads.

use super::Call;
use crate::errno::{SysResult, fail, unsupported};
use crate::id::{INIT, Pid};
use crate::memory::{Addr, Timespec};
use crate::resources::{ALL_CORES, Attributes};
use libc::{SCHED_BATCH, SCHED_FIFO, SCHED_IDLE, SCHED_OTHER, SCHED_RESET_ON_FORK, SCHED_RR};

/// Reads the attributes of a thread, or of the machine's `init`.
fn inspect(call: &mut Call<'_>, tid: Pid) -> SysResult<Attributes> {
    if tid == INIT { Ok(Attributes::default()) } else { attributes(call, tid).copied() }
}

/// Returns the attributes of a thread on the caller's machine. Zero stands for the caller.
fn attributes<'a>(call: &'a mut Call<'_>, tid: Pid) -> SysResult<&'a mut Attributes> {
    let thread = if tid == 0 { Some(call.thread) } else { call.kernel.find_thread(call.here, tid) };
    let Some(thread) = thread else {
        return fail(if tid == INIT { libc::EPERM } else { libc::ESRCH });
    };
    Ok(&mut call.kernel.scheduler.threads[thread].attributes)
}

pub(super) fn getaffinity(call: &mut Call<'_>, tid: Pid, len: u32, mask: Addr) -> SysResult {
    if len == 0 || !len.is_multiple_of(8) {
        return fail(libc::EINVAL);
    }
    let affinity = u64::from(inspect(call, tid)?.affinity);
    call.memory.put(mask, &affinity)?;
    Ok(8)
}

pub(super) fn setaffinity(call: &mut Call<'_>, tid: Pid, len: u32, mask: Addr) -> SysResult {
    let cores = if len == 0 { 0 } else { call.memory.get::<u8>(mask)? & ALL_CORES };
    let attributes = attributes(call, tid)?;
    if cores == 0 {
        return fail(libc::EINVAL);
    }
    attributes.affinity = cores;
    Ok(0)
}

pub(super) fn getcpu(call: &mut Call<'_>, cpu: Addr, node: Addr) -> SysResult {
    let core = attributes(call, 0)?.core();
    call.memory.put_optional(cpu, &core)?;
    call.memory.put_optional(node, &0_u32)?;
    Ok(0)
}

pub(super) fn getscheduler(call: &mut Call<'_>, tid: Pid) -> SysResult {
    if tid < 0 { fail(libc::EINVAL) } else { Ok(inspect(call, tid)?.policy as usize) }
}

pub(super) fn setscheduler(call: &mut Call<'_>, tid: Pid, policy: i32, param: Addr) -> SysResult {
    if tid < 0 || param.is_null() {
        return fail(libc::EINVAL);
    }
    let (priority, limit) = (call.memory.get::<i32>(param)?, call.limit(libc::RLIMIT_RTPRIO));
    let attributes = attributes(call, tid)?;
    match (policy & !SCHED_RESET_ON_FORK, priority) {
        (SCHED_OTHER | SCHED_BATCH | SCHED_IDLE, 0) => {}
        (SCHED_FIFO | SCHED_RR, 1..=99) => {
            if priority > attributes.priority && priority as u64 > limit {
                return fail(libc::EPERM);
            }
        }
        _ => return fail(libc::EINVAL),
    }
    (attributes.policy, attributes.priority) = (policy, priority);
    Ok(0)
}

pub(super) fn getparam(call: &mut Call<'_>, tid: Pid, param: Addr) -> SysResult {
    if tid < 0 || param.is_null() {
        return fail(libc::EINVAL);
    }
    let priority = inspect(call, tid)?.priority;
    call.memory.put(param, &priority)?;
    Ok(0)
}

pub(super) fn setparam(call: &mut Call<'_>, tid: Pid, param: Addr) -> SysResult {
    let policy = getscheduler(call, tid)?;
    setscheduler(call, tid, policy as i32, param)
}

/// Returns a thread's time slice. A first-in, first-out thread has none.
pub(super) fn rr_get_interval(call: &mut Call<'_>, tid: Pid, slice: Addr) -> SysResult {
    let millis = match getscheduler(call, tid)? as i32 & !SCHED_RESET_ON_FORK {
        SCHED_FIFO => 0,
        SCHED_RR => 100,
        _ => 4,
    };
    call.memory.put(slice, &Timespec::from_nanos(millis * 1_000_000))?;
    Ok(0)
}

/// Checks the kind of target of a priority call, counted from 0: a thread, a group or a user.
fn check_target(kind: i32, name: &str) -> SysResult<()> {
    match kind {
        0 => Ok(()),
        1 | 2 => unsupported(format!("{name} for a process group or a user")),
        _ => fail(libc::EINVAL),
    }
}

/// Returns the nice value in the system call's encoding, from 40 down to 1. For a process group or
/// a user, that is the highest priority among their threads.
pub(super) fn getpriority(call: &mut Call<'_>, kind: i32, id: Pid) -> SysResult {
    let threads = &call.kernel.scheduler.threads;
    let all_default =
        call.kernel.threads_on(call.here).all(|thread| threads[thread].attributes.nice == 0);
    if !(matches!(kind, 1 | 2) && id == 0 && all_default) {
        check_target(kind, "getpriority")?;
    }
    Ok((20 - inspect(call, id)?.nice) as usize)
}

pub(super) fn setpriority(call: &mut Call<'_>, kind: i32, id: Pid, nice: i32) -> SysResult {
    check_target(kind, "setpriority")?;
    let (nice, limit) = (nice.clamp(-20, 19), call.limit(libc::RLIMIT_NICE));
    let attributes = attributes(call, id)?;
    if nice < attributes.nice && (20 - nice) as u64 > limit {
        return fail(libc::EACCES);
    }
    attributes.nice = nice;
    Ok(0)
}

pub(super) fn ioprio_get(call: &mut Call<'_>, kind: i32, id: Pid) -> SysResult {
    check_target(kind.wrapping_sub(1), "ioprio_get")?;
    Ok(inspect(call, id)?.io_priority as usize)
}

pub(super) fn ioprio_set(call: &mut Call<'_>, kind: i32, id: Pid, priority: i32) -> SysResult {
    const REAL_TIME: i32 = 1;
    match (priority >> 13 & 7, priority & 7) {
        (REAL_TIME, _) => return fail(libc::EPERM),
        (0, 0) | (2 | 3, _) => check_target(kind.wrapping_sub(1), "ioprio_set")?,
        _ => return fail(libc::EINVAL),
    }
    attributes(call, id)?.io_priority = priority;
    Ok(0)
}

/// Only one thread runs at a time, so a barrier has nothing to wait for.
pub(super) fn membarrier(call: &mut Call<'_>, command: i32, flags: u32) -> SysResult {
    use libc::{
        MEMBARRIER_CMD_PRIVATE_EXPEDITED as PRIVATE,
        MEMBARRIER_CMD_PRIVATE_EXPEDITED_SYNC_CORE as SYNC_CORE,
    };
    /// All commands but those for `rseq`, which is absent.
    const SUPPORTED: i32 = 0x7f;
    let registered = &mut call.resources().barriers;
    match command {
        _ if flags != 0 || command & !SUPPORTED != 0 || command.count_ones() > 1 => {
            return fail(libc::EINVAL);
        }
        libc::MEMBARRIER_CMD_QUERY => return Ok(SUPPORTED as usize),
        // A command's registration is the next bit.
        PRIVATE | SYNC_CORE if *registered & command << 1 == 0 => return fail(libc::EPERM),
        _ => *registered |= command,
    }
    Ok(0)
}
