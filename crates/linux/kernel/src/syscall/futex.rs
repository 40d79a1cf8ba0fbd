//! `futex`, on which all locks, condition variables and channels wait.

use super::Call;
use crate::errno::{Stop, SysResult, fail, unsupported};
use crate::memory::{Addr, Timespec};
use crate::scheduler::Channel;

pub(super) fn futex(
    call: &mut Call<'_>,
    word: Addr,
    operation: i32,
    value: u32,
    timeout: Addr,
    other_word: Addr,
    extra: u32,
) -> SysResult {
    let wall = operation & libc::FUTEX_CLOCK_REALTIME != 0;
    let key = channel(call, word, operation)?;
    match operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME) {
        libc::FUTEX_WAIT
        | libc::FUTEX_WAKE
        | libc::FUTEX_WAKE_BITSET
        | libc::FUTEX_REQUEUE
        | libc::FUTEX_CMP_REQUEUE
            if wall =>
        {
            fail(libc::ENOSYS)
        }
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if extra == 0 => fail(libc::EINVAL),
        libc::FUTEX_WAIT => wait(call, (word, key), value, timeout, None),
        libc::FUTEX_WAIT_BITSET if extra == u32::MAX => {
            wait(call, (word, key), value, timeout, Some(wall))
        }
        libc::FUTEX_WAKE => wake(call, key, value),
        libc::FUTEX_WAKE_BITSET if extra == u32::MAX => wake(call, key, value),
        libc::FUTEX_CMP_REQUEUE if call.memory.get::<u32>(word)? != extra => fail(libc::EAGAIN),
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
            let other = channel(call, other_word, operation)?;
            let woken = call.kernel.wake(key, value as usize);
            // This operation takes a count in place of the timeout.
            let limit = timeout.0 as u32 as usize;
            Ok(woken + call.kernel.scheduler.waiters.requeue(key, other, limit))
        }
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET => unsupported("futex with a bitset"),
        libc::FUTEX_WAKE_OP => unsupported("futex(FUTEX_WAKE_OP)"),
        // The rest inherit priorities. The C library probes for that, and reports `ENOTSUP`.
        _ => call.without("futex(FUTEX_LOCK_PI)"),
    }
}

fn channel(call: &Call<'_>, word: Addr, operation: i32) -> SysResult<Channel> {
    if !word.0.is_multiple_of(align_of::<u32>()) {
        return fail(libc::EINVAL);
    }
    Ok(call.kernel.futex_channel(word, operation & libc::FUTEX_PRIVATE_FLAG != 0))
}

/// Waits on a futex word. `absolute` is `None` for a relative timeout, `Some(true)` for a deadline
/// on the wall clock, and `Some(false)` for one on the monotonic clock.
fn wait(
    call: &mut Call<'_>,
    (word, key): (Addr, Channel),
    expected: u32,
    timeout: Addr,
    absolute: Option<bool>,
) -> SysResult {
    if call.progress.restarted {
        let timed_out = call.kernel.scheduler.threads[call.thread].timed_out;
        return if timed_out { fail(libc::ETIMEDOUT) } else { Ok(0) };
    }
    let timeout = call.memory.get_optional(timeout)?.map(Timespec::to_nanos).transpose()?;
    if call.memory.get::<u32>(word)? != expected {
        return fail(libc::EAGAIN);
    }
    call.kernel.scheduler.threads[call.thread].futex_value = expected;
    match (timeout, absolute) {
        (Some(time), Some(wall)) => call.block_until(&[key], wall, time),
        _ => call.block(&[key], timeout.map(|time| call.after(time))),
    }
}

fn wake(call: &mut Call<'_>, key: Channel, limit: u32) -> SysResult {
    match (call.kernel.wake(key, limit.max(1) as usize), key) {
        // A thread outside the simulation may be waiting for a lock that this one held.
        (0, Channel::Futex(_)) => Err(Stop::Native),
        (woken, _) => Ok(woken),
    }
}
