//! The durable contents of a file, and the writes that have not been synced.

use super::loss::{Choice, Fate, Profile};
use crate::fs::pages::{Pages, pages_of};
use crate::fs::{Mark, PAGE, Write};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// The unit that a disk writes atomically, in bytes.
pub(super) const SECTOR: u64 = 512;

/// The durable contents of one file, and its unsynced writes. A clone is cheap, because it shares
/// the data.
#[derive(Clone, Default)]
pub(in crate::fs) struct ContentLog {
    pub(in crate::fs) durable: Arc<Pages>,
    /// The unsynced writes, oldest first.
    pending: Vec<(Mark, Arc<Write>)>,
    /// The pages whose sync has failed. Linux marks them clean, so they stay in the cache and are
    /// not written back unless they are changed again.
    pub(super) forgotten: BTreeSet<u64>,
}

/// A part of a write that survives or is lost as a unit, unless it is torn.
pub(super) struct Step {
    pub(super) mark: Mark,
    pub(super) order: Order,
    pub(super) write: Arc<Write>,
}

/// The constraint on when a step reaches the disk.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// The step overwrites bytes within one page, independently of other pages.
    Overwrite,
    /// Like `Overwrite`, for bytes that were appended. Only [`Profile::Posix`] has such steps.
    Fill,
    /// The step changes the length, the allocation or a partial last page. It reaches the disk only
    /// after all earlier `Sequential` steps.
    Sequential,
}

impl Step {
    /// Returns the number of sector boundaries within the step, at which it can tear.
    pub(super) fn boundaries(&self) -> u32 {
        match &*self.write {
            Write::Data { offset, bytes } => boundaries(*offset, bytes),
            Write::Length(_) | Write::Hole(_) => 0,
        }
    }
}

impl ContentLog {
    /// Creates the log of a file whose contents are all durable.
    pub(in crate::fs) fn synced(durable: Arc<Pages>) -> Self {
        Self { durable, ..Self::default() }
    }

    pub(in crate::fs) fn push(&mut self, mark: Mark, write: Write) {
        self.pending.push((mark, Arc::new(write)));
    }

    /// Iterates over the marks of the unsynced writes.
    pub(super) fn marks(&self) -> impl Iterator<Item = Mark> {
        self.pending.iter().map(|(mark, _)| *mark)
    }

    /// Queues the `forgotten` pages that `write` is about to change, so that they are written back
    /// after all. Their contents are taken from `cache`.
    pub(in crate::fs) fn redirty(&mut self, mark: Mark, write: &Write, cache: &Pages) {
        if self.forgotten.is_empty() {
            return;
        }
        let pages: Vec<u64> = self.forgotten.range(touched(write)).copied().collect();
        for page in pages {
            self.forgotten.remove(&page);
            let (offset, bytes) = (page * PAGE, cache.read(page * PAGE, PAGE));
            if !bytes.is_empty() {
                self.push(mark, Write::Data { offset, bytes });
            }
        }
    }

    /// Makes the writes up to `mark` durable.
    pub(in crate::fs) fn commit(&mut self, mark: Mark) {
        let count = self.pending.partition_point(|(at, _)| *at <= mark);
        for (_, write) in self.pending.drain(..count) {
            Arc::make_mut(&mut self.durable).apply(&write);
        }
    }

    /// Forgets the data that was written up to `mark`, because its sync has failed.
    pub(in crate::fs) fn fail(&mut self, mark: Mark, cache: &Pages) {
        let is_data = |write: &Write| matches!(write, Write::Data { .. });
        for (_, write) in self.pending.extract_if(.., |(at, write)| *at <= mark && is_data(write)) {
            self.forgotten.extend(touched(&write));
        }
        // A page that was written during the sync is dirty again.
        let later: Vec<_> = self.pending.iter().filter(|(at, _)| *at > mark).cloned().collect();
        if let Some(&(last, _)) = later.last() {
            later.iter().for_each(|(_, write)| self.redirty(last, write, cache));
        }
    }

