//! The entries of `/proc` and `/sys` that only programs see. They are generated at each lookup.

mod machine;
mod process;

use super::inode::ProcLink;
use crate::credentials::Ownership;
use crate::id::{INIT, Id, Pid, local_pid};
use crate::state::Kernel;

/// The length of the clock tick in which `/proc` counts time, in nanoseconds.
const TICK: u64 = 10_000_000;

/// A generated entry.
pub(super) enum Node {
    File(Vec<u8>),
    /// The name of this thread, which can be written.
    Name(crate::id::ThreadId),
    Symlink(Vec<u8>),
    Link(ProcLink),
    /// A directory with these names, besides those that closures see too.
    Directory(Vec<String>),
}

fn text(text: impl Into<String>) -> Node {
    Node::File(text.into().into_bytes())
}

fn directory<T: ToString>(names: impl IntoIterator<Item = T>) -> Node {
    Node::Directory(names.into_iter().map(|name| name.to_string()).collect())
}

impl Kernel {
    /// Returns the owner of a generated entry: the user of its process, or else root.
    pub(super) fn entry_owner(&self, here: Id, path: &str) -> Ownership {
        let id = path.split('/').nth(2).and_then(|name| name.parse().ok());
        let pids = self.machines[here.0].pids;
        let pid =
            id.map(|id| pids.child_of_init().filter(|_| id == INIT).unwrap_or(pids.global(id)));
        let of = pid.map(|pid| self.credentials_of(pid));
        of.map_or_else(Ownership::default, |credentials| Ownership {
            user: credentials.user.effective,
            group: credentials.group.effective,
        })
    }

    /// Generates the entry at an absolute path, for the process `caller`.
    pub(super) fn generate(&mut self, here: Id, caller: Pid, path: &str) -> Option<Node> {
        let names: Vec<&str> = path.split('/').skip(1).collect();
        let child = self.machines[here.0].pids.child_of_init();
        match names[..] {
            ["proc", "1", ref rest @ ..] if child.is_some() => self.init_entry(child?, rest),
            ["proc", "self"] => Some(Node::Symlink(local_pid(caller).to_string().into())),
            ["proc", "thread-self"] => {
                let tid = self.programs.find(self.programs.caller?)?.tid;
                let [caller, tid] = [caller, tid].map(local_pid);
                Some(Node::Symlink(format!("{caller}/task/{tid}").into()))
            }
            ["proc", id, ref rest @ ..] if id.starts_with(|c: char| c.is_ascii_digit()) => {
                let id = self.machines[here.0].pids.global(id.parse().ok()?);
                let is_process =
                    self.programs.processes.get(&id).is_some_and(|process| process.machine == here);
                let thread = || self.programs.find(self.find_thread(here, id)?);
                self.process_entry(if is_process { id } else { thread()?.pid }, None, rest)
            }
            ["proc"] => {
                let own =
                    self.programs.processes.iter().filter(|(_, process)| process.machine == here);
                let names = machine::names_in(path).into_iter().chain(["self", "thread-self"]);
                let ids = own.map(|(pid, _)| local_pid(*pid).to_string());
                Some(directory(names.chain(child.map(|_| "1")).map(str::to_owned).chain(ids)))
            }
            ["proc" | "sys", ..] => self.machine_entry(here, path),
            _ => None,
        }
    }
}
