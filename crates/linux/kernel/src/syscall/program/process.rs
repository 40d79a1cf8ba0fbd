//! Calls that create, replace, end and wait for threads and processes.

use crate::errno::{Stop, SysResult, fail, unsupported};
use crate::id::{Pid, local_pid};
use crate::memory::{Addr, Memory, Plain};
use crate::program::robust::RobustList;
use crate::program::{CloneOptions, Image, Process};
use crate::scheduler::Channel;
use crate::syscall::limits::Usage;
use crate::syscall::{Call, flags, privileges, process};
use libc::{CLONE_FILES, CLONE_FS, CLONE_SIGHAND, CLONE_THREAD, CLONE_VFORK, CLONE_VM};

#[cfg(target_arch = "x86_64")]
pub(crate) fn fork(call: &mut Call<'_>) -> SysResult {
    clone(call, libc::SIGCHLD, Addr(0), Addr(0), Addr(0), Addr(0))
}

#[cfg(target_arch = "x86_64")]
pub(crate) fn vfork(call: &mut Call<'_>) -> SysResult {
    clone(call, CLONE_VM | CLONE_VFORK | libc::SIGCHLD, Addr(0), Addr(0), Addr(0), Addr(0))
}

pub(crate) fn clone(
    call: &mut Call<'_>,
    flags: i32,
    stack: Addr,
    parent_tid: Addr,
    child_tid: Addr,
    thread_pointer: Addr,
) -> SysResult {
    const THREAD: i32 = CLONE_VM | CLONE_FS | CLONE_FILES | CLONE_SIGHAND | CLONE_THREAD;
    const VFORK: i32 = CLONE_VM | CLONE_VFORK | libc::SIGCHLD;
    const OPTIONS: i32 = libc::CLONE_SETTLS
        | libc::CLONE_SYSVSEM
        | libc::CLONE_DETACHED
        | libc::CLONE_PARENT_SETTID
        | libc::CLONE_CHILD_SETTID
        | libc::CLONE_CHILD_CLEARTID;
    if flags & privileges::NAMESPACES != 0 {
        return fail(libc::EPERM);
    }
    if ![THREAD, VFORK, libc::SIGCHLD].contains(&(flags & !OPTIONS)) {
        return unsupported("clone with other flags than those of a thread, fork or vfork");
    }
    if !call.progress.restarted {
        let options = CloneOptions { flags, stack, thread_pointer };
        let child = call.kernel.clone_task(call.thread, &options)?;
        let task = call.kernel.programs.task(child);
        if flags & libc::CLONE_CHILD_CLEARTID != 0 {
            task.clear_tid = child_tid;
        }
        let tid = task.tid;
        let theirs: &dyn Memory = &call.kernel.programs.memory(child);
        // Like Linux, this ignores bad addresses.
        if flags & libc::CLONE_PARENT_SETTID != 0 {
            call.memory.put(parent_tid, &local_pid(tid)).ok();
        }
        if flags & libc::CLONE_CHILD_SETTID != 0 {
            theirs.put(child_tid, &local_pid(tid)).ok();
        }
        call.progress.done = tid as usize;
    }
    let child = call.kernel.programs.processes.get(&(call.progress.done as Pid));
    if child.is_some_and(|child| child.suspends_parent) {
        return call.block_uninterruptibly(&[Channel::Children(call.pid())], None);
    }
    Ok(call.progress.done)
}

pub(crate) fn execve(
    call: &mut Call<'_>,
    path: Addr,
    arguments: Addr,
    variables: Addr,
) -> SysResult {
    execveat(call, libc::AT_FDCWD, path, arguments, variables, 0)
}

pub(crate) fn execveat(
    call: &mut Call<'_>,
    directory: i32,
    path: Addr,
    arguments: Addr,
    variables: Addr,
    flags: i32,
) -> SysResult {
    if flags & !(libc::AT_EMPTY_PATH | libc::AT_SYMLINK_NOFOLLOW) != 0 {
        return fail(libc::EINVAL);
    }
    let inode = call.inode_at(directory, path, flags)?;
    if call.kernel.fs[inode].is_symlink() {
        return fail(libc::ELOOP);
    }
    let mut path = call.memory.string(path)?;
    if directory != libc::AT_FDCWD && !path.starts_with(b"/") {
        // A script's interpreter could not open this path once the descriptor is closed.
        let start = call.kernel.fs[inode].file().and_then(|file| file.read(0, 2));
        if *call.kernel.descriptors.cloexec(directory)? && start.is_ok_and(|start| start == b"#!") {
            return fail(libc::ENOENT);
        }
        let separator = if path.is_empty() { "" } else { "/" };
        path.splice(..0, format!("/dev/fd/{directory}{separator}").into_bytes());
    }
    let (mut arguments, environment) = (strings(call, arguments)?, strings(call, variables)?);
    if arguments.is_empty() {
        arguments.push(Vec::new());
    }
    call.kernel.exec(call.thread, &path, Image { arguments, environment, ..Image::default() })?;
    Ok(0)
}

