//! Runs the commands of `[requests]` and `state`, and logs their results for the oracle.
//!
//! A *request* is a user's command that acts on the system, such as a `curl` that buys something.
//! `state` prints the system's data. A case makes requests concurrently and under faults, and a
//! *serial run* makes them one at a time without faults. The *oracle* later accepts a case if some
//! serial run explains its log.
//!
//! This file decides two things for that log. One is each command's *outcome*: acknowledged,
//! refused or unknown. The other is which requests to repeat after the faults, in order to find a
//! lock or a key that a fault has left behind.

use super::Run;
use super::turns::Turns;
use explorer::output::{describe_output, one_line};
use futures_util::future::join_all;
use service::Failure;
use service::driver::{Asked, Event, Recorded, Response, Role, Transcript, Turn, masked};
use service::requests::{Entry, Outcome, Part, Reply, Requests, Serial};
use service::wire::http;
use std::collections::BTreeSet;
use std::future::pending;
use std::process::Output;
use std::time::Duration;
use tokio::time::sleep;
use world::parts::nanos;

/// The time after which a command's outcome is unknown.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The most bytes that a command may print.
const MAX_OUTPUT: usize = 1 << 20;
/// The attempts at a command after the faults. Each may find one dead connection of a pool. The
/// state always gets the larger number, because reading it changes nothing.
const ATTEMPTS: u32 = 2;
/// The attempts in a patient run, which repeats a case with more time before it is reported.
const PATIENT_ATTEMPTS: u32 = 12;
/// The pause between two attempts.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How much later each variant of a serial run begins, so that its times differ.
const SHIFT: Duration = Duration::from_millis(2345);

/// The requests of one run.
#[derive(Clone, Copy)]
pub(super) struct Requester<'a> {
    pub(super) run: &'a Run<'a>,
    pub(super) requests: &'a Requests,
}

/// Returns a reply whose outcome is unknown.
fn unanswered(summary: impl Into<String>) -> Reply {
    Reply { summary: summary.into(), ..Reply::default() }
}

