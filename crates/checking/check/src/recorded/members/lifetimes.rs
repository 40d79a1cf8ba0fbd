//! Finds a read of a set that contradicts the updates of a single element, in O(n log n).
//!
//! This is only a necessary condition, but it needs no search.

use super::MemberOp;
use checkers::models::{ListedSetOp, ListedSetRet, SetOp};
use checkers::{Conflict, Decision};
use history::value::Scalar;
use history::{Operation, Outcome};
use rustc_hash::FxHashMap;

type Call<'a> = Operation<'a, MemberOp, ListedSetRet<Scalar>>;

/// An event, and the operation that it belongs to.
type Moment = (usize, u32);

const NEVER: Moment = (usize::MAX, 0);

/// The bounds on when an element was in the set.
#[derive(Clone, Copy)]
struct Lifetime {
    /// The first invocation of an addition, and the first and the last completion.
    adding: usize,
    added: Moment,
    all_added: usize,
    /// The first invocation of a removal.
    removing: usize,
    /// The first completion of a removal that follows all additions.
    removed: Moment,
}

const UNUSED: Lifetime = Lifetime {
    adding: usize::MAX,
    added: NEVER,
    all_added: 0,
    removing: usize::MAX,
    removed: NEVER,
};

/// Returns a conflict if a read has an element before it was added or after it was removed for
/// good, or lacks one in between.
pub(super) fn refute(operations: &[Call<'_>]) -> Option<Decision> {
    let mut lifetimes: FxHashMap<&Scalar, Lifetime> = FxHashMap::default();
    let mut reads = Vec::new();
    for (place, operation) in (0..).zip(operations) {
        let Operation { invoked, completed, .. } = *operation;
        let (adds, element, completed) = match (operation.op, &operation.outcome) {
            (MemberOp::Known(ListedSetOp::One(SetOp::Add(element))), _) => {
                (true, element, completed)
            }
            (MemberOp::Known(ListedSetOp::One(SetOp::Remove(element))), _) => {
                (false, element, completed)
            }
            (MemberOp::Token(adds, element), _) => (*adds, element.as_ref()?, usize::MAX),
            (_, Outcome::Ok(ListedSetRet::Members(seen))) => {
                reads.push((place, operation, seen));
                continue;
            }
            _ => continue,
        };
        let life = lifetimes.entry(element).or_insert(UNUSED);
        if adds {
            (life.adding, life.added) =
                (life.adding.min(invoked), life.added.min((completed, place)));
            (life.all_added, life.removed) = (life.all_added.max(completed), NEVER);
        } else {
            life.removing = life.removing.min(invoked);
            if life.all_added < invoked {
                life.removed = life.removed.min((completed, place));
            }
        }
    }
    let conflict = |operations, reason| Some(Decision::Conflict(Conflict { operations, reason }));
    let mut by_addition: Vec<_> = lifetimes.iter().collect();
    by_addition.sort_by_key(|(element, life)| (life.added, **element));
    let (mut coming, mut present) = (by_addition.into_iter().peekable(), Vec::new());
    for (place, read, seen) in reads {
        for element in seen {
            let life = lifetimes.get(element).unwrap_or(&UNUSED);
            if read.completed < life.adding {
                return conflict(vec![place], format!("{element} was read before any addition"));
            }
            if life.removed.0 < read.invoked {
                let reason = format!("{element} was read after it had been removed");
                return conflict(vec![life.removed.1, place], reason);
            }
        }
        present
            .extend(std::iter::from_fn(|| coming.next_if(|entry| entry.1.added.0 < read.invoked)));
        present.retain(|(_, life)| read.invoked < life.removing);
        let mut kept = present.iter().filter(|(_, life)| read.completed < life.removing);
        if let Some((element, life)) = kept.find(|(element, _)| !seen.contains(**element)) {
            let reason = format!("{element} had been added and not removed, but was not read");
            return conflict(vec![life.added.1, place], reason);
        }
    }
    None
}
