//! The table of system calls. `declined` decides those that are not listed here.
//!
//! A call comes from a *closure*, which runs in the test's own process, or from a *program*, which
//! has a process of its own. Only a program can fork, execute, or wait for signals.

use super::users::{GROUPS, USERS};
use super::*;
use crate::errno::{fail, unsupported};

/// System call numbers.
pub(super) mod numbers {
    #[cfg(not(target_arch = "x86_64"))]
    pub(crate) use self::missing::{
        SYS_epoll_wait, SYS_fchmodat2, SYS_getrlimit, SYS_pause, SYS_poll, SYS_renameat,
        SYS_select, SYS_setrlimit, SYS_sync_file_range,
    };
    pub(crate) use libc::*;

    /// `libc` lacks this number for most targets.
    #[expect(non_upper_case_globals, reason = "it is named as in libc")]
    pub(crate) const SYS_io_pgetevents: i64 = if cfg!(target_arch = "x86_64") { 333 } else { 292 };

    /// The numbers that `libc` lacks on arm64 and RISC-V. They are negative for calls that do not
    /// exist there.
    #[cfg(not(target_arch = "x86_64"))]
    #[expect(non_upper_case_globals, reason = "they are named as in libc")]
    mod missing {
        pub(crate) const SYS_renameat: i64 = 38;
        pub(crate) const SYS_sync_file_range: i64 = 84;
        pub(crate) const SYS_getrlimit: i64 = 163;
        pub(crate) const SYS_setrlimit: i64 = 164;
        pub(crate) const SYS_fchmodat2: i64 = 452;
        pub(crate) const SYS_epoll_wait: i64 = -1;
        pub(crate) const SYS_pause: i64 = -2;
        pub(crate) const SYS_poll: i64 = -3;
        pub(crate) const SYS_select: i64 = -4;
    }
}

