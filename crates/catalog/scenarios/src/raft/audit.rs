//! Checks the safety properties of the Raft paper's figure 3, across all servers at every step.
//!
//! Only changes are checked: new log records and changed volatile state. Two checks are deferred
//! until other nodes could observe the change. A commit index is checked once the server's own disk
//! has caught up with it, and the leader of a one-member cluster is checked once its term is
//! durable.

use crate::violated;
use checkers::Judged;
use node::{Node, NodeId, Observe};
use protocols::replicated::{Config, Durable, Fact, Index, Members, Payload, Position, Term, View};
use std::collections::BTreeMap;
use world::ClusterView;

/// The state of the check that runs at every step: the entries, commits and servers checked so far.
pub struct Audit<C> {
    servers: Vec<Server>,
    /// Every entry that was ever durable, by index: its term, its predecessor's term and its
    /// payload.
    entries: Vec<Vec<(Term, Term, Payload<C>)>>,
    /// The committed entries by index: each one's term, and the term in which it was committed.
    committed: Vec<(Term, Term)>,
    /// The last committed configuration.
    members: Members,
    leaders: BTreeMap<Term, NodeId>,
}

/// One server's durable and volatile state.
#[derive(Clone, Default)]
struct Server {
    /// The number of log records already checked, and how often the log had been rewritten by then.
    seen: usize,
    rewrites: u32,
    term: Term,
    voted_for: Option<NodeId>,
    base: Position,
    /// The configuration at `base`, the last entry that the snapshot covers.
    members: Members,
    /// The terms of the entries after the base.
    terms: Vec<Term>,
    /// The index of the last committed entry in the server's log.
    held: Index,
    view: View,
}

impl Server {
    fn last(&self) -> Index {
        self.base.index + self.terms.len() as Index
    }

    fn term_at(&self, index: Index) -> Option<Term> {
        match index.checked_sub(self.base.index)? {
            0 => Some(self.base.term),
            behind => self.terms.get(behind as usize - 1).copied(),
        }
    }

    fn holds(&self, at: Position) -> bool {
        at.index <= self.base.index || self.term_at(at.index) == Some(at.term)
    }
}

impl<C> Default for Audit<C> {
    fn default() -> Self {
        Self {
            servers: Vec::new(),
            entries: Vec::new(),
            committed: Vec::new(),
            members: Members::default(),
            leaders: BTreeMap::new(),
        }
    }
}

fn broken(class: &'static str, message: String) -> Judged {
    violated("raft", class, message)
}

impl<C: Clone + Eq> Audit<C> {
    /// Checks the changes of the last step.
    pub fn step<N>(&mut self, scene: &dyn ClusterView<N>) -> Judged
    where
        N: Node<Config = Config> + Observe<Durable = Durable<C>, View = View>,
    {
        if self.servers.is_empty() {
            self.servers.resize(scene.nodes(), Server::default());
            let first = scene.config(NodeId(0)).into_iter().flat_map(|config| &config.members);
            self.members = first.copied().collect();
        }
        let changed = scene.changed();
        if let Some(id) = changed {
            let server = &mut self.servers[id.index()];
            if server.rewrites != scene.rewrites(id) {
                let Server { term, voted_for, held, view, .. } = *server;
                let rewrites = scene.rewrites(id);
                *server = Server { rewrites, term, voted_for, held, view, ..Server::default() };
            }
            let log = scene.durable(id);
            let new = N::durable(log.get(server.seen..).unwrap_or_default());
            server.seen = log.len();
            self.read(id, new)?;
        }
        for id in (0..self.servers.len() as u16).map(NodeId) {
            let Some(view) = scene.state(id).map(Observe::view) else { continue };
            if self.servers[id.index()].view != view {
                self.check_view(id, view)?;
            }
        }
        changed.map_or(Ok(()), |id| self.keeps(id))
    }

