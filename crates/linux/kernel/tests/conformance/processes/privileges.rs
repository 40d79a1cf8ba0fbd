//! Tests the calls that need privileges, and the settings that a process may change without them.
//!
//! `compare` asserts that Linux and the simulation give the same results. Many calls are invalid on
//! purpose, so that their errors are compared too.

use super::limits::become_a_user;
use super::{c, see, spawn, wait, zeroed};
use crate::program::compare;
use libc::{PR_MCE_KILL, PR_MCE_KILL_GET};
use std::io::{Read as _, Write as _};
use std::ptr::null;

/// Returns what `body` sees in a child that is not root.
fn as_a_user(body: fn(&mut Vec<String>)) -> String {
    let ((mut reader, mut writer), mut text) = (std::io::pipe().unwrap(), String::new());
    let child = spawn(move || {
        become_a_user();
        assert_ne!(c!(geteuid()), Ok(0));
        let mut seen = Vec::new();
        body(&mut seen);
        writer.write_all(seen.join("\n").as_bytes()).map_or(1, |()| 0)
    });
    reader.read_to_string(&mut text).unwrap();
    assert_eq!(wait(child), 0);
    text
}

#[isolated::test]
fn privileged_calls_fail() {
    compare(|_| {
        as_a_user(|seen| {
            let missing = c"/no/such/place".as_ptr();
            let root = c"/".as_ptr();
            see!(seen, c!(chroot(missing)), c!(chroot(root)), c!(setgroups(0, null())));
            see!(seen, c!(mount(missing, root, c"none".as_ptr(), 0, null())), c!(swapoff(missing)));
            see!(seen, c!(unshare(libc::CLONE_NEWNS)), c!(unshare(0)), c!(unshare(libc::CLONE_FS)));
            see!(seen, c!(syscall(libc::SYS_clone, libc::CLONE_NEWUTS, 0_usize)));
            see!(seen, c!(sethostname(null(), 99)), c!(setreuid(0, 0)), c!(setregid(!0, !0)));
            see!(
                seen,
                c!(setfsuid(0)) == c!(getuid()),
                c!(clock_settime(libc::CLOCK_MONOTONIC, &zeroed()))
            );
            see!(
                seen,
                c!(prctl(libc::PR_CAPBSET_DROP, 0_usize)),
                c!(syscall(libc::SYS_nfsservctl))
            );
            see!(seen, c!(sched_getscheduler(1)).map(drop), c!(sched_getparam(1, &mut zeroed())));
            // Dropping all capabilities is allowed, and gaining one is not. `0x2008_0522` is
            // `_LINUX_CAPABILITY_VERSION_3`.
            for sets in [[0_u32; 6], [1; 6]] {
                see!(seen, c!(syscall(libc::SYS_capset, &mut [0x2008_0522_u32, 0], &sets)));
            }
        })
    });
}

#[isolated::test]
fn settings_are_read_back() {
    compare(|_| {
        let mut seen = Vec::new();
        let mut clock = zeroed::<libc::timex>();
        let prctl = |option, a: usize, b: usize| c!(prctl(option, a, b, 0_usize, 0_usize));
        see!(seen, prctl(libc::PR_SET_KEEPCAPS, 1, 0), prctl(libc::PR_GET_KEEPCAPS, 0, 0));
        see!(seen, prctl(libc::PR_GET_SECUREBITS, 0, 0), prctl(libc::PR_SET_KEEPCAPS, 2, 0));
        see!(
            seen,
            prctl(PR_MCE_KILL, 1, 1),
            prctl(PR_MCE_KILL_GET, 0, 0),
            prctl(PR_MCE_KILL, 1, 9)
        );
        see!(seen, prctl(PR_MCE_KILL, 0, 0), prctl(PR_MCE_KILL_GET, 0, 0), prctl(999, 0, 0));
        see!(seen, prctl(libc::PR_GET_TIMING, 0, 0), prctl(libc::PR_GET_ENDIAN, 0, 0));
        see!(seen, c!(personality(libc::ADDR_NO_RANDOMIZE as u64)).map(drop), c!(personality(!0)));
        see!(seen, c!(adjtimex(&mut clock)).map(drop), clock.tolerance, clock.time.tv_sec > 0);
        see!(
            seen,
            c!(sched_rr_get_interval(0, &mut zeroed())),
            c!(sched_rr_get_interval(-1, &mut zeroed()))
        );
        seen
    });
}
