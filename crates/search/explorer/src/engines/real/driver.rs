//! Runs one case with processes, proxies and clients, and checks the result.

use super::clients::{Caller, Moments};
use super::clock::RunClock;
use super::cluster::{Cluster, STOP_TIMEOUT};
use super::deployable::Tally;
use super::deployment::{Deployment, DeploymentOf};
use super::error::RunError;
use super::journal;
use super::links::Links;
use super::load::{self, GRACE, Stall};
use super::proxy::Proxy;
use super::reconstruct::{Mismatch, Moment, Replayer};
use crate::engines::verdict::conclude;
use crate::generate::time_to_end;
use crate::run::outcome::{Outcome, Record};
use crate::run::panic::catch;
use crate::run::scenario::{CaseFor, Run, Scenario};
use checkers::Verdict;
use history::What;
use node::{Node, NodeId, RequestId};
use node_runtime::Clock as _;
use node_runtime::log::{LOG, format};
use std::borrow::Cow;
use std::cell::RefCell;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::task::Poll;
use std::time::Duration;
use tokio::task::LocalSet;
use world::parts::nanos;
use world::{CaseOf, ClusterView as _, FaultKind, Faults, Mutant, Place, Seed};

/// How long the cluster must be idle before the run may end.
const QUIET: Duration = Duration::from_millis(200);

/// The raw results of a run.
struct RawRun<N: Node> {
    moments: Vec<(u64, Moment<N>)>,
    links: Links,
    injected: std::collections::BTreeSet<usize>,
    /// Each node's log as read from disk, or `None` if it has no log file.
    logs: Vec<Option<Vec<N::Record>>>,
    /// The start of the case, on the run's clock.
    zero: Duration,
    /// When the processes were asked to stop.
    stopped: Duration,
}

/// Runs a case with processes of `program` in `folder`, and checks it.
pub(crate) fn run<S: Scenario>(
    scenario: &S,
    case: &CaseFor<S>,
    (program, folder): (&Path, &Path),
    recording: bool,
) -> (Outcome, Record, Tally) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let (clock, mut stalls) = (RunClock::begin(), Vec::new());
    let raw = match runtime {
        Ok(runtime) => LocalSet::new().block_on(&runtime, async {
            tokio::select! {
                biased;
                never = load::watch_engine(clock, &mut stalls) => match never {},
                raw = execute::<S::Node>(case, program, folder, clock) => raw,
            }
        }),
        Err(error) => Err(error.into()),
    };
    let outcome = match raw {
        Ok(raw) => return judge(scenario, case, raw, &stalls, recording),
        Err(RunError::Violation(what)) => Outcome::violated("process", "died", what),
        Err(RunError::StopTimeout(node)) => {
            let message = format!("{node} does not stop on SIGTERM");
            let mut outcome = Outcome::violated("process", "died", message);
            let waited = nanos(clock.now().saturating_sub(STOP_TIMEOUT))..nanos(clock.now());
            outcome.verdict = load::discount::<S::Node>(outcome.verdict, waited, &stalls, &[]);
            outcome
        }
        Err(RunError::Broken(what)) => Outcome::unknown(what),
    };
    (outcome, Record::default(), Tally::default())
}

async fn execute<N: Node>(
    case: &CaseOf<N>,
    program: &Path,
    folder: &Path,
    clock: RunClock,
) -> Result<RawRun<N>, RunError> {
    let servers = case.nodes.len() as u16;
    let links = Links::new(&case.network, case.seed.0, servers, clock);
    let moments: Moments<N> = RefCell::new(Vec::new());
    let deployments = deploy::<N>(case, &links, folder).await?;
    let place = (program, folder);
    let mut cluster = Cluster::start(case, &deployments, place, &links, &moments).await?;
    let zero = clock.now();
    let mut callers = Vec::new();
    for number in 0..case.clients.count {
        let me = case.client_node(number);
        let mut proxies = Vec::new();
        for node in (0..servers).map(NodeId) {
            proxies.push(Proxy::new(&links, me, node).listen().await?);
        }
        let identity = deployments[0].identity(me);
        let (links, moments) = (&links, &moments);
        callers.push(Caller { case, number, identity, proxies, links, moments, zero }.run());
    }
    tokio::try_join!(cluster.inject_faults(zero), run_all(callers))?;
    wait_until_idle(case, &mut cluster, &links, &moments, zero).await?;
    let stopped = clock.now();
    cluster.stop_all().await?;
    let mut logs = Vec::new();
    for (node, deployment) in (0..).map(NodeId).zip(&deployments) {
        logs.push(log_of::<N>(deployment, node)?);
    }
    let injected = std::mem::take(&mut cluster.injected);
    let timeline = timeline(&cluster, servers, &moments)?;
    Ok(RawRun { moments: timeline, links: links.clone(), injected, logs, zero, stopped })
}

