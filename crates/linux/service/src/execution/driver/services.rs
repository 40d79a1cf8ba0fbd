//! Runs the machines of a Compose file as Docker would.
//!
//! Each service has a [`Lifecycle`], a pure state machine with Docker's rules for restarts and
//! health. This file attaches it to a machine, runs the health checks at the times that it asks
//! for, and feeds it their results. A service that Docker would give up on thus fails here too.
//! One run of a health check is a *probe*.

use super::Driver;
use crate::evidence::recovery::LIMIT;
use crate::execution::machines::jobs::JobOutput;
use crate::execution::machines::readiness::ready_timeout;
use crate::execution::state::SharedRun;
use crate::lifecycle::{HealthTimes, Lifecycle, Rules, Status};
use explorer::output::describe_output;
use node::NodeId;
use std::process::Command;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The controls for the life cycle of Compose services.
#[derive(Clone, Copy)]
pub struct ServicesHandle<'a> {
    driver: &'a Driver,
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for the life cycle of Compose services.
    pub fn services(&self) -> ServicesHandle<'_> {
        ServicesHandle { driver: self, shared: &self.shared }
    }
}

impl ServicesHandle<'_> {
    /// Gives a machine's container a life cycle.
    pub fn manage(self, node: NodeId, mut rules: Rules) {
        let machine = &mut self.shared.state().topology[node];
        let image_times =
            machine.container.as_ref().map_or_default(|container| container.image.health);

        // The Compose file overrides the image, which overrides Docker's defaults.
        rules.health = rules.health.or(image_times).or(HealthTimes::DEFAULT);
        machine.life = Some(Lifecycle::new(rules));
    }

    /// Returns the state of a machine that has a life cycle.
    pub fn status(self, node: NodeId) -> Option<Status> {
        self.shared.state().topology[node].life.as_ref().map(|life| life.status)
    }

    /// Waits until a machine has ended as a one-off task.
    pub async fn finished(self, node: NodeId) {
        self.shared.until(|state| state.topology[node].is_finished()).await;
    }

    /// Returns how long a service waits for the readiness of a dependency that only has to start
    /// (`condition: service_started`). After that time, it starts anyway.
    ///
    /// Docker does not wait, and neither does an *eager* case, which looks for races at the start.
    /// The other cases do, so that one such race does not hide all other bugs.
    pub fn dependency_wait(self) -> Duration {
        let is_eager = self.shared.state().input.settings().eager;

        // The dependency may itself need the waiting service. Waiting only half of the timeout
        // leaves the dependency time to get ready after that service has started.
        if is_eager { Duration::ZERO } else { ready_timeout(self.shared.test()) / 2 }
    }

    /// Records that the system's start has a random choice, such as which of a template's first
    /// commands runs. Most cases reuse a snapshot of a start, and so repeat its choice. After this
    /// call, at least about half of them boot the system themselves.
    pub fn vary_starts(self) {
        self.shared.state().driven.varies_starts = true;
    }

    /// Runs a container's health check at Docker's times until it is healthy. Returns whether it
    /// has a check.
    ///
    /// While `is_excused` returns `true`, failed probes do not use up the check's retries. The
    /// caller excuses them while it holds back a service that Docker would have started by now,
    /// because the check may need that service.
    ///
    /// # Errors
    /// Returns the last probe's failure if the retries are used up or the overall deadline passes.
    pub async fn monitor_health(
        self,
        node: NodeId,
        is_excused: impl Fn() -> bool,
    ) -> Result<bool, String> {
        let Some(command) = self.shared.state().topology[node].health_check() else {
            return Ok(false);
        };
        let machines = self.driver.machines();
        let began = self.driver.now();
        let times = self.lifecycle(node).rules.health;

        loop {
            sleep(self.lifecycle(node).next_probe(machines.uptime(node))).await;
            let uptime = machines.uptime(node);
            let result = self.probe(node, &command, times.timeout).await;

            let counts = result.is_ok() || !is_excused();
            let is_unhealthy = match &mut self.shared.state().topology[node].life {
                Some(life) if counts => life.probe(uptime, result.is_ok()) == Status::Unhealthy,
                _ => false,
            };

            // Excused failures are not counted, and each restart resets the count, so the loop also
            // needs a deadline that nothing excuses: Docker's own allowance, plus the time that any
            // system gets to recover.
            let is_late = self.driver.now() > began + times.limit() + LIMIT;
            match result {
                Ok(()) => return Ok(true),
                Err(why) if is_late || is_unhealthy => return Err(why),
                Err(_) => {}
            }
        }
    }

    /// Returns a copy of a machine's life cycle.
    fn lifecycle(self, node: NodeId) -> Lifecycle {
        self.shared.state().topology[node].life.clone().unwrap_or_default()
    }

    /// Runs a health check once. The error says how it has failed.
    async fn probe(self, node: NodeId, command: &Command, limit: Duration) -> Result<(), String> {
        match timeout(limit, self.shared.exec_on(node, command, JobOutput::Quiet)).await {
            Ok(Ok(output)) if output.status.success() => Ok(()),
            Ok(Ok(output)) => {
                Err(format!("its health check ends with {}", describe_output(&output)))
            }

            // The machine is down.
            Ok(Err(_)) => Err("it keeps exiting".to_owned()),
            Err(_) => Err(format!("its health check takes over {limit:?}")),
        }
    }

    /// Overrides how a crash stops a machine, for a script's `stop` and `kill`.
    ///
    /// - `Some(true)`: a *planned* stop, with a signal and a grace period, like `docker stop`.
    /// - `Some(false)`: a kill without warning.
    /// - `None`: ends the override.
    pub fn plan_stops(self, node: NodeId, is_planned: Option<bool>) {
        self.shared.state().topology[node].is_stop_planned = is_planned;
    }

    /// Gives a machine that is down the disk that it had before its first start.
    pub fn wipe_disk(self, node: NodeId) {
        self.shared.state().restore_first_disk(node);
    }
}
