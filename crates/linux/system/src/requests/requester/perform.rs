//! Runs one request or one reading of the state, and decides its *outcome*: acknowledged, refused
//! or unknown.
//!
//! The outcome follows from the HTTP statuses that the command has read, and from its exit status.
//! The reply also records whether it follows a fault, in which case the oracle accepts more
//! results. The *oracle* compares the replies of a case with those of serial runs without faults.

use super::send::TIMEOUT;
use super::{Requester, Scene};
use crate::requests::journey::credentials;
use crate::workload::Run;
use explorer::output::{describe_output, one_line};
use history::requests::{Entry, Outcome, Part, Reply, STATE, section};
use serial_oracle::shape_id;
use service::Failure;
use service::driver::{Asked, Recorded, Response, Turn, masked};
use std::process::Output;
use tokio::time::sleep;
use wire::http::{self, Frame};

/// The number of a reply's characters that are masked for the report. A report shows fewer, so
/// masking the rest would only take time.
const MAX_SHOWN: usize = 16 << 10;
/// The most bytes that a command may print.
const MAX_OUTPUT: usize = 1 << 20;

/// Returns a reply whose outcome is unknown.
fn unanswered(summary: impl Into<String>) -> Reply {
    Reply { summary: summary.into(), ..Reply::default() }
}

impl Requester<'_> {
    /// Runs a command as one operation. If `crash` ends first, the command is killed.
    pub(super) async fn perform(
        self,
        part: Part,
        client: Option<u16>,
        turn: Option<Turn>,
        crash: impl Future<Output = ()>,
    ) -> Entry {
        let driver = self.run.driver;
        let function = self.requests.name(part).to_owned();
        let again = if matches!(part, Part::Repeat(_) | Part::LateState) { " again" } else { "" };
        let start = driver.now();
        let is_call = turn.is_some();
        let operation = driver.calls().begin(client, turn, format!("{function}{again}"));
        if is_call {
            driver.trace().cite(operation.id());
        }

        let mut reply = match self.run.scene.get() {
            Some(scene) => {
                let mut reply = self.execute_in(scene, part, client, crash).await;
                let printed = credentials::of_output(&reply.text);
                self.hide(&printed);
                reply.credentials.extend(printed);
                reply
            }
            None => self.execute(part, client, crash).await,
        };
        reply.follows_fault = driver.requests().has_had_fault();

        // A reply's shape can reveal an error, but not for a journey's reads. Those show errors by
        // their statuses, and their shape also changes whenever a write is half done.
        let has_only_reads =
            part.is_state() && self.requests.is_journey && self.run.workload.state.is_none();
        if !has_only_reads && self.has_error_shape(&function, &reply) {
            reply.outcome = Outcome::Unknown;
        }
        if reply.outcome == Outcome::Unknown && !reply.follows_fault {
            reply.server_log = driver.requests().server_log(start);
        }

        // The trace shows the reply on one line. For recovery, a refusal is an answer too.
        let words = masked(&format!("{} {:.MAX_SHOWN$}", reply.summary, reply.text));
        let text = one_line(&Vec::from_iter(words.split_whitespace()).join(" "));
        let (response, result) = match reply.outcome {
            Outcome::Acknowledged => (Response::Answered, Ok(text)),
            Outcome::Refused => (Response::Answered, Err(Failure::Fail(text))),
            Outcome::Unknown => (Response::Silent, Err(Failure::Info(text))),
        };
        driver.recovery().note_response(Asked { function, start, response, ..Asked::default() });
        driver.calls().end(operation, result);
        Entry {
            part,
            start,
            end: driver.now(),
            clock_error: driver.requests().clock_error(),
            reply,
        }
    }

    /// Returns whether a successful reply has a shape that the oracle classifies as an error. A
    /// GraphQL server, for example, reports a dead connection with status 200, and such a request
    /// should be retried too.
    fn has_error_shape(self, name: &str, reply: &Reply) -> bool {
        if reply.outcome != Outcome::Acknowledged || !reply.follows_fault {
            return false;
        }

        let handle = self.run.driver.requests();
        let shapes = handle.error_shapes();
        !shapes.is_empty() && shapes.contains(&shape_id(name, &handle.masked(reply.clone())))
    }

    /// Like [`Self::execute`], for a write of a journey, or for its reads and any `state`.
    async fn execute_in(
        self,
        scene: &Scene,
        part: Part,
        client: Option<u16>,
        crash: impl Future<Output = ()>,
    ) -> Reply {
        if let Some(write) = part.request() {
            let reply = tokio::select! {
                biased;
                reply = self.write(scene, write, client) => reply,
                () = crash => unanswered("its client has crashed"),
            };
            return Reply { may_be_cut: reply.may_be_cut && self.can_be_cut(part), ..reply };
        }

        let reads = self.read(scene, part).await;
        if self.run.workload.state.is_none() || reads.outcome == Outcome::Unknown {
            return reads;
        }
        let own = self.execute(part, client, crash).await;
        Reply { text: section(STATE, &own.text) + &reads.text, ..own }
    }

    /// Returns whether a fault can have cut a reply short. Repeats and readings of the state come
    /// after all faults.
    fn can_be_cut(self, part: Part) -> bool {
        matches!(part, Part::Request(_)) && self.run.driver.requests().has_had_fault()
    }

    /// Runs a command and classifies its result, without recording an operation.
    pub(super) async fn execute(
        self,
        part: Part,
        client: Option<u16>,
        crash: impl Future<Output = ()>,
    ) -> Reply {
        let Run { driver, workload, .. } = self.run;
        let (script, machine) = match part.request() {
            Some(index) => (&*self.requests.list[index].run, None),
            None => match &workload.state {
                Some(state) => (state.get_ref().script(), state.get_ref().machine()),
                None => ("", None),
            },
        };

        let ended = tokio::select! {
            biased;
            ended = self.run_script(script, machine, client) => ended,
            () = sleep(TIMEOUT) => return unanswered(format!("it does not end within {TIMEOUT:?}")),
            () = crash => return unanswered("its client has crashed"),
        };
        let Some(recorded) = ended else {
            return unanswered("its machine is down");
        };

        // Secrets must be masked before the reply's summary is shortened, which could split one.
        let mut secrets = credentials::of_output(&String::from_utf8_lossy(&recorded.output.stdout));
        secrets.extend(recorded.connections.iter().flat_map(credentials::of_transcript));
        self.hide(&secrets);

        let connections = recorded.connections.iter();
        let responses =
            connections.flat_map(|connection| http::responses(&connection.sent, &connection.read));
        let mut reply = reply_of(&recorded.output, responses.collect());
        reply.may_be_cut &= self.can_be_cut(part);
        reply.credentials.extend(secrets);

        match self.find_mistake(&recorded.output, &reply, machine) {
            Some(why) => driver.refuse(format!("`{}` {why}", self.requests.name(part))).await,
            None => reply,
        }
    }

    /// Runs a script on the named machine, or else as a command of the workload. Returns `None` if
    /// that machine is down.
    async fn run_script(
        self,
        script: &str,
        machine: Option<&str>,
        client: Option<u16>,
    ) -> Option<Recorded> {
        let Run { driver, machines, .. } = self.run;
        match machines.members.iter().find(|member| Some(member.group_name) == machine) {
            Some(member) => {
                let command = machines.command(member, script);
                let output = driver.commands().exec_quietly(member.id, &command).await?;
                Some(Recorded { output, connections: Vec::new() })
            }
            None => {
                let command = self.run.command(Some(script));
                Some(driver.commands().exec_recorded(client, &command).await)
            }
        }
    }

    /// Returns why a command's result cannot be compared. That is a mistake in the test, and says
    /// nothing about the system.
    fn find_mistake(self, output: &Output, reply: &Reply, machine: Option<&str>) -> Option<String> {
        if output.stdout.len().max(output.stderr.len()) > MAX_OUTPUT {
            return Some(format!(
                "prints more than {} MiB: print only what the requests change",
                MAX_OUTPUT >> 20
            ));
        }

        // A shell exits with these if it cannot execute or find a program.
        if matches!(output.status.code(), Some(126 | 127)) {
            let place = match (machine, &self.run.system.workload_container) {
                (Some(name), _) => format!("on {name}"),
                (None, Some(_)) => "in the workload's `image`".to_owned(),
                (None, None) => "on the host".to_owned(),
            };
            return Some(format!(
                "needs a program that is missing {place}: it ends with {}. Install it there, \
                 or add its directory to `path`",
                describe_output(output)
            ));
        }

        // Text that was cut within a character is invalid UTF-8 too, so only whole replies count.
        let is_whole = reply.outcome != Outcome::Unknown && !reply.may_be_cut;
        if is_whole && (output.stdout.contains(&0) || str::from_utf8(&output.stdout).is_err()) {
            let why = "prints binary data: convert it to text, or pipe it into `cksum`";
            return Some(why.to_owned());
        }
        None
    }
}

