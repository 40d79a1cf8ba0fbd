//! Files, directories, locks and maps.
//!
//! The real side may run as any user and on any file system. So these tests compare neither
//! permission denials, nor the sizes and link counts of directories.

mod calls;
mod maps;
mod operations;
mod paths;
mod sequences;
mod simulated;
mod watches;

use crate::harness::{compare_transcripts, see};
use std::ffi::CString;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

/// Converts the result of a C function to a value or an error number.
fn checked(result: impl TryInto<i64>) -> Result<i64, i32> {
    match result.try_into() {
        Ok(-1) | Err(_) => Err(errno(io::Error::last_os_error())),
        Ok(value) => Ok(value),
    }
}

fn errno(error: io::Error) -> i32 {
    error.raw_os_error().unwrap_or(0)
}

pub fn c_path(path: impl AsRef<Path>) -> CString {
    CString::new(path.as_ref().as_os_str().as_bytes()).unwrap()
}

/// Makes a C call, and returns its [`checked`] result.
macro_rules! c {
    ($function:ident($($argument:expr),* $(,)?)) => {
        // SAFETY: the tests pass pointers to live values of the sizes that they state, or null.
        $crate::files::checked(unsafe { libc::$function($($argument),*) })
    };
}
use c;
