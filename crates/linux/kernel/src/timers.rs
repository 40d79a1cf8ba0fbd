//! The queue of a simulation's pending timers.
//!
//! Each message sets several timers, and most are cancelled before they fire. So the queue is a
//! binary heap in which each timer knows its position. Once the arrays have grown, no operation
//! allocates, and none moves an event.

/// The handle of a timer, which stays valid if the timer is moved.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct TimerId {
    /// The time at which it was to fire when this handle was made.
    pub(crate) at: u64,
    /// Its number among all timers. Those for the same time fire in this order.
    pub(crate) order: u64,
    slot: usize,
}

/// Pending timers, each with an event of type `E`.
pub(crate) struct Timers<E> {
    /// The timer at position `n` fires before those at `2 * n + 1` and `2 * n + 2`.
    heap: Vec<TimerId>,
    slots: Vec<Slot<E>>,
    /// The indices of the slots that have no event.
    free: Vec<usize>,
    /// The number of timers so far.
    count: u64,
}

struct Slot<E> {
    event: Option<E>,
    /// The position of its timer in the heap, while it has an event.
    position: usize,
}

impl<E> Timers<E> {
    pub(crate) fn new() -> Self {
        Self { heap: Vec::new(), slots: Vec::new(), free: Vec::new(), count: 0 }
    }

    pub(crate) fn set(&mut self, at: u64, event: E) -> TimerId {
        let position = self.heap.len();
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot { event: None, position });
            self.slots.len() - 1
        });
        self.slots[slot].event = Some(event);
        self.count += 1;

        let id = TimerId { at, order: self.count, slot };
        self.heap.push(id);
        self.settle(position, id);
        id
    }

    /// Removes a timer, and returns its event. Returns `None` if it has fired or was cancelled.
    pub(crate) fn cancel(&mut self, id: TimerId) -> Option<E> {
        let position = self.position(id)?;
        let last = self.heap.pop()?;
        if position < self.heap.len() {
            self.settle(position, last);
        }
        self.free.push(id.slot);
        self.slots[id.slot].event.take()
    }

    /// Changes the time of a timer, if it is pending. It keeps its `order`.
    pub(crate) fn move_to(&mut self, id: TimerId, at: u64) -> TimerId {
        let moved = TimerId { at, ..id };
        if let Some(position) = self.position(id) {
            self.settle(position, moved);
        }
        moved
    }

    /// Returns the timer that fires next.
    pub(crate) fn first(&self) -> Option<TimerId> {
        self.heap.first().copied()
    }

    /// Returns the time of a timer, unless it has fired or was cancelled.
    pub(crate) fn time_of(&self, id: TimerId) -> Option<u64> {
        self.position(id).map(|position| self.heap[position].at)
    }

    /// Returns the timers whose events `accept` selects, earliest first.
    pub(crate) fn select(&self, accept: impl Fn(&E) -> bool) -> Vec<TimerId> {
        let mut selected = self.heap.clone();
        selected.retain(|id| self.slots[id.slot].event.as_ref().is_some_and(&accept));
        selected.sort_unstable();
        selected
    }

    /// Returns a timer's position in the heap, if it is pending. A newer one may have its slot.
    fn position(&self, id: TimerId) -> Option<usize> {
        let position = self.slots[id.slot].position;
        (self.heap.get(position)?.order == id.order).then_some(position)
    }

    /// Replaces the timer at `position`, and moves the new one up or down to where it belongs.
    fn settle(&mut self, mut position: usize, id: TimerId) {
        while position > 0
            && let parent = (position - 1) / 2
            && id < self.heap[parent]
        {
            self.place(position, self.heap[parent]);
            position = parent;
        }
        while let Some(child) = self.earlier_child(position)
            && self.heap[child] < id
        {
            self.place(position, self.heap[child]);
            position = child;
        }
        self.place(position, id);
    }

    fn earlier_child(&self, position: usize) -> Option<usize> {
        let left = 2 * position + 1;
        match self.heap.get(left..)? {
            [] => None,
            [first, second, ..] if second < first => Some(left + 1),
            _ => Some(left),
        }
    }

    fn place(&mut self, position: usize, id: TimerId) {
        self.heap[position] = id;
        self.slots[id.slot].position = position;
    }
}

#[test]
fn timers_fire_in_the_order_of_a_sorted_map() {
    use std::collections::BTreeMap;

    for seed in 0..50 {
        let rng = &mut node::Rng::new(seed);
        let mut timers = Timers::new();
        let mut model = BTreeMap::new();
        // These include the handles of timers that have fired, and whose slots were used again.
        let mut handles = vec![timers.set(0, 0)];
        model.insert((0, 1), 0);

        for event in 1..500 {
            let at = rng.below(40);
            let id = handles[rng.below(handles.len() as u64) as usize];
            let key = model.keys().copied().find(|(_, order)| *order == id.order);
            assert_eq!(timers.time_of(id), key.map(|(at, _)| at));

            match rng.below(6) {
                0 => assert_eq!(timers.cancel(id), key.and_then(|key| model.remove(&key))),
                1 => {
                    timers.move_to(id, at);
                    let moved = key.and_then(|key| model.remove(&key));
                    model.extend(moved.map(|event| ((at, id.order), event)));
                }
                2 => {
                    let fired = timers.first().and_then(|first| timers.cancel(first));
                    assert_eq!(fired, model.pop_first().map(|(_, event)| event));
                }
                _ => {
                    let id = timers.set(at, event);
                    model.insert((at, id.order), event);
                    handles.push(id);
                }
            }
        }

        let selected = timers.select(|event| event % 2 == 0).into_iter();
        model.retain(|_, event| *event % 2 == 0);
        assert!(selected.map(|id| (id.at, id.order)).eq(model.into_keys()));
    }
}
