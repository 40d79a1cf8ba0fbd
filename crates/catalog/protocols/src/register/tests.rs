//! Unit tests. Rule numbers refer to the protocol's module documentation.

use super::*;
use crate::register::INITIAL;
use crate::testing::request_of as request;
use node::testing::Machine;
use node::{Answer, Effect};
use std::time::Duration;

type Replica = Machine<QuorumRegister>;
type Effects = Vec<Effect<QuorumRegister>>;

const A: NodeId = NodeId(0);
const B: NodeId = NodeId(1);
const C: NodeId = NodeId(2);
const RESEND: Duration = Duration::from_millis(50);

fn config(replicas: u16) -> Config {
    Config {
        replicas: (0..replicas).map(NodeId).collect(),
        resend: RESEND,
        heartbeat: Duration::ZERO,
        compact_after: 0,
    }
}

fn ts(counter: u64, writer: NodeId) -> Ts {
    Ts { counter, writer }
}

fn write(value: u32) -> Op {
    Op::Write { key: 7, value }
}

const READ: Op = Op::Read { key: 7 };

fn answer(a: &mut Replica, from: NodeId, number: u32, ts: Ts, value: u32) -> Effects {
    let round = round(a, number);
    a.deliver(from, Msg::Answer { round, ts, value })
}

fn ack(a: &mut Replica, from: NodeId, number: u32) -> Effects {
    let round = round(a, number);
    a.deliver(from, Msg::Ack { round })
}

fn round(a: &Replica, number: u32) -> Round {
    Round { incarnation: a.incarnation, number }
}

/// Returns the effects expected when `a` starts a round that sends `msg` on behalf of `client`.
fn begins(a: &Replica, client: u16, msg: &Msg) -> Effects {
    let replicas = a.config.replicas.iter();
    let mut effects: Vec<_> = replicas.map(|&to| Effect::Send(to, msg.clone())).collect();
    let timer = Timer::Resend(NodeId(client));
    effects.push(Effect::SetTimer { after: RESEND, timer, background: false });
    effects
}

fn ends(request: RequestId, ret: Ret) -> Effects {
    let timer = Timer::Resend(request.client);
    vec![Effect::CancelTimer(timer), Effect::Reply(request, Answer::Ok(ret))]
}

fn recorded(request: RequestId, counter: u64, value: u32) -> Record {
    Record::Recorded { request, key: 7, ts: ts(counter, A), value }
}

#[test]
fn rule_17_2_a_write_asks_a_majority_forces_its_choice_and_only_then_stores() {
    let mut a = Replica::new(A, config(3));
    let w = request(9, 1);
    let asked = a.request(w, write(5));
    assert_eq!(asked, begins(&a, 9, &Msg::Query { round: round(&a, 1), key: 7 }));
    assert_eq!(answer(&mut a, A, 1, Ts::ZERO, INITIAL), []);

    let chosen = answer(&mut a, B, 1, ts(4, C), 44);
    let store = Msg::Store { round: round(&a, 2), key: 7, ts: ts(5, A), value: 5 };
    assert_eq!(chosen[0], Effect::Force(recorded(w, 5, 5)));
    assert_eq!(chosen[1..], begins(&a, 9, &store));

    assert_eq!(ack(&mut a, C, 2), []);
    assert_eq!(ack(&mut a, A, 2), ends(w, Ret::Written));
    assert_eq!(a.view(), View::default());
}

#[test]
fn rule_17_2_one_more_than_every_ts_that_it_has_itself_recorded() {
    let mut a = Replica::new(A, config(3));
    a.request(request(8, 1), write(5));
    a.request(request(9, 1), write(6));
    for number in [1, 2] {
        answer(&mut a, A, number, Ts::ZERO, INITIAL);
    }
    let first = answer(&mut a, B, 1, Ts::ZERO, INITIAL);
    let second = answer(&mut a, B, 2, Ts::ZERO, INITIAL);
    assert_eq!(first[0], Effect::Force(recorded(request(8, 1), 1, 5)));
    assert_eq!(second[0], Effect::Force(recorded(request(9, 1), 2, 6)));
}

#[test]
fn rule_17_2_a_request_of_an_operation_that_still_runs_joins_it() {
    let mut a = Replica::new(A, config(3));
    for (call, op) in [(1, write(5)), (2, READ)] {
        assert_ne!(a.request(request(9, call), op), []);
        assert_eq!(a.request(request(9, call), op), []);
    }
}

