//! Simulated disks. A node's files are real files, so every file operation works. This module
//! tracks what was synced and what was written since.
//!
//! A power loss puts the folder into a state that the disk could be in: everything that was synced,
//! and some of what came later. A system writes each page of a file when it likes, so any of the
//! pages that were written over may be there. What makes a file longer or shorter comes in order,
//! and so do changes to names: the first few are there. A sync of a file keeps its name too, as
//! file systems do; a name that it was given by renaming is only sure after a sync of the folder,
//! or of the file under its new name.

mod names;

pub(crate) use names::Entry;
use names::Names;
use node::Dice;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// What a power loss does to what was not synced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Loss {
    /// Some of it is there, down to a part of a write.
    Part,
    /// Nothing is left of them.
    Everything,
}

/// The disk of a machine.
pub(crate) struct Disk {
    root: PathBuf,
    /// Writes find no room.
    pub(crate) full: bool,
    /// The next sync fails.
    pub(crate) fails: bool,
    /// One has failed.
    pub(crate) failed: bool,
    /// A call of this life's has failed, for the disk was full or broken.
    pub(crate) refused: bool,
    /// How much longer a sync takes, in nanoseconds.
    pub(crate) slower: u64,
    files: Vec<File>,
    names: Names,
    /// Folders that other lives have had.
    left: u32,
}

#[derive(Default)]
struct File {
    synced: Vec<u8>,
    /// What was written since.
    writes: Vec<Write>,
    /// What a failed sync should have kept. It comes with the next write to its page.
    forgotten: Vec<Write>,
    /// It was also changed in a way that is not seen: the next sync reads it.
    unseen: bool,
}

/// Something that is done to a file.
pub(crate) enum Write {
    /// These bytes stand there.
    At(u64, Vec<u8>),
    /// It is so long.
    Length(u64),
}

/// What a system writes to a disk at once, in bytes.
const PAGE: u64 = 4096;

impl Write {
    /// The pages that it changes: from the first to the last.
    fn pages(&self) -> (u64, u64) {
        match self {
            Self::At(at, bytes) => (at / PAGE, (at + bytes.len().max(1) as u64 - 1) / PAGE),
            Self::Length(length) => (length / PAGE, u64::MAX),
        }
    }

    fn apply(&self, file: &mut Vec<u8>) {
        match self {
            Self::At(at, bytes) => {
                let (start, end) = (*at as usize, *at as usize + bytes.len());
                if file.len() < end {
                    file.resize(end, 0);
                }
                file[start..end].copy_from_slice(bytes);
            }
            Self::Length(length) => file.resize(*length as usize, 0),
        }
    }

    /// Perhaps a part of it is there.
    fn tear(self, keep: &mut impl FnMut(usize) -> usize, file: &mut Vec<u8>) {
        let Self::At(at, mut bytes) = self else { return };
        let torn = keep(1) == 1;
        bytes.truncate(if torn { keep(bytes.len()) } else { 0 });
        // Nothing, written past the end, would make a file longer.
        if !bytes.is_empty() {
            Self::At(at, bytes).apply(file);
        }
    }
}

/// What a write does, as far as a disk is concerned.
enum Step {
    /// A page that the file has is written over, from that place on.
    Page(u64, Vec<u8>),
    /// The file grows or shrinks, or its last page does.
    Length(Write),
}

impl File {
    /// What was written since the last sync, in steps that a disk makes one by one.
    fn steps(&mut self) -> Vec<Step> {
        let mut length = self.synced.len() as u64;
        let mut steps = Vec::new();
        for write in self.writes.drain(..) {
            let (mut at, mut bytes) = match write {
                Write::At(at, bytes) => (at, bytes),
                Write::Length(new) => {
                    length = new;
                    steps.push(Step::Length(write));
                    continue;
                }
            };
            let end = at + bytes.len() as u64;
            while at < end.min(length / PAGE * PAGE) {
                let next = (at / PAGE + 1) * PAGE;
                let rest = bytes.split_off(bytes.len().min((next - at) as usize));
                steps.push(Step::Page(at, bytes));
                (at, bytes) = (next, rest);
            }
            if !bytes.is_empty() {
                steps.push(Step::Length(Write::At(at, bytes)));
            }
            length = length.max(end);
        }
        steps
    }

