//! The checks at the end of a run.

use super::{Account, Call, Commit, Roles, Rules};
use checkers::commit::{ClientResult, Outcome as Stands};
use checkers::conservation::Ledger;
use checkers::{Judged, Verdict};
use explorer::Run;
use history::{Actor, Operation, Outcome as Answer};
use node::{NodeId, RequestId};
use protocols::commit::{
    Action, Config, Durable, Item, Op, Outcome, Presume, Ret, Role, TxId, View,
};
use std::time::Duration;
use world::Case;

/// Checks AC5: once faults heal, every transaction is decided and every lock released.
pub fn settled<N: Commit>(run: &Run<N>) -> Verdict {
    let views: Vec<(NodeId, View)> = crate::views(run.scene).collect();
    if views.iter().all(|(_, view)| view.is_idle()) {
        return Verdict::Holds;
    }
    type First = fn(&View) -> Option<&TxId>;
    let waiting: [(_, First); 5] = [
        ("in doubt", |view| view.in_doubt.first()),
        ("orphan lock", |view| view.locks.first().map(|(_, tx)| tx)),
        ("work without a vote", |view| view.working.first()),
        ("commit without an end", |view| view.unacked.first()),
        ("undecided", |view| view.undecided.first()),
    ];
    let found = waiting.into_iter().find_map(|(class, first)| {
        views.iter().find_map(|(node, view)| Some((class, *node, *first(view)?)))
    });
    let Some((class, node, tx)) = found else { return Verdict::Holds };
    let who = Roles::of(&run.case.nodes).role(node);
    Verdict::violated(
        "progress",
        class,
        format!("{tx:?} is still unresolved at {who} after the faults healed"),
    )
}

/// Checks AC1 (agreement) on the final volatile state. Call this before `settled`: a disagreement
/// would fail that check too, and be reported as the wrong violation.
pub fn agreed<N: Commit>(run: &Run<N>) -> Verdict {
    let mut rules = Rules::new(Roles::of(&run.case.nodes).parts(run.case.nodes.len()));
    let believed = run.ids().filter_map(|node| Some((node, run.state(node)?.view().decisions)));
    let mut believed = believed.flat_map(|(node, all)| all.into_iter().map(move |one| (node, one)));
    Verdict::from(believed.try_for_each(|(node, (tx, outcome))| {
        let outcome = match outcome {
            Outcome::Commit => Stands::Commit,
            Outcome::Abort => Stands::Abort,
        };
        rules.stands_for(tx, node.index(), outcome)
    }))
}

/// Checks that responses match the logs, and that each balance matches the applied operations.
pub fn verdicts<N: Commit>(run: &Run<N>) -> Verdict {
    let roles = Roles::of(&run.case.nodes);
    let end = End {
        rules: Rules::new(roles.parts(run.case.nodes.len())),
        operations: run.history().operations(),
        durable: roles.participants.iter().map(|node| N::durable(run.durable(*node))).collect(),
        views: roles.participants.iter().map(|node| Some(run.state(*node)?.view())).collect(),
        case: run.case,
        roles,
    };
    Verdict::from(end.judge(run))
}

/// The final state of a run.
struct End<'a> {
    case: &'a Case<Op, Config>,
    roles: Roles,
    rules: Rules,
    operations: Vec<Operation<'a, Op, Ret>>,
    /// Each participant's durable state.
    durable: Vec<Durable>,
    /// Each participant's volatile state, unless it has failed permanently.
    views: Vec<Option<View>>,
}

