//! Carries out a test's [`Plan`]: replays the saved cases, searches, and shrinks the first failure.
//!
//! The [parent module](super) defines *drafts*. A *neighbor* is a slightly changed copy of a saved
//! case, which is tried if the case passes on changed code.

use super::{Explored, Files};
use crate::caller::Caller;
use crate::saved::{Owner, Replayed, check_unclaimed, repro_dir, saved};
use crate::watch::{Outlook, Watch, print};
use crate::{Failures, Scope, steps};
use explorer::Exceptions as _;
use explorer::abandon::unless_abandoned;
use explorer::subject::{SavedCase, Subject};
use explorer::{
    Broken, Budget, Counterexample, Drafts, Effort, Finding, Progress, Report, Status, page,
    printable, repro,
};
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The most neighbors that a test with slow runs tries for all of its saved cases.
const MAX_SLOW_NEIGHBORS: usize = 32;
/// The most findings of a system that get a trace, which takes further runs.
const MAX_TRACES: usize = 12;

/// How a search runs, and what happens to its failure.
pub(crate) struct Plan {
    pub(crate) budget: Budget,
    pub(crate) scope: Scope,
    pub(crate) expects_pass: bool,
    /// The time limit for shrinking. `None` leaves a failure as it is.
    pub(crate) shrink_time: Option<Duration>,
    /// The directories with the cases to replay. The first has the committed ones.
    pub(crate) saved: Vec<PathBuf>,
    /// Whether to skip the search if a saved case has a failure at which the search would stop.
    pub(crate) stops_at_saved: bool,
    /// The directory for new cases.
    pub(crate) repros: PathBuf,
    pub(crate) outlook: Arc<Outlook>,
    pub(crate) caller: Caller,
}

impl Plan {
    pub(crate) fn is_one_seed(&self) -> bool {
        matches!(self.scope, Scope::Seed(_))
    }
}

/// Replays a subject's saved cases, searches it until `stop` is set, and shrinks the first failure.
///
/// # Errors
/// If the plan names a seed that the subject does not have.
pub(crate) fn run(
    subject: &dyn Subject,
    plan: Plan,
    stop: &AtomicBool,
) -> Result<Explored, String> {
    if let Err(why) = explorer::logs::filter() {
        eprintln!("{why}");
    }

    let mut explored = replay_saved(subject, &plan);
    if explored.report.interrupted {
        return Ok(explored);
    }
    if plan.is_one_seed() {
        let found = steps::search(subject, &plan.budget, &plan.scope, &Progress::default())?;
        // The trace of a failure is printed with its report instead.
        if let Some(trace) = found.passing_trace {
            println!("{}", printable(&trace.join("\n")));
        }
        explored.report = found.report;
        explored.counterexample = found.failure;
        return Ok(explored);
    }
    let ends_search = |failure| !plan.budget.excepts(failure) && plan.budget.stops_at(failure);
    if plan.stops_at_saved
        && explored.replayed.iter().filter_map(Replayed::failure).any(ends_search)
    {
        return Ok(explored);
    }

    search_and_shrink(subject, &plan, stop, &mut explored)?;
    prune_drafts(subject, &plan, stop, &explored);
    explored.files.announced = explored.files.drafts.list();
    if plan.expects_pass {
        prepare_page(subject, &mut explored);
    }
    Ok(explored)
}

/// Searches and shrinks the first failure, while a [`Watch`] shows progress and saves drafts.
fn search_and_shrink(
    subject: &dyn Subject,
    plan: &Plan,
    stop: &AtomicBool,
    explored: &mut Explored,
) -> Result<(), String> {
    let name = explored.caller.title(&subject.name());
    let effort = &Effort { time: plan.shrink_time.unwrap_or_default(), ..Effort::default() };
    let progress = &Progress::default();
    let watch = Watch {
        name: &name,
        drafts: plan.expects_pass.then_some(&*explored.files.drafts),
        progress,
        effort,
        outlook: &plan.outlook,
        shards: if let Scope::Shard(shard) = plan.scope { shard.of().into() } else { 1 },
        stop,
    };

    watch.during(|| {
        let found = steps::search(subject, &plan.budget, &plan.scope, progress)?;
        let failures = Failures { subject, budget: &plan.budget, report: &found.report };
        let effort = plan.shrink_time.is_some().then_some(effort);
        let mut cases = Vec::new();
        let broken = found.report.broken.clone();
        let broken = broken.or_else(|| explain(&failures, plan, effort, stop, &mut cases).err());

        let mut cases = cases.into_iter();
        explored.counterexample = cases.next();
        explored.later = cases.collect();
        explored.shard = found.shard;
        explored.report = found.report;
        explored.report.broken = broken;
        Ok(())
    })
}

