//! Event counters, as made by `eventfd`.

use crate::errno::{Errno, fail};
use crate::readiness::{Events, IN, OUT, when};

pub(crate) struct EventFd {
    pub(crate) count: u64,
    /// Whether a read takes one from the count, rather than all of it.
    pub(crate) semaphore: bool,
}

impl EventFd {
    const MAX: u64 = u64::MAX - 1;

    pub(crate) fn readiness(&self) -> Events {
        when(self.count > 0, IN) | when(self.count < Self::MAX, OUT)
    }

    pub(crate) fn read(&mut self) -> Result<u64, Errno> {
        if self.count == 0 {
            return fail(libc::EAGAIN);
        }
        let value = if self.semaphore { 1 } else { self.count };
        self.count -= value;
        Ok(value)
    }

    pub(crate) fn write(&mut self, value: u64) -> Result<(), Errno> {
        if value > Self::MAX {
            return fail(libc::EINVAL);
        }
        if value > Self::MAX - self.count {
            return fail(libc::EAGAIN);
        }
        self.count += value;
        Ok(())
    }
}
