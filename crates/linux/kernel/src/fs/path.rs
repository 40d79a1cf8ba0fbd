//! Path resolution, as in `path_resolution(7)`, and the paths of inodes.

use super::inode::{LinkId, ProcLink};
use super::{Body, FileSystem, LONG_AGO, Mount, ROOT, VolumeId};
use crate::descriptor::Kind;
use crate::errno::{Errno, SysResult, fail, unsupported};
use crate::id::{FileId, Id, Ino, Slot};
use crate::os::fingerprint::Observation;
use crate::state::Kernel;
use std::collections::BTreeMap;
use std::os::unix::ffi::OsStrExt as _;

/// The number of symbolic links that one lookup may follow.
const MAX_LINKS: u32 = 40;

/// A path that is resolved except for its last component.
#[derive(Clone)]
pub(crate) struct Parent {
    /// The name is empty if the path is `/`.
    pub(crate) slot: Slot,
    pub(super) trailing_slash: bool,
}

impl Parent {
    /// Returns whether the last component is an ordinary name, rather than `.`, `..` or the root.
    pub(super) fn is_name(&self) -> bool {
        !matches!(&self.slot.name[..], b"" | b"." | b"..")
    }
}

/// An open inode, with the name by which it was opened.
type Target = (Ino, Option<LinkId>);

/// The state of one lookup.
struct Walk<'a> {
    kernel: &'a mut Kernel,
    here: Id,
    links: u32,
}

impl Walk<'_> {
    fn parent(&mut self, start: Ino, path: &[u8]) -> SysResult<Parent> {
        let mut directory = match path.first() {
            None => return fail(libc::ENOENT),
            Some(b'/') => self.kernel.root(),
            Some(_) => start,
        };
        let mut names = path.split(|byte| *byte == b'/').filter(|name| !name.is_empty()).peekable();
        loop {
            self.kernel.fs[directory].directory()?;
            self.kernel.permit(directory, libc::X_OK)?;
            let slot = Slot { directory, name: names.next().unwrap_or_default().to_vec() };
            if names.peek().is_none() {
                return Ok(Parent { slot, trailing_slash: path.ends_with(b"/") });
            }
            match self.finish(Parent { slot, trailing_slash: false }, true, false)? {
                (_, Some(next)) => directory = next,
                (_, None) => return fail(libc::ENOENT),
            }
        }
    }

    /// Resolves the last component.
    fn finish(
        &mut self,
        mut parent: Parent,
        follow: bool,
        create: bool,
    ) -> SysResult<(Parent, Option<Ino>)> {
        let mut must_be_directory = false;
        let inode = loop {
            must_be_directory |= parent.trailing_slash;
            if create && parent.trailing_slash && parent.is_name() {
                return fail(libc::EISDIR);
            }
            let Some(inode) = self.kernel.step(self.here, &parent.slot)? else {
                return Ok((parent, None));
            };
            if !self.kernel.fs[inode].is_symlink() || !(follow || must_be_directory) {
                break inode;
            }
            self.links += 1;
            if self.links > MAX_LINKS {
                return fail(libc::ELOOP);
            }
            match &self.kernel.fs[inode].body {
                Body::Symlink(target) => {
                    let target = target.clone();
                    parent = self.parent(parent.slot.directory, &target)?;
                }
                &Body::ProcLink(link) => match self.kernel.proc_target(self.here, link)? {
                    Ok((inode, _)) => break inode,
                    Err(file) => break self.kernel.anonymous_inode(self.here, file)?,
                },
                _ => break inode,
            }
        };
        if must_be_directory {
            self.kernel.fs[inode].directory()?;
        }
        Ok((parent, Some(inode)))
    }
}

impl Kernel {
    /// Resolves all but the last component of a path. A relative path begins at `start`.
    pub(crate) fn find_parent(&mut self, here: Id, start: Ino, path: &[u8]) -> SysResult<Parent> {
        Walk { kernel: self, here, links: 0 }.parent(start, path)
    }