/// Shrinks the first finding, and adds it to `cases`. For a system, also reruns the later ones, to
/// get their traces and to tie their faults to events. They are not shrunk, which could take longer
/// than the search.
fn explain(
    failures: &Failures<'_>,
    plan: &Plan,
    effort: Option<&Effort>,
    stop: &AtomicBool,
    cases: &mut Vec<Counterexample>,
) -> Result<(), Broken> {
    let limit = if matches!(plan.caller, Caller::Command(_)) { MAX_TRACES } else { 1 };
    for finding in failures.report.findings.iter().take(limit) {
        let effort = effort.filter(|_| cases.is_empty());
        let explained = unless_abandoned(|| failures.explain(finding, effort));
        let Some(case) = explained.transpose()?.flatten() else { break };
        cases.push(case);
        if stop.load(Ordering::Relaxed) {
            break;
        }
    }
    Ok(())
}

/// Deletes the surplus drafts of a search that stops at its first failure.
fn prune_drafts(subject: &dyn Subject, plan: &Plan, stop: &AtomicBool, explored: &Explored) {
    let Plan { budget, caller, .. } = plan;
    let drafts = &*explored.files.drafts;

    let keeps_one = budget.first && budget.time.is_none() && !stop.load(Ordering::Relaxed);
    if keeps_one && explored.counterexample.is_some() {
        // Only a slow search has drafts, and the saved cases must not depend on the host's speed.
        let name = caller.title(&subject.name());
        for (signature, path) in other_drafts(drafts, explored.kept_findings()) {
            drafts.discard(&signature);
            let path = caller.shown(&path);
            print(&format!("{name}: removed {path}, because only the first failure is kept"));
        }
    } else if matches!(caller, Caller::Command(_)) && budget.first {
        discard_unconfirmed(subject, drafts, explored.kept_findings());
    }
}

/// Collects what the page of an unexpected failure shows besides its trace.
fn prepare_page(subject: &dyn Subject, explored: &mut Explored) {
    let is_scenario = explored.caller.is_scenario();
    if !is_scenario {
        // Explaining takes long, so the case goes to the disk first. The report shows any error.
        let _saved = explored.save();
    }

    // Explaining a large case of a service or a store would take as long as shrinking it.
    let Some(counterexample) = &explored.counterexample else { return };
    let is_fully_shrunk = counterexample.runs > 0 && !counterexample.cut_short;
    if is_scenario || is_fully_shrunk {
        let case = SavedCase { path: "case".into(), text: counterexample.repro.clone() };
        explored.inside = unless_abandoned(|| subject.cases().inside(&case)).unwrap_or_default();
    }
}

/// Returns the signature and the path of each draft besides those of the `kept` findings.
fn other_drafts(drafts: &Drafts, kept: &[Finding]) -> Vec<(String, PathBuf)> {
    let kept: Vec<String> = kept.iter().map(|finding| finding.anomaly.signature()).collect();
    drafts.list().into_iter().filter(|(signature, _)| !kept.contains(signature)).collect()
}

/// Deletes the drafts that fail only from a snapshot, and not in a run from the start. The `kept`
/// findings are not checked again.
fn discard_unconfirmed(subject: &dyn Subject, drafts: &Drafts, kept: &[Finding]) {
    for (signature, path) in other_drafts(drafts, kept) {
        let Ok(case) = SavedCase::read(&path) else { continue };
        let replay = unless_abandoned(|| subject.cases().replay(&case, true));
        if matches!(replay, Some(Ok(replay)) if !replay.outcome.verdict.is_violated()) {
            drafts.discard(&signature);
        }
    }
}

