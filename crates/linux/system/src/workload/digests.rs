//! Checks that all servers print the same `digest` in the end.
//!
//! A replica may lag, so the servers are asked again until they agree, for up to a minute. Only
//! *answers* are compared. A pipeline such as `fetch | md5sum` exits with 0 even if `fetch` fails,
//! so an output is not an answer if:
//!
//! - the command received an error reply,
//! - it read nothing from the network, although it did for another server, or
//! - it printed more words to standard error than it did for another server.

use super::Run;
use super::ended::Ended;
use super::plan::LAG_TIME;
use super::uncounted::Uncounted;
use crate::config::file::Script;
use explorer::Verdict;
use explorer::output::one_line;
use node::NodeId;
use service::driver::{ADMIN_TIMEOUT, Fact, masked};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The first pause between two rounds. Each later one is twice as long.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// How long a server that gives no answer is waited for. A follower may never give one.
const ANSWER_TIME: Duration = Duration::from_secs(5);
/// A name that no machine can have.
const MISSING_HOST: &str = "missing.invalid";

/// The results of asking every server once.
struct Round {
    /// The output of each server that has answered.
    answers: Vec<ServerText>,
    /// A description of the failure for each server that has not answered.
    failures: Vec<ServerText>,
}

struct ServerText {
    server: NodeId,
    text: String,
}

/// Signs that a command has failed although it reported no failure. Values are ordered by the first
/// field, then the second, and only the least troubled commands count as answers.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Trouble {
    has_read_nothing: bool,
    words_on_stderr: usize,
}

impl Round {
    fn of(results: Vec<(NodeId, Result<Ended, Uncounted>)>) -> Self {
        let trouble = |ended: &Ended| Trouble {
            has_read_nothing: !ended.replies.has_any,
            words_on_stderr: ended.remarks().words.len(),
        };
        let least =
            results.iter().filter_map(|(_, result)| result.as_ref().ok()).map(trouble).min();

        let mut round = Self { answers: Vec::new(), failures: Vec::new() };
        for (server, result) in results {
            match result {
                Ok(ended) if Some(trouble(&ended)) == least => {
                    let text = String::from_utf8_lossy(&ended.output.stdout);
                    round.answers.push(ServerText { server, text: text.into_owned() });
                }
                Ok(ended) => round.failures.push(ServerText { server, text: ended.printed() }),
                Err(why) => round.failures.push(ServerText { server, text: why.text }),
            }
        }
        round
    }

    fn agrees(&self) -> bool {
        self.answers.windows(2).all(|pair| pair[0].text == pair[1].text)
    }

    /// Returns the index of the first line in which some answers differ.
    fn first_difference(&self) -> usize {
        let longest =
            self.answers.iter().map(|answer| answer.text.lines().count()).max().unwrap_or(0);
        let differs = |index: &usize| {
            let line = |text: &'_ str| text.lines().nth(*index).map(str::to_owned);
            self.answers.windows(2).any(|pair| line(&pair[0].text) != line(&pair[1].text))
        };
        (0..longest).find(differs).unwrap_or(0)
    }

    /// Quotes the first differing line of each answer, and describes the other servers' failures.
    fn describe(&self, run: &Run<'_>) -> String {
        let index = self.first_difference();
        let place = if index > 0 { format!(" in line {}", index + 1) } else { String::new() };
        let quote = |text: &str| match text.lines().nth(index) {
            Some(line) => format!("prints `{}`{place}", one_line(&masked(line))),
            None => format!("prints nothing{place}"),
        };

        let line = |server, what: &str| format!("\n  on {}, it {what}", run.driver.name(server));
        let answers = self.answers.iter().map(|answer| line(answer.server, &quote(&answer.text)));
        let failures = self.failures.iter().map(|failure| line(failure.server, &failure.text));
        answers.chain(failures).collect()
    }
}

impl Run<'_> {
    /// Compares the digests after the final update.
    pub(super) async fn compare_digests(&self) -> Verdict {
        let Some(script) = &self.workload.digest else { return Verdict::Holds };
        // A cluster that takes no updates need not agree. The check of recovery judges that.
        if self.lacks_final_update.get() {
            self.driver.evidence().add_fact(Fact::Digests { are_compared: false });
            return Verdict::Holds;
        }

        let round = self.await_agreement(script).await;
        self.driver.evidence().add_fact(Fact::Digests { are_compared: round.answers.len() > 1 });
        if round.agrees() {
            return Verdict::Holds;
        }

        let message = format!(
            "`digest` still differs between the servers after a minute{}\n  If a replica may lag \
             for longer, set `recovery_time` in [workload]",
            round.describe(self)
        );
        Verdict::violated("convergence", "digests differ", message)
    }

    /// Checks in the first run that healthy servers agree. A text with a server's own name or
    /// counter would fail every case.
    pub(super) async fn rehearse_digests(&self) -> Result<(), String> {
        let Some(script) = &self.workload.digest else { return Ok(()) };
        sleep(self.workload.recovery_time.map_or(Duration::ZERO, |time| time.0)).await;

        let round = self.await_agreement(script).await;
        let problem = match &round.answers[..] {
            [] | [_] => "must work on at least two servers",
            _ if !round.agrees() => "must print only what healthy servers share",
            [first, ..] if first.text.trim().is_empty() => "must print something",
            [first, ..] if self.digest_of_nobody(script).await.as_ref() == Some(&first.text) => {
                "must print what $TRIBUNAL_SERVER has, and not the same for a host that is missing"
            }
            _ => return Ok(()),
        };
        Err(format!("`digest` {problem}. Even without faults:{}", round.describe(self)))
    }

    /// Returns what `digest` prints for a host that does not exist. A pipeline whose first command
    /// is broken prints the same for every server, so the servers would always seem to agree.
    async fn digest_of_nobody(&self, script: &Script) -> Option<String> {
        let mut command = self.command_at(script, *self.driver.calls().servers().first()?);
        command.env("TRIBUNAL_SERVER", MISSING_HOST);

        let recorded = self.driver.commands().exec_recorded(None, &command);
        let output = timeout(ANSWER_TIME, recorded).await.ok()?.output;
        Some(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Asks the servers until they agree, or the time is up. Returns the last round.
    async fn await_agreement(&self, script: &Script) -> Round {
        let began = self.driver.now();
        let mut pause = FIRST_PAUSE;
        let mut has_differed = false;

        loop {
            let round = self.ask_for_digests(script).await;
            has_differed |= !round.agrees();

            // Once the servers have disagreed, wait longer. Otherwise the differing server could
            // drop out of the comparison by failing briefly, and the rest would agree.
            let limit = if has_differed { LAG_TIME } else { ANSWER_TIME };
            if (round.agrees() && round.failures.is_empty()) || self.driver.now() >= began + limit {
                return round;
            }
            sleep(pause).await;
            pause *= 2;
        }
    }

    async fn ask_for_digests(&self, script: &Script) -> Round {
        let mut results = Vec::new();
        for server in self.driver.calls().servers().into_iter().filter(|node| !self.is_lost(*node))
        {
            let command = self.command_at(script, server);
            let recorded = self.driver.commands().exec_recorded(None, &command);
            let is_read = true;
            let ended = self.await_end("digest", ADMIN_TIMEOUT, is_read, recorded).await;
            results.push((server, ended.and_then(|ended| ended.check().map(|()| ended))));
        }
        Round::of(results)
    }
}