#[test]
fn rule_17_2_one_whose_record_exists_goes_on_with_the_recorded_ts() {
    let w = request(9, 1);
    let log = [recorded(w, 3, 5), Record::Stored { key: 7, ts: ts(8, B), value: 80 }];
    let mut a = Replica::with_log(A, config(3), log.to_vec());
    let resumed = a.request(w, write(5));
    let store = Msg::Store { round: round(&a, 1), key: 7, ts: ts(3, A), value: 5 };
    assert_eq!(resumed[0], Effect::Mark("recorded write resumed"));
    assert_eq!(resumed[1..], begins(&a, 9, &store));
}

#[test]
fn rule_17_2_a_clients_older_requests_are_refused() {
    let refused = [Effect::Mark("older request refused")];
    let mut a = Replica::with_log(A, config(3), vec![recorded(request(9, 2), 3, 5)]);
    assert_eq!(a.request(request(9, 1), write(4)), refused, "a newer one is recorded");
    a.request(request(9, 3), READ);
    assert_eq!(a.request(request(9, 2), write(5)), refused, "a newer one runs");
    assert_ne!(a.request(request(8, 1), write(6)), refused, "another client's");
}

#[test]
fn rule_17_2_a_newer_request_ends_the_older_one_which_never_records_any_more() {
    let mut a = Replica::new(A, config(3));
    a.request(request(9, 1), write(5));
    answer(&mut a, A, 1, Ts::ZERO, INITIAL);
    a.request(request(9, 2), READ);
    assert_eq!(answer(&mut a, B, 1, Ts::ZERO, INITIAL), []);
    assert_eq!(a.view().running, [request(9, 2)]);
}

#[test]
fn rule_17_3_a_higher_ts_is_forced_before_the_ack_and_a_lower_or_equal_one_acknowledged() {
    let mut a = Replica::new(A, config(3));
    let round = Round { incarnation: 6, number: 1 };
    let ack = Effect::Send(B, Msg::Ack { round });
    let mut store = |ts, value| a.deliver(B, Msg::Store { round, key: 7, ts, value });
    let forced = Effect::Force(Record::Stored { key: 7, ts: ts(2, B), value: 5 });
    assert_eq!(store(ts(2, B), 5), [forced, ack.clone()]);
    assert_eq!(store(ts(2, B), 5), vec![ack.clone()]);
    assert_eq!(store(ts(1, C), 4), vec![ack.clone()]);

    // The writer id breaks ties between equal counters.
    let raced = Effect::Mark("two writers raced");
    assert_eq!(store(ts(2, A), 3), [raced.clone(), ack.clone()]);
    let forced = Effect::Force(Record::Stored { key: 7, ts: ts(2, C), value: 6 });
    assert_eq!(store(ts(2, C), 6), [raced, forced, ack]);

    let answer = Msg::Answer { round, ts: ts(2, C), value: 6 };
    assert_eq!(a.deliver(B, Msg::Query { round, key: 7 }), [Effect::Send(B, answer)]);
    let answer = Msg::Answer { round, ts: Ts::ZERO, value: INITIAL };
    assert_eq!(a.deliver(B, Msg::Query { round, key: 8 }), [Effect::Send(B, answer)]);
}

#[test]
fn rule_17_4_a_read_writes_the_highest_back_to_a_majority_before_it_replies() {
    let mut a = Replica::new(A, config(3));
    let r = request(9, 1);
    a.request(r, READ);
    answer(&mut a, C, 1, ts(2, B), 5);
    let back = answer(&mut a, B, 1, ts(1, C), 4);
    let store = Msg::Store { round: round(&a, 2), key: 7, ts: ts(2, B), value: 5 };
    assert_eq!(back[0], Effect::Mark("write-back"));
    assert_eq!(back[1..], begins(&a, 9, &store));
    assert_eq!(ack(&mut a, A, 2), []);
    assert_eq!(ack(&mut a, B, 2), ends(r, Ret::Value(5)));
}

#[test]
fn rule_17_4_not_so_if_all_the_counted_answers_carry_the_same_ts() {
    let mut a = Replica::new(A, config(3));
    let r = request(9, 1);
    a.request(r, READ);
    answer(&mut a, C, 1, ts(2, B), 5);
    assert_eq!(answer(&mut a, A, 1, ts(2, B), 5), ends(r, Ret::Value(5)));
}