impl Requester<'_> {
    /// Reads the state, so that servers load their code once for all cases. Only concurrent
    /// requests reach several workers.
    pub(super) async fn warm_up(self) {
        self.run.driver.commands().take_role(Role::Setup);
        for count in [1, self.run.workload.clients()] {
            join_all((0..count).map(|_| self.execute(Part::State, None, pending()))).await;
        }
    }

    /// Makes the calls of the case. The first run makes each request once.
    pub(super) async fn make_calls(self) {
        let driver = self.run.driver;
        driver.calls().note_independent_calls();
        driver.clients().bound().await;
        if driver.seed().is_none() {
            let order = (0..self.requests.list.len()).collect();
            self.run_serially(Serial { order, wait: None, variant: 0 }).await;
            self.execute(Part::State, None, pending()).await;
        } else {
            join_all((0..driver.clients().count()).map(|client| self.serve_client(client))).await;
        }
    }

    /// Makes one client's calls, each at its time.
    async fn serve_client(self, client: u16) {
        let driver = self.run.driver;
        let turns = Turns::new(self.run, Role::Client(client), u16::MAX);

        while turns.advance(true).await.is_some() {
            let Some(turn) = turns.ready.take() else { break };
            let name = driver.requests().request_of(&turn).unwrap_or_default();
            // A saved case can name a request that the user has since removed.
            let Some(index) = self.requests.list.iter().position(|request| request.name == name)
            else {
                let why =
                    format!("the case makes the request {name:?}, which [requests] does not have");
                return driver.refuse(why).await;
            };

            let entry =
                self.perform(Part::Request(index), Some(client), Some(turn), turns.crash()).await;
            driver.requests().log(entry);
        }
    }

    /// Makes one request at a time. With a `wait`, reads the state after each, or once if there is
    /// no request.
    pub(super) async fn run_serially(self, Serial { order, wait, variant }: Serial) {
        let driver = self.run.driver;
        driver.requests().settle(SHIFT * variant).await;

        if order.is_empty() {
            self.read_state_after(wait).await;
        }
        for index in order {
            let entry = self.perform(Part::Request(index), Some(0), None, pending()).await;
            driver.requests().log(entry);
            self.read_state_after(wait).await;
        }
    }

    /// Gives background work time to end, and logs the state. Does nothing without a `wait`.
    async fn read_state_after(self, wait: Option<Duration>) {
        let Some(wait) = wait else { return };
        self.run.driver.requests().settle(wait).await;
        self.insist(Part::State).await;
    }

    /// Reads the settled state. After a fault, this also repeats a request, and reads it again.
    /// Returns the number of requests that the run has made.
    pub(super) async fn finish(self) -> u16 {
        let driver = self.run.driver;
        let log = driver.requests().logged();
        driver.commands().take_role(Role::Final);

        // Until its caller has repeated it, a request with `retry` may be half done. So the state
        // is read first only if no such repeat is due.
        let mut repeats = self.due_retries(&log);
        if repeats.is_empty() {
            self.insist(Part::State).await;
            repeats.extend(self.request_to_repeat(&log));
        }

        for &index in &repeats {
            let is_answered = self.insist(Part::Repeat(index)).await;
            driver.requests().settle(self.requests.wait).await;
            if !is_answered {
                break;
            }
        }
        if !repeats.is_empty() {
            self.insist(Part::State).await;
        }

        driver.requests().logged().iter().filter(|entry| entry.part != Part::State).count() as u16
    }

    /// Returns the requests with `retry` that have not succeeded, which their callers would repeat.
    fn due_retries(self, log: &[Entry]) -> BTreeSet<usize> {
        log.iter()
            .filter(|entry| entry.reply.outcome != Outcome::Acknowledged)
            .filter_map(|entry| entry.part.request())
            .filter(|index| self.requests.list[*index].retry)
            .collect()
    }

    /// Chooses the request that has most likely left something behind: the first with an unknown
    /// outcome, or else the last one, if there was a fault.
    fn request_to_repeat(self, log: &[Entry]) -> Option<usize> {
        let last = log.iter().rev().find_map(|entry| entry.part.request())?;
        let has_had_fault = self.run.driver.faults().has_injected();

        let mut unknown = log.iter().filter(|entry| entry.reply.outcome == Outcome::Unknown);
        match unknown.find_map(|entry| entry.part.request()) {
            Some(first) => Some(first),
            None if has_had_fault => Some(last),
            None => None,
        }
    }

    /// Runs a command until it is answered, or has had its attempts. Returns whether it was.
    async fn insist(self, part: Part) -> bool {
        let driver = self.run.driver;
        let is_patient = driver.requests().is_patient() || part == Part::State;
        let attempts = if is_patient { PATIENT_ATTEMPTS } else { ATTEMPTS };
        // The first client makes the requests. Reading the state takes no client.
        let client = if part.request().is_some() { Some(0) } else { None };

        for attempt in 1..=attempts {
            let entry = self.perform(part, client, None, pending()).await;
            let is_answered = entry.reply.outcome != Outcome::Unknown;
            if is_answered || attempt == attempts {
                let judged = Event::Judged { start: nanos(entry.start), end: nanos(entry.end) };
                driver.evidence().report(judged);
                driver.requests().log(entry);
                return is_answered;
            }

            // The failed attempt may have taken effect, so the oracle must know of it. Allowing
            // that for each attempt would take too many serial runs.
            if attempt == 1
                && let Some(index) = part.request()
            {
                driver.requests().log(Entry { part: Part::Request(index), ..entry });
            }
            driver.requests().settle(RETRY_DELAY).await;
        }
        false
    }

    /// Runs a command as one operation. If `crash` ends first, the command is killed.
    async fn perform(
        self,
        part: Part,
        client: Option<u16>,
        turn: Option<Turn>,
        crash: impl Future<Output = ()>,
    ) -> Entry {
        let driver = self.run.driver;
        let function = self.requests.name(part).to_owned();
        let again = if matches!(part, Part::Repeat(_)) { " again" } else { "" };
        let start = driver.now();
        let is_call = turn.is_some();
        let operation = driver.calls().begin(client, turn, format!("{function}{again}"));
        if is_call {
            driver.story().cite(operation.id());
        }

        let reply = self.execute(part, client, crash).await;

        // The story shows the reply on one line. For recovery, a refusal is an answer too.
        let words = masked(&format!("{} {}", reply.summary, reply.text));
        let text = one_line(&Vec::from_iter(words.split_whitespace()).join(" "));
        let (response, result) = match reply.outcome {
            Outcome::Acknowledged => (Response::Answered, Ok(text)),
            Outcome::Refused => (Response::Answered, Err(Failure::Fail(text))),
            Outcome::Unknown => (Response::Silent, Err(Failure::Info(text))),
        };
        driver.recovery().note_response(Asked { function, start, response, ..Asked::default() });
        driver.calls().end(operation, result);
        Entry { part, start, end: driver.now(), reply }
    }

    /// Runs a command and classifies its result, without recording an operation.
    async fn execute(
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
        let Some(Recorded { output, connections }) = ended else {
            return unanswered("its machine is down");
        };

        // Only a fault can cut a reply short, and the repeats and the state come after all faults.
        let mut reply = reply_of(&output, &connections);
        reply.may_be_cut &= matches!(part, Part::Request(_)) && driver.faults().has_injected();

        match self.find_mistake(&output, &reply, machine) {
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
            let place = match (machine, &self.run.workload.container) {
                (Some(name), _) => format!("on {name}"),
                (None, Some(_)) => "in the workload's `image`".to_owned(),
                (None, None) => "on the host".to_owned(),
            };
            return Some(format!(
                "needs a program that is missing {place}: it ends with {}",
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
fn reply_of(output: &Output, connections: &[Transcript]) -> Reply {
    // One item for each HTTP request, which is `None` if its response is incomplete.
    let mut responses: Vec<_> = connections
        .iter()
        .flat_map(|connection| http::responses(&connection.sent, &connection.read))
        .collect();

    // A challenge for credentials is no answer if another request follows it.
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
    Reply { outcome, status, text, may_be_cut, summary }
}

/// Returns a failed command's exit status, with the last line of its standard error.
fn describe_failure(output: &Output) -> String {
    let errors = masked(&String::from_utf8_lossy(&output.stderr));
    let line = errors.trim().rsplit(['\n', '\r']).next().unwrap_or_default();
    // curl's error can follow its progress meter on the same line.
    let line = &line[line.find("curl: ").unwrap_or(0)..];
    one_line(format!("{}, {line}", output.status).trim_end_matches(", "))
}
