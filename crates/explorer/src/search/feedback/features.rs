//! Derives *features* from a run's handlers: hashes that stand for situations of the protocol.
//!
//! They need no instrumentation and no marks. They leave out node ids and absolute numbers, so that
//! the same situation has the same feature on another node, or in a later term.

use node::mix;
use world::parts::{Action, Fingerprint, Observation, Trigger};

/// A kind of feature. A handler's *path* is the type of its input and the source lines of its
/// effects. A *milestone* is a handler that writes, answers a call or starts a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Class {
    /// A path that has run once, twice, four times or eight times.
    Count,
    /// Two consecutive paths of one node.
    Pair,
    /// A path, and how the numbers in its message and writes compare with the node's previous ones.
    Order,
    /// A path, and which kinds of milestones have happened while its message was in flight.
    Age,
    /// The paths on which the nodes last wrote or started.
    Writers,
    /// How a writer's last record of each type compares with those of the other nodes.
    Records,
    /// The paths of the last three milestones, and which of them ran on the same node.
    Milestones,
}

pub(super) const CLASSES: usize = Class::Milestones as usize + 1;

/// The number of types of messages, and of records, that are told apart.
const TYPES: usize = 16;

/// The size of the tables that are indexed by a hash. A collision only blurs a feature.
const SLOTS: usize = 1024;

/// The recent past of one node. Times are numbers of steps.
#[derive(Clone, Default)]
struct NodeHistory {
    path: u64,
    /// The path of its last write or start.
    write_path: u64,
    started_at: u32,
    wrote_at: u32,
    /// Its last message of each type.
    received: [Option<Fingerprint>; TYPES],
    /// Its last record of each type.
    written: [Option<Fingerprint>; TYPES],
}

/// A summary of one handler.
#[derive(Default)]
struct Handler {
    path: u64,
    /// How its records compare with the node's previous ones.
    order: u64,
    writes: bool,
    answers: bool,
}

/// Follows one run, and lists its features.
pub(super) struct Features {
    nodes: Vec<NodeHistory>,
    /// How often each path has run.
    counts: [u8; SLOTS],
    /// The step at which each message was last sent.
    sent_at: [u32; SLOTS],
    answered_at: u32,
    /// The paths and nodes of the last two milestones.
    milestones: [(u64, usize); 2],
}

impl Features {
    pub(super) fn new(nodes: usize) -> Self {
        Self {
            nodes: vec![NodeHistory::default(); nodes],
            counts: [0; SLOTS],
            sent_at: [0; SLOTS],
            answered_at: 0,
            milestones: [(0, nodes); 2],
        }
    }

    /// Calls `emit` with each feature of one handler, which is an input followed by its effects.
    pub(super) fn observe(
        &mut self,
        handler: &[Observation],
        step: u32,
        mut emit: impl FnMut(Class, u64),
    ) {
        let [Observation::Input(node, trigger, input), effects @ ..] = handler else { return };
        let (node, starts) = (node.index(), *trigger == Trigger::Start);
        let Handler { path, order, writes, answers } = self.apply(node, effects, step);
        let kind = match trigger {
            Trigger::Start => 0,
            Trigger::Message(_) => 1,
            Trigger::Request => 2,
            Trigger::Timer => 3,
        };
        let path = mix(path, kind << 16 | u64::from(u16::from_le_bytes(input.variants)));

        let count = &mut self.counts[path as usize % SLOTS];
        *count = count.saturating_add(1);
        if matches!(count, 1 | 2 | 4 | 8) {
            emit(Class::Count, mix(path, (*count).into()));
        }
        let previous = std::mem::replace(&mut self.nodes[node].path, path);
        if previous != path {
            emit(Class::Pair, mix(previous, path));
        }
        if let Trigger::Message(sender) = trigger {
            let previous = self.nodes[node].received[type_of(input)].replace(*input);
            emit(Class::Order, mix(path ^ order, compare(input, previous)));
            if !effects.is_empty() {
                emit(Class::Age, mix(path, self.age(input, sender.index(), node)));
            }
        }

        if starts {
            self.nodes[node].started_at = step;
        }
        if answers {
            self.answered_at = step;
        }
        if writes {
            self.nodes[node].wrote_at = step;
            emit(Class::Records, self.compare_records(node));
        }
        if writes || starts {
            self.nodes[node].write_path = path;
            emit(Class::Writers, unordered(self.nodes.iter().map(|it| it.write_path)));
        }
        if writes || starts || answers {
            let [first, second] = self.milestones.map(|(path, on)| path ^ u64::from(on == node));
            emit(Class::Milestones, mix(mix(first, second), path));
            self.milestones = [self.milestones[1], (path, node)];
        }
    }