#[test]
fn rule_17_5_answers_of_another_round_do_not_count() {
    let mut a = Replica::new(A, config(3));
    a.restart();
    a.request(request(9, 1), READ);
    a.request(request(8, 1), READ);
    answer(&mut a, A, 1, Ts::ZERO, INITIAL);
    assert_eq!(answer(&mut a, B, 2, Ts::ZERO, INITIAL), [], "another operation's round");
    assert_eq!(ack(&mut a, B, 1), [], "an ack is no answer");
    let round = Round { incarnation: 1, number: 1 };
    let late = a.deliver(B, Msg::Answer { round, ts: Ts::ZERO, value: INITIAL });
    assert_eq!(late, [Effect::Mark("answer to an earlier life")]);
    assert_eq!(a.view().running, [request(8, 1), request(9, 1)]);
}

#[test]
fn rule_17_5_of_two_answers_of_one_replica_the_first_counts() {
    let mut a = Replica::new(A, config(3));
    let r = request(9, 1);
    a.request(r, READ);
    assert_eq!(answer(&mut a, B, 1, Ts::ZERO, INITIAL), []);
    assert_eq!(answer(&mut a, B, 1, ts(1, C), 5), []);
    assert_eq!(answer(&mut a, C, 1, Ts::ZERO, INITIAL), ends(r, Ret::Value(INITIAL)));

    a.request(request(9, 2), write(6));
    answer(&mut a, B, 2, Ts::ZERO, INITIAL);
    answer(&mut a, C, 2, Ts::ZERO, INITIAL);
    assert_eq!(ack(&mut a, B, 3), []);
    assert_eq!(ack(&mut a, B, 3), []);
    assert_eq!(ack(&mut a, A, 3), ends(request(9, 2), Ret::Written));
}

#[test]
fn any_two_majorities_have_a_replica_in_common() {
    for (replicas, majority) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4), (7, 4)] {
        let a = Replica::new(A, config(replicas));
        assert_eq!(a.node.majority(), majority, "{replicas} replicas");
    }
}

#[test]
fn only_the_silent_replicas_are_asked_again_under_the_same_round() {
    let mut a = Replica::new(A, config(3));
    a.request(request(9, 1), READ);
    answer(&mut a, B, 1, Ts::ZERO, INITIAL);
    let query = Msg::Query { round: round(&a, 1), key: 7 };
    let timer = Timer::Resend(NodeId(9));
    let again = [
        Effect::Mark("round sent again"),
        Effect::Send(A, query.clone()),
        Effect::Send(C, query),
        Effect::SetTimer { after: RESEND, timer, background: false },
    ];
    assert_eq!(a.fire(Timer::Resend(NodeId(9))), again);
}

#[test]
fn what_counts_survives_compaction() {
    let config = Config { compact_after: 2, ..config(3) };
    let mut a = Replica::new(A, config.clone());
    let round = round(&a, 1);
    a.deliver(B, Msg::Store { round, key: 3, ts: ts(9, B), value: 90 });
    a.request(request(9, 1), write(5));
    answer(&mut a, A, 1, Ts::ZERO, INITIAL);
    let chosen = answer(&mut a, B, 1, Ts::ZERO, INITIAL);
    let log = [Record::Stored { key: 3, ts: ts(9, B), value: 90 }, recorded(request(9, 1), 1, 5)];
    assert_eq!(chosen[1], Effect::Snapshot(log.to_vec()));
    assert_eq!(QuorumRegister::durable(&log), a.node.durable);

    // The highest timestamp that the replica has recorded survives the snapshot.
    let mut a = Replica::with_log(A, config, log.to_vec());
    a.request(request(8, 1), write(6));
    answer(&mut a, B, 1, Ts::ZERO, INITIAL);
    let chosen = answer(&mut a, C, 1, Ts::ZERO, INITIAL);
    assert_eq!(chosen[0], Effect::Force(recorded(request(8, 1), 2, 6)));
}

#[test]
fn heartbeats_belong_to_the_boot_and_are_off_at_zero() {
    assert_eq!(Replica::new(A, config(3)).done, []);
    let heartbeat = Duration::from_millis(20);
    let mut a = Replica::new(A, Config { heartbeat, ..config(3) });
    let timer = Timer::Heartbeat;
    let next = Effect::SetTimer { after: heartbeat, timer, background: true };
    assert_eq!(a.done, std::slice::from_ref(&next));
    let beat = [Effect::Send(B, Msg::Heartbeat), Effect::Send(C, Msg::Heartbeat), next];
    assert_eq!(a.fire(Timer::Heartbeat), beat);
    assert_eq!(a.deliver(B, Msg::Heartbeat), []);
}
