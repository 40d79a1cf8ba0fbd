//! A disk at one moment, and what a crash or a power loss at that moment would leave of it.

use super::contents::{ContentLog, Order, Step};
use super::image::{Content, Entry, Image};
use super::loss::{Choice, Fate, Loss, Unsynced};
use super::names::NameLog;
use super::pages::{PAGE, Pages, Write};
use super::rules::Rule;
use super::sync::{Mark, SyncTarget};
use super::{Disk, states};
use crate::id::Ino;
use node::{Rng, mix};
use std::collections::BTreeMap;
use std::sync::Arc;
use world::parts::{DiskModel, Lost};

/// A disk with its unsynced changes. It shares their data with the simulation.
#[derive(Clone)]
pub struct Snapshot {
    pub(super) model: DiskModel,
    root: Ino,
    names: NameLog,
    files: BTreeMap<Ino, ContentLog>,
    inodes: BTreeMap<Ino, Node>,
    syncing: Vec<(SyncTarget, Mark)>,
}

/// The parts of an inode that a snapshot needs.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) number: u64,
    pub(crate) mode: u32,
    /// The inode's type and contents. A file's contents are included only if a sync of it has
    /// failed, and are then those in the page cache.
    pub(crate) content: Content,
    /// The file's path if it has unsynced writes, and otherwise empty.
    pub(crate) path: String,
}

/// The unsynced changes of a snapshot, split into the units that a power loss keeps or discards.
pub struct Writeback<'a> {
    pub(super) snapshot: &'a Snapshot,
    steps: BTreeMap<Ino, Vec<Step>>,
    /// All units, oldest first.
    pub(super) units: Vec<Unit>,
}

/// One step of a file's writes, or a directory operation if `file` is `None`.
pub(super) struct Unit {
    pub(super) mark: Mark,
    pub(super) file: Option<Ino>,
    /// Its position among the file's steps, or among the directory operations.
    index: usize,
    /// The chain of units that reach the disk in order, if this unit is part of one. A chain is
    /// identified by file and page. Once a unit of a chain is lost, so are the later ones.
    pub(super) chain: Option<(Option<Ino>, Option<u64>)>,
    /// The number of places at which it can tear.
    pub(super) boundaries: u32,
    /// Whether it is the new length of an append, whose pages are the next units.
    pub(super) is_growth: bool,
}

impl Unit {
    /// Returns whether it is a write to a page, which the journal does not order.
    pub(super) fn is_page(&self) -> bool {
        matches!(self.chain, Some((_, Some(_))))
    }
}

/// The result of a power loss.
pub(crate) struct Aftermath {
    pub(crate) names: Vec<Fate>,
    pub(crate) files: BTreeMap<Ino, (Arc<Pages>, Vec<Fate>)>,
}

impl Snapshot {
    pub(crate) fn new(disk: &Disk, inodes: BTreeMap<Ino, Node>) -> Self {
        let (names, files) = (disk.names.clone(), disk.files.clone());
        let Disk { model, root, .. } = *disk;
        Self { model, root, names, files, inodes, syncing: disk.syncing.clone() }
    }

    /// Returns whether the change with this number is still waiting for a sync.
    pub fn is_unsynced(&self, change: u64) -> bool {
        let names = self.names.pending.iter().map(|(mark, _)| *mark);
        names.chain(self.files.values().flat_map(ContentLog::marks)).any(|mark| mark.0 == change)
    }

    /// Splits the unsynced changes into units.
    pub fn writeback(&self) -> Writeback<'_> {
        let steps = self.files.iter().map(|(inode, log)| (*inode, log.steps(self.model)));
        let steps: BTreeMap<_, _> = steps.collect();
        let chain = (!Rule::DirectoryOrder.applies_to(self.model)).then_some((None, None));
        let names = self.names.pending.iter().enumerate();
        let mut units: Vec<_> = names
            .map(|(index, &(mark, _))| Unit {
                mark,
                file: None,
                index,
                chain,
                boundaries: 0,
                is_growth: false,
            })
            .collect();
        for (inode, steps) in &steps {
            units.extend(steps.iter().enumerate().map(|(index, step)| {
                let page = match (step.order, &*step.write) {
                    (Order::Overwrite | Order::Fill(_), Write::Data { offset, .. }) => {
                        Some(offset / PAGE)
                    }
                    _ => None,
                };
                let (file, boundaries) = (Some(*inode), step.boundaries());
                let (chain, is_growth) =
                    (Some((file, page)), matches!(step.order, Order::Growth(_)));
                Unit { mark: step.mark, file, index, chain, boundaries, is_growth }
            }));
        }
        units.sort_by_key(|unit| unit.mark);
        Writeback { snapshot: self, steps, units }
    }
}

