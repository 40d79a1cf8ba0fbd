//! Tries each of a cluster's commands on each server, once the faults have ended.
//!
//! Such a step is a *probe*. An update could repair what a fault has damaged, so the order is:
//!
//! 1. `read`, `digest` and each `admin` command.
//! 2. An update, or the test's own `final` command in place of all reads and updates.
//! 3. `read` and `digest` again, and each `admin` command that has failed on some server.
//!
//! A server *fails* a probe if it gives no answer. This module only records that: the check of
//! recovery compares it with runs without faults, in which a follower may fail too. A server *lags*
//! while its latest answer is wrong, as when it lacks an acknowledged number. It is asked again
//! until it has caught up, or has had all the time in which a system must recover.

use super::Run;
use super::digests::Digests;
use super::plan::Line;
use super::recovery::FRESH_LINES;
use super::turns::Order;
use explorer::Verdict;
use node::NodeId;
use service::driver::{Assignment, CallRole, Fact, LIMIT, Probe, Role};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// How long all servers may keep failing reads and updates. A failover may still be under way.
const FAILOVER_TIME: Duration = Duration::from_secs(120);
/// The time in which replicas get an update, unless the file has a `recovery_time`.
pub(super) const REPLICATION_TIME: Duration = Duration::from_secs(1);
/// How long a server may fail its first read after another has answered, as while it reconnects.
const CATCH_UP_TIME: Duration = Duration::from_secs(15);
/// The first pause before a server is asked again.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause before a server that has failed is asked again.
const MAX_PAUSE: Duration = Duration::from_secs(8);

/// The servers that have not passed a probe after one round of attempts.
#[derive(Default)]
pub(super) struct Pending {
    /// Those that have given no answer in this round.
    pub(super) failing: Vec<NodeId>,
    /// Those whose latest answer, of any round, is wrong.
    pub(super) lagging: Vec<NodeId>,
}

/// How long a case's first run retries a probe. A server that needs longer costs a second run, and
/// one that never answers, such as a follower, costs these times in every case.
#[derive(Clone, Copy)]
pub(super) struct Retries {
    /// The time for the first server to answer.
    for_any: Duration,
    /// The time for the others, from then on.
    for_others: Duration,
}

impl Retries {
    /// The retries of a cluster that has had its time to come back.
    pub(super) const ONCE: Self = Self { for_any: FIRST_PAUSE, for_others: FIRST_PAUSE };
}

/// The results of the probes that precede the update.
pub(super) struct BeforeUpdate<'a> {
    digests: Verdict,
    /// The `admin` commands to run again.
    repeated: Vec<&'a str>,
}

/// The probes of one run.
pub(super) struct Prober<'a> {
    pub(super) run: &'a Run<'a>,
    /// The servers that must work, in the order in which they are asked.
    pub(super) servers: Vec<NodeId>,
}

impl<'a> Prober<'a> {
    pub(super) fn new(run: &'a Run<'a>) -> Self {
        let mut servers = run.driver.calls().servers();
        servers.retain(|server| !run.is_lost(*server));

        // The order of the reads may matter, as when one repairs a replica.
        let first = run.driver.seed().unwrap_or(0) % servers.len().max(1) as u64;
        servers.rotate_left(first as usize);
        Self { run, servers }
    }

    /// Makes all probes, with a client that runs in place of `final`. Returns the verdict on the
    /// digests. The reads are left in the history, for the checker.
    pub(super) async fn probe_all(&self, operations: u16) -> Verdict {
        let (orders, received) = mpsc::channel(1);
        let client = self.run.call_servers(Role::Final, operations, Some(received));
        let steps = async move { self.steps(&orders).await };

        let ((), verdict) = tokio::join!(biased; client, steps);
        verdict
    }