/// Reads a null-terminated array of strings.
fn strings(call: &Call<'_>, array: Addr) -> SysResult<Vec<Vec<u8>>> {
    const MAX_LEN: usize = 128 << 10;
    let mut addresses = Vec::new();
    while !array.is_null()
        && let address @ Addr(1..) = call.memory.get(array.offset(addresses.len() * Addr::SIZE))?
    {
        addresses.push(address);
    }
    let read = |address| call.memory.string_within(address, MAX_LEN)?.map_or(fail(libc::E2BIG), Ok);
    addresses.into_iter().map(read).collect()
}

pub(crate) fn exit(call: &mut Call<'_>, code: i32) -> SysResult {
    call.kernel.exit_task(call.thread, code)?;
    Err(Stop::Exit)
}

pub(crate) fn exit_group(call: &mut Call<'_>, code: i32) -> SysResult {
    call.kernel.exit_process(call.pid(), (code & 0xff) << 8);
    Err(Stop::Exit)
}

/// The options of both `wait4` and `waitid`.
const WAIT_OPTIONS: i32 = libc::WNOHANG
    | libc::WSTOPPED
    | libc::WCONTINUED
    | libc::__WNOTHREAD
    | libc::__WCLONE
    | libc::__WALL;

/// Waits for a matching child to exit, stop or continue. Writes its resource usage, and returns its
/// pid and status.
fn wait(
    call: &mut Call<'_>,
    options: i32,
    usage: Addr,
    matches: impl Fn(Pid, &Process) -> bool,
) -> SysResult<Option<(Pid, i32)>> {
    let (parent, thread, has) = (call.pid(), Some(call.thread), |option| options & option != 0);
    let children = call.kernel.programs.processes.iter().filter(|(pid, child)| {
        child.parent == parent
            && matches(**pid, child)
            && (child.parent_thread == thread || !has(libc::__WNOTHREAD))
            // Every child reports its end with `SIGCHLD`, so none counts as a clone.
            && (has(libc::__WALL) || !has(libc::__WCLONE))
    });
    let children: Vec<_> =
        children.map(|(pid, child)| (*pid, child.status, child.unreported)).collect();
    let changed = children.iter().find_map(|&(pid, status, unreported)| match status {
        Some(status) => has(libc::WEXITED).then_some((pid, status)),
        None => {
            let option =
                |status| if libc::WIFSTOPPED(status) { libc::WSTOPPED } else { libc::WCONTINUED };
            Some((pid, unreported.filter(|status| has(option(*status)))?))
        }
    });
    match changed {
        Some((pid, status)) => {
            let child = call.kernel.programs.process(pid);
            let cpu = child.resources.cpu + child.resources.children_cpu;
            child.unreported.take_if(|_| !has(libc::WNOWAIT));
            if !has(libc::WNOWAIT) && child.status.is_some() {
                call.kernel.programs.processes.remove(&pid);
                call.resources().children_cpu += cpu;
            }
            call.memory.put_optional(usage, &Usage::new(cpu))?;
            Ok(Some((pid, status)))
        }
        None if children.iter().all(|(_, status, _)| status.is_some()) => fail(libc::ECHILD),
        None if has(libc::WNOHANG) => Ok(None),
        None => call.block(&[Channel::Children(parent)], None),
    }
}

pub(crate) fn wait4(
    call: &mut Call<'_>,
    id: Pid,
    status: Addr,
    options: i32,
    usage: Addr,
) -> SysResult {
    if options & !WAIT_OPTIONS != 0 {
        return fail(libc::EINVAL);
    }
    let group = if id == 0 { call.process().group } else { id.wrapping_neg() };
    let matches = |pid, child: &Process| id == -1 || id == pid || child.group == group;
    let Some((pid, result)) = wait(call, options | libc::WEXITED, usage, matches)? else {
        return Ok(0);
    };
    call.memory.put_optional(status, &result)?;
    Ok(pid as usize)
}

pub(crate) fn waitid(
    call: &mut Call<'_>,
    kind: u32,
    id: Pid,
    info: Addr,
    options: i32,
    usage: Addr,
) -> SysResult {
    let is_valid =
        matches!((kind, id), (libc::P_ALL, _) | (libc::P_PID, 1..) | (libc::P_PGID, 0..));
    if !is_valid
        || options & !(WAIT_OPTIONS | libc::WEXITED | libc::WNOWAIT) != 0
        || options & (libc::WEXITED | libc::WSTOPPED | libc::WCONTINUED) == 0
    {
        return fail(libc::EINVAL);
    }
    let group = if id == 0 { call.process().group } else { id };
    let ended = wait(call, options, usage, |pid, child| match kind {
        libc::P_PID => pid == id,
        libc::P_PGID => child.group == group,
        _ => true,
    })?;
    let ended = ended.map(|(pid, status)| call.kernel.child_changed(pid, status));
    call.memory.put_optional(info, &ended.unwrap_or_default())?;
    Ok(0)
}