/// Replays a subject's saved cases, and returns the result of a search without new cases.
fn replay_saved(subject: &dyn Subject, plan: &Plan) -> Explored {
    let name = subject.name();
    let caller = plan.caller.clone();
    let mut report = explorer::search::empty_report(&name);
    let mut replayed = Vec::new();
    let mut unclaimed = Vec::new();

    // A mutant would change the verdicts of the saved cases.
    if !plan.is_one_seed() && plan.budget.narrow.mutant.is_none() {
        replayed = replay_own_cases(subject, plan, &mut report);

        let owner = match caller {
            Caller::Scenario(_) => Owner::Scenario(&name),
            Caller::Test { .. } => Owner::Test(&name),
            Caller::Command(_) => Owner::System(&name),
        };
        let check = || check_unclaimed(owner, &plan.saved[0], subject.cases());
        unclaimed = unless_abandoned(check).unwrap_or_default();
    }

    let files = prepare_files(subject, plan, &replayed);
    let problems = replayed.iter().filter_map(Replayed::problem_with_trace);
    let contradicted = problems.chain(unclaimed.iter().cloned()).collect();
    Explored {
        report,
        counterexample: None,
        later: Vec::new(),
        shard: None,
        contradicted,
        replayed,
        unclaimed,
        files,
        caller,
        inside: page::Inside::default(),
    }
}

/// Replays the cases that are saved under the subject's name. Notes an interrupt in `report`.
fn replay_own_cases(subject: &dyn Subject, plan: &Plan, report: &mut Report) -> Vec<Replayed> {
    let name = subject.name();
    let caller = &plan.caller;
    let paths: Vec<_> = plan.saved.iter().flat_map(|root| saved(&name, root)).collect();
    // The cases of in-process nodes are so quick that each can have all of its neighbors.
    let mut neighbors_left = if subject.has_slow_runs() { MAX_SLOW_NEIGHBORS } else { usize::MAX };

    let mut replayed = Vec::new();
    for (index, path) in paths.iter().enumerate() {
        if let Caller::Command(_) = caller {
            print(&format!("{}: replaying {}", caller.title(&name), caller.shown(path)));
        }
        let share = neighbors_left.div_ceil(paths.len() - index);
        let replay = || Replayed::new(subject.cases(), path, caller, share);
        let Some(mut case) = unless_abandoned(replay) else {
            report.interrupted = true;
            break;
        };
        case.save_neighbor(&repro::folder(&plan.repros, &name, None), |path| caller.shown(path));
        neighbors_left -= case.tried;
        replayed.push(case);
    }

    // A fixed case may now end in a failure that the test ignores, which is no regression. An open
    // one that does so has drifted, and no longer shows its own bug.
    replayed.retain(|case| {
        let is_fixed = case.replay.iter().any(|replay| replay.status == Status::Fixed);
        caller.is_scenario() || !is_fixed || !case.is_ignored(&plan.budget)
    });
    replayed
}

/// Decides where new failures are saved, and which saved cases count as their duplicates.
fn prepare_files(subject: &dyn Subject, plan: &Plan, replayed: &[Replayed]) -> Files {
    let caller = &plan.caller;
    // A single seed's case is not shrunk, so save it in a temporary directory. In the source tree,
    // a smaller case with its signature would later be dropped as a duplicate.
    let is_temporary = plan.is_one_seed() && plan.repros == repro_dir();
    let repros = if is_temporary { caller.temporary_repros() } else { plan.repros.clone() };

    // A new failure counts as a duplicate only of a case that is known to still fail as saved.
    // Collect the others. A scenario's cases that were not replayed are assumed to still fail.
    let mut stale = saved(&subject.name(), &repros);
    stale.retain(|path| match replayed.iter().find(|case| case.path == *path) {
        Some(case) => case.problem().is_some() || case.is_ignored(&plan.budget),
        None => !caller.is_scenario(),
    });

    let drafts = AssertUnwindSafe(subject.drafts(&repros, &plan.budget).despite(stale));
    Files { drafts, announced: Vec::new(), are_kept: (!caller.is_scenario()).into() }
}
