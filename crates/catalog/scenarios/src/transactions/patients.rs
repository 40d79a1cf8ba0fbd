//! Patient records. A record changes only by appending the requested entries, every read sees one
//! consistent state, and some doctor is on call in every state.

use super::moments::{Asked, Moment, Rules, row};
use checkers::Judged;
use history::Outcome;
use node::Rng;
use protocols::transactions::patients::{RECORDS, ROWS, doctors, is_on_call};
use protocols::transactions::{Action, Key, Lists, Op, Step, element};

/// Draws an operation of up to three steps, each on a record or a doctor.
pub(super) fn op(rng: &mut Rng) -> Op {
    let step = |rng: &mut Rng| {
        let key = Key(rng.below(ROWS.into()) as u8);
        let action = match rng.below(3) {
            0 => Action::Read,
            _ if key.0 < RECORDS => Action::Append,
            1 => Action::GoOnCall,
            _ => Action::GoOffCall,
        };
        Step { key, action }
    };
    Op { steps: (0..=rng.below(3)).map(|_| step(rng)).collect() }
}

/// Returns whether `op` is valid for this workload, either as drawn or after shrinking.
pub(super) fn has(op: &Op) -> bool {
    op.steps.iter().all(|step| match step.action {
        Action::Read => step.key.0 < ROWS,
        Action::Append => step.key.0 < RECORDS,
        Action::GoOnCall | Action::GoOffCall => (RECORDS..ROWS).contains(&step.key.0),
        _ => false,
    })
}

/// The invariants of records and doctors.
pub(super) struct Patients;

impl Rules for Patients {
    const CHECKER: &'static str = "patients";

    fn change(before: &Lists, after: &Lists, asked: &Asked<'_>) -> Judged {
        let call = asked.call;
        if !doctors().any(|doctor| is_on_call(row(after, doctor))) {
            return Self::broken(
                "nobody on call",
                format!("no doctor is on call after call {call}"),
            );
        }
        let mut expected = before.clone();
        for (nth, Step { key, action }) in asked.op.steps.iter().enumerate() {
            let list = expected.entry(*key).or_default();
            match action {
                Action::Append => list.push(element(call, nth)),
                Action::GoOnCall => *list = vec![1],
                Action::GoOffCall => *list = vec![0],
                _ => {}
            }
        }
        for key in (0..ROWS).map(Key) {
            let (was, is, expected) = (row(before, key), row(after, key), row(&expected, key));
            if key.0 < RECORDS && !is.starts_with(was) {
                let message = format!("call {call} overwrote {was:?} in {key:?} with {is:?}");
                return Self::broken("lost version", message);
            }
            if is != expected {
                let message = format!("call {call} leaves {is:?} in {key:?}, not {expected:?}");
                return Self::broken("another change", message);
            }
        }
        Ok(())
    }

    fn unseen(read: &Asked<'_>, possible: &[Moment<'_>]) -> Judged {
        let Outcome::Ok(ret) = &read.outcome else { return Ok(()) };
        let call = read.call;
        for (Step { key, .. }, seen) in read.op.steps.iter().zip(&ret.reads) {
            let is_version = |moment: &Moment<'_>| row(&moment.rows, *key).starts_with(seen);
            if key.0 < RECORDS && !possible.iter().any(is_version) {
                let message =
                    format!("call {call} read {seen:?} from {key:?}, which never had that version");
                return Self::broken("no such version", message);
            }
        }
        Self::no_snapshot(read)
    }
}
