//! Tests the checkers of Jepsen's workloads, each on a valid history and on one with a planted
//! error.

use crate::common::{Call, history};
use checkers::delivery::{
    MonotonicOp, MonotonicRet, SetOp, SetRet, SetTally, TotalQueue, causal_reverse, monotonic,
    unique_ids,
};
use checkers::models::{QueueOp, QueueRet};
use history::What;

/// Builds sequential calls, each from its own client. One that is `beside` overlaps its
/// predecessor.
fn calls<Op, Ret>(
    calls: impl IntoIterator<Item = (Op, What<Op, Ret>)>,
    beside: &[usize],
) -> Vec<Call<Op, Ret>> {
    let call = |(nth, (op, end)): (usize, _)| {
        let at = 10 * nth as u64;
        let from = if beside.contains(&nth) { at - 6 } else { at };
        Call { client: nth as u16, call: 0, from, to: at + 5, op, end }
    };
    calls.into_iter().enumerate().map(call).collect()
}

#[test]
fn total_queues() {
    use {QueueOp::*, QueueRet::*};
    let put = |element: u32| (Enqueue(element), What::Ok(Done));
    let got = |element| (Dequeue, What::Ok(Value(element)));
    let lost = |op| (op, What::Info);
    let failed = (Enqueue(1), What::Fail("".into()));
    let empty = (Dequeue, What::Ok(Empty));
    let once = TotalQueue { exactly_once: true };
    for (lines, expected) in [
        (vec![put(1), put(2), got(2), got(1), empty.clone()], "HOLDS"),
        (vec![lost(Enqueue(1)), got(1)], "HOLDS"),
        (vec![lost(Enqueue(1)), empty.clone()], "HOLDS"),
        (
            vec![put(1), put(2), got(2), empty.clone()],
            "VIOLATED   lost: 1 was enqueued by client 0 (call 0), but never dequeued",
        ),
        (
            vec![put(1), lost(Dequeue), empty.clone()],
            "UNKNOWN   delivery: elements missing at the end: 1; dequeues with an unknown \
             outcome, which may have removed them: 1",
        ),
        (
            vec![failed, got(1)],
            "VIOLATED   phantom: 1 was dequeued, and every enqueue of it failed",
        ),
        (vec![got(1)], "VIOLATED   phantom: 1 was dequeued, and nobody enqueued it"),
        (vec![put(1)], "UNKNOWN   delivery: no dequeue completed"),
    ] {
        let history = history(&calls(lines, &[]));
        assert_eq!(TotalQueue::default().check(&history).to_string(), expected);
        assert_eq!(once.check(&history).to_string(), expected);
    }
    let twice = history(&calls([put(1), got(1), got(1)], &[]));
    assert!(TotalQueue::default().check(&twice).holds());
    let duplicate = "VIOLATED   duplicate: 1 was dequeued more often than enqueued: 2 to 1";
    assert_eq!(once.check(&twice).to_string(), duplicate);
}

#[test]
fn identifiers() {
    let of = |ids: &[u32]| {
        let answers = ids.iter().map(|id| ((), What::Ok(*id)));
        unique_ids(&history(&calls(answers.chain([((), What::Info)]), &[]))).to_string()
    };
    assert_eq!(of(&[4, 2, 3]), "HOLDS");
    let twice = "VIOLATED   duplicate: 4 was given to client 0 (call 0) and to client 2 (call 0)";
    assert_eq!(of(&[4, 2, 4]), twice);
    assert_eq!(of(&[]), "UNKNOWN   delivery: no identifier was given");
}

fn add(element: u32) -> (SetOp<u32>, What<SetOp<u32>, SetRet<u32>>) {
    (SetOp::Add(element), What::Ok(SetRet::Done))
}

fn saw(elements: &[u32]) -> (SetOp<u32>, What<SetOp<u32>, SetRet<u32>>) {
    (SetOp::Read, What::Ok(SetRet::Elements(elements.to_vec())))
}

#[test]
fn causes_are_seen_with_their_effects() {
    let of = |lines: &[_], beside: &[usize]| {
        causal_reverse(&history(&calls(lines.to_vec(), beside))).to_string()
    };
    assert_eq!(of(&[add(1), add(2), saw(&[1]), saw(&[1, 2])], &[]), "HOLDS");
    let reversed = [add(1), add(2), saw(&[2])];
    let expected = "VIOLATED   causal reverse: 1 was added by client 0 (call 0) before client 1 \
                    (call 0) began to add 2, and the read by client 2 (call 0) has only the latter";
    assert_eq!(of(&reversed, &[]), expected);
    // The writes are concurrent, so neither caused the other.
    assert_eq!(of(&reversed, &[1]), "HOLDS");
    assert_eq!(of(&[add(1), saw(&[])], &[]), "UNKNOWN   delivery: no read saw an addition");
}

#[test]
fn elements_of_sets_are_counted() {
    let lines = [add(1), add(2), add(3), saw(&[2, 3]), saw(&[1, 2]), add(4)];
    let history = history(&calls(lines, &[]));
    let expected =
        SetTally { stable: vec![&1, &2], lost: vec![&3], stale: vec![&1], never_read: vec![&4] };
    assert_eq!(SetTally::of(&history), expected);
}

#[test]
fn values_grow_with_time() {
    let of = |rows: &[(u32, u64)]| {
        let add = |value| (MonotonicOp::Add, What::Ok(MonotonicRet::Added(value)));
        let read = (MonotonicOp::Read, What::Ok(MonotonicRet::Rows(rows.to_vec())));
        monotonic(&history(&calls([add(1), add(2), read], &[]))).to_string()
    };
    assert_eq!(of(&[(2, 70), (1, 60), (3, 90)]), "HOLDS");
    assert_eq!(of(&[(1, 70), (2, 60)]), "VIOLATED   reordered: 1 was added at 70, after 2 at 60");
    assert_eq!(
        of(&[(1, 60), (2, 70), (2, 80)]),
        "VIOLATED   duplicate: 2 was added twice, at 70 and at 80"
    );
    let lost = "VIOLATED   lost: 1 was added by client 0 (call 0), and is not in the last read, by \
                client 2 (call 0)";
    assert_eq!(of(&[(2, 70), (3, 80)]), lost);
}
