//! Leader election, with Pre-Vote.

use super::*;

impl<M: Machine> Raft<M> {
    /// Resets the election timer to a random timeout, which makes split votes rare.
    pub(super) fn await_election(&mut self, cx: &mut Cx<Self>) {
        let shortest = self.config.election;
        let more = u64::try_from(shortest.as_nanos()).unwrap_or(u64::MAX);
        let more = Duration::from_nanos(cx.rng().below(more));
        cx.set_background_timer(shortest.saturating_add(more), Timer::Election);
    }

    /// Starts a Pre-Vote, unless this server is not a member of the cluster.
    pub(super) fn on_election_timeout(&mut self, cx: &mut Cx<Self>) {
        if let Role::Leader(_) = self.role {
            return;
        }
        self.await_election(cx);
        let removed = !self.members.contains(self.me) && self.members_at <= self.commit;
        if removed {
            return self.follow(None, cx);
        }
        self.role = Role::PreCandidate { votes: Members::default().with(self.me) };
        for server in self.others().iter() {
            cx.send(server, Msg::RequestPreVote { term: self.term + 1, last: self.log.last() });
        }
        self.count_votes(cx);
    }

    /// Answers whether this server would vote for the candidate in `term`. Changes no state.
    pub(super) fn on_request_pre_vote(
        &self,
        candidate: NodeId,
        term: Term,
        last: Position,
        cx: &mut Cx<Self>,
    ) {
        if self.hears_a_leader(cx) {
            return;
        }
        let granted = term > self.term && self.is_up_to_date(last);
        cx.send(candidate, Msg::PreVote { term: if granted { term } else { self.term }, granted });
    }

    /// Handles a response to `RequestPreVote`. A grant is counted, and a refusal that carries a
    /// newer term moves this server to that term.
    pub(super) fn on_pre_vote(
        &mut self,
        from: NodeId,
        term: Term,
        granted: bool,
        cx: &mut Cx<Self>,
    ) {
        if !granted && term > self.term {
            self.follow(None, cx);
            self.enter(term, None, cx);
        } else if let Role::PreCandidate { votes } = &mut self.role
            && term == self.term + 1
        {
            *votes = votes.with(from);
            self.count_votes(cx);
        }
    }

    /// Becomes a candidate in the next term, and requests votes.
    fn stand(&mut self, cx: &mut Cx<Self>) {
        self.await_election(cx);
        // Force the new term and the self-vote before sending any `RequestVote`.
        self.enter(self.term + 1, Some(self.me), cx);
        self.role = Role::Candidate { votes: Members::default().with(self.me) };
        for server in self.others().iter() {
            cx.send(server, Msg::RequestVote { term: self.term, last: self.log.last() });
        }
        self.count_votes(cx);
    }

    /// Handles a candidate's request for a vote.
    pub(super) fn on_request_vote(
        &mut self,
        candidate: NodeId,
        term: Term,
        last: Position,
        cx: &mut Cx<Self>,
    ) {
        if self.hears_a_leader(cx) {
            return;
        }
        let newer = term > self.term;
        // One vote per term; the vote for the same candidate may be repeated.
        let free = newer || self.voted_for.is_none_or(|voted| voted == candidate);
        let up_to_date = self.is_up_to_date(last);
        let granted = term >= self.term && free && up_to_date;
        if newer || granted {
            self.follow(None, cx);
        }
        // Force the term and the vote before responding.
        if granted && (newer || self.voted_for.is_none()) {
            self.enter(term, Some(candidate), cx);
        } else if newer {
            self.enter(term, None, cx);
        }
        if granted {
            self.await_election(cx);
        } else if free && !up_to_date {
            cx.mark("vote refused to an older log");
        }
        cx.send(candidate, Msg::Vote { term: self.term, granted });
    }

    /// Counts a vote.
    pub(super) fn on_vote(&mut self, from: NodeId, term: Term, granted: bool, cx: &mut Cx<Self>) {
        if term > self.term {
            self.follow(None, cx);
            self.enter(term, None, cx);
        } else if let Role::Candidate { votes } = &mut self.role
            && term == self.term
            && granted
        {
            *votes = votes.with(from);
            self.count_votes(cx);
        }
    }

    fn count_votes(&mut self, cx: &mut Cx<Self>) {
        match self.role {
            Role::PreCandidate { votes } if self.members.majority(votes) => self.stand(cx),
            Role::Candidate { votes } if self.members.majority(votes) => self.lead(cx),
            _ => {}
        }
    }

    /// Becomes leader, and begins the term with a no-op entry.
    fn lead(&mut self, cx: &mut Cx<Self>) {
        if self.log.last().term > 0 {
            cx.mark("leader changed");
        }
        cx.cancel_timer(Timer::Election);
        self.role = Role::Leader(Leader {
            no_op: self.log.last().index + 1,
            peers: BTreeMap::new(),
            waiting: BTreeMap::new(),
            round: 0,
            reads: Vec::new(),
        });
        self.append(Payload::NoOp, cx);
        cx.set_background_timer(self.config.heartbeat, Timer::Heartbeat);
    }

    /// Enters `term` with the vote `voted_for`. Both are synced to the log before any message that
    /// depends on them is sent.
    pub(super) fn enter(&mut self, term: Term, voted_for: Option<NodeId>, cx: &mut Cx<Self>) {
        (self.term, self.voted_for) = (term, voted_for);
        cx.force(Record::Term { term, voted_for });
    }

    /// Returns whether this server leads, or has heard from a leader within the minimum election
    /// timeout (thesis 4.2.3).
    fn hears_a_leader(&self, cx: &mut Cx<Self>) -> bool {
        let now = cx.now();
        let recently = |heard: Duration| now < heard.saturating_add(self.config.election);
        matches!(self.role, Role::Leader(_)) || self.heard.is_some_and(recently)
    }

    /// Returns whether a log that ends at `last` is at least as up to date as this server's.
    fn is_up_to_date(&self, last: Position) -> bool {
        let own = self.log.last();
        (last.term, last.index) >= (own.term, own.index)
    }
}
