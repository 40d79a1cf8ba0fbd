//! Decides the verdict of a case of `[requests]`, from what the [`Oracle`] finds in its logs.
//!
//! The [parent module](super) defines serial runs, logs, surveys and the late reading. A case is
//! judged in these steps:
//!
//! 1. [`correct_outcomes`] marks the requests that only seem to have succeeded.
//! 2. [`find_difference`] looks for a serial run with the same results.
//! 3. If there is none, [`reconsider`] makes a patient run, because a system that is only slow is
//!    not wrong.
//!
//! A *repeat* is a request that a run makes again at its end. A *patient run* is the same case with
//! more time for the state to settle, and more attempts for the last commands.

use checkers::{Anomaly, Verdict, difference};
use explorer::output::one_line;
use history::requests::{Damage, Entry, Outcome, Part, Requests};
use serial_oracle::{Case, Finding, Oracle, Survey, shape_id};
use service::driver::Fact;
use service::judging::{LaterFailure, Ruling, Run, Runs};

/// Runs a case, and compares it with the serial runs.
///
/// # Errors
/// If one of the runs fails by itself. Its verdict is then the case's.
pub(super) fn compare(
    oracle: &mut Oracle<'_>,
    survey: &Survey,
    runs: &dyn Runs,
) -> Result<Ruling, Verdict> {
    let mut log = runs.log(Run::Case)?;
    let unfamiliar = correct_outcomes(oracle, survey, &mut log)?;

    // A request with `retry` must be idempotent. If a second `pay` charges again, it does so in
    // the serial runs too, and the comparison below would accept that.
    if let Some(anomaly) = survey.repeated(&log) {
        return Ok(Verdict::Violated(anomaly.clone()).into());
    }

    let holds_with = |fact| Ruling { facts: vec![fact], ..Verdict::Holds.into() };
    let mut ruling = match find_difference(oracle, survey, runs, &log)? {
        Finding::Matches => Verdict::Holds.into(),

        Finding::Aging(keys) => holds_with(Fact::Warning(format!(
            "time alone keeps changing {keys}, so some late readings of the state left that out"
        ))),

        // A cart that expires during a long outage is no bug, but the case then proves nothing.
        Finding::Expired(keys) => holds_with(Fact::Unchecked(format!(
            "the case took so long that time alone changes {keys}: set a shorter `fault_period`"
        ))),

        Finding::Differs { anomaly, damage, .. } if is_only_warning(&damage, oracle.requests()) => {
            holds_with(warn_of_replies(&anomaly, oracle.requests(), runs))
        }

        Finding::Differs { anomaly, damage, ended_at } => {
            let first = Ruling {
                decided_at: Some(ended_at),
                damage: Some(damage),
                ..Verdict::Violated(anomaly).into()
            };
            reconsider(first, oracle, survey, runs)?
        }
    };

    ruling.facts.extend(unfamiliar);
    ruling.facts.extend(oracle.has_canceled(until_late_reading(&log))?.then_some(Fact::Canceled));
    Ok(ruling)
}

/// Returns whether a difference is only a warning, because only successful replies differ. A
/// journey races all its writes in pairs, and many such differences are harmless, as when two
/// deletions both succeed.
fn is_only_warning(damage: &Damage, requests: &Requests) -> bool {
    damage.has_only_replies && requests.warns_of_replies
}

/// Returns the warning for a case in which only replies differ from the serial runs.
fn warn_of_replies(anomaly: &Anomaly, requests: &Requests, runs: &dyn Runs) -> Fact {
    let mut kinds = Vec::from_iter(runs.calls().iter().map(|name| requests.kind_of(name)));
    kinds.sort_unstable();

    // Quote only the difference. The rest of the message describes a violation.
    let lines = difference::of(anomaly).into_iter().flat_map(|all| all.comparison.lines().skip(1));
    let quote = Vec::from_iter(lines.map(|line| format!("  {line}"))).join("\n");
    Fact::RepliesDiffer { requests: kinds.join(" + "), quote }
}