/// Defines [`dispatch`] and [`name`]. `legacy` marks a call that only x86-64 has. If an entry has a
/// second handler after `|`, separate programs use that one, and closures use the first.
///
/// The `cfg_attr` is never active. It exists because an optional part of a macro's expansion must
/// mention its variable, here `$legacy`.
macro_rules! table {
    ($($(#[$legacy:ident])? $number:ident => $handler:path $(| $program:path)?,)*) => {
        /// Makes one attempt at a system call.
        pub(crate) fn dispatch(
            call: &mut Call<'_>,
            number: i64,
            registers: [usize; 6],
        ) -> SysResult {
            match number {
                $($(#[cfg(target_arch = "x86_64")] #[cfg_attr(any(), $legacy)])?
                numbers::$number => {
                    $(if call.kernel.current().is_some() {
                        return Handler::handle($program, call, registers);
                    })?
                    Handler::handle($handler, call, registers)
                })*
                _ => declined::answer(call, number),
            }
        }

        /// Returns the name of a system call.
        pub(crate) fn name(number: i64) -> String {
            let constant = match number {
                $($(#[cfg(target_arch = "x86_64")] #[cfg_attr(any(), $legacy)])?
                numbers::$number => stringify!($number),)*
                _ => return declined::name(number),
            };
            constant["SYS_".len()..].to_owned()
        }
    };
}

/// Passes a call to the real kernel.
fn native(_: &mut Call<'_>) -> SysResult {
    Err(Stop::Native)
}

/// Fails as an older kernel without this call would. Use this only for calls whose users are known
/// to have a fallback.
fn absent(_: &mut Call<'_>) -> SysResult {
    fail(libc::ENOSYS)
}

/// Ends the simulation. Such a call is listed only so that the report can name it.
fn refuse(_: &mut Call<'_>) -> SysResult {
    unsupported("")
}

table! {
    // Descriptors.
    SYS_read => io::read,
    SYS_readv => io::readv,
    SYS_write => io::write,
    SYS_writev => io::writev,
    SYS_close => io::close,
    SYS_close_range => io::close_range,
    SYS_dup => io::dup,
    #[legacy] SYS_dup2 => io::dup2,
    SYS_dup3 => io::dup3,
    SYS_fcntl => fcntl::fcntl,
    SYS_ioctl => io::ioctl,

    // Sockets.
    SYS_socket => sockets::socket,
    SYS_socketpair => sockets::socketpair,
    SYS_bind => sockets::bind,
    SYS_listen => sockets::listen,
    SYS_accept => sockets::accept,
    SYS_accept4 => sockets::accept4,
    SYS_connect => sockets::connect,
    SYS_shutdown => sockets::shutdown,
    SYS_getsockname => sockets::getsockname,
    SYS_getpeername => sockets::getpeername,
    SYS_getsockopt => sockets::getsockopt,
    SYS_setsockopt => sockets::setsockopt,
    SYS_sendto => sockets::sendto,
    SYS_sendmsg => sockets::sendmsg,
    SYS_sendmmsg => sockets::sendmmsg,
    SYS_recvfrom => sockets::recvfrom,
    SYS_recvmsg => sockets::recvmsg,
    SYS_recvmmsg => sockets::recvmmsg,

    // Readiness, pipes and other special files.
    #[legacy] SYS_epoll_create => poll::epoll_create,
    SYS_epoll_create1 => poll::epoll_create1,
    SYS_epoll_ctl => poll::epoll_ctl,
    #[legacy] SYS_epoll_wait => poll::epoll_pwait,
    SYS_epoll_pwait => poll::epoll_pwait,
    SYS_epoll_pwait2 => poll::epoll_pwait2,
    #[legacy] SYS_poll => poll::poll,
    SYS_ppoll => poll::ppoll,
    #[legacy] SYS_select => poll::select,
    SYS_pselect6 => poll::pselect6,
    #[legacy] SYS_pipe => special::pipe,
    SYS_pipe2 => special::pipe2,
    #[legacy] SYS_eventfd => special::eventfd,
    SYS_eventfd2 => special::eventfd2,
    SYS_timerfd_create => special::timerfd_create,
    SYS_timerfd_settime => special::timerfd_settime,
    SYS_timerfd_gettime => special::timerfd_gettime,

    // Files and directories.
    SYS_openat => files::openat,
    SYS_memfd_create => files::memfd_create,
    SYS_chdir => files::chdir,
    SYS_fchdir => files::fchdir,
    SYS_getcwd => files::getcwd,
    SYS_umask => files::umask,
    SYS_mkdirat => files::mkdirat,
    SYS_mknodat => files::mknodat,
    SYS_symlinkat => files::symlinkat,
    SYS_linkat => files::linkat,
    SYS_unlinkat => files::unlinkat,
    SYS_renameat2 => files::renameat2,
    SYS_renameat => files::renameat,
    SYS_readlinkat => files::readlinkat,
    SYS_getdents64 => files::getdents64,
    SYS_fstat => files::fstat,
    SYS_newfstatat => files::fstatat,
    SYS_statx => files::statx,
    SYS_statfs => files::statfs,
    SYS_fstatfs => files::fstatfs,
    SYS_faccessat => files::faccessat,
    SYS_faccessat2 => files::faccessat2,
    SYS_fchmod => files::fchmod,
    SYS_fchmodat => files::fchmodat,
    SYS_fchmodat2 => files::fchmodat2,
    SYS_fchown => files::fchown,
    SYS_fchownat => files::fchownat,
    SYS_utimensat => files::utimensat,
    SYS_pread64 => files::pread,
    SYS_pwrite64 => files::pwrite,
    SYS_preadv => files::preadv,
    SYS_pwritev => files::pwritev,
    SYS_preadv2 => files::preadv2,
    SYS_pwritev2 => files::pwritev2,
    SYS_lseek => files::lseek,
    SYS_truncate => files::truncate,
    SYS_ftruncate => files::ftruncate,
    SYS_fallocate => files::fallocate,
    SYS_readahead => files::readahead,
    SYS_copy_file_range => files::copy_file_range,
    SYS_splice => files::splice,
    SYS_tee => files::tee,
    SYS_vmsplice => files::vmsplice,
    SYS_fsync => files::fsync,
    SYS_fdatasync => files::fdatasync,
    SYS_sync => files::sync,
    SYS_syncfs => files::syncfs,
    SYS_flock => files::flock,
    SYS_sendfile => files::sendfile,
    SYS_fadvise64 => files::fadvise,
    SYS_sync_file_range => files::sync_file_range,
    SYS_getxattr => files::xattr,
    SYS_lgetxattr => files::lxattr,
    SYS_fgetxattr => files::fxattr,
    SYS_setxattr => files::xattr,
    SYS_lsetxattr => files::lxattr,
    SYS_fsetxattr => files::fxattr,
    SYS_listxattr => files::xattr,
    SYS_llistxattr => files::lxattr,
    SYS_flistxattr => files::fxattr,
    SYS_removexattr => files::xattr,
    SYS_lremovexattr => files::lxattr,
    SYS_fremovexattr => files::fxattr,
    #[legacy] SYS_open => files::legacy::open,
    #[legacy] SYS_creat => files::legacy::creat,
    #[legacy] SYS_stat => files::legacy::stat,
    #[legacy] SYS_lstat => files::legacy::lstat,
    #[legacy] SYS_access => files::legacy::access,
    #[legacy] SYS_mkdir => files::legacy::mkdir,
    #[legacy] SYS_mknod => files::legacy::mknod,
    #[legacy] SYS_rmdir => files::legacy::rmdir,
    #[legacy] SYS_unlink => files::legacy::unlink,
    #[legacy] SYS_rename => files::legacy::rename,
    #[legacy] SYS_link => files::legacy::link,
    #[legacy] SYS_symlink => files::legacy::symlink,
    #[legacy] SYS_readlink => files::legacy::readlink,
    #[legacy] SYS_chmod => files::legacy::chmod,
    #[legacy] SYS_chown => files::legacy::chown,
    #[legacy] SYS_lchown => files::legacy::lchown,
    #[legacy] SYS_utime => files::legacy::utime,
    #[legacy] SYS_utimes => files::legacy::utimes,
    #[legacy] SYS_futimesat => files::legacy::futimesat,
    SYS_openat2 => absent,
    #[legacy] SYS_getdents => files::getdents,
    #[legacy] SYS_inotify_init => files::inotify_init,
    SYS_inotify_init1 => files::inotify_init1,
    SYS_inotify_add_watch => files::inotify_add_watch,
    SYS_inotify_rm_watch => files::inotify_rm_watch,
    SYS_chroot => privileges::chroot,
    SYS_io_setup => refuse | files::io_setup,
    SYS_io_destroy => absent | files::io_destroy,
    SYS_io_submit => absent | files::io_submit,
    SYS_io_cancel => absent | files::io_cancel,
    SYS_io_getevents => absent | files::io_getevents,
    SYS_io_pgetevents => absent | files::io_getevents,

    // Memory.
    SYS_mmap => files::mmap | program::mmap,
    SYS_munmap => files::munmap,
    SYS_mremap => files::mremap | program::mremap,
    SYS_mprotect => files::mprotect,
    SYS_madvise => files::madvise,
    SYS_msync => files::msync,
    SYS_mincore => files::mincore,
    SYS_brk => native | program::brk,
    SYS_mlock => files::mlock,
    SYS_mlock2 => files::mlock2,
    SYS_munlock => files::munlock,
    SYS_mlockall => files::mlockall,
    SYS_munlockall => files::munlockall,
    SYS_mbind => absent,
    SYS_get_mempolicy => absent,
    SYS_set_mempolicy => absent,
    SYS_pkey_alloc => absent,
    SYS_shmget => refuse | program::shmget,
    SYS_shmat => refuse | program::shmat,
    SYS_shmdt => refuse | program::shmdt,
    SYS_shmctl => refuse | program::shmctl,

    // Time.
    SYS_clock_gettime => time::clock_gettime,
    SYS_clock_getres => time::clock_getres,
    SYS_gettimeofday => time::gettimeofday,
    #[legacy] SYS_time => time::time,
    SYS_nanosleep => time::nanosleep,
    SYS_clock_nanosleep => time::clock_nanosleep,
    SYS_clock_settime => privileges::clock_settime,
    SYS_adjtimex => privileges::adjtimex,
    SYS_clock_adjtime => privileges::clock_adjtime,

    // Threads and processes.
    SYS_futex => futex::futex,
    SYS_sched_yield => process::sched_yield,
    SYS_exit_group => process::exit | program::exit_group,
    SYS_getrandom => process::getrandom,
    SYS_getpid => process::getpid,
    SYS_getpgid => process::getpgid | program::getpgid,
    SYS_getsid => process::getpgid | program::getsid,
    SYS_gettid => process::gettid | program::gettid,
    SYS_getppid => process::getppid | program::getppid,
    SYS_getuid => users::get_real::<USERS>,
    SYS_geteuid => users::get_effective::<USERS>,
    SYS_getgid => users::get_real::<GROUPS>,
    SYS_getegid => users::get_effective::<GROUPS>,
    SYS_getresuid => users::get_all::<USERS>,
    SYS_getresgid => users::get_all::<GROUPS>,
    SYS_getgroups => users::getgroups,
    SYS_uname => process::uname,
    SYS_sysinfo => process::sysinfo,
    SYS_prlimit64 => limits::prlimit,
    SYS_getrlimit => limits::getrlimit,
    SYS_setrlimit => limits::setrlimit,
    SYS_getrusage => limits::getrusage,
    SYS_times => limits::times,
    SYS_prctl => process::prctl | program::prctl,
    SYS_seccomp => seccomp::seccomp,
    SYS_getcpu => sched::getcpu,
    SYS_sched_getaffinity => sched::getaffinity,
    SYS_sched_setaffinity => sched::setaffinity,
    SYS_sched_getparam => sched::getparam,
    SYS_sched_setparam => sched::setparam,
    SYS_sched_getscheduler => sched::getscheduler,
    SYS_sched_setscheduler => sched::setscheduler,
    SYS_sched_get_priority_min => native,
    SYS_sched_get_priority_max => native,
    SYS_sched_rr_get_interval => sched::rr_get_interval,
    SYS_getpriority => sched::getpriority,
    SYS_setpriority => sched::setpriority,
    SYS_ioprio_set => sched::ioprio_set,
    SYS_ioprio_get => sched::ioprio_get,
    SYS_membarrier => sched::membarrier,
    SYS_rseq => absent,
    SYS_clone => refuse | program::clone,
    SYS_clone3 => refuse | absent,
    #[legacy] SYS_fork => refuse | program::fork,
    #[legacy] SYS_vfork => refuse | program::vfork,
    SYS_execve => refuse | program::execve,
    SYS_execveat => refuse | program::execveat,
    SYS_exit => refuse | program::exit,
    SYS_wait4 => refuse | program::wait4,
    SYS_waitid => refuse | program::waitid,
    SYS_pidfd_open => refuse | absent,
    SYS_set_tid_address => refuse | program::set_tid_address,
    SYS_set_robust_list => refuse | program::set_robust_list,
    SYS_get_robust_list => refuse | program::get_robust_list,
    #[legacy] SYS_arch_prctl => refuse | program::arch_prctl,
    #[legacy] SYS_getpgrp => process::getpid | program::getpgrp,
    SYS_setpgid => refuse | program::setpgid,
    SYS_setsid => refuse | program::setsid,
    SYS_capget => users::capget,
    SYS_capset => users::capset,
    SYS_setuid => users::set::<USERS>,
    SYS_setgid => users::set::<GROUPS>,
    SYS_setreuid => users::set_two::<USERS>,
    SYS_setregid => users::set_two::<GROUPS>,
    SYS_setresuid => users::set_all::<USERS>,
    SYS_setresgid => users::set_all::<GROUPS>,
    SYS_setfsuid => users::set_file::<USERS>,
    SYS_setfsgid => users::set_file::<GROUPS>,
    SYS_setgroups => users::setgroups,
    SYS_personality => privileges::personality,
    SYS_unshare => privileges::unshare,
    SYS_io_uring_setup => refuse | program::io_uring_setup,
    SYS_semget => refuse | program::semget,
    SYS_semop => refuse | program::semop,
    SYS_semtimedop => refuse | program::semtimedop,
    SYS_semctl => refuse | program::semctl,
    SYS_msgget => refuse,
    SYS_mq_open => refuse,

    // Signals.
    SYS_rt_sigaction => signals::sigaction | program::sigaction,
    SYS_rt_sigprocmask => signals::sigprocmask,
    SYS_kill => signals::kill | program::kill,
    SYS_tgkill => signals::tgkill | program::tgkill,
    SYS_sigaltstack => signals::sigaltstack | program::sigaltstack,
    SYS_rt_sigsuspend => refuse | program::pause,
    SYS_rt_sigtimedwait => refuse | program::sigtimedwait,
    SYS_rt_sigpending => refuse | program::sigpending,
    SYS_rt_sigreturn => refuse | program::sigreturn,
    SYS_tkill => refuse | program::tkill,
    SYS_rt_sigqueueinfo => refuse | program::sigqueueinfo,
    SYS_rt_tgsigqueueinfo => refuse | program::tgsigqueueinfo,
    #[legacy] SYS_pause => refuse | program::pause,
    #[legacy] SYS_signalfd => refuse | program::signalfd,
    SYS_signalfd4 => refuse | program::signalfd4,
    #[legacy] SYS_alarm => refuse | program::alarm,
    SYS_setitimer => refuse | program::setitimer,
    SYS_getitimer => refuse | program::getitimer,
    SYS_timer_create => refuse | program::timer_create,
    SYS_timer_settime => refuse | program::timer_settime,
    SYS_timer_gettime => refuse | program::timer_gettime,
    SYS_timer_getoverrun => refuse | program::timer_getoverrun,
    SYS_timer_delete => refuse | program::timer_delete,
}
