//! Single-server membership changes.

use super::*;

impl<M: Machine> Raft<M> {
    /// Handles a membership change at the leader.
    pub(super) fn on_change(&mut self, request: RequestId, members: Members, cx: &mut Cx<Self>) {
        let Role::Leader(leader) = &self.role else { return };
        if members.is_empty() {
            return cx.fail(request, "the last server cannot be removed");
        }
        // Majorities overlap only if the configurations differ by one server. And until an entry of
        // this term commits, a majority may not know an earlier leader's last change.
        let changing = self.members_at > self.commit;
        let term_begun = self.commit >= leader.no_op;
        if changing || !term_begun {
            cx.mark("membership change put off");
            return cx.retry(request, Some(self.me));
        }
        self.propose(request, Payload::Configuration { request, members }, cx);
    }

    /// Adopts the latest configuration in the log, committed or not.
    pub(super) fn find_members(&mut self) {
        (self.members, self.members_at) = self.members_as_of(self.log.last().index);
    }

    /// Returns the configuration as of `index`, and the index of the entry that introduced it.
    pub(super) fn members_as_of(&self, index: Index) -> (Members, Index) {
        let base = self.log.base().index;
        let behind = (base + 1..=index).rev().find_map(|at| match self.log.get(at)?.payload {
            Payload::Configuration { members, .. } => Some((members, at)),
            Payload::NoOp | Payload::Command { .. } => None,
        });
        behind.unwrap_or((self.snapshot.members, base))
    }

    /// Thesis 4.2.2: a leader that has committed its own removal steps down.
    pub(super) fn leave_if_removed(&mut self, cx: &mut Cx<Self>) {
        let removed = !self.members.contains(self.me) && self.members_at <= self.commit;
        if removed && matches!(self.role, Role::Leader(_)) {
            cx.mark("removed leader stepped down");
            self.follow(None, cx);
        }
    }
}
