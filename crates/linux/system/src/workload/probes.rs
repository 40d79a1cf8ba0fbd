//! Tries each of a cluster's commands on each server, once the faults have ended.
//!
//! Such a step is a *probe*. An update could repair what a fault has damaged, so the order is:
//!
//! 1. `read`, `digest` and each `admin` command.
//! 2. An update.
//! 3. `read` and `digest` again, and each `admin` command that has not worked yet.
//!
//! A server *fails* a probe if it gives no answer. This module only records that: the check of
//! recovery compares it with runs without faults, in which a follower may fail too. A server *lags*
//! while its latest answer is wrong, as when it lacks an acknowledged number. It is asked again
//! until it has caught up, or has had all the time in which a system must recover.

use super::Run;
use super::digests::Digests;
use super::plan::Line;
use super::turns::Order;
use explorer::Verdict;
use node::NodeId;
use service::driver::{Assignment, CallRole, Fact, LIMIT, Probe, Role};
use std::collections::VecDeque;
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
        if !self.read(client, Probe::before_update("read"), retries).await {
            return Verdict::Holds;
        }
        let before = self.compare_digests(Probe::before_update("digest")).await;
        let idle = self.administer(self.admin_names(), Probe::before_update).await;

        // The first read has waited for the same failover.
        let for_any = failover_end.saturating_sub(driver.now()).max(CATCH_UP_TIME);
        let has_updated = self.update(client, Retries { for_any, ..Retries::ONCE }).await;
        let recovery_time = workload.recovery_time.map(|time| time.0);
        driver.requests().settle(recovery_time.unwrap_or(REPLICATION_TIME)).await;

        self.read(client, Probe::after_update("read"), Retries::ONCE).await;
        self.administer(idle, Probe::after_update).await;
        if !has_updated {
            // A cluster that takes no updates need not agree. The check of recovery judges that.
            return Verdict::Holds;
        }
        if before.holds() {
            self.compare_digests(Probe::after_update("digest")).await
        } else {
            before
        }
    }

    /// Makes the probes that a `final` command does not replace. Returns the verdict on the digests.
    pub(super) async fn probe_after_final(&self) -> Verdict {
        let verdict = self.compare_digests(Probe::after_update("digest")).await;
        self.administer(self.admin_names(), Probe::after_update).await;
        verdict
    }

    /// Reads from each server. Returns `false` if one has kept lagging, which is a violation.
    async fn read(&self, client: &mpsc::Sender<Order>, probe: Probe, retries: Retries) -> bool {
        let run = self.run;
        run.final_reads.take();

        let round = async |servers: &[NodeId]| {
            let mut queue = VecDeque::from(servers.to_vec());
            let mut failing = Vec::new();
            while let Some(server) = queue.pop_front() {
                if !self.call(client, &probe, CallRole::Read, server).await? {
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
        self.repeat(&probe, retries, round).await;

        // A control has no verdict, and must show what the later probes do.
        run.final_reads.borrow().lagging().is_empty() || run.driver.recovery().is_control()
    }

    /// Sends an update to each server. Returns whether any has taken one.
    async fn update(&self, client: &mpsc::Sender<Order>, retries: Retries) -> bool {
        let probe = Probe::after_update("update");
        let round = async |servers: &[NodeId]| {
            let mut pending = Pending::default();
            for &server in servers {
                if !self.call(client, &probe, CallRole::Update, server).await? {
                    pending.failing.push(server);
                }
            }
            Some(pending)
        };
        self.repeat(&probe, retries, round).await
    }

    /// Has the client make one operation. Returns whether that has succeeded, or `None` if the
    /// client has exited instead.
    async fn call(
        &self,
        client: &mpsc::Sender<Order>,
        probe: &Probe,
        role: CallRole,
        server: NodeId,
    ) -> Option<bool> {
        let run = self.run;
        let number = run.fresh_line.replace(run.fresh_line.get() + 1);
        let line = Line { number, assignment: Some(Assignment { role, server }) };
        let entries = run.history.borrow().entries.len();

        let (done, has_ended) = oneshot::channel();
        run.driver.recovery().begin_attempt(probe, server);
        let is_done = client.send(Order { line, done }).await.is_ok() && has_ended.await.is_ok();
        run.driver.recovery().end_attempt();

        // The latest entry says nothing about this server if the client has skipped the line.
        if !is_done || run.history.borrow().entries.len() == entries {
            run.driver.evidence().add_fact(Fact::SkippedProbe);
            return is_done.then_some(false);
        }
        Some(run.history.borrow().ends_with_success())
    }

    fn admin_names(&self) -> impl Iterator<Item = &'a str> {
        self.run.workload.admin.keys().map(|name| name.get_ref().as_str())
    }

    /// Runs `admin` commands on each server. Returns those that have worked on none.
    async fn administer<'n>(
        &self,
        names: impl IntoIterator<Item = &'n str>,
        probe_of: fn(&str) -> Probe,
    ) -> Vec<&'n str> {
        let mut idle = Vec::new();
        for name in names {
            let probe = probe_of(name);
            let round = async |servers: &[NodeId]| {
                let mut pending = Pending::default();
                for &server in servers {
                    let result = self.run.probe_admin(&probe, server).await;
                    pending.failing.extend(result.is_err().then_some(server));
                    self.run.driver.recovery().note_attempt(&probe, server, result);
                }
                Some(pending)
            };
            if !self.repeat(&probe, Retries::ONCE, round).await {
                idle.push(name);
            }
        }
        idle
    }

    async fn compare_digests(&self, probe: Probe) -> Verdict {
        let Some(script) = &self.run.workload.digest else { return Verdict::Holds };
        let digests = Digests::gather(self, script, &probe).await;
        digests.judge(self.run, &probe)
    }

    /// Repeats a probe's `round` for the servers that have not passed, for as long as they may
    /// take. Returns whether any has answered. A round returns `None` if it could not ask.
    pub(super) async fn repeat(
        &self,
        probe: &Probe,
        retries: Retries,
        mut round: impl AsyncFnMut(&[NodeId]) -> Option<Pending>,
    ) -> bool {
        let driver = self.run.driver;
        let recovery = driver.recovery();
        let began = driver.now();
        let lag_end = if recovery.is_control() { began } else { began + LIMIT };

        let mut servers = self.servers.clone();
        let mut answered_at = None;
        let mut retry_pause = FIRST_PAUSE;
        for attempts in 1.. {
            let Some(Pending { failing, lagging }) = round(&servers).await else { break };
            let now = driver.now();
            if servers.iter().any(|server| !failing.contains(server)) {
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
        answered_at.is_some()
    }
}
