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
    match operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME) {
        libc::FUTEX_WAIT => wait(call, word, value, timeout, None),
        libc::FUTEX_WAIT_BITSET if extra == u32::MAX => {
            wait(call, word, value, timeout, Some(wall))
        }
        libc::FUTEX_WAKE => wake(call, word, value),
        libc::FUTEX_WAKE_BITSET if extra == u32::MAX => wake(call, word, value),
        libc::FUTEX_CMP_REQUEUE if call.memory.get::<u32>(word)? != extra => fail(libc::EAGAIN),
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
            let woken = call.kernel.wake(Channel::Futex(word), value as usize);
            let waiters = call.kernel.scheduler.waiters.iter_mut();
            let rest = waiters.filter(|(channel, _)| *channel == Channel::Futex(word));
            // This operation takes a count in place of the timeout.
            let moved = rest.take(timeout.0 as u32 as usize);
            Ok(woken + moved.map(|(channel, _)| *channel = Channel::Futex(other_word)).count())
        }
        operation => unsupported(format!("futex operation {operation}")),
    }
}

/// Waits at a word. `absolute` is whether a timeout is on the wall clock, if it is not relative.
fn wait(
    call: &mut Call<'_>,
    word: Addr,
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
    let now = call.kernel.now;
    let deadline = timeout.map(|time| match absolute {
        Some(wall) => call.machine().when(now, wall, time),
        None => call.after(time),
    });
    call.kernel.scheduler.threads[call.thread].futex_value = expected;
    call.block(&[Channel::Futex(word)], deadline)
}

fn wake(call: &mut Call<'_>, word: Addr, limit: u32) -> SysResult {
    match call.kernel.wake(Channel::Futex(word), limit.max(1) as usize) {
        0 => {
            if call.kernel.scheduler.abandoned.contains(&(word, call.here)) {
                call.kernel.scheduler.woke_killed = true;
            }
            // A thread outside the simulation may be waiting for a lock that this one held.
            Err(Stop::Native)
        }
        woken => Ok(woken),
    }
}
