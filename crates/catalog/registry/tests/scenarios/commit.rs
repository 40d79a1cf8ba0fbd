//! Tests two-phase commit and the bank: the cost of fault-free runs, small searches, and bugs that
//! must be found.

use crate::{
    breaks, calls, campaign, copies_do_no_harm, detects, holds, holds_with_few, jittery_case, ms,
    planted, run_ok, signatures,
};
use explorer::Effort;
use explorer::any::{CaseSource, Commands as _};
use explorer::{CaseOptions, judge};
use node::{Cx, Node, NodeId, Observe, RequestId};
use protocols::commit::{Action, Config, Durable, Item, Key, Op, Presume, Ret, Role, View};
use scenarios::bank::{bank, in_any_order, wound_wait};
use scenarios::built_in::BuiltIn;
use scenarios::two_phase_commit::{
    FreeVotes, presumed_commit, two_phase_commit, version_a, version_b, version_c, version_d,
    version_e,
};
use std::time::Duration;
use world::case::Case;
use world::{Address, Edge, EventKind, Fault, Faults, Kind, Origin, Place, TraceEvent};

const COORDINATOR: NodeId = NodeId(0);
/// The most operations and faults that the failure of a naive version may have once it is shrunk.
const SHRUNK_SIZE: (usize, usize) = (3, 2);

/// Builds a fault-free case with one client and sequential calls.
fn calm(participants: u16, ops: Vec<Op>) -> Case<Op, Config> {
    let ids = (1..=participants).map(NodeId).collect();
    let config = |role| Config {
        vote_timeout: Duration::from_millis(400),
        work_timeout: Duration::from_millis(400),
        compact_after: 1000,
        role,
        ..Config::default()
    };
    let mut nodes = vec![config(Role::Coordinator { participants: ids, acceptors: Vec::new() })];
    let balances = vec![(Key(0), 10), (Key(1), 10)];
    nodes.resize(usize::from(participants) + 1, config(Role::Participant { balances }));
    let calls = calls(COORDINATOR, ms(0), ms(3_000), &ops);
    jittery_case("two_phase_commit", nodes, calls, Duration::from_secs(60))
}

/// Builds an operation with one action at each participant.
pub(crate) fn votes(actions: &[Action]) -> Op {
    let items = (0..).zip(actions).map(|(at, action)| Item { at, key: Key(0), action: *action });
    Op { items: items.collect() }
}

pub(crate) fn sends(record: &explorer::Record) -> usize {
    record.events.iter().filter(|event| event.what == EventKind::Send).count()
}

pub(crate) fn forces(record: &explorer::Record, node: usize) -> usize {
    let forced = |event: &&TraceEvent| event.what == EventKind::Force && event.node.index() == node;
    record.events.iter().filter(forced).count()
}

/// A transaction's cost: the number of messages from `Prepare` onward, and the number of forced log
/// writes at each node.
#[derive(PartialEq, Eq, Debug)]
struct Cost {
    messages: usize,
    coordinator: usize,
    participants: Vec<usize>,
}

fn cost(op: Op) -> Cost {
    cost_presuming(Presume::Abort, op)
}

fn cost_presuming(presume: Presume, op: Op) -> Cost {
    let participants = op.participants().len();
    let mut case = calm(participants as u16, vec![op]);
    case.nodes.iter_mut().for_each(|node| node.presume = presume);
    let (outcome, record) = run_ok(&two_phase_commit(), &case);

    let (_, succeeded) = outcome.operations;
    let has_veto = case.calls[0].op.items.iter().any(|item| item.action == Action::Veto);
    assert_eq!(succeeded, u32::from(!has_veto));

    let counted = ["Prepare", "Vote", "Decision", "Ack", "Inquiry", "PeerAsk", "PeerTell"];
    let sent = |event: &&TraceEvent| {
        event.what == EventKind::Send && counted.iter().any(|name| event.text.starts_with(name))
    };
    Cost {
        messages: record.events.iter().filter(sent).count(),
        coordinator: forces(&record, 0),
        participants: (1..=participants).map(|node| forces(&record, node)).collect(),
    }
}

#[test]
fn a_commit_costs_4n_messages_and_1_plus_2n_forces() {
    for n in 1..=4 {
        let expected = Cost { messages: 4 * n, coordinator: 1, participants: vec![2; n] };
        assert_eq!(cost(votes(&vec![Action::Add(1); n])), expected);
    }
}

#[test]
fn a_read_only_participant_costs_2_messages_and_no_force() {
    let op = votes(&[Action::Add(1), Action::Read, Action::Add(-1)]);
    let expected = Cost { messages: 4 * 2 + 2, coordinator: 1, participants: vec![2, 0, 2] };
    assert_eq!(cost(op), expected);
}

