//! Stands in for fibers where every simulated thread is a real one.

use crate::id::ThreadId;

#[derive(Clone, Copy, Default)]
pub(super) struct Fiber {}

pub(super) fn prepare(_: bool) {}

pub(super) fn are_on() -> bool {
    false
}

pub(super) fn selector() -> *const u8 {
    unreachable!("fibers are off")
}

pub(super) fn select(_: u8) {}

pub(super) fn create<T>(_: ThreadId, _: impl FnOnce() -> T) -> (T, Option<Fiber>) {
    unreachable!("fibers are off")
}

pub(super) unsafe fn exit(_: Fiber, _: Fiber) {}

pub(super) unsafe fn switch(_: *mut Fiber, _: Fiber) {}

pub(super) unsafe fn intercept(_: &libc::ucontext_t, _: i64, _: [usize; 6]) -> isize {
    unreachable!("fibers are off")
}

impl Fiber {
    pub(super) unsafe fn visit(self, _: &mut dyn FnMut()) -> Self {
        self
    }
}
