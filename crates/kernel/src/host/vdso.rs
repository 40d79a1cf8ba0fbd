//! Redirects the vDSO, through which `rustix` and glibc read clocks without a system call.

use std::ffi::CStr;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

/// The vDSO's functions. Each takes its system call's arguments, in the same registers.
const FUNCTIONS: [(&CStr, i64); 5] = [
    (c"__vdso_clock_gettime", libc::SYS_clock_gettime),
    (c"__vdso_gettimeofday", libc::SYS_gettimeofday),
    (c"__vdso_time", libc::SYS_time),
    (c"__vdso_getcpu", libc::SYS_getcpu),
    (c"__vdso_getrandom", libc::SYS_getrandom),
];

/// Opens this process's memory, which allows writing to read-only pages.
pub(super) fn open_memory() -> io::Result<File> {
    File::options().write(true).open("/proc/self/mem")
}

/// Replaces each function with its system call. Other threads get the same results, more slowly.
pub(super) fn patch() -> io::Result<()> {
    // SAFETY: with `RTLD_NOLOAD`, this only looks up a library that is already mapped.
    let vdso =
        unsafe { libc::dlopen(c"linux-vdso.so.1".as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD) };
    if vdso.is_null() {
        return Ok(());
    }
    let memory = open_memory()?;
    for (name, number) in FUNCTIONS {
        // SAFETY: the handle is open, and the name ends with a zero.
        let function = unsafe { libc::dlsym(vdso, name.as_ptr()) };
        if function.is_null() {
            continue;
        }
        // Functions are aligned, so even the shortest has room for eight bytes.
        if !function.cast::<u64>().is_aligned() {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let [low, high, ..] = number.to_le_bytes();
        // mov eax, number; syscall; ret
        let code = [0xb8, low, high, 0, 0, 0x0f, 0x05, 0xc3];
        memory.write_all_at(&code, function.addr() as u64)?;
    }
    Ok(())
}
