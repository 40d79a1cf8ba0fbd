//! Finds the *steps* of a call: the places at which the sweep puts a fault or a hold.
//!
//! A run without faults records each machine's *effects*, such as sends, writes and syncs. Each
//! step costs several cases, so most effects are left out: those of clients, those that an idle
//! system has too, and those that only continue the message or the writes before them.
//!
//! A *burst* is a series of effects without a long pause. A *store* is a server that others send
//! their data to, such as a database. A machine's *epoch* counts how often it has released a file
//! lock or emptied a file, so writes in different epochs belong to different transactions.

use node::NodeId;
use service::scenario::sweep::{Effect, Insight, SideFile};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use world::parts::Syscall;

/// A longer pause between two effects ends a burst.
const BURST_GAP_NS: u64 = 6_000_000;
/// Sends on one connection that are closer than this are one message, such as a head and a body.
const MESSAGE_GAP_NS: u64 = 500_000;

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

/// A message of a machine, or the first of its consecutive writes to one file.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) effect: Effect,
    /// Its position among the call's effects with that machine and label, from 1.
    pub(crate) nth: u32,
    /// The effect that completes the step: the last send of a message in several parts, or the
    /// write if `effect` is the read before it. Otherwise it equals `effect`.
    pub(crate) last_effect: Effect,
    /// Like `nth`, for `last_effect`.
    pub(crate) last_nth: u32,
    /// Whether the step causes a sync, as `COMMIT` does, or is its machine's first step after a
    /// sync, as the reply to `COMMIT` is.
    pub(crate) is_near_sync: bool,
    /// Whether the step makes data durable: a message that commits a write or causes a sync. If the
    /// syncing machine has received no request from another server, its last write before the sync
    /// counts instead.
    pub(crate) is_commit: bool,
    /// What it does, in the words of its protocol if that is known.
    pub(crate) text: String,
    /// The short form of the message that it sends, if its protocol is known.
    pub(crate) message: Option<String>,
}

impl Step {
    /// Returns its receiver, if it is a message.
    pub(crate) fn peer(&self) -> Option<NodeId> {
        self.effect.sent.map(|sent| sent.to)
    }

    /// Returns whether the step is a message to the end that opened the connection.
    pub(crate) fn is_reply(&self) -> bool {
        // Connection `n` has the streams `2n`, toward the end that has connected, and `2n + 1`.
        self.effect.sent.is_some_and(|sent| sent.stream % 2 == 0)
    }

