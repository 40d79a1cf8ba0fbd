//! Adds the lines around each fault and each cited operation.
//!
//! A crash means little unless the trace shows what its machine was doing. So the trace shows the
//! last messages, writes and log line of each *victim*, a machine that a fault hits, and the
//! operations that the fault may have hit. It also shows the last messages of each operation that
//! the verdict cites.

use super::{Chooser, Reason, is_message, is_operation};
use crate::narration::Meaning;
use explorer::trace::parts::{FxHashSet, Rank};
use world::parts::Tag;
use world::{EventKind, Fault, FaultKind, Faults, Origin, TraceEvent};

/// The maximum number of requests shown because they were sent again.
const MAX_RESENT: usize = 4;
/// The maximum number of closed connections shown because they left a request unanswered.
const MAX_HANGUPS: usize = 2;

/// This many of the last cited operations show their messages even if none was late or faulted.
const LAST_CITED: usize = 3;
/// The maximum number of distinct requests shown for one cited operation.
const MAX_REQUESTS: usize = 7;
/// How many of a cited operation's last messages are shown, in either direction.
const LAST_MESSAGES: usize = 3;
/// The maximum number of late messages shown for one operation or victim. Also limits the faults
/// shown on one operation's messages.
const MAX_DISTURBED: usize = 2;
/// How many of a victim's last actions of each kind are shown.
const LAST_ACTIONS: usize = 2;

/// The kinds of faults that leave a machine's files alone.
const STALLS: Faults = Faults::of(&[
    FaultKind::Pause,
    FaultKind::Cut,
    FaultKind::SlowLink,
    FaultKind::Delay,
    FaultKind::Loss,
]);

/// A kind of event in which a machine takes part.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    /// Another machine sends this one a message.
    Incoming,
    /// The machine sends a message.
    Outgoing,
    /// The machine writes or syncs a file.
    Write,
    /// The machine creates, renames or removes a file.
    NameChange,
    /// The machine logs a line that is not a stack frame.
    Log,
}

impl Action {
    /// Returns whether an event is such an action of the machine `node`.
    fn matches(self, event: &TraceEvent, node: usize) -> bool {
        match self {
            Self::Incoming => is_message(event) && event.peer.is_some_and(|to| to.index() == node),
            _ if event.node.index() != node => false,
            Self::Outgoing => is_message(event),
            Self::Write => matches!(event.what, EventKind::Persist | EventKind::Force),
            Self::NameChange => {
                event.what == EventKind::Mark && event.tag.is_none() && event.peer.is_none()
            }
            Self::Log => event.is_log() && !event.text.starts_with(char::is_whitespace),
        }
    }
}

/// Returns the machines that a fault's event has hit. `fault` is the case's entry for it, if any.
fn victims(event: &TraceEvent, fault: Option<&Fault>) -> Vec<usize> {
    // A broken connection has an event at the end that notices it.
    let mut kind = fault.filter(|fault| !fault.is_service_only()).map(|fault| fault.kind.clone());
    let listed = kind.iter_mut().flat_map(|kind| kind.nodes_mut());
    let listed = Vec::from_iter(listed.map(|node| node.index()));
    if listed.is_empty() { vec![event.node.index()] } else { listed }
}

