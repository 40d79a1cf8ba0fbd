//! Unit tests of Raft's handlers. Rule numbers in test names refer to the protocol's module
//! documentation.

use super::super::replicated::{Machine as _, RegisterAnswer, RegisterCommand, Registers};
use super::*;
use crate::testing::request_of as request;
use node::testing::{Cluster, Machine};
use node::{Answer, Effect, EffectKind};

type Server = Raft<Registers>;
type Effects = Vec<Effect<Server>>;
type Command = RegisterCommand;

const A: NodeId = NodeId(0);
const B: NodeId = NodeId(1);
const C: NodeId = NodeId(2);
const D: NodeId = NodeId(3);
const READ: Op<Command> = Op::Command(Command::Read { key: 7 });

fn config() -> Config {
    Config {
        members: vec![A, B, C],
        election: Duration::from_millis(100),
        heartbeat: Duration::from_millis(30),
        batch: 4,
        compact_after: 0,
    }
}

fn add(amount: u32) -> Op<Command> {
    Op::Command(Command::Add { key: 7, amount })
}

fn at(index: Index, term: Term) -> Position {
    Position { index, term }
}

fn no_op(term: Term) -> Entry<Command> {
    Entry { term, payload: Payload::NoOp }
}

fn adds(term: Term, call: u32, amount: u32) -> Entry<Command> {
    let command = Command::Add { key: 7, amount };
    Entry { term, payload: Payload::Command { request: request(9, call), command } }
}

fn forced(term: Term, voted_for: Option<NodeId>) -> Effect<Server> {
    Effect::Force(Record::Term { term, voted_for })
}

fn told(call: u32, value: u32) -> Effect<Server> {
    Effect::Reply(request(9, call), Answer::Ok(Ret::Answer(RegisterAnswer::Value(value))))
}

/// Creates server A with this log. It leaves timers and coverage marks out of the effects that it
/// returns.
fn server(config: Config, log: &[Record<Registers>]) -> Machine<Server> {
    let mut server = Machine::with_log(A, config, log.to_vec());
    server.ignore = &[EffectKind::SetTimer, EffectKind::CancelTimer, EffectKind::Mark];
    server
}

/// Creates a server in term 1 with these entries.
fn with(entries: &[Entry<Command>]) -> Machine<Server> {
    let term = Record::Term { term: 1, voted_for: None };
    let entries = entries.iter().cloned().map(Record::Entry);
    server(config(), &[term].into_iter().chain(entries).collect::<Vec<_>>())
}

/// Fires the election timer in term 1, then delivers B's pre-vote. Returns the effects of that
/// delivery.
fn stand(server: &mut Machine<Server>) -> Effects {
    server.fire(Timer::Election);
    server.deliver(B, Msg::PreVote { term: 2, granted: true })
}

/// Creates the leader of term 2, elected with B's vote.
fn leader(entries: &[Entry<Command>]) -> Machine<Server> {
    let mut leader = with(entries);
    stand(&mut leader);
    leader.deliver(B, Msg::Vote { term: 2, granted: true });
    assert!(leader.view().leads);
    leader
}

fn ask(server: &mut Machine<Server>, call: u32, op: Op<Command>) -> Effects {
    server.request(request(9, call), op)
}

/// Delivers an `Append` from B, the leader of term 2, and returns the outcome.
fn append(
    server: &mut Machine<Server>,
    prev: Position,
    entries: &[Entry<Command>],
    commit: Index,
) -> Outcome {
    let msg = Msg::Append { term: 2, round: 0, prev, entries: entries.to_vec(), commit };
    match server.deliver(B, msg).last() {
        Some(Effect::Send(B, Msg::Appended { term: 2, round: 0, outcome })) => *outcome,
        other => panic!("no answer but {other:?}"),
    }
}

fn matches(leader: &mut Machine<Server>, from: NodeId, round: u64, index: Index) -> Effects {
    let term = leader.node.term;
    leader.deliver(from, Msg::Appended { term, round, outcome: Outcome::Matches(index) })
}

fn terms(server: &Machine<Server>) -> Vec<Term> {
    server.node.log.behind_index(0).iter().map(|entry| entry.term).collect()
}

