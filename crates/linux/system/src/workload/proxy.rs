//! Delivers a client's HTTP request a second time, as a proxy or a retrying library does.
//!
//! A machine's `duplicate` selects the requests that may be repeated, and a fault on a call chooses
//! one of them. The harness *taps* the client's link to see its requests, and sends the *copy* from
//! its own machine. The client's reply is held back until the copy has been answered, so that both
//! attempts lie within its operation.

use super::Run;
use super::turns::{Repeat, Turns};
use crate::config::file::Duplicate;
use crate::machines::{Member, until};
use explorer::output::one_line;
use futures_util::FutureExt as _;
use node::{NodeId, mix};
use service::driver::{CallFault, Driver, Fact, Sent};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use toml::Spanned;
use wire::http::{Connection, Request, skip_to_final_head};
use world::Kind;

/// The time limit for connecting, and for the copy's response. The latter is extended if the first
/// attempt was slow.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long a retry waits for the reply to the first attempt.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);

/// The link between a client and a machine. Dropping this releases the packets that it holds.
struct Link<'a> {
    driver: &'a Driver,
    client: u16,
    machine: NodeId,
}

/// The packets that a link holds back.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Held {
    Nothing,
    Replies,
    Everything,
}

impl Link<'_> {
    fn hold(&self, held: Held) {
        let requests = held == Held::Everything;
        let replies = held != Held::Nothing;
        self.driver.network().hold(self.client, self.machine, requests, replies);
    }
}

impl Drop for Link<'_> {
    fn drop(&mut self) {
        self.hold(Held::Nothing);
    }
}

/// Returns a *mark*, a coverage point, for each entry of a machine's `duplicate` that `request`
/// matches. With `None`, returns the marks of all entries. Some case must reach each mark, or a
/// mistyped path would test nothing.
fn marks(member: &Member<'_>, request: Option<&Request>) -> Vec<String> {
    let Some(Duplicate { paths, header }) =
        member.group.table.duplicate.as_ref().map(Spanned::get_ref)
    else {
        return Vec::new();
    };
    let paths = paths
        .iter()
        .filter(|path| request.is_none_or(|request| request.frame.path().starts_with(*path)));
    let header = header
        .iter()
        .filter(|name| request.is_none_or(|request| request.frame.header(name).is_some()));
    let mark = |entry| format!("{entry} in `duplicate` of {}", member.group_name);
    paths.chain(header).map(mark).collect()
}