/// Returns a log up to and including its late reading, or all of it if it has none.
fn until_late_reading(log: &[Entry]) -> &[Entry] {
    log.split_inclusive(|entry| entry.part == Part::LateState).next().unwrap_or_default()
}

/// Judges a log up to its late reading, and then the repeat that follows that.
fn find_difference(
    oracle: &mut Oracle<'_>,
    survey: &Survey,
    runs: &dyn Runs,
    log: &[Entry],
) -> Result<Finding, Verdict> {
    let shares_start = runs.shares_start();
    let head = until_late_reading(log);
    let first = oracle.judge(Case { log: head, shares_start, may_expire: true })?;

    // A wrong state decides the case. Wrong replies may be only a warning, so after those the
    // repeat must still be judged.
    let is_final = match &first {
        Finding::Differs { damage, .. } => !damage.has_only_replies,
        _ => false,
    };
    if is_final || head.len() == log.len() {
        return Ok(first);
    }

    // Judge the log with the repeat, and without the late reading. Expiry is no excuse here,
    // because the run below tests that explanation.
    let rest = Vec::from_iter(log.iter().filter(|entry| entry.part != Part::LateState).cloned());
    let repeated = oracle.judge(Case { log: &rest, shares_start, may_expire: false })?;
    if repeated == Finding::Matches {
        return Ok(first);
    }

    // The repeat came minutes later than in a serial run, and a session may have expired by then.
    // So its difference counts only if a run that repeats the request promptly differs too.
    let mut prompt = runs.log(Run::Prompt)?;
    correct_outcomes(oracle, survey, &mut prompt)?;
    match oracle.judge(Case { log: &prompt, shares_start, may_expire: true })? {
        Finding::Differs { .. } => Ok(repeated),
        _ => Ok(first),
    }
}

/// Gives an unknown outcome to each request that only seems to have succeeded.
///
/// That includes an *unfamiliar* reply, which resembles that of no serial run, such as a 200 with
/// an error in its body. Returns a fact for each of those, so that a pass can report them.
fn correct_outcomes(
    oracle: &Oracle<'_>,
    survey: &Survey,
    log: &mut [Entry],
) -> Result<Vec<Fact>, Verdict> {
    // A pipeline such as `curl | jq` can succeed without a reply. The survey knows which did.
    survey.correct(log);
    prolong_pending(oracle.requests(), log);

    let mut facts = Vec::new();
    for index in 0..log.len() {
        let entry = &log[index];
        if entry.part.is_state() || !oracle.is_unfamiliar(log, entry)? {
            continue;
        }

        let request = oracle.requests().name(entry.part).to_owned();
        let example = oracle.describe(entry);
        log[index].reply.outcome = Outcome::Unknown;
        log[index].reply.summary = format!("unlike any serial reply: {example}");
        facts.push(Fact::UnfamiliarReply { request, example, ordinal: facts.len() });
    }
    Ok(facts)
}

/// Lets a request that was only accepted, as with a 202, take effect after the case's later calls.
/// An order's saga may find the stock that arrived after its reply.
///
/// `[requests]` without `canceled` are exempt: their author has chosen them, perhaps to test a
/// queue's order.
fn prolong_pending(requests: &Requests, log: &mut [Entry]) {
    const ACCEPTED: u16 = 202;
    if !requests.is_journey && requests.canceled.is_empty() {
        return;
    }

    let call_count = log.iter().take_while(|entry| matches!(entry.part, Part::Request(_))).count();
    let calls = &mut log[..call_count];
    let last_end = calls.iter().map(|call| call.end).max().unwrap_or_default();
    for call in calls.iter_mut().filter(|call| call.reply.outcome == Outcome::Acknowledged) {
        let is_pending = call.part.request().is_some_and(|index| requests.list[index].pending);
        if is_pending || call.reply.status == Some(ACCEPTED) {
            call.end = last_end;
        }
    }
}

