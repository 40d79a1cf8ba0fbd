//! An accepted and a rejected example of each anomaly, and a simulated broker with planted faults.

use super::{Offset, Op, Step, check};
use crate::Verdict;
use history::{Actor, Event, History, What};
use proptest::prelude::RngExt;
use proptest::test_runner::{RngAlgorithm, TestRng};
use std::collections::BTreeMap;

type Steps = Vec<Step<u8, u32>>;

/// Builds a history of operations that do not overlap.
#[derive(Clone, Default)]
struct Script(Vec<Event<Op<u8, u32>, Steps>>);

fn sent(value: u32, offset: Option<Offset>) -> Step<u8, u32> {
    Step::Send { key: 0, value, offset }
}

fn polled(messages: &[(Offset, u32)]) -> Step<u8, u32> {
    Step::Poll(vec![(0, messages.to_vec())])
}

impl Script {
    /// Starts with 10, 11 and 12 at the offsets 0, 2 and 5, all of which process 9 has polled.
    fn filled() -> Self {
        let script = Self::default().send(8, 10, 0).send(8, 11, 2).send(8, 12, 5);
        script.poll(9, &[(0, 10), (2, 11), (5, 12)])
    }

    fn push(mut self, process: u16, op: Op<u8, u32>, end: What<Op<u8, u32>, Steps>) -> Self {
        let number = self.0.len() as u32 / 2;
        let (actor, process) = (Actor::Client(process), u32::from(process));
        let event = |what| Event { at: 0, op: number, actor, process, call: number, what };
        self.0.extend([event(What::Invoke(op)), event(end)]);
        self
    }

    fn op(self, process: u16, op: Op<u8, u32>) -> Self {
        self.push(process, op, What::Ok(Vec::new()))
    }

    fn ok(self, process: u16, steps: Steps) -> Self {
        let request = steps.iter().map(|step| match *step {
            Step::Send { key, value, .. } => Step::Send { key, value, offset: None },
            Step::Poll(_) | Step::UnrecordedPoll => Step::UnrecordedPoll,
        });
        self.push(process, Op::Steps(request.collect()), What::Ok(steps))
    }

    fn info(self, process: u16, steps: Steps) -> Self {
        self.push(process, Op::Steps(steps), What::Info)
    }

    fn fail(self, process: u16, steps: Steps) -> Self {
        self.push(process, Op::Steps(steps), What::Fail("fail".into()))
    }

    fn send(self, process: u16, value: u32, offset: Offset) -> Self {
        self.ok(process, vec![sent(value, Some(offset))])
    }

    fn poll(self, process: u16, messages: &[(Offset, u32)]) -> Self {
        self.ok(process, vec![polled(messages)])
    }

    fn verdict(self) -> Verdict {
        check(&History { events: self.0 }, &|_, call| format!("#{call}"))
    }

    /// Asserts that the verdict, as it is displayed, contains `expected`.
    #[track_caller]
    fn is(self, expected: &str) {
        let verdict = self.verdict().to_string();
        assert!(verdict.contains(expected), "{verdict}");
    }
}

#[test]
fn sparse_offsets_hold() {
    Script::filled().poll(0, &[(0, 10)]).poll(0, &[]).poll(0, &[(2, 11), (5, 12)]).is("HOLDS");
    Script::default()
        .send(0, 1, i64::MIN)
        .send(0, 2, i64::MAX)
        .poll(1, &[(i64::MIN, 1), (i64::MAX, 2)])
        .is("HOLDS");
}

#[test]
fn an_offset_has_one_value() {
    Script::filled().send(0, 13, 5).is(
        "inconsistent offsets: offset 5 of key 0 has both 12, polled by #3, and 13, sent by #4",
    );
    Script::default().send(0, 1, 0).send(1, 2, 0).is("inconsistent offsets");
    // The server may reuse the offset of a send that did not commit.
    Script::filled().info(0, vec![sent(13, Some(5))]).is("HOLDS");
    Script::filled().fail(0, vec![sent(13, Some(5))]).is("HOLDS");
    let committed = Script::filled().info(0, vec![sent(13, Some(5)), sent(14, None)]);
    committed.poll(1, &[(6, 14)]).is("inconsistent offsets");
}