    /// Checks a server's new log records.
    fn read(&mut self, id: NodeId, facts: Durable<C>) -> Judged {
        for fact in facts {
            let server = &mut self.servers[id.index()];
            match fact {
                Fact::Term { term, voted_for } => Self::vote(id, server, term, voted_for)?,
                Fact::Entry { term, payload } => {
                    let before = server.terms.last().copied().unwrap_or(server.base.term);
                    server.terms.push(term);
                    let at = Position { index: server.last(), term };
                    self.matches(id, at, before, payload)?;
                }
                Fact::Truncated { from } => {
                    let kept = from.saturating_sub(server.base.index).saturating_sub(1);
                    server.terms.truncate(kept as usize);
                }
                Fact::Snapshot { last, members } => {
                    (server.base, server.members, server.terms) = (last, members, Vec::new());
                }
            }
        }
        Ok(())
    }

    /// Checks that a server's term never decreases, and that it votes at most once per term.
    fn vote(id: NodeId, server: &mut Server, term: Term, vote: Option<NodeId>) -> Judged {
        let before = (server.term, server.voted_for);
        (server.term, server.voted_for) = (term, vote);
        if before.0 > term {
            return broken(
                "term goes back",
                format!("the term of {id} regressed from {} to {term}", before.0),
            );
        }
        match before.1 {
            Some(other) if before.0 == term && vote != Some(other) => broken(
                "election safety",
                format!("{id} changed its vote in term {term} from {other} to {vote:?}"),
            ),
            _ => Ok(()),
        }
    }

    /// Checks log matching: entries with the same index and term have the same payload, and their
    /// predecessors have the same term.
    fn matches(&mut self, id: NodeId, at: Position, before: Term, payload: Payload<C>) -> Judged {
        let place = at.index as usize - 1;
        if self.entries.len() <= place {
            self.entries.resize_with(place + 1, Vec::new);
        }
        let known = &mut self.entries[place];
        match known.iter().find(|(term, ..)| *term == at.term) {
            None => {
                known.push((at.term, before, payload));
                Ok(())
            }
            Some((_, known, same)) if (*known, same) == (before, &payload) => Ok(()),
            Some(_) => broken(
                "log matching",
                format!(
                    "the entry of {id} at {at:?} conflicts with one seen earlier at that position"
                ),
            ),
        }
    }

    /// Checks a change in a server's volatile state.
    fn check_view(&mut self, id: NodeId, view: View) -> Judged {
        // The only member of a cluster elects itself within one step, before its new term is
        // durable.
        let alone = view.members == Members::default().with(id);
        if alone && view.leads && view.term > self.servers[id.index()].term {
            return Ok(());
        }
        if view.leads {
            self.leads(id, view.term)?;
        }
        if view.commit.index > self.servers[id.index()].last() {
            return Ok(());
        }
        let judged = self.commits(id, view);
        self.servers[id.index()].view = view;
        judged
    }

    /// Checks election safety and leader completeness.
    fn leads(&mut self, id: NodeId, term: Term) -> Judged {
        let known = *self.leaders.entry(term).or_insert(id);
        if known != id {
            return broken("election safety", format!("{known} and {id} both lead term {term}"));
        }
        let earlier = self.committed.iter().take_while(|(_, when)| *when < term).count();
        match earlier.checked_sub(1).map(|place| self.committed[place].0) {
            Some(of)
                if !self.servers[id.index()]
                    .holds(Position { index: earlier as Index, term: of }) =>
            {
                let message =
                    format!("{id} leads term {term} without the committed entry {earlier}@{of}");
                broken("leader completeness", message)
            }
            _ => Ok(()),
        }
    }

