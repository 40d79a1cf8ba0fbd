//! Redirects the vDSO, through which `rustix` and glibc read clocks without a system call.
//!
//! The vDSO is a small library that Linux maps into every process. Its functions would give a
//! simulated thread the real time, and no trap would see that. So the start of each is overwritten
//! with a *stub*: a few instructions that make the equivalent system call, which is then trapped.
//!
//! The vDSO's pages are read-only, but `/proc/self/mem` can write to them, if the host allows it.

use super::cpu;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

/// Replaces each function with its system call. Other threads get the same results, more slowly.
pub(super) fn patch() -> io::Result<()> {
    for_each_function(|memory, address, stub| memory.write_all_at(stub, address))
}

/// Returns whether [`patch`] would succeed, by overwriting each function with its own code.
pub(super) fn can_patch() -> bool {
    let rewrite = |memory: &File, address, stub: &mut [u8]| {
        memory.read_exact_at(stub, address)?;
        memory.write_all_at(stub, address)
    };
    for_each_function(rewrite).is_ok()
}

/// Visits each function's address and replacement, with a file that can write to read-only pages.
fn for_each_function(visit: fn(&File, u64, &mut [u8]) -> io::Result<()>) -> io::Result<()> {
    // SAFETY: with `RTLD_NOLOAD`, this only looks up a library that is already mapped.
    let vdso =
        unsafe { libc::dlopen(c"linux-vdso.so.1".as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD) };
    if vdso.is_null() {
        // Without a vDSO, every clock read is already a system call.
        return Ok(());
    }

    let memory = File::options().read(true).write(true).open("/proc/self/mem")?;
    for (name, number) in cpu::VDSO_FUNCTIONS {
        // SAFETY: the handle is open, and the name ends with a zero.
        let function = unsafe { libc::dlsym(vdso, name.as_ptr()) };
        if function.is_null() {
            // Older kernels lack some functions, such as `getrandom`.
            continue;
        }

        let mut stub = cpu::vdso_stub(function, number).ok_or(io::ErrorKind::Unsupported)?;
        visit(&memory, function.addr() as u64, &mut stub)?;
    }
    Ok(())
}