#[test]
fn a_value_has_one_offset() {
    Script::filled().poll(9, &[(6, 12)]).is(
        "duplicate: 12 was sent to key 0 once, but is at offset 5, polled by #3, and at offset 6, \
         polled by #4",
    );
    Script::filled().fail(9, vec![polled(&[(6, 12)])]).is("duplicate");
    Script::filled().send(0, 12, 6).poll(9, &[(6, 12)]).is("12 was sent to key 0 more than once");
    let other_key = Script::filled().ok(0, vec![Step::Send { key: 1, value: 12, offset: Some(0) }]);
    other_key.ok(0, vec![Step::Poll(vec![(1, vec![(0, 12)])])]).is("HOLDS");
}

#[test]
fn only_sent_values_are_polled() {
    let poll = |script: Script| script.poll(9, &[(6, 13)]);
    poll(Script::filled())
        .is("phantom: 13 was polled at offset 6 of key 0 by #4, but it was never");
    poll(Script::filled()).send(0, 13, 6).is("by #4, before it was sent by #5");
    poll(Script::filled().info(0, vec![sent(13, None)])).is("HOLDS");
    let failed = Script::filled().fail(0, vec![sent(13, None)]);
    poll(failed.clone()).is("aborted read: 13 was polled at offset 6 of key 0 by #5, but its send");
    poll(failed.send(0, 13, 6)).is("HOLDS");
}

#[test]
fn a_poll_may_return_a_send_that_is_still_running() {
    let Script(mut events) = Script::default().send(0, 1, 0).poll(1, &[(0, 1)]);
    events[1..].rotate_left(1);
    Script(events).is("HOLDS");
}

#[test]
fn a_write_is_lost_only_if_a_later_one_was_polled() {
    Script::filled().send(0, 13, 3).is(
        "lost write: 13 was sent to offset 3 of key 0 by #4 and never polled, although offset 5 \
         was polled by #3",
    );
    Script::filled().send(0, 13, 6).is("UNKNOWN   kafka: 1 acknowledged message was never polled");
    Script::filled().info(0, vec![sent(13, Some(3))]).is("HOLDS");
    let committed = Script::filled().info(0, vec![sent(13, Some(3)), sent(14, None)]);
    committed.poll(9, &[(6, 14)]).is("lost write: 13");
}

#[test]
fn a_poll_has_no_gaps_and_does_not_go_back() {
    Script::filled().poll(0, &[(0, 10), (5, 12)]).is(
        "poll skip: offset 0 of key 0 is followed by offset 5 in the poll by #4, skipping 11 at \
         offset 2, polled by #3",
    );
    Script::filled().poll(0, &[(2, 11), (0, 10)]).is("nonmonotonic poll");
    Script::filled().poll(0, &[(2, 11), (2, 11)]).is("nonmonotonic poll");
    Script::filled().poll(0, &[(2, 11), (5, 12)]).is("HOLDS");
}

#[test]
fn a_consumer_continues_where_it_stopped() {
    let started = || Script::filled().poll(0, &[(0, 10)]);
    started().poll(0, &[(5, 12)]).is(
        "poll skip: the poll by #4 ended at offset 0 of key 0, and the poll by #5 continued at \
         offset 5, skipping 11",
    );
    started().poll(0, &[]).poll(0, &[(5, 12)]).is("poll skip");
    started().poll(0, &[(0, 10)]).is("nonmonotonic poll");
    started().poll(1, &[(5, 12)]).is("HOLDS");
    let aborted = || started().fail(0, vec![polled(&[(2, 11)])]);
    aborted().poll(0, &[(2, 11)]).is("HOLDS");
    aborted().poll(0, &[(5, 12)]).is("poll skip");
}

#[test]
fn assignments_and_crashes_reset_positions() {
    let after = |op| Script::filled().poll(0, &[(0, 10), (2, 11)]).op(0, op);
    after(Op::Crash).poll(0, &[(2, 11)]).is("HOLDS");
    after(Op::Assign(vec![1])).op(0, Op::Assign(vec![0])).poll(0, &[(2, 11)]).is("HOLDS");
    let kept = || after(Op::Assign(vec![0, 1]));
    kept().poll(0, &[(5, 12)]).is("HOLDS");
    kept().poll(0, &[(0, 10)]).is("HOLDS");
    kept().poll(0, &[(2, 11)]).is("nonmonotonic poll");
    kept().poll(0, &[(0, 10)]).poll(0, &[(0, 10)]).is("nonmonotonic poll");
    let failed = Script::filled().push(9, Op::Assign(vec![1]), What::Fail("fail".into()));
    failed.poll(9, &[(0, 10)]).is("nonmonotonic poll");
}

