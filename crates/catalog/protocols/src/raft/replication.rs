//! Log replication.

use super::*;

impl<M: Machine> Raft<M> {
    /// Appends an entry at the leader, and records which client request is waiting for it.
    pub(super) fn propose(
        &mut self,
        request: RequestId,
        payload: Payload<M::Command>,
        cx: &mut Cx<Self>,
    ) {
        if let Role::Leader(leader) = &mut self.role {
            leader.waiting.insert(self.log.last().index + 1, request);
            self.append(payload, cx);
        }
    }

    /// Appends an entry at the leader, and sends it to all other servers.
    pub(super) fn append(&mut self, payload: Payload<M::Command>, cx: &mut Cx<Self>) {
        let entry = Entry { term: self.term, payload };
        self.log.push(entry.clone());
        self.find_members();
        // The leader counts itself towards the majority, so it must sync the entry first.
        cx.force(Record::Entry(entry));
        self.send_to_all(cx);
        self.advance_commit(cx);
    }

    pub(super) fn on_heartbeat(&mut self, cx: &mut Cx<Self>) {
        if let Role::Leader(_) = self.role {
            self.compact(cx);
            self.send_to_all(cx);
            cx.set_background_timer(self.config.heartbeat, Timer::Heartbeat);
        }
    }

    pub(super) fn send_to_all(&mut self, cx: &mut Cx<Self>) {
        for server in self.others().iter() {
            self.send_entries(server, cx);
        }
    }

    /// Sends a server its next batch of entries, or the snapshot if those were compacted.
    fn send_entries(&mut self, to: NodeId, cx: &mut Cx<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let (term, round, last) = (self.term, leader.round, self.log.last().index);
        // For a new peer, optimistically assume that it has all earlier entries.
        let new = Peer { next: last, matched: 0, round: 0 };
        let peer = leader.peers.entry(to).or_insert(new);
        let before = peer.next.saturating_sub(1);
        match self.log.term_at(before) {
            Some(prev_term) => {
                let entries = self.log.behind_index(before);
                let entries: Vec<_> =
                    entries.iter().take(self.config.batch.max(1) as usize).cloned().collect();
                peer.next += entries.len() as Index;
                let prev = Position { index: before, term: prev_term };
                cx.send(to, Msg::Append { term, round, prev, entries, commit: self.commit });
            }
            None => {
                peer.next = self.log.base().index + 1;
                let snapshot = self.snapshot.clone();
                cx.send(to, Msg::InstallSnapshot { term, round, snapshot });
            }
        }
    }

    /// Returns whether `from` leads the current term, entering `term` if it is newer. A stale
    /// leader is sent the term but no round, since it may since have won this term too.
    pub(super) fn follows(&mut self, from: NodeId, term: Term, cx: &mut Cx<Self>) -> bool {
        if term < self.term {
            let outcome = Outcome::Lacks(self.commit);
            cx.send(from, Msg::Appended { term: self.term, round: 0, outcome });
            return false;
        }
        self.follow(Some(from), cx);
        if term > self.term {
            self.enter(term, None, cx);
        }
        self.heard = Some(cx.now());
        self.await_election(cx);
        true
    }

    /// Appends a leader's entries, and returns the result.
    pub(super) fn on_append(
        &mut self,
        prev: Position,
        entries: Vec<Entry<M::Command>>,
        commit: Index,
        cx: &mut Cx<Self>,
    ) -> Outcome {
        self.compact(cx);
        // Entries before the start of the log are committed, so they match the leader's.
        let in_snapshot = prev.index < self.log.base().index;
        if !in_snapshot && self.log.term_at(prev.index) != Some(prev.term) {
            return Outcome::Lacks(self.commit);
        }
        let matched = prev.index + entries.len() as Index;
        // Keep matching entries and any that follow them: this message may be stale.
        let held = |(index, entry): &(Index, &Entry<M::Command>)| {
            *index <= self.log.base().index || self.log.term_at(*index) == Some(entry.term)
        };
        let held = (prev.index + 1..).zip(&entries).take_while(held).count();
        let new = &entries[held..];
        if let Some((last, before)) = new.split_last() {
            self.truncate(prev.index + 1 + held as Index, cx);
            // Forcing the last entry syncs the earlier ones too, before the response is sent.
            before.iter().for_each(|entry| cx.persist(Record::Entry(entry.clone())));
            cx.force(Record::Entry(last.clone()));
            new.iter().for_each(|entry| self.log.push(entry.clone()));
            self.find_members();
        }
        // Commit only up to `matched`, since later entries may differ from the leader's.
        self.commit_up_to(commit.min(matched), cx);
        Outcome::Matches(matched)
    }

    /// Drops the entries from index `from` on. They conflict with the leader's log, so none of them
    /// is committed.
    fn truncate(&mut self, from: Index, cx: &mut Cx<Self>) {
        if from <= self.log.last().index {
            cx.mark("follower's log truncated");
            self.log.truncate(from);
            cx.persist(Record::Truncate { from });
        }
    }

    /// Handles a follower's response to an append.
    pub(super) fn on_appended(
        &mut self,
        from: NodeId,
        term: Term,
        round: u64,
        outcome: Outcome,
        cx: &mut Cx<Self>,
    ) {
        if term > self.term {
            self.follow(None, cx);
            return self.enter(term, None, cx);
        }
        let last = self.log.last().index;
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(peer) = leader.peers.get_mut(&from).filter(|_| term == self.term) else { return };
        peer.round = peer.round.max(round);
        let behind = match outcome {
            Outcome::Matches(index) => {
                peer.matched = peer.matched.max(index);
                peer.next = peer.next.max(index + 1);
                peer.next <= last
            }
            Outcome::Lacks(index) => {
                peer.next = (index + 1).clamp(peer.matched + 1, last + 1);
                true
            }
        };
        if behind {
            self.send_entries(from, cx);
        }
        self.advance_commit(cx);
        self.serve_reads(cx);
    }

    /// Commits the latest entry of the leader's own term that a majority holds.
    fn advance_commit(&mut self, cx: &mut Cx<Self>) {
        let Role::Leader(leader) = &self.role else { return };
        let held = |index: Index| {
            let holders = leader.peers.iter().filter(|(_, peer)| peer.matched >= index);
            self.members.majority(holders.map(|(server, _)| *server).chain([self.me]).collect())
        };
        let own = |index: &Index| self.log.term_at(*index) == Some(self.term);
        let uncommitted = (self.commit + 1..=self.log.last().index).rev();
        if let Some(index) = uncommitted.take_while(own).find(|index| held(*index)) {
            self.commit_up_to(index, cx);
        }
    }
}
