//! File system metadata. After every transaction the tree must be well formed and have exactly the
//! requested change, and every read must see one such state.
//!
//! The checks know only which names a call adds and removes, not which rows it reads.

use super::moments::{Asked, Moment, Rules};
use checkers::Judged;
use history::Outcome;
use node::Rng;
use protocols::transactions::file_system::{
    DIRECTORIES, ENTRIES, FIRST, GONE, INODES, NOTHING, ROOT, ROWS, attributes, directory, entry,
    is_directory, number, read_directories,
};
use protocols::transactions::{Action, Key, Lists, Op, Step};

/// Draws an operation, mostly renames of initially existing names.
pub(super) fn op(rng: &mut Rng) -> Op {
    let mut below = |end: u8| rng.below(end.into()) as u8;
    let any = Key(below(ENTRIES));
    let key = match below(2) {
        0 => any,
        _ => {
            let (directory, name, _) = FIRST[usize::from(below(FIRST.len() as u8))];
            entry(directory, name)
        }
    };
    let action = match below(10) {
        0 => return read_directories([below(DIRECTORIES)]),
        1 => return read_directories(0..DIRECTORIES),
        2 => Action::Make(1 + below(INODES - 1)),
        3 => Action::Link(DIRECTORIES + below(INODES - DIRECTORIES)),
        4 | 5 => Action::Unlink,
        _ => Action::Rename(any),
    };
    Op { steps: vec![Step { key, action }] }
}

/// Returns whether `op` is valid for this workload, either as drawn or after shrinking.
pub(super) fn has(op: &Op) -> bool {
    let inodes = 1..INODES;
    op.steps.iter().all(|step| step.key.0 < ENTRIES)
        && match op.steps[..] {
            [Step { action: Action::Make(inode), .. }] => inodes.contains(&inode),
            [Step { action: Action::Link(inode), .. }] => {
                inodes.contains(&inode) && !is_directory(inode.into())
            }
            [Step { action: Action::Rename(to), .. }] => to.0 < ENTRIES,
            [Step { action: Action::Unlink, .. }] => true,
            _ => op.only_reads(),
        }
}

/// The value of each row: an entry's inode, a directory's parent, or a file's link count.
type Rows = [i64; ROWS as usize];

fn numbers(lists: &Lists) -> Rows {
    let list = |row| lists.get(&row).map_or(&[][..], Vec::as_slice);
    std::array::from_fn(|row| number(Key(row as u8), list(Key(row as u8))))
}

fn at(rows: &Rows, row: Key) -> i64 {
    rows[usize::from(row.0)]
}

/// The invariants of the file system.
pub(super) struct FileSystem;

impl Rules for FileSystem {
    const CHECKER: &'static str = "file system";

    fn change(before: &Lists, after: &Lists, asked: &Asked<'_>) -> Judged {
        let (before, after) = (numbers(before), numbers(after));
        is_tree(&after, asked.call)?;
        is_asked(&before, &after, asked)
    }

    fn unseen(read: &Asked<'_>, possible: &[Moment<'_>]) -> Judged {
        let keys = || read.op.steps.iter().map(|step| step.key);
        let reads = match read.outcome {
            Outcome::Ok(ret) => &ret.reads[..],
            _ => &[],
        };
        let seen: Vec<i64> = keys().zip(reads).map(|(key, list)| number(key, list)).collect();
        let is_there = |moment: &Moment<'_>, inode: i64| {
            let rows = numbers(&moment.rows);
            keys().any(|key| at(&rows, key) == inode)
        };
        let always = |inode: i64| possible.iter().all(|moment| is_there(moment, inode));
        let call = read.call;
        match (1..i64::from(INODES)).find(|inode| always(*inode) && !seen.contains(inode)) {
            Some(inode) => {
                let message =
                    format!("call {call} missed i{inode}, which existed throughout the call");
                Self::broken("missed", message)
            }
            None => Self::no_snapshot(read),
        }
    }
}

