//! Checks that all servers print the same `digest` after the faults.
//!
//! Only *answers* are compared, and the check of recovery judges a server that gives none. A
//! pipeline such as `fetch | md5sum` exits with 0 even if `fetch` fails, so an output is not an
//! answer if:
//!
//! - the command received an error reply,
//! - it read nothing from the network, although it did for another server, or
//! - it printed more words to standard error than it did for another server.

use super::Run;
use super::ended::Ended;
use super::probes::{Pending, Prober, Retries};
use crate::config::file::Script;
use explorer::Verdict;
use explorer::output::one_line;
use node::NodeId;
use service::driver::{ADMIN_TIMEOUT, Fact, LIMIT, Probe, Response, masked};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long `digest` may take for a host that does not exist.
const LOOKUP_TIME: Duration = Duration::from_secs(5);
/// A name that no machine can have.
const MISSING_HOST: &str = "missing.invalid";

/// What the servers have printed in one probe.
#[derive(Default)]
pub(super) struct Digests {
    /// Each server's latest answer, which a later failure does not erase.
    answers: BTreeMap<NodeId, String>,
    /// A description of each server's latest failure, unless it has answered since.
    failures: BTreeMap<NodeId, String>,
}

/// Signs that a command has failed although it reported no failure. Values are ordered by the first
/// field, then the second, and only the least troubled commands count as answers.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Trouble {
    has_read_nothing: bool,
    words_on_stderr: usize,
}

impl Trouble {
    fn of(ended: &Ended) -> Self {
        Self {
            has_read_nothing: !ended.replies.has_any,
            words_on_stderr: ended.remarks().words.len(),
        }
    }
}

impl Digests {
    /// Asks the servers until they agree, or their time is up.
    pub(super) async fn gather(prober: &Prober<'_>, script: &Script, probe: &Probe) -> Self {
        let mut digests = Self::default();
        // An output is compared with those of the same round, so each round asks all servers.
        let round = async |_: &[NodeId]| Some(digests.ask(prober, script, probe).await);
        prober.repeat(probe, Retries::ONCE, round).await;
        digests
    }

    async fn ask(&mut self, prober: &Prober<'_>, script: &Script, probe: &Probe) -> Pending {
        let run = prober.run;
        let mut results = Vec::new();
        for &server in &prober.servers {
            let command = run.command_at(script, server);
            let recorded = run.driver.commands().exec_recorded(None, &command);
            let is_read = true;
            let ended = run.await_end("digest", ADMIN_TIMEOUT, is_read, recorded).await;
            results.push(ended.and_then(|ended| ended.check().map(|()| ended)));
        }

        let least = results.iter().flatten().map(Trouble::of).min();
        self.failures.clear();
        for (&server, result) in prober.servers.iter().zip(results) {
            let answer = match result {
                Ok(ended) if Some(Trouble::of(&ended)) == least => Ok(ended.output.stdout),
                Ok(ended) => Err(ended.printed()),
                Err(why) => Err(why.text),
            };
            let response = if answer.is_ok() { Response::Answered } else { Response::ANY_ERROR };
            let failure = answer.as_ref().err().map_or("", String::as_str);
            run.driver.recovery().note_attempt(probe, server, response, failure);

            match answer {
                Ok(text) => self.answers.insert(server, String::from_utf8_lossy(&text).into()),
                Err(why) => self.failures.insert(server, why),
            };
        }

        // Nothing shows which of the differing servers is behind.
        let lagging = self.answers.keys().filter(|_| !self.agree()).copied().collect();
        Pending { failing: self.failures.keys().copied().collect(), lagging }
    }

    /// Returns a violation if the answers differ, and records whether there were any to compare.
    pub(super) fn judge(&self, run: &Run<'_>, probe: &Probe) -> Verdict {
        if !probe.is_before_update {
            run.driver.evidence().add_fact(Fact::Digests { are_compared: self.answers.len() > 1 });
        }
        if self.agree() {
            return Verdict::Holds;
        }

        let message = format!(
            "`digest` still differs between the servers after {LIMIT:?}{}{}\n  If a replica may \
             lag for longer, set `recovery_time` in [workload]",
            probe.describe_time(),
            self.describe(run)
        );
        Verdict::violated("convergence", "digests differ", message)
    }

    fn agree(&self) -> bool {
        self.answers.values().is_sorted_by(|one, other| one == other)
    }

    /// Returns the index of the first line in which some answers differ.
    fn first_difference(&self) -> usize {
        let longest = self.answers.values().map(|text| text.lines().count()).max().unwrap_or(0);
        let differs = |index: &usize| {
            let lines = self.answers.values().map(|text| text.lines().nth(*index));
            !lines.is_sorted_by(|one, other| one == other)
        };
        (0..longest).find(differs).unwrap_or(0)
    }

    /// Quotes the first differing line of each answer, and describes the servers' failures.
    fn describe(&self, run: &Run<'_>) -> String {
        let index = self.first_difference();
        let place = if index > 0 { format!(" in line {}", index + 1) } else { String::new() };
        let quote = |text: &str| match text.lines().nth(index) {
            Some(line) => format!("prints `{}`{place}", one_line(&masked(line))),
            None => format!("prints nothing{place}"),
        };

        let line = |server, what: &str| format!("\n  on {}, it {what}", run.driver.name(server));
        let answers = self.answers.iter().map(|(server, text)| line(*server, &quote(text)));
        let failures = self.failures.iter().map(|(server, why)| line(*server, why));
        answers.chain(failures).collect()
    }
}

impl Run<'_> {
    /// Checks in the first run that healthy servers agree. A text with a server's own name or
    /// counter would fail every case.
    pub(super) async fn rehearse_digests(&self) -> Result<(), String> {
        let Some(script) = &self.workload.digest else { return Ok(()) };
        // After a script's faults, a difference may be the system's bug, which the cases report.
        if !self.driver.faults().is_calm() {
            return Ok(());
        }
        sleep(self.workload.recovery_time.map_or(Duration::ZERO, |time| time.0)).await;

        let probe = Probe::after_update("digest");
        let digests = Digests::gather(&Prober::new(self), script, &probe).await;
        let problem = match Vec::from_iter(digests.answers.values())[..] {
            [] | [_] => "must work on at least two servers",
            _ if !digests.agree() => "must print only what healthy servers share",
            [first, ..] if first.trim().is_empty() => "must print something",
            [first, ..] if self.digest_of_nobody(script).await.as_ref() == Some(first) => {
                "must print what $TRIBUNAL_SERVER has, and not the same for a host that is missing"
            }
            _ => return Ok(()),
        };
        Err(format!("`digest` {problem}. Even without faults:{}", digests.describe(self)))
    }

    /// Returns what `digest` prints for a host that does not exist. A pipeline whose first command
    /// is broken prints the same for every server, so the servers would always seem to agree.
    async fn digest_of_nobody(&self, script: &Script) -> Option<String> {
        let mut command = self.command_at(script, *self.driver.calls().servers().first()?);
        command.env("TRIBUNAL_SERVER", MISSING_HOST);

        let recorded = self.driver.commands().exec_recorded(None, &command);
        let output = timeout(LOOKUP_TIME, recorded).await.ok()?.output;
        Some(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}