/// Runs all clients to completion.
async fn run_all(callers: Vec<impl Future<Output = ()>>) -> Result<(), RunError> {
    let mut callers: Vec<_> = callers.into_iter().map(Box::pin).collect();
    std::future::poll_fn(|cx| {
        callers.retain_mut(|caller| caller.as_mut().poll(cx).is_pending());
        if callers.is_empty() { Poll::Ready(Ok(())) } else { Poll::Pending }
    })
    .await
}

/// Creates each node's view of the cluster. In it, each peer's address is replaced by the address
/// of the proxy to that peer.
async fn deploy<N: Node>(
    case: &CaseOf<N>,
    links: &Links,
    folder: &Path,
) -> io::Result<Vec<DeploymentOf<N>>> {
    let servers = case.nodes.len() as u16;
    let mut deployments = Vec::new();
    for me in (0..servers).map(NodeId) {
        let mut addresses = Vec::new();
        for to in (0..servers).map(NodeId) {
            addresses.push(match me == to {
                true => SocketAddr::from(([127, 0, 0, 1], 0)),
                false => Proxy::new(links, me, to).listen().await?,
            });
        }
        deployments.push(Deployment {
            scenario: case.scenario.clone(),
            cluster: Seed(links.clock.start().as_nanos() as u64),
            seed: case.seed,
            mutant: case.mutant.as_ref().and_then(Mutant::generic).cloned(),
            start: nanos(links.clock.start()),
            data: folder.to_owned(),
            tls: None,
            addresses,
            nodes: case.nodes.clone(),
        });
    }
    Ok(deployments)
}

/// Waits until the cluster is idle and no timer is set, or until the case ends.
async fn wait_until_idle<N: Node>(
    case: &CaseOf<N>,
    cluster: &mut Cluster<'_, N>,
    links: &Links,
    moments: &Moments<N>,
    zero: Duration,
) -> Result<(), RunError> {
    let servers = case.nodes.len() as u16;
    let mut before = None;
    // A busy client may have started its last call late. Extend the deadline for that call.
    let asked = moments.borrow().iter().rev().find_map(|(at, moment)| {
        matches!(moment, Moment::Client { what: What::Invoke(_), .. }).then_some(*at)
    });
    let deadline = Duration::from_nanos(asked.unwrap_or(0)) + time_to_end(case);
    while links.clock.now() < deadline.max(zero + case.end_at) {
        tokio::time::sleep(QUIET).await;
        cluster.check_alive()?;
        let written = (0..servers).flat_map(|node| cluster.journals(NodeId(node)));
        let written: u64 = written.map(|path| fs::metadata(path).map_or(0, |m| m.len())).sum();
        let still = before.replace(written) == Some(written) && !links.is_busy();
        if still && !is_waiting(case, cluster, moments)? {
            break;
        }
    }
    Ok(())
}

/// Returns whether a node has a timer set. Replay errors are ignored here, and reported by `judge`.
fn is_waiting<N: Node>(
    case: &CaseOf<N>,
    cluster: &Cluster<'_, N>,
    moments: &Moments<N>,
) -> Result<bool, RunError> {
    let timeline = timeline(cluster, case.nodes.len() as u16, moments)?;
    let waiting = catch(|| {
        let mut replayer = Replayer::new(case, false);
        let done = timeline.iter().try_for_each(|(at, moment)| replayer.step(*at, moment));
        done.is_ok() && replayer.is_waiting()
    });
    Ok(waiting.unwrap_or(false))
}

/// Merges the journals with the engine's own events, in time order.
fn timeline<N: Node>(
    cluster: &Cluster<'_, N>,
    servers: u16,
    moments: &Moments<N>,
) -> Result<Vec<(u64, Moment<N>)>, RunError> {
    let mut timeline = moments.borrow().clone();
    for node in (0..servers).map(NodeId) {
        for path in cluster.journals(node) {
            // A process that was killed right after it was spawned has no journal.
            let Ok(bytes) = fs::read(&path) else { continue };
            let entries = journal::read(&bytes)
                .map_err(|error| RunError::Broken(format!("{}: {error}", path.display())))?;
            timeline.extend(entries.into_iter().map(|e| (e.at(), Moment::Entry(node, e))));
        }
    }
    timeline.sort_by_key(|(at, _)| *at);
    Ok(timeline)
}