    /// Resolves a path. `follow` is whether a symbolic link at its end is followed.
    pub(crate) fn find(
        &mut self,
        here: Id,
        start: Ino,
        path: &[u8],
        follow: bool,
    ) -> SysResult<Ino> {
        match self.find_entry(here, start, path, follow, false)? {
            (_, Some(inode)) => Ok(inode),
            (_, None) => fail(libc::ENOENT),
        }
    }

    /// Resolves a path to its final directory entry, and to that entry's inode if it exists.
    /// `create` is whether the caller passed `O_CREAT`.
    pub(crate) fn find_entry(
        &mut self,
        here: Id,
        start: Ino,
        path: &[u8],
        follow: bool,
        create: bool,
    ) -> SysResult<(Parent, Option<Ino>)> {
        let mut walk = Walk { kernel: self, here, links: 0 };
        let parent = walk.parent(start, path)?;
        let (parent, inode) = walk.finish(parent, follow, create)?;
        if let Some(inode) = inode.filter(|inode| !create && !self.fs[*inode].is_directory()) {
            self.fs.note_sighting(here, inode, false);
        }
        Ok((parent, inode))
    }

    /// Returns the directory where a lookup of `path` starts: the root or the working directory.
    pub(crate) fn origin(&mut self, here: Id, path: &[u8]) -> SysResult<Ino> {
        if path.starts_with(b"/") {
            return Ok(self.root());
        }
        if let Some(directory) = self.settings(here).working_directory {
            return Ok(directory);
        }
        let path = self.fs.host.working_directory.as_os_str().as_bytes().to_vec();
        let directory = self.find(here, ROOT, &path, true)?;
        self.settings(here).working_directory = Some(directory);
        Ok(directory)
    }

    /// Looks up one component of a path, and refuses the parts of `/proc` that are not modeled.
    fn step(&mut self, here: Id, slot: &Slot) -> SysResult<Option<Ino>> {
        if let Some(entry) = self.current().and_then(|pid| self.view(here, pid, slot)) {
            return Ok(entry);
        }
        let entry = self.child(here, slot)?;
        self.note_lookup(here, slot, entry);
        if entry.is_none() && self.fs.is_unmodeled(slot) {
            return unsupported(match &slot.name[..] {
                b"ptmx" => "a pseudo-terminal (/dev/ptmx)".to_owned(),
                name => format!("`{}` in /proc", String::from_utf8_lossy(name)),
            });
        }
        Ok(entry)
    }

    /// Looks up one component.
    pub(super) fn child(&mut self, here: Id, slot: &Slot) -> Result<Option<Ino>, Errno> {
        let Slot { directory, name } = slot;
        if let Some(&mounted) = self.container().and_then(|container| container.inner.get(slot)) {
            self.fs.observe(mounted, Observation::Status);
            return Ok(Some(mounted));
        }
        match &name[..] {
            b"" | b"." => return Ok(Some(*directory)),
            b".." => return Ok(Some(self.visible_parent(*directory))),
            _ if self.fs.is_removed(*directory) => return fail(libc::ENOENT),
            _ if self.fs[*directory].mount != Mount::System => {}
            _ => match str::from_utf8(name).ok().and_then(|name| name.parse().ok()) {
                Some(fd) if *directory == self.fs.descriptor_links => {
                    self.refresh_descriptor_link(here, fd);
                }
                Some(pid) if pid == self.pid(here) => {
                    return self.fs.entry(*directory, b"self");
                }
                _ => {}
            },
        }
        self.fs.entry(*directory, name)
    }

    /// Returns the target of a link in `/proc`: an inode, or else an open file that has no name.
    fn proc_target(&mut self, here: Id, link: ProcLink) -> SysResult<Result<Target, FileId>> {
        let file = match link {
            ProcLink::WorkingDirectory => return Ok(Ok((self.origin(here, b".")?, None))),
            ProcLink::Inode(inode) => return Ok(Ok((inode, None))),
            ProcLink::Descriptor(fd) => self.descriptors.resolve(fd)?,
            ProcLink::File(file) => file,
        };
        Ok(match self.descriptors.file(file)?.kind {
            Kind::Inode(handle) => Ok((handle.inode, handle.link)),
            _ => self.fifo_of(file).map(|inode| (inode, None)).ok_or(file),
        })
    }