impl End<'_> {
    fn judge<N: Commit>(&self, run: &Run<N>) -> Judged {
        self.check_responses()?;
        self.balanced()?;
        self.no_trivial_abort(run)
    }

    fn call(&self, operation: &Operation<Op, Ret>) -> Option<Call> {
        let Actor::Client(client) = operation.actor else { return None };
        Some(Call(RequestId { client: self.case.client_node(client), call: operation.call }))
    }

    fn is_applied(&self, at: u16, call: Call) -> bool {
        let applied = &self.durable[usize::from(at)].applied;
        applied.binary_search_by_key(&call.0, |(id, _)| *id).is_ok()
    }

    /// Returns whether participant `at` has applied `call`, or is certain to. Under presumed commit
    /// the COMMIT record is not forced, so a logged PREPARE counts as committed if it is neither in
    /// doubt nor aborted.
    fn is_certain(&self, at: u16, call: Call) -> bool {
        let node = self.roles.participants[usize::from(at)];
        let presumed = self.case.nodes[node.index()].presume == Presume::Commit;
        let view = self.views[usize::from(at)].as_ref().filter(|_| presumed);
        let ended = |tx| {
            view.is_some_and(|view| {
                !view.in_doubt.contains(&tx) && !view.decisions.contains(&(tx, Outcome::Abort))
            })
        };
        let mut promised = self.durable[usize::from(at)].prepared.iter();
        self.is_applied(at, call)
            || promised.any(|prepared| prepared.request == call.0 && ended(prepared.tx))
    }

    /// Checks each operation against the participants that it writes to. It must be durable at all
    /// of them if it succeeded, at none if it failed, and at all or none if its outcome is unknown.
    /// A permanently failed participant is ignored unless it has committed.
    fn check_responses(&self) -> Judged {
        for operation in &self.operations {
            let Some(call) = self.call(operation) else { continue };
            let writes = |item: &&Item| matches!(item.action, Action::Add(_));
            let effects = operation.op.items.iter().filter(writes);
            let effects = effects.map(|item| (item.at, self.is_certain(item.at, call)));
            let lives = |at: u16| self.views[usize::from(at)].is_some();
            let effects = effects.filter(|(at, applied)| *applied || lives(*at));
            let effects = effects.map(|(at, applied)| (self.roles.party(at), applied));
            self.rules.ended(call, told(operation), effects)?;
        }
        Ok(())
    }

    /// Checks that each balance is its initial value plus the applied operations.
    fn balanced(&self) -> Judged {
        let mut ledger = Ledger::new(self.roles.accounts(&self.case.nodes));
        // The order of application is unknown here, so allow negative intermediate balances.
        ledger.floor = None;
        for operation in &self.operations {
            let Some(call) = self.call(operation) else { continue };
            for item in &operation.op.items {
                if let Action::Add(amount) = item.action
                    && self.is_applied(item.at, call)
                {
                    ledger.change(Account(item.at, item.key), amount)?;
                }
            }
        }
        for (at, durable) in (0..).zip(&self.durable) {
            for (key, balance) in &durable.balances {
                ledger.ends(&Account(at, *key), *balance)?;
            }
        }
        Ok(())
    }

    /// Checks AC4 (no trivial aborts) in a fault-free case, for operations that overlap no other
    /// and have enough time to finish.
    fn no_trivial_abort<N: Commit>(&self, run: &Run<N>) -> Judged {
        let case = self.case;
        if !case.faults.is_empty() || !case.network.fates().is_empty() {
            return Ok(());
        }
        let needed = case.network.slowest * 5 + case.sync * 10;
        let hasty = |config: &Config| config.vote_timeout.min(config.work_timeout) < needed;
        if case.nodes.iter().any(hasty) || case.clients.give_up < needed {
            return Ok(());
        }
        let at = |operation: &Operation<Op, Ret>| run.history().events[operation.invoked].at;
        for operation in &self.operations {
            let begin = at(operation);
            let before = begin.saturating_sub(QUIET.as_nanos() as u64);
            let end = begin + needed.as_nanos() as u64;
            let met = |other: &Operation<Op, Ret>| (before..end).contains(&at(other));
            let alone = self.operations.iter().filter(|other| met(other)).count() == 1;
            let Some(call) = self.call(operation).filter(|_| alone) else { continue };
            if self.is_wanted(operation.op) {
                self.rules.unhindered(call, told(operation))?;
            }
        }
        Ok(())
    }

    /// Returns whether every participant must vote Yes on `op`, whatever ran before.
    fn is_wanted(&self, op: &Op) -> bool {
        let spent = |item: &Item| match item.action {
            Action::Add(amount) => amount.min(0),
            Action::Read | Action::Veto => 0,
        };
        let opening = |item: &Item| {
            let node = self.roles.participants[usize::from(item.at)];
            match &self.case.nodes[node.index()].role {
                Role::Participant { balances } => {
                    balances.iter().find(|(key, _)| *key == item.key).map_or(0, |(_, sum)| *sum)
                }
                Role::Coordinator { .. } | Role::Acceptor => 0,
            }
        };
        let enough = |item: &Item| {
            let all = self.case.calls.iter().flat_map(|call| &call.op.items);
            let same = all.filter(|other| (other.at, other.key) == (item.at, item.key));
            opening(item) + same.map(spent).sum::<i64>() >= 0
        };
        !op.items.is_empty()
            && op.items.iter().all(|item| item.action != Action::Veto && enough(item))
    }
}

/// A delay longer than every timeout. After this long, no earlier operation still holds a lock.
const QUIET: Duration = Duration::from_secs(2);

fn told(operation: &Operation<Op, Ret>) -> ClientResult {
    match operation.outcome {
        Answer::Ok(_) => ClientResult::Ok,
        Answer::Fail => ClientResult::Failed,
        Answer::Info => ClientResult::Unknown,
    }
}