impl Writeback<'_> {
    /// Returns the files that a restarted process would see after a crash without a power loss.
    pub fn after_crash(&self) -> Image {
        let mut after = self.apply(&Loss::Listed(Vec::new()), 0);
        for (inode, (pages, _)) in &mut after.files {
            if self.snapshot.files[inode].has_failed()
                && let Content::File(cache) = &self.snapshot.inodes[inode].content
            {
                *pages = cache.clone();
            }
        }
        self.image(&after)
    }

    /// Returns the files after a power loss.
    pub fn after_loss(&self, loss: &Loss) -> Image {
        self.image(&self.apply(loss, 0))
    }

    /// Returns the fate of every unsynced write in a power loss, oldest first.
    pub fn report(&self, loss: &Loss) -> Vec<Unsynced> {
        self.describe(&self.apply(loss, 0))
    }

    /// Returns the pages of failed syncs that have left the cache, and so are lost even without a
    /// power loss.
    pub fn evictions(&self) -> Vec<Unsynced> {
        let mut all = self.report(&Loss::Listed(Vec::new()));
        all.retain(|write| write.rule == Some(Rule::Eviction));
        all
    }

    /// Computes the result of a power loss. `key` seeds the choices of [`Loss::Part`].
    pub(crate) fn apply(&self, loss: &Loss, key: u64) -> Aftermath {
        let listed = match loss {
            Loss::Drawn(key) => return self.apply(&Loss::Listed(states::draw(self, *key)), 0),
            Loss::ByFile(lost) => {
                let all = self.report(&Loss::Listed(Vec::new()));
                let locate = |(path, lost): &(Option<String>, Lost)| {
                    let mut own =
                        all.iter().filter(|write| path.iter().all(|path| *path == write.path));
                    Some(Lost { write: own.nth(lost.write as usize)?.index, ..*lost })
                };
                return self.apply(&Loss::Listed(lost.iter().filter_map(locate).collect()), 0);
            }
            Loss::Listed(listed) => &listed[..],
            Loss::Part | Loss::Everything => &[],
        };
        let Snapshot { model, names, files, inodes, .. } = self.snapshot;
        let mut lists = BTreeMap::from([(None, vec![None; names.pending.len()])]);
        lists.extend(self.steps.iter().map(|(file, steps)| (Some(*file), vec![None; steps.len()])));
        for lost in listed {
            if let Some(unit) = self.units.get(lost.write as usize)
                && let Some(list) = lists.get_mut(&unit.file)
            {
                list[unit.index] = Some(lost.sectors);
            }
        }
        let mut after = Aftermath { names: Vec::new(), files: BTreeMap::new() };
        for (file, list) in &lists {
            // Each file has its own draws, so what happens to it does not depend on the others.
            let mut rng = Rng::new(mix(key, file.map_or(0, |file| inodes[&file].number)));
            let survivors = &mut |all: usize| match loss {
                Loss::Part => rng.below(all as u64 + 1) as usize,
                _ => 0,
            };
            let choice = match loss {
                Loss::Listed(_) => Choice::Listed(list),
                _ => Choice::Random(survivors),
            };
            match file {
                None => after.names = names.fates(*model, choice),
                Some(file) => {
                    let survivor = files[file].survive(*model, &self.steps[file], choice);
                    after.files.insert(*file, survivor);
                }
            }
        }
        after
    }

    fn image(&self, after: &Aftermath) -> Image {
        let names = self.snapshot.names.survive(&after.names);
        let (mut entries, mut first_names) = (Vec::<Entry>::new(), BTreeMap::new());
        let mut directories = vec![(self.snapshot.root, None)];
        while let Some((directory, parent)) = directories.pop() {
            for (slot, inode) in names.iter().filter(|(slot, _)| slot.directory == directory) {
                let Some(Node { mode, content, .. }) = self.snapshot.inodes.get(inode) else {
                    continue;
                };
                let first = *first_names.entry(*inode).or_insert(entries.len());
                let content = match (content, after.files.get(inode)) {
                    // A directory has one name, even if its renames were reordered.
                    (Content::Directory, _) if first < entries.len() => continue,
                    _ if first < entries.len() => Content::HardLink(first),
                    (Content::File(_), Some((pages, _))) => Content::File(pages.clone()),
                    (content, _) => content.clone(),
                };
                if matches!(content, Content::Directory) {
                    directories.push((*inode, Some(entries.len())));
                }
                let name = slot.name.clone();
                entries.push(Entry { parent, name, mode: *mode, metadata: None, content });
            }
        }
        Image { entries, mode: None }
    }

    pub(crate) fn describe(&self, after: &Aftermath) -> Vec<Unsynced> {
        let mut all: Vec<_> =
            (0..).zip(&self.units).map(|(index, unit)| self.unsynced(index, unit, after)).collect();
        for (inode, log) in &self.snapshot.files {
            let forgotten = log.forgotten.iter().map(|page| (page, Rule::FailedSync));
            for (page, rule) in
                forgotten.chain(log.evicted.iter().map(|page| (page, Rule::Eviction)))
            {
                all.push(Unsynced {
                    index: all.len() as u32,
                    change: None,
                    path: self.snapshot.inodes[inode].path.clone(),
                    what: format!("the page at {}", page * PAGE),
                    target: None,
                    fate: Fate::Lost,
                    rule: Some(rule),
                    rest: None,
                    is_syncing: false,
                });
            }
        }
        all
    }

    fn unsynced(&self, index: u32, unit: &Unit, after: &Aftermath) -> Unsynced {
        let Snapshot { names, inodes, syncing, model, .. } = self.snapshot;
        let covers = |target: &SyncTarget| match (target.only(), unit.file, unit.chain) {
            (None, ..) => true,
            (Some(synced), None, _) => names.pending[unit.index].1.concerns(synced),
            (synced, file, Some((_, Some(page)))) => {
                synced == file && target.pages(*model).contains(&page)
            }
            (synced, file, _) => synced == file,
        };
        let is_syncing = syncing.iter().any(|(target, mark)| *mark >= unit.mark && covers(target));
        let fates = unit.file.map_or(&after.names, |file| &after.files[&file].1);
        let (fate, later) = (fates[unit.index], &fates[unit.index + 1..]);
        let ((path, what), rule) = match unit.file {
            None => {
                let change = &names.pending[unit.index].1;
                let is_overtaken =
                    Rule::DirectoryOrder.applies_to(*model) && later.contains(&Fate::Kept);
                (change.describe(), if is_overtaken { Rule::DirectoryOrder } else { change.rule() })
            }
            Some(file) => {
                let steps = &self.steps[&file][unit.index..];
                let rule = content_rule(*model, steps, later, after.files[&file].0.len());
                ((inodes[&file].path.clone(), steps[0].write.describe()), rule)
            }
        };
        let is_special = !matches!(rule, Rule::AppendSuffix | Rule::PageOrder);
        let rest = (matches!(fate, Fate::Torn { .. }) && is_special).then_some(rule);
        let rule = match fate {
            Fate::Kept => None,
            Fate::Lost => Some(rule),
            Fate::Torn { .. } => Some(Rule::TornWrite),
        };
        let target = if unit.file.is_none() { names.pending[unit.index].1.target() } else { None };
        let change = Some(unit.mark.0);
        Unsynced { index, change, path, what, target, fate, rule, rest, is_syncing }
    }
}

