//! The calls that wait for readiness: `epoll`, `poll` and `select`.
//!
//! Their signal mask arguments are ignored here. Only separate programs can be interrupted by a
//! signal, and `program::interrupts` applies the masks for them.

use super::Call;
use super::io::with_file;
use super::special::open_anonymous;
use crate::descriptor::Kind;
use crate::epoll::{Epoll, EpollEvent, Target};
use crate::errno::{Errno, Stop, SysResult, fail, unsupported};
use crate::id::FileId;
use crate::memory::{Addr, Plain, SECOND, Timespec, plain};
use crate::readiness::{self, ERR, Events, HUP, IN, OUT, PRI};
use crate::scheduler::Channel;

/// How late a busy machine sees an event, in nanoseconds. A real host's scheduler often delays a
/// thread for as long.
const BUSY_DELAY: u64 = 20_000_000;

plain! {
    /// `struct pollfd`.
    struct PollFd { fd: i32, events: u16, returned: u16 }
}

/// The struct is packed on x86-64 only. Either way, `data` is at its end.
impl Plain for EpollEvent {
    const SIZE: usize = size_of::<libc::epoll_event>();

    fn decode(bytes: &[u8]) -> Self {
        Self { events: u32::decode(&bytes[..4]), data: u64::decode(&bytes[Self::SIZE - 8..]) }
    }

    fn encode(&self, bytes: &mut [u8]) {
        self.events.encode(&mut bytes[..4]);
        self.data.encode(&mut bytes[Self::SIZE - 8..]);
    }
}

/// Converts a timeout from milliseconds to nanoseconds. A negative value means no timeout.
fn from_millis(timeout: i32) -> Option<u64> {
    u64::try_from(timeout).ok().map(|millis| millis * (SECOND / 1000))
}

fn read_timeout(call: &Call<'_>, timeout: Addr) -> Result<Option<u64>, Errno> {
    call.memory.get_optional(timeout)?.map(Timespec::to_nanos).transpose()
}

/// Blocks, unless something is ready or the time is up.
fn wait(call: &mut Call<'_>, ready: usize, on: &[Channel], timeout: Option<u64>) -> SysResult<()> {
    if ready > 0 || timeout == Some(0) || call.timed_out() {
        return Ok(());
    }
    let deadline = timeout.map(|nanos| call.after(nanos));
    call.block(on, deadline)
}

/// Resolves a descriptor. Returns `None` for a real descriptor, which the simulation does not own.
fn resolve(call: &Call<'_>, fd: i32) -> SysResult<Option<FileId>> {
    match call.kernel.descriptors.resolve(fd) {
        Err(Stop::Native) => Ok(None),
        file => file.map(Some),
    }
}

/// Returns a descriptor's readiness. Adds to `channels` the channel that is woken when the
/// readiness changes.
fn inspect(call: &mut Call<'_>, fd: i32, channels: &mut Vec<Channel>) -> SysResult<Events> {
    let Some(file) = resolve(call, fd)? else { return Ok(readiness::of_native(fd)) };
    channels.push(Channel::File(file));
    Ok(call.kernel.readiness(file))
}

/// Rejects a real epoll instance, because waiting on it would stall the whole simulation.
fn simulated_only(result: SysResult) -> SysResult {
    match result {
        Err(Stop::Native) => unsupported("an epoll instance from outside the simulation"),
        result => result,
    }
}

#[cfg(target_arch = "x86_64")]
pub(super) fn epoll_create(call: &mut Call<'_>, size: i32) -> SysResult {
    if size > 0 { epoll_create1(call, 0) } else { fail(libc::EINVAL) }
}

pub(super) fn epoll_create1(call: &mut Call<'_>, flags: i32) -> SysResult {
    if flags & !libc::EPOLL_CLOEXEC != 0 {
        return fail(libc::EINVAL);
    }
    open_anonymous(call, Kind::Epoll(Epoll::default()), flags)
}

pub(super) fn epoll_ctl(
    call: &mut Call<'_>,
    epoll: i32,
    operation: i32,
    fd: i32,
    event: Addr,
) -> SysResult {
    let interest = match operation {
        libc::EPOLL_CTL_DEL => EpollEvent::default(),
        _ => call.memory.get(event)?,
    };
    simulated_only(call.kernel.descriptors.resolve(epoll).and_then(|epoll| {
        let target = Target { file: resolve(call, fd)?, fd };
        call.kernel.control_epoll(epoll, operation, target, interest)?;
        Ok(0)
    }))
}

/// Handles `epoll_pwait` and `epoll_wait`.
pub(super) fn epoll_pwait(
    call: &mut Call<'_>,
    epoll: i32,
    events: Addr,
    limit: i32,
    timeout: i32,
) -> SysResult {
    wait_for_events(call, epoll, events, limit, from_millis(timeout))
}

pub(super) fn epoll_pwait2(
    call: &mut Call<'_>,
    epoll: i32,
    events: Addr,
    limit: i32,
    timeout: Addr,
) -> SysResult {
    wait_for_events(call, epoll, events, limit, read_timeout(call, timeout)?)
}

/// Delays a closure once after an event has woken it, if its machine
/// [is busy](crate::Schedule::is_busy). Further events can then arrive, and be seen together.
fn put_off_if_busy(call: &mut Call<'_>) -> SysResult<()> {
    let is_due = call.progress.restarted
        && call.machine().schedule.is_busy
        && !call.timed_out()
        && call.kernel.programs.find(call.thread).is_none();
    if !is_due || std::mem::replace(&mut call.progress.was_put_off, true) {
        return Ok(());
    }

    call.kernel.block(call.thread, &[], Some(call.kernel.now + BUSY_DELAY));
    Err(Stop::Block)
}

