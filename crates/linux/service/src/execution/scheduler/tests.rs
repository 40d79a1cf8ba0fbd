//! Tests the parts of the scheduler that need no simulation.

use super::MILLISECOND;
use super::calls::heartbeats;
use super::faults::swap;
use super::odds::Percent;
use super::sample::Sample;
use super::style::Style;
use crate::execution::state::faults::Adversary;
use crate::execution::state::input::Decisions;
use crate::execution::state::order::Draft;
use crate::execution::state::trace::{Trace, Transfer};
use crate::kinds::{AIMED_KINDS, KINDS};
use crate::scenario::ServiceCase;
use crate::scenario::event::EventData;
use crate::scenario::starts::tests::{case, fault, ms};
use crate::test::{Programs, Test, WorkloadKind};
use explorer::simulator::Brief;
use node::{NodeId, Rng};
use std::collections::BTreeSet;
use world::parts::Syscall;
use world::{Address, EventKind, FaultKind, Faults, Kind, Origin, Seed, TraceEvent};

const PROGRAMS: bool = true;
const CLOSURES: bool = false;

/// An update from 10 to 20 ms, whose client has called node 0.
const UPDATE: Sample = Sample { to: NodeId(0), begun_at: 10 * MILLISECOND, took: 10 * MILLISECOND };

/// Returns the draft of a case, whose clients may be programs with two calls each.
fn draft(case: &mut ServiceCase, has_programs: bool) -> Draft {
    let mut test = Test::default();
    test.times.fault_period = Some(ms(500));
    if has_programs {
        let programs = Programs { operations: 2, ..Programs::default() };
        test.workload = WorkloadKind::Programs(Box::new(programs));
    }
    Draft::new(case, &test, Brief { kinds: KINDS, calls: 3, first_read: 2 }, u32::MAX, ms(0))
}

fn styles(allowed: Faults, nodes: usize) -> impl Iterator<Item = Style> {
    (0..300).map(move |seed| Style::draw(&mut Rng::new(seed), allowed, nodes))
}

/// Returns a trace of system calls, each with its time in milliseconds, its node and its peer.
fn trace(calls: &[(u64, u16, Syscall, Option<u16>)]) -> Trace {
    let mut trace = Trace::default();
    for &(at, node, syscall, peer) in calls {
        if let Some(peer) = peer {
            trace.push_transfer(transfer(at, node, peer, true), 0);
        } else {
            let event = TraceEvent::new(at * MILLISECOND, NodeId(node), EventKind::Mark, "");
            trace.push(event.into(), &());
            trace.tag(EventData::Syscall(syscall));
        }
    }
    trace
}

fn transfer(at_ms: u64, from: u16, to: u16, is_send: bool) -> Transfer {
    Transfer::example(at_ms * MILLISECOND, from, to, is_send)
}

#[test]
fn odds_are_in_percent() {
    let rng = &mut Rng::new(1);
    let mut hits = |odds: Percent| (0..2000).filter(|_| odds.draw(rng)).count();
    assert_eq!((hits(Percent(0)), hits(Percent(100))), (0, 2000));
    assert!((400..600).contains(&hits(Percent(50).half())));
}

#[test]
fn a_style_has_only_allowed_outages() {
    let kinds = |allowed| {
        let all: Vec<_> = styles(allowed, 3).map(|style| style.kinds).collect();
        assert!(all.iter().all(|kinds| !kinds.is_empty()));
        Faults::of(&all.concat())
    };
    assert_eq!(kinds(KINDS), AIMED_KINDS);
    // Most themes prefer other kinds than this.
    let pause = Faults::of(&[FaultKind::Pause]);
    assert_eq!(kinds(Faults::of(&[FaultKind::Pause, FaultKind::Delay])), pause);
}

#[test]
fn only_a_cluster_gets_the_theme_of_short_terms() {
    let is_short_terms = |style: Style| style.stale_reads == Percent(0);
    assert!(styles(KINDS, 3).any(is_short_terms));
    assert!(!styles(KINDS, 1).any(is_short_terms));
}

#[test]
fn a_draft_keeps_only_operations_and_wrong_clocks() {
    let (mut case, original) = (case(), case());
    let draft = draft(&mut case, CLOSURES);
    assert!(draft.ops.iter().eq(original.calls.iter().map(|call| &call.op)));
    assert_eq!((case.calls, &case.faults[..]), (Vec::new(), &original.faults[..1]));
    assert_eq!(case.heal_at, original.heal_at + ms(500));
    assert_eq!(case.end_at, original.end_at + ms(500));
}

#[test]
fn few_drafts_keep_a_noisy_network() {
    let is_noisy = |seed: &u64| {
        let mut case = ServiceCase { seed: Seed(*seed), ..case() };
        draft(&mut case, CLOSURES);
        case.network.loss > 0
    };
    assert!((60..140).contains(&(0..800).filter(is_noisy).count()));
}

