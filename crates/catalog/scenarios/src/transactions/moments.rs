//! The states of a run after each committed transaction. Applications are checked in each state.

use super::Written;
use checkers::{Anomaly, Judged};
use explorer::Run;
use history::{Operation, Outcome};
use node::{Map, Node, Set};
use protocols::transactions::{Lists, Op, Ret};

/// What a client asked, and was told.
pub(super) type Asked<'a> = Operation<'a, Op, Ret>;

/// What a transaction has left.
pub(super) struct Moment<'a> {
    pub(super) rows: Lists,
    /// Its operation; nothing in the beginning.
    after: Option<&'a Asked<'a>>,
}

/// What must hold of them.
pub(super) trait Rules {
    /// Who is said to have found what is broken.
    const CHECKER: &'static str;

    /// An operation has made the second of the first.
    fn change(before: &Lists, after: &Lists, asked: &Asked<'_>) -> Judged;

    /// An operation that is more than a read is ok and has changed nothing, whatever it is that was
    /// there at these.
    fn idle(asked: &Asked<'_>, _possible: &[Moment<'_>]) -> Judged {
        if asked.op.written().is_empty() {
            return Ok(());
        }
        Self::broken("lost", format!("call {} is ok, and has left nothing", asked.call))
    }

    /// What it is called that a read was told what was there at none of these.
    fn unseen(read: &Asked<'_>, possible: &[Moment<'_>]) -> Judged;

    /// Something is broken.
    fn broken(class: &'static str, message: String) -> Judged {
        Err(Box::new(Anomaly::new(Self::CHECKER, class, message)))
    }
}

pub(super) fn judge<R: Rules, N: Node<Op = Op, Ret = Ret>>(
    run: &Run<N>,
    written: &Written,
) -> Judged {
    let operations = run.history().operations();
    let by_call: Map<u32, _> = operations.iter().map(|asked| (asked.call, asked)).collect();
    let mut moments = vec![Moment { rows: Lists::new(), after: None }];
    let mut rows = Lists::new();
    let mut all = written.iter().peekable();
    while let Some(((ts, _), (operation, _))) = all.peek().copied() {
        let before = rows.clone();
        while let Some(((_, key), (_, list))) = all.next_if(|((same, _), _)| same == ts) {
            rows.insert(*key, list.clone());
        }
        let Some(asked) = by_call.get(&operation.call) else { continue };
        R::change(&before, &rows, asked)?;
        moments.push(Moment { rows: rows.clone(), after: Some(asked) });
    }
    let done: Set<u32> = moments.iter().filter_map(|moment| Some(moment.after?.call)).collect();
    for asked in operations.iter().filter(|asked| matches!(asked.outcome, Outcome::Ok(_))) {
        if asked.op.only_reads() {
            let possible = possible(asked, &moments);
            if !possible.iter().any(|moment| is_told(asked, moment)) {
                R::unseen(asked, possible)?;
            }
        } else if !done.contains(&asked.call) {
            R::idle(asked, possible(asked, &moments))?;
        }
    }
    Ok(())
}

/// The moments that an operation may have seen: none before what had ended when it began.
fn possible<'m, 'a>(asked: &Asked<'_>, moments: &'m [Moment<'a>]) -> &'m [Moment<'a>] {
    let ended = |moment: &Moment<'_>| moment.after.is_none_or(|op| op.completed < asked.invoked);
    let begun = |moment: &Moment<'_>| moment.after.is_none_or(|op| op.invoked < asked.completed);
    let from = moments.iter().rposition(ended).unwrap_or_default();
    let to = moments.iter().position(|moment| !begun(moment)).unwrap_or(moments.len());
    moments.get(from..to).unwrap_or_default()
}

/// Whether a read was told what was there.
fn is_told(read: &Asked<'_>, moment: &Moment<'_>) -> bool {
    let Outcome::Ok(ret) = &read.outcome else { return true };
    let rows = read.op.steps.iter().map(|step| moment.rows.get(&step.key));
    rows.map(|row| row.map_or(&[][..], Vec::as_slice)).eq(ret.reads.iter().map(Vec::as_slice))
}
