//! Formats a system call as `strace` does, and finds the file or the socket on which it acts.
//!
//! An argument that cannot be read or decoded is shown as a number, so describing never fails.

mod constants;

use crate::memory::{Addr, Memory, Timespec};
use crate::net::options::Opt;
use crate::scheduler::Target;
use constants::{Names, lookup};
use std::net::{IpAddr, SocketAddr};

/// The most bytes of a buffer that are shown.
const MAX_BYTES: usize = 48;
/// The most strings of an array that are shown.
const MAX_STRINGS: usize = 32;

/// The type of an argument.
#[derive(Clone, Copy)]
enum Type {
    Int,
    Long,
    Hex,
    Octal,
    Path,
    /// A null-terminated array of strings.
    Strings,
    /// A buffer whose length is the next argument.
    Input,
    /// A buffer whose length is the result.
    Output,
    /// A socket address whose length is the next argument.
    Address,
    Time,
    /// One of these constants, or any other number.
    Constant(Names),
    /// A set of these flags.
    Flags(Names),
    /// A socket option at the level that is the previous argument.
    SocketOption,
    /// An `ioctl` request.
    Request,
}

/// Returns the types of a call's arguments. An unlisted call shows six numbers in hex.
fn signature(name: &str) -> &'static [Type] {
    use Type::*;
    use constants::*;
    const AT: Type = Constant(DIRECTORIES);
    const SIGNAL: Type = Constant(SIGNALS);
    match name {
        "getpid" | "getppid" | "gettid" | "getuid" | "geteuid" | "getgid" | "getegid"
        | "setsid" | "getpgrp" | "fork" | "vfork" | "sched_yield" | "sync" | "pause"
        | "rt_sigreturn" | "inotify_init" => &[],
        "close" | "dup" | "fsync" | "fdatasync" | "syncfs" | "fchdir" | "exit" | "exit_group"
        | "epoll_create1" | "inotify_init1" | "alarm" | "setuid" | "setgid" => &[Int],
        "dup2" | "listen" | "shutdown" | "flock" | "eventfd2" | "setpgid" => &[Int, Int],
        "dup3" | "close_range" | "semget" | "shmget" => &[Int, Long, Hex],
        "read" => &[Int, Output, Long],
        "write" => &[Int, Input, Long],
        "pread64" => &[Int, Output, Long, Long],
        "pwrite64" => &[Int, Input, Long, Long],
        "recvfrom" => &[Int, Output, Long, Flags(MESSAGE_FLAGS)],
        "sendto" => &[Int, Input, Long, Flags(MESSAGE_FLAGS)],
        "readv" | "writev" | "getdents" | "getdents64" => &[Int, Hex, Int],
        "sendmsg" | "recvmsg" => &[Int, Hex, Flags(MESSAGE_FLAGS)],
        "fstat" | "fstatfs" | "clock_gettime" | "io_uring_setup" | "io_setup" => &[Int, Hex],
        "accept" | "accept4" | "getsockname" | "getpeername" | "wait4" => &[Int, Hex, Hex],
        "io_submit" => &[Hex, Long, Hex],
        "io_getevents" | "io_pgetevents" => &[Hex, Long, Long, Hex, Hex],
        "lseek" => &[Int, Long, Int],
        "ftruncate" => &[Int, Long],
        "fallocate" | "fadvise64" | "sync_file_range" => &[Int, Long, Long, Long],
        "open" => &[Path, Flags(OPEN_FLAGS), Octal],
        "openat" => &[AT, Path, Flags(OPEN_FLAGS), Octal],
        "unlink" | "rmdir" | "chdir" | "chroot" => &[Path],
        "stat" | "lstat" | "statfs" | "access" => &[Path, Hex],
        "mkdir" | "chmod" => &[Path, Octal],
        "rename" | "link" | "symlink" | "getxattr" | "lgetxattr" | "mount" => &[Path, Path],
        "readlink" => &[Path, Output, Long],
        "readlinkat" => &[AT, Path, Output, Long],
        "newfstatat" | "statx" | "faccessat" | "faccessat2" | "unlinkat" | "utimensat"
        | "inotify_add_watch" => &[AT, Path, Hex],
        "mkdirat" | "fchmodat" | "mknodat" => &[AT, Path, Octal],
        "renameat" | "renameat2" | "linkat" => &[AT, Path, AT, Path],
        "execve" => &[Path, Strings, Hex],
        "umask" => &[Octal],
        "fcntl" => &[Int, Constant(FCNTL_COMMANDS), Hex],
        "ioctl" => &[Int, Request, Hex],
        "prctl" => &[Constant(PRCTL_OPTIONS), Hex, Hex],
        "socket" | "socketpair" => &[Constant(FAMILIES), Flags(SOCKET_TYPES), Int],
        "bind" | "connect" => &[Int, Address, Int],
        "getsockopt" | "setsockopt" => &[Int, Constant(LEVELS), SocketOption, Hex],
        "epoll_ctl" => &[Int, Int, Int, Hex],
        "epoll_wait" | "epoll_pwait" => &[Int, Hex, Int, Int],
        "poll" => &[Hex, Int, Int],
        "select" | "pselect6" => &[Int, Hex, Hex, Hex, Hex],
        "nanosleep" => &[Time],
        "clock_nanosleep" => &[Int, Int, Time],
        "futex" => &[Hex, Int, Int, Hex],
        "brk" | "shmdt" | "pipe" | "uname" | "sysinfo" | "set_tid_address" => &[Hex],
        "mmap" => &[Hex, Long, Flags(PROTECTIONS), Flags(MAP_FLAGS), Int, Hex],
        "mprotect" => &[Hex, Long, Flags(PROTECTIONS)],
        "munmap" | "set_robust_list" | "getcwd" | "pipe2" => &[Hex, Long],
        "madvise" | "msync" | "getrandom" => &[Hex, Long, Int],
        "kill" | "tkill" => &[Int, SIGNAL],
        "tgkill" => &[Int, Int, SIGNAL],
        "rt_sigaction" => &[SIGNAL, Hex, Hex],
        "rt_sigprocmask" | "setitimer" | "shmat" | "shmctl" => &[Int, Hex, Hex],
        _ => &[Hex; 6],
    }
}

