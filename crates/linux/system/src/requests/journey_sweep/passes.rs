//! Chooses the cases of a journey: the few of its *first pass*, and the many that follow.
//!
//! Take a journey with two writes, `book` and then `cancel`, and with the read `GET /seats`:
//!
//! - The *scene* of `cancel` is the state of the system just before it, and `cancel` is that
//!   scene's *own* write. Each case starts in a scene.
//! - `book` succeeds in that scene too, so it is a *partner* there, and can race with `cancel`.
//! - Both are *visible*, because each changes the reply to the read. A login usually is not.
//! - A *step* of `cancel` is a message or a disk write that it causes on a server. A *commit* is a
//!   step that makes its effect durable, such as the message `COMMIT`.
//! - A *hold* delays a step of one write while another, its *rival*, runs from start to end.
//!
//! The first pass holds each commit of a write, with a second copy or a partner as the rival. The
//! rival then reads the old data, which shows most lost updates with a tenth of all holds. It also
//! breaks a write off at each commit, which shows work that is half done. Only a scene's own write
//! gets faults, because each partner has a scene of its own.

use super::footprint;
use super::scenes::{Partner, Scene, Write, journey};
use crate::sweep::calls::TracedCall;
use crate::sweep::deviation::{self, ATTEMPTS_TOGETHER, Deviation, Placement};
use crate::sweep::plan::ordered_placements;
use crate::sweep::steps;
use Deviation::{
    Close, Crash, Duplicate, ErrorReply, Hold, IdleReset, LastingError, Outage, PowerLoss, Reset,
    Retry, Stall, StoreLoss, Timeout, Together,
};
use history::requests::Request;
use service::Service;
use service::scenario::ServiceCase;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// The most pairs of different writes in the first pass. All 136 pairs of 17 writes fit.
const MAX_PAIRS: usize = 150;
/// The most commits of one write in the first pass. An import may commit each of its rows.
pub(super) const MAX_COMMITS: usize = 12;
/// The numbers of the attempts, for writes that start together only once.
const FIRST_ATTEMPT: Range<usize> = 0..1;

/// The faults that each step gets after the first pass.
pub(super) const FAULTS: [Deviation; 10] =
    [Reset, Crash, IdleReset, Close, ErrorReply, LastingError, Stall, Timeout, PowerLoss, Outage];

/// Two writes, by their indices.
#[derive(Clone, Copy)]
pub(super) struct Pair {
    pub(super) earlier: usize,
    pub(super) later: usize,
}

/// All pairs of a journey's writes.
pub(super) struct Pairs {
    /// The pairs that race in the first pass.
    pub(super) first: Vec<Pair>,
    /// The pairs that race only after it.
    pub(super) left_out: Vec<Pair>,
}

impl Pairs {
    /// Ranks all pairs, and gives the first pass the best of them.
    ///
    /// Each combination of two kinds of writes gets one pair before any gets a second. Among pairs
    /// of equal rank, writes that are close in the script come first: a script usually stays with
    /// one item for a while, so those are the likeliest to share data.
    pub(super) fn new(writes: &[Request]) -> Self {
        let mut counts = BTreeMap::<_, usize>::new();
        let mut ranked = Vec::new();
        for distance in 1..writes.len() {
            for later in distance..writes.len() {
                let earlier = later - distance;
                let kinds = BTreeSet::from([&writes[earlier].kind, &writes[later].kind]);
                let count = counts.entry(kinds).or_default();
                *count += 1;
                ranked.push((*count, Pair { earlier, later }));
            }
        }
        ranked.sort_by_key(|(rank, _)| *rank);

        let mut first = Vec::from_iter(ranked.into_iter().map(|(_, pair)| pair));
        let left_out = first.split_off(MAX_PAIRS.min(first.len()));
        Self { first, left_out }
    }
}

/// A case that is built only when it runs: a write, and one deviation from its run without faults.
#[derive(Clone)]
pub(super) struct PlannedCase {
    traced: Arc<TracedCall>,
    deviation: Deviation,
    placement: Placement,
}

