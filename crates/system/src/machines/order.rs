//! The order of a first start: dependencies with their conditions, and jobs.

use super::{Machines, Member, until};
use crate::compose::{Condition, table_name};
use crate::file::Restart;
use explorer::Verdict;
use explorer::output::describe_output;
use service::driver::Fact;
use service::lifecycle::Status;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How often a job with a `restart` of its own is tried.
const JOB_ATTEMPTS: u32 = 60;

impl Machines<'_> {
    /// Returns what a service needs of another, unless that has to be ready.
    fn condition(&self, member: &Member<'_>, other: &Member<'_>) -> Option<Condition> {
        member
            .group
            .managed
            .conditions
            .get(other.group_name)
            .copied()
            .filter(|_| self.driver.follows_docker())
    }

    pub(super) async fn await_dependencies(&self, member: &Member<'_>) {
        let driver = self.driver;
        let unready = || self.members.iter().filter(|it| member.needs(it) && it.ready.get() == 0);
        let is_met = |other: &Member<'_>| match self.condition(member, other) {
            Some(Condition::Started) => {
                other.started.get().is_some_and(|at| driver.now() >= at + driver.dependency_wait())
            }
            Some(Condition::Healthy) => driver.status(other.id) == Some(Status::Healthy),
            Some(Condition::Completed) | None => false,
        };
        driver.poll(|| unready().all(is_met)).await;
        member.started.set(Some(driver.now()));
        for other in unready().filter(|it| self.condition(member, it) == Some(Condition::Started)) {
            let (name, other) = (member.group_name, other.group_name);
            driver.add_fact(Fact::Suspect(format!(
                "{name} started before {other} was ready, as a plain `depends_on` allows. To \
                 always wait, set `after = [{other:?}]` in [machines.{}]",
                table_name(name)
            )));
        }
    }

    /// Waits until a machine is ready. If a service waits for its health, Docker's times apply.
    pub(super) async fn await_first_start(&self, member: &Member<'_>) {
        let dependents = |condition| {
            self.members.iter().filter(move |it| self.condition(it, member) == Some(condition))
        };
        if member.group.ready.is_none()
            && let Some(dependent) = dependents(Condition::Healthy).next()
        {
            // Its health may need a service that Docker would have started by now.
            let is_excused = || dependents(Condition::Started).any(|it| it.started.get().is_none());
            match self.driver.monitor_health(member.id, is_excused).await {
                Ok(false) => {}
                Ok(true) => {
                    self.driver.await_listener(member.id).await;
                    member.has_health.set(true);
                    member.ready.set(self.driver.incarnation(member.id));
                    return self.driver.note_ready(member.id);
                }
                Err(how) => {
                    let (name, dependent) = (self.driver.name(member.id), dependent.group_name);
                    let why = format!("{name} is unhealthy, so {dependent} never starts: {how}");
                    self.fail("progress", "not ready", why).await;
                }
            }
        }
        self.await_ready(member).await;
    }

    /// Runs a job until it succeeds, or may not be tried again.
    pub(super) async fn run_job(&self, member: &Member<'_>) {
        let may_retry =
            matches!(member.group.restart, Some(Restart::Any(true) | Restart::OnFailure));
        let (command, name) = (self.main_command(member).await, self.driver.name(member.id));
        let limit = self.file.finish_timeout();
        let mut how = format!("is still running after {limit:?}");
        let attempts = async {
            for attempt in 1.. {
                let output = self.driver.run_once(member.id, &command).await;
                how = format!("ends with {}", describe_output(&output));
                match self.driver.status(member.id) {
                    _ if output.status.success() => return true,
                    Some(Status::Restarting(delay)) => sleep(delay).await,
                    Some(Status::Failed(_)) => break,
                    _ if may_retry && attempt < JOB_ATTEMPTS => sleep(Duration::from_secs(1)).await,
                    _ => break,
                }
            }
            false
        };
        if timeout(limit, attempts).await != Ok(true) {
            self.fail("service", "job failed", format!("the job {name} {how}")).await;
        }
        self.driver.note_ready(member.id);
        member.ready.set(1);
    }

    /// Restarts a machine with its first disk. The jobs that have filled its volumes run again.
    pub(crate) async fn wipe(&self, member: &Member<'_>) {
        let shares =
            |it: &&Member<'_>| !it.group.managed.volumes.is_disjoint(&member.group.managed.volumes);
        let mut jobs: Vec<_> =
            self.members.iter().filter(|it| it.group.is_job()).filter(shares).collect();
        if jobs.is_empty() || self.is_prepared() || !self.driver.follows_docker() {
            return member.machine.wipe();
        }
        member.machine.crash();
        until(|| !self.driver.is_stopping(member.id)).await;
        self.driver.wipe_disk(member.id);
        jobs.sort_by_key(|job| job.started.get());
        for job in jobs {
            self.run_job(job).await;
        }
        member.machine.restart();
    }

    /// Ends a start that cannot go on. That is a finding if the first run has got through.
    async fn fail(&self, checker: &'static str, class: &'static str, why: String) {
        if self.driver.seed().is_some() {
            self.driver.violate(Verdict::violated(checker, class, why.clone()));
        }
        self.driver.refuse(why).await
    }
}