#[test]
fn rule_4_1_a_vote_is_forced_before_it_is_told_and_given_once_in_a_term() {
    let mut a = with(&[]);
    let ask = Msg::RequestVote { term: 2, last: at(0, 0) };
    let vote = |to, granted| Effect::Send(to, Msg::Vote { term: 2, granted });
    assert_eq!(a.deliver(B, ask.clone()), [forced(2, Some(B)), vote(B, true)]);
    assert_eq!(a.deliver(B, ask.clone()), [vote(B, true)], "the same vote, told again");
    assert_eq!(a.deliver(C, ask.clone()), [vote(C, false)]);

    let log = [Record::Term { term: 2, voted_for: Some(B) }];
    let mut restarted = server(config(), &log);
    assert_eq!(restarted.deliver(C, ask), [vote(C, false)], "a restart does not forget it");
}

#[test]
fn rule_4_1_a_candidate_forces_its_vote_for_itself_first() {
    let mut a = with(&[no_op(1)]);
    let ask = |to| Effect::Send(to, Msg::RequestVote { term: 2, last: at(1, 1) });
    assert_eq!(stand(&mut a), [forced(2, Some(A)), ask(B), ask(C)]);
    assert_eq!(a.deliver(B, Msg::Vote { term: 1, granted: true }), [], "an old vote");
    assert_eq!(a.deliver(B, Msg::Vote { term: 2, granted: false }), []);
    assert_eq!(a.deliver(C, Msg::Vote { term: 3, granted: false }), [forced(3, None)]);
}

#[test]
fn rule_4_3_no_vote_for_an_older_log() {
    for (last, granted) in
        [(at(9, 0), false), (at(1, 1), false), (at(2, 1), true), (at(3, 1), true), (at(1, 2), true)]
    {
        let mut a = with(&[no_op(1), adds(1, 1, 5)]);
        let effects = a.deliver(B, Msg::RequestVote { term: 3, last });
        let vote = Effect::Send(B, Msg::Vote { term: 3, granted });
        assert_eq!(effects, [forced(3, granted.then_some(B)), vote], "{last:?}");
    }
}

#[test]
fn pre_vote_the_term_stays_until_a_majority_would_vote() {
    let mut a = with(&[no_op(1)]);
    let ask = |to| Effect::Send(to, Msg::RequestPreVote { term: 2, last: at(1, 1) });
    for _ in 0..3 {
        assert_eq!(a.fire(Timer::Election), [ask(B), ask(C)]);
    }
    assert_eq!(a.deliver(B, Msg::PreVote { term: 1, granted: false }), []);
    assert_eq!(a.deliver(B, Msg::PreVote { term: 1, granted: true }), [], "an earlier Pre-Vote");
    assert_eq!(a.deliver(D, Msg::PreVote { term: 2, granted: true }), [], "not a member");
    assert_eq!(a.deliver(C, Msg::PreVote { term: 2, granted: true })[0], forced(2, Some(A)));
    assert_eq!(a.deliver(B, Msg::PreVote { term: 2, granted: true }), [], "not a vote");
}

#[test]
fn pre_vote_is_granted_for_a_newer_term_and_an_up_to_date_log_and_changes_nothing() {
    let mut a = with(&[no_op(1)]);
    a.ignore = &[];
    for (term, last, granted) in [(5, at(1, 1), true), (5, at(0, 0), false), (1, at(9, 1), false)] {
        for from in [B, C] {
            let answer = Msg::PreVote { term: if granted { term } else { 1 }, granted };
            let effects = a.deliver(from, Msg::RequestPreVote { term, last });
            assert_eq!(effects, [Effect::Send(from, answer)]);
        }
    }
    assert_eq!(a.view().term, 1);
}

#[test]
fn pre_vote_a_refusal_teaches_the_newer_term() {
    let mut a = with(&[]);
    a.fire(Timer::Election);
    assert_eq!(a.deliver(B, Msg::PreVote { term: 2, granted: false }), [forced(2, None)]);
    assert_eq!(a.deliver(C, Msg::PreVote { term: 2, granted: true }), []);
}

#[test]
fn pre_vote_ends_with_a_message_from_the_leader_or_a_vote_for_another() {
    let heartbeat = Msg::Append { term: 1, round: 0, prev: at(0, 0), entries: vec![], commit: 0 };
    for msg in [heartbeat, Msg::RequestVote { term: 1, last: at(0, 0) }] {
        let mut a = with(&[]);
        a.fire(Timer::Election);
        a.deliver(C, msg);
        assert_eq!(a.deliver(B, Msg::PreVote { term: 2, granted: true }), []);
    }
}

