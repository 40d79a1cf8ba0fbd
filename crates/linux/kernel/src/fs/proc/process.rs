//! The directory of a process or a thread in `/proc`. Its figures for memory and I/O are fixed.
//!
//! The formats are those of `proc(5)`. Where a function takes a `thread`, `None` stands for the
//! whole process. Per-thread fields then come from the process's oldest live thread. A zombie has
//! no live thread.

use super::{Node, TICK, directory, text};
use crate::credentials::{Credentials, Ids};
use crate::descriptor::{Entry, Kind};
use crate::fs::inode::ProcLink;
use crate::id::{Pid, ThreadId, local_pid};
use crate::program::Process;
use crate::resources::Limit;
use crate::scheduler::Status;
use crate::signal::bit;
use crate::space::MAPS;
use crate::state::Kernel;
use std::sync::Arc;

const ENTRIES: &str = "auxv cgroup cmdline comm cwd environ exe fd fdinfo io limits maps \
    mountinfo mounts net root smaps stat statm status";

/// The name and the unit of each resource limit, in the order of their `RLIMIT_*` numbers.
const LIMITS: [(&str, &str); 16] = [
    ("cpu time", "seconds"),
    ("file size", "bytes"),
    ("data size", "bytes"),
    ("stack size", "bytes"),
    ("core file size", "bytes"),
    ("resident set", "bytes"),
    ("processes", "processes"),
    ("open files", "files"),
    ("locked memory", "bytes"),
    ("address space", "bytes"),
    ("file locks", "locks"),
    ("pending signals", "signals"),
    ("msgqueue size", "bytes"),
    ("nice priority", ""),
    ("realtime priority", ""),
    ("realtime timeout", "us"),
];

/// The memory of a live process in `stat`: 256 MiB of addresses, and 4,096 resident pages.
const STAT_MEMORY: &str = "268435456 4096";
/// The same figures in `status`.
const STATUS_MEMORY: &str = "\
    VmPeak:\t  262144 kB\nVmSize:\t  262144 kB\nVmLck:\t       0 kB\nVmHWM:\t   16384 kB\n\
    VmRSS:\t   16384 kB\nRssAnon:\t   16384 kB\nRssFile:\t       0 kB\n\
    RssShmem:\t       0 kB\nVmData:\t   16384 kB\nVmSwap:\t       0 kB\n";

/// Returns a file in which each string ends with a zero byte.
fn joined(strings: &[Vec<u8>]) -> Node {
    Node::File(strings.iter().flat_map(|string| string.iter().chain(&[0])).copied().collect())
}

fn limits(process: &Process) -> Node {
    let row = |name: &str, soft: &str, hard: &str, unit: &str| {
        let unit = if unit.is_empty() { String::new() } else { format!("{unit:<10}") };
        format!("{name:<26}{soft:<21}{hard:<21}{unit}\n")
    };
    let show =
        |limit| if limit == libc::RLIM_INFINITY { "unlimited".into() } else { format!("{limit}") };
    let names = LIMITS.into_iter();
    let rows = names.zip(process.resources.limits).map(|((name, unit), Limit { soft, hard })| {
        row(&format!("Max {name}"), &show(soft), &show(hard), unit)
    });
    text(row("Limit", "Soft Limit", "Hard Limit", "Units") + &rows.collect::<String>())
}

/// Returns the lines of `status` for the user and group ids.
fn describe_ids(credentials: &Credentials) -> String {
    let Credentials { user, group, groups, .. } = credentials;
    let ids = |ids: &Ids| format!("{}\t{}\t{}\t{}", ids.real, ids.effective, ids.saved, ids.file);
    let groups: Vec<_> = groups.iter().map(u32::to_string).collect();
    format!("Uid:\t{}\nGid:\t{}\nGroups:\t{} \n", ids(user), ids(group), groups.join(" "))
}

/// Returns the lines of `status` for the capabilities.
fn describe_capabilities(credentials: &Credentials) -> String {
    let Credentials { inheritable, permitted, effective, bounding, ambient, .. } = credentials;
    format!(
        "CapInh:\t{inheritable:016x}\nCapPrm:\t{permitted:016x}\nCapEff:\t{effective:016x}\n\
         CapBnd:\t{bounding:016x}\nCapAmb:\t{ambient:016x}\n"
    )
}