impl Chooser<'_> {
    /// Adds the context of all faults and cited operations. `faults` are those of the case.
    pub(super) fn add_context(&mut self, faults: &[Fault]) {
        self.add_latest(Meaning::Resent, MAX_RESENT);
        self.add_latest(Meaning::Hangup, MAX_HANGUPS);

        let mut injections = FxHashSet::default();
        for line in 0..self.lines.len() {
            let event = self.event(line);
            if self.lines[line].rank != Rank::Decisive {
                continue;
            }

            if event.what == EventKind::Invoke {
                self.add_messages_of_operation(line);
            } else if event.what == EventKind::Fault && injections.insert((event.origin, event.at))
            {
                let fault =
                    faults.iter().find(|fault| event.origin == Some(Origin::Fault(fault.id)));
                let hits_disk = fault.is_none_or(|fault| !STALLS.has(fault.kind.kind()));
                for node in victims(event, fault) {
                    self.add_hit(line, node);
                    self.add_surroundings(line, node, hits_disk);
                }
            }
        }

        // A failure that cites no operation, such as an exit, is at the end.
        if !self.events.iter().any(|event| event.tag == Some(Tag::Cited))
            && let Some(last) = (0..self.lines.len()).rfind(|line| !self.event(*line).is_log())
        {
            if self.placed[last].is_none() {
                self.promote([last], Reason::Context);
            }
            let hits_disk = true;
            self.add_surroundings(last, self.lines[last].node, hits_disk);
        }
    }

    /// Adds the last `count` lines with a meaning.
    fn add_latest(&mut self, meaning: Meaning, count: usize) {
        let lines = (0..self.lines.len()).rev().filter(|line| self.means(*line, meaning));
        self.promote(Vec::from_iter(lines.take(count)), Reason::Context);
    }

    /// Adds the last messages of a cited operation, if one of them was late or hit by a fault, or
    /// if the operation is among the last `LAST_CITED` cited ones.
    fn add_messages_of_operation(&mut self, invoke: usize) {
        let TraceEvent { node: client, origin, .. } = *self.event(invoke);
        let later = invoke + 1..self.lines.len();

        let mut messages = Vec::new();
        let mut faults = Vec::new();
        for line in later.clone() {
            let event = self.event(line);
            if is_operation(event) && event.origin == origin {
                break;
            }
            let is_own = event.peer.is_some_and(|peer| peer == client || event.node == client);
            if is_own && self.placed[line].is_none() {
                if is_message(event) {
                    messages.push(line);
                } else {
                    faults.push(line);
                }
            }
        }

        let late = messages.iter().copied().filter(|line| self.means(*line, Meaning::Late));
        let mut disturbed = Vec::from_iter(late.rev().take(MAX_DISTURBED));
        disturbed.extend(faults.into_iter().take(MAX_DISTURBED));
        let later_cited = later.filter(|line| self.event(*line).tag == Some(Tag::Cited));
        if disturbed.is_empty() && later_cited.count() >= LAST_CITED {
            return;
        }

        let mut requests = messages.clone();
        requests.retain(|line| self.groups[*line] == *line && self.event(*line).node == client);
        self.promote(disturbed, Reason::Context);
        self.promote(requests.into_iter().rev().take(MAX_REQUESTS), Reason::Related);
        self.promote(messages.into_iter().rev().take(LAST_MESSAGES), Reason::Related);
    }

    /// Adds a machine's last actions before the line `at`, its late messages after that line, and
    /// each client's latest operation. `hits_disk` says whether the fault can affect files.
    fn add_surroundings(&mut self, at: usize, node: usize, hits_disk: bool) {
        self.add_last_actions(at, node, hits_disk);

        let is_late = |line: &usize| {
            let event = self.event(*line);
            (Action::Incoming.matches(event, node) || Action::Outgoing.matches(event, node))
                && self.means(*line, Meaning::Late)
        };
        let late = (at + 1..self.lines.len()).filter(is_late).take(MAX_DISTURBED);
        self.promote(Vec::from_iter(late), Reason::Related);

        // Each client's latest operation may be the one that the fault has hit.
        let mut clients = FxHashSet::default();
        let invokes = (0..at).rev().filter(|line| self.event(*line).what == EventKind::Invoke);
        let latest = Vec::from_iter(invokes.filter(|line| clients.insert(self.lines[*line].node)));
        self.promote_nearest_first(latest);
    }

    /// Adds a machine's last actions of each kind before the line `at`. Only those after both its
    /// latest boot and the run's first call count.
    fn add_last_actions(&mut self, at: usize, node: usize, hits_disk: bool) {
        let is_boot = |line: &usize| {
            let event = self.event(*line);
            event.what == EventKind::Boot && event.node.index() == node
        };
        let boot = (0..at).rfind(is_boot).unwrap_or(0);
        let first_call = (0..at).find(|line| self.event(*line).what == EventKind::Invoke);
        let start = boot.max(first_call.unwrap_or(at));

        // In a trace with decoded requests, the machine's files matter only if it restarts.
        let restarts = (at..self.lines.len()).any(|line| is_boot(&line));
        let shows_files = hits_disk && (!self.is_decoded || restarts);

        let mut wanted = vec![(Action::Incoming, LAST_ACTIONS), (Action::Outgoing, LAST_ACTIONS)];
        if shows_files {
            wanted.extend([(Action::Write, LAST_ACTIONS), (Action::NameChange, LAST_ACTIONS)]);
        }
        if !self.is_decoded {
            wanted.push((Action::Log, 1));
        }

        for (action, count) in wanted {
            let undecoded = (start..at).rev().filter(|line| self.placed[*line].is_none());
            let last = undecoded.filter(|line| self.is_action(*line, action, node)).take(count);
            self.promote_nearest_first(Vec::from_iter(last));
        }

        // A file from the machine's start, such as a lock, can outlive its process.
        if shows_files {
            let last = (boot..at).rfind(|line| self.is_action(*line, Action::NameChange, node));
            self.promote(last, Reason::Related);
        }
    }

    fn is_action(&self, line: usize, action: Action, node: usize) -> bool {
        action.matches(self.event(line), node) && !self.means(line, Meaning::Preemption)
    }

    /// Adds some lines. The first is nearest to the fault, and so gets a better reason.
    fn promote_nearest_first(&mut self, lines: Vec<usize>) {
        self.promote(lines.first().copied(), Reason::Context);
        self.promote(lines, Reason::Related);
    }
}