#[test]
fn a_subscriber_may_jump_between_polls() {
    let subscribed = || Script::filled().op(9, Op::Subscribe(vec![0])).poll(9, &[(2, 11)]);
    subscribed().poll(9, &[(0, 10)]).poll(9, &[(5, 12)]).is("HOLDS");
    subscribed().poll(9, &[(0, 10), (5, 12)]).is("VIOLATED   poll skip");
    let jump = vec![polled(&[(0, 10)]), polled(&[(5, 12)])];
    subscribed().ok(9, jump.clone()).is("which a rebalance may explain");
    subscribed().op(9, Op::Assign(vec![0])).ok(9, jump).is("VIOLATED   poll skip");
}

#[test]
fn the_sends_of_a_process_advance() {
    let poll = |script: Script| script.poll(2, &[(0, 2), (1, 1)]);
    let first = || Script::default().send(0, 1, 1);
    poll(first().send(0, 2, 0)).is(
        "nonmonotonic send: a send by #0 got offset 1 of key 0, and the later send of 2 by #1 got \
         offset 0",
    );
    poll(first().info(0, vec![sent(2, None)])).is("nonmonotonic send");
    poll(Script::default().ok(0, vec![sent(1, None), sent(2, None)])).is("nonmonotonic send");
    poll(first().send(1, 2, 0)).is("HOLDS");
    poll(first().op(0, Op::Assign(vec![1])).send(0, 2, 0)).is("HOLDS");
    poll(Script::default().info(0, vec![sent(1, None)]).send(0, 2, 0)).is("HOLDS");
}

#[test]
fn transactions_that_send_and_poll_never_hold() {
    let mixed = |message| Script::filled().ok(0, vec![sent(13, Some(6)), polled(&[message])]);
    mixed((6, 13)).is("precommitted read");
    mixed((0, 10)).poll(9, &[(6, 13)]).is("UNKNOWN   kafka: the transaction by #4 both sends");
}

#[test]
fn a_history_without_polled_messages_is_unknown() {
    Script::default().is("UNKNOWN   kafka: no successful poll");
    Script::default().send(0, 1, 0).poll(1, &[]).is("UNKNOWN   kafka: no successful poll");
}

#[test]
fn an_unrecorded_poll_may_have_returned_anything() {
    let unrecorded = |script: Script| script.ok(0, vec![Step::UnrecordedPoll]);
    let missing = "UNKNOWN   kafka: the result of the successful poll by #5 is missing";
    unrecorded(Script::filled().poll(0, &[(0, 10)])).poll(0, &[(5, 12)]).is(missing);
    let unpolled = Script::default().send(1, 1, 0).send(1, 2, 1).poll(2, &[(1, 2)]);
    unrecorded(unpolled.clone()).is("UNKNOWN");
    unpolled.info(0, vec![Step::UnrecordedPoll]).is("lost write");
    unrecorded(Script::filled()).send(1, 13, 5).is("inconsistent offsets");
}

/// A bug of the simulated broker.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Fault {
    DropsAcknowledgedSend,
    AppendsTwice,
    ReusesOffset,
    AppendsFailedSend,
    InventsMessage,
    SkipsMessage,
    RepeatsMessage,
    FillsGap,
}

