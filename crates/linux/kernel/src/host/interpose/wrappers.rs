//! The C library's thin wrappers around system calls.

use super::call;
use crate::host::threads::InKernel;
use crate::os::raw::{self, real};
use libc::{AT_EMPTY_PATH, AT_FDCWD, AT_REMOVEDIR, AT_SYMLINK_NOFOLLOW};

type Int = libc::c_int;
type Ptr = *mut libc::c_void;

/// Defines wrappers from their names, their signature, and the system call that they make. A
/// variadic function is declared with its optional arguments as fixed ones, which works because
/// they are passed in the same registers.
macro_rules! wrappers {
    ($(
        $($name:ident)|+ ($($parameters:tt)*) -> $ret:ty =
            $number:ident $arguments:tt $(as $error:ident)?;
    )*) => {
        $(wrappers!(@each [$($name)+] ($($parameters)*) $ret, $number $arguments [$($error)?]);)*
    };
    (@each [$($name:ident)+] $parameters:tt $ret:ty, $number:ident $arguments:tt $error:tt) => {
        $(wrappers!(@one $name $parameters $ret, $number $arguments $error);)+
    };
    (@one $name:ident ($($parameter:ident: $type:ty),*) $ret:ty, $number:ident ($($argument:expr),*)
        [$($error:ident)?]
    ) => {
        #[unsafe(no_mangle)]
        pub(super) unsafe extern "C" fn $name($($parameter: $type),*) -> $ret {
            // SAFETY: the caller keeps the original's contract, and the original makes this call.
            unsafe {
                match InKernel::enter() {
                    Some(inside) => {
                        let result = call(inside, libc::$number, &[$($argument as usize),*]);
                        $(let result = $error(result);)?
                        result as $ret
                    }
                    None => real!($name($($parameter => $type),*) -> $ret),
                }
            }
        }
    };
}

/// Converts the result for a function that returns 0 or an error number.
fn error_number(result: isize) -> Int {
    if result < 0 { raw::errno() } else { 0 }
}

/// Converts the result for a function that returns only whether it has failed.
fn status(result: isize) -> isize {
    result.min(0)
}

const CREATE: Int = libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC;