impl Run<'_> {
    /// Watches a client's requests, and repeats those that the case has chosen.
    pub(super) async fn repeat_requests<T>(&self, client: Option<u16>, turns: &Turns<'_>) -> T {
        let members = self.machines.members.iter();
        let members: Vec<_> =
            members.filter(|member| member.group.table.duplicate.is_some()).collect();
        let client = match client {
            Some(client) if !members.is_empty() => client,
            _ => return std::future::pending().await,
        };

        for member in &members {
            self.driver.network().tap(client, member.id);
            for mark in marks(member, None) {
                self.driver.evidence().add_fact(Fact::Duplicated(mark));
            }
        }

        let mut connections = BTreeMap::<u64, Connection>::new();
        // Requests queue up while a copy is delivered. They may belong to operations that have
        // ended, so none is repeated until that queue is empty.
        let mut is_behind = false;
        loop {
            let queued = self.driver.network().sent_by(client).now_or_never();
            is_behind &= queued.is_some();
            let Sent { stream, to, bytes } = match queued {
                Some(sent) => sent,
                None => self.driver.network().sent_by(client).await,
            };

            let is_target = |member: &&&Member<'_>| {
                self.driver.network().address_of(member.id, to.port()) == to
            };
            let Some(member) = members.iter().find(is_target) else { continue };
            let requests = match connections.entry(stream).or_default().add(&bytes) {
                Ok(requests) => requests,
                Err(protocol) => {
                    let name = member.group_name;
                    let why = "`duplicate` can repeat only plain HTTP/1 requests, so use those or \
                         remove it";
                    self.driver
                        .refuse(format!("client {client} uses {protocol} with {name}: {why}"))
                        .await
                }
            };

            for request in requests {
                if !self.note_if_selected(member, &request) {
                    continue;
                }
                if let Some(repeat) = turns.repeat().await
                    && !is_behind
                    && let Some(target) = self.inject_repeat(client, member, &request, &repeat)
                {
                    turns.has_copy.set(true);
                    let link = Link { driver: self.driver, client, machine: member.id };
                    let address = self.driver.network().address_of(target, to.port());
                    // The copy fails like any request if its machine is down.
                    let _outcome = deliver(&link, &repeat.fault, &request, address).await;
                    is_behind = true;
                }
            }
        }
    }

    /// Returns whether a machine's `duplicate` selects a request, and records that if it does.
    fn note_if_selected(&self, member: &Member<'_>, request: &Request) -> bool {
        let marks = marks(member, Some(request));
        if marks.is_empty() {
            return false;
        }

        for mark in marks {
            self.driver.trace().mark(mark);
        }
        self.driver.requests().note_repeatable();
        true
    }

    /// Adds the fault to the trace, and returns the machine that gets the copy. Returns `None` if
    /// all faults have ended.
    fn inject_repeat(
        &self,
        client: u16,
        member: &Member<'_>,
        request: &Request,
        Repeat { call, fault }: &Repeat,
    ) -> Option<NodeId> {
        let target = self.copy_target(member, *call);
        let name = match fault.kind {
            Kind::Retry { .. } => "retry after the reply",
            _ => "duplicate",
        };
        let text = format!("{name} of {} ─▶ {}", request.frame.title(), self.driver.name(target));
        self.driver.faults().inject(fault, client, &one_line(&text)).then_some(target)
    }

    /// Chooses the machine that gets the copy of a call's request: any of the same group.
    fn copy_target(&self, first: &Member<'_>, call: u32) -> NodeId {
        let group =
            self.machines.members.iter().filter(|member| member.group_name == first.group_name);
        let group: Vec<NodeId> = group.map(|member| member.id).collect();
        group[mix(self.driver.seed().unwrap_or(0), call.into()) as usize % group.len()]
    }
}

/// Sends the copy of a request to an address, and waits for its response. The fault decides how the
/// copy and the first attempt overlap.
async fn deliver(
    link: &Link<'_>,
    fault: &CallFault,
    request: &Request,
    to: SocketAddr,
) -> io::Result<()> {
    let Link { driver, client, .. } = *link;
    let began = driver.now();
    if let Kind::Retry { .. } = fault.kind {
        // A retry follows the reply to the first attempt, as if that had been lost.
        link.hold(Held::Replies);
        timeout(REPLY_TIMEOUT, until(|| driver.network().has_sent_to(client, began))).await?;
    } else if let (Kind::DuplicateRequest { after }, true) =
        (&fault.kind, driver.requests().is_swept())
    {
        // The systematic search delays a step of the first attempt, so that the copy overtakes it.
        link.hold(Held::Replies);
        sleep(*after).await;
    } else {
        // Hold the first attempt until the copy has connected, or it would finish before the race.
        link.hold(Held::Everything);
    }

    let limit = TIMEOUT.max(2 * (driver.now() - began));
    let mut stream = timeout(TIMEOUT, TcpStream::connect(to)).await??;
    let answer = async {
        stream.write_all(&request.bytes).await?;
        if let Kind::DuplicateRequest { after } = fault.kind
            && !driver.requests().is_swept()
        {
            // The copy is on its way, so the first attempt may now race with it.
            sleep(after).await;
            link.hold(Held::Replies);
        }

        // An interim response, such as `100 Continue`, does not end the request.
        let mut reply = Vec::new();
        while !skip_to_final_head(&mut reply) && stream.read_buf(&mut reply).await? > 0 {}
        Ok(())
    };
    timeout(limit, answer).await?
}
