//! Calls on resource limits and usage, and the checks that enforce the limits.

use super::{Call, signals};
use crate::errno::{SysResult, fail, unsupported};
use crate::id::Pid;
use crate::memory::{Addr, SECOND, Timeval, plain};
use crate::resources::{FD_LIMIT, Limit, Resources};
use libc::{
    RLIMIT_AS, RLIMIT_CPU, RLIMIT_DATA, RLIMIT_NPROC, RLIMIT_RTTIME, RLIMIT_SIGPENDING,
    RLIMIT_STACK,
};

/// The limits that are enforced only for programs. Closures share the real process.
const ONLY_FOR_PROGRAMS: [(u32, &str); 6] = [
    (RLIMIT_AS, "RLIMIT_AS"),
    (RLIMIT_CPU, "RLIMIT_CPU"),
    (RLIMIT_DATA, "RLIMIT_DATA"),
    (RLIMIT_NPROC, "RLIMIT_NPROC"),
    (RLIMIT_SIGPENDING, "RLIMIT_SIGPENDING"),
    (RLIMIT_STACK, "RLIMIT_STACK"),
];

pub(super) fn prlimit(
    call: &mut Call<'_>,
    pid: Pid,
    resource: u32,
    new: Addr,
    old: Addr,
) -> SysResult {
    let new = call.memory.get_optional::<Limit>(new)?;
    let pid = if pid == 0 { call.pid() } else { call.process_of(pid)? };
    let limits = &call.kernel.resources(call.here, pid).limits;
    let Some(&previous) = limits.get(resource as usize) else { return fail(libc::EINVAL) };
    match new {
        Some(new) if new.soft > new.hard => return fail(libc::EINVAL),
        Some(new) if new.hard > previous.hard => return fail(libc::EPERM),
        Some(new) => set_limit(call, pid, resource, new)?,
        None => {}
    }
    call.memory.put_optional(old, &previous)?;
    Ok(0)
}

fn set_limit(call: &mut Call<'_>, pid: Pid, resource: u32, new: Limit) -> SysResult<()> {
    let is_program = call.kernel.current().is_some();
    if new.soft < Resources::default().limit(resource) {
        match ONLY_FOR_PROGRAMS.iter().find(|(listed, _)| *listed == resource) {
            Some((_, name)) if !is_program => {
                return unsupported(format!("setrlimit({name}) outside `machine.run`"));
            }
            _ if resource == RLIMIT_RTTIME => return unsupported("setrlimit(RLIMIT_RTTIME)"),
            _ => {}
        }
    }
    call.kernel.resources(call.here, pid).limits[resource as usize] = new;
    if is_program && matches!(resource, RLIMIT_AS | RLIMIT_DATA | RLIMIT_STACK) {
        call.kernel.limit_memory(pid)?;
    }
    Ok(())
}

pub(super) fn getrlimit(call: &mut Call<'_>, resource: u32, old: Addr) -> SysResult {
    if old.is_null() { fail(libc::EFAULT) } else { prlimit(call, 0, resource, Addr(0), old) }
}

pub(super) fn setrlimit(call: &mut Call<'_>, resource: u32, new: Addr) -> SysResult {
    if new.is_null() { fail(libc::EFAULT) } else { prlimit(call, 0, resource, new, Addr(0)) }
}

plain! {
    /// `struct rusage`.
    struct Usage { user: Timeval, system: Timeval, max_resident_kib: u64, counters: Counters }
}

plain! {
    /// The counters at the end of `struct rusage`, which are always zero.
    struct Counters { a: [u8; 32], b: [u8; 32], c: [u8; 32], d: u64 }
}

impl Usage {
    /// Reports all CPU time as user time, and the same memory as `/proc/self/status`.
    pub(super) fn new(cpu: u64) -> Self {
        let max_resident_kib = if cpu == 0 { 0 } else { 16 << 10 };
        Self { user: Timeval::from_nanos(cpu), max_resident_kib, ..Self::default() }
    }
}

pub(super) fn getrusage(call: &mut Call<'_>, who: i32, usage: Addr) -> SysResult {
    let cpu = match who {
        libc::RUSAGE_SELF => call.resources().cpu,
        libc::RUSAGE_CHILDREN => call.resources().children_cpu,
        libc::RUSAGE_THREAD => call.kernel.scheduler.threads[call.thread].cpu,
        _ => return fail(libc::EINVAL),
    };
    call.memory.put(usage, &Usage::new(cpu))?;
    Ok(0)
}

plain! {
    /// `struct tms`.
    struct Times { user: u64, system: u64, children_user: u64, children_system: u64 }
}

pub(super) fn times(call: &mut Call<'_>, usage: Addr) -> SysResult {
    const TICK: u64 = SECOND / 100;
    let (Resources { cpu, children_cpu, .. }, now) = (*call.resources(), call.kernel.now);
    let times = Times { user: cpu / TICK, children_user: children_cpu / TICK, ..Times::default() };
    call.memory.put_optional(usage, &times)?;
    Ok((call.machine().monotonic(now) / TICK) as usize)
}

impl Call<'_> {
    pub(super) fn resources(&mut self) -> &mut Resources {
        self.kernel.resources(self.here, self.pid())
    }

    /// Returns the caller's soft limit of a resource.
    pub(super) fn limit(&mut self, resource: u32) -> u64 {
        self.resources().limit(resource)
    }

    /// Returns the bound on the numbers of the caller's descriptors. For a closure, whose numbers
    /// do not start at 0, `RLIMIT_NOFILE` bounds only their count.
    pub(super) fn descriptor_bound(&mut self) -> i32 {
        self.kernel.current().map_or(FD_LIMIT, |_| self.limit(libc::RLIMIT_NOFILE) as i32)
    }

    /// Returns how many more descriptors the caller may open, with numbers from `lowest`.
    pub(super) fn free_descriptors(&mut self, lowest: i32) -> usize {
        match self.limit(libc::RLIMIT_NOFILE) as i32 {
            FD_LIMIT => FD_LIMIT as usize,
            limit => self.kernel.descriptors.available(self.here, lowest, limit),
        }
    }

    /// Fails with `EMFILE` unless the caller may open `count` more descriptors.
    pub(super) fn check_descriptors(&mut self, count: usize) -> SysResult<()> {
        if self.free_descriptors(0) < count { fail(libc::EMFILE) } else { Ok(()) }
    }

    /// Raises `SIGXFSZ` and fails with `EFBIG` if a file of this size would exceed `RLIMIT_FSIZE`.
    /// Otherwise returns the limit.
    pub(super) fn check_file_size(&mut self, size: u64) -> SysResult<u64> {
        let limit = self.limit(libc::RLIMIT_FSIZE);
        if size <= limit {
            return Ok(limit);
        }
        signals::raise(self, libc::SIGXFSZ)?;
        fail(libc::EFBIG)
    }

    /// Checks a request to lock `len` bytes of memory. Locked memory is not counted, so the result
    /// under a limit is known only if this request alone exceeds it.
    pub(super) fn check_lockable(&mut self, len: usize, otherwise: i32) -> SysResult<()> {
        match self.limit(libc::RLIMIT_MEMLOCK) {
            libc::RLIM_INFINITY => Ok(()),
            0 => fail(libc::EPERM),
            limit if len as u64 > limit => fail(otherwise),
            _ => unsupported("locking memory under a lowered RLIMIT_MEMLOCK"),
        }
    }
}
