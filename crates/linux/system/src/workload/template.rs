//! Runs a test template of Antithesis: commands in the machines' images, whose names say when.

use super::Run;
use super::turns::Turns;
use crate::machines::{Member, until};
use crate::template_files::{DIRECTORY, Phase, phase};
use explorer::output::{describe_output, error_line, gist};
use explorer::{Anomaly, Verdict};
use node::mix;
use service::Failure;
use service::driver::{Fact, Role, Turn};
use std::cell::Cell;
use std::io::Read as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Command;
use tokio::sync::RwLock;

/// The command with which a driver asks for a quiet period, and the file to which it writes.
const STOP_FAULTS: &str = "/dev/tribunal/bin/stop-faults";
const QUIET: &str = "/dev/tribunal/quiet";

const LAST: &[Phase] = &[Phase::Eventually, Phase::Finally];

/// Returns the name of the assertion that a command succeeds in some case.
fn success_of(command: &str) -> String {
    format!("{command} runs")
}

/// The state of a template in one run.
#[derive(Default)]
pub(super) struct Template {
    /// Parallel drivers share this lock, and the others hold it alone.
    drivers: RwLock<()>,
    has_run_singleton: Cell<bool>,
    has_killed: Cell<bool>,
}

/// A command, and its machine.
type Step<'a> = (&'a Member<'a>, &'a str);

