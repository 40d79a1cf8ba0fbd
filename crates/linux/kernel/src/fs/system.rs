//! Fixed views of the parts of `/dev`, `/proc` and `/sys` that common libraries read.

use super::inode::ProcLink;
use super::{Body, Device, FileSystem, LONG_AGO, Mount, ROOT};
use crate::disk::Write;
use crate::file::File;
use crate::id::{Id, Ino, Slot};
use crate::machine::UPTIME;
use crate::memory::SECOND;
use crate::state::Kernel;
use std::os::unix::ffi::OsStrExt as _;

const DEVICES: [(&str, Device); 8] = [
    ("dev/null", Device::Null),
    ("dev/zero", Device::Zero),
    ("dev/full", Device::Full),
    ("dev/random", Device::Random),
    ("dev/urandom", Device::Urandom),
    ("dev/stdin", Device::Null),
    ("dev/stdout", Device::Stdout),
    ("dev/stderr", Device::Stderr),
];

const LINKS: [(&str, &str); 4] = [
    ("dev/fd", "/proc/self/fd"),
    ("proc/self/fd/0", "/dev/stdin"),
    ("proc/self/fd/1", "/dev/stdout"),
    ("proc/self/fd/2", "/dev/stderr"),
];

/// The fixed files, which describe an idle machine with two cores and 8 GiB of memory.
const FILES: [(&str, &str); 17] = [
    (
        "proc/cpuinfo",
        "processor\t: 0\nmodel name\t: Tribunal\nphysical id\t: 0\nsiblings\t: 2\n\
         core id\t\t: 0\ncpu cores\t: 2\n\n\
         processor\t: 1\nmodel name\t: Tribunal\nphysical id\t: 0\nsiblings\t: 2\n\
         core id\t\t: 1\ncpu cores\t: 2\n\n",
    ),
    (
        "proc/meminfo",
        "MemTotal:        8388608 kB\nMemFree:         6291456 kB\nMemAvailable:    6291456 kB\n\
         Buffers:               0 kB\nCached:                0 kB\nSwapCached:            0 kB\n\
         Active:          2097152 kB\nInactive:              0 kB\nSwapTotal:             0 kB\n\
         SwapFree:              0 kB\nDirty:                 0 kB\nShmem:                 0 kB\n\
         Slab:                  0 kB\nSReclaimable:          0 kB\n",
    ),
    (
        "proc/stat",
        "cpu  0 0 0 200000000 0 0 0 0 0 0\ncpu0 0 0 0 100000000 0 0 0 0 0 0\n\
         cpu1 0 0 0 100000000 0 0 0 0 0 0\nintr 0\nctxt 0\nbtime 1766225600\nprocesses 1\n\
         procs_running 1\nprocs_blocked 0\n",
    ),
    ("proc/loadavg", "0.00 0.00 0.00 1/1 1\n"),
    ("proc/uptime", "1000000.00 2000000.00\n"),
    ("proc/net/if_inet6", "00000000000000000000000000000001 01 80 10 80       lo\n"),
    ("proc/self/cgroup", "0::/\n"),
    (
        "proc/self/status",
        "Name:\tservice\nState:\tR (running)\nPPid:\t1\nTracerPid:\t0\n\
         Uid:\t1000\t1000\t1000\t1000\nGid:\t1000\t1000\t1000\t1000\nVmPeak:\t  262144 kB\n\
         VmSize:\t  262144 kB\nVmHWM:\t   16384 kB\nVmRSS:\t   16384 kB\nThreads:\t1\n",
    ),
    (
        "proc/self/stat",
        "1 (service) R 1 1 1 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 0 268435456 4096 0 0 0 0 0 0 0 0 0 0 \
         0 0 0 17 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n",
    ),
    ("proc/self/statm", "65536 4096 0 0 0 0 0\n"),
    ("proc/sys/kernel/ostype", "Linux\n"),
    ("proc/sys/kernel/osrelease", "6.1.0\n"),
    ("proc/sys/vm/overcommit_memory", "0\n"),
    ("proc/sys/net/core/somaxconn", "4096\n"),
    ("sys/devices/system/cpu/online", "0-1\n"),
    ("sys/devices/system/cpu/possible", "0-1\n"),
    ("sys/devices/system/cpu/present", "0-1\n"),
];

/// The names below `/proc` that are not modeled, but that programs expect on every Linux.
const UNMODELED: &str = "cmdline diskstats environ fdinfo hostname io limits net \
    random smaps task thread-self version vmstat";

/// A listing of `/proc/self/fd` covers only the descriptors below this.
const LISTED_DESCRIPTORS: i32 = 4096;

