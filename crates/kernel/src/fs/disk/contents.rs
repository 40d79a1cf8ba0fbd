//! The durable contents of a file, and the writes that have not been synced.

use super::Survivors;
use crate::fs::pages::{Pages, pages_of};
use crate::fs::{Mark, PAGE, Write};
use std::collections::BTreeSet;
use std::ops::Range;

/// The unit that a disk writes atomically, in bytes.
pub(super) const SECTOR: u64 = 512;

#[derive(Default)]
pub(in crate::fs) struct ContentLog {
    durable: Pages,
    /// The unsynced writes, oldest first.
    pending: Vec<(Mark, Write)>,
    /// The pages whose sync has failed. Linux marks them clean, so they stay in the cache and are
    /// not written back unless they are changed again.
    forgotten: BTreeSet<u64>,
}

/// A part of a write that survives or is lost as a unit, unless it is torn.
enum Step {
    /// Overwrites bytes within one page, independently of other pages.
    Overwrite { offset: u64, bytes: Vec<u8> },
    /// Changes the length, the allocation or a last page that is not full, after all earlier steps
    /// of this kind.
    Ordered(Write),
}

impl ContentLog {
    pub(in crate::fs) fn durable(&self) -> &Pages {
        &self.durable
    }

    pub(in crate::fs) fn push(&mut self, mark: Mark, write: Write) {
        self.pending.push((mark, write));
    }

    /// Queues the forgotten pages that `write` is about to make dirty, as they are in `cache`.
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
        self.pending.drain(..count).for_each(|(_, write)| self.durable.apply(&write));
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

    /// Takes the pending writes, split into steps.
    fn steps(&mut self) -> Vec<Step> {
        let (mut len, mut steps) = (self.durable.len(), Vec::new());
        for (_, write) in self.pending.drain(..) {
            let Write::Data { mut offset, bytes } = write else {
                if let Write::Length(new) = write {
                    len = new;
                }
                steps.push(Step::Ordered(write));
                continue;
            };
            let mut rest = &bytes[..];
            while !rest.is_empty() && offset < len / PAGE * PAGE {
                let (part, tail) = rest.split_at(rest.len().min((PAGE - offset % PAGE) as usize));
                steps.push(Step::Overwrite { offset, bytes: part.to_vec() });
                (offset, rest) = (offset + part.len() as u64, tail);
            }
            if !rest.is_empty() {
                len = len.max(offset + rest.len() as u64);
                steps.push(Step::Ordered(Write::Data { offset, bytes: rest.to_vec() }));
            }
        }
        steps
    }

    /// Applies a power loss, and returns the number of lost steps.
    pub(in crate::fs) fn lose(&mut self, survivors: Survivors<'_>) -> usize {
        let steps = self.steps();
        let ordered = steps.iter().filter(|step| matches!(step, Step::Ordered(_))).count();
        let (mut ordered_left, mut may_tear) = (survivors(ordered), true);
        let mut lost = std::mem::take(&mut self.forgotten).len();
        // Once a write to a page is lost, so are the later ones.
        let mut stale = BTreeSet::new();
        // After a lost truncation, writes go to new blocks that the file does not have.
        let mut end = u64::MAX;
        for step in steps {
            match step {
                Step::Ordered(write) if ordered_left > 0 => {
                    ordered_left -= 1;
                    self.durable.apply(&write);
                }
                Step::Ordered(write) => {
                    lost += 1;
                    match &write {
                        Write::Data { offset, bytes } => {
                            stale.extend(touched(&write));
                            if may_tear {
                                self.tear(*offset, bytes, survivors);
                            }
                        }
                        Write::Length(len) => end = end.min(*len),
                        Write::Hole(_) => {}
                    }
                    may_tear = false;
                }
                Step::Overwrite { offset, mut bytes } => {
                    bytes.truncate(self.durable.len().min(end).saturating_sub(offset) as usize);
                    if bytes.is_empty() || stale.contains(&(offset / PAGE)) {
                        lost += 1;
                    } else if survivors(1) == 1 {
                        self.durable.apply(&Write::Data { offset, bytes });
                    } else {
                        lost += 1;
                        stale.insert(offset / PAGE);
                        self.tear(offset, &bytes, survivors);
                    }
                }
            }
        }
        lost
    }

    /// May keep the first sectors of a lost write.
    fn tear(&mut self, offset: u64, bytes: &[u8], survivors: Survivors<'_>) {
        let first = offset / SECTOR;
        let boundaries = (offset + bytes.len() as u64 - 1) / SECTOR - first;
        if boundaries > 0 && survivors(1) == 1 {
            let end = (first + 1 + survivors(boundaries as usize - 1) as u64) * SECTOR;
            let bytes = bytes[..(end - offset) as usize].to_vec();
            self.durable.apply(&Write::Data { offset, bytes });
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
