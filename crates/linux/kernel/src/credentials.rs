//! The users, groups and capabilities of a process, as in `credentials(7)` and `capabilities(7)`.

use crate::errno::{Errno, fail};
use crate::id::ContainerId;

/// The user and the group of every process outside a container.
pub(crate) const USER: u32 = 1000;
/// The argument that leaves an id unchanged.
pub(crate) const UNCHANGED: u32 = u32::MAX;

pub(crate) const CAP_CHOWN: u64 = 1 << 0;
const CAP_DAC_OVERRIDE: u64 = 1 << 1;
pub(crate) const CAP_FOWNER: u64 = 1 << 3;
pub(crate) const CAP_FSETID: u64 = 1 << 4;
pub(crate) const CAP_KILL: u64 = 1 << 5;
pub(crate) const CAP_SETGID: u64 = 1 << 6;
pub(crate) const CAP_SETUID: u64 = 1 << 7;
pub(crate) const CAP_SETPCAP: u64 = 1 << 8;
pub(crate) const CAP_SYS_CHROOT: u64 = 1 << 18;
pub(crate) const CAP_MKNOD: u64 = 1 << 27;

/// The number of capabilities in Linux 6.1.
pub(crate) const CAPABILITIES: usize = 41;
/// The capabilities that Docker grants by default.
const DOCKER_DEFAULTS: u64 = 0xa804_25fb;
/// The capabilities that follow the user id for file access.
const FILE_CAPABILITIES: u64 = CAP_CHOWN | CAP_DAC_OVERRIDE | CAP_FOWNER | CAP_FSETID | CAP_MKNOD;

/// The user and the group that own a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Ownership {
    /// The user id.
    pub user: u32,
    /// The group id.
    pub group: u32,
}

impl Ownership {
    /// The owner of the host's files.
    pub(crate) const HOST: Self = Self { user: USER, group: USER };
}

/// A process's user ids or group ids.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Ids {
    pub(crate) real: u32,
    pub(crate) effective: u32,
    pub(crate) saved: u32,
    /// The id for file access.
    pub(crate) file: u32,
}

impl Ids {
    const fn all(id: u32) -> Self {
        Self { real: id, effective: id, saved: id, file: id }
    }

    pub(crate) fn contains(self, id: u32) -> bool {
        [self.real, self.effective, self.saved].contains(&id)
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Credentials {
    pub(crate) container: Option<ContainerId>,
    pub(crate) user: Ids,
    pub(crate) group: Ids,
    /// The supplementary groups, sorted.
    pub(crate) groups: Vec<u32>,
    pub(crate) effective: u64,
    pub(crate) permitted: u64,
    pub(crate) inheritable: u64,
    pub(crate) ambient: u64,
    pub(crate) bounding: u64,
}

/// The credentials of every process outside a container. They have no privilege, so no call can
/// change them.
pub(crate) static UNPRIVILEGED: Credentials = Credentials {
    container: None,
    user: Ids::all(USER),
    group: Ids::all(USER),
    groups: Vec::new(),
    effective: 0,
    permitted: 0,
    inheritable: 0,
    ambient: 0,
    bounding: (1 << CAPABILITIES) - 1,
};

impl Credentials {
    /// Returns the credentials with which a container's runtime executes a program.
    pub(crate) fn of_container(container: ContainerId, owner: Ownership, groups: &[u32]) -> Self {
        let granted = if owner.user == 0 { DOCKER_DEFAULTS } else { 0 };
        let mut groups = groups.to_vec();
        groups.sort_unstable();
        Self {
            container: Some(container),
            user: Ids::all(owner.user),
            group: Ids::all(owner.group),
            groups,
            effective: granted,
            permitted: granted,
            bounding: DOCKER_DEFAULTS,
            ..UNPRIVILEGED
        }
    }

    pub(crate) fn has(&self, capability: u64) -> bool {
        self.effective & capability != 0
    }

    pub(crate) fn is_member(&self, group: u32) -> bool {
        self.group.file == group || self.groups.contains(&group)
    }

    /// Returns whether they may do what only a file's owner may. Outside a container, the one user
    /// owns every file.
    pub(crate) fn owns(&self, owner: Ownership) -> bool {
        self.container.is_none() || self.user.file == owner.user || self.has(CAP_FOWNER)
    }

    /// Checks a combination of `R_OK`, `W_OK` and `X_OK`. `mode` includes the file's type.
    pub(crate) fn permit(&self, owner: Ownership, mode: u32, access: i32) -> Result<(), Errno> {
        let granted = match self.container {
            Some(_) if self.user.file != owner.user && self.is_member(owner.group) => mode >> 3,
            Some(_) if self.user.file != owner.user => mode,
            _ => mode >> 6,
        };
        // Even root can execute only a file that somebody may execute.
        let can_override =
            access & libc::X_OK == 0 || mode & 0o111 != 0 || mode & libc::S_IFMT == libc::S_IFDIR;
        match access as u32 & !granted == 0 || can_override && self.has(CAP_DAC_OVERRIDE) {
            true => Ok(()),
            false => fail(libc::EACCES),
        }
    }

    /// Returns the credentials by which `access` judges.
    pub(crate) fn of_real_user(&self) -> Self {
        let mut real = self.clone();
        (real.user.file, real.group.file) = (self.user.real, self.group.real);
        real.effective = if self.user.real == 0 { self.permitted } else { 0 };
        real
    }

    pub(crate) fn may_signal(&self, target: &Self) -> bool {
        let is_own = |id| [target.user.real, target.user.saved].contains(&id);
        is_own(self.user.real) || is_own(self.user.effective) || self.has(CAP_KILL)
    }

    /// Changes the user ids, and adjusts the capabilities to them.
    pub(crate) fn set_user(&mut self, new: Ids, keeps_capabilities: bool) {
        let old = std::mem::replace(&mut self.user, new);
        if old.contains(0) && !new.contains(0) {
            self.ambient = 0;
            if !keeps_capabilities {
                (self.permitted, self.effective) = (0, 0);
            }
        }
        let (affected, was_root, is_root) = match old.effective == new.effective {
            true => (FILE_CAPABILITIES, old.file == 0, new.file == 0),
            false => (u64::MAX, old.effective == 0, new.effective == 0),
        };
        if was_root != is_root {
            self.effective &= !affected;
            self.effective |= if is_root { self.permitted & affected } else { 0 };
        }
    }

    /// Returns the credentials after the execution of a file. Files have no capabilities.
    pub(crate) fn after_exec(&self, owner: Ownership, mode: u32, is_confined: bool) -> Self {
        const SETS_GROUP: u32 = libc::S_ISGID | libc::S_IXGRP;
        let mut new = self.clone();
        let mode = if is_confined || self.container.is_none() { 0 } else { mode };
        let user = if mode & libc::S_ISUID != 0 { owner.user } else { self.user.effective };
        let group =
            if mode & SETS_GROUP == SETS_GROUP { owner.group } else { self.group.effective };
        new.user = Ids { real: self.user.real, ..Ids::all(user) };
        new.group = Ids { real: self.group.real, ..Ids::all(group) };
        if new.is_set_id() {
            new.ambient = 0;
        }
        let of_root = if new.user.contains(0) { self.bounding | self.inheritable } else { 0 };
        new.permitted = of_root & if is_confined { self.permitted } else { u64::MAX } | new.ambient;
        new.effective = if user == 0 { new.permitted } else { new.ambient };
        new
    }

    /// Returns whether the effective ids differ from the real ones.
    pub(crate) fn is_set_id(&self) -> bool {
        self.user.real != self.user.effective || self.group.real != self.group.effective
    }
}
