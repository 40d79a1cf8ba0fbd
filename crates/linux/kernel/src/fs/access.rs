//! Checks the calling process's permissions on files.

use super::{Body, Mount, VolumeId};
use crate::credentials::{Credentials, Ownership};
use crate::errno::{Errno, fail};
use crate::id::Ino;
use crate::state::Kernel;

impl Kernel {
    /// Checks a combination of `R_OK`, `W_OK` and `X_OK`.
    pub(crate) fn permit(&self, inode: Ino, access: i32) -> Result<(), Errno> {
        self.permit_as(self.credentials(), inode, access)
    }

    pub(crate) fn permit_as(&self, who: &Credentials, id: Ino, access: i32) -> Result<(), Errno> {
        let inode = &self.fs[id];
        if access & libc::W_OK != 0 && matches!(inode.body, Body::File(_) | Body::Directory(_)) {
            self.check_writable(id)?;
        }
        who.permit(inode.owner, inode.format() | inode.mode, access)
    }

    /// Fails with `EROFS` if the caller's container has an inode in a read-only mount.
    pub(crate) fn check_writable(&self, inode: Ino) -> Result<(), Errno> {
        let Some(container) = self.container() else { return Ok(()) };
        let inode = &self.fs[inode];
        // All machines share these, so that not even root may change them.
        let is_fixed = (inode.mount, inode.volume) == (Mount::System, VolumeId::default())
            && inode.mode & 0o222 == 0;
        match is_fixed || container.read_only.contains(&inode.volume) {
            true => fail(libc::EROFS),
            false => Ok(()),
        }
    }

    /// Checks that the caller may change an inode's metadata.
    pub(crate) fn check_owner(&self, inode: Ino) -> Result<(), Errno> {
        self.check_writable(inode)?;
        if self.credentials().owns(self.fs[inode].owner) { Ok(()) } else { fail(libc::EPERM) }
    }

    /// Checks that the sticky bit of a directory lets the caller remove an inode from it.
    pub(super) fn check_sticky(&self, directory: Ino, inode: Ino) -> Result<(), Errno> {
        let owns = |inode: Ino| self.credentials().owns(self.fs[inode].owner);
        match self.fs[directory].mode & libc::S_ISVTX == 0 || owns(directory) || owns(inode) {
            true => Ok(()),
            false => fail(libc::EPERM),
        }
    }

    /// Gives a new inode its owner, and the group of its directory if that has the setgid bit.
    pub(super) fn claim(&mut self, inode: Ino, directory: Option<Ino>) {
        let Credentials { user, group, container, .. } = *self.credentials();
        let shared = directory.filter(|parent| self.fs[*parent].mode & libc::S_ISGID != 0);
        let shared =
            shared.filter(|_| container.is_some()).map(|parent| self.fs[parent].owner.group);
        let inode = &mut self.fs[inode];
        inode.owner = Ownership { user: user.file, group: shared.unwrap_or(group.file) };
        if shared.is_some() && inode.is_directory() {
            inode.mode |= libc::S_ISGID;
        }
    }
}