    async fn steps(&self, client: &mpsc::Sender<Order>) -> Verdict {
        let Run { driver, workload, .. } = *self.run;
        let failover_end = driver.now() + FAILOVER_TIME;

        let retries = Retries { for_any: FAILOVER_TIME, for_others: CATCH_UP_TIME };
        let reader = self.read(client, Probe::before_update("read"), retries).await;
        // That is a violation, which an update might hide. A control has no verdict.
        if !self.run.final_reads.borrow().lagging().is_empty() && !driver.recovery().is_control() {
            return Verdict::Holds;
        }
        let before = self.probe_before_update().await;

        // The first read has waited for the same failover.
        let for_any = failover_end.saturating_sub(driver.now()).max(CATCH_UP_TIME);
        let writer = self.update(client, Retries { for_any, ..Retries::ONCE }).await;
        if let Some((writer, reader)) = writer.zip(reader).filter(|_| !workload.has_commands()) {
            self.try_functions(client, writer, reader).await;
        }
        let recovery_time = workload.recovery_time.map(|time| time.0);
        driver.requests().settle(recovery_time.unwrap_or(REPLICATION_TIME)).await;

        self.read(client, Probe::after_update("read"), Retries::ONCE).await;
        // A cluster that takes no updates need not agree. The check of recovery judges that.
        if writer.is_some() { self.probe_after_update(before).await } else { Verdict::Holds }
    }

    /// Makes the first probes of `digest` and of the `admin` commands.
    pub(super) async fn probe_before_update(&self) -> BeforeUpdate<'a> {
        let digests = self.compare_digests(Probe::before_update("digest")).await;