    /// Returns whether it is an HTTP/1 message, which an error can replace.
    pub(crate) fn is_answerable(&self) -> bool {
        self.effect.sent.is_some_and(|sent| sent.is_answerable)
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

fn effects_during(run: &Insight, time_ns: Range<u64>) -> Vec<&Effect> {
    run.effects.iter().filter(|effect| time_ns.contains(&effect.at)).collect()
}

/// Returns what the machines do by themselves, in a run without calls up to this time.
pub(crate) fn idle(run: &Insight, until_ns: u64) -> BTreeSet<Activity> {
    effects_during(run, run.setup_end..until_ns).into_iter().map(Activity::of).collect()
}

/// Returns the steps within a time. The first `servers` machines have steps, and clients have none.
pub(crate) fn find(
    run: &Insight,
    time_ns: Range<u64>,
    idle: &BTreeSet<Activity>,
    servers: usize,
) -> Vec<Step> {
    let effects = effects_during(run, time_ns);
    let mut finder = Finder::default();
    let mut counts = BTreeMap::<Activity, u32>::new();

    for burst in effects.chunk_by(|earlier, later| later.at - earlier.at <= BURST_GAP_NS) {
        // A burst is judged as a whole. A worker's poll is noise if it finds nothing, but the same
        // poll is a step if the job's work follows it.
        let is_idle = burst.iter().all(|effect| idle.contains(&Activity::of(effect)));

        for effect in burst {
            // A fault is placed at the nth effect with a label, so skipped effects must be counted
            // too.
            let nth = counts.entry(Activity::of(effect)).or_default();
            *nth += 1;

            if !is_idle && effect.node.index() < servers {
                finder.visit(run, effect, *nth);
            }
        }

        finder.writing.clear();
    }

    // The decoders know further commits, such as those of a store that does not sync.
    for step in &mut finder.steps {
        let sending = step.effect.at..=step.last_effect.at;
        step.is_commit |= run.commits.iter().any(|at| sending.contains(at));
    }
    finder.steps
}

/// Returns the indices of a call's commits and renames. If the call has no commit, its last request
/// to another server is used instead. Without such a request, all its disk writes are used.
pub(crate) fn commits(steps: &[Step]) -> Vec<usize> {
    let indices = |selects: &dyn Fn(&Step) -> bool| {
        Vec::from_iter((0..steps.len()).filter(|index| selects(&steps[*index])))
    };

    let mut commits = indices(&|step| counts_as_commit(step, steps));
    if commits.is_empty() {
        commits = match requests(steps).last() {
            Some(last_message) => vec![last_message],
            None => indices(&|step| step.peer().is_none()),
        };
    }

    // A rename publishes a file, such as an upload whose row has just been committed.
    commits.extend(indices(&|step| step.effect.call == Some(Syscall::Rename)));
    commits.sort_unstable();
    commits.dedup();
    commits
}

/// Returns whether one of a call's `steps` counts as a commit.
///
/// SQLite commits atomically, however it syncs and copies its pages. So only the first write of
/// each transaction counts, which is to a *side file*: the journal or the log of its database.
fn counts_as_commit(step: &Step, steps: &[Step]) -> bool {
    let effect = &step.effect;
    let Some(database) = database_of(effect) else {
        // A write to the database itself only copies what its side file has committed.
        let mut databases = steps.iter().filter_map(|other| database_of(&other.effect));
        return step.is_commit && databases.all(|database| effect.file() != Some(database));
    };

    // SQLite releases a lock between two transactions, so each has an epoch of its own.
    let mut on_machine =
        steps.iter().map(|other| &other.effect).filter(|other| other.node == effect.node);
    let first = on_machine
        .clone()
        .find(|other| other.epoch == effect.epoch && database_of(other) == Some(database));
    let is_first = first.is_some_and(|first| std::ptr::eq(first, effect));

    // With an exclusive lock, only syncs separate the transactions.
    let never_unlocks = on_machine.all(|other| other.epoch == effect.epoch);
    effect.call == Some(Syscall::Write) && (is_first || never_unlocks && step.is_commit)
}

/// Returns the SQLite database whose side file an effect uses, if it uses one.
fn database_of(effect: &Effect) -> Option<&str> {
    effect.side_file().map(|(database, _)| database)
}

/// Returns the indices of the steps that are requests from one server to another.
pub(crate) fn requests(steps: &[Step]) -> impl Iterator<Item = usize> {
    (0..steps.len()).filter(|index| steps[*index].peer().is_some() && !steps[*index].is_reply())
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
    /// The last write of each machine that is in a series of them.
    writing: BTreeMap<NodeId, Effect>,
    /// The machines that have synced since their last step.
    synced: BTreeSet<NodeId>,
    /// Each machine's first read under its current lock.
    reads: BTreeMap<NodeId, Numbered>,
}

/// An effect, with its position as in [`Step::nth`].
struct Numbered {
    effect: Effect,
    nth: u32,
}

impl Finder {
    /// Handles the next effect, and adds a step if it begins one.
    fn visit(&mut self, run: &Insight, effect: &Effect, nth: u32) {
        let node = effect.node;
        let is_step = match effect.call {
            // SQLite can rebuild the index of its log, so that file holds no data.
            _ if matches!(effect.side_file(), Some((_, SideFile::Index))) => false,
            // A crash can separate two files or two transactions, even without a sync between them.
            Some(Syscall::Write) => self
                .writing
                .insert(node, effect.clone())
                .is_none_or(|last| (&last.label, last.epoch) != (&effect.label, effect.epoch)),
            Some(Syscall::Read) => {
                if self.reads.get(&node).is_none_or(|first| first.effect.epoch != effect.epoch) {
                    self.reads.insert(node, Numbered { effect: effect.clone(), nth });
                }
                false
            }
            Some(Syscall::Unlink) => self.writing.insert(node, effect.clone()).is_none(),
            // A rename publishes the writes before it. A restart would find that state, so the
            // next write is a new step.
            Some(Syscall::Rename) => {
                self.writing.remove(&node).is_none_or(|last| last.epoch != effect.epoch)
            }
            Some(Syscall::Sync) => {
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
            self.add_step(run, effect, nth);
        }
    }

    fn add_step(&mut self, run: &Insight, effect: &Effect, nth: u32) {
        // Without a journal on disk, SQLite writes only after it has locked out all readers. So the
        // step begins at the preceding read of the same file, when a concurrent request can still
        // read too.
        let leads_to_effect = |read: &Numbered| {
            read.effect.file() == effect.file() && read.effect.epoch == effect.epoch
        };
        let read = self.reads.remove(&effect.node).filter(leads_to_effect);
        let first = read.unwrap_or_else(|| Numbered { effect: effect.clone(), nth });

        self.steps.push(Step {
            effect: first.effect,
            nth: first.nth,
            last_effect: effect.clone(),
            last_nth: nth,
            is_near_sync: self.synced.remove(&effect.node),
            is_commit: false,
            text: describe(run, effect),
            message: run.names.get(&effect.at).cloned(),
        });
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
        let Some(commit) = request.or(self.steps.iter().rposition(is_own_write)) else { return };
        self.steps[commit].is_commit = true;

        // A file that is rewritten has two steps: it is emptied, and then filled.
        if let [.., emptied, filled] = &mut self.steps[..=commit] {
            let file = filled.effect.file();
            let is_same_machine = emptied.effect.node == filled.effect.node;
            emptied.is_commit |= is_same_machine && file.is_some() && emptied.effect.file() == file;
        }
    }

    /// Adds a send to the last step if it continues that message. Returns whether it does.
    fn extend_message(&mut self, send: &Effect, nth: u32) -> bool {
        let Some(step) = self.steps.last_mut() else { return false };
        let stream = |effect: &Effect| effect.sent.map(|sent| sent.stream);
        if stream(&step.effect) != stream(send) || send.at - step.effect.at > MESSAGE_GAP_NS {
            return false;
        }

        step.last_effect = send.clone();
        step.last_nth = nth;
        true
    }
}

/// Describes an effect by its decoded message, as in `send COMMIT to db`, or else by its label.
fn describe(run: &Insight, effect: &Effect) -> String {
    match run.names.get(&effect.at) {
        Some(message) => format!("send {message} to {}", effect.object),
        None => effect.label.clone(),
    }
}
