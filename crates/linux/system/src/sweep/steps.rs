//! Finds the *steps* of a call: the places at which the sweep puts a fault or a hold.
//!
//! A run without faults records each machine's *effects*, such as sends, writes and syncs. Each
//! step costs several cases, so most effects are left out: those of clients, those that an idle
//! system has too, and those that only continue the message or the writes before them.

use node::NodeId;
use service::scenario::sweep::{Effect, Insight};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// A longer pause between two effects ends a burst, in nanoseconds.
const BURST_GAP: u64 = 6_000_000;
/// Sends on one connection that are closer than this are one message, such as a head and a body.
const MESSAGE_GAP: u64 = 500_000;

/// What a machine does in an effect, regardless of when.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Activity {
    node: NodeId,
    label: String,
}

impl Activity {
    fn of(effect: &Effect) -> Self {
        Self { node: effect.node, label: effect.label.clone() }
    }
}

/// A message of a machine, or the first of its consecutive writes.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) effect: Effect,
    /// Its position among the call's effects with that machine and label, from 1.
    pub(crate) nth: u32,
    /// The last send of a message that has several, or else `effect` again.
    pub(crate) last_effect: Effect,
    /// Like `nth`, for `last_effect`.
    pub(crate) last_nth: u32,
    /// Whether it causes a sync, as `COMMIT` does, or is the first to follow one, as its reply is.
    pub(crate) is_near_sync: bool,
    /// Whether it is a message that commits a write, or causes a sync. On a machine that is no
    /// other's store, it is instead a write that a sync follows.
    pub(crate) is_commit: bool,
    /// What it does, in the words of its protocol if that is known.
    pub(crate) text: String,
}

impl Step {
    /// Returns its receiver, if it is a message.
    pub(crate) fn peer(&self) -> Option<NodeId> {
        self.effect.sent.map(|sent| sent.to)
    }

    /// Returns whether it is a message to the end that has connected.
    pub(crate) fn is_reply(&self) -> bool {
        self.effect.sent.is_some_and(|sent| sent.stream % 2 == 0)
    }

    /// Returns the number of its connection, if it is a message.
    pub(crate) fn connection(&self) -> Option<u64> {
        self.effect.sent.map(|sent| sent.stream / 2)
    }

    /// Returns the same step, placed at its last send. Only then is a message complete.
    pub(crate) fn at_end(&self) -> Self {
        Self { effect: self.last_effect.clone(), nth: self.last_nth, ..self.clone() }
    }
}

fn effects_during(run: &Insight, time: Range<u64>) -> Vec<&Effect> {
    run.effects.iter().filter(|effect| time.contains(&effect.at)).collect()
}

/// Returns what the machines do by themselves, in a run without calls up to this time.
pub(crate) fn idle(run: &Insight, until: u64) -> BTreeSet<Activity> {
    effects_during(run, run.setup_end..until).into_iter().map(Activity::of).collect()
}

/// Returns the steps within a time. The first `servers` machines have steps, and clients have none.
pub(crate) fn find(
    run: &Insight,
    time: Range<u64>,
    idle: &BTreeSet<Activity>,
    servers: usize,
) -> Vec<Step> {
    let effects = effects_during(run, time);
    let mut finder = Finder::default();
    let mut counts = BTreeMap::<Activity, u32>::new();

    for burst in effects.chunk_by(|earlier, later| later.at - earlier.at <= BURST_GAP) {
        // A burst is judged as a whole. A worker's poll is noise if it finds nothing, but the same
        // poll is a step if the job's work follows it.
        let is_idle = burst.iter().all(|effect| idle.contains(&Activity::of(effect)));

        for effect in burst {
            // An anchor counts every effect with its label, so the skipped ones count here too.
            let nth = counts.entry(Activity::of(effect)).or_default();
            *nth += 1;

            if !is_idle && effect.node.index() < servers {
                finder.visit(run, effect, *nth);
            }
        }

        finder.writing.clear();
    }

    for step in &mut finder.steps {
        let sending = step.effect.at..=step.last_effect.at;
        step.is_commit |= run.commits.iter().any(|at| sending.contains(at));
    }
    finder.steps
}

