//! Replacements for the C library's system functions. On a simulated thread they answer from the
//! simulation. Other threads and calls that are not simulated go to the real function.

mod address;
pub(crate) mod files;
mod sockets;
mod threads;
mod time;

use libc::{c_int, c_void};

/// What we have to say: `None` if it is for the real function.
pub(super) type Answer<T> = Option<Result<T, c_int>>;

/// Defines functions of the C library. A body answers as [`Answer`] says; an error becomes -1 with
/// `errno`, as everywhere in this library.
macro_rules! calls {
    ($(fn $name:ident($($argument:ident: $type:ty),* $(,)?) -> $ret:ty $body:block)*) => {$(
        // SAFETY: it has the type of the function that it stands for, and keeps its contract: who
        // calls it has made sure that pointers can be used as that function uses them. No simulated
        // thread runs while another one does, so nothing changes under them.
        #[unsafe(no_mangle)]
        pub(super) unsafe extern "C" fn $name($($argument: $type),*) -> $ret {
            if let Some(_inside) = $crate::threads::Inside::enter() {
                let answer = || -> $crate::calls::Answer<$ret> { $body };
                match answer() {
                    Some(Ok(answer)) => return answer,
                    Some(Err(error)) => {
                        // SAFETY: it is this thread's own.
                        unsafe { *libc::__errno_location() = error };
                        return -1;
                    }
                    None => {}
                }
            }
            $crate::real::real!($name($($argument => $type),*) -> $ret)
        }
    )*};
}
use calls;

/// The bytes that a program has somewhere. None may be nowhere, which a slice cannot.
///
/// # Safety
/// There are so many, they can be read, and nobody changes them meanwhile.
pub(super) unsafe fn bytes_at<'a>(from: *const c_void, length: usize) -> &'a [u8] {
    if length == 0 {
        return &[];
    }
    // SAFETY: as the caller says.
    unsafe { std::slice::from_raw_parts(from.cast(), length) }
}

/// Room of a program's. None may be nowhere, which a slice cannot.
///
/// # Safety
/// There is room for so many, and nobody else uses it meanwhile.
pub(super) unsafe fn room_at<'a, T>(at: *mut T, length: usize) -> &'a mut [T] {
    if length == 0 {
        return &mut [];
    }
    // SAFETY: as the caller says.
    unsafe { std::slice::from_raw_parts_mut(at, length) }
}

/// Keeps all of this in a program that simulates: a linker takes what somebody names.
pub(crate) fn keep() {
    std::hint::black_box([
        files::fsync as *const (),
        sockets::socket as *const (),
        threads::pthread_create as *const (),
        time::clock_gettime as *const (),
    ]);
}
