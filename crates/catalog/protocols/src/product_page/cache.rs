//! The cache, which may evict anything at any time and loses everything in a crash.

use super::{Config, Content, Context, Lease, Msg, Page, Task, Version, View};
use node::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// The cached state of a page.
#[derive(Clone, Copy, Debug)]
enum Slot {
    /// The cached content.
    Entry(Content),
    /// A placeholder for a page that is not cached. Only the holder of `lease` may fill it, and
    /// only with version `floor` or later.
    Tombstone { floor: Version, lease: Option<(Lease, Duration)> },
}

/// An LRU cache of pages.
#[derive(Debug)]
pub struct Cache {
    capacity: usize,
    lease: Duration,
    /// Each slot, with the sequence number of its last use.
    slots: BTreeMap<Page, (Slot, u64)>,
    uses: u64,
    leases: u32,
}

impl Cache {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            capacity: usize::from(config.capacity.max(1)),
            lease: config.lease,
            slots: BTreeMap::new(),
            uses: 0,
            leases: 0,
        }
    }

    pub(super) fn on_get(
        &mut self,
        from: NodeId,
        task: Task,
        page: Page,
        minimum: Version,
        cx: &mut Context,
    ) {
        if self.forget_older(page, minimum) {
            cx.mark("an entry was older than what its reader has seen");
        }
        self.uses += 1;
        let fresh = Slot::Tombstone { floor: minimum, lease: None };
        let (slot, used) = self.slots.entry(page).or_insert((fresh, 0));
        *used = self.uses;
        let now = cx.now();
        match slot {
            Slot::Entry(content) => cx.send(from, Msg::Hit { task, content: *content }),
            Slot::Tombstone { lease: Some((_, until)), .. } if *until > now => {
                cx.send(from, Msg::Wait { task });
            }
            Slot::Tombstone { lease, .. } => {
                if lease.is_some() {
                    cx.mark("a lease ran out");
                }
                self.leases += 1;
                let new = Lease { life: cx.incarnation(), nth: self.leases };
                *lease = Some((new, now + self.lease));
                cx.send(from, Msg::Miss { task, lease: new });
            }
        }
        self.evict(cx);
    }

    /// Evicts the least recently used slot if the cache is over capacity.
    fn evict(&mut self, cx: &mut Context) {
        while self.slots.len() > self.capacity {
            let oldest = self.slots.iter().min_by_key(|(_, (_, used))| *used);
            let Some((&page, &(slot, _))) = oldest else { return };
            self.slots.remove(&page);
            cx.mark(match slot {
                Slot::Entry(_) => "a page was forgotten",
                Slot::Tombstone { .. } => "a tombstone was forgotten",
            });
        }
    }

    pub(super) fn on_fill(&mut self, page: Page, lease: Lease, content: Content, cx: &mut Context) {
        let slot = match self.floor(page, lease) {
            None => return cx.mark("who had no lease any more was refused"),
            Some(floor) if content.version < floor => {
                cx.mark("who had been to the database too early was refused");
                Slot::Tombstone { floor, lease: None }
            }
            Some(_) => Slot::Entry(content),
        };
        self.slots.insert(page, (slot, self.uses));
    }

    /// Returns the minimum version for a fill, if `lease` is the page's current lease.
    fn floor(&self, page: Page, lease: Lease) -> Option<Version> {
        match self.slots.get(&page)?.0 {
            Slot::Tombstone { floor, lease: Some((held, _)) } if held == lease => Some(floor),
            _ => None,
        }
    }

    pub(super) fn on_invalidate(&mut self, page: Page, version: Version, cx: &mut Context) {
        if self.forget_older(page, version) {
            cx.mark("an entry was invalidated");
        }
    }

    /// Invalidates versions of `page` older than `version`, and returns whether an entry was
    /// removed. A page without a slot needs no tombstone: it has no valid lease, so no stale fill
    /// is accepted.
    fn forget_older(&mut self, page: Page, version: Version) -> bool {
        let Some((slot, _)) = self.slots.get_mut(&page) else { return false };
        match slot {
            Slot::Entry(content) if content.version < version => {
                *slot = Slot::Tombstone { floor: version, lease: None };
                true
            }
            Slot::Entry(_) => false,
            Slot::Tombstone { floor, .. } => {
                *floor = version.max(*floor);
                false
            }
        }
    }

    pub(super) fn view(&self) -> View {
        let entry = |(page, (slot, _)): (&Page, &(Slot, u64))| match slot {
            Slot::Entry(content) => Some((*page, *content)),
            Slot::Tombstone { .. } => None,
        };
        View { cached: self.slots.iter().filter_map(entry).collect(), ..View::default() }
    }
}
