//! Completes the order that a just-in-time search found with the operations that it skipped, such
//! as reads and overwritten writes.

use super::prefix_tree::LinearizationPoint;
use crate::Model;
use crate::linearizable::subhistory::{Span, Subhistory};

/// Extends the order `points` to all completed operations of a subhistory, as indices into the
/// subhistory. The search counted the others as done without a state change, so each is inserted
/// where the state satisfies it and stays unchanged, or just before a write that overwrites it.
pub(crate) fn complete<M: Model>(
    subhistory: &Subhistory<'_, M>,
    points: &[LinearizationPoint],
) -> Vec<usize> {
    let model = subhistory.model;
    let mut seen = vec![false; subhistory.len()];
    points.iter().for_each(|point| seen[point.number as usize] = true);
    let mut order = Vec::with_capacity(subhistory.len());
    let mut state = subhistory.initial();
    let mut waiting: Vec<usize> = Vec::new();
    let mut next = 0;
    for nth in 0..=points.len() {
        // The state lasts until the event `until`, and `follows` takes effect next.
        let (until, follows) = match points.get(nth) {
            Some(point) => (point.at, Some(point.number as usize)),
            None => (u32::MAX, None),
        };
        while next < subhistory.len() && subhistory.spans[next].1.invoked < until {
            if !seen[next] && subhistory.call(next).ret.is_some() {
                waiting.push(next);
            }
            next += 1;
        }
        waiting.retain(|&other| {
            let call = subhistory.call(other);
            let stays = model.step(&state, call.op, call.ret).is_some_and(|after| after == state);
            if stays {
                order.push(other);
            }
            !stays
        });
        let Some(follows) = follows else { break };
        let write = subhistory.call(follows);
        if model.overwrites(write.op, write.ret) {
            waiting.retain(|&other| {
                let call = subhistory.call(other);
                let Span { completed, .. } = call.span;
                let hidden = until <= completed && model.overwrites(call.op, call.ret);
                if hidden {
                    order.push(other);
                }
                !hidden
            });
        }
        order.push(follows);
        if let Some(after) = model.step(&state, write.op, write.ret) {
            state = after;
        }
    }
    order
}
