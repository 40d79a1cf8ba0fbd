//! Delivers a client's HTTP request a second time, as a proxy or a retrying library does.
//!
//! The copy comes from the body's machine. The client's reply is held back until the copy has been
//! answered, so that both attempts lie within its operation.

use super::Run;
use super::turns::Turns;
use crate::config::file::Duplicate;
use crate::machines::{Member, until};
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

/// How long each step of a copy may take, unless the first attempt was slow too.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long a retry waits for the reply to the first attempt.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);

/// Releases a client's link when it is dropped.
struct Held<'a>(&'a Driver, u16, NodeId);

impl Drop for Held<'_> {
    fn drop(&mut self) {
        self.0.network().hold(self.1, self.2, false, false);
    }
}

/// Returns the marks of a machine's `duplicate` that a request reaches, or all of them. Some case
/// must reach each, or else a mistyped path would test nothing.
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
        let Some(client) = client.filter(|_| !members.is_empty()) else {
            return std::future::pending().await;
        };
        for member in &members {
            self.driver.network().tap(client, member.id);
            marks(member, None)
                .into_iter()
                .for_each(|selector| self.driver.evidence().add_fact(Fact::Duplicated(selector)));
        }
        let mut connections = BTreeMap::<u64, Connection>::new();
        // Requests that were sent during a copy may belong to operations that have ended.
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
                let marks = marks(member, Some(&request));
                if marks.is_empty() {
                    continue;
                }
                marks.into_iter().for_each(|mark| self.driver.story().mark(mark));
                self.driver.requests().note_repeatable();
                if let Some((call, fault)) = turns.repeat().await.filter(|_| !is_behind) {
                    let copy = self.copy_target(member, call);
                    let text = match fault.kind {
                        Kind::Retry { .. } => "retry after the reply",
                        _ => "duplicate",
                    };
                    let text = format!(
                        "{text} of {} ─▶ {}",
                        request.frame.title(),
                        self.driver.name(copy)
                    );
                    if self.driver.faults().inject(
                        &fault,
                        client,
                        &explorer::output::one_line(&text),
                    ) {
                        turns.has_copy.set(true);
                        let (held, to) = (
                            Held(self.driver, client, member.id),
                            self.driver.network().address_of(copy, to.port()),
                        );
                        // The copy fails like any request if its machine is down.
                        let _outcome = self.deliver(&held, &fault, &request, to).await;
                        is_behind = true;
                    }
                }
            }
        }
    }

    /// Chooses the machine that gets the copy of a call's request: any of the same group.
    fn copy_target(&self, first: &Member<'_>, call: u32) -> NodeId {
        let group =
            self.machines.members.iter().filter(|member| member.group_name == first.group_name);
        let group: Vec<NodeId> = group.map(|member| member.id).collect();
        group[mix(self.driver.seed().unwrap_or(0), call.into()) as usize % group.len()]
    }

    async fn deliver(
        &self,
        &Held(driver, client, node): &Held<'_>,
        fault: &CallFault,
        request: &Request,
        to: SocketAddr,
    ) -> io::Result<()> {
        let began = driver.now();
        if let Kind::Retry { .. } = fault.kind {
            driver.network().hold(client, node, false, true);
            timeout(REPLY_TIMEOUT, until(|| driver.network().has_sent_to(client, began))).await?;
        } else if let (Kind::DuplicateRequest { after }, true) =
            (&fault.kind, driver.requests().is_swept())
        {
            // The sweep holds a step of the first attempt, which the copy is to overtake.
            driver.network().hold(client, node, false, true);
            sleep(*after).await;
        } else {
            // The first attempt waits for the copy's connection, or it would be over by then.
            driver.network().hold(client, node, true, true);
        }
        let limit = TIMEOUT.max(2 * (driver.now() - began));
        let mut stream = timeout(TIMEOUT, TcpStream::connect(to)).await??;
        let answer = async {
            stream.write_all(&request.bytes).await?;
            if let Kind::DuplicateRequest { after } = fault.kind
                && !driver.requests().is_swept()
            {
                sleep(after).await;
                driver.network().hold(client, node, false, true);
            }
            // An interim response, such as `100 Continue`, does not end the request.
            let mut reply = Vec::new();
            while !skip_to_final_head(&mut reply) && stream.read_buf(&mut reply).await? > 0 {}
            Ok(())
        };
        timeout(limit, answer).await?
    }
}