wrappers! {
    // Descriptors.
    read(fd: Int, buf: Ptr, len: usize) -> isize = SYS_read(fd, buf, len);
    write(fd: Int, buf: Ptr, len: usize) -> isize = SYS_write(fd, buf, len);
    readv(fd: Int, iov: Ptr, count: Int) -> isize = SYS_readv(fd, iov, count);
    writev(fd: Int, iov: Ptr, count: Int) -> isize = SYS_writev(fd, iov, count);
    close(fd: Int) -> Int = SYS_close(fd);
    dup(fd: Int) -> Int = SYS_dup(fd);
    dup3(fd: Int, new: Int, flags: Int) -> Int = SYS_dup3(fd, new, flags);
    fcntl | fcntl64(fd: Int, command: Int, arg: usize) -> Int = SYS_fcntl(fd, command, arg);
    ioctl(fd: Int, request: usize, arg: usize) -> Int = SYS_ioctl(fd, request, arg);

    // Files.
    open | open64(path: Ptr, flags: Int, mode: u32) -> Int =
        SYS_openat(AT_FDCWD, path, flags, mode);
    openat | openat64(at: Int, path: Ptr, flags: Int, mode: u32) -> Int =
        SYS_openat(at, path, flags, mode);
    creat | creat64(path: Ptr, mode: u32) -> Int = SYS_openat(AT_FDCWD, path, CREATE, mode);
    pread | pread64(fd: Int, buf: Ptr, len: usize, at: i64) -> isize =
        SYS_pread64(fd, buf, len, at);
    pwrite | pwrite64(fd: Int, buf: Ptr, len: usize, at: i64) -> isize =
        SYS_pwrite64(fd, buf, len, at);
    preadv | preadv64(fd: Int, iov: Ptr, count: Int, at: i64) -> isize =
        SYS_preadv(fd, iov, count, at);
    pwritev | pwritev64(fd: Int, iov: Ptr, count: Int, at: i64) -> isize =
        SYS_pwritev(fd, iov, count, at);
    lseek | lseek64(fd: Int, offset: i64, whence: Int) -> i64 = SYS_lseek(fd, offset, whence);
    fsync(fd: Int) -> Int = SYS_fsync(fd);
    fdatasync(fd: Int) -> Int = SYS_fdatasync(fd);
    syncfs(fd: Int) -> Int = SYS_syncfs(fd);
    ftruncate | ftruncate64(fd: Int, len: i64) -> Int = SYS_ftruncate(fd, len);
    truncate | truncate64(path: Ptr, len: i64) -> Int = SYS_truncate(path, len);
    fallocate | fallocate64(fd: Int, mode: Int, at: i64, len: i64) -> Int =
        SYS_fallocate(fd, mode, at, len);
    posix_fallocate | posix_fallocate64(fd: Int, at: i64, len: i64) -> Int =
        SYS_fallocate(fd, 0, at, len) as error_number;
    flock(fd: Int, operation: Int) -> Int = SYS_flock(fd, operation);
    copy_file_range(from: Int, a: Ptr, to: Int, b: Ptr, len: usize, flags: u32) -> isize =
        SYS_copy_file_range(from, a, to, b, len, flags);
    splice(from: Int, a: Ptr, to: Int, b: Ptr, len: usize, flags: u32) -> isize =
        SYS_splice(from, a, to, b, len, flags);
    sendfile | sendfile64(to: Int, from: Int, at: Ptr, len: usize) -> isize =
        SYS_sendfile(to, from, at, len);
    mmap | mmap64(addr: Ptr, len: usize, prot: Int, flags: Int, fd: Int, at: i64) -> Ptr =
        SYS_mmap(addr, len, prot, flags, fd, at);
    munmap(addr: Ptr, len: usize) -> Int = SYS_munmap(addr, len);
    mremap(addr: Ptr, len: usize, new_len: usize, flags: Int, new: Ptr) -> Ptr =
        SYS_mremap(addr, len, new_len, flags, new);
    mprotect(addr: Ptr, len: usize, prot: Int) -> Int = SYS_mprotect(addr, len, prot);
    msync(addr: Ptr, len: usize, flags: Int) -> Int = SYS_msync(addr, len, flags);

    // Metadata and names.
    stat | stat64(path: Ptr, buf: Ptr) -> Int = SYS_newfstatat(AT_FDCWD, path, buf, 0);
    lstat | lstat64(path: Ptr, buf: Ptr) -> Int =
        SYS_newfstatat(AT_FDCWD, path, buf, AT_SYMLINK_NOFOLLOW);
    fstat | fstat64(fd: Int, buf: Ptr) -> Int = SYS_fstat(fd, buf);
    fstatat | fstatat64(at: Int, path: Ptr, buf: Ptr, flags: Int) -> Int =
        SYS_newfstatat(at, path, buf, flags);
    statx(at: Int, path: Ptr, flags: Int, mask: u32, buf: Ptr) -> Int =
        SYS_statx(at, path, flags, mask, buf);
    statfs | statfs64(path: Ptr, buf: Ptr) -> Int = SYS_statfs(path, buf);
    fstatfs | fstatfs64(fd: Int, buf: Ptr) -> Int = SYS_fstatfs(fd, buf);
    access(path: Ptr, mode: Int) -> Int = SYS_faccessat(AT_FDCWD, path, mode);
    chmod(path: Ptr, mode: u32) -> Int = SYS_fchmodat(AT_FDCWD, path, mode);
    fchmod(fd: Int, mode: u32) -> Int = SYS_fchmod(fd, mode);
    fchown(fd: Int, user: u32, group: u32) -> Int =
        SYS_fchownat(fd, c"".as_ptr(), user, group, AT_EMPTY_PATH);
    futimens(fd: Int, times: Ptr) -> Int = SYS_utimensat(fd, 0, times, 0);
    mkdir(path: Ptr, mode: u32) -> Int = SYS_mkdirat(AT_FDCWD, path, mode);
    mkdirat(at: Int, path: Ptr, mode: u32) -> Int = SYS_mkdirat(at, path, mode);
    rmdir(path: Ptr) -> Int = SYS_unlinkat(AT_FDCWD, path, AT_REMOVEDIR);
    unlink(path: Ptr) -> Int = SYS_unlinkat(AT_FDCWD, path, 0);
    unlinkat(at: Int, path: Ptr, flags: Int) -> Int = SYS_unlinkat(at, path, flags);
    rename(old: Ptr, new: Ptr) -> Int = SYS_renameat2(AT_FDCWD, old, AT_FDCWD, new, 0);
    renameat(a: Int, old: Ptr, b: Int, new: Ptr) -> Int = SYS_renameat2(a, old, b, new, 0);
    renameat2(a: Int, old: Ptr, b: Int, new: Ptr, flags: u32) -> Int =
        SYS_renameat2(a, old, b, new, flags);
    link(old: Ptr, new: Ptr) -> Int = SYS_linkat(AT_FDCWD, old, AT_FDCWD, new, 0);
    linkat(a: Int, old: Ptr, b: Int, new: Ptr, flags: Int) -> Int =
        SYS_linkat(a, old, b, new, flags);
    symlink(target: Ptr, path: Ptr) -> Int = SYS_symlinkat(target, AT_FDCWD, path);
    symlinkat(target: Ptr, at: Int, path: Ptr) -> Int = SYS_symlinkat(target, at, path);
    readlink(path: Ptr, buf: Ptr, len: usize) -> isize = SYS_readlinkat(AT_FDCWD, path, buf, len);
    readlinkat(at: Int, path: Ptr, buf: Ptr, len: usize) -> isize =
        SYS_readlinkat(at, path, buf, len);

    // Sockets.
    socket(family: Int, kind: Int, protocol: Int) -> Int = SYS_socket(family, kind, protocol);
    socketpair(family: Int, kind: Int, protocol: Int, fds: Ptr) -> Int =
        SYS_socketpair(family, kind, protocol, fds);
    bind(fd: Int, addr: Ptr, len: u32) -> Int = SYS_bind(fd, addr, len);
    listen(fd: Int, backlog: Int) -> Int = SYS_listen(fd, backlog);
    accept(fd: Int, addr: Ptr, len: Ptr) -> Int = SYS_accept4(fd, addr, len, 0);
    accept4(fd: Int, addr: Ptr, len: Ptr, flags: Int) -> Int = SYS_accept4(fd, addr, len, flags);
    connect(fd: Int, addr: Ptr, len: u32) -> Int = SYS_connect(fd, addr, len);
    shutdown(fd: Int, how: Int) -> Int = SYS_shutdown(fd, how);
    getsockname(fd: Int, addr: Ptr, len: Ptr) -> Int = SYS_getsockname(fd, addr, len);
    getpeername(fd: Int, addr: Ptr, len: Ptr) -> Int = SYS_getpeername(fd, addr, len);
    getsockopt(fd: Int, level: Int, name: Int, value: Ptr, len: Ptr) -> Int =
        SYS_getsockopt(fd, level, name, value, len);
    setsockopt(fd: Int, level: Int, name: Int, value: Ptr, len: u32) -> Int =
        SYS_setsockopt(fd, level, name, value, len);
    recv(fd: Int, buf: Ptr, len: usize, flags: Int) -> isize = SYS_recvfrom(fd, buf, len, flags);
    recvfrom(fd: Int, buf: Ptr, len: usize, flags: Int, addr: Ptr, addr_len: Ptr) -> isize =
        SYS_recvfrom(fd, buf, len, flags, addr, addr_len);
    recvmsg(fd: Int, message: Ptr, flags: Int) -> isize = SYS_recvmsg(fd, message, flags);
    recvmmsg(fd: Int, messages: Ptr, count: u32, flags: Int, timeout: Ptr) -> Int =
        SYS_recvmmsg(fd, messages, count, flags, timeout);
    send(fd: Int, buf: Ptr, len: usize, flags: Int) -> isize = SYS_sendto(fd, buf, len, flags);
    sendto(fd: Int, buf: Ptr, len: usize, flags: Int, addr: Ptr, addr_len: u32) -> isize =
        SYS_sendto(fd, buf, len, flags, addr, addr_len);
    sendmsg(fd: Int, message: Ptr, flags: Int) -> isize = SYS_sendmsg(fd, message, flags);
    sendmmsg(fd: Int, messages: Ptr, count: u32, flags: Int) -> Int =
        SYS_sendmmsg(fd, messages, count, flags);

    // Readiness and special files.
    epoll_create1(flags: Int) -> Int = SYS_epoll_create1(flags);
    epoll_ctl(fd: Int, op: Int, target: Int, event: Ptr) -> Int =
        SYS_epoll_ctl(fd, op, target, event);
    epoll_wait(fd: Int, events: Ptr, max: Int, timeout: Int) -> Int =
        SYS_epoll_pwait(fd, events, max, timeout);
    eventfd(value: u32, flags: Int) -> Int = SYS_eventfd2(value, flags);
    pipe(fds: Ptr) -> Int = SYS_pipe2(fds, 0);
    pipe2(fds: Ptr, flags: Int) -> Int = SYS_pipe2(fds, flags);
    inotify_init1(flags: Int) -> Int = SYS_inotify_init1(flags);
    inotify_add_watch(fd: Int, path: Ptr, mask: u32) -> Int = SYS_inotify_add_watch(fd, path, mask);
    inotify_rm_watch(fd: Int, watch: Int) -> Int = SYS_inotify_rm_watch(fd, watch);
    mkfifo(path: Ptr, mode: u32) -> Int = SYS_mknodat(AT_FDCWD, path, mode | libc::S_IFIFO);
    timerfd_create(clock: Int, flags: Int) -> Int = SYS_timerfd_create(clock, flags);
    timerfd_settime(fd: Int, flags: Int, new: Ptr, old: Ptr) -> Int =
        SYS_timerfd_settime(fd, flags, new, old);
    timerfd_gettime(fd: Int, value: Ptr) -> Int = SYS_timerfd_gettime(fd, value);

    // Time, randomness and the process.
    clock_gettime(clock: Int, time: Ptr) -> Int = SYS_clock_gettime(clock, time);
    gettimeofday(time: Ptr, zone: Ptr) -> Int = SYS_gettimeofday(time, zone);
    nanosleep(time: Ptr, left: Ptr) -> Int = SYS_nanosleep(time, left);
    clock_nanosleep(clock: Int, flags: Int, time: Ptr, left: Ptr) -> Int =
        SYS_clock_nanosleep(clock, flags, time, left) as error_number;
    getrandom(buf: Ptr, len: usize, flags: u32) -> isize = SYS_getrandom(buf, len, flags);
    getentropy(buf: Ptr, len: usize) -> Int = SYS_getrandom(buf, len) as status;
    getpid() -> Int = SYS_getpid();
    gettid() -> Int = SYS_gettid();
    uname(buf: Ptr) -> Int = SYS_uname(buf);
    getrlimit | getrlimit64(resource: u32, old: Ptr) -> Int = SYS_prlimit64(0, resource, 0, old);
    setrlimit | setrlimit64(resource: u32, new: Ptr) -> Int = SYS_prlimit64(0, resource, new, 0);
    prlimit | prlimit64(pid: Int, resource: u32, new: Ptr, old: Ptr) -> Int =
        SYS_prlimit64(pid, resource, new, old);
    getrusage(who: Int, usage: Ptr) -> Int = SYS_getrusage(who, usage);
    sched_setaffinity(tid: Int, len: usize, mask: Ptr) -> Int =
        SYS_sched_setaffinity(tid, len, mask);
    sched_yield() -> Int = SYS_sched_yield();
    // If this call were trapped, returning from the signal handler would undo it.
    sigaltstack(new: Ptr, old: Ptr) -> Int = SYS_sigaltstack(new, old);
}
