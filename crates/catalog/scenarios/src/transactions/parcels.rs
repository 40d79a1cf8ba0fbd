//! Parcel tracking. Despite late, duplicated and reordered scans, a parcel's stage never goes back,
//! each stage is reported as new once, and a parcel is in one warehouse until it ships.

use super::moments::{Asked, Moment, Rules, row};
use checkers::Judged;
use history::Outcome;
use node::Rng;
use protocols::transactions::parcels::{PARCELS, Parcel, ROWS, Stage, stock};
use protocols::transactions::{Action, Key, Lists, Op, Step};

/// Returns the action for a scan, which checks the current stage only if `looks` is set.
fn event(looks: bool, stage: Stage) -> Action {
    if looks { Action::Scan(stage) } else { Action::Report(stage) }
}

/// Draws a transfer or a scan. Scans come in any order and often repeat.
pub(super) fn op(rng: &mut Rng, looks: bool) -> Op {
    let mut below = |end: u8| rng.below(end.into()) as u8;
    let key = Key(below(PARCELS));
    let action = match below(8) {
        0 => return Op::reads((0..ROWS).map(Key)),
        1 | 2 => event(looks, Stage::Packed),
        3 => event(looks, Stage::Shipped),
        4 => event(looks, Stage::Delivered),
        _ => Action::Transfer(Key(PARCELS + below(ROWS - PARCELS))),
    };
    Op { steps: vec![Step { key, action }] }
}

/// Returns whether `op` is valid for this workload, either as drawn or after shrinking.
pub(super) fn has(op: &Op, looks: bool) -> bool {
    match op.steps[..] {
        [Step { key, action: Action::Transfer(to) }] => {
            key.0 < PARCELS && (PARCELS..ROWS).contains(&to.0)
        }
        [Step { key, action: action @ (Action::Scan(stage) | Action::Report(stage)) }] => {
            key.0 < PARCELS && action == event(looks, stage)
        }
        _ => op.only_reads() && op.steps.iter().all(|step| step.key.0 < ROWS),
    }
}

fn parcel(lists: &Lists, key: Key) -> Parcel {
    Parcel::of(key, row(lists, key))
}

/// Returns whether the response reported the scan as new.
fn is_news(asked: &Asked<'_>) -> bool {
    matches!(&asked.outcome, Outcome::Ok(ret) if ret.reads == [[1]])
}

/// The invariants of parcels and warehouses.
pub(super) struct Parcels;

impl Rules for Parcels {
    const CHECKER: &'static str = "parcels";

    fn change(before: &Lists, after: &Lists, asked: &Asked<'_>) -> Judged {
        let call = asked.call;
        let [Step { key: subject, action }] = asked.op.steps[..] else { return Ok(()) };
        for key in (0..PARCELS).map(Key) {
            let (was, is) = (parcel(before, key), parcel(after, key));
            if is.stage < was.stage {
                let message = format!("call {call} moved {key:?} back from {was:?} to {is:?}");
                return Self::broken("went back", message);
            }
            let is_there =
                |warehouse: &Key| stock(*warehouse, row(after, *warehouse)).contains(&key.0.into());
            let places: Vec<Key> = (PARCELS..ROWS).map(Key).filter(is_there).collect();
            let expected = if is.has_left() { vec![] } else { vec![is.warehouse] };
            if places != expected {
                let message = format!(
                    "after call {call}, {key:?} is stocked in {places:?}, but its record is {is:?}"
                );
                return Self::broken("stock", message);
            }
            let expected = match action {
                Action::Scan(stage) if key == subject => Parcel { stage: stage as i64, ..was },
                Action::Transfer(warehouse) if key == subject => Parcel { warehouse, ..was },
                Action::Report(_) => is,
                _ => was,
            };
            if is != expected {
                let message = format!("call {call} set {key:?} to {is:?}, expected {expected:?}");
                return Self::broken("another change", message);
            }
            if key == subject && is.stage == was.stage && is_news(asked) {
                let message = format!(
                    "call {call} reported {is:?} as new, but {key:?} was already at that stage"
                );
                return Self::broken("handled twice", message);
            }
        }
        Ok(())
    }

    /// Checks that an ignored scan was late or a duplicate.
    fn idle(asked: &Asked<'_>, possible: &[Moment<'_>]) -> Judged {
        let [Step { key, action }] = asked.op.steps[..] else { return Ok(()) };
        let is_done = |moment: &Moment<'_>| match action {
            Action::Scan(stage) => parcel(&moment.rows, key).stage >= stage as i64,
            Action::Transfer(warehouse) => parcel(&moment.rows, key).warehouse == warehouse,
            _ => false,
        };
        if possible.iter().any(is_done) && !is_news(asked) {
            return Ok(());
        }
        Self::broken("lost", format!("call {} was acknowledged, but had no effect", asked.call))
    }
}