/// B has the stale configuration {B, C}, so it never asks A for a vote, but A needs B's vote to
/// win. Without Pre-Vote, B would vote for itself in each term before A could ask.
#[test]
fn pre_vote_a_stale_server_that_always_times_out_first_does_not_block_the_election() {
    let of = |members: [NodeId; 2]| Config { members: members.to_vec(), ..config() };
    let mut net: Cluster<Server> = Cluster::new([of([A, B]), of([B, C]), of([A, B])]);
    for id in [A, C] {
        net[id].log = vec![Record::Term { term: 1, voted_for: None }, Record::Entry(no_op(1))];
        net.start(id);
    }
    for id in [B, B, B, A] {
        net.fire(id, Timer::Election);
        net.settle();
    }
    assert!(net[A].view().leads);
}

#[test]
fn who_hears_from_a_leader_does_not_listen_to_candidates() {
    let (term, last) = (9, at(9, 9));
    for ask in [Msg::RequestVote { term, last }, Msg::RequestPreVote { term, last }] {
        let mut a = with(&[]);
        append(&mut a, at(0, 0), &[], 0);
        a.now = Duration::from_nanos(99_999_999);
        assert_eq!(a.deliver(C, ask.clone()), []);
        a.now = Duration::from_millis(100);
        assert_ne!(a.deliver(C, ask.clone()), []);
        assert_eq!(leader(&[]).deliver(C, ask), [], "a leader hears itself");
    }
}

#[test]
fn rule_4_2_entries_are_forced_before_they_are_acknowledged() {
    let mut a = with(&[]);
    let entries = vec![no_op(2), adds(2, 1, 5)];
    let msg = Msg::Append { term: 2, round: 3, prev: at(0, 0), entries, commit: 1 };
    let outcome = Outcome::Matches(2);
    let expected = [
        forced(2, None),
        Effect::Persist(Record::Entry(no_op(2))),
        Effect::Force(Record::Entry(adds(2, 1, 5))),
        Effect::Send(B, Msg::Appended { term: 2, round: 3, outcome }),
    ];
    assert_eq!(a.deliver(B, msg), expected);
    assert_eq!(a.view().commit, at(1, 2));
}

#[test]
fn rule_4_2_a_leader_forces_an_entry_before_it_sends_it() {
    let mut a = leader(&[]);
    let append = |to| {
        let (prev, entries) = (at(1, 2), vec![adds(2, 1, 5)]);
        Effect::Send(to, Msg::Append { term: 2, round: 0, prev, entries, commit: 0 })
    };
    let entry = Effect::Force(Record::Entry(adds(2, 1, 5)));
    assert_eq!(ask(&mut a, 1, add(5)), [entry, append(B), append(C)]);
    assert_eq!(matches(&mut a, B, 0, 1), []);
    assert_eq!(matches(&mut a, B, 0, 2), [told(1, 5)]);
    assert_eq!(matches(&mut a, C, 0, 2), []);
}

#[test]
fn rule_4_4_an_older_entry_is_not_committed_by_counting() {
    let mut a = leader(&[no_op(1), adds(1, 1, 5)]);
    matches(&mut a, B, 0, 2);
    assert_eq!(a.node.commit, 0, "figure 8: a majority holds it, and it can still be lost");
    matches(&mut a, B, 0, 3);
    assert_eq!(a.node.commit, 3, "the no-op of its own term brings it along");
}

#[test]
fn rule_4_5_only_a_conflict_truncates() {
    let mut a = with(&[no_op(1), adds(1, 1, 5), adds(1, 2, 6)]);
    assert_eq!(
        append(&mut a, at(0, 0), &[no_op(1)], 0),
        Outcome::Matches(1),
        "a short, old message"
    );
    assert_eq!(append(&mut a, at(1, 1), &[], 0), Outcome::Matches(1));
    assert_eq!(terms(&a), [1, 1, 1]);
    assert_eq!(append(&mut a, at(1, 1), &[adds(1, 1, 5), no_op(2)], 0), Outcome::Matches(3));
    assert_eq!(terms(&a), [1, 1, 2]);
}

#[test]
fn rule_4_5_a_truncation_is_a_record() {
    let mut a = with(&[no_op(1), adds(1, 1, 5)]);
    let (prev, entries) = (at(1, 1), vec![no_op(2)]);
    let effects = a.deliver(B, Msg::Append { term: 2, round: 0, prev, entries, commit: 0 });
    assert_eq!(effects[1], Effect::Persist(Record::Truncate { from: 2 }));
    assert_eq!(effects[2], Effect::Force(Record::Entry(no_op(2))));
    let log = [
        Record::Entry(no_op(1)),
        Record::Entry(adds(1, 1, 5)),
        Record::Truncate { from: 2 },
        Record::Entry(no_op(2)),
    ];
    assert_eq!(terms(&server(config(), &log)), [1, 2]);
}

