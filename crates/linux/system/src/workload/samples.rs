//! Learns what success, a refusal and a missing key look like, from commands that run before the
//! faults. Those are the *samples*. Outputs are judged only by comparison with them, so Tribunal
//! needs no list of any product's error messages.
//!
//! 1. Every server is read while the key is still missing.
//! 2. One update is repeated until the cluster accepts it.
//! 3. Every server gets two more, because a follower may word its success differently, and a later
//!    update may differ from the first. An update is a success if a read shows it, and otherwise a
//!    refusal.
//! 4. Every server that has not shown a value yet is read again.
//!
//! An output's *look* is its words and numbers, as [`looks`](super::looks) compares them. Its
//! *remarks* are what it has printed to standard error.

use super::Run;
use super::client::Client;
use super::commands::{Attempt, Success};
use super::ended::Ended;
use super::looks::{Look, Patterns};
use super::plan::Line;
use super::probes::REPLICATION_TIME;
use super::uncounted::{Cause, Uncounted};
use explorer::output::one_line;
use node::NodeId;
use serde_json::Value;
use service::driver::{Assignment, CallRole};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::sleep;

/// The samples run on the harness's own machine.
const NO_CLIENT: Option<u16> = None;
/// The number of the first sample's line. A case's calls have lower ones.
const FIRST_NUMBER: u32 = 99_999;
/// How long a cluster that is ready may still refuse every update.
pub(super) const ELECTION_TIME: Duration = Duration::from_secs(30);
/// The amount by which the pause grows after each refused attempt at the first update.
const PAUSE_STEP: Duration = Duration::from_millis(200);
/// The number of times that the pause grows.
const MAX_PAUSE_STEPS: u32 = 10;
/// The pauses before repeated reads of a server that shows no value, in seconds. A real missing key
/// outlasts all of them, unlike an election or a replica's lag.
const READ_PAUSES_S: [u64; 5] = [0, 1, 2, 3, 4];
/// The pause between a server's two updates, long enough for a timestamp in its reply to change.
const CLOCK_TICK: Duration = Duration::from_secs(1);
/// The number of attempts at a server's last update.
const SAMPLE_ATTEMPTS: u32 = 3;
/// The pause after such an attempt has failed.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// The number of last rounds whose reads of a missing key become samples. A pattern needs two, and
/// the last rounds least often meet an election.
const MISSING_KEY_ROUNDS: usize = 2;

/// What the samples of one command have shown.
#[derive(Default)]
struct Known {
    successes: Patterns,
    /// The outputs of commands that reported no failure, but did not work.
    refusals: Patterns,
    /// Whether a successful sample had no recorded reply, as happens over UDP.
    may_lack_reply: bool,
    /// The methods of the gRPC calls that a success has left open.
    open_streams: BTreeSet<String>,
}

impl Known {
    fn add_success(&mut self, ended: &Ended, look: Look) {
        self.successes.add(look);
        self.may_lack_reply |= !ended.replies.has_any;
        self.open_streams.extend(ended.replies.open_streams.iter().cloned());
    }

    /// Checks that a command has received the replies that the successful samples did.
    fn check_replies(&self, ended: &Ended) -> Result<(), Uncounted> {
        if !ended.replies.has_any && !self.may_lack_reply {
            return Err(Uncounted::failed(format!(
                "reads nothing from any server, and {}",
                ended.printed()
            )));
        }
        // This gRPC call got no reply, and no sample left such a call open. That is not certainly a
        // failure: it may have been cut off, but it may also be a watch that the client opens only
        // when a lock is contended.
        if let Some(method) = ended.replies.silent_streams.difference(&self.open_streams).next() {
            let text = format!("gets no reply to {}", one_line(method));
            return Err(Uncounted { text, cause: Cause::Unfamiliar });
        }
        Ok(())
    }

