//! Runs the script of a journey, and records its HTTP requests.
//!
//! Only the first run, which has no faults, records. The script runs on a client's machine, whose
//! links are *tapped*: the harness sees all that is sent on them. So any HTTP client works without
//! a proxy, and requests are ordered across connections. If the recording cannot be used as a test,
//! the run ends with an unknown verdict and a remedy.

use super::Requester;
use crate::requests::journey::message::{Destination, MAX_BYTES, Request, Response};
use crate::requests::journey::{Exchange, Journey, credentials};
use crate::workload::Run;
use explorer::output::{describe_output, one_line};
use service::driver::{Recorded, Sent, Transcript, masked};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::process::Output;
use std::time::Duration;
use tokio::time::sleep;
use wire::http::{Connection, Frame};

/// The most requests of a script. This also ends one that polls forever.
const MAX_REQUESTS: usize = 1000;
/// The client on whose machine the script runs.
const CLIENT: u16 = 0;
/// How much earlier the script times out than the whole first run, so that the user gets the
/// script's more specific message.
const TIMEOUT_LEAD: Duration = Duration::from_millis(2);

/// What the script has sent so far.
#[derive(Default)]
struct Recorder {
    connections: BTreeMap<u64, Connection>,
    /// The destination of each connection that has carried no HTTP request so far.
    foreign: BTreeMap<u64, Destination>,
    requests: Vec<SentRequest>,
    byte_count: usize,
}

struct SentRequest {
    stream: u64,
    at: Duration,
    request: Request,
}

impl Requester<'_> {
    /// Records the script, and makes its writes the test's requests.
    pub(super) async fn record(self, script: &str) {
        if let Err(why) = self.try_to_record(script).await {
            self.run.driver.refuse(why).await
        }
    }

    async fn try_to_record(self, script: &str) -> Result<(), String> {
        let mut recorder = Recorder::default();
        let Recorded { output, mut connections } = self.run_tapped(script, &mut recorder).await?;
        recorder.count_bytes(connections.iter().map(|connection| connection.read.len()).sum())?;

        // `curl -f` does not read the body of an error, which says why the script has failed.
        let mut replies = self.take_replies();
        if !output.status.success() {
            for connection in &mut connections {
                connection.read = replies.remove(&connection.stream).unwrap_or_default();
            }
        }

        let mut omissions = BTreeSet::new();
        let exchanges = recorder.finish(&connections, &mut omissions)?;
        self.hide(&credentials::of_exchanges(&exchanges));

        if !output.status.success() {
            return Err(self.describe_failure(output, &exchanges));
        }
        if exchanges.is_empty() {
            return Err(format!(
                "the journey sends no HTTP request to a machine. Many API tests call their \
                 application in the same process. Write a short script that connects to {}",
                self.advice_on_hosts()
            ));
        }
        Journey::new(exchanges, omissions)?.keep(self.requests, self.run.workload)
    }

    /// Runs the script to its end, and feeds the bytes that it sends to `recorder`.
    async fn run_tapped(self, script: &str, recorder: &mut Recorder) -> Result<Recorded, String> {
        let Run { driver, machines, system, .. } = self.run;
        let network = driver.network();
        for member in &machines.members {
            network.tap(CLIENT, member.id);
        }

        let began = driver.now();
        let listen = async {
            loop {
                let sent = network.sent_by(CLIENT).await;
                let Some(to) = self.destination(sent.to) else { continue };
                // Even streams flow toward the end that connected. Here the script is answering a
                // connection that a machine opened, such as a webhook.
                if sent.stream % 2 == 0 {
                    continue;
                }
                match recorder.add(&sent, to, driver.now() - began) {
                    Ok(credentials) => self.hide(&credentials),
                    Err(why) => return why,
                }
            }
        };

        let limit = system.file.finish_timeout();
        let command = self.run.command(Some(script));
        tokio::select! {
            biased;
            why = listen => Err(why),
            recorded = driver.commands().exec_recorded(Some(CLIENT), &command) => Ok(recorded),
            () = sleep(limit.saturating_sub(TIMEOUT_LEAD)) => Err(format!(
                "the journey is still running after {limit:?} of simulated time. It must exit: \
                 check what it waits for, or raise `finish_timeout`"
            )),
        }
    }

    /// Returns all that the machines have sent to the script, by the stream of its requests.
    fn take_replies(self) -> BTreeMap<u64, Vec<u8>> {
        let mut replies = BTreeMap::<_, Vec<u8>>::new();
        for member in &self.run.machines.members {
            while let Some(sent) = self.run.driver.network().take_reply(member.id) {
                replies.entry(sent.stream).or_default().extend(sent.bytes);
            }
        }
        replies
    }

    /// Returns the machine that has an address.
    fn destination(self, address: SocketAddr) -> Option<Destination> {
        let Run { driver, machines, .. } = self.run;
        let port = address.port();
        let mut nodes = machines.members.iter().map(|member| member.id);
        let node = nodes.find(|node| driver.network().address_of(*node, port) == address)?;
        Some(Destination { machine: driver.name(node), port })
    }

    fn describe_failure(self, mut output: Output, exchanges: &[Exchange]) -> String {
        // Mask before shortening, which could cut a credential in two.
        for stream in [&mut output.stdout, &mut output.stderr] {
            *stream = masked(&String::from_utf8_lossy(stream)).into_bytes();
        }
        let mut text = format!("the journey fails with {}", describe_output(&output));

        // Show the first and the last refusal. The script may have expected the first, in which
        // case the last is the likelier cause of its failure.
        let mut refused = exchanges.iter().filter(|exchange| exchange.response.status >= 400);
        for (label, exchange) in [("refused", refused.next()), ("last", refused.next_back())] {
            let Some(Exchange { request, response, .. }) = exchange else { continue };
            let Request { method, to, .. } = request;
            let body = Vec::from_iter(response.text.split_whitespace()).join(" ");
            let line = format!(
                "{method} {} to {}: {} {body}",
                request.path(),
                to.machine,
                response.status
            );
            text += &checkers::field!(label, "{}", one_line(&masked(&line))).below();
        }

        let advice = self.run.driver.network().unreachable_listener().unwrap_or_else(|| {
            let start = "it must pass on a new system";
            match exchanges {
                [] => format!("{start}, and connect to {}", self.advice_on_hosts()),
                _ => format!("{start}, so create the data and the users that it needs in `setup`"),
            }
        });
        text + &checkers::field!("hint", "{advice}").below()
    }

    fn advice_on_hosts(self) -> String {
        let members = self.run.machines.members.iter().filter(|member| !member.group.is_job());
        let names = Vec::from_iter(members.map(|member| self.run.driver.name(member.id)));
        format!("the machines by their names ({}), not to localhost", names.join(", "))
    }
}