#[test]
fn one_no_voter_costs_3n_minus_1_messages_and_a_force_for_each_yes() {
    for n in 1..=4 {
        let mut actions = vec![Action::Add(1); n];
        actions[n - 1] = Action::Veto;
        let mut participants = vec![1; n];
        participants[n - 1] = 0;
        let expected = Cost { messages: 3 * n - 1, coordinator: 0, participants };
        assert_eq!(cost(votes(&actions)), expected);
    }
}

#[test]
fn where_commit_is_presumed_a_commit_costs_3n_messages_and_2_plus_n_forces() {
    for n in 1..=4 {
        let expected = Cost { messages: 3 * n, coordinator: 2, participants: vec![1; n] };
        assert_eq!(cost_presuming(Presume::Commit, votes(&vec![Action::Add(1); n])), expected);
    }
}

#[test]
fn where_commit_is_presumed_one_no_voter_costs_4n_minus_2_messages_and_two_forces_for_each_yes() {
    for n in 1..=4 {
        let mut actions = vec![Action::Add(1); n];
        actions[n - 1] = Action::Veto;
        let mut participants = vec![2; n];
        participants[n - 1] = 0;
        let expected = Cost { messages: 4 * n - 2, coordinator: 2, participants };
        assert_eq!(cost_presuming(Presume::Commit, votes(&actions)), expected);
    }
}

#[test]
#[ignore = "slow"]
fn two_phase_commit_holds() {
    holds(&two_phase_commit());
}

#[test]
#[ignore = "slow"]
fn presumed_commit_holds() {
    holds(&presumed_commit());
}

#[test]
#[ignore = "slow"]
fn the_bank_holds() {
    holds(&bank());
}

#[test]
#[ignore = "slow"]
fn the_bank_holds_where_locks_are_waited_for() {
    holds(&wound_wait());
}

/// No fault is needed: each transaction waits for a lock that another one holds.
#[test]
#[ignore = "slow"]
fn locks_in_any_order_end_in_deadlock() {
    let no_faults = CaseOptions { faults: Some(Faults::NONE), ..CaseOptions::default() };
    let report = campaign(&in_any_order(), 100, no_faults.clone());
    assert_eq!(signatures(&report), ["progress / in doubt"]);
    let small = in_any_order()
        .counterexample(
            CaseSource::Seed(report.findings[0].seed),
            &no_faults,
            Some(&Effort::default()),
        )
        .expect("it repeats")
        .expect("it fails");
    let (operations, faults) = small.after;
    assert!(operations <= 3 && faults == 0, "{operations} operations, {faults} faults");
}

#[test]
#[ignore = "slow"]
fn two_phase_commit_and_the_bank_hold_with_few_faults() {
    holds_with_few(&two_phase_commit());
    holds_with_few(&bank());
    holds_with_few(&wound_wait());
}

#[test]
#[ignore = "slow"]
fn every_naive_version_shows_its_errors_within_100_seeds() {
    breaks(&version_a(), 100, &["commit / AC1 agreement", "commit / AC2 validity"], SHRUNK_SIZE);
    breaks(&version_b(), 100, &["commit / AC2 validity", "commit / applied twice"], SHRUNK_SIZE);
    breaks(&version_c(), 100, &["commit / AC1 agreement", "commit / AC2 validity"], SHRUNK_SIZE);
    breaks(&version_d(), 100, &["progress / in doubt", "commit / applied twice"], SHRUNK_SIZE);
    breaks(&version_e(), 100, &["commit / AC1 agreement", "commit / AC2 validity"], SHRUNK_SIZE);
    breaks(&version_e(), 100, &["progress / in doubt"], SHRUNK_SIZE);
}

#[test]
#[ignore = "slow"]
fn every_generic_mutant_is_found_but_the_one_that_does_no_harm() {
    for mutant in [
        "drop_force",
        "persist_instead_of_force",
        "send_before_force",
        "forget_timer",
        "lose_on_restart",
    ] {
        detects(&two_phase_commit(), mutant, 2_000);
    }
    copies_do_no_harm(&two_phase_commit());
}

#[test]
#[ignore = "slow"]
fn lost_state_breaks_the_banks_conservation_of_money() {
    let found = signatures(&campaign(&bank(), 1_000, planted("lose_on_restart")));
    for error in ["conservation / read_all", "conservation / negative balance"] {
        assert!(found.iter().any(|signature| signature == error), "{error}: {found:?}");
    }
}

/// Builds a case with one transfer between two participants, under `mutant` and `faults`.
fn transfer(mutant: &str, faults: &[&(Kind, Place)]) -> Case<Op, Config> {
    let mut case = calm(2, vec![votes(&[Action::Add(-1), Action::Add(1)])]);
    case.mutant = mutant.parse().ok();
    for node in &mut case.nodes {
        node.inquiry_interval = Duration::from_millis(20);
    }
    for (id, (kind, place)) in (0..).zip(faults) {
        case.faults.push(Fault { id, place: place.clone(), kind: kind.clone() });
    }
    case
}