    /// Classifies an output that is not a success as refused or unfamiliar. `flaw` ends the
    /// message.
    fn uncounted(&self, ended: &Ended, flaw: &str) -> Uncounted {
        let look = ended.look();
        // A refusal's numbers vary, as in `not leader, try node 2`, so its words are enough. The
        // numbers must match too only if a success has the same words, as `code 0` and `code 5` do.
        let is_refusal = self.refusals.matches(&look)
            || (self.refusals.has_words(&look) && !self.successes.has_words(&look));

        let cause = if is_refusal { Cause::Refused } else { Cause::Unfamiliar };
        Uncounted { text: format!("{}, {flaw}", ended.printed()), cause }
    }
}

/// What the samples have shown.
#[derive(Default)]
pub(super) struct Samples {
    update: Known,
    /// For a read, `successes` has only its remarks, because its data differs each time.
    read: Known,
    /// The reads of a missing key, if they did not just print nothing.
    missing: Patterns,
}

impl Samples {
    /// Checks that an update's output matches the successful samples. The caller has already
    /// checked that the command reported no failure.
    pub(super) fn judge_update(&self, ended: &Ended) -> Result<(), Uncounted> {
        self.update.check_replies(ended)?;

        if self.update.successes.matches(&ended.look()) {
            return Ok(());
        }
        Err(self.update.uncounted(ended, "unlike a success"))
    }

    /// Returns a read's result if the samples show that it can be trusted. `result` is the parsed
    /// output, or `None` if it did not parse. The caller has already checked that the command
    /// reported no failure.
    pub(super) fn judge_read(
        &self,
        ended: &Ended,
        result: Option<Value>,
    ) -> Result<Value, Uncounted> {
        self.read.check_replies(ended)?;
        let result = result.ok_or_else(|| self.read.uncounted(ended, "which is no number"))?;

        // An empty result or a set is trusted only if standard error has the words of a successful
        // sample, because an error could explain missing data. An error cannot make up a register's
        // value, so a number is trusted even beside a warning.
        if result.is_number() || self.read.successes.has_words(&ended.remarks()) {
            return Ok(result);
        }
        Err(self.read.uncounted(ended, "unlike a success"))
    }

    /// Returns whether a read matches the samples of a missing key, taken before the first update.
    pub(super) fn shows_missing_key(&self, ended: &Ended) -> bool {
        self.read.check_replies(ended).is_ok()
            && ended.look_if_missing().is_some_and(|look| self.missing.matches(&look))
    }
}

/// Takes the samples.
pub(super) struct Sampler<'a, 'b> {
    run: &'a Run<'a>,
    /// Records the updates in the history.
    client: &'b mut Client<'a>,
    servers: Vec<NodeId>,
    samples: Samples,
    /// The number of the next update's line.
    number: u32,
    /// The servers whose read has shown a value.
    showing: BTreeSet<NodeId>,
    /// The updates that reported no failure, but whose values no server has returned.
    refused: Vec<Ended>,
}

impl<'a, 'b> Sampler<'a, 'b> {
    pub(super) fn new(run: &'a Run<'a>, client: &'b mut Client<'a>) -> Self {
        Self {
            run,
            client,
            servers: run.driver.calls().servers(),
            samples: Samples::default(),
            number: FIRST_NUMBER,
            showing: BTreeSet::new(),
            refused: Vec::new(),
        }
    }

    /// Takes all samples. An error says why they show no success.
    pub(super) async fn take(mut self) -> Result<Samples, String> {
        let mut before = self.read_missing_key().await;
        let first = self.first_update().await?;
        // If the first update took more attempts than there are servers, the cluster was
        // unavailable. The reads before it may then show that outage, and not a missing key.
        if self.number - FIRST_NUMBER > self.servers.len() as u32 {
            before.clear();
        }

        let mut accepting = Vec::new();
        for server in self.servers.clone() {
            if self.update(server).await.is_ok() || server == first {
                accepting.push(server);
            }
        }
        sleep(CLOCK_TICK).await;
        for server in accepting {
            // A rate limit may refuse an update. If all fail, that server's wording has only one
            // sample, and its later updates count only if they are read back, which is safe.
            for _ in 0..SAMPLE_ATTEMPTS {
                if self.update(server).await.is_ok() {
                    break;
                }
                sleep(RETRY_PAUSE).await;
            }
        }

        self.read_again(before).await;
        self.check_success_key()?;
        Ok(self.samples)
    }