/// Returns whether a longer run has a result that the first lacks, or lacks one that it has.
fn results_differ(first: &[Entry], later: &[Entry]) -> bool {
    let is_in = |log: &[Entry], entry: &Entry| {
        log.iter().any(|other| other.part == entry.part && other.reply.text == entry.reply.text)
    };
    !first.iter().all(|entry| is_in(later, entry)) || !later.iter().all(|entry| is_in(first, entry))
}

/// Revises the ruling on a `first` run that differs from all serial runs, with a patient run.
fn reconsider(
    first: Ruling,
    oracle: &mut Oracle<'_>,
    survey: &Survey,
    runs: &dyn Runs,
) -> Result<Ruling, Verdict> {
    // A run retries its last commands after an error, but takes an error in a 200 for a success.
    // So it is told the shapes of the replies that no serial run has given.
    let first_log = runs.log(Run::Case)?;
    let error_shapes = unfamiliar_shapes(oracle, &first_log)?;

    let mut log = match runs.log(Run::Patient { error_shapes: &error_shapes }) {
        Ok(log) => log,
        Err(failure) => return rule_after_failed_patient_run(first, failure),
    };
    correct_outcomes(oracle, survey, &mut log)?;

    // If the extra time has changed a result, the cause may be an expiry, such as that of a
    // session. The oracle may then answer `Expired`, which leaves the first ruling.
    let has_changed = results_differ(&first_log, &log);

    // A patient run takes its late reading last, after any repeat. So its log is judged in one
    // piece, and does not need the two steps of `find_difference`.
    let case = Case { log: &log, shares_start: runs.shares_start(), may_expire: has_changed };
    let ruling = match oracle.judge(case)? {
        // Late is not wrong: a worker that backs off after a fault may still do its job.
        Finding::Matches | Finding::Aging(_) => {
            Ruling { facts: vec![Fact::SlowState], ..Verdict::Holds.into() }
        }

        Finding::Differs { anomaly, damage, .. } if is_only_warning(&damage, oracle.requests()) => {
            let warning = warn_of_replies(&anomaly, oracle.requests(), runs);
            Ruling { facts: vec![Fact::SlowState, warning], ..Verdict::Holds.into() }
        }

        // The case is still wrong, but in another way. The report shows both results.
        Finding::Differs { anomaly, damage, ended_at } if has_changed => {
            let later = LaterFailure { anomaly, decided_at: ended_at, error_shapes };
            Ruling { later: Some(later), damage: Some(damage), ..first }
        }

        // The longer run has shown nothing new, and the first is shorter to explain.
        Finding::Differs { .. } | Finding::Expired(_) => first,
    };
    Ok(ruling)
}

/// Returns the shape of each result in a log that resembles that of no serial run.
fn unfamiliar_shapes(oracle: &Oracle<'_>, log: &[Entry]) -> Result<Vec<u64>, Verdict> {
    let mut shapes = Vec::new();
    for entry in log {
        if oracle.is_unfamiliar(log, entry)? {
            shapes.push(shape_id(oracle.requests().name(entry.part), &entry.reply));
        }
    }
    Ok(shapes)
}

/// Decides a case whose patient run has ended in a `failure` of its own, and so has no log.
fn rule_after_failed_patient_run(mut first: Ruling, failure: Verdict) -> Result<Ruling, Verdict> {
    // Without that run, we cannot tell a slow system from a wrong one.
    if let Verdict::Unknown(why) = &failure {
        return Err(Verdict::Unknown(format!(
            "the case differs from the serial runs, but the run with more time to settle failed: \
             {why}"
        )));
    }

    // Another violation does not excuse the first.
    if let Verdict::Violated(anomaly) = &mut first.verdict
        && let Some(other) = failure.anomaly()
    {
        let signature = one_line(&other.signature());
        anomaly.message +=
            &checkers::field!("note", "with more time, it ends in {signature}").below();
    }
    Ok(first)
}