/// Returns the rule that allows the loss of the first of `steps`. `later` has the fates of the
/// other steps, and `len` is the file's length after the power loss.
fn content_rule(model: DiskModel, steps: &[Step], later: &[Fate], len: u64) -> Rule {
    let survivors = || steps[1..].iter().zip(later).filter(|(_, fate)| **fate != Fate::Lost);
    let is_beyond = |step: &Step, start: u64| match *step.write {
        Write::Data { offset, .. } => offset > start,
        _ => false,
    };
    let is_resize = |step: &Step| step.order == Order::Sequential;
    let rule = match (steps[0].order, &*steps[0].write) {
        (Order::Sequential | Order::Growth(_), _) => Rule::AppendSuffix,
        (Order::Fill(start), _) | (_, &Write::Data { offset: start, .. }) if start >= len => {
            Rule::AppendSuffix
        }
        (Order::Overwrite, _) => Rule::PageOrder,
        (Order::Fill(start), _) if survivors().any(|(survivor, _)| is_beyond(survivor, start)) => {
            Rule::ReorderedAppend
        }
        (Order::Fill(_), _) if survivors().any(|(survivor, _)| is_resize(survivor)) => {
            Rule::ResizeBeforeData
        }
        (Order::Fill(_), _) if Rule::SizeBeforeData.applies_to(model) => Rule::SizeBeforeData,
        (Order::Fill(_), _) => Rule::ReorderedAppend,
    };
    steps[0].skipped.unwrap_or(rule)
}