    /// Checks that `success` does not match a refused update, which would be reported as lost.
    fn check_success_key(&self) -> Result<(), String> {
        if self.run.workload.success.is_none() {
            return Ok(());
        }

        let successes = &self.samples.update.successes;
        match self.refused.iter().find(|ended| !successes.has_words(&ended.look())) {
            Some(ended) => Err(format!(
                "`success` also matches an update that no server shows, which {}: choose a longer \
                 text",
                ended.printed()
            )),
            None => Ok(()),
        }
    }

    /// Reads every server before any update, and returns the looks of each one's last two reads.
    /// The result is empty if a read succeeds without remarks and no server replies "not found",
    /// because a missing key then needs no sample.
    async fn read_missing_key(&self) -> BTreeMap<NodeId, Vec<Look>> {
        let mut looks = BTreeMap::<_, Vec<_>>::new();

        for (round, pause) in READ_PAUSES_S.into_iter().enumerate() {
            sleep(Duration::from_secs(pause)).await;
            let mut is_plain = false;
            let mut is_not_found = false;

            for &server in &self.servers {
                let read = Attempt::read_from(self.run, server);
                let Ok(ended) = read.execute(NO_CLIENT).await else { continue };
                let problem = ended.replies.problem.as_ref();
                is_not_found |= problem.is_some_and(|problem| problem.not_found.is_some());
                is_plain |= read.check_read(&ended).is_ok()
                    && ended.replies.has_any
                    && ended.remarks().words.is_empty();

                if round + MISSING_KEY_ROUNDS >= READ_PAUSES_S.len() {
                    looks.entry(server).or_default().extend(ended.look_if_missing());
                }
            }

            if is_plain && !is_not_found {
                return BTreeMap::new();
            }
        }
        looks
    }

    /// Repeats an update on each server in turn until it works. The cluster may still be electing a
    /// leader, or only the leader may accept updates. Returns the server that has.
    async fn first_update(&mut self) -> Result<NodeId, String> {
        let driver = self.run.driver;
        let deadline = driver.now() + ELECTION_TIME;

        loop {
            let failures = self.number - FIRST_NUMBER;
            let server = self.servers[self.number as usize % self.servers.len()];
            match self.update(server).await {
                Ok(()) => return Ok(server),
                Err(why) if driver.now() >= deadline => {
                    let name = driver.name(server);
                    let summary = "no server takes an update and shows it, even without faults";
                    return Err(format!("{summary}: on {name}, {why}"));
                }
                Err(_) => sleep(PAUSE_STEP * failures.min(MAX_PAUSE_STEPS)).await,
            }
        }
    }

    /// Makes an update, and reads it back. An error says what has happened instead.
    async fn update(&mut self, server: NodeId) -> Result<(), String> {
        let assignment = Some(Assignment { role: CallRole::Update, server });
        let update = Attempt::new(self.run, Line { number: self.number, assignment });
        self.number += 1;

        // To the checker, all these commands are one update, which has worked if it is read back.
        self.client.begin(&update, server).await;
        let result = self.learn_from(&update, server).await;
        let recorded = result.as_ref().map_err(|why| format!("is not confirmed: {why}"));
        self.client
            .end(recorded.map(|()| Success { value: update.value(), is_read_back: false }))
            .await;
        result
    }

    /// Runs an update, and adds its output to the successes or the refusals.
    async fn learn_from(&mut self, update: &Attempt<'_>, server: NodeId) -> Result<(), String> {
        let key = update.key();
        let failed = |why: Uncounted| format!("`{key}` {}", why.text);
        let ended = update.execute(NO_CLIENT).await.map_err(failed)?;
        update.check_update(&ended).map_err(failed)?;

        let Err(instead) = self.read_back(update, server).await else {
            self.samples.update.add_success(&ended, ended.look());
            return Ok(());
        };
        let printed = ended.printed();
        self.samples.update.refusals.add(ended.look());
        self.refused.push(ended);
        Err(format!("`read` {instead} after `{key}` of {}, which {printed}", update.value()))
    }

