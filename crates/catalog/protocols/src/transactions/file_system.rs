//! The metadata of a file system, in rows of a store of transactions.
//!
//! There are a few inodes, of which the first are directories, [`ROOT`] among them, and a few
//! names. Each row has one number:
//!
//! - an *entry*, which is a name in a directory: the inode that has it, or [`NOTHING`];
//! - the *attributes* of a directory: the one that it is in, or [`GONE`];
//! - the attributes of a file: how many names it has; without any it is gone.

use super::{Key, Op};

/// How many inodes are directories: those with the smallest numbers.
pub const DIRECTORIES: u8 = 4;
/// How many inodes there are.
pub const INODES: u8 = 7;
/// How many names a directory may have in it.
pub const NAMES: u8 = 3;
/// How many rows are entries: those with the smallest numbers.
pub const ENTRIES: u8 = DIRECTORIES * NAMES;
/// How many rows there are.
pub const ROWS: u8 = ENTRIES + INODES;

/// The directory that is in no other one.
pub const ROOT: i64 = 0;
/// An entry that leads nowhere.
pub const NOTHING: i64 = 0;
/// Where a directory is that is not there.
pub const GONE: i64 = -1;

/// What has a name in the beginning: a directory, a name, an inode.
pub const FIRST: [(i64, u8, i64); 5] = [(0, 0, 1), (0, 1, 2), (1, 0, 3), (1, 1, 4), (2, 0, 5)];

/// Whether an inode is a directory.
pub fn is_directory(inode: i64) -> bool {
    inode < DIRECTORIES.into()
}

/// The row of a name in a directory.
pub fn entry(directory: i64, name: u8) -> Key {
    Key(directory as u8 * NAMES + name)
}

/// The directory that an entry is in.
pub fn directory(entry: Key) -> i64 {
    (entry.0 / NAMES).into()
}

/// The row of an inode's attributes.
pub fn attributes(inode: i64) -> Key {
    Key(ENTRIES + inode as u8)
}

/// The number in a row, if this is what the row has.
pub fn number(row: Key, list: &[i64]) -> i64 {
    let first = || {
        if row.0 < ENTRIES {
            let entry = FIRST.iter().find(|(directory, name, _)| entry(*directory, *name) == row);
            return entry.map_or(NOTHING, |(.., inode)| *inode);
        }
        let inode = i64::from(row.0 - ENTRIES);
        let mut entries = FIRST.iter().filter(|(.., named)| *named == inode);
        match entries.next() {
            _ if inode == ROOT => ROOT,
            Some((directory, ..)) if is_directory(inode) => *directory,
            None if is_directory(inode) => GONE,
            first => (first.iter().count() + entries.count()) as i64,
        }
    };
    list.last().copied().unwrap_or_else(first)
}

/// An entry as people write it.
pub(super) fn path(entry: Key) -> String {
    format!("i{}/{}", directory(entry), char::from(b'a' + entry.0 % NAMES))
}

/// Reads every name in these directories: `readdir`, in one transaction.
pub fn read_directories(directories: impl IntoIterator<Item = u8>) -> Op {
    let names = |directory: u8| (0..NAMES).map(move |name| entry(directory.into(), name));
    Op::reads(directories.into_iter().flat_map(names))
}