    /// Splits the pending writes into steps.
    pub(super) fn steps(&self, profile: Profile) -> Vec<Step> {
        let (mut len, mut steps) = (self.durable.len(), Vec::new());
        for (mark, whole) in &self.pending {
            let mut push = |order, write| steps.push(Step { mark: *mark, order, write });
            let Write::Data { offset, bytes } = &**whole else {
                if let Write::Length(new) = **whole {
                    len = new;
                }
                push(Order::Sequential, whole.clone());
                continue;
            };
            let part = |offset, part: &[u8]| match part.len() == bytes.len() {
                true => whole.clone(),
                false => Arc::new(Write::Data { offset, bytes: part.to_vec() }),
            };
            let (end, old_len) = (offset + bytes.len() as u64, len);
            len = len.max(end);
            let paged = match profile {
                Profile::Ordered => old_len / PAGE * PAGE,
                Profile::Posix => end,
            };
            if profile == Profile::Posix && end > old_len {
                push(Order::Sequential, Arc::new(Write::Length(end)));
            }
            let (mut offset, mut rest) = (*offset, &bytes[..]);
            while !rest.is_empty() && offset < paged {
                let (head, tail) = rest.split_at(rest.len().min((PAGE - offset % PAGE) as usize));
                let next = offset + head.len() as u64;
                let order = if next > old_len { Order::Fill } else { Order::Overwrite };
                push(order, part(offset, head));
                (offset, rest) = (next, tail);
            }
            if !rest.is_empty() {
                push(Order::Sequential, part(offset, rest));
            }
        }
        steps
    }

    /// Returns what a power loss leaves of the file, and the fate of each step.
    pub(super) fn survive(
        &self,
        steps: &[Step],
        mut choice: Choice<'_>,
    ) -> (Arc<Pages>, Vec<Fate>) {
        let sequential = (0..steps.len()).filter(|at| steps[*at].order == Order::Sequential);
        let (mut left, mut may_tear) = (choice.prefix(&sequential.collect::<Vec<_>>()), true);
        let (mut file, mut fates) = (self.durable.clone(), Vec::new());
        // Once a write to a page is lost, so are the later ones.
        let mut stale = BTreeSet::new();
        // After a lost truncation, writes go to new blocks that the file does not have.
        let mut end = u64::MAX;
        for (index, Step { order, write, .. }) in steps.iter().enumerate() {
            let file = Arc::make_mut(&mut file);
            fates.push(match (order, &**write) {
                (Order::Sequential, write) if left > 0 => {
                    left -= 1;
                    file.apply(write);
                    Fate::Kept
                }
                (Order::Sequential, Write::Data { offset, bytes }) => {
                    stale.extend(touched(write));
                    match std::mem::take(&mut may_tear) {
                        true => tear(file, *offset, bytes, |most| choice.sectors(index, most)),
                        false => Fate::Lost,
                    }
                }
                (_, Write::Data { offset, bytes }) => {
                    let fitting = file.len().min(end).saturating_sub(*offset);
                    let (offset, bytes) = (*offset, &bytes[..bytes.len().min(fitting as usize)]);
                    if bytes.is_empty() || stale.contains(&(offset / PAGE)) {
                        Fate::Lost
                    } else if choice.keeps(index) {
                        file.apply(&Write::Data { offset, bytes: bytes.to_vec() });
                        Fate::Kept
                    } else {
                        stale.insert(offset / PAGE);
                        tear(file, offset, bytes, |most| choice.sectors(index, most))
                    }
                }
                (_, write) => {
                    if let Write::Length(len) = write {
                        end = end.min(*len);
                    }
                    may_tear = false;
                    Fate::Lost
                }
            });
        }
        (file, fates)
    }
}

fn boundaries(offset: u64, bytes: &[u8]) -> u32 {
    ((offset + bytes.len() as u64 - 1) / SECTOR - offset / SECTOR) as u32
}

/// Applies only the first sectors of a lost write. The `sectors` callback receives the maximum
/// number of sectors that can be kept, and returns how many to keep.
fn tear(file: &mut Pages, offset: u64, bytes: &[u8], sectors: impl FnOnce(u32) -> u32) -> Fate {
    match sectors(boundaries(offset, bytes)) {
        0 => Fate::Lost,
        sectors => {
            let kept = (offset / SECTOR + u64::from(sectors)) * SECTOR - offset;
            file.apply(&Write::Data { offset, bytes: bytes[..kept as usize].to_vec() });
            Fate::Torn { sectors, bytes: kept }
        }
    }
}

/// Returns the pages that a write changes or drops.
fn touched(write: &Write) -> Range<u64> {
    match write {
        Write::Data { offset, bytes } => pages_of(&(*offset..offset + bytes.len() as u64)),
        Write::Length(len) => len / PAGE..u64::MAX,
        Write::Hole(range) => pages_of(range),
    }
}
