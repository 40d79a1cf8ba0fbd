//! Calls about the process and its machine. Every machine has two cores and 8 GiB of memory.

use super::Call;
use crate::descriptor::FD_LIMIT;
use crate::errno::{Stop, SysResult, fail, unsupported};
use crate::machine::{Id, Purpose};
use crate::memory::{Addr, Buffers, SECOND, Timeval, plain};

const MEMORY: u64 = 8 << 30;
/// Copies the auxiliary vector, as `rustix` does to find the vDSO.
pub(super) const PR_GET_AUXV: i32 = 0x4155_5856;

pub(super) fn exit(call: &mut Call<'_>, status: i32) -> SysResult {
    if call.here == Id::TEST {
        return unsupported("ending the process from the test's body");
    }
    call.kernel.exit(call.here, Some(status));
    Err(Stop::Exit)
}

pub(super) fn getpid(call: &mut Call<'_>) -> SysResult {
    Ok(call.pid() as usize)
}

pub(super) fn gettid(call: &mut Call<'_>) -> SysResult {
    Ok(getpid(call)? + call.kernel.scheduler.threads[call.thread].ordinal as usize)
}

pub(super) fn getppid(_: &mut Call<'_>) -> SysResult {
    Ok(1)
}

/// Returns the id of the user and of the group.
pub(super) fn getuid(_: &mut Call<'_>) -> SysResult {
    Ok(1000)
}

pub(super) fn getresuid(
    call: &mut Call<'_>,
    real: Addr,
    effective: Addr,
    saved: Addr,
) -> SysResult {
    let id = getuid(call)? as u32;
    [real, effective, saved].into_iter().try_for_each(|address| call.memory.put(address, &id))?;
    Ok(0)
}

/// Returns the default priority, in the system call's encoding.
pub(super) fn getpriority(_: &mut Call<'_>) -> SysResult {
    Ok(20)
}

pub(super) fn uname(call: &mut Call<'_>, buffer: Addr) -> SysResult {
    const FIELD_LEN: usize = 65;
    let name = &call.kernel.machines[call.here.0].name;
    let fields = ["Linux", name, "6.1.0", "#1 SMP", std::env::consts::ARCH, "(none)"];
    let mut bytes = [0; 6 * FIELD_LEN];
    for (to, field) in bytes.chunks_mut(FIELD_LEN).zip(fields) {
        let len = field.len().min(FIELD_LEN - 1);
        to[..len].copy_from_slice(&field.as_bytes()[..len]);
    }
    call.memory.write(buffer, &bytes)?;
    Ok(0)
}

pub(super) fn getrandom(call: &mut Call<'_>, buffer: Addr, len: usize) -> SysResult {
    let (seed, buffers) = (call.kernel.config.seed, Buffers::single(buffer, len));
    let mut dice = call.machine().dice(seed, Purpose::Program);
    for done in (0..buffers.len()).step_by(256) {
        let words: [_; 32] = std::array::from_fn(|_| dice.bits().to_le_bytes());
        buffers.scatter(call.memory, done, words.as_flattened())?;
    }
    Ok(buffers.len())
}

pub(super) fn sched_yield(call: &mut Call<'_>) -> SysResult {
    if std::mem::replace(&mut call.progress.restarted, true) {
        return Ok(0);
    }
    call.kernel.yield_thread(call.thread);
    Err(Stop::Block)
}

pub(super) fn sched_getaffinity(call: &mut Call<'_>, _pid: i32, len: u32, mask: Addr) -> SysResult {
    if len == 0 || !len.is_multiple_of(8) {
        return fail(libc::EINVAL);
    }
    call.memory.put(mask, &0b11_u64)?;
    Ok(8)
}

pub(super) fn sched_getparam(call: &mut Call<'_>, _pid: i32, priority: Addr) -> SysResult {
    call.memory.put(priority, &0_i32)?;
    Ok(0)
}

pub(super) fn getcpu(call: &mut Call<'_>, cpu: Addr, node: Addr) -> SysResult {
    call.memory.put_optional(cpu, &0_u32)?;
    call.memory.put_optional(node, &0_u32)?;
    Ok(0)
}

plain! {
    /// `struct rlimit`.
    struct Limit { soft: u64, hard: u64 }
}

/// Reads a resource limit. A new one is accepted, but limits are never enforced.
pub(super) fn prlimit(
    call: &mut Call<'_>,
    _pid: i32,
    resource: u32,
    new: Addr,
    old: Addr,
) -> SysResult {
    let (soft, hard) = match resource {
        libc::RLIMIT_NOFILE => (FD_LIMIT as u64, FD_LIMIT as u64),
        libc::RLIMIT_STACK => (8 << 20, libc::RLIM_INFINITY),
        libc::RLIMIT_CORE => (0, libc::RLIM_INFINITY),
        ..=libc::RLIMIT_RTTIME => (libc::RLIM_INFINITY, libc::RLIM_INFINITY),
        _ => return fail(libc::EINVAL),
    };
    match call.memory.get_optional::<Limit>(new)? {
        Some(new) if new.soft > new.hard => return fail(libc::EINVAL),
        Some(new) if new.hard > hard => return fail(libc::EPERM),
        _ => call.memory.put_optional(old, &Limit { soft, hard })?,
    }
    Ok(0)
}

pub(super) fn getrlimit(call: &mut Call<'_>, resource: u32, old: Addr) -> SysResult {
    prlimit(call, 0, resource, Addr(0), old)
}

pub(super) fn setrlimit(call: &mut Call<'_>, resource: u32, new: Addr) -> SysResult {
    prlimit(call, 0, resource, new, Addr(0))
}

pub(super) fn getrusage(call: &mut Call<'_>, _who: i32, usage: Addr) -> SysResult {
    call.memory.put(usage, &[0; size_of::<libc::rusage>()])?;
    call.memory.put(usage, &Timeval::from_nanos(call.kernel.now))?;
    Ok(0)
}

pub(super) fn times(call: &mut Call<'_>, usage: Addr) -> SysResult {
    const TICK: u64 = SECOND / 100;
    let now = call.kernel.now;
    call.memory.put_optional(usage, &[0; size_of::<libc::tms>()])?;
    call.memory.put_optional(usage, &(now / TICK))?;
    Ok((call.machine().monotonic(now) / TICK) as usize)
}

plain! {
    /// `struct sysinfo`.
    struct SystemInfo {
        uptime: u64, loads: [u8; 24], total: u64, free: u64, other: [u8; 32], processes: u64,
        high_memory: [u8; 16], unit: u32, padding: u32,
    }
}

pub(super) fn sysinfo(call: &mut Call<'_>, buffer: Addr) -> SysResult {
    let now = call.kernel.now;
    let uptime = call.machine().monotonic(now) / SECOND;
    let (total, free, default) = (MEMORY, MEMORY / 2, SystemInfo::default());
    call.memory
        .put(buffer, &SystemInfo { uptime, total, free, processes: 1, unit: 1, ..default })?;
    Ok(0)
}

pub(super) fn prctl(_: &mut Call<'_>, option: i32) -> SysResult {
    match option {
        libc::PR_SET_NAME | libc::PR_GET_NAME | libc::PR_SET_VMA | PR_GET_AUXV => Err(Stop::Native),
        libc::PR_SET_PDEATHSIG
        | libc::PR_SET_DUMPABLE
        | libc::PR_SET_TIMERSLACK
        | libc::PR_SET_THP_DISABLE
        | libc::PR_GET_THP_DISABLE => Ok(0),
        _ => unsupported(format!("prctl option {option}")),
    }
}