impl Run<'_> {
    fn steps(&self, phases: &[Phase]) -> Vec<Step<'_>> {
        let members = self.machines.members.iter();
        let all = members
            .flat_map(|member| member.commands.iter().map(move |command| (member, &**command)));
        all.filter(|(_, command)| phase(command).is_some_and(|phase| phases.contains(&phase)))
            .collect()
    }

    fn choose(&self, phases: &[Phase], random: u64) -> Option<Step<'_>> {
        let steps = self.steps(phases);
        steps.get((random % steps.len().max(1) as u64) as usize).copied()
    }

    /// Waits for `setup_complete`, and runs one `first_` command.
    pub(super) async fn start_template(&self, name: &str) {
        let drivers =
            self.steps(&[Phase::Parallel, Phase::Serial, Phase::Singleton, Phase::Anytime]);
        let Some((member, _)) = drivers.first() else {
            let why = format!(
                "no machine has a driver in /{DIRECTORY}/{name}: expected an executable whose name \
                 starts with parallel_driver_, serial_driver_, singleton_driver_ or anytime_"
            );
            return self.driver.refuse(why).await;
        };
        self.driver.reports().add_file(QUIET);
        self.driver.commands().add_script(STOP_FAULTS, &format!("#!/bin/sh\necho >{QUIET}\n"));
        let is_set_up = until(|| self.assertions.is_any_set_up());
        self.driver
            .readiness()
            .await_ready(member.id, is_set_up, "no machine has called `setup_complete`")
            .await;
        if let firsts @ [_, _, ..] = &self.steps(&[Phase::First])[..]
            && firsts.iter().any(|first| first.1 != firsts[0].1)
        {
            self.driver.services().vary_starts();
            firsts.iter().for_each(|step| {
                self.driver.evidence().add_fact(Fact::Required(success_of(step.1)))
            });
        }
        // Cases may share this part of the run, so the choice must not depend on the case's seed.
        let mut random = [0; 8];
        _ = std::fs::File::open("/dev/urandom")
            .and_then(|mut source| source.read_exact(&mut random));
        if let Some(step) = self.choose(&[Phase::First], u64::from_le_bytes(random)) {
            self.within_limit(step.1, self.execute(step, None, None)).await;
        }
        self.machines.flush();
    }

    /// Runs a command for each call of a client.
    pub(super) async fn drive_template(&self, client: u16, quota: u16) {
        self.driver.calls().note_independent_calls();
        self.driver.clients().bound().await;
        let (turns, seed) =
            (Turns::new(self, Role::Client(client), quota), self.driver.seed().unwrap_or(0));
        // A singleton is the only driver of its case.
        let any =
            self.choose(&[Phase::Parallel, Phase::Serial, Phase::Singleton], mix(seed, u64::MAX));
        let phases: &[Phase] = match any.and_then(|(_, command)| phase(command)) {
            Some(Phase::Singleton) => &[Phase::Singleton, Phase::Anytime],
            _ => &[Phase::Parallel, Phase::Serial, Phase::Anytime],
        };
        while let Some(id) = turns.advance(self.driver.calls().is_paced()).await {
            let Some(step) = self.choose(phases, mix(seed, id.into())) else { continue };
            let Template { drivers, has_run_singleton, .. } = &self.template;
            let _guards = match phase(step.1) {
                Some(Phase::Singleton) if has_run_singleton.replace(true) => continue,
                Some(Phase::Parallel) => (Some(drivers.read().await), None),
                Some(Phase::Serial) => (None, Some(drivers.write().await)),
                _ => (None, None),
            };
            self.execute(step, Some(client), turns.ready.take()).await;
        }
    }

    /// Runs one `eventually_` or `finally_` command.
    pub(super) async fn finish_template(&self) {
        self.driver.commands().take_role(Role::Final);
        for (_, name) in self.steps(LAST) {
            self.driver.evidence().add_fact(Fact::Required(success_of(name)));
        }
        // A `finally_` command may assume that every other one has run to its end.
        let phases = if self.template.has_killed.get() { &[Phase::Eventually] } else { LAST };
        if let Some(step) = self.choose(phases, mix(self.driver.seed().unwrap_or(0), u64::MAX - 1))
        {
            self.execute(step, None, None).await;
        }
    }

    /// Lets each call of `$ANTITHESIS_STOP_FAULTS` return once the case's faults are over.
    async fn serve_quiet_periods<T>(&self) -> T {
        loop {
            self.driver.faults().ended().await;
            self.driver.reports().read(QUIET).await;
        }
    }

    /// Runs a command on its machine as one operation, and judges its exit status.
    async fn execute(&self, (member, name): Step<'_>, client: Option<u16>, turn: Option<Turn>) {
        let template = self.workload.template.as_ref().map_or("", |template| template.get_ref());
        let path = Path::new("/").join(DIRECTORY).join(template).join(name);
        let (driver, incarnation) = (self.driver, self.driver.machines().incarnation(member.id));
        let (operation, began) =
            (driver.calls().begin(client, turn, name.to_owned()), driver.now());
        let is_last = phase(name).is_some_and(|phase| LAST.contains(&phase));
        let mut command = self.machines.contained(member, Command::new(path));
        command.env("ANTITHESIS_STOP_FAULTS", STOP_FAULTS);
        let output = tokio::select! {
            biased;
            output = driver.commands().exec_on(member.id, &command) => output,
            never = self.serve_quiet_periods() => never,
        };
        let was_crashed = !driver.machines().is_up(member.id)
            || driver.machines().incarnation(member.id) != incarnation;
        let output = match output {
            Some(output) if output.status.success() => {
                if let Some(role) = client.map(Role::Client).or(is_last.then_some(Role::Final)) {
                    driver.evidence().note_success(role, member.id, began);
                }
                if client.is_none() {
                    driver.trace().mark(success_of(name));
                }
                return driver.calls().end(operation, Ok(output.status.to_string()));
            }
            Some(output) if !(was_crashed && output.status.signal().is_some()) => output,
            _ if is_last => {
                let why = format!("{name} did not end, because its machine exited after the heal");
                return driver.refuse(why).await;
            }
            _ => {
                self.template.has_killed.set(true);
                return driver
                    .calls()
                    .end(operation, Err(Failure::Info("its machine has crashed".into())));
            }
        };
        driver.calls().end(operation, Err(Failure::Info(output.status.to_string())));
        let message = format!("{name} ends with {}", describe_output(&output));
        if phase(name) == Some(Phase::First) || matches!(output.status.code(), Some(126 | 127)) {
            return driver.refuse(message).await;
        }
        let place = format!("{name}, {} {}", output.status, gist(&error_line(&output)));
        let anomaly = Anomaly::new("workload", "nonzero exit", message);
        driver
            .evidence()
            .violate(Verdict::Violated(anomaly.with_place(place.trim_end().to_owned())));
    }
}