    /// Returns the inode of an open file, if that is a named pipe.
    pub(crate) fn fifo_of(&mut self, file: FileId) -> Option<Ino> {
        let Kind::Pipe(end) = self.descriptors.file(file).ok()?.kind else { return None };
        let pipe = &self.descriptors.pipes[end.pipe];
        pipe.inode.filter(|_| pipe.is_named)
    }

    /// Returns what `/proc` shows for a file that has no name, such as `pipe:[3]`.
    fn anonymous_name(&mut self, file: FileId) -> SysResult<String> {
        let kind = &self.descriptors.file(file)?.kind;
        Ok(match kind {
            Kind::Pipe(_) => format!("pipe:[{}]", kind.inode_number(file)),
            Kind::EventFd(_) => "anon_inode:[eventfd]".into(),
            Kind::TimerFd(_) => "anon_inode:[timerfd]".into(),
            Kind::Epoll(_) => "anon_inode:[eventpoll]".into(),
            Kind::SignalFd(_) => "anon_inode:[signalfd]".into(),
            Kind::Inotify(_) => "anon_inode:inotify".into(),
            _ => format!("socket:[{}]", kind.inode_number(file)),
        })
    }

    /// Returns an inode for a pipe or a socket, to which a path such as `/dev/stdin` leads.
    fn anonymous_inode(&mut self, here: Id, file: FileId) -> SysResult<Ino> {
        let kind = &self.descriptors.file(file)?.kind;
        // A pipe's creator is not recorded, so every user may open it again.
        let mode = if self.fs.containers.is_empty() { 0o600 } else { 0o666 };
        let mut add =
            |body| self.fs.push(body, Mount::System, kind.inode_number(file), mode, LONG_AGO);
        match *kind {
            Kind::Socket(_) => Ok(add(Body::Socket)),
            Kind::Pipe(end) => {
                let new = add(Body::Fifo);
                let inode = *self.descriptors.pipes[end.pipe].inode.get_or_insert(new);
                self.descriptors.fifos.insert((here, inode), end.pipe);
                Ok(inode)
            }
            _ => unsupported(format!("a path to {} through /proc", self.anonymous_name(file)?)),
        }
    }

    /// Returns the text of a symbolic link. Fails with `EINVAL` if the inode is not one.
    pub(crate) fn read_link(&mut self, here: Id, inode: Ino) -> SysResult<Vec<u8>> {
        match &self.fs[inode].body {
            Body::Symlink(target) => Ok(target.clone()),
            &Body::ProcLink(link) => Ok(match self.proc_target(here, link)? {
                Ok(target) => self.fs.target_path(target),
                Err(file) => self.anonymous_name(file)?.into(),
            }),
            _ => fail(libc::EINVAL),
        }
    }

    /// Lists a directory with `.` and `..`, in an order that depends on the seed. Each entry has a
    /// position, which does not change when other entries come and go.
    pub(crate) fn list(&mut self, here: Id, directory: Ino) -> SysResult<Vec<(u64, Vec<u8>, Ino)>> {
        if directory == self.fs.descriptor_links {
            self.refresh_descriptor_links(here);
        }
        let mut listing = vec![
            (0, b".".to_vec(), directory),
            (1, b"..".to_vec(), self.visible_parent(directory)),
        ];
        let mut entries: BTreeMap<_, _> = self.fs.entries(directory)?.into_iter().collect();
        entries.extend(self.list_views(here, directory));
        let mounts = self.container().into_iter().flat_map(|container| &container.inner);
        let mounts = mounts.filter(|(slot, _)| slot.directory == directory);
        entries.extend(mounts.map(|(slot, inode)| (slot.name.clone(), *inode)));
        for (name, inode) in entries {
            listing.push((self.fs.listing_position(directory, &name), name, inode));
        }
        listing.sort_by_key(|(position, ..)| *position);
        Ok(listing)
    }
}