/// Returns the place just after the first effect of `node` that matches the pattern `effect`.
fn after(node: u16, effect: &str) -> Place {
    let effect = effect.to_owned().try_into().expect("an effect");
    Place::Effect { edge: Edge::After, node: NodeId(node), effect, origin: None, nth: 1 }
}

fn verdict(case: &Case<Op, Config>) -> String {
    judge(&two_phase_commit(), case).verdict.to_string()
}

/// Sending the decision before forcing it to the log breaks agreement after one coordinator crash,
/// but never without a fault.
#[test]
#[ignore = "slow"]
fn a1_commit_sent_before_it_is_forced_needs_one_fault() {
    let crash = (Kind::Restart { node: COORDINATOR }, after(0, "Send(Decision)"));
    let case = transfer("send_before_force(Commit)", &[&crash]);
    assert_eq!(verdict(&case), "VIOLATED   AC1 agreement: t0.1.0 committed at p1, aborted at p2");
    assert_eq!(verdict(&transfer("", &[&crash])), "HOLDS");
    let no_faults =
        CaseOptions { faults: Some(Faults::NONE), ..planted("send_before_force(Commit)") };
    let found = signatures(&campaign(&two_phase_commit(), 1_000, no_faults));
    assert!(!found.contains(&"commit / AC1 agreement".to_owned()), "{found:?}");
}

/// Sending a Yes vote before forcing it to the log breaks agreement only if a participant crashes
/// and a timeout also fires.
#[test]
fn a2_yes_sent_before_it_is_forced_needs_a_crash_and_a_timeout() {
    let mutant = "send_before_force(Prepared)";
    let crash = (Kind::Restart { node: NodeId(1) }, after(1, "Send(Vote)"));
    // Delay p2's vote, its second message to the coordinator, so that p2 times out and asks p1.
    let address = Address { from: NodeId(2), to: COORDINATOR, origin: Origin::Call(0), nth: 2 };
    let delay = (Kind::Delay { by: Duration::from_millis(100) }, Place::Message(address));

    assert_eq!(
        verdict(&transfer(mutant, &[&crash, &delay])),
        "VIOLATED   AC1 agreement: t0.1.0 committed at coordinator, aborted at p1"
    );
    assert_eq!(verdict(&transfer("", &[&crash, &delay])), "HOLDS");
    assert_eq!(verdict(&transfer(mutant, &[&delay])), "HOLDS");
    // Without the timeout, p1 still loses its prepared state, but no node aborts.
    assert_eq!(
        verdict(&transfer(mutant, &[&crash])),
        "VIOLATED   AC2 validity: t0.1.0 committed at coordinator, not prepared at p1"
    );
}

/// A protocol that is trivially safe, because it fails every request.
struct Timid;

impl Node for Timid {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = u8;
    type Record = u8;
    type Timer = u8;

    fn new(_: NodeId, _: &Config) -> Self {
        Self
    }

    fn on_start(&mut self, _: &[u8], _: &mut Cx<Self>) {}

    fn on_request(&mut self, request: RequestId, _: Op, cx: &mut Cx<Self>) {
        cx.fail(request, "better safe than sorry");
    }

    fn on_message(&mut self, _: NodeId, _: u8, _: &mut Cx<Self>) {}

    fn on_timer(&mut self, _: u8, _: &mut Cx<Self>) {}
}

impl Observe for Timid {
    type Durable = Durable;
    type View = View;

    fn durable(_: &[u8]) -> Durable {
        Durable { balances: vec![(Key(0), 10), (Key(1), 10)], ..Durable::default() }
    }

    fn view(&self) -> View {
        View::default()
    }
}

#[test]
fn ac4_a_transaction_without_an_obstacle_must_commit() {
    let timid: BuiltIn<Timid, FreeVotes> = FreeVotes::counterexample("timid", "");
    let wanted = calm(2, vec![votes(&[Action::Add(1), Action::Add(1)])]);
    assert_eq!(
        judge(&timid, &wanted).verdict.to_string(),
        "VIOLATED   AC4 trivial abort: call 0 did not commit, although there was no fault, \
         conflict, timeout or reason to vote No"
    );
    for obstacle in [Action::Veto, Action::Add(-11)] {
        let unwanted = calm(2, vec![votes(&[Action::Add(1), obstacle])]);
        assert!(judge(&timid, &unwanted).verdict.holds());
    }
    let mut troubled = wanted;
    let kind = Kind::Restart { node: NodeId(1) };
    troubled.faults = vec![Fault { id: 0, place: Place::At(Duration::ZERO), kind }];
    assert!(judge(&timid, &troubled).verdict.holds());
}
