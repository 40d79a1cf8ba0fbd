//! Types that describe system call faults and lost writes. They are used in cases that test real
//! services and storage engines.

use super::place::EffectPattern;
use node::EffectKind;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A kind of system call at which a fault can be placed. All but `Send` are calls on a disk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Syscall {
    /// Opens an existing file or directory.
    Open,
    /// Reads from a file.
    Read,
    /// Changes a file's contents or length.
    Write,
    /// Syncs a file, a directory or a disk.
    Sync,
    /// Creates a file, a directory or a link.
    Create,
    /// Renames a file or directory.
    Rename,
    /// Removes a file or directory.
    Unlink,
    /// Sends on a TCP or UDP socket.
    Send,
}

impl Syscall {
    /// The calls that have side effects. The pattern `any` matches these.
    pub const EFFECTS: [Self; 6] =
        [Self::Write, Self::Sync, Self::Create, Self::Rename, Self::Unlink, Self::Send];

    /// Returns the errors that can be injected into this call.
    pub fn errors(self) -> &'static [IoError] {
        use IoError::*;
        match self {
            Self::Send => &[],
            Self::Open | Self::Unlink => &[Eio, LastingEio],
            Self::Read => &[Eio, LastingEio, Short],
            Self::Write => &[Eio, LastingEio, Enospc, LastingEnospc, Short],
            Self::Sync | Self::Create | Self::Rename => &[Eio, LastingEio, Enospc, LastingEnospc],
        }
    }

    /// Returns the pattern that places a fault at this call, such as `Persist(rename)`.
    pub fn pattern(self) -> EffectPattern {
        let kind = match self {
            Self::Sync => EffectKind::Force,
            Self::Send => EffectKind::Send,
            _ => EffectKind::Persist,
        };
        EffectPattern { kind: Some(kind), variant: Some(self.to_string()) }
    }

    /// Returns the calls that a pattern matches.
    pub fn matching(pattern: &EffectPattern) -> Vec<Self> {
        let matches = |call: &Self| {
            let EffectPattern { kind, variant } = call.pattern();
            (pattern.kind.is_none() || pattern.kind == kind)
                && (pattern.variant.is_none() || pattern.variant == variant)
        };
        Self::EFFECTS.into_iter().filter(matches).collect()
    }
}

impl fmt::Display for Syscall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// An error that is injected into a call on a disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IoError {
    /// This call fails with `EIO`.
    Eio,
    /// This call and all later ones fail with `EIO`, until the disk is repaired.
    LastingEio,
    /// This call fails with `ENOSPC`.
    Enospc,
    /// This call and all later writes fail with `ENOSPC`, until the disk is repaired.
    LastingEnospc,
    /// The call transfers only part of its data. A read returns half of its bytes, and a write that
    /// crosses a page boundary stops at a page boundary.
    Short,
}

impl fmt::Display for IoError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Eio => "fails with EIO",
            Self::LastingEio => "fails with EIO, as do later calls",
            Self::Enospc => "fails with ENOSPC",
            Self::LastingEnospc => "fails with ENOSPC, as do later writes",
            Self::Short => "is short",
        })
    }
}

/// The states in which a power loss or a failed sync can leave a simulated disk.
///
/// Every model includes the behavior that is only documented, such as torn writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DiskModel {
    /// Everything that was observed on ext4, XFS or Btrfs.
    #[default]
    Default,
    /// Leaves out what only XFS or Btrfs did.
    Ext4,
    /// Leaves out what only ext4 or Btrfs did.
    Xfs,
    /// Leaves out what only ext4 or XFS did.
    Btrfs,
    /// Adds to the default that directory operations reach the disk in any order.
    Posix,
}

impl fmt::Display for DiskModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Default => "default",
            Self::Ext4 => "ext4",
            Self::Xfs => "XFS",
            Self::Btrfs => "Btrfs",
            Self::Posix => "POSIX",
        })
    }
}

/// An unsynced write that a power loss discards, along with the writes that depend on it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lost {
    /// The write's position among the disk's unsynced writes, from 0. A write counts once for each
    /// page that it touches, and first once more if it extends its file. In a case that names no
    /// [`DiskModel`] and does not set `posix`, an append counts only once.
    pub write: u32,
    /// How many of its leading sectors survive.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub sectors: u32,
}

fn is_zero(n: &u32) -> bool {
    *n == 0
}
