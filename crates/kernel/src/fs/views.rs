//! The view that separate programs have of the file system. It hides details of the host, so that a
//! test case runs the same way on any host and in any directory.

use super::inode::ProcLink;
use super::{Body, Directory, FileSystem, LONG_AGO, Mount};
use crate::disk::Write;
use crate::file::File;
use crate::id::{Id, Ino, Pid, Slot};
use crate::resources::Limit;
use crate::state::Kernel;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

/// The host's files that a program never sees.
const HIDDEN: [&str; 5] =
    ["/etc/localtime", "/etc/timezone", "/etc/gai.conf", "/etc/host.conf", "/etc/ld.so.preload"];

/// The Antithesis SDKs report to this library instead of a file, if the host has it.
const ANTITHESIS_LIBRARY: &[u8] = b"libvoidstar.so";

/// The directories that saving a failure creates in a package. Programs always see them, so that a
/// listing of the package is the same before and after.
const GENERATED: [&str; 2] = ["target", "tests"];

const FIXED: [(&str, &str); 8] = [
    ("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\nservices: files\n"),
    ("/etc/resolv.conf", "nameserver 127.0.0.1\n"),
    ("/etc/passwd", "root:x:0:0::/root:/bin/sh\nuser:x:1000:1000::/:/bin/sh\n"),
    ("/etc/group", "root:x:0:\nuser:x:1000:\n"),
    ("/proc/self/smaps", ""),
    ("/proc/self/io", "rchar: 0\nwchar: 0\nsyscr: 0\nsyscw: 0\nread_bytes: 0\nwrite_bytes: 0\n"),
    ("/proc/sys/vm/overcommit_memory", "1\n"),
    ("/proc/version", "Linux version 6.1.0 #1 SMP\n"),
];

fn file(bytes: impl Into<Vec<u8>>) -> Body {
    let (mut file, bytes) = (File::default(), bytes.into());
    if !bytes.is_empty() {
        file.apply(&Write::Data { offset: 0, bytes });
    }
    Body::File(file)
}

fn joined(strings: &[Vec<u8>]) -> Body {
    file(strings.iter().flat_map(|string| string.iter().chain(&[0])).copied().collect::<Vec<_>>())
}

impl Kernel {
    /// Looks up a name, such as `/etc/hosts`, that has special contents for programs, as opposed to
    /// closures. Returns `Some(None)` if the name is hidden from programs, and `None` if it is not
    /// special.
    pub(super) fn view(&mut self, here: Id, pid: Pid, slot: &Slot) -> Option<Option<Ino>> {
        if slot.name == ANTITHESIS_LIBRARY {
            return Some(None);
        }
        let directory = &self.fs[slot.directory];
        let is_etc = directory.names.first().is_some_and(|(_, it)| it.name == b"etc");
        if directory.mount != Mount::System && !is_etc {
            return None;
        }
        let path = String::from_utf8(self.fs.slot_path(slot)).ok()?;
        if path == "/proc/self/task" {
            return Some(Some(self.list_threads(pid, slot)));
        }
        let process = self.programs.processes.get(&pid);
        let image = process.map(|process| &process.image);
        let (name, descriptor) = (&self.machines[here.0].name, |fd| ProcLink::Descriptor(fd));
        let body = match &*path {
            path if HIDDEN.contains(&path) => return Some(None),
            "/etc/hosts" => {
                let hosts = self.machines.iter().map(|it| {
                    let aliases: String = it.aliases.iter().map(|it| format!(" {it}")).collect();
                    format!("{} {}{aliases}\n", it.ip, it.name)
                });
                file(format!("127.0.0.1 localhost\n{}", hosts.collect::<String>()))
            }
            "/etc/hostname" | "/proc/sys/kernel/hostname" => file(format!("{name}\n")),
            "/etc/machine-id" => file(format!("{:032x}\n", here.0)),
            "/dev/stdin" | "/proc/self/fd/0" => Body::ProcLink(descriptor(0)),
            "/dev/stdout" | "/proc/self/fd/1" => Body::ProcLink(descriptor(1)),
            "/dev/stderr" | "/proc/self/fd/2" => Body::ProcLink(descriptor(2)),
            "/proc/self/exe" => Body::Symlink(image?.executable.clone()),
            "/proc/self/cmdline" => joined(&image?.arguments),
            "/proc/self/environ" => joined(&image?.environment),
            "/proc/self/auxv" => file(image?.auxiliary.clone()),
            // C libraries read this to find the first thread's stack.
            "/proc/self/maps" => {
                let stack = process?.space.stack();
                file(format!("{:x}-{:x} rw-p 00000000 00:00 0 [stack]\n", stack.start, stack.end))
            }
            "/proc/self/limits" => {
                let Limit { soft, hard } = process?.resources.limits[libc::RLIMIT_NOFILE as usize];
                file(format!(
                    "Limit                     Soft Limit           Hard Limit           Units\n\
                     Max open files            {soft:<21}{hard:<21}files\n"
                ))
            }
            path => file(FIXED.iter().find(|(fixed, _)| *fixed == path)?.1),
        };
        Some(Some(self.fs.add_view(slot, body, 0o444)))
    }