pub(crate) fn set_tid_address(call: &mut Call<'_>, address: Addr) -> SysResult {
    call.task().clear_tid = address;
    gettid(call)
}

pub(crate) fn set_robust_list(call: &mut Call<'_>, head: Addr, len: usize) -> SysResult {
    if len != RobustList::SIZE {
        return fail(libc::EINVAL);
    }
    call.task().robust_list = head;
    Ok(0)
}

pub(crate) fn get_robust_list(call: &mut Call<'_>, tid: Pid, head: Addr, len: Addr) -> SysResult {
    let thread = if tid == 0 { Some(call.thread) } else { call.kernel.find_thread(call.here, tid) };
    let Some(task) = thread.and_then(|thread| call.kernel.programs.find(thread)) else {
        return fail(libc::ESRCH);
    };
    call.memory.put(len, &RobustList::SIZE)?;
    call.memory.put(head, &task.robust_list)?;
    Ok(0)
}

pub(crate) fn gettid(call: &mut Call<'_>) -> SysResult {
    Ok(call.task().tid as usize)
}

pub(crate) fn getppid(call: &mut Call<'_>) -> SysResult {
    Ok(call.process().parent as usize)
}

/// Returns a process of the caller's machine. Zero stands for the caller's own.
fn find<'a>(call: &'a mut Call<'_>, pid: Pid) -> SysResult<(Pid, &'a mut Process)> {
    let pid = if pid == 0 { call.pid() } else { call.process_of(pid)? };
    Ok((pid, call.kernel.programs.process(pid)))
}

#[cfg(target_arch = "x86_64")]
pub(crate) fn getpgrp(call: &mut Call<'_>) -> SysResult {
    getpgid(call, 0)
}

pub(crate) fn getpgid(call: &mut Call<'_>, pid: Pid) -> SysResult {
    Ok(find(call, pid)?.1.group as usize)
}

pub(crate) fn getsid(call: &mut Call<'_>, pid: Pid) -> SysResult {
    Ok(find(call, pid)?.1.session as usize)
}

pub(crate) fn setpgid(call: &mut Call<'_>, pid: Pid, group: Pid) -> SysResult {
    let (caller, session) = (call.pid(), call.process().session);
    let mut processes = call.kernel.programs.processes.values();
    let exists = processes.any(|process| (process.group, process.session) == (group, session));
    let (id, (pid, process)) = (pid, find(call, pid)?);
    let group = if group == 0 { pid } else { group };
    match group {
        ..0 => return fail(libc::EINVAL),
        _ if id != 0 && id != pid => return fail(libc::EINVAL),
        _ if pid != caller && process.parent != caller => return fail(libc::ESRCH),
        _ if pid != caller && process.session == session && process.has_executed => {
            return fail(libc::EACCES);
        }
        _ if process.session != session || session == pid || group != pid && !exists => {
            return fail(libc::EPERM);
        }
        _ => process.group = group,
    }
    Ok(0)
}

pub(crate) fn setsid(call: &mut Call<'_>) -> SysResult {
    let pid = call.pid();
    if call.kernel.programs.processes.values().any(|process| process.group == pid) {
        return fail(libc::EPERM);
    }
    let process = call.process();
    (process.group, process.session) = (pid, pid);
    Ok(pid as usize)
}

/// Checks the name for an anonymous map. Only `/proc` would show it.
fn check_map_name(call: &Call<'_>, name: Addr) -> SysResult<()> {
    const MAX_LEN: usize = 80;
    let is_allowed = |byte: &u8| (b' '..=b'~').contains(byte) && !b"\\`$[]".contains(byte);
    match call.memory.string_within(name, MAX_LEN)? {
        Some(name) if name.iter().all(is_allowed) => Ok(()),
        _ => fail(libc::EINVAL),
    }
}

pub(crate) fn prctl(
    call: &mut Call<'_>,
    option: i32,
    argument: Addr,
    len: usize,
    _map_len: usize,
    map_name: Addr,
) -> SysResult {
    match option {
        libc::PR_SET_NAME => {
            let bytes = (0..15).map(|index| call.memory.get::<u8>(argument.offset(index)));
            let name = bytes.take_while(|byte| *byte != Ok(0)).collect::<Result<Vec<_>, _>>()?;
            call.kernel.programs.rename(call.thread, &name)?;
        }
        libc::PR_GET_NAME => call.memory.put(argument, &{ call.task().name })?,
        libc::PR_SET_VMA if !argument.is_null() => return fail(libc::EINVAL),
        libc::PR_SET_VMA if map_name.is_null() => {}
        libc::PR_SET_VMA => check_map_name(call, map_name)?,
        flags::PR_GET_AUXV => {
            let image = call.process().image.clone();
            call.memory.write(argument, &image.auxiliary[..len.min(image.auxiliary.len())])?;
            return Ok(image.auxiliary.len());
        }
        _ => return process::prctl(call, option, argument.0, len),
    }
    Ok(0)
}