        let mut repeated = Vec::new();
        for name in self.run.workload.admin.keys().map(|name| name.get_ref().as_str()) {
            let works_everywhere = self.administer(Probe::before_update(name)).await;
            if !works_everywhere || self.run.driver.recovery().is_control() {
                repeated.push(name);
            }
        }
        BeforeUpdate { digests, repeated }
    }

    /// Makes their second probes, and returns the verdict on all digests.
    pub(super) async fn probe_after_update(&self, before: BeforeUpdate<'_>) -> Verdict {
        if !before.digests.holds() && !self.run.driver.recovery().is_control() {
            return before.digests;
        }

        let digests = self.compare_digests(Probe::after_update("digest")).await;
        for name in before.repeated {
            self.administer(Probe::after_update(name)).await;
        }
        digests
    }

    /// Has a client program make several operations of each role, in rounds for the check of
    /// recovery. The program chooses each line's function, and a working `write` must not hide a
    /// broken `cas`.
    async fn try_functions(&self, client: &mpsc::Sender<Order>, writer: NodeId, reader: NodeId) {
        let driver = self.run.driver;
        let mut targets = [(CallRole::Update, writer), (CallRole::Read, reader)];

        while let Some(pause) = driver.recovery().next_round() {
            driver.requests().settle(pause).await;
            let round = async {
                for (role, server) in &mut targets {
                    let mut has_succeeded = false;
                    for _ in 0..FRESH_LINES {
                        has_succeeded |= self.call(client, *role, *server).await == Some(true);
                    }
                    // Another server may have become the leader.
                    if !has_succeeded {
                        let mut later =
                            self.servers.iter().cycle().skip_while(|own| *own != server);
                        *server = *later.nth(1).expect("the server is in the cycle");
                    }
                }
                true
            };
            driver.recovery().round(Role::Final, round).await;
        }
    }

    /// Reads from each server. Returns one that has answered.
    async fn read(
        &self,
        client: &mpsc::Sender<Order>,
        probe: Probe,
        retries: Retries,
    ) -> Option<NodeId> {
        let run = self.run;
        run.final_reads.take();

        let round = async |servers: &[NodeId]| {
            let mut queue = VecDeque::from(servers.to_vec());
            let mut failing = Vec::new();
            while let Some(server) = queue.pop_front() {
                if !self.attempt(client, &probe, CallRole::Read, server).await? {
                    failing.push(server);
                    continue;
                }
                failing.retain(|other| *other != server);
                for other in run.final_reads.borrow_mut().add(run, server) {
                    if !queue.contains(&other) && !failing.contains(&other) {
                        queue.push_front(other);
                    }
                }
            }
            Some(Pending { failing, lagging: run.final_reads.borrow().lagging() })
        };
        self.repeat(&probe, retries, round).await.first().copied()
    }

    /// Sends an update to each server. Returns one that has taken it.
    async fn update(&self, client: &mpsc::Sender<Order>, retries: Retries) -> Option<NodeId> {
        let probe = Probe::after_update("update");
        let round = async |servers: &[NodeId]| {
            let mut pending = Pending::default();
            for &server in servers {
                if !self.attempt(client, &probe, CallRole::Update, server).await? {
                    pending.failing.push(server);
                }
            }
            Some(pending)
        };
        self.repeat(&probe, retries, round).await.first().copied()
    }

    /// Like [`call`](Self::call), as an attempt of a probe.
    async fn attempt(
        &self,
        client: &mpsc::Sender<Order>,
        probe: &Probe,
        role: CallRole,
        server: NodeId,
    ) -> Option<bool> {
        self.run.driver.recovery().begin_attempt(probe, server);
        let has_succeeded = self.call(client, role, server).await;
        self.run.driver.recovery().end_attempt();
        has_succeeded
    }

    /// Has the client make one operation. Returns whether that has succeeded, or `None` if the
    /// client has exited instead.
    async fn call(
        &self,
        client: &mpsc::Sender<Order>,
        role: CallRole,
        server: NodeId,
    ) -> Option<bool> {
        let run = self.run;
        let number = run.fresh_line.replace(run.fresh_line.get() + 1);
        let line = Line { number, assignment: Some(Assignment { role, server }) };
        let entries = run.history.borrow().entries.len();
        let responses = run.responses.get();

        let (done, has_ended) = oneshot::channel();
        let is_done = client.send(Order { line, done }).await.is_ok() && has_ended.await.is_ok();

        if !is_done || run.responses.get() == responses {
            run.driver.evidence().add_fact(Fact::SkippedProbe);
        }

        // An operation that is marked as `admin` leaves no entry.
        let history = run.history.borrow();
        is_done.then(|| history.entries.len() > entries && history.ends_with_success())
    }

    /// Runs an `admin` command on each server. Returns whether it has worked on all.
    async fn administer(&self, probe: Probe) -> bool {
        let round = async |servers: &[NodeId]| {
            let mut pending = Pending::default();
            for &server in servers {
                if !self.run.probe_admin(&probe, server).await {
                    pending.failing.push(server);
                }
            }
            Some(pending)
        };
        self.repeat(&probe, Retries::ONCE, round).await.len() == self.servers.len()
    }

    async fn compare_digests(&self, probe: Probe) -> Verdict {
        let Some(script) = &self.run.workload.digest else { return Verdict::Holds };
        let digests = Digests::gather(self, script, &probe).await;
        digests.judge(self.run, &probe)
    }

    /// Repeats a probe's `round` for the servers that have not passed, for as long as they may
    /// take. Returns those that have answered. A round returns `None` if it could not ask.
    pub(super) async fn repeat(
        &self,
        probe: &Probe,
        retries: Retries,
        mut round: impl AsyncFnMut(&[NodeId]) -> Option<Pending>,
    ) -> Vec<NodeId> {
        let driver = self.run.driver;
        let recovery = driver.recovery();
        let began = driver.now();
        let lag_end = if recovery.is_control() { began } else { began + LIMIT };

        let mut servers = self.servers.clone();
        let mut answered = BTreeSet::new();
        let mut answered_at = None;
        let mut retry_pause = FIRST_PAUSE;
        for attempts in 1.. {
            let Some(Pending { failing, lagging }) = round(&servers).await else { break };
            let now = driver.now();
            answered.extend(servers.iter().filter(|server| !failing.contains(server)));
            if !answered.is_empty() {
                answered_at.get_or_insert(now);
            }

            // A rerun knows from the controls whether these failures are normal.
            let usual_end =
                answered_at.map_or(began + retries.for_any, |at| at + retries.for_others);
            let deadline = recovery.deadline_of(probe).map(|end| end.max(began + CATCH_UP_TIME));
            // A pool may notice only one dead connection for each request. Waiting does not help.
            let drains = deadline.is_some() && attempts <= recovery.dead_connections(now - began);
            let retries_failures = drains || now < usual_end.max(deadline.unwrap_or_default());

            // A failure does not erase a wrong answer, so the server gets time to replace that.
            servers = self.servers.clone();
            servers.retain(|server| match (failing.contains(server), lagging.contains(server)) {
                (true, true) => retries_failures || now < lag_end + CATCH_UP_TIME,
                (true, false) => retries_failures,
                (false, is_lagging) => is_lagging && now < lag_end,
            });

            let pause = if servers.is_empty() {
                break;
            } else if drains {
                Duration::ZERO
            } else if servers.iter().any(|server| failing.contains(server)) {
                let next = MAX_PAUSE.min(2 * retry_pause);
                std::mem::replace(&mut retry_pause, next)
            } else {
                // What is still missing after a while is probably lost, so these pauses double.
                retry_pause = FIRST_PAUSE;
                (now - began).max(FIRST_PAUSE).min(lag_end - now)
            };
            driver.requests().settle(pause).await;
        }
        Vec::from_iter(answered)
    }
}
