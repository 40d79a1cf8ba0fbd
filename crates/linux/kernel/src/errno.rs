//! The ways in which a system call can end without a value.

/// A Linux error number, such as `Errno(libc::ENOENT)`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Errno(pub(crate) i32);

/// Why a handler has no value to return.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Stop {
    /// The call fails.
    Error(Errno),
    /// The thread waits, and the call is attempted again when the thread wakes. See `Call::block`.
    Block,
    /// The call cannot affect the simulation, so it is passed to the real kernel.
    Native,
    /// The call, or this use of it, is not modeled. The text names it, as in `fcntl(F_SETLEASE)`.
    Unsupported(String),
    /// The simulation has failed, because of a problem on the host. The text describes it.
    Failure(String),
    /// The calling thread has ended.
    Exit,
}

/// The result of a system call.
pub(crate) type SysResult<T = usize> = Result<T, Stop>;

impl From<Errno> for Stop {
    fn from(errno: Errno) -> Self {
        Self::Error(errno)
    }
}

/// Fails with an error number, as an [`Errno`] or a [`Stop`].
pub(crate) fn fail<T, E: From<Errno>>(errno: i32) -> Result<T, E> {
    Err(Errno(errno).into())
}

/// Ends the simulation, because `what` is not modeled.
pub(crate) fn unsupported<T>(what: impl Into<String>) -> SysResult<T> {
    Err(Stop::Unsupported(what.into()))
}