#[test]
fn who_lacks_the_entry_before_says_how_far_it_agrees() {
    let mut a = with(&[no_op(1), adds(1, 1, 5)]);
    assert_eq!(append(&mut a, at(1, 1), &[], 1), Outcome::Matches(1));
    assert_eq!(append(&mut a, at(9, 2), &[], 9), Outcome::Lacks(1), "it is too short");
    assert_eq!(append(&mut a, at(2, 2), &[], 2), Outcome::Lacks(1), "it has another entry there");

    let mut a = leader(&[no_op(1), adds(1, 1, 5)]);
    let lacks = Msg::Appended { term: 2, round: 0, outcome: Outcome::Lacks(1) };
    let (prev, entries) = (at(1, 1), vec![adds(1, 1, 5), no_op(2)]);
    let again = Msg::Append { term: 2, round: 0, prev, entries, commit: 0 };
    assert_eq!(a.deliver(C, lacks), [Effect::Send(C, again)]);
}

#[test]
fn an_earlier_leader_is_told_the_term() {
    let mut a = server(config(), &[Record::Term { term: 5, voted_for: None }]);
    let msg = Msg::Append { term: 4, round: 1, prev: at(0, 0), entries: vec![], commit: 0 };
    let outcome = Outcome::Lacks(0);
    // The reply does not echo the round: if B has since won term 5, it would count the reply
    // towards a read.
    assert_eq!(a.deliver(B, msg), [Effect::Send(B, Msg::Appended { term: 5, round: 0, outcome })]);
}

#[test]
fn rule_4_6_no_read_before_the_no_op_is_committed() {
    let mut a = leader(&[no_op(1), adds(1, 1, 5)]);
    ask(&mut a, 2, READ);
    let lacks = Msg::Appended { term: 2, round: 1, outcome: Outcome::Lacks(0) };
    assert!(
        !a.deliver(B, lacks).contains(&told(2, 0)),
        "the round is answered, but 5 is not known"
    );
    assert_eq!(matches(&mut a, B, 1, 3), [told(2, 5)]);
}

#[test]
fn rule_4_7_the_round_comes_after_the_index() {
    let mut a = leader(&[]);
    matches(&mut a, B, 0, 1);
    let round = |to| {
        let prev = at(1, 2);
        Effect::Send(to, Msg::Append { term: 2, round: 1, prev, entries: vec![], commit: 1 })
    };
    assert_eq!(ask(&mut a, 1, READ), [round(B), round(C)]);
    assert_eq!(matches(&mut a, C, 0, 1), [], "an answer to an earlier heartbeat");
    assert_eq!(matches(&mut a, C, 1, 1), [told(1, 0)]);
}

#[test]
fn rule_4_8_one_change_at_a_time_and_none_before_the_term_has_begun() {
    let mut a = leader(&[no_op(1)]);
    let later = |call| Effect::Reply(request(9, call), Answer::Retry(Some(A)));
    assert_eq!(ask(&mut a, 1, Op::Add(D)), [later(1)], "nothing of this term is committed");
    matches(&mut a, B, 0, 2);
    let appended = ask(&mut a, 2, Op::Add(D));
    assert!(matches!(appended[1..], [Effect::Send(B, _), Effect::Send(C, _), Effect::Send(D, _)]));
    assert_eq!(ask(&mut a, 3, Op::Remove(B)), [later(3)], "the change before is not committed");
    assert_eq!(matches(&mut a, B, 0, 3), [], "two of four are no majority");
    let changed = |call| Effect::Reply(request(9, call), Answer::Ok(Ret::Changed));
    assert_eq!(matches(&mut a, C, 0, 3), [changed(2)]);
    ask(&mut a, 4, Op::Remove(B));
    assert_eq!(a.view().members.iter().collect::<Vec<_>>(), [A, C, D]);
}

#[test]
fn a_removed_leader_steps_down_and_stands_no_more() {
    let mut a = leader(&[]);
    matches(&mut a, B, 0, 1);
    ask(&mut a, 1, Op::Remove(A));
    assert_eq!(matches(&mut a, B, 0, 2), [], "it does not count itself");
    let changed = Effect::Reply(request(9, 1), Answer::Ok(Ret::Changed));
    assert_eq!(matches(&mut a, C, 0, 2), [changed]);
    assert!(!a.view().leads);
    assert_eq!(a.fire(Timer::Election), []);
    let mut spare = server(Config { members: vec![B, C], ..config() }, &[]);
    assert_eq!(spare.fire(Timer::Election), [], "who was never added waits");
}

