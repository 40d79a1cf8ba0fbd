//! Builds the workload's commands, runs them, and judges their exit statuses.
//!
//! A command that fails is a violation, because that is how a client or a script reports a bug.
//! The exceptions are mistakes in the test, which end the run without a verdict.

use super::client::Client;
use super::turns::Turns;
use super::{HISTORY, Run};
use crate::shell::{self, Passed};
use explorer::output::{describe_output, did_not_load, error_line, gist};
use explorer::{Anomaly, Verdict};
use service::driver::{Event, PLAN, Role};
use std::process::{Command, Output};
use std::time::Duration;

impl Run<'_> {
    /// Returns the command for a script, or else for the entrypoint of the workload's image.
    pub(crate) fn command(&self, script: Option<&str>) -> Command {
        let env = &self.workload.env;
        let command = match (&self.system.workload_container, script, &self.entrypoint) {
            (Some(_), None, Some(entrypoint)) => {
                let mut command = Command::new(entrypoint.get_program());
                command.args(entrypoint.get_args());
                command
            }
            (Some(container), ..) => shell::in_container(container, script.unwrap_or_default()),
            (None, ..) => {
                let mut command = shell::script(self.system, env, script.unwrap_or_default());
                command.current_dir(shell::project());
                return command;
            }
        };
        let project = self.driver.commands().project();
        shell::with_variables(command, self.system, env, &project, Passed::Included)
    }

    /// Returns that command with the variables of its role.
    pub(super) fn command_of(&self, role: Role, script: Option<&str>, operations: u16) -> Command {
        let mut command = self.command(script);
        command.env("TRIBUNAL_HISTORY", HISTORY);
        command.env("TRIBUNAL_OPERATIONS", operations.to_string()).env("TRIBUNAL_PLAN", PLAN);
        let index = role.client().unwrap_or(self.workload.clients());
        command.env("TRIBUNAL_CLIENT", index.to_string());
        command
    }

    /// Runs a command of the workload, and judges its exit status.
    pub(super) async fn exec(&self, role: Role, script: Option<&str>, operations: u16) {
        self.exec_with(role, script, operations, &Turns::new(self, role, operations)).await;
    }

    /// Like [`exec`](Self::exec), with these calls.
    pub(super) async fn exec_with(
        &self,
        role: Role,
        script: Option<&str>,
        operations: u16,
        turns: &Turns<'_>,
    ) {
        let command = self.command_of(role, script, operations);
        let driver = self.driver;
        let start = driver.now();
        let output = loop {
            match Client::new(self, role, turns).run(&command).await {
                Some(output) => break output,
                // A fault has killed the client. It is restarted only if it reads the plan, and so
                // continues where it stopped. Any other client would repeat its first operations.
                None if turns.reads_plan.get() && turns.remain() => {}
                None => return turns.skip_unused().await,
            }
        };
        if output.status.success() {
            driver.evidence().report(Event::Exit(role));
            return turns.skip_unused().await;
        }

        let message = format!("{} ends with {}", role.describe(), describe_output(&output));
        let Some(who) = self.culprit(role, &output, start) else {
            let hint = driver.network().unreachable_listener().map(|why| format!("\n  {why}"));
            return driver.refuse(message + &hint.unwrap_or_default()).await;
        };

        let place = format!("{who}, {} {}", output.status, gist(&error_line(&output)));
        let anomaly = Anomaly::new("workload", "nonzero exit", message);
        let place = place.trim_end().to_owned();
        driver.evidence().violate(Verdict::Violated(anomaly.with_place(place)));
        turns.skip_unused().await;
    }

    /// Returns the name that a failed command has in the violation's signature, or `None` if its
    /// failure is a mistake in the test. The command has run since `start`.
    fn culprit(&self, role: Role, output: &Output, start: Duration) -> Option<&'static str> {
        // A shell exits with these if it cannot execute or find a program.
        let is_missing = matches!(output.status.code(), Some(126 | 127));
        let has_no_data = || !self.driver.evidence().has_contact(role, start);

        match role {
            // An early crash is the only fault that can hit the setup.
            Role::Setup => self.driver.faults().has_crashed_early().then_some("setup"),
            // A command that could not even start says nothing about the system.
            _ if is_missing || did_not_load(output, has_no_data()) => None,
            Role::Client(_) => Some("client"),
            Role::Script => Some("script"),
            Role::Final => Some("final"),
        }
    }
}
