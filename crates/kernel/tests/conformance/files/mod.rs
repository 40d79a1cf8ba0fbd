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

use crate::harness;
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

fn c_path(path: impl AsRef<Path>) -> CString {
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

/// Adds each expression to a transcript, with its value.
macro_rules! see {
    ($transcript:ident, $($value:expr),+ $(,)?) => {
        $($transcript.push(format!("{} = {:?}", stringify!($value), $value));)+
    };
}
use see;

/// Like [`harness::compare`], for long transcripts: it shows the lines before the first difference.
#[track_caller]
fn compare_transcripts(body: impl Fn(&Path) -> Vec<String> + Send + 'static) {
    if !crate::program::begin(&body) {
        return;
    }
    let linux = harness::on_linux(&body);
    let simulated = harness::simulated(body).unwrap_or_else(|halt| panic!("{halt}"));
    assert!(!linux.is_empty());
    if let Some(index) = linux.iter().zip(&simulated).position(|(a, b)| a != b) {
        let start = linux[..index].iter().rposition(|line| line.starts_with('#')).unwrap_or(0);
        let before = linux[start..index].join("\n");
        panic!("{before}\nLinux:     {}\nsimulated: {}", linux[index], simulated[index]);
    }
    assert_eq!(linux.len(), simulated.len());
    harness::as_program(&linux);
}