impl Kernel {
    /// Generates an entry below the directory of a process, or of one of its threads.
    pub(super) fn process_entry(
        &mut self,
        pid: Pid,
        thread: Option<ThreadId>,
        path: &[&str],
    ) -> Option<Node> {
        let process = self.programs.processes.get(&pid)?;
        let here = process.machine;
        let image = &process.image;
        let first = thread.or(process.threads.first().copied());
        let tids =
            process.threads.iter().filter_map(|thread| Some(self.programs.find(*thread)?.tid));
        Some(match *path {
            [] => directory(ENTRIES.split(' ').chain(thread.is_none().then_some("task"))),
            ["task"] if thread.is_none() => directory(tids.map(local_pid)),
            ["task", tid, ref rest @ ..] if thread.is_none() => {
                let thread =
                    self.find_thread(here, self.machines[here.0].pids.global(tid.parse().ok()?));
                let thread = thread.filter(|thread| process.threads.contains(thread))?;
                return self.process_entry(pid, Some(thread), rest);
            }
            ["stat"] => self.stat(pid, thread)?,
            ["status"] => self.status(pid, thread)?,
            ["comm"] => first.map_or_else(|| text(self.name(process, None) + "\n"), Node::Name),
            ["limits"] => limits(process),
            ["cgroup"] => text("0::/\n"),
            ["fd" | "fdinfo"] => directory(self.descriptors.of_process(pid).map(|(fd, ..)| fd)),
            [kind @ ("fd" | "fdinfo"), fd] => {
                let fd: i32 = fd.parse().ok()?;
                let (_, Entry { file: id, cloexec }) =
                    self.descriptors.of_process(pid).find(|(open, _)| *open == fd)?;
                let file = self.descriptors.file(id).ok()?;
                let offset = if let Kind::Inode(handle) = file.kind { handle.offset } else { 0 };
                let flags = file.flags | if cloexec { libc::O_CLOEXEC } else { 0 };
                match kind {
                    "fd" => Node::Link(ProcLink::File(id)),
                    _ => text(format!("pos:\t{offset}\nflags:\t0{flags:o}\nmnt_id:\t1\n")),
                }
            }
            ["smaps"] => text(self.shared_pages(process)),
            // A zombie has no memory.
            ["cmdline" | "environ" | "auxv" | "maps"] if first.is_none() => text(""),
            ["statm"] if first.is_none() => text("0 0 0 0 0 0 0\n"),
            ["statm"] => text("65536 4096 0 0 0 0 0\n"),
            ["io"] => text(
                "rchar: 0\nwchar: 0\nsyscr: 0\nsyscw: 0\nread_bytes: 0\nwrite_bytes: 0\n\
                 cancelled_write_bytes: 0\n",
            ),
            _ if first.is_none() => return None,
            ["cmdline"] => joined(&image.arguments),
            ["environ"] => joined(&image.environment),
            ["auxv"] => Node::File(image.auxiliary.clone()),
            ["exe"] => Node::Symlink(image.executable.clone()),
            ["cwd"] => Node::Link(ProcLink::Inode(self.fs.settings.get(&pid)?.working_directory?)),
            ["root"] => Node::Symlink("/".into()),
            ["net"] => Node::Symlink("/proc/net".into()),
            // C libraries read this to find the first thread's stack.
            ["maps"] => {
                let stack = process.space.stack();
                text(format!("{:x}-{:x} rw-p 00000000 00:00 0 [stack]\n", stack.start, stack.end))
            }
            [table @ ("mounts" | "mountinfo")] => self.mounts(here, table == "mountinfo"),
            _ => return None,
        })
    }

    /// Generates `smaps`. It lists one area of shared pages if the process is a fork that still
    /// runs its parent's executable image, and is empty otherwise. On arm64, Redis does not start
    /// unless its fork shows shared pages there.
    fn shared_pages(&self, process: &Process) -> String {
        let parent = self.programs.processes.get(&process.parent);
        if !parent.is_some_and(|parent| Arc::ptr_eq(&parent.image, &process.image)) {
            return String::new();
        }

        format!(
            "{:x}-{:x} rw-p 00000000 00:00 0\nRss:               16384 kB\n\
             Shared_Dirty:      16384 kB\nPrivate_Dirty:         0 kB\n",
            MAPS.start, MAPS.end
        )
    }

    /// Generates an entry for `docker-init`, PID 1 of a container that has one. It is not simulated
    /// as a process, so its child supplies the entries that are not listed here.
    pub(super) fn init_entry(&mut self, child: Pid, path: &[&str]) -> Option<Node> {
        const PATH: &str = "/sbin/docker-init";
        let Process { image, started, .. } = self.programs.processes.get(&child)?;
        Some(match *path {
            ["task"] => directory([1]),
            ["task", "1", ref rest @ ..] => return self.init_entry(child, rest),
            ["comm"] => text("docker-init\n"),
            ["exe"] => Node::Symlink(PATH.into()),
            ["cmdline"] => joined(&[&[PATH.into(), "--".into()], &image.arguments[..]].concat()),
            ["fd"] => directory(0..3),
            // The child may have redirected its own streams.
            ["fd", fd] => {
                let (inode, _) = *self.fs.standard_streams().get(fd.parse::<usize>().ok()?)?;
                Node::Link(ProcLink::Inode(inode))
            }
            ["stat"] => text(format!(
                "1 (docker-init) S 0 1 1 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 {} 268435456 4096{}\n",
                started / TICK,
                " 0".repeat(28)
            )),
            ["status"] => text(format!(
                "Name:\tdocker-init\nState:\tS (sleeping)\nTgid:\t1\nPid:\t1\nPPid:\t0\n{}\
                 Threads:\t1\n",
                describe_ids(self.credentials_of(child))
            )),
            _ => return self.process_entry(child, None, path),
        })
    }