/// Checks that every directory has one parent and is reachable from the root, that link counts are
/// correct, and that every name is in an existing directory.
fn is_tree(rows: &Rows, call: u32) -> Judged {
    let mut names = [0; INODES as usize];
    for row in (0..ENTRIES).map(Key) {
        let (inode, parent) = (at(rows, row), directory(row));
        if inode == NOTHING {
            continue;
        }
        names[inode as usize] += 1;
        if at(rows, attributes(parent)) == GONE {
            let message =
                format!("after call {call}, i{inode} is in the deleted directory i{parent}");
            return FileSystem::broken("orphan", message);
        }
    }
    for inode in 1..i64::from(INODES) {
        let (names, says) = (names[inode as usize], at(rows, attributes(inode)));
        let expected = if is_directory(inode) { i64::from(says != GONE) } else { says };
        if names != expected {
            let class = match names {
                0 => "orphan",
                _ if is_directory(inode) => "two parents",
                _ => "link count",
            };
            let message = format!("after call {call} i{inode} has {names} names, not {expected}");
            return FileSystem::broken(class, message);
        }
        if is_directory(inode) && says != GONE && !is_below_root(rows, inode) {
            return FileSystem::broken(
                "cycle",
                format!("after call {call}, i{inode} is not reachable from the root"),
            );
        }
    }
    Ok(())
}

fn is_below_root(rows: &Rows, mut inode: i64) -> bool {
    for _ in 0..DIRECTORIES {
        if inode == ROOT {
            return true;
        }
        let mut above = (0..ENTRIES).map(Key).filter(|row| at(rows, *row) == inode);
        inode = above.next().map_or(GONE, directory);
    }
    false
}

/// Checks that exactly the requested names have changed.
fn is_asked(before: &Rows, after: &Rows, asked: &Asked<'_>) -> Judged {
    let mut expected = *before;
    let mut name = |row: Key, inode: i64| expected[usize::from(row.0)] = inode;
    for Step { key, action } in &asked.op.steps {
        match *action {
            Action::Make(inode) | Action::Link(inode) => name(*key, inode.into()),
            Action::Unlink => name(*key, NOTHING),
            Action::Rename(to) if at(before, *key) != at(before, to) => {
                name(to, at(before, *key));
                name(*key, NOTHING);
            }
            _ => {}
        }
    }
    match (0..ENTRIES).map(Key).find(|row| at(after, *row) != at(&expected, *row)) {
        None => Ok(()),
        Some(row) => {
            let (call, inode, expected) = (asked.call, at(after, row), at(&expected, row));
            let message = format!("call {call} leaves i{inode} in {row:?}, not i{expected}");
            FileSystem::broken("another change", message)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tree_is_told_from_what_is_none() {
        let first = numbers(&Lists::new());
        let judged = |changes: &[(Key, i64)]| {
            let mut rows = first;
            changes.iter().for_each(|(row, number)| rows[usize::from(row.0)] = *number);
            is_tree(&rows, 7).err().map(|anomaly| anomaly.class)
        };
        let (root, first) = (|name| entry(ROOT, name), |name| entry(1, name));
        assert_eq!(judged(&[]), None);
        assert_eq!(judged(&[(first(1), NOTHING), (root(2), 4)]), None);
        let broken = [
            ("orphan", vec![(first(1), NOTHING)]),
            ("orphan", vec![(attributes(3), GONE), (first(0), NOTHING), (entry(3, 0), 6)]),
            ("two parents", vec![(root(2), 3)]),
            ("link count", vec![(root(2), 4)]),
            (
                "cycle",
                vec![(root(0), NOTHING), (root(1), NOTHING), (first(2), 2), (entry(2, 1), 1)],
            ),
        ];
        for (class, changes) in broken {
            assert_eq!(judged(&changes).as_deref(), Some(class), "{changes:?}");
        }
    }
}
