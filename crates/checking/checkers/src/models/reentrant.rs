//! Reentrant locks, with and without fencing tokens, as in Hazelcast.

use super::{FencedRet, MutexOp, MutexRet};
use crate::Model;

/// A lock that its holder may acquire up to the given number of times, and must release as often.
/// With a limit of 1 it is a [`Mutex`](super::Mutex).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReentrantMutex(pub u32);

impl Default for ReentrantMutex {
    /// Allows two acquisitions, as in Jepsen's test of Hazelcast.
    fn default() -> Self {
        Self(2)
    }
}

/// The state of a [`ReentrantMutex`]: its holder and hold count, or `None` if it is free.
pub type Holds = Option<(u64, u32)>;

/// Returns the state after `op` succeeds, or `None` if it cannot.
fn after(holds: Holds, op: MutexOp, most: u32) -> Option<Holds> {
    match (op, holds) {
        (MutexOp::Acquire(owner), None) => (most > 0).then_some(Some((owner, 1))),
        (MutexOp::Acquire(owner), Some((holder, times))) => {
            (owner == holder && times < most).then_some(Some((owner, times + 1)))
        }
        (MutexOp::Release(_), None) => None,
        (MutexOp::Release(owner), Some((holder, times))) => {
            let left = (times > 1).then_some((holder, times - 1));
            (owner == holder).then_some(left)
        }
    }
}

fn show(holds: Holds) -> String {
    match holds {
        None => "free".to_owned(),
        Some((owner, 1)) => format!("held by {owner}"),
        Some((owner, times)) => format!("held {times} times by {owner}"),
    }
}

impl Model for ReentrantMutex {
    type Op = MutexOp;
    type Ret = MutexRet;
    type State = Holds;
    type Key = ();

    fn key(&self, _: &MutexOp) {}

    fn initial(&self, (): &()) -> Holds {
        None
    }

    fn step(&self, holds: &Holds, op: &MutexOp, ret: Option<&MutexRet>) -> Option<Holds> {
        let after = after(*holds, *op, self.0);
        match ret {
            Some(MutexRet::Refused) => after.is_none().then_some(*holds),
            None | Some(MutexRet::Done) => after,
        }
    }

    fn observes(&self, _: &MutexOp, ret: Option<&MutexRet>) -> bool {
        ret == Some(&MutexRet::Refused)
    }

    fn alike(&self, a: &MutexOp, b: &MutexOp) -> bool {
        a == b
    }

    fn show(&self, holds: &Holds) -> String {
        show(*holds)
    }
}

/// A [`ReentrantMutex`] with fencing tokens.
///
/// Each hold's token is greater than all tokens seen before, and a reentrant acquire gets the same
/// token. A grant may lack a token, which is written [`Granted(0)`](FencedRet::Granted); a later
/// grant of that hold may then supply it. With a limit of 1, this is a non-reentrant fenced lock.
/// [`FencedMutex`](super::FencedMutex) is stricter: it requires a token with every grant and
/// release.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReentrantFencedMutex(pub u32);

impl Default for ReentrantFencedMutex {
    /// Allows two acquisitions, as in Jepsen's test of Hazelcast.
    fn default() -> Self {
        Self(2)
    }
}

/// The state of a [`ReentrantFencedMutex`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct ReentrantFencedState {
    /// The holder and its hold count.
    pub holds: Holds,
    /// The fencing token of the current hold, or 0 if none was observed.
    pub fence: u64,
    /// The highest token ever observed.
    pub greatest: u64,
}

impl Model for ReentrantFencedMutex {
    type Op = MutexOp;
    type Ret = FencedRet;
    type State = ReentrantFencedState;
    type Key = ();

    fn key(&self, _: &MutexOp) {}

    fn initial(&self, (): &()) -> ReentrantFencedState {
        ReentrantFencedState::default()
    }

    fn step(
        &self,
        state: &ReentrantFencedState,
        op: &MutexOp,
        ret: Option<&FencedRet>,
    ) -> Option<ReentrantFencedState> {
        let ReentrantFencedState { fence, greatest, .. } = *state;
        let holds = after(state.holds, *op, self.0);
        match (op, ret) {
            (_, Some(FencedRet::Refused)) => holds.is_none().then_some(*state),
            (MutexOp::Acquire(_), None | Some(FencedRet::Granted(0))) => {
                Some(ReentrantFencedState { holds: holds?, ..*state })
            }
            (MutexOp::Acquire(_), Some(&FencedRet::Granted(new))) => {
                let fits = if fence == 0 { new > greatest } else { new == fence };
                let after = ReentrantFencedState { holds: holds?, fence: new, greatest: new };
                fits.then_some(after)
            }
            (MutexOp::Release(_), None | Some(FencedRet::Released)) => {
                let holds = holds?;
                let fence = if holds.is_some() { fence } else { 0 };
                Some(ReentrantFencedState { holds, fence, greatest })
            }
            (MutexOp::Acquire(_), Some(FencedRet::Released))
            | (MutexOp::Release(_), Some(FencedRet::Granted(_))) => None,
        }
    }

    fn observes(&self, _: &MutexOp, ret: Option<&FencedRet>) -> bool {
        ret == Some(&FencedRet::Refused)
    }

    fn alike(&self, a: &MutexOp, b: &MutexOp) -> bool {
        a == b
    }

    fn show(&self, state: &ReentrantFencedState) -> String {
        let ReentrantFencedState { holds, fence, greatest } = *state;
        match (holds, fence) {
            (None, _) => format!("free after fence {greatest}"),
            (held, 0) => format!("{} without a fence, after fence {greatest}", show(held)),
            (held, fence) => format!("{} under fence {fence}", show(held)),
        }
    }
}