    /// Returns the name of a thread, or else that of its process.
    pub(in crate::fs) fn name(&self, process: &Process, thread: Option<ThreadId>) -> String {
        let task = thread
            .or(process.threads.first().copied())
            .and_then(|thread| self.programs.find(thread));
        let name = task.map_or(&process.last_name, |task| &task.name);
        String::from_utf8_lossy(name.split(|byte| *byte == 0).next().unwrap_or_default()).into()
    }

    /// Returns the `State` field of `status`. Here, a `thread` of `None` means that the process has
    /// no live thread, and so is a zombie.
    fn state(&self, process: &Process, thread: Option<ThreadId>) -> &'static str {
        match thread.map(|thread| self.scheduler.threads[thread].status) {
            None => "Z (zombie)",
            Some(_) if process.is_stopped => "T (stopped)",
            Some(Status::Blocked) => "S (sleeping)",
            Some(_) => "R (running)",
        }
    }

    /// Generates `stat`. Of its constant fields, 17 is the exit signal `SIGCHLD`.
    fn stat(&self, pid: Pid, thread: Option<ThreadId>) -> Option<Node> {
        let process @ Process { parent, group, session, resources, .. } =
            self.programs.processes.get(&pid)?;
        let first = thread.or(process.threads.first().copied());
        let id = thread.and_then(|thread| self.programs.find(thread)).map_or(pid, |task| task.tid);
        let pids = self.machines[process.machine.0].pids;
        let [id, parent, group, session] =
            [id, *parent, *group, *session].map(|pid| pids.local(pid));
        let name = self.name(process, thread);
        let state = &self.state(process, first)[..1];

        let cpu = thread.map_or(resources.cpu, |thread| self.scheduler.threads[thread].cpu) / TICK;
        let children = resources.children_cpu / TICK;
        let start = process.started / TICK;

        let attributes =
            first.map(|thread| self.scheduler.threads[thread].attributes).unwrap_or_default();
        let nice = attributes.nice;
        let priority = 20 + nice;
        let core = attributes.core();
        let threads = process.threads.len().max(1);
        let memory = if first.is_some() { STAT_MEMORY } else { "0 0" };
        Some(text(format!(
            "{id} ({name}) {state} {parent} {group} {session} 0 -1 0 0 0 0 0 {cpu} 0 {children} 0 \
             {priority} {nice} {threads} 0 {start} {memory} 0 0 0 0 0 0 0 0 0 0 0 0 0 17 {core} \
             0 0 0 0 0 0 0 0 0 0 0 0 {}\n",
            process.status.unwrap_or(0)
        )))
    }

    fn status(&self, pid: Pid, thread: Option<ThreadId>) -> Option<Node> {
        let process = self.programs.processes.get(&pid)?;
        let first = thread.or(process.threads.first().copied());
        let task = first.and_then(|thread| self.programs.find(thread));
        let id = match task {
            Some(task) if thread.is_some() => task.tid,
            _ => pid,
        };
        let name = self.name(process, thread);
        let state = self.state(process, first);
        let umask = self.fs.settings.get(&pid).map_or(0o22, |settings| settings.umask);
        let users = describe_ids(self.credentials_of(pid));
        let capabilities = describe_capabilities(self.credentials_of(pid));
        let pids = self.machines[process.machine.0].pids;
        let [pid, id, parent] = [pid, id, process.parent].map(|pid| pids.local(pid));
        let threads = process.threads.len().max(1);
        let memory = if first.is_some() { STATUS_MEMORY } else { "" };

        let [own, shared] = [task.map_or(&[][..], |task| &task.pending), &process.pending]
            .map(|queue| queue.iter().fold(0, |set, info| set | bit(info.signal)));
        let mut ignored = 0;
        let mut caught = 0;
        for (signal, action) in process.actions.iter() {
            match action.handler {
                libc::SIG_DFL => {}
                libc::SIG_IGN => ignored |= bit(*signal),
                _ => caught |= bit(*signal),
            }
        }
        let blocked = first.map_or(0, |thread| self.signals.mask(thread));

        let attributes =
            first.map(|thread| self.scheduler.threads[thread].attributes).unwrap_or_default();
        let confined = u8::from(process.resources.no_new_privileges);
        // A machine has two cores, so their mask has four values.
        let cores = attributes.affinity;
        let list = ["", "0", "1", "0-1"][usize::from(cores)];
        Some(text(format!(
            "Name:\t{name}\nUmask:\t{umask:04o}\nState:\t{state}\nTgid:\t{pid}\nPid:\t{id}\n\
             PPid:\t{parent}\nTracerPid:\t0\n{users}{memory}Threads:\t{threads}\n\
             SigPnd:\t{own:016x}\nShdPnd:\t{shared:016x}\nSigBlk:\t{blocked:016x}\n\
             SigIgn:\t{ignored:016x}\nSigCgt:\t{caught:016x}\n{capabilities}\
             NoNewPrivs:\t{confined}\n\
             Cpus_allowed:\t{cores:x}\nCpus_allowed_list:\t{list}\nvoluntary_ctxt_switches:\t0\n\
             nonvoluntary_ctxt_switches:\t0\n"
        )))
    }
}
