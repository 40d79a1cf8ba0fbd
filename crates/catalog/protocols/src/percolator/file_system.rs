//! File system calls as transactions.
//!
//! Each call reads everything that it relies on, such as a directory existing or being empty. It
//! does not write all of those rows, so it is correct only under serializable isolation.

use super::super::transactions::Key;
use super::super::transactions::file_system::{
    DIRECTORIES, GONE, NAMES, NOTHING, ROOT, attributes, directory, entry, is_directory, number,
};
use super::rows::{Rows, Stop};

fn get(rows: &mut Rows<'_>, row: Key) -> Result<i64, Stop> {
    rows.get(row).map(|list| number(row, &list))
}

fn set(rows: &mut Rows<'_>, row: Key, number: i64) -> Result<(), Stop> {
    rows.set(row, vec![number])
}

/// Whether an inode is in use.
fn is_there(rows: &mut Rows<'_>, inode: i64) -> Result<bool, Stop> {
    let number = get(rows, attributes(inode))?;
    Ok(if is_directory(inode) { number != GONE } else { number > 0 })
}

/// Checks that the directory of `entry` exists.
fn has_place(rows: &mut Rows<'_>, entry: Key) -> Result<(), Stop> {
    match is_there(rows, directory(entry))? {
        true => Ok(()),
        false => Err(Stop::Refused("no such directory")),
    }
}

/// Binds an unused name to an inode.
fn name(rows: &mut Rows<'_>, entry: Key, inode: i64) -> Result<(), Stop> {
    has_place(rows, entry)?;
    if get(rows, entry)? != NOTHING {
        return Err(Stop::Refused("the name is taken"));
    }
    set(rows, entry, inode)
}

pub(super) fn make(rows: &mut Rows<'_>, entry: Key, inode: i64) -> Result<(), Stop> {
    if is_there(rows, inode)? {
        return Err(Stop::Refused("the inode is in use"));
    }
    name(rows, entry, inode)?;
    set(rows, attributes(inode), if is_directory(inode) { directory(entry) } else { 1 })
}

pub(super) fn link(rows: &mut Rows<'_>, entry: Key, inode: i64) -> Result<(), Stop> {
    let links = get(rows, attributes(inode))?;
    if is_directory(inode) || links == 0 {
        return Err(Stop::Refused("no such file"));
    }
    name(rows, entry, inode)?;
    set(rows, attributes(inode), links + 1)
}

/// Returns the inode that `entry` names.
fn named(rows: &mut Rows<'_>, entry: Key) -> Result<i64, Stop> {
    match get(rows, entry)? {
        NOTHING => Err(Stop::Refused("no such name")),
        inode => Ok(inode),
    }
}

/// Decrements a file's link count, or removes an empty directory.
fn lose(rows: &mut Rows<'_>, inode: i64) -> Result<(), Stop> {
    if !is_directory(inode) {
        let links = get(rows, attributes(inode))?;
        return set(rows, attributes(inode), links - 1);
    }
    for name in 0..NAMES {
        if get(rows, entry(inode, name))? != NOTHING {
            return Err(Stop::Refused("the directory is not empty"));
        }
    }
    set(rows, attributes(inode), GONE)
}

pub(super) fn unlink(rows: &mut Rows<'_>, entry: Key) -> Result<(), Stop> {
    let inode = named(rows, entry)?;
    lose(rows, inode)?;
    set(rows, entry, NOTHING)
}

pub(super) fn rename(rows: &mut Rows<'_>, from: Key, to: Key) -> Result<(), Stop> {
    let (inode, replaced) = (named(rows, from)?, get(rows, to)?);
    if inode == replaced {
        return Ok(()); // two names of one file: POSIX leaves both
    }
    if is_directory(inode) {
        stays_outside(rows, inode, directory(to))?;
        set(rows, attributes(inode), directory(to))?;
    } else {
        has_place(rows, to)?;
    }
    if replaced != NOTHING {
        if is_directory(inode) != is_directory(replaced) {
            return Err(Stop::Refused("one is a directory, and the other is not"));
        }
        lose(rows, replaced)?;
    }
    set(rows, from, NOTHING)?;
    set(rows, to, inode)
}

/// Checks that the directory `moved` would not end up inside itself, by walking from its new
/// parent, `directory`, up to the root.
fn stays_outside(rows: &mut Rows<'_>, moved: i64, mut directory: i64) -> Result<(), Stop> {
    for _ in 0..DIRECTORIES {
        match directory {
            ROOT => break,
            GONE => return Err(Stop::Refused("no such directory")),
            _ if directory == moved => return Err(Stop::Refused("it would be below itself")),
            _ => directory = get(rows, attributes(directory))?,
        }
    }
    Ok(())
}
