//! Runs an operator's commands: those of `[workload.admin]`, `leave` and `join`.
//!
//! They change no data, so they stay out of the history, and only their exit statuses count.

use super::Run;
use super::replies::REPLY;
use super::uncounted::{NO_VALUE, Uncounted};
use node::NodeId;
use service::Failure;
use service::driver::{
    ADMIN_TIMEOUT, ChangeKind, Driver, Event, Operation, Operator, Probe, Response, Role, Step,
    Turn, fingerprint,
};
use std::process::Command;

/// An operation that ends with an unknown outcome if its client is killed first.
struct Open<'a> {
    driver: &'a Driver,
    operation: Option<Operation>,
    result: Result<String, Failure>,
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        if let Some(operation) = self.operation.take() {
            self.driver.calls().end(operation, self.result.clone());
        }
    }
}

/// Returns what identifies a command's failure: its words, and the status of its reply.
fn response_to(failure: &str) -> Response {
    let status = failure.split_once(REPLY).and_then(|(_, reply)| reply.split(' ').next());
    let is_kept = |word: &str| Some(word) == status || !word.contains(char::is_numeric);
    Response::Error(fingerprint(failure, is_kept))
}

impl Run<'_> {
    /// Runs an `admin` command on a client's machine, for one of that client's calls.
    pub(super) async fn administer(
        &self,
        client: u16,
        turn: Option<Turn>,
        name: &str,
        server: NodeId,
    ) {
        let driver = self.driver;
        let by = Role::Client(client);
        let command = self.command_at(&self.workload.admin[name], server);

        let text = format!("{name} at {}", driver.name(server));
        let operation = driver.calls().begin(Some(client), turn, text);
        // This command is not in the history, so no checker can cite it. It may still be the cause
        // of a failure, so the report shows it.
        driver.trace().relate(operation.id());

        let killed = Err(Failure::Info(format!("{name} ends with its client")));
        let mut open = Open { driver, operation: Some(operation), result: killed };
        driver.evidence().report(Event::Attempt { by, kind: Some(name.to_owned()) });

        let result = self.exit_status(name, Some(client), &command).await;
        self.note_result(name, NO_VALUE, result.as_ref().err());
        open.result = match result {
            Ok(()) => {
                driver.evidence().report(Event::Success { by, kind: name.to_owned() });
                Ok(name.to_owned())
            }
            Err(why) => Err(Failure::Info(format!("{name} {}", why.text))),
        };
    }

    /// Runs a probe's `admin` command on a server, and returns whether it has worked.
    pub(super) async fn probe_admin(&self, probe: &Probe, server: NodeId) -> bool {
        let recovery = self.driver.recovery();
        let name = probe.command.as_str();
        let command = self.command_at(&self.workload.admin[name], server);
        let failure = self.exit_status(name, None, &command).await.err().map(|why| why.text);

        let outcome = failure.as_deref().unwrap_or("succeeds");
        self.driver.trace().note(server, &format!("`{name}` {outcome}"));
        let response = failure.as_deref().map_or(Response::Answered, response_to);
        recovery.note_attempt(probe, server, response, failure.as_deref().unwrap_or_default());

        // A compaction may work only once after each update, and a case's clients may have used
        // that up. So a control learns how the command fails when it is repeated.
        if failure.is_none()
            && probe.is_before_update
            && recovery.is_control()
            && let Err(why) = self.exit_status(name, None, &command).await
        {
            recovery.note_refused_repeat(name, response_to(&why.text));
        }
        failure.is_none()
    }

    async fn exit_status(
        &self,
        key: &str,
        client: Option<u16>,
        command: &Command,
    ) -> Result<(), Uncounted> {
        let recorded = self.driver.commands().exec_recorded(client, command);
        let is_read = false;
        self.await_end(key, ADMIN_TIMEOUT, is_read, recorded).await?.check_status()
    }

    /// Checks in the first run that a member can leave and join.
    pub(super) async fn rehearse_changes(&self) -> Result<(), String> {
        let servers = self.driver.calls().servers();
        let (Some(&member), Some(_)) = (servers.last(), &self.workload.leave) else {
            return Ok(());
        };

        let explain = |last| format!("a member cannot be replaced even without faults: {last}");
        self.driver.members().rehearse(self, member).await.map_err(explain)
    }
}

impl Operator for Run<'_> {
    fn can_join(&self, _: NodeId) -> bool {
        self.workload.join.is_some()
    }

    async fn attempt(&self, Step { kind, member, server }: Step) -> Result<(), String> {
        let script = match kind {
            ChangeKind::Leave => &self.workload.leave,
            ChangeKind::Join => &self.workload.join,
        };
        let mut command = self.command_at(script.as_ref().expect("the file has this key"), server);
        command.env("TRIBUNAL_MEMBER", self.driver.name(member));

        self.exit_status(kind.name(), None, &command).await.map_err(|why| why.text)
    }

    async fn await_ready(&self, node: NodeId) {
        for member in self.machines.members.iter().filter(|member| member.id == node) {
            self.machines.await_start(member).await;
        }
    }
}
