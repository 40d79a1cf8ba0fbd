//! A lock that does not track its holder.

use super::{MutexOp, MutexRet};
use crate::Model;

/// A lock that any client may release, like Knossos' `mutex`. The owners in its operations are only
/// for readers of the history; the model ignores them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct UnownedMutex;

impl Model for UnownedMutex {
    type Op = MutexOp;
    type Ret = MutexRet;
    /// Whether it is held.
    type State = bool;
    type Key = ();

    fn key(&self, _: &MutexOp) {}

    fn initial(&self, (): &()) -> bool {
        false
    }

    fn step(&self, held: &bool, op: &MutexOp, ret: Option<&MutexRet>) -> Option<bool> {
        let fits = *held == matches!(op, MutexOp::Release(_));
        match ret {
            Some(MutexRet::Refused) => (!fits).then_some(*held),
            None | Some(MutexRet::Done) => fits.then_some(!*held),
        }
    }

    fn observes(&self, _: &MutexOp, ret: Option<&MutexRet>) -> bool {
        ret == Some(&MutexRet::Refused)
    }

    fn alike(&self, a: &MutexOp, b: &MutexOp) -> bool {
        std::mem::discriminant(a) == std::mem::discriminant(b)
    }

    fn show(&self, held: &bool) -> String {
        if *held { "held" } else { "free" }.to_owned()
    }
}
