//! The decision for each flag of `mmap` and `madvise`, and each command of `fcntl` and `prctl`.
//!
//! The simulated machine runs Linux 6.1, with at most Docker's default capabilities. A value that
//! has no row in a table fails as it would on that kernel.
//!
//! Each row defines a constant, whose documentation is the reason for its decision.

use crate::errno::{Errno, SysResult, fail, unsupported};
use Decision::{Fails, Modeled, NoEffect, Stored};
use libc::{EINVAL, ENOMEM, ENXIO, EOPNOTSUPP, EPERM};

/// How the simulated kernel treats a flag or a command.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Decision {
    /// The value has the same effect as on Linux.
    Modeled,
    /// The setting is checked and can be read back, but changes nothing else that a program
    /// observes.
    Stored,
    /// The call succeeds, and there is nothing to do or to read back.
    NoEffect,
    /// The call fails with this error, as on an older or smaller kernel, or without privilege.
    Fails(i32),
}

/// The flags or the commands of one system call.
pub(super) struct Table {
    call: &'static str,
    rows: &'static [Row],
}

struct Row {
    value: i32,
    name: &'static str,
    decision: Decision,
}

impl Table {
    /// Returns the decision for a value, or the error with which it fails.
    pub(super) fn decide(&self, value: i32) -> Result<Decision, Errno> {
        match self.find(value).map_or(Fails(EINVAL), |row| row.decision) {
            Fails(errno) => fail(errno),
            decision => Ok(decision),
        }
    }

    /// Returns the bits of all flags whose decision satisfies a predicate.
    pub(super) fn bits(&self, predicate: impl Fn(Decision) -> bool) -> i32 {
        let rows = self.rows.iter().filter(|row| predicate(row.decision));
        rows.fold(0, |bits, row| bits | row.value)
    }

    /// Reports a use of a value that is not modeled. `usage` says which, as in `on a socket`.
    pub(super) fn unsupported<T>(&self, value: i32, usage: &str) -> SysResult<T> {
        let name = self.find(value).map_or("?", |row| row.name);
        unsupported(format!("{}({name}) {usage}", self.call))
    }

    fn find(&self, value: i32) -> Option<&Row> {
        self.rows.iter().find(|row| row.value == value)
    }
}