    /// Checks state machine safety, and that a leader's committed entries are durable on a
    /// majority.
    fn commits(&mut self, id: NodeId, view: View) -> Judged {
        let mut at = view.commit;
        let known = self.committed.len() as Index;
        let mut new = Vec::new();
        let mut members = None;
        while at.index > known {
            let entry = self.entries.get(at.index as usize - 1);
            let entry = entry.and_then(|same| same.iter().find(|(term, ..)| *term == at.term));
            let Some((_, before, payload)) = entry else {
                // The only member of a cluster can write and compact entries in one step, so they
                // are only ever seen in its snapshot.
                let Server { base, members: as_of_base, .. } = self.servers[id.index()];
                if at.index <= base.index {
                    members = members.or((at == base).then_some(as_of_base));
                    new.push((at.term, view.term));
                    let below = self.committed.last().map_or(0, |(term, _)| *term);
                    let term = if at.index - 1 == known { below } else { at.term };
                    at = Position { index: at.index - 1, term };
                    continue;
                }
                return broken(
                    "committed on no disk",
                    format!("{id} considers {at:?} committed, but no disk has that entry"),
                );
            };
            if let Payload::Configuration { members: these, .. } = payload {
                members = members.or(Some(*these));
            }
            new.push((at.term, view.term));
            at = Position { index: at.index - 1, term: *before };
        }
        if at.index > 0 && self.committed[at.index as usize - 1].0 != at.term {
            let other = self.committed[at.index as usize - 1].0;
            let message = format!(
                "{id} considers {at:?} committed, but the entry committed at that index has term \
                 {other}"
            );
            return broken("state machine safety", message);
        }
        self.committed.extend(new.into_iter().rev());
        self.members = members.unwrap_or(self.members);
        // A leader steps down as it commits its own removal, so also count a server that led this
        // term before the step.
        let before = self.servers[id.index()].view;
        let led = view.leads || before.leads && before.term == view.term;
        if led && view.commit.index > before.commit.index {
            self.on_majority(id, view)
        } else {
            Ok(())
        }
    }

    /// Checks that the entry at the leader's commit index is durable on a majority. The majority
    /// may be of the leader's latest configuration or of the last committed one, because the leader
    /// may have begun a membership change after committing.
    fn on_majority(&self, id: NodeId, view: View) -> Judged {
        let holders = self.holders(view.commit);
        let counted_by = [view.members, self.members];
        if counted_by.iter().any(|members| members.majority(holders)) {
            return Ok(());
        }
        let (at, members) = (view.commit, view.members);
        let message = format!(
            "{id} considers {at:?} committed, but only {holders:?} of {members:?} store it"
        );
        broken("committed without a majority", message)
    }

    /// Returns the servers that have the entry at position `at` on disk.
    fn holders(&self, at: Position) -> Members {
        let servers = (0..self.servers.len() as u16).map(NodeId);
        servers.filter(|id| self.servers[id.index()].holds(at)).collect()
    }

    /// Checks that a server keeps the entries committed in its current term or earlier, and that
    /// its snapshot has only committed entries. Entries committed in later terms are exempt,
    /// because the server may still follow an old leader that lacks them.
    fn keeps(&mut self, id: NodeId) -> Judged {
        let Server { base, members, term: now, .. } = self.servers[id.index()];
        // A server can commit and compact in one step, then crash before the commit is visible.
        let unsaid = base.index > self.committed.len() as Index;
        let holders = self.holders(base);
        if unsaid && (self.members.majority(holders) || members.majority(holders)) {
            self.commits(id, View { commit: base, term: now, ..View::default() })?;
        }
        let committed =
            |index: Index| self.committed.get(index as usize - 1).map(|(term, _)| *term);
        let server = &mut self.servers[id.index()];
        let Position { index, term } = base;
        if index > 0 && committed(index) != Some(term) {
            let message = format!("{id} has a snapshot up to {index}@{term}");
            return broken("snapshot of what is not committed", message);
        }
        let known = self.committed.iter().take_while(|(_, when)| *when <= now).count();
        let reach = server.last().min(known as Index);
        let same = |index: &Index| server.term_at(*index) == committed(*index);
        let held = (index + 1..=reach).rev().find(same).unwrap_or(index);
        if held < server.held {
            let message = format!("{id} lost the committed entry {}", held + 1);
            return broken("committed entry lost", message);
        }
        server.held = held;
        Ok(())
    }
}