impl PlannedCase {
    /// Builds the case, unless the deviation does not apply or the test does not allow it.
    pub(super) fn build(&self, service: &Service) -> Option<ServiceCase> {
        deviation::case(service, &self.traced, self.deviation, self.placement)
    }
}

/// Plans the likeliest cases of a visible write: it races with a copy of itself, and gets faults at
/// its commits. A search runs these for all writes before any other case.
pub(super) fn plan_write_alone(service: &Service, scene: &Scene) -> Vec<PlannedCase> {
    let Write { traced, index, .. } = &scene.own;
    let mut cases = Vec::from_iter(retry(service, traced));
    cases.extend(at_steps(service, traced, &[Duplicate], &commits(traced)));
    cases.extend(start_together(service, traced, *index, FIRST_ATTEMPT));
    cases.extend(faults_by_priority(service, traced, &commits(traced)));
    cases.extend(store_losses(service, traced));
    cases.extend(errors_between_services(service, traced));
    cases
}

/// Plans the first pass's cases that need no partner, apart from those of [`plan_write_alone`].
pub(super) fn plan_remaining_alone(service: &Service, scene: &Scene) -> Vec<PlannedCase> {
    let own = &scene.own;
    let mut cases = if own.is_visible {
        start_together(service, &own.traced, own.index, FIRST_ATTEMPT.end..attempt_count(own))
    } else {
        plan_invisible_write(service, own)
    };

    for traced in &scene.repeated {
        cases.extend(at_steps(service, traced, &[Duplicate], &commits(traced)));
    }
    cases
}

/// Plans one retry, one race with a copy and one fault for a write that is not visible. It gets no
/// more, because a bug in it can show only in its replies, or in a lock that it leaves behind.
fn plan_invisible_write(service: &Service, write: &Write) -> Vec<PlannedCase> {
    let traced = &write.traced;
    let last_commit = commits(traced).pop();

    let mut cases = Vec::from_iter(retry(service, traced));
    cases.extend(match last_commit {
        Some(commit) => at_steps(service, traced, &[Duplicate], &[commit]),
        None => start_together(service, traced, write.index, FIRST_ATTEMPT),
    });

    let best_fault = faults_by_priority(service, traced, last_commit.as_slice()).into_iter().next();
    cases.extend(best_fault);
    cases
}

/// Plans all cases that follow the first pass, in this order:
///
/// 1. Races at commits with the `new` partners, whose pairs the first pass has left out.
/// 2. Races at every step, with copies, those partners, and the partners of the `first` pass.
/// 3. Faults at every step.
///
/// `done` has the cases of the first pass, which are not planned again.
pub(super) fn plan_after_first_pass<'a>(
    service: &Service,
    scenes: &[&Scene],
    first: &[&Partner],
    new: &[&Partner],
    done: impl Iterator<Item = &'a PlannedCase>,
) -> Vec<PlannedCase> {
    let mut commits = Vec::new();
    let mut holds = Vec::new();
    let mut faults = Vec::new();
    for scene in scenes {
        let own = &scene.own;
        for partner in scene.partners(new) {
            commits.extend(races_at_commits(service, own, partner));
        }

        for traced in [&own.traced].into_iter().chain(&scene.repeated) {
            holds.extend(at_each_step(service, traced, &[Duplicate]));
        }
        for partner in scene.partners(first).chain(scene.partners(new)) {
            let races = [Together(partner.index), Hold(Some(partner.index))];
            holds.extend(at_each_step(service, &own.traced, &races));
            holds.extend(at_each_step(service, &partner.traced, &[Hold(Some(own.index))]));
        }
        faults.extend(at_each_step(service, &own.traced, &FAULTS));
    }

    // Traced calls are shared, so the address of one identifies it.
    let key = |case: &PlannedCase| (Arc::as_ptr(&case.traced), case.deviation, case.placement);
    let mut seen: BTreeSet<_> = done.map(key).collect();
    let mut cases = [commits, holds, faults].concat();
    cases.retain(|case| seen.insert(key(case)));
    cases
}