fn wait_for_events(
    call: &mut Call<'_>,
    epoll: i32,
    array: Addr,
    limit: i32,
    timeout: Option<u64>,
) -> SysResult {
    simulated_only(with_file(call, epoll, |call, epoll| {
        if limit <= 0 {
            return fail(libc::EINVAL);
        }
        put_off_if_busy(call)?;
        let events = call.kernel.take_events(epoll, limit as usize)?;
        wait(call, events.len(), &[Channel::File(epoll)], timeout)?;
        for (index, event) in events.iter().enumerate() {
            call.memory.put(array.offset(index * EpollEvent::SIZE), event)?;
        }
        Ok(events.len())
    }))
}

#[cfg(target_arch = "x86_64")]
pub(super) fn poll(call: &mut Call<'_>, array: Addr, count: u32, timeout: i32) -> SysResult {
    poll_array(call, array, count, from_millis(timeout))
}

pub(super) fn ppoll(call: &mut Call<'_>, array: Addr, count: u32, timeout: Addr) -> SysResult {
    let ready = poll_array(call, array, count, read_timeout(call, timeout)?)?;
    write_remaining(call, timeout, Timespec::from_nanos);
    Ok(ready)
}

/// Writes the remaining time back to `timeout`. Like Linux, this ignores a failure to write.
fn write_remaining<T: Plain>(call: &Call<'_>, timeout: Addr, convert: fn(u64) -> T) {
    if let Some(nanos) = call.remaining() {
        call.memory.put_optional(timeout, &convert(nanos)).ok();
    }
}

fn poll_array(call: &mut Call<'_>, array: Addr, count: u32, timeout: Option<u64>) -> SysResult {
    if u64::from(count) > call.limit(libc::RLIMIT_NOFILE) {
        return fail(libc::EINVAL);
    }

    let mut channels = Vec::new();
    let mut ready = 0;
    for index in 0..count as usize {
        let address = array.offset(index * PollFd::SIZE);
        let mut entry: PollFd = call.memory.get(address)?;
        entry.returned = match inspect(call, entry.fd, &mut channels) {
            _ if entry.fd < 0 => 0,
            Ok(events) => (events & (u32::from(entry.events) | ERR | HUP)) as u16,
            Err(Stop::Error(_)) => libc::POLLNVAL as u16,
            Err(stop) => return Err(stop),
        };
        ready += usize::from(entry.returned != 0);
        call.memory.put(address, &entry)?;
    }
    wait(call, ready, &channels, timeout)?;
    Ok(ready)
}

#[cfg(target_arch = "x86_64")]
pub(super) fn select(
    call: &mut Call<'_>,
    count: i32,
    read: Addr,
    write: Addr,
    except: Addr,
    timeout: Addr,
) -> SysResult {
    use crate::memory::Timeval;
    // Unlike other calls, this one accepts more than a second's worth of microseconds.
    let carry = |Timeval { seconds, micros }| Timeval {
        seconds: seconds.saturating_add(micros / 1_000_000),
        micros: micros % 1_000_000,
    };
    let nanos = call.memory.get_optional(timeout)?.map(carry).map(Timeval::to_nanos).transpose()?;
    let ready = select_sets(call, count, [read, write, except], nanos)?;
    write_remaining(call, timeout, Timeval::from_nanos);
    Ok(ready)
}

pub(super) fn pselect6(
    call: &mut Call<'_>,
    count: i32,
    read: Addr,
    write: Addr,
    except: Addr,
    timeout: Addr,
) -> SysResult {
    let ready = select_sets(call, count, [read, write, except], read_timeout(call, timeout)?)?;
    write_remaining(call, timeout, Timespec::from_nanos);
    Ok(ready)
}

/// Handles `select` and `pselect6`. `sets` has the bit sets for reading, writing and exceptions.
fn select_sets(
    call: &mut Call<'_>,
    count: i32,
    sets: [Addr; 3],
    timeout: Option<u64>,
) -> SysResult {
    const CONDITIONS: [Events; 3] = [IN | HUP | ERR, OUT | ERR, PRI];
    const WORD_BITS: usize = u64::BITS as usize;
    let Ok(count) = usize::try_from(count) else { return fail(libc::EINVAL) };
    // Linux caps the count at the size of its descriptor table, so programs get away with a count
    // that is larger than their sets.
    let count = count.min(call.kernel.descriptors.end().next_multiple_of(WORD_BITS));

    let mut channels = Vec::new();
    let mut ready = 0;
    // The sets are overwritten only at the end, because a call that blocks reads them again.
    let mut results = Vec::new();
    for (set, condition) in sets.into_iter().zip(CONDITIONS).filter(|(set, _)| !set.is_null()) {
        for first in (0..count).step_by(WORD_BITS) {
            let address = set.offset(first / 8);
            let asked = call.memory.get::<u64>(address)?;
            let mut word = 0_u64;
            for bit in (0..(count - first).min(WORD_BITS)).filter(|bit| asked >> bit & 1 != 0) {
                if inspect(call, (first + bit) as i32, &mut channels)? & condition != 0 {
                    word |= 1 << bit;
                    ready += 1;
                }
            }
            results.push((address, word));
        }
    }

    wait(call, ready, &channels, timeout)?;
    for (address, word) in results {
        call.memory.put(address, &word)?;
    }
    Ok(ready)
}
