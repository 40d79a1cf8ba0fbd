//! Runs the commands of `[requests]` and `state`, and logs their results for the oracle.
//!
//! A *request* is a user's command that acts on the system, such as a `curl` that buys something.
//! `state` prints the system's data. A case makes requests concurrently and under faults, and a
//! *serial run* makes them one at a time without faults. The *oracle* later accepts a case if some
//! serial run explains its log.
//!
//! This file decides which commands run, and when. After the faults, it reads the state once the
//! system has settled, and again minutes later, which is the *late reading*. It also repeats a
//! request, to find a lock or a key that a fault has left behind. A *patient run* repeats a failing
//! case with longer waits and more attempts before it is reported.
//!
//! `perform` runs one command, and classifies its result. A journey uses `record`, `replay` and
//! `send` instead.

mod perform;
mod record;
mod replay;
mod send;

pub(crate) use replay::Scene;

use crate::requests::journey::credentials;
use crate::workload::Run;
use crate::workload::turns::Turns;
use futures_util::future::join_all;
use history::requests::{Disturbance, Entry, Outcome, Part, Requests, Serial};
use service::driver::{Event, Role};
use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;
use world::parts::nanos;

/// The number of attempts at a repeated request. Each attempt may hit one dead connection of a
/// pool.
const ATTEMPTS: usize = 2;
/// The number of attempts in a patient run. Reading the state gets this many in any run, because it
/// changes nothing.
const PATIENT_ATTEMPTS: usize = 12;
/// The number of attempts at a late reading. They must outlast a restart that was throttled during
/// the wait before the reading.
const LATE_ATTEMPTS: usize = 24;
/// The pause between two attempts.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How much later each variant of a serial run begins, so that its times differ.
const SHIFT: Duration = Duration::from_millis(2345);

/// The requests of one run.
#[derive(Clone, Copy)]
pub(crate) struct Requester<'a> {
    pub(crate) run: &'a Run<'a>,
    pub(crate) requests: &'a Requests,
}