    /// Records a handler's messages and writes, and summarizes them. A loop counts as one effect.
    fn apply(&mut self, node: usize, effects: &[Observation], step: u32) -> Handler {
        let (mut handler, mut last_line) = (Handler::default(), 0);
        for effect in effects {
            let Observation::Effect(line, action, value) = effect else { continue };
            let is_first = std::mem::replace(&mut last_line, *line) != *line;
            if is_first {
                handler.path = mix(handler.path, (*line).into());
            }
            match action {
                Action::Write => {
                    let previous = self.nodes[node].written[type_of(value)].replace(*value);
                    if is_first {
                        handler.order = mix(handler.order, compare(value, previous));
                    }
                    handler.writes = true;
                }
                Action::Send => self.sent_at[slot_of(value, node)] = step,
                Action::Answer => handler.answers = true,
                Action::Other => {}
            }
        }
        handler
    }

    /// Returns a bit set of the milestones that have happened since a message was sent.
    fn age(&self, message: &Fingerprint, sender: usize, receiver: usize) -> u64 {
        let sent_at = self.sent_at[slot_of(message, sender)];
        let (from, to) = (&self.nodes[sender], &self.nodes[receiver]);
        let times = [from.started_at, from.wrote_at, to.started_at, to.wrote_at, self.answered_at];
        times.iter().fold(0, |bits, at| bits << 1 | u64::from(*at > sent_at))
    }

    fn compare_records(&self, node: usize) -> u64 {
        let relation = |pair: (&Option<Fingerprint>, &Option<Fingerprint>)| match pair {
            (None, _) => 0,
            (Some(_), None) => 1,
            (Some(own), Some(other)) if own.hash == other.hash => 2,
            (Some(own), Some(other)) => 3 + rank(own.numbers[0], other.numbers[0]),
        };
        unordered(self.nodes.iter().map(|other| {
            let pairs = self.nodes[node].written.iter().zip(&other.written);
            pairs.map(relation).fold(0, |code, relation| code << 3 | relation)
        }))
    }
}

fn type_of(value: &Fingerprint) -> usize {
    usize::from(value.variants[0]) % TYPES
}

fn slot_of(message: &Fingerprint, sender: usize) -> usize {
    mix(message.hash, sender as u64) as usize % SLOTS
}

/// Returns 0, 1 or 2 if `a` is less than, equal to or greater than `b`.
fn rank(a: u32, b: u32) -> u64 {
    u64::from(a >= b) + u64::from(a > b)
}

/// Encodes how each number of a value compares with that of the previous value.
fn compare(value: &Fingerprint, previous: Option<Fingerprint>) -> u64 {
    previous.map_or(0, |previous| {
        value.numbers.iter().zip(previous.numbers).fold(1, |code, (a, b)| code << 2 | rank(*a, b))
    })
}

/// Hashes a multiset.
fn unordered(words: impl Iterator<Item = u64>) -> u64 {
    words.fold(0, |sum, word| sum.wrapping_add(mix(word, 0)))
}

#[test]
fn features_depend_on_the_order_of_numbers_but_not_on_their_values_or_on_node_ids() {
    let features_of = |writes: [(u16, u32); 2]| {
        let (mut features, mut all) = (Features::new(3), Vec::new());
        for (step, (node, term)) in (1..).zip(writes) {
            let mut record = Fingerprint::default();
            let input = Observation::Input(node::NodeId(node), Trigger::Timer, record);
            std::hash::Hash::hash(&term, &mut record);
            let handler = [input, Observation::Effect(7, Action::Write, record)];
            features.observe(&handler, step, |class, key| all.push((class, key)));
        }
        all
    };
    assert_eq!(features_of([(0, 1), (1, 2)]), features_of([(2, 5), (0, 9)]));
    assert_ne!(features_of([(0, 1), (1, 2)]), features_of([(0, 2), (1, 1)]));
    assert_ne!(features_of([(0, 1), (1, 2)]), features_of([(0, 1), (0, 2)]));
}