/// Defines a [`Table`] for each call. A row has a name, a value, a decision and its reason.
macro_rules! tables {
    ($($table:ident $call:literal {
        $($name:ident $value:literal $decision:expr, $reason:literal;)*
    })*) => {$(
        $(#[doc = $reason] pub(super) const $name: i32 = $value;)*
        #[doc = concat!("The decisions for `", $call, "`.")]
        pub(super) const $table: Table = Table {
            call: $call,
            rows: &[$(Row { value: $name, name: stringify!($name), decision: $decision }),*],
        };
    )*};
}

tables! {
    MMAP "mmap" {
        MAP_SHARED 0x1 Modeled, "Stores reach the file, and other processes.";
        MAP_PRIVATE 0x2 Modeled, "Stores are copied. Both bits are `MAP_SHARED_VALIDATE`.";
        MAP_FIXED 0x10 Modeled, "It replaces other maps.";
        MAP_ANONYMOUS 0x20 Modeled, "It maps zeros.";
        MAP_32BIT 0x40 Modeled, "The address is in the second GiB.";
        MAP_GROWSDOWN 0x100 Modeled, "The map has 8 MiB of room to grow into.";
        MAP_DENYWRITE 0x800 NoEffect, "Linux ignores it.";
        MAP_EXECUTABLE 0x1000 NoEffect, "Linux ignores it.";
        MAP_LOCKED 0x2000 Modeled, "It acts as `mlock` does.";
        MAP_NORESERVE 0x4000 Modeled, "Without it, the host could refuse a large reservation.";
        MAP_POPULATE 0x8000 NoEffect, "Page faults take no virtual time.";
        MAP_NONBLOCK 0x1_0000 NoEffect, "It only modifies `MAP_POPULATE`.";
        MAP_STACK 0x2_0000 NoEffect, "It only avoids huge pages.";
        MAP_HUGETLB 0x4_0000 Fails(ENOMEM), "No huge pages are reserved.";
        MAP_SYNC 0x8_0000 Fails(EOPNOTSUPP), "No disk is persistent memory.";
        MAP_FIXED_NOREPLACE 0x10_0000 Modeled, "It fails if the range is in use.";
        MAP_UNINITIALIZED 0x400_0000 NoEffect, "Only kernels without an MMU honor it.";
    }

    MADVISE "madvise" {
        MADV_NORMAL 0 NoEffect, "Read-ahead takes no virtual time.";
        MADV_RANDOM 1 NoEffect, "Read-ahead takes no virtual time.";
        MADV_SEQUENTIAL 2 NoEffect, "Read-ahead takes no virtual time.";
        MADV_WILLNEED 3 NoEffect, "Read-ahead takes no virtual time.";
        MADV_DONTNEED 4 Modeled, "It discards private pages, unless they are locked.";
        MADV_FREE 8 NoEffect, "Linux frees the pages only when memory is short.";
        MADV_REMOVE 9 Modeled, "It punches a hole.";
        MADV_DONTFORK 10 Modeled, "A child lacks the range.";
        MADV_DOFORK 11 Modeled, "It undoes `MADV_DONTFORK`.";
        MADV_MERGEABLE 12 NoEffect, "Merged pages look the same.";
        MADV_UNMERGEABLE 13 NoEffect, "Merged pages look the same.";
        MADV_HUGEPAGE 14 NoEffect, "Huge pages look the same.";
        MADV_NOHUGEPAGE 15 NoEffect, "Huge pages look the same.";
        MADV_DONTDUMP 16 NoEffect, "There are no core dumps.";
        MADV_DODUMP 17 NoEffect, "There are no core dumps.";
        MADV_WIPEONFORK 18 Modeled, "A child finds zeros.";
        MADV_KEEPONFORK 19 Modeled, "It undoes `MADV_WIPEONFORK`.";
        MADV_COLD 20 NoEffect, "Nothing is swapped out.";
        MADV_PAGEOUT 21 NoEffect, "Nothing is swapped out.";
        MADV_POPULATE_READ 22 Modeled, "It fails where a load would fault.";
        MADV_POPULATE_WRITE 23 Modeled, "It fails where a store would fault.";
        MADV_DONTNEED_LOCKED 24 Modeled, "It discards locked pages too.";
        MADV_COLLAPSE 25 Fails(EINVAL), "There are no huge pages to collapse into.";
        MADV_HWPOISON 100 Fails(EPERM), "It needs `CAP_SYS_ADMIN`.";
        MADV_SOFT_OFFLINE 101 Fails(EPERM), "It needs `CAP_SYS_ADMIN`.";
        MADV_GUARD_INSTALL 102 Fails(EINVAL), "It needs Linux 6.13.";
        MADV_GUARD_REMOVE 103 Fails(EINVAL), "It needs Linux 6.13.";
    }

    FCNTL "fcntl" {
        F_DUPFD 0 Modeled, "It duplicates a descriptor.";
        F_GETFD 1 Modeled, "It reads `FD_CLOEXEC`.";
        F_SETFD 2 Modeled, "It sets `FD_CLOEXEC`.";
        F_GETFL 3 Modeled, "It reads the status flags.";
        F_SETFL 4 Modeled, "It sets the status flags.";
        F_GETLK 5 Modeled, "It finds a conflicting lock.";
        F_SETLK 6 Modeled, "It takes a process's record lock.";
        F_SETLKW 7 Modeled, "It waits for a process's record lock.";
        F_SETOWN 8 Modeled, "It chooses the process or group that `O_ASYNC` signals.";
        F_GETOWN 9 Modeled, "It reads the owner.";
        F_SETSIG 10 Modeled, "It chooses the signal of `O_ASYNC`.";
        F_GETSIG 11 Modeled, "It reads that signal.";
        F_SETOWN_EX 15 Modeled, "It can also choose a thread.";
        F_GETOWN_EX 16 Modeled, "It reads the owner and its kind.";
        F_GETOWNER_UIDS 17 Fails(EINVAL), "The kernel has no checkpoint and restore.";
        F_OFD_GETLK 36 Modeled, "It finds a conflicting lock.";
        F_OFD_SETLK 37 Modeled, "It takes an open file's record lock.";
        F_OFD_SETLKW 38 Modeled, "It waits for an open file's record lock.";
        F_SETLEASE 1024 Fails(EINVAL), "Leases are off, as with `fs.leases-enable = 0`.";
        F_GETLEASE 1025 Modeled, "No file has a lease.";
        F_NOTIFY 1026 Modeled, "It can only cancel. A request fails as without dnotify.";
        F_DUPFD_QUERY 1027 Fails(EINVAL), "It needs Linux 6.10.";
        F_CREATED_QUERY 1028 Fails(EINVAL), "It needs Linux 6.12.";
        F_DUPFD_CLOEXEC 1030 Modeled, "It duplicates a descriptor.";
        F_SETPIPE_SZ 1031 Modeled, "It decides when a writer blocks.";
        F_GETPIPE_SZ 1032 Modeled, "It reads the capacity.";
        F_ADD_SEALS 1033 Modeled, "It forbids changes to a memory file.";
        F_GET_SEALS 1034 Modeled, "It reads the seals.";
        F_GET_RW_HINT 1035 Stored, "It reads the hint.";
        F_SET_RW_HINT 1036 Stored, "The hint only places data on a flash drive.";
        F_GET_FILE_RW_HINT 1037 Fails(EINVAL), "Linux 5.18 removed it.";
        F_SET_FILE_RW_HINT 1038 Fails(EINVAL), "Linux 5.18 removed it.";
    }

    PRCTL "prctl" {
        PR_SET_PDEATHSIG 1 Modeled, "The signal comes when the parent ends.";
        PR_GET_PDEATHSIG 2 Modeled, "It reads that signal.";
        PR_GET_DUMPABLE 3 Stored, "It reads the flag.";
        PR_SET_DUMPABLE 4 Stored, "There are no core dumps and no tracers.";
        PR_GET_UNALIGN 5 Fails(EINVAL), "It is for other processors.";
        PR_SET_UNALIGN 6 Fails(EINVAL), "It is for other processors.";
        PR_GET_KEEPCAPS 7 Stored, "It reads the flag.";
        PR_SET_KEEPCAPS 8 Modeled, "A change of the user then keeps the permitted capabilities.";
        PR_GET_FPEMU 9 Fails(EINVAL), "It is for other processors.";
        PR_SET_FPEMU 10 Fails(EINVAL), "It is for other processors.";
        PR_GET_FPEXC 11 Fails(EINVAL), "It is for other processors.";
        PR_SET_FPEXC 12 Fails(EINVAL), "It is for other processors.";
        PR_GET_TIMING 13 NoEffect, "Linux has only one method, whose number is 0.";
        PR_SET_TIMING 14 Stored, "Linux has only one method.";
        PR_SET_NAME 15 Modeled, "`/proc` shows the name.";
        PR_GET_NAME 16 Modeled, "It reads the name.";
        PR_GET_ENDIAN 19 Fails(EINVAL), "It is for other processors.";
        PR_SET_ENDIAN 20 Fails(EINVAL), "It is for other processors.";
        PR_GET_SECCOMP 21 Stored, "It reads the mode.";
        PR_SET_SECCOMP 22 Stored, "A filter is accepted but not enforced. Strict mode fails.";
        PR_CAPBSET_READ 23 Modeled, "The bounding set is full, or that of Docker.";
        PR_CAPBSET_DROP 24 Modeled, "It needs `CAP_SETPCAP`.";
        PR_GET_TSC 25 Modeled, "The time-stamp counter is readable.";
        PR_SET_TSC 26 Modeled, "It can stay readable. Turning it off is unknown.";
        PR_GET_SECUREBITS 27 Stored, "It shows `PR_SET_KEEPCAPS`.";
        PR_SET_SECUREBITS 28 Modeled, "It needs `CAP_SETPCAP`. Only `SECBIT_KEEP_CAPS` exists.";
        PR_SET_TIMERSLACK 29 Modeled, "A program's short sleeps end late by the slack.";
        PR_GET_TIMERSLACK 30 Modeled, "It reads the slack.";
        PR_TASK_PERF_EVENTS_DISABLE 31 NoEffect, "No process has performance counters.";
        PR_TASK_PERF_EVENTS_ENABLE 32 NoEffect, "No process has performance counters.";
        PR_MCE_KILL 33 Stored, "Memory never fails.";
        PR_MCE_KILL_GET 34 Stored, "It reads the policy.";
        PR_SET_MM 35 Fails(EPERM), "It needs `CAP_SYS_RESOURCE`.";
        PR_SET_CHILD_SUBREAPER 36 Modeled, "The process adopts orphans.";
        PR_GET_CHILD_SUBREAPER 37 Modeled, "It reads the flag.";
        PR_SET_NO_NEW_PRIVS 38 Stored, "No executable grants privileges.";
        PR_GET_NO_NEW_PRIVS 39 Stored, "It reads the flag.";
        PR_GET_TID_ADDRESS 40 Fails(EINVAL), "The kernel has no checkpoint and restore.";
        PR_SET_THP_DISABLE 41 Stored, "Huge pages look the same.";
        PR_GET_THP_DISABLE 42 Stored, "It reads the flag.";
        PR_MPX_ENABLE_MANAGEMENT 43 Fails(EINVAL), "Linux 5.4 removed it.";
        PR_MPX_DISABLE_MANAGEMENT 44 Fails(EINVAL), "Linux 5.4 removed it.";
        PR_SET_FP_MODE 45 Fails(EINVAL), "It is for other processors.";
        PR_GET_FP_MODE 46 Fails(EINVAL), "It is for other processors.";
        PR_CAP_AMBIENT 47 Modeled, "The ambient set survives `execve`.";
        PR_SVE_SET_VL 50 Fails(EINVAL), "It is for other processors.";
        PR_SVE_GET_VL 51 Fails(EINVAL), "It is for other processors.";
        PR_GET_SPECULATION_CTRL 52 NoEffect, "The result, 0, is `PR_SPEC_NOT_AFFECTED`.";
        PR_SET_SPECULATION_CTRL 53 Fails(ENXIO), "An unaffected processor has no control.";
        PR_PAC_RESET_KEYS 54 Fails(EINVAL), "It is for other processors.";
        PR_SET_TAGGED_ADDR_CTRL 55 Fails(EINVAL), "It is for other processors.";
        PR_GET_TAGGED_ADDR_CTRL 56 Fails(EINVAL), "It is for other processors.";
        PR_SET_IO_FLUSHER 57 Fails(EPERM), "It needs `CAP_SYS_RESOURCE`.";
        PR_GET_IO_FLUSHER 58 Fails(EPERM), "It needs `CAP_SYS_RESOURCE`.";
        PR_SET_SYSCALL_USER_DISPATCH 59 Fails(EINVAL), "The simulation itself uses it.";
        PR_PAC_SET_ENABLED_KEYS 60 Fails(EINVAL), "It is for other processors.";
        PR_PAC_GET_ENABLED_KEYS 61 Fails(EINVAL), "It is for other processors.";
        PR_SCHED_CORE 62 Fails(EINVAL), "The kernel has no core scheduling.";
        PR_SME_SET_VL 63 Fails(EINVAL), "It is for other processors.";
        PR_SME_GET_VL 64 Fails(EINVAL), "It is for other processors.";
        PR_SET_MDWE 65 Fails(EINVAL), "It needs Linux 6.3.";
        PR_GET_MDWE 66 Fails(EINVAL), "It needs Linux 6.3.";
        PR_SET_MEMORY_MERGE 67 Fails(EINVAL), "It needs Linux 6.4.";
        PR_GET_MEMORY_MERGE 68 Fails(EINVAL), "It needs Linux 6.4.";
        PR_GET_AUXV 0x4155_5856 Modeled, "`rustix` finds the vDSO with it.";
        PR_SET_VMA 0x5356_4d41 Modeled, "The name is checked. `/proc` lists no such maps.";
        PR_SET_PTRACER 0x5961_6d61 Fails(EINVAL), "The kernel has no Yama.";
    }
}