impl Requester<'_> {
    /// Stops the network from splitting writes until a case makes its first request, because serial
    /// runs share the case's setup.
    pub(crate) fn keep_setup_whole(self) {
        self.run.driver.requests().split_writes(false);
    }

    /// Masks the credentials in the traffic of `setup` since the last call, such as a token.
    pub(crate) fn hide_recent_credentials(self) {
        for connection in self.run.driver.commands().take_transcripts(None) {
            self.hide(&credentials::of_transcript(&connection));
        }
    }

    /// Reads the state, so that servers load their code once for all cases. It does so first alone
    /// and then concurrently, because only concurrent requests reach several workers.
    pub(crate) async fn warm_up(self) {
        self.run.driver.commands().take_role(Role::Setup);
        for count in [1, self.run.workload.clients()] {
            join_all((0..count).map(|_| self.execute(Part::State, None, pending()))).await;
        }
    }

    /// Makes the calls of the case. The first run makes each request once, or records a journey.
    pub(crate) async fn make_calls(self) {
        let driver = self.run.driver;
        driver.calls().note_independent_calls();
        driver.clients().bound().await;
        if let Some(script) = self.run.workload.journey.as_ref().filter(|_| driver.seed().is_none())
        {
            self.record(script.get_ref()).await;
        } else if driver.seed().is_none() {
            let order = (0..self.requests.list.len()).collect();
            self.run_serially(Serial { order, ..Serial::default() }).await;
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
            let Some(index) = self.requests.index_of(&name) else {
                let why =
                    format!("the case makes the request {name:?}, which [requests] does not have");
                return driver.refuse(why).await;
            };

            driver.requests().split_writes(true);
            let entry =
                self.perform(Part::Request(index), Some(client), Some(turn), turns.crash()).await;
            driver.requests().log(entry);
        }
    }

    /// Makes one request at a time. With a `wait`, reads the state after each, or once if there is
    /// no request.
    pub(crate) async fn run_serially(self, serial: Serial) {
        let Serial { order, wait, late, variant, disturbance } = serial;
        let driver = self.run.driver;

        // A server that mishandles a request that arrives in two pieces would fail with some seeds
        // only. Cases should find that bug, but the serial runs that they are compared with must be
        // reliable.
        driver.requests().split_writes(false);
        driver.requests().settle(SHIFT * variant).await;

        if disturbance == Some(Disturbance::Restart) {
            self.restart_machines().await;
        }

        let mut last_end = driver.now();
        if order.is_empty() {
            self.read_state_after(wait).await;
        }
        for index in order {
            let entry = match disturbance {
                Some(disturbance) => self.perform_despite(disturbance, index).await,
                None => self.perform(Part::Request(index), Some(0), None, pending()).await,
            };
            last_end = entry.end;
            driver.requests().log(entry);
            self.read_state_after(wait).await;
        }

        if let Some(late) = late {
            self.read_late_state(last_end + late).await;
        }
    }

    /// Crashes one machine after another, and waits until it is ready again.
    async fn restart_machines(self) {
        let machines = self.run.machines;
        for member in &machines.members {
            if !member.group.is_job() && self.run.driver.machines().is_up(member.id) {
                member.machine.restart();
                machines.await_ready(member).await;
            }
        }
    }

    /// Makes a request of a serial run with a disturbance, until it is answered. Returns only the
    /// last attempt, because the others are meant to leave nothing but gaps.
    async fn perform_despite(self, disturbance: Disturbance, index: usize) -> Entry {
        let handle = self.run.driver.requests();
        let attempt = || self.perform(Part::Request(index), Some(0), None, pending());

        handle.lose_commits(disturbance == Disturbance::Rollback);
        let mut entry = attempt().await;
        handle.lose_commits(false);

        for _ in 1..PATIENT_ATTEMPTS {
            if entry.reply.outcome != Outcome::Unknown {
                break;
            }
            handle.settle(RETRY_DELAY).await;
            entry = attempt().await;
        }
        entry
    }

    /// Lets the machines idle until a time, and logs the state once more.
    async fn read_late_state(self, at: Duration) {
        self.run.driver.recovery().idle_until(at).await;

        // A machine may have restarted meanwhile, so wait until all are ready.
        self.run.machines.await_all_running().await;
        self.insist(Part::LateState).await;
    }

    /// Gives background work time to end, and logs the state. Does nothing without a `wait`.
    async fn read_state_after(self, wait: Option<Duration>) {
        let Some(wait) = wait else { return };
        self.run.driver.requests().settle(wait).await;
        self.insist(Part::State).await;
    }

    /// Reads the settled state. After a fault, also repeats a request, and reads the state again.
    /// Returns the number of requests that the run has made.
    pub(crate) async fn finish(self) -> u16 {
        let driver = self.run.driver;
        let log = driver.requests().logged();
        let mut late_time = self.late_time();
        driver.commands().take_role(Role::Final);

        // Until its caller has repeated it, a request with `retry` may be half done. So the state
        // is read first only if no such repeat is due.
        let mut repeats = self.due_retries(&log);
        if repeats.is_empty() {
            self.insist(Part::State).await;
            repeats.extend(self.request_to_repeat(&log));

            // No real caller would make this repeat, so take the late reading first, before the
            // repeat can repair anything. A patient run has already waited longer before the
            // reading above.
            if let Some(at) = late_time.take_if(|_| !driver.requests().is_patient()) {
                self.read_late_state(at).await;
            }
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

        // This precedes `final`, which may change the state, for example by draining a queue.
        if let Some(at) = late_time {
            self.read_late_state(at).await;
        }

        driver.requests().logged().iter().filter(|entry| !entry.part.is_state()).count() as u16
    }

    /// Returns the time of the late reading, if the case needs one. Call this once the system has
    /// had its time to recover.
    ///
    /// A state that matches at first can still go wrong: a queue delivers a job again a minute
    /// after its acknowledgement was lost, and the customer pays twice.
    fn late_time(self) -> Option<Duration> {
        let driver = self.run.driver;
        let handle = driver.requests();

        // `tribunal exec` must show what the workload has seen, before anything expires.
        let is_inspected = driver.inspection().is_at_end();
        if !handle.has_had_fault() || is_inspected || handle.is_prompt() {
            return None;
        }

        // A patient run has already waited longer and has yet to make its repeat, so count from
        // now.
        let since = if handle.is_patient() { driver.now() } else { driver.recovery().healed_at() };
        Some(since + self.requests.late_wait)
    }

    /// Returns the requests with `retry` that have not succeeded, which their callers would repeat.
    fn due_retries(self, log: &[Entry]) -> BTreeSet<usize> {
        log.iter()
            .filter(|entry| entry.reply.outcome != Outcome::Acknowledged)
            .filter_map(|entry| entry.part.request())
            .filter(|index| self.requests.list[*index].retry)
            .collect()
    }

    /// Chooses the request that has most likely left something behind. In order of preference:
    ///
    /// 1. The first request with an unknown outcome.
    /// 2. The last request, if there was a fault.
    /// 3. A journey's *link*, a GET that redirects, because a race may have made its target stale.
    fn request_to_repeat(self, log: &[Entry]) -> Option<usize> {
        let last = log.iter().rev().find_map(|entry| entry.part.request())?;
        let has_had_fault = self.run.driver.faults().has_injected();

        let mut unknown = log.iter().filter(|entry| entry.reply.outcome == Outcome::Unknown);
        match unknown.find_map(|entry| entry.part.request()) {
            Some(first) => Some(first),
            None if has_had_fault => Some(last),
            None => {
                let scene = self.run.scene.get()?;
                log.iter()
                    .filter_map(|entry| entry.part.request())
                    .find(|index| scene.is_link(*index))
            }
        }
    }

    /// Returns the number of attempts that a command gets, if it has been failing for this long.
    fn attempts(self, part: Part, elapsed: Duration) -> usize {
        let driver = self.run.driver;
        if !driver.requests().is_patient() && !part.is_state() {
            return ATTEMPTS;
        }

        let usual = if part == Part::LateState { LATE_ATTEMPTS } else { PATIENT_ATTEMPTS };
        if !driver.requests().has_had_fault() {
            return usual;
        }

        // After its database has restarted, a pool of 20 connections may fail 20 requests.
        usual + driver.recovery().dead_connections(elapsed)
    }

    /// Retries a command until it is answered or has used all its attempts, and logs the last
    /// attempt. Returns whether it was answered.
    async fn insist(self, part: Part) -> bool {
        let driver = self.run.driver;
        let began = driver.now();
        // The first client makes the requests. Reading the state takes no client.
        let client = if part.request().is_some() { Some(0) } else { None };

        for attempt in 1.. {
            let entry = self.perform(part, client, None, pending()).await;
            let is_answered = entry.reply.outcome != Outcome::Unknown;
            if is_answered || attempt >= self.attempts(part, entry.end - began) {
                let judged = Event::Judged { start: nanos(entry.start), end: nanos(entry.end) };
                driver.evidence().report(judged);
                driver.requests().log(entry);
                return is_answered;
            }

            // The failed attempt may have taken effect, so the oracle must know of it. Only the
            // first is logged, because each further one would require more serial runs.
            if attempt == 1
                && let Some(index) = part.request()
            {
                driver.requests().log(Entry { part: Part::Request(index), ..entry });
            }
            driver.requests().settle(RETRY_DELAY).await;
        }
        false
    }
}