    /// The power goes: says how many steps are lost. `keep` draws how many of so many are not.
    fn lose(&mut self, keep: &mut impl FnMut(usize) -> usize) -> usize {
        let steps = self.steps();
        let all = steps.iter().filter(|step| matches!(step, Step::Length(_))).count();
        let (mut lengths, mut lost) = (keep(all), 0);
        let mut torn = false;
        // Pages that stay as they are: what was written to them later is lost as well.
        let mut old = BTreeSet::new();
        for step in steps {
            match step {
                Step::Length(write) if lengths > 0 => {
                    lengths -= 1;
                    write.apply(&mut self.synced);
                }
                Step::Length(write) => {
                    lost += 1;
                    if !std::mem::replace(&mut torn, true) {
                        write.tear(keep, &mut self.synced);
                    }
                }
                Step::Page(at, mut bytes) => {
                    // It may stand where the file was going to grow, and has not.
                    bytes.truncate((self.synced.len() as u64).saturating_sub(at) as usize);
                    let gone = bytes.is_empty() || old.contains(&(at / PAGE));
                    let write = Write::At(at, bytes);
                    if gone {
                        lost += 1;
                    } else if keep(1) == 1 {
                        write.apply(&mut self.synced);
                    } else {
                        lost += 1;
                        old.insert(at / PAGE);
                        write.tear(keep, &mut self.synced);
                    }
                }
            }
        }
        lost
    }
}

impl Disk {
    /// What is in the folder so far has always been there.
    pub(crate) fn new(root: &Path) -> Self {
        let root = root.canonicalize().unwrap_or_else(|_| root.to_owned());
        let mut disk = Self {
            root,
            full: false,
            fails: false,
            failed: false,
            refused: false,
            slower: 0,
            files: Vec::new(),
            names: Names::default(),
            left: 0,
        };
        disk.find(&PathBuf::new());
        disk.names.keep(usize::MAX);
        disk
    }

    fn find(&mut self, folder: &Path) {
        let Ok(entries) = fs::read_dir(self.root.join(folder)) else { return };
        let mut names: Vec<_> = entries.flatten().map(|entry| entry.file_name()).collect();
        names.sort();
        for name in names {
            let name = folder.join(name);
            let path = self.root.join(&name);
            if path.is_dir() {
                self.names.add_folder(&name);
                self.find(&name);
            } else if let Ok(synced) = fs::read(path) {
                self.files.push(File { synced, ..File::default() });
                self.names.add(&name, Entry::File(self.files.len() - 1));
            }
        }
    }

    /// A path as this disk names it, if it is on it.
    pub(crate) fn name(&self, path: &Path) -> Option<PathBuf> {
        path.strip_prefix(&self.root).ok().map(Path::to_owned)
    }

    /// What is opened under a name, which may be new.
    pub(crate) fn opened(&mut self, name: &Path) -> Entry {
        if let Some(entry) = self.names.get(name) {
            return entry;
        }
        if self.root.join(name).is_dir() {
            return self.names.add_folder(name);
        }
        self.files.push(File::default());
        let entry = Entry::File(self.files.len() - 1);
        self.names.add(name, entry);
        entry
    }

    pub(crate) fn folder_made(&mut self, name: PathBuf) {
        self.names.add_folder(&name);
    }

    pub(crate) fn removed(&mut self, name: PathBuf) {
        self.names.remove(&name);
    }

    pub(crate) fn moved(&mut self, from: PathBuf, to: PathBuf) {
        self.names.rename(&from, &to);
    }