/// Plans the first pass's races between a scene's own write and a partner.
///
/// Each of the two is held at its commits while the other runs. For example, `cancel` has read
/// that 9 seats are free and is held, `book` stores 8, and `cancel` then overwrites that with 10.
pub(super) fn races_at_commits(
    service: &Service,
    own: &Write,
    partner: &Write,
) -> Vec<PlannedCase> {
    let mut cases = Vec::new();
    // Writes to separate tables are unlikely to interfere, so their holds follow the first pass.
    if !footprint::are_apart(&own.traced.steps, &partner.traced.steps) {
        cases.extend(hold_commits(service, own, partner));
        cases.extend(hold_commits(service, partner, own));
    }

    // The two also start together, because no hold separates two uses of a variable that threads
    // share. If there is no hold, as when a server keeps all data in memory, this is their only
    // race and gets all attempts. Otherwise it gets one, and only if both writes are visible.
    let attempts = if cases.is_empty() {
        0..attempt_count(own)
    } else if own.is_visible && partner.is_visible {
        FIRST_ATTEMPT
    } else {
        return cases;
    };
    cases.extend(start_together(service, &own.traced, partner.index, attempts));
    cases
}

/// Holds the commits of one write, one in each case, while a rival runs.
fn hold_commits(service: &Service, held: &Write, rival: &Write) -> Vec<PlannedCase> {
    let mut steps = commits(&held.traced);

    // No read would show that an invisible rival's update is lost. It can still write old data
    // back, and a hold of the last commit is enough to show that.
    //
    // The exception is a link: a GET that redirects, such as `/confirm?code=7`. It may copy old
    // data into a cache during any of the holds, so it gets them all.
    if !rival.is_visible && !journey().is_link(rival.index) {
        steps.drain(..steps.len().saturating_sub(1));
    }
    at_steps(service, &held.traced, &[Hold(Some(rival.index))], &steps)
}

/// Returns how often to race a write by preemptions. If its data is in the server's own memory or
/// files, no message lies between its check and its update, so holds may not separate the two.
fn attempt_count(write: &Write) -> usize {
    let asks_store = steps::requests(&write.traced.steps).next().is_some();
    if write.is_visible && !asks_store { ATTEMPTS_TOGETHER } else { 1 }
}

/// Plans the faults at these commits and around them, from the highest priority to the lowest.
fn faults_by_priority(
    service: &Service,
    traced: &Arc<TracedCall>,
    commits: &[usize],
) -> Vec<PlannedCase> {
    // A report shows the first case of each finding, and a later commit leaves more damage behind.
    let commits = Vec::from_iter(commits.iter().rev().copied());
    let mut cases = at_steps(service, traced, &[Reset, Crash], &commits);

    // If the answer to a commit is lost, the server may repeat it, or undo only its other work.
    let answers = commits.iter().filter_map(|commit| steps::reply_to(&traced.steps, *commit));
    cases.extend(at_steps(service, traced, &[Reset, Close], &Vec::from_iter(answers)));

    // A crash just after the reply shows whether the write was durable by then.
    let reply = reply_to_client(traced);
    cases.extend(at_steps(service, traced, &[PowerLoss], reply.as_slice()));

    // None of those is possible if the test allows no crash, and the server has no connection to a
    // store. The remaining faults are to lose the client's reply, and to stall a commit.
    if cases.is_empty() {
        cases = at_steps(service, traced, &[Reset], reply.as_slice());
        cases.extend(at_steps(service, traced, &[Stall], &commits));
    }
    cases
}

/// Answers each HTTP call of one server to another with an error, before and after its effect. A
/// read counts too, because its caller may take an error for "not found".
fn errors_between_services(service: &Service, traced: &Arc<TracedCall>) -> Vec<PlannedCase> {
    // Servers have the lowest ids, and clients follow.
    let is_between_servers = |index: &usize| {
        let step = &traced.steps[*index];
        step.is_answerable() && step.peer().is_some_and(|to| to.index() < traced.case.nodes.len())
    };
    let messages = (0..traced.steps.len()).filter(is_between_servers).collect();

    // Each call is two messages: its request and its reply.
    let messages = first_and_last(messages, 2 * MAX_COMMITS);
    at_steps(service, traced, &[ErrorReply, LastingError], &messages)
}