/// Returns the file or the socket on which one of the common calls acts.
#[inline]
#[expect(non_upper_case_globals, reason = "these are the names of the calls")]
pub(super) fn target(number: i64, [first, second, ..]: [usize; 6]) -> Target {
    use libc::*;
    match number {
        SYS_read | SYS_readv | SYS_pread64 | SYS_write | SYS_writev | SYS_pwrite64 | SYS_lseek
        | SYS_fstat | SYS_close | SYS_ioctl | SYS_fcntl | SYS_flock | SYS_fsync | SYS_fdatasync
        | SYS_ftruncate | SYS_getdents64 | SYS_recvfrom | SYS_recvmsg | SYS_sendto
        | SYS_sendmsg | SYS_accept | SYS_accept4 | SYS_connect | SYS_bind | SYS_listen
        | SYS_shutdown | SYS_getsockopt | SYS_setsockopt => Target::Descriptor(first as i32),
        // The C library implements `fstat` with these calls and an empty path.
        SYS_newfstatat | SYS_statx if first as i32 >= 0 => Target::Descriptor(first as i32),
        SYS_openat | SYS_newfstatat | SYS_statx | SYS_unlinkat | SYS_renameat2 | SYS_mkdirat => {
            Target::Path(Addr(second))
        }
        #[cfg(target_arch = "x86_64")]
        SYS_open | SYS_stat | SYS_access | SYS_unlink | SYS_rename | SYS_mkdir => {
            Target::Path(Addr(first))
        }
        _ => Target::None,
    }
}

/// Formats a call. With its `result`, this also shows the data that it has returned.
pub(super) fn describe(
    memory: &dyn Memory,
    number: i64,
    arguments: [usize; 6],
    result: Option<i64>,
) -> String {
    let name = super::name(number);
    let show = |(index, kind): (usize, &Type)| {
        let value = arguments[index];
        let next = arguments.get(index + 1).copied().unwrap_or(0);
        let decoded = match *kind {
            Type::Int => Some((value as i32).to_string()),
            Type::Long => Some((value as i64).to_string()),
            Type::Hex => None,
            Type::Octal => Some(format!("0{:o}", value as u32)),
            Type::Path => memory.string(Addr(value)).ok().map(|path| quote(&path)),
            Type::Strings => Some(strings(memory, Addr(value))),
            Type::Input => buffer(memory, Addr(value), next),
            Type::Output => {
                result.and_then(|len| buffer(memory, Addr(value), len.try_into().ok()?))
            }
            Type::Address => address(memory, Addr(value), next),
            Type::Time => memory.get(Addr(value)).ok().map(|Timespec { seconds, nanos }| {
                format!("{{tv_sec={seconds}, tv_nsec={nanos}}}")
            }),
            Type::Constant(names) => Some(lookup(names, value as i32)),
            Type::Flags(names) => Some(flags(names, value as i32)),
            Type::SocketOption => Opt::find(arguments[index - 1] as i32, value as i32)
                .map(|option| option.name().to_owned()),
            Type::Request => Some(ioctl_name(value as u32)),
        };
        decoded.unwrap_or_else(|| if value == 0 { "0".into() } else { format!("{value:#x}") })
    };
    let shown: Vec<_> = signature(&name).iter().enumerate().map(show).collect();
    format!("{name}({})", shown.join(", "))
}

