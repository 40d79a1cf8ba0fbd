//! Observes whether a command only makes requests and prints their replies, and later sends those
//! requests in its place. [`crate::shortcuts`] decides which commands get that.

use super::command::{reply_of, unanswered};
use super::{Requester, send};
use service::driver::{Recorded, Transcript};
use service::requests::{Conduct, Outcome, Part, PlainExchange, RawRequest, Reply};
use service::wire::http::{self, Frame};
use std::hash::Hash as _;
use std::process::{ExitStatus, Output};
use std::time::Duration;
use tokio::time::timeout;
use world::Digest;

/// The longest time of a command with a shortcut, and of that shortcut. A slower command may sleep,
/// and a slower reply may exceed a timeout of the real command, which is rarely below 100 ms.
const MAX_TIME: Duration = Duration::from_millis(90);
/// The most bytes of a shortcut's requests, which travel with each case.
const MAX_BYTES: usize = 16 << 10;

impl Requester<'_> {
    /// Returns the conduct of a command that has taken this much time.
    pub(super) fn conduct(self, part: Part, recorded: &Recorded, time: Duration) -> Conduct {
        let Recorded { output, connections, has_side_effect } = recorded;
        if *has_side_effect {
            return Conduct::SideEffect;
        }

        let size: usize = connections.iter().map(|connection| connection.sent.len()).sum();
        if !output.status.success() || time > MAX_TIME || size > MAX_BYTES {
            return Conduct::Other;
        }

        // Several writes may overlap, or depend on each other's headers.
        let most = if part.is_state() { usize::MAX } else { 1 };
        match self.plain_requests(connections, &output.stdout) {
            Some(requests) if (1..=most).contains(&requests.len()) => Conduct::Plain(requests),
            _ => Conduct::Other,
        }
    }

    /// Returns the requests on these connections, if they have nothing else, and exactly the bodies
    /// of their replies were `printed`.
    fn plain_requests(
        self,
        connections: &[Transcript],
        mut printed: &[u8],
    ) -> Option<Vec<PlainExchange>> {
        let mut requests = Vec::new();
        for Transcript { to, sent, read, .. } in connections {
            let to = self.destination((*to)?)?;
            let mut rest = &sent[..];
            for response in http::responses(sent, read) {
                let response = response?;
                printed = printed.strip_prefix(response.body())?;

                let bytes = rest.split_off(..Frame::request(rest)?.len)?.to_vec();
                let request = RawRequest { machine: to.machine.clone(), port: to.port, bytes };
                requests.push(PlainExchange { request, headers_hash: hash_headers(&response) });
            }
            if !rest.is_empty() {
                return None;
            }
        }
        printed.is_empty().then_some(requests)
    }

    /// Sends a command's requests, and returns the reply that the command would have had.
    pub(super) async fn take_shortcut(
        self,
        exchanges: Vec<PlainExchange>,
        client: Option<u16>,
    ) -> Reply {
        let mut has_other_headers = false;
        let send_all = async {
            let mut stdout = Vec::new();
            let mut responses = Vec::new();
            for PlainExchange { request, headers_hash } in exchanges {
                let response = send::send_raw(self.run.driver, request, client).await?;
                has_other_headers |= hash_headers(&response) != headers_hash;
                stdout.extend(response.body());
                responses.push(Some(response));
            }

            let output = Output { status: ExitStatus::default(), stdout, stderr: Vec::new() };
            Ok::<_, String>(Reply { may_be_cut: false, ..reply_of(&output, responses) })
        };

        let reply = timeout(MAX_TIME, send_all).await.map(|sent| sent.unwrap_or_else(unanswered));
        match reply {
            // After an unknown outcome, the real command makes the next attempt.
            Ok(reply) if !has_other_headers || reply.outcome == Outcome::Unknown => reply,
            // The engine then repeats the case with the real commands.
            _ => self.run.driver.refuse("a shortcut has got an unusual response".to_owned()).await,
        }
    }
}

/// Hashes a response's headers, except for the two that differ on every server.
fn hash_headers(response: &Frame) -> u64 {
    let mut digest = Digest::default();
    for (name, value) in response.headers() {
        if !name.eq_ignore_ascii_case("date") && !name.eq_ignore_ascii_case("content-length") {
            (name, value).hash(&mut digest);
        }
    }
    digest.value()
}