/// Plans a power loss of each store that has received a commit, just after the reply to the client.
fn store_losses(service: &Service, traced: &Arc<TracedCall>) -> Vec<PlannedCase> {
    let commits = steps::commits(&traced.steps).into_iter();
    let stores = BTreeSet::from_iter(commits.filter_map(|commit| traced.steps[commit].peer()));
    let losses = Vec::from_iter(stores.into_iter().map(StoreLoss));
    at_steps(service, traced, &losses, reply_to_client(traced).as_slice())
}

/// Returns the step that ends a call's reply, if it has one.
fn reply_to_client(traced: &TracedCall) -> Option<usize> {
    let is_for_client =
        |step: &steps::Step| step.peer().is_some_and(|to| to.index() >= traced.case.nodes.len());
    traced.steps.iter().rposition(is_for_client)
}

/// Returns the indices of a call's commits. Of too many, it keeps the first and the last ones.
pub(super) fn commits(traced: &TracedCall) -> Vec<usize> {
    first_and_last(steps::commits(&traced.steps), MAX_COMMITS)
}

/// Drops steps from the middle, until at most `limit` are left.
fn first_and_last(mut steps: Vec<usize>, limit: usize) -> Vec<usize> {
    if steps.len() > limit {
        steps.drain(limit / 2..steps.len() - limit / 2);
    }
    steps
}

/// Plans these deviations wherever they apply, each with its most promising steps first.
pub(super) fn at_each_step(
    service: &Service,
    traced: &Arc<TracedCall>,
    deviations: &[Deviation],
) -> Vec<PlannedCase> {
    let mut cases = Vec::new();
    for &deviation in deviations {
        for placement in ordered_placements(service, traced, deviation) {
            cases.push(PlannedCase { traced: traced.clone(), deviation, placement });
        }
    }
    cases
}

/// Returns the cases with these deviations at these steps, as far as the test allows them.
pub(super) fn at_steps(
    service: &Service,
    traced: &Arc<TracedCall>,
    deviations: &[Deviation],
    steps: &[usize],
) -> Vec<PlannedCase> {
    let mut cases = Vec::new();
    for &deviation in deviations {
        for &step in steps {
            cases.extend(plan(service, traced, deviation, Placement::Step(step)));
        }
    }
    cases
}

/// Plans a second copy of a write after the first, if callers repeat that write.
fn retry(service: &Service, traced: &Arc<TracedCall>) -> Option<PlannedCase> {
    plan(service, traced, Retry, Placement::AfterCall)
}

/// Plans these attempts to start a write and the `rival` with this index at the same time.
fn start_together(
    service: &Service,
    traced: &Arc<TracedCall>,
    rival: usize,
    attempts: Range<usize>,
) -> Vec<PlannedCase> {
    let attempt = |number| plan(service, traced, Together(rival), Placement::Attempt(number));
    attempts.filter_map(attempt).collect()
}

/// Plans one case, if it can be built.
fn plan(
    service: &Service,
    traced: &Arc<TracedCall>,
    deviation: Deviation,
    placement: Placement,
) -> Option<PlannedCase> {
    let case = PlannedCase { traced: traced.clone(), deviation, placement };
    case.build(service).is_some().then_some(case)
}

#[test]
fn the_first_pass_is_bounded_but_pairs_distant_kinds() {
    let kind = |index| if index % 29 == 0 { index } else { 1 };
    let write =
        |index: usize| Request { kind: Some(kind(index).to_string()), ..Request::default() };
    let Pairs { first, left_out } = Pairs::new(&Vec::from_iter((0..30).map(write)));

    assert_eq!([first.len(), left_out.len()], [MAX_PAIRS, 30 * 29 / 2 - MAX_PAIRS]);
    assert!(first.iter().any(|pair| pair.earlier == 0 && pair.later == 29));
}