/// Runs three clients against a broker with sparse offsets, timeouts, failures and crashes. A new
/// consumer then polls everything. The fault occurs once, on a log with a known prefix.
fn simulate(seed: u8, fault: Option<Fault>) -> Verdict {
    let mut rng = TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]);
    let mut script = Script::default();
    let mut logs: [BTreeMap<Offset, u32>; 3] = Default::default();
    let mut ends: [Offset; 3] = [0; 3];
    // Each client's process, and the next offset of each key that it is assigned.
    let mut clients: Vec<(u16, BTreeMap<u8, Offset>)> =
        (0..3).map(|p| (p, BTreeMap::new())).collect();
    let faulty_step = rng.random_range(0..200);
    for value in 0..200 {
        let key = rng.random_range(0..3_u8);
        let (log, end) = (&mut logs[usize::from(key)], &mut ends[usize::from(key)]);
        let send = |value, offset| vec![Step::Send { key, value, offset }];
        if let Some(fault) = fault.filter(|_| value == faulty_step) {
            let (a, b, c) = (*end + 2, *end + 4, *end + 6);
            *end = c;
            script = script.ok(1000, send(1000, Some(a))).ok(1000, send(1001, Some(b)));
            log.extend([(a, 1000), (b, 1001)]);
            let poll = |offset, value| vec![Step::Poll(vec![(key, vec![(offset, value)])])];
            let (steps, stored) = match fault {
                Fault::DropsAcknowledgedSend => (send(1002, Some(a + 1)), None),
                Fault::AppendsTwice => (Vec::new(), Some((c, 1001))),
                Fault::ReusesOffset => (send(1002, Some(b)), Some((b, 1002))),
                Fault::AppendsFailedSend => (send(1002, None), Some((c, 1002))),
                Fault::InventsMessage => (Vec::new(), Some((c, 1002))),
                Fault::SkipsMessage => {
                    script = script.ok(1000, send(1002, Some(c))).ok(1000, poll(a, 1000));
                    (poll(c, 1002), Some((c, 1002)))
                }
                Fault::RepeatsMessage => {
                    script = script.ok(1000, poll(b, 1001));
                    (poll(b, 1001), None)
                }
                Fault::FillsGap => (send(1002, Some(a + 1)), Some((a + 1, 1002))),
            };
            log.extend(stored);
            let end = if fault == Fault::AppendsFailedSend { Script::fail } else { Script::ok };
            script = end(script, 1000, steps);
            continue;
        }
        let (process, positions) = &mut clients[rng.random_range(0..3)];
        script = match rng.random_range(0..20) {
            0 => script.fail(*process, send(value, None)),
            choice @ 1..=3 => {
                if choice == 1 {
                    *end += 1;
                    log.insert(*end, value);
                }
                let op = if choice == 3 { Op::Crash } else { Op::Steps(send(value, None)) };
                positions.clear();
                *process += 3;
                script.push(*process - 3, op, What::Info)
            }
            4..=6 => {
                let keys: Vec<u8> = (0..3).filter(|_| rng.random_bool(0.7)).collect();
                let (rewind, committed) = (rng.random_bool(0.2), rng.random_range(0..=*end));
                let start =
                    |key| if rewind { 0 } else { *positions.get(key).unwrap_or(&committed) };
                *positions = keys.iter().map(|key| (*key, start(key))).collect();
                script.op(*process, Op::Assign(keys))
            }
            7..=12 => {
                *end += rng.random_range(1..4);
                log.insert(*end, value);
                script.ok(*process, send(value, Some(*end)))
            }
            _ => {
                let batches = positions.iter_mut().map(|(key, next)| {
                    let rest = logs[usize::from(*key)].range(*next..).take(rng.random_range(0..5));
                    let batch: Vec<_> = rest.map(|(offset, value)| (*offset, *value)).collect();
                    *next = batch.last().map_or(*next, |(offset, _)| offset + 1);
                    (*key, batch)
                });
                script.ok(*process, vec![Step::Poll(batches.collect())])
            }
        };
    }
    let everything = (0..).zip(logs).map(|(key, log)| (key, log.into_iter().collect()));
    script.ok(2000, vec![Step::Poll(everything.collect())]).verdict()
}

#[test]
fn a_correct_broker_holds() {
    for seed in 0..100 {
        assert_eq!(simulate(seed, None), Verdict::Holds, "seed {seed}");
    }
}

#[test]
fn every_planted_fault_is_found() {
    for (fault, class) in [
        (Fault::DropsAcknowledgedSend, "lost write"),
        (Fault::AppendsTwice, "duplicate"),
        (Fault::ReusesOffset, "inconsistent offsets"),
        (Fault::AppendsFailedSend, "aborted read"),
        (Fault::InventsMessage, "phantom"),
        (Fault::SkipsMessage, "poll skip"),
        (Fault::RepeatsMessage, "nonmonotonic poll"),
        (Fault::FillsGap, "nonmonotonic send"),
    ] {
        for seed in 0..25 {
            let verdict = simulate(seed, Some(fault));
            let found = verdict.anomaly().map(|anomaly| &*anomaly.class);
            assert_eq!(found, Some(class), "{fault:?}, seed {seed}: {verdict}");
        }
    }
}