    /// Reads the servers until one returns the update's value. An error describes what the read
    /// from `server`, which received the update, did instead.
    async fn read_back(&mut self, update: &Attempt<'_>, server: NodeId) -> Result<(), String> {
        // The server that has taken the update may refuse reads, or get it only from its leader.
        let mut readers = vec![server];
        readers.extend(self.servers.iter().filter(|other| **other != server));
        let recovery_time = self.run.workload.recovery_time.map_or(Duration::ZERO, |time| time.0);
        let lag = REPLICATION_TIME.max(recovery_time);

        let mut instead = String::new();
        for pause in [Duration::ZERO, lag] {
            sleep(pause).await;
            for &reader in &readers {
                let outcome = match self.read(reader).await {
                    Ok(result) if update.is_shown_by(&result) => return Ok(()),
                    Ok(result) => format!("shows {result}"),
                    Err(FailedRead { why, .. }) => why,
                };
                if reader == server {
                    instead = outcome;
                }
            }
        }
        Err(instead)
    }

    /// Reads from a server, and learns from that if it shows a value.
    async fn read(&mut self, server: NodeId) -> Result<Value, FailedRead> {
        let read = Attempt::read_from(self.run, server);
        let ended = read.execute(NO_CLIENT).await;
        let ended = ended.map_err(|why| FailedRead { why: why.text, ended: None })?;

        match read.check_read(&ended) {
            Ok(result) if has_value(&result) => {
                self.samples.read.add_success(&ended, ended.remarks());
                self.showing.insert(server);
                Ok(result)
            }
            Ok(result) if ended.remarks().words.is_empty() => Ok(result),
            Ok(_) => Err(FailedRead { why: ended.printed(), ended: Some(Box::new(ended)) }),
            Err(why) => Err(FailedRead { why: why.text, ended: Some(Box::new(ended)) }),
        }
    }

    /// Reads from the servers that have shown no value yet, and decides what a missing key looks
    /// like. `before` are each server's reads from before the first update.
    ///
    /// An output from before the update means "missing" only if it has stopped now that the key
    /// exists. A follower that prints `not leader` both before and after the update is refusing to
    /// read.
    async fn read_again(&mut self, before: BTreeMap<NodeId, Vec<Look>>) {
        let mut lasting = Vec::new();

        for server in self.servers.clone() {
            let mut refusal = None;
            for pause in READ_PAUSES_S {
                if self.showing.contains(&server) {
                    break;
                }
                sleep(Duration::from_secs(pause)).await;
                refusal = self.read(server).await.err().and_then(|failed| failed.ended);

                // Read again only if the output resembles those before the update, because then the
                // replica may just be lagging.
                let look = refusal.as_ref().and_then(|ended| ended.look_if_missing());
                let mut earlier = before.get(&server).into_iter().flatten();
                if !look.is_some_and(|look| earlier.any(|earlier| earlier.words == look.words)) {
                    break;
                }
            }

            if let Some(ended) = refusal {
                self.samples.read.refusals.add(ended.look());
                lasting.extend(ended.look_if_missing());
            }
        }

        for (server, looks) in before {
            if self.showing.contains(&server) {
                for look in looks {
                    self.samples.missing.add(look);
                }
            }
        }
        for look in &lasting {
            self.samples.missing.remove(look);
        }
    }
}

/// A sample of a read that has no result.
struct FailedRead {
    /// A description of the failure.
    why: String,
    /// The command's output, or `None` if it timed out.
    ended: Option<Box<Ended>>,
}

/// Returns whether the result of a read has a number.
fn has_value(result: &Value) -> bool {
    result.is_number() || result.as_array().is_some_and(|elements| !elements.is_empty())
}