/// Classifies a command by the HTTP replies that it has read, and by its exit status.
///
/// The exit status alone would mislead: plain `curl` exits with 0 after a 500, and `curl -f` fails
/// alike for a 409 and a 500. If there are several replies, the highest status counts.
///
/// `responses` has an item for each HTTP request, which is `None` if its response is incomplete.
fn reply_of(output: &Output, mut responses: Vec<Option<Frame>>) -> Reply {
    // Ignore a 401 that another request follows: it only asked the client for credentials.
    let last = responses.pop();
    responses.retain(|response| response.as_ref().is_none_or(|response| response.status != 401));
    responses.extend(last);

    let status = responses.iter().flatten().map(|response| response.status).max();
    let is_complete = responses.iter().all(Option::is_some);
    let (outcome, summary) = match status {
        // A server can fail before or after its commit.
        Some(status @ 500..) => (Outcome::Unknown, status.to_string()),
        // The server has declined, as with a 409 for an item that is sold out.
        Some(status @ 400..) if is_complete => (Outcome::Refused, status.to_string()),
        // After a reset connection, for example, the request may or may not have arrived.
        _ if !output.status.success() => (Outcome::Unknown, describe_failure(output)),
        // A pipeline such as `curl … | cat` succeeds even if the reply never comes.
        _ if !is_complete => (Outcome::Unknown, "no complete reply".to_owned()),
        Some(status) => (Outcome::Acknowledged, status.to_string()),
        // The command speaks no HTTP, as with `psql`.
        None => (Outcome::Acknowledged, String::new()),
    };

    // A body without a length ends with its connection, so a crash truncates it without a sign.
    let may_be_cut = responses.iter().flatten().any(|response| response.is_unframed);
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let locations = responses.iter().flatten().filter_map(|response| response.header("location"));
    let locations = locations.map(str::to_owned).collect();
    Reply { outcome, status, text, locations, may_be_cut, summary, ..Reply::default() }
}

/// Returns a failed command's exit status, with the last line of its standard error.
fn describe_failure(output: &Output) -> String {
    let errors = masked(&String::from_utf8_lossy(&output.stderr));
    let line = errors.trim().rsplit(['\n', '\r']).next().unwrap_or_default();
    // curl's error can follow its progress meter on the same line.
    let line = &line[line.find("curl: ").unwrap_or(0)..];
    one_line(format!("{}, {line}", output.status).trim_end_matches(", "))
}