/// Returns the indices of a call's commits. Without any, its last message to a store stands in, or
/// else each of its writes to a disk.
pub(crate) fn commits(steps: &[Step]) -> Vec<usize> {
    let indices = |selects: &dyn Fn(&Step) -> bool| {
        Vec::from_iter((0..steps.len()).filter(|index| selects(&steps[*index])))
    };

    // SQLite syncs its journal and then its data. Only the former begins a further transaction.
    let first_write = steps.iter().find(|step| step.is_commit && step.peer().is_none());
    let is_like_first =
        |step: &Step| first_write.is_some_and(|first| first.effect.label == step.effect.label);
    let commits = indices(&|step| step.is_commit && (step.peer().is_some() || is_like_first(step)));
    if !commits.is_empty() {
        return commits;
    }

    match steps.iter().rposition(|step| step.peer().is_some() && !step.is_reply()) {
        Some(last_message) => vec![last_message],
        None => indices(&|step| step.peer().is_none()),
    }
}

/// Returns the index of the step that answers a message.
pub(crate) fn reply_to(steps: &[Step], message: usize) -> Option<usize> {
    let connection = steps[message].connection()?;
    (message..steps.len())
        .find(|index| steps[*index].connection() == Some(connection) && steps[*index].is_reply())
}

/// The steps so far, and what each machine has just done.
#[derive(Default)]
struct Finder {
    steps: Vec<Step>,
    /// The machines that are in a series of writes.
    writing: BTreeSet<NodeId>,
    /// The machines that have synced since their last step.
    synced: BTreeSet<NodeId>,
}

impl Finder {
    fn visit(&mut self, run: &Insight, effect: &Effect, nth: u32) {
        let node = effect.node;
        let is_step = match effect.label.split(' ').next() {
            Some("write" | "remove") => self.writing.insert(node),
            // A rename publishes the writes before it. A restart would find that state, so the
            // next write is a new step.
            Some("rename") => !self.writing.remove(&node),
            Some("sync") => {
                self.note_sync(node);
                false
            }
            _ if effect.sent.is_some() => {
                self.writing.remove(&node);
                !self.extend_message(effect, nth)
            }
            _ => false,
        };

        if is_step {
            let is_near_sync = self.synced.remove(&node);
            let text = describe(run, effect);
            self.steps.push(Step {
                effect: effect.clone(),
                nth,
                last_effect: effect.clone(),
                last_nth: nth,
                is_near_sync,
                is_commit: false,
                text,
            });
        }
    }

    /// Marks the steps around a sync. The last message to its machine has probably caused it.
    fn note_sync(&mut self, node: NodeId) {
        self.writing.remove(&node);
        self.synced.insert(node);

        if let Some(cause) = self.steps.iter_mut().rfind(|step| step.peer() == Some(node)) {
            cause.is_near_sync = true;
        }

        let request =
            self.steps.iter().rposition(|step| step.peer() == Some(node) && !step.is_reply());
        let is_own_write = |step: &Step| step.effect.node == node && step.peer().is_none();
        if let Some(commit) = request.or(self.steps.iter().rposition(is_own_write)) {
            self.steps[commit].is_commit = true;
        }
    }

    /// Adds a send to the last step if it continues that message. Returns whether it does.
    fn extend_message(&mut self, send: &Effect, nth: u32) -> bool {
        let Some(step) = self.steps.last_mut() else { return false };
        if step.effect.sent != send.sent || send.at - step.effect.at > MESSAGE_GAP {
            return false;
        }

        step.last_effect = send.clone();
        step.last_nth = nth;
        true
    }
}

/// Describes an effect by its decoded message, as in `send COMMIT to db`, or else by its label.
fn describe(run: &Insight, effect: &Effect) -> String {
    let receiver = effect.label.rsplit(' ').next().unwrap_or_default();
    match run.names.get(&effect.at) {
        Some(message) => format!("send {message} to {receiver}"),
        None => effect.label.clone(),
    }
}
