//! File system metadata, stored in the rows of a transactional store.
//!
//! There are a few inodes, and those with the lowest numbers, including [`ROOT`], are directories.
//! Each row holds one number:
//!
//! - a directory *entry*: its inode, or [`NOTHING`];
//! - a directory's *attributes*: its parent, or [`GONE`];
//! - a file's attributes: its link count, which is 0 once it is deleted.

use super::{Key, Op};

/// The number of directory inodes. They have the lowest inode numbers.
pub const DIRECTORIES: u8 = 4;
/// The total number of inodes.
pub const INODES: u8 = 7;
/// The maximum number of entries in a directory.
pub const NAMES: u8 = 3;
/// The number of rows that hold directory entries. They have the lowest keys.
pub const ENTRIES: u8 = DIRECTORIES * NAMES;
/// The total number of rows.
pub const ROWS: u8 = ENTRIES + INODES;

/// The root directory.
pub const ROOT: i64 = 0;
/// The value of an unused entry.
pub const NOTHING: i64 = 0;
/// The parent of a directory that does not exist.
pub const GONE: i64 = -1;

/// The initial entries, as (directory, name, inode).
pub const FIRST: [(i64, u8, i64); 5] = [(0, 0, 1), (0, 1, 2), (1, 0, 3), (1, 1, 4), (2, 0, 5)];

/// Whether an inode is a directory.
pub fn is_directory(inode: i64) -> bool {
    inode < DIRECTORIES.into()
}

/// Returns the key of the entry `name` in `directory`.
pub fn entry(directory: i64, name: u8) -> Key {
    Key(directory as u8 * NAMES + name)
}

/// Returns the directory that contains `entry`.
pub fn directory(entry: Key) -> i64 {
    (entry.0 / NAMES).into()
}

/// Returns the key of an inode's attributes row.
pub fn attributes(inode: i64) -> Key {
    Key(ENTRIES + inode as u8)
}

/// Returns the number stored in `row`, whose content is `list`. An empty list means that the row
/// still has its initial value.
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

/// Formats a directory entry for display, such as `i0/a` for the name `a` in directory 0.
pub(super) fn path(entry: Key) -> String {
    format!("i{}/{}", directory(entry), char::from(b'a' + entry.0 % NAMES))
}

/// Returns a transaction that reads every entry of these directories, like an atomic `readdir`.
pub fn read_directories(directories: impl IntoIterator<Item = u8>) -> Op {
    let names = |directory: u8| (0..NAMES).map(move |name| entry(directory.into(), name));
    Op::reads(directories.into_iter().flat_map(names))
}