#[test]
fn a_scheduled_case_has_the_calls_that_its_clients_need() {
    // The scheduler has added one call, and the run has ended 100 ms after the heal.
    let calls = |has_programs, is_cut_off| {
        let mut run = case();
        let draft = draft(&mut run, has_programs);
        run.calls.push(case().calls.remove(0));
        let decisions = Decisions { chosen_ops: vec![2], ..Decisions::default() };
        let calls = draft.calls(&run, &decisions, is_cut_off, 1600 * MILLISECOND);
        calls.iter().map(|call| (call.id, call.client, call.op, call.at)).collect::<Vec<_>>()
    };
    let (added, late) = ((0, 0, 2, ms(100)), |id, client| (id, client, 0, ms(1601)));
    assert_eq!(calls(CLOSURES, false), [added]);
    assert_eq!(calls(CLOSURES, true), [added, late(1, 0)]);
    assert_eq!(calls(PROGRAMS, false), [added, late(1, 0), late(2, 1), late(3, 1)]);
}

#[test]
fn a_scheduled_case_is_never_without_calls() {
    let mut case = case();
    let draft = draft(&mut case, CLOSURES);
    assert_eq!(draft.calls(&case, &Decisions::default(), false, 0).len(), 1);
}

#[test]
fn an_armed_fault_counts_only_until_the_heal() {
    let restart = |id| fault(id, 100, Kind::Restart { node: NodeId(0) });
    let case = ServiceCase { faults: (0..3).map(restart).collect(), ..case() };
    let mut adversary = Adversary::new(Some(&case));
    adversary.plan.strike(0);
    let decisions = Decisions { withdrawn: [1].into(), ..Decisions::default() };
    assert_eq!(decisions.faults(&case, &adversary), [restart(0), restart(2)]);
    adversary.note_heal();
    assert_eq!(decisions.faults(&case, &adversary), [restart(0)]);
}

#[test]
fn the_leader_sends_to_the_most_nodes() {
    let trace = trace(&[
        (11, 0, Syscall::Send, Some(1)),
        (12, 1, Syscall::Send, Some(0)),
        (12, 1, Syscall::Send, Some(2)),
        (13, 0, Syscall::Write, None),
        (14, 0, Syscall::Send, Some(3)),
        // This is too late to belong to the update.
        (31, 0, Syscall::Send, Some(2)),
    ]);
    assert_eq!(UPDATE.leader(&trace, 3), NodeId(1));
    assert_eq!(UPDATE.leader(&Trace::default(), 3), UPDATE.to);
}

#[test]
fn the_calls_of_an_update_are_those_of_nodes_before_the_next_operation() {
    let mut trace = trace(&[(21, 0, Syscall::Send, Some(1))]);
    trace.push_transfer(Transfer { is_traced: false, ..transfer(22, 3, 0, true) }, 0);
    trace.push(TraceEvent::new(23 * MILLISECOND, NodeId(3), EventKind::Invoke, "").into(), &());
    trace.push_transfer(transfer(24, 1, 0, true), 0);

    let has_sent = |node| UPDATE.has_syscall(&trace, NodeId(node), Syscall::Send);
    assert_eq!([0, 3, 1].map(has_sent), [true, false, false]);
}

#[test]
fn a_fault_is_aimed_at_calls_that_it_can_tell_apart() {
    use Syscall::{Send, Sync, Write};
    let trace = trace(&[
        (9, 0, Write, None),
        (11, 0, Write, None),
        (12, 1, Write, None),
        (13, 0, Write, None),
        (14, 0, Sync, None),
        (15, 0, Send, Some(1)),
    ]);
    let aims = |node, kind| -> BTreeSet<_> {
        let aims = (0..200).map(|seed| UPDATE.aim(&trace, NodeId(node), kind, &mut Rng::new(seed)));
        aims.flatten().map(|(syscall, nth, _)| (syscall, nth)).collect()
    };
    assert_eq!(aims(0, FaultKind::Cut), [(Send, 1)].into());
    assert_eq!(aims(0, FaultKind::Crash), [(Write, 1), (Write, 2), (Send, 1)].into());
    assert_eq!(
        aims(0, FaultKind::PowerLoss),
        [(Write, 1), (Write, 2), (Sync, 1), (Send, 1)].into()
    );
    assert_eq!(aims(1, FaultKind::Cut), [].into());
}

#[test]
fn a_held_message_is_one_of_the_update() {
    let mut trace = Trace::default();
    let all = [(9, 2, 0, true), (11, 0, 1, true), (12, 1, 0, false), (21, 1, 2, true)];
    trace.transfers.extend(all.map(|(at, from, to, is_send)| transfer(at, from, to, is_send)));
    let expected = Address { origin: Origin::Call(7), ..trace.transfers[1].address };
    assert!((0..20).all(|seed| UPDATE.message(&trace, 7, &mut Rng::new(seed)) == Some(expected)));
}

#[test]
fn a_heartbeat_is_an_unprompted_burst_of_sends_to_nodes() {
    let transfers = [
        transfer(100, 2, 0, true), // too old
        transfer(500, 0, 1, true),
        transfer(500, 0, 2, true), // the same burst
        transfer(502, 1, 0, false),
        transfer(503, 1, 0, true), // a reply
        transfer(600, 2, 3, true), // to a client
        transfer(700, 0, 1, true),
    ];
    assert_eq!(heartbeats(&transfers, 3, MILLISECOND, 1000 * MILLISECOND), [NodeId(0); 2]);
}

#[test]
fn swapping_exchanges_two_nodes() {
    assert_eq!([0, 1, 2].map(|node| swap(NodeId(node), NodeId(0), NodeId(2)).0), [2, 1, 0]);
}