    pub(crate) fn written(&mut self, file: usize, write: Write) {
        let File { writes, forgotten, .. } = &mut self.files[file];
        let (first, last) = write.pages();
        let comes = |there: &Write| there.pages().0 <= last && there.pages().1 >= first;
        let (again, left) = forgotten.drain(..).partition(comes);
        *forgotten = left;
        writes.extend::<Vec<Write>>(again);
        writes.push(write);
    }

    /// It was changed in a way that nobody has seen.
    pub(crate) fn unseen(&mut self, file: usize) {
        self.files[file].unseen = true;
    }

    /// The name of what is open, for people.
    pub(crate) fn shown(&self, entry: Entry) -> String {
        let mut names = self.names.paths().into_iter().filter(|(_, there)| *there == entry);
        let name = names.next().map(|(name, _)| name.display().to_string());
        name.filter(|name| !name.is_empty()).unwrap_or_else(|| "its folder".to_owned())
    }

    /// What was written is on the disk. `contents` reads the file, where it must be read.
    pub(crate) fn sync(&mut self, entry: Entry, contents: impl FnOnce() -> io::Result<Vec<u8>>) {
        if let Entry::File(file) = entry {
            let File { synced, writes, forgotten, unseen } = &mut self.files[file];
            if std::mem::take(unseen) {
                *synced = contents().unwrap_or_default();
                writes.clear();
                forgotten.clear();
            }
            writes.drain(..).for_each(|write| write.apply(synced));
        }
        self.names.sync(entry);
    }

    /// Syncs the directory at `name`.
    pub(crate) fn sync_folder(&mut self, name: &Path) {
        if let Some(folder) = self.names.get(name) {
            self.names.sync(folder);
        }
    }

    /// A sync has failed. The system takes what it should have kept for written: it is there until
    /// the power goes, or for good if something else is written to the same page.
    pub(crate) fn sync_failed(&mut self, entry: Entry) {
        (self.failed, self.refused) = (true, true);
        if let Entry::File(file) = entry {
            let File { writes, forgotten, .. } = &mut self.files[file];
            forgotten.append(writes);
        }
    }

    /// The power goes: says how many writes and changes of names are lost.
    pub(crate) fn lose(&mut self, loss: Loss, dice: &mut Dice) -> usize {
        let mut keep = |all: usize| match loss {
            Loss::Everything => 0,
            _ => dice.below(all as u64 + 1) as usize,
        };
        let kept = keep(self.names.unsynced());
        let mut lost = self.names.unsynced() - kept;
        self.names.keep(kept);
        for file in &mut self.files {
            lost += file.lose(&mut keep) + file.forgotten.len();
            file.forgotten.clear();
            file.unseen = false;
        }
        self.change_folder(|disk, name, entry| match entry {
            Entry::Folder(_) => fs::create_dir_all(disk.root.join(name)),
            Entry::File(file) => fs::write(disk.root.join(name), &disk.files[file].synced),
        });
        lost
    }

    /// A process has ended and another one will come. What the system knows of open files, their
    /// locks above all, must not be in its way: it gets copies.
    pub(crate) fn change_hands(&mut self) {
        let left = self.aside(self.left + 1);
        self.change_folder(|disk, name, entry| match entry {
            Entry::Folder(_) => fs::create_dir_all(disk.root.join(name)),
            Entry::File(_) => fs::copy(left.join(name), disk.root.join(name)).map(drop),
        });
    }

    /// Where a folder is that an earlier life has had.
    fn aside(&self, life: u32) -> PathBuf {
        let name = self.root.file_name().unwrap_or_default().to_string_lossy();
        self.root.with_file_name(format!("{name}.left-{life}"))
    }

    /// Puts the old folder aside, and fills a new one with all names.
    fn change_folder(&mut self, make: impl Fn(&Self, &Path, Entry) -> io::Result<()>) {
        self.left += 1;
        let moved = fs::rename(&self.root, self.aside(self.left));
        let made = moved.and_then(|()| {
            self.names.paths().iter().try_for_each(|(name, entry)| make(self, name, *entry))
        });
        if let Err(error) = made {
            panic!("{}: {error}", self.root.display());
        }
    }
}

#[cfg(test)]
mod tests;
