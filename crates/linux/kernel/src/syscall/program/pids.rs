//! Translates the process ids in the registers of a call from a container. Handlers translate those
//! that they read from memory or write to it.

#![expect(non_upper_case_globals, reason = "the numbers are named as in libc")]

use crate::id::PidNamespace;
use libc::*;

/// Replaces the ids among a call's arguments with those that the kernel uses.
pub(super) fn arguments(pids: PidNamespace, number: i64, mut all: [usize; 6]) -> [usize; 6] {
    let positions: &[usize] = match number {
        _ if pids.entrypoint().is_none() => &[],
        SYS_kill | SYS_tkill | SYS_wait4 | SYS_getpgid | SYS_getsid | SYS_prlimit64 => &[0],
        SYS_sched_getaffinity | SYS_sched_getparam | SYS_sched_getscheduler => &[0],
        SYS_sched_setaffinity | SYS_sched_setparam | SYS_sched_setscheduler => &[0],
        SYS_sched_rr_get_interval | SYS_rt_sigqueueinfo | SYS_get_robust_list => &[0],
        SYS_tgkill | SYS_rt_tgsigqueueinfo | SYS_setpgid => &[0, 1],
        SYS_waitid | SYS_getpriority | SYS_setpriority | SYS_ioprio_get | SYS_ioprio_set => &[1],
        _ => &[],
    };
    for &position in positions {
        // -1 stands for all processes, and a lower value for a group.
        all[position] = match all[position] as i32 {
            group @ ..-1 => pids.global(group.wrapping_neg()).wrapping_neg(),
            id => pids.global(id),
        } as usize;
    }
    all
}

/// Returns a call's result as its caller sees it.
pub(super) fn result(pids: PidNamespace, number: i64, value: usize) -> usize {
    match number {
        SYS_getpid | SYS_gettid | SYS_getppid | SYS_getpgid | SYS_getsid | SYS_setsid
        | SYS_clone | SYS_wait4 | SYS_set_tid_address => pids.local(value as i32) as usize,
        #[cfg(target_arch = "x86_64")]
        SYS_getpgrp | SYS_fork | SYS_vfork => pids.local(value as i32) as usize,
        _ => value,
    }
}