    /// Returns `/proc/self/task`, with a directory for each thread that has only its name.
    fn list_threads(&mut self, pid: Pid, slot: &Slot) -> Ino {
        let empty = || Body::Directory(Directory::default());
        let all = self.fs.add_view(slot, empty(), 0o555);
        for thread in self.programs.process(pid).threads.clone() {
            let task = self.programs.task(thread);
            let name = task.name.iter().take_while(|byte| **byte != 0).chain(b"\n");
            let name = file(name.copied().collect::<Vec<_>>());
            let directory = self.fs.add_view_entry(all, &task.tid.to_string(), empty(), 0o555);
            let inode = self.fs.add_view_entry(directory, "comm", name, 0o644);
            self.programs.name_files.insert(inode, thread);
        }
        all
    }
}

impl FileSystem {
    /// Adds an inode that has a name, but that no later lookup finds.
    fn add_view(&mut self, slot: &Slot, body: Body, mode: u32) -> Ino {
        let number = super::overlay::number(&self.slot_path(slot));
        let inode = self.push(body, Mount::System, number, mode, LONG_AGO);
        self[inode].names.push((super::LinkId(0), slot.clone()));
        inode
    }

    fn add_view_entry(&mut self, directory: Ino, name: &str, body: Body, mode: u32) -> Ino {
        let inode = self.add_view(&Slot { directory, name: name.into() }, body, mode);
        if let Ok(directory) = self[directory].directory() {
            directory.entries.insert(name.into(), inode);
        }
        inode
    }

    /// Makes a path absolute, by joining it to the real process's working directory.
    pub(crate) fn host_path(&self, path: &Path) -> PathBuf {
        self.host.working_directory.join(path).components().collect()
    }

    /// Replaces the paths of the build directory and the package in `text` with fixed aliases, and
    /// mounts those directories at the aliases.
    pub(crate) fn portable(&mut self, text: &OsStr) -> Vec<u8> {
        // The directory of an installed `tribunal`, such as /usr/bin, is no build directory.
        let build =
            self.host.program.parent().filter(|it| it.ends_with("deps")).and_then(Path::parent);
        let aliases = [(".target", build), (".package", Some(&self.host.working_directory))];
        let aliases = aliases.map(|(name, path)| (name, path.unwrap_or("/".as_ref()).to_owned()));
        let mut text = text.as_bytes().to_vec();
        for (name, host) in aliases.into_iter().filter(|(_, host)| host.parent().is_some()) {
            let alias = format!("/tribunal/{name}");
            let replaced = replace_directory(&text, host.as_os_str().as_bytes(), alias.as_bytes());
            if replaced != text {
                let root = self.provide_directory(self.mount_points, name, Some(host));
                for generated in GENERATED.into_iter().filter(|_| name == ".package") {
                    self.provide_directory(root, generated, None);
                }
            }
            text = replaced;
        }
        text
    }

    /// Returns an entry of a directory. If it is missing, adds a host directory or an empty one.
    fn provide_directory(&mut self, parent: Ino, name: &str, host: Option<PathBuf>) -> Ino {
        self.entry(parent, name.as_bytes()).ok().flatten().unwrap_or_else(|| {
            let slot = Slot { directory: parent, name: name.into() };
            let number = super::overlay::number(&self.slot_path(&slot));
            let body = Body::Directory(Directory { host, ..Directory::default() });
            let inode = self.push(body, Mount::Overlay, number, 0o755, LONG_AGO);
            self.set_entry(&slot, Some(inode));
            inode
        })
    }

    /// Records a file as a program's input, if its contents come from the host.
    pub(crate) fn note_input(&mut self, inode: Ino) {
        if let Ok(file) = self[inode].file()
            && let Some(host) = file.host_path().map(Path::to_owned)
        {
            self.inputs.insert(String::from_utf8_lossy(&self.path(inode)).into_owned(), host);
        }
    }
}

/// Replaces `directory` with `alias` at the start of each path in `text`, unless `/..` follows.
fn replace_directory(mut text: &[u8], directory: &[u8], alias: &[u8]) -> Vec<u8> {
    let mut result = Vec::new();
    while let Some((first, after_first)) = text.split_first() {
        let starts_path = result.last().is_none_or(|byte| b"=:,@ ".contains(byte));
        let stays = |rest: &&[u8]| {
            rest.first().is_none_or(|byte| b"/:, ".contains(byte))
                && !rest.windows(3).any(|three| three == b"/..")
        };
        match text.strip_prefix(directory).filter(|rest| starts_path && stays(rest)) {
            Some(rest) => {
                result.extend(alias);
                text = rest;
            }
            None => {
                result.push(*first);
                text = after_first;
            }
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_directories_at_the_start_of_paths_are_replaced() {
        let replaced = |text: &str| replace_directory(text.as_bytes(), b"/app", b"/x");
        assert_eq!(replaced("--config=/app/a.toml"), b"--config=/x/a.toml");
        assert_eq!(replaced("/app:/app/lib"), b"/x:/x/lib");
        for kept in ["/apple", "/srv/app/a", "/app/../a", "http://host/app"] {
            assert_eq!(replaced(kept), kept.as_bytes());
        }
    }
}