/// Reads the log of a stopped node from disk.
fn log_of<N: Node>(
    deployment: &DeploymentOf<N>,
    node: NodeId,
) -> Result<Option<Vec<N::Record>>, RunError> {
    let path = deployment.folder(node).join(LOG);
    let bytes = match fs::read(&path) {
        Ok(bytes) => bytes,
        // A retired node may have been killed before it created its log.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let wrong = |what: String| RunError::Violation(format!("{}: {what}", path.display()));
    let found = format::recover(&bytes).map_err(|damage| wrong(format!("{damage:?}")))?;
    let records = found.records.iter().map(|(_, content)| codec::decode(content));
    records.collect::<Result<_, _>>().map(Some).map_err(|error| wrong(error.to_string()))
}

fn judge<S: Scenario>(
    scenario: &S,
    case: &CaseFor<S>,
    raw: RawRun<S::Node>,
    engine_stalls: &[Stall],
    recording: bool,
) -> (Outcome, Record, Tally) {
    let RawRun { moments, links, injected, logs, zero, stopped } = raw;
    let as_run = as_executed(case, &moments, zero);
    let mut replayer = Replayer::new(&as_run, recording);
    let healed = nanos(as_run.heal_at);
    let discount = |verdict, at| load::discount(verdict, healed..at, engine_stalls, &moments);
    let judged = catch(|| {
        let mut invariant = scenario.invariant();
        for (at, moment) in &moments {
            if let Err(Mismatch { class, message }) = replayer.step(*at, moment) {
                return (Verdict::violated("process", class, message), Vec::new());
            }
            let verdict = invariant(&replayer);
            if verdict.is_violated() {
                return (discount(verdict, *at), Vec::new());
            }
        }
        let verdict = check_logs(&replayer, &logs);
        if verdict.is_violated() {
            return (verdict, Vec::new());
        }
        let run = Run { case: &as_run, scene: &replayer };
        conclude(scenario, &run, verdict, |verdict| discount(verdict, nanos(stopped)))
    });
    let (verdict, samples) = judged.unwrap_or_else(|panic| (panic.verdict(None), Vec::new()));
    let (effective, tally) = effects(case, &links, &replayer);
    let run = Run { case: &as_run, scene: &replayer };
    let outcome = Outcome {
        verdict,
        digest: 0,
        ended_at: replayer.now(),
        steps: moments.len() as u64,
        deliveries: links.arrived(),
        operations: run.counts(),
        errors: run.errors(),
        effective,
        marks: replayer.marks.iter().map(|(mark, n)| (Cow::Borrowed(*mark), *n)).collect(),
        uses: replayer.uses,
        samples,
    };
    let on_call = |place: &Place| matches!(place, Place::Call(_));
    let missed = case.faults.iter().enumerate();
    let missed = missed.filter(|(index, f)| !injected.contains(index) && !on_call(&f.place));
    let missed = missed.map(|(_, fault)| fault.clone()).collect();
    let events = replayer.events.take().unwrap_or_default();
    (outcome, Record { events, missed, ..Record::default() }, tally)
}

/// Returns the case with its actual heal and end times, and with `GRACE` added to messages and
/// syncs.
fn as_executed<N: Node>(
    case: &CaseOf<N>,
    moments: &[(u64, Moment<N>)],
    zero: Duration,
) -> CaseOf<N> {
    let mut judged = case.clone();
    let healed = moments.iter().find(|(_, moment)| matches!(moment, Moment::Heal));
    judged.heal_at = healed.map_or(zero + case.heal_at, |(at, _)| Duration::from_nanos(*at));
    let last = moments.last().map_or(0, |(at, _)| *at);
    judged.end_at = Duration::from_nanos(last).max(judged.heal_at);
    judged.sync += GRACE;
    judged.network.slowest += GRACE;
    judged
}

/// Checks that each log holds exactly the records that its node wrote.
fn check_logs<N: Node>(replayer: &Replayer<'_, N>, logs: &[Option<Vec<N::Record>>]) -> Verdict {
    for (node, log) in (0..).map(NodeId).zip(logs) {
        let Some(log) = log.as_ref().filter(|_| !replayer.is_retired(node)) else { continue };
        let written = replayer.written(node);
        if *log != written {
            let (found, wrote) = (log.len(), written.len());
            let message =
                format!("{node} wrote {wrote} records, but its log holds {found} that differ");
            return Verdict::violated("process", "log lost", message);
        }
    }
    Verdict::Holds
}

/// Returns the fault kinds that had an effect, and their counts.
fn effects<N: Node>(
    case: &CaseOf<N>,
    links: &Links,
    replayer: &Replayer<'_, N>,
) -> (Faults, Tally) {
    let (injected, mut kinds) = links.effects();
    let kind = |index: &usize| case.faults[*index].kind.kind();
    for index in injected.iter().chain(&replayer.deaths) {
        kinds.add(kind(index));
    }
    for fault in &case.faults {
        let Place::Call(id) = fault.place else { continue };
        let kind = fault.kind.kind();
        let again = matches!(kind, FaultKind::Retry | FaultKind::DuplicateRequest);
        let Some(call) = case.calls.iter().find(|call| call.id == id) else { continue };
        let request = RequestId { client: case.client_node(call.client), call: id };
        if again && replayer.handled.get(&request).is_some_and(|times| *times > 1) {
            kinds.add(kind);
        }
    }
    let count = |of: FaultKind| injected.iter().filter(|index| kind(index) == of).count() as u64;
    let tally = Tally {
        kills: replayer.deaths.len() as u64,
        cuts: count(FaultKind::Cut),
        stops: count(FaultKind::Pause),
    };
    (kinds, tally)
}