impl FileSystem {
    pub(super) fn mount_system(&mut self, date: Option<u64>) {
        for (path, device) in DEVICES {
            self.add_system(path, Body::Device(device), 0o666);
        }
        for (path, target) in LINKS {
            self.add_system(path, Body::Symlink(target.into()), 0o777);
        }
        let boot = date.map(|date| format!("btime {}", date.saturating_sub(UPTIME / SECOND)));
        for (path, text) in FILES {
            let text =
                boot.as_ref().map_or(text.into(), |line| text.replace("btime 1766225600", line));
            let mut file = File::default();
            file.apply(&Write::Data { offset: 0, bytes: text.into() });
            self.add_system(path, Body::File(file), 0o444);
        }
        let program = self.host.program.as_os_str().as_bytes().to_vec();
        self.add_system("proc/self/exe", Body::Symlink(program), 0o777);
        self.add_system("proc/self/cwd", Body::ProcLink(ProcLink::WorkingDirectory), 0o777);
        self.descriptor_links = self.system_directory("proc/self/fd");
        let shared_memory = self.system_directory("dev/shm");
        self[shared_memory].mode = 0o1777;
    }

    /// Returns the inode and the access mode for a program's stdin, stdout and stderr.
    pub(crate) fn standard_streams(&mut self) -> [(Ino, i32); 3] {
        let devices = self.system_directory("dev");
        [("null", libc::O_RDONLY), ("stdout", libc::O_WRONLY), ("stderr", libc::O_WRONLY)].map(
            |(name, mode)| {
                (self.entry(devices, name.as_bytes()).ok().flatten().unwrap_or(ROOT), mode)
            },
        )
    }

    /// Returns whether a missing name is one that a real `/proc` or `/dev` would have.
    pub(super) fn is_unmodeled(&self, slot: &Slot) -> bool {
        let proc = self.parent(self.parent(self.descriptor_links));
        let mut ancestors =
            std::iter::successors(Some(slot.directory), |directory| Some(self.parent(*directory)));
        if self[slot.directory].mount != Mount::System {
            return false;
        }
        if slot.name == b"ptmx" {
            return self.path(slot.directory) == b"/dev";
        }
        // This directory has only a few of its real entries.
        let is_partial = self.path(slot.directory) == b"/proc/net";
        (is_partial || UNMODELED.split(' ').any(|name| name.as_bytes() == &slot.name[..]))
            && ancestors.find(|ancestor| [proc, ROOT].contains(ancestor)) == Some(proc)
    }

    /// Adds an empty file that all machines may write.
    pub(crate) fn add_empty(&mut self, path: &str) -> Ino {
        self.add_system(path.trim_start_matches('/'), Body::File(File::default()), 0o666)
    }

    /// Adds the device that reads the standard input of the real process.
    pub(crate) fn add_input(&mut self) -> Ino {
        self.add_system("dev/tribunal/input", Body::Device(Device::Input), 0o444)
    }

    /// Adds a script that all machines may run.
    pub(crate) fn add_script(&mut self, path: &str, text: &str) {
        let mut file = File::default();
        file.apply(&Write::Data { offset: 0, bytes: text.into() });
        self.add_system(path.trim_start_matches('/'), Body::File(file), 0o555);
    }

    fn add_system(&mut self, path: &str, body: Body, mode: u32) -> Ino {
        let (directory, name) = path.rsplit_once('/').unwrap_or_default();
        let slot = Slot { directory: self.system_directory(directory), name: name.into() };
        let inode = self.allocate(body, Mount::System, mode, LONG_AGO);
        self.set_entry(&slot, Some(inode));
        inode
    }

    /// Returns a system directory, creating it if necessary. It hides the host's directory.
    pub(super) fn system_directory(&mut self, path: &str) -> Ino {
        path.split('/').fold(ROOT, |parent, name| {
            let directory = self[parent].directory().ok();
            let existing = directory.and_then(|d| d.entries.get(name.as_bytes()).copied());
            existing.unwrap_or_else(|| self.mount(parent, name, Mount::System, 0o555))
        })
    }
}

impl Kernel {
    /// Brings the entry for one descriptor in `/proc/self/fd` up to date.
    pub(super) fn refresh_descriptor_link(&mut self, here: Id, fd: i32) {
        if fd <= libc::STDERR_FILENO {
            return;
        }
        let file = self.descriptors.resolve(fd).ok().and_then(|id| self.descriptors.file(id).ok());
        let open = file.is_some_and(|file| file.machine == here);
        let slot = Slot { directory: self.fs.descriptor_links, name: fd.to_string().into() };
        if !open {
            self.fs.set_entry(&slot, None);
        } else if self.fs.entry(slot.directory, &slot.name) == Ok(None) {
            let link = Body::ProcLink(ProcLink::Descriptor(fd));
            let link = self.fs.allocate(link, Mount::System, 0o700, LONG_AGO);
            self.fs.set_entry(&slot, Some(link));
        }
    }

    /// Brings all of `/proc/self/fd` up to date.
    pub(super) fn refresh_descriptor_links(&mut self, here: Id) {
        (0..LISTED_DESCRIPTORS).for_each(|fd| self.refresh_descriptor_link(here, fd));
    }
}