/// Formats a call's result. Linux reserves the values from -4095 for errors, and a value of more
/// than 32 bits is probably an address.
pub(super) fn describe_result(value: i64) -> String {
    match value {
        -4095..0 => format!("-1 {}", lookup(constants::ERRORS, -value as i32)),
        ..0x1_0000_0000 => value.to_string(),
        _ => format!("{value:#x}"),
    }
}

pub(super) fn ioctl_name(request: u32) -> String {
    use constants::{IOCTL_REQUESTS, SOCKET_REQUESTS};
    let request = request as i32;
    let is_socket = SOCKET_REQUESTS.iter().any(|(known, _)| *known == request);
    lookup(if is_socket { SOCKET_REQUESTS } else { IOCTL_REQUESTS }, request)
}

pub(super) fn signal_name(signal: i32) -> String {
    lookup(constants::SIGNALS, signal)
}

fn quote(bytes: &[u8]) -> String {
    format!("\"{}\"", bytes.escape_ascii())
}

fn buffer(memory: &dyn Memory, start: Addr, len: usize) -> Option<String> {
    let mut bytes = vec![0; len.min(MAX_BYTES)];
    memory.read(start, &mut bytes).ok()?;
    Some(quote(&bytes) + if len > MAX_BYTES { "..." } else { "" })
}

fn strings(memory: &dyn Memory, array: Addr) -> String {
    let string =
        |index| memory.string(memory.get(array.offset(index * size_of::<Addr>())).ok()?).ok();
    let all: Vec<_> = (0..MAX_STRINGS).map_while(string).map(|string| quote(&string)).collect();
    format!("[{}]", all.join(", "))
}

/// Formats a `struct sockaddr`.
fn address(memory: &dyn Memory, start: Addr, len: usize) -> Option<String> {
    let mut bytes = vec![0; len.min(size_of::<libc::sockaddr_un>())];
    memory.read(start, &mut bytes).ok()?;
    let (family, rest) = bytes.split_first_chunk()?;
    // The port follows the family. IPv6 then has four bytes of flow information before the address.
    let ip = match u16::from_ne_bytes(*family).into() {
        libc::AF_INET => IpAddr::from(*rest.get(2..)?.first_chunk::<4>()?),
        libc::AF_INET6 => IpAddr::from(*rest.get(6..)?.first_chunk::<16>()?),
        libc::AF_UNIX => {
            // The first byte is zero in an abstract name, and does not end it.
            let end = rest.iter().skip(1).position(|byte| *byte == 0);
            return Some(quote(&rest[..end.map_or(rest.len(), |end| end + 1)]));
        }
        _ => return None,
    };
    Some(SocketAddr::new(ip, u16::from_be_bytes(*rest.first_chunk()?)).to_string())
}

/// Formats a set of flags. A name with the value 0, such as `O_RDONLY`, is shown if the two bits of
/// the access mode are clear.
fn flags(names: Names, mut value: i32) -> String {
    let mut shown = Vec::new();
    for &(flag, name) in names {
        let is_set = if flag == 0 { value & libc::O_ACCMODE == 0 } else { value & flag == flag };
        if is_set {
            shown.push(name.to_owned());
            value &= !flag;
        }
    }
    if value != 0 || shown.is_empty() {
        shown.push(format!("{value:#x}"));
    }
    shown.join("|")
}

/// Returns the number of an error, given its name.
pub(super) fn error_number(name: &str) -> Option<i32> {
    constants::ERRORS.iter().find(|(_, known)| *known == name).map(|(number, _)| *number)
}