impl Recorder {
    /// Adds bytes that the script has sent. Returns the credentials in the requests that they end.
    fn add(&mut self, sent: &Sent, to: Destination, at: Duration) -> Result<Vec<String>, String> {
        self.count_bytes(sent.bytes.len())?;
        if !self.connections.contains_key(&sent.stream) {
            self.foreign.insert(sent.stream, to.clone());
        }

        let connection = self.connections.entry(sent.stream).or_default();
        let mut found = Vec::new();
        for complete in connection.add(&sent.bytes).map_err(|name| unreadable(name, &to))? {
            let request = Request::new(&complete.frame, to.clone());
            found.extend(credentials::of_request(&request));
            self.foreign.remove(&sent.stream);
            self.requests.push(SentRequest { stream: sent.stream, at, request });
        }

        if self.requests.len() > MAX_REQUESTS {
            return Err(format!(
                "the journey makes more than {MAX_REQUESTS} requests. Select fewer tests, or check \
                 that its polling ends"
            ));
        }
        Ok(found)
    }

    fn count_bytes(&mut self, count: usize) -> Result<(), String> {
        self.byte_count += count;
        if self.byte_count > MAX_BYTES {
            return Err(format!(
                "the journey's requests and replies have more than {} MiB. Use smaller files, or \
                 upload them in `setup`",
                MAX_BYTES >> 20
            ));
        }
        Ok(())
    }

    /// Pairs each request with its response, and notes the traffic that cannot be replayed.
    fn finish(
        self,
        connections: &[Transcript],
        omissions: &mut BTreeSet<String>,
    ) -> Result<Vec<Exchange>, String> {
        for Destination { machine, port } in self.foreign.values() {
            omissions.insert(format!("its connection to {machine}:{port}, which is not HTTP"));
        }

        let by_stream = connections.iter().map(|connection| (connection.stream, &*connection.read));
        let mut unread: BTreeMap<u64, &[u8]> = by_stream.collect();
        let mut exchanges = Vec::new();
        for SentRequest { stream, at, request } in self.requests {
            let rest = unread.entry(stream).or_default();
            let title = format!("{} to {}", request.method, request.to.machine);

            // A client that wants only the status need not read the body. Parsing the response as
            // that of a HEAD request accepts it without one.
            let frame = Frame::response(rest, &title).or_else(|| Frame::response(rest, "HEAD "));
            let Some(frame) = frame else {
                omissions.insert(format!("a {title} whose reply it has not read"));
                continue;
            };
            *rest = &rest[frame.len..];

            let response = Response::new(&frame);
            let upgrade =
                if response.status == 101 { response.headers.get("upgrade") } else { None };
            if upgrade == Some("h2c") {
                return Err(unreadable("HTTP/2", &request.to));
            } else if upgrade.is_some() || response.headers.has_type("text/event-stream") {
                omissions.insert(format!("a {title} that opens a stream of events"));
            } else {
                exchanges.push(Exchange { at, request, response });
            }
        }
        Ok(exchanges)
    }
}

fn unreadable(protocol: &str, Destination { machine, port }: &Destination) -> String {
    format!(
        "the journey uses {protocol} with {machine}:{port}, and only plain HTTP/1 can be recorded. \
         Use an http:// URL and HTTP/1.1, behind any proxy, or list commands in [requests]"
    )
}