impl FileSystem {
    /// Returns whether an inode has no name.
    pub(crate) fn is_removed(&self, inode: Ino) -> bool {
        self[inode].names.is_empty() && !self.is_root(inode)
    }

    pub(super) fn is_root(&self, inode: Ino) -> bool {
        matches!(&self[inode].body, Body::Directory(directory) if directory.is_root)
    }

    /// Returns the link count of an inode.
    pub(crate) fn links(&self, inode: Ino) -> u32 {
        match &self[inode].body {
            _ if self.is_removed(inode) => 0,
            // As on Btrfs, 1 says that subdirectories are not counted.
            Body::Directory(_) if self[inode].mount == Mount::Overlay => 1,
            Body::Directory(directory)
                if directory.lower.is_some() || !directory.imported.is_empty() =>
            {
                1
            }
            Body::Directory(directory) => {
                2 + directory.entries.values().filter(|i| self[**i].is_directory()).count() as u32
            }
            _ => self[inode].names.len() as u32,
        }
    }

    pub(super) fn name(&self, inode: Ino) -> Option<&Slot> {
        self[inode].names.first().map(|(_, slot)| slot).or(self[inode].former_name.as_ref())
    }

    pub(super) fn parent(&self, directory: Ino) -> Ino {
        self.name(directory).map_or(ROOT, |slot| slot.directory)
    }

    /// Returns whether `directory` is `ancestor` or is below it.
    pub(super) fn is_within(&self, mut directory: Ino, ancestor: Ino) -> bool {
        while directory != ancestor && directory != ROOT {
            directory = self.parent(directory);
        }
        directory == ancestor
    }

    /// Returns an absolute path of an inode, or its last path if it has been unlinked.
    pub(crate) fn path(&self, inode: Ino) -> Vec<u8> {
        self.name(inode).map_or_else(|| b"/".to_vec(), |slot| self.slot_path(slot))
    }

    /// Returns the path that `/proc` shows for an open inode.
    fn target_path(&self, (inode, link): Target) -> Vec<u8> {
        let mut names = self[inode].names.iter();
        let current = names.find(|(id, _)| link.is_none_or(|link| link == *id));
        match (current, &self[inode].former_name) {
            (Some((_, slot)), _) => self.slot_path(slot),
            (None, Some(slot)) => [&self.slot_path(slot)[..], b" (deleted)"].concat(),
            (None, None) => self.path(inode),
        }
    }

    pub(super) fn slot_path(&self, slot: &Slot) -> Vec<u8> {
        [b"/", &self.path_below(slot, |directory| directory == ROOT)[..]].concat()
    }

    /// Returns the path of a name for the log: relative to its disk, or else absolute.
    pub(crate) fn describe_slot(&self, slot: &Slot) -> String {
        let directory = &self[slot.directory];
        if directory.volume != VolumeId::default() || directory.mount == Mount::Overlay {
            return String::from_utf8_lossy(&self.slot_path(slot)).into_owned();
        }
        let is_top = |directory| self[self.parent(directory)].mount != self[directory].mount;
        String::from_utf8_lossy(&self.path_below(slot, is_top)).into_owned()
    }

    /// Returns the path of an inode relative to its disk, for the log.
    pub(crate) fn describe(&self, inode: Ino) -> String {
        match self.name(inode) {
            Some(slot) if self[slot.directory].mount == self[inode].mount => {
                self.describe_slot(slot)
            }
            _ if self[inode].volume != VolumeId::default() => {
                String::from_utf8_lossy(&self.path(inode)).into_owned()
            }
            _ => "the data directory".to_owned(),
        }
    }

    fn path_below(&self, slot: &Slot, is_top: impl Fn(Ino) -> bool) -> Vec<u8> {
        let up = |slot: &&Slot| self.name(slot.directory).filter(|_| !is_top(slot.directory));
        let mut names: Vec<_> =
            std::iter::successors(Some(slot), up).map(|s| &s.name[..]).collect();
        names.reverse();
        names.join(&b'/')
    }
}