#[test]
fn rule_4_9_a_command_is_executed_once() {
    let mut a = leader(&[]);
    ask(&mut a, 1, add(5));
    assert_eq!(matches(&mut a, B, 0, 2), [told(1, 5)]);
    ask(&mut a, 1, add(5));
    assert_eq!(matches(&mut a, B, 0, 3), [told(1, 5)], "from its session");
    ask(&mut a, 2, add(6));
    assert_eq!(matches(&mut a, B, 0, 4), [told(2, 11)]);
    ask(&mut a, 1, add(5));
    assert_eq!(matches(&mut a, B, 0, 5), [], "older than the client's last");
}

#[test]
fn rule_4_10_a_snapshot_takes_the_place_of_what_is_applied() {
    let config = Config { compact_after: 2, ..config() };
    let term = Record::Term { term: 2, voted_for: None };
    let mut a = server(config.clone(), std::slice::from_ref(&term));
    append(&mut a, at(0, 0), &[no_op(2), adds(2, 1, 5), adds(2, 2, 6)], 2);
    let msg = Msg::Append { term: 2, round: 0, prev: at(3, 2), entries: vec![], commit: 2 };
    let effects = a.deliver(B, msg);
    let Effect::Snapshot(records) = &effects[0] else { panic!("{effects:?}") };
    let [Record::Snapshot(snapshot), same, Record::Entry(rest)] = &records[..] else {
        panic!("{records:?}")
    };
    assert_eq!((snapshot.last, same, rest), (at(2, 2), &term, &adds(2, 2, 6)));

    let mut restarted = server(config.clone(), records);
    assert_eq!(restarted.view().commit, at(2, 2));
    assert_eq!(append(&mut restarted, at(0, 0), &[no_op(2)], 3), Outcome::Matches(1));
    assert_eq!(append(&mut restarted, at(3, 2), &[adds(2, 1, 5)], 4), Outcome::Matches(4));
    let session = &restarted.node.state.sessions[&NodeId(9)];
    assert_eq!((session.call, restarted.node.commit), (2, 4));
    let ret = restarted.node.state.machine.apply(&Command::Read { key: 7 });
    assert_eq!(ret, RegisterAnswer::Value(11), "the copy of the first call is not executed");
}

#[test]
fn rule_4_10_entries_behind_an_installed_snapshot_stay_only_if_they_agree() {
    for (term, kept) in [(1, vec![1]), (2, vec![])] {
        let mut a = with(&[no_op(1), adds(1, 1, 5), adds(1, 2, 6)]);
        let members = [A, B].into_iter().collect();
        let snapshot = Snapshot { last: at(2, term), members, state: State::default() };
        let install = Msg::InstallSnapshot { term: 2, round: 0, snapshot };
        let effects = a.deliver(B, install.clone());
        assert!(matches!(effects[1], Effect::Snapshot(_)), "{effects:?}");
        let terms: Vec<Term> = a.node.log.behind_index(2).iter().map(|e| e.term).collect();
        assert_eq!(terms, kept);
        assert_eq!(a.view().members, members);
        let appended = Msg::Appended { term: 2, round: 0, outcome: Outcome::Matches(2) };
        assert_eq!(
            a.deliver(B, install),
            [Effect::Send(B, appended)],
            "an old one changes nothing"
        );
    }
}

#[test]
fn a_leader_sends_its_snapshot_to_who_is_behind_it() {
    let config = Config { compact_after: 1, ..config() };
    let mut a = server(config.clone(), &[Record::Term { term: 1, voted_for: None }]);
    stand(&mut a);
    a.deliver(B, Msg::Vote { term: 2, granted: true });
    matches(&mut a, B, 0, 1);
    a.fire(Timer::Heartbeat);
    let lacks = Msg::Appended { term: 2, round: 0, outcome: Outcome::Lacks(0) };
    let snapshot = a.node.snapshot.clone();
    assert_eq!(snapshot.last, at(1, 2));
    let install = Msg::InstallSnapshot { term: 2, round: 0, snapshot };
    assert_eq!(a.deliver(C, lacks), [Effect::Send(C, install)]);
}

#[test]
fn who_waits_at_a_deposed_leader_is_sent_on() {
    let mut a = leader(&[]);
    ask(&mut a, 1, add(5));
    ask(&mut a, 2, READ);
    let heartbeat = Msg::Append { term: 3, round: 0, prev: at(0, 0), entries: vec![], commit: 0 };
    let on = |call| Effect::Reply(request(9, call), Answer::Retry(Some(C)));
    assert_eq!(a.deliver(C, heartbeat)[..3], [on(1), on(2), forced(3, None)]);
    assert_eq!(ask(&mut a, 3, READ), [on(3)]);
}
