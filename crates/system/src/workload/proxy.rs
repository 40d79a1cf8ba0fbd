//! Delivers a client's HTTP request a second time, as a proxy or a retrying library does.
//!
//! The copy comes from the body's machine. The client's reply is held back until the copy has been
//! answered, so that both attempts lie within its operation.

use super::Run;
use super::http::{Connection, Request, find};
use super::turns::Turns;
use crate::machines::Member;
use node::{NodeId, mix};
use service::driver::{CallFault, Driver, Fact, Sent};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use world::Kind;

/// How long each step of a copy may take.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Releases a client's link when it is dropped.
struct Held<'a>(&'a Driver, u16, NodeId);

impl Drop for Held<'_> {
    fn drop(&mut self) {
        self.0.hold(self.1, self.2, false, false);
    }
}

/// Returns the mark that some case must reach, or else a mistyped path would test nothing.
fn matched(member: &Member<'_>) -> String {
    format!("a client's request matches `duplicate` of {}", member.group_name)
}

impl Run<'_> {
    /// Watches a client's requests, and repeats those that the case has chosen.
    pub(super) async fn repeat_requests<T>(&self, client: Option<u16>, turns: &Turns<'_>) -> T {
        let members = self.machines.members.iter();
        let members: Vec<_> = members.filter(|it| it.group.duplicate.is_some()).collect();
        let Some(client) = client.filter(|_| !members.is_empty()) else {
            return std::future::pending().await;
        };
        for member in &members {
            self.driver.tap(client, member.id);
            self.driver.add_fact(Fact::Required(matched(member)));
        }
        let mut connections = BTreeMap::<u64, Connection>::new();
        loop {
            let Sent { stream, to, bytes } = self.driver.sent_by(client).await;
            let is_it = |it: &&&Member<'_>| self.driver.address_of(it.id, to.port()) == to;
            let Some(member) = members.iter().find(is_it) else { continue };
            let requests = match connections.entry(stream).or_default().add(&bytes) {
                Ok(requests) => requests,
                Err(protocol) => {
                    let name = member.group_name;
                    let why = "`duplicate` can repeat only plain HTTP/1 requests";
                    self.driver
                        .refuse(format!("client {client} uses {protocol} with {name}: {why}"))
                        .await
                }
            };
            for request in requests {
                if !member.group.duplicate.iter().any(|it| request.matches(it.get_ref())) {
                    continue;
                }
                self.driver.mark(matched(member));
                if let Some((call, fault)) = turns.repeat().await {
                    let copy = self.copy_target(member, call);
                    let text = match fault.kind {
                        Kind::Retry { .. } => "retry after the reply",
                        _ => "duplicate",
                    };
                    let text =
                        format!("{text} of {} ─▶ {}", request.title(), self.driver.name(copy));
                    if self.driver.inject(&fault, client, &service::driver::one_line(&text)) {
                        turns.has_copy.set(true);
                        let (held, to) = (
                            Held(self.driver, client, member.id),
                            self.driver.address_of(copy, to.port()),
                        );
                        // The copy fails like any request if its machine is down.
                        let _outcome = self.deliver(&held, &fault, &request, to).await;
                    }
                }
            }
        }
    }

    /// Chooses the machine that gets the copy of a call's request: any of the same group.
    fn copy_target(&self, first: &Member<'_>, call: u32) -> NodeId {
        let group = self.machines.members.iter().filter(|it| it.group_name == first.group_name);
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
            driver.hold(client, node, false, true);
            let is_answered = || driver.last_reply(Some(client), began).is_some();
            let _late = timeout(TIMEOUT, crate::machines::until(is_answered)).await;
        } else {
            // The first attempt waits for the copy's connection, or it would be over by then.
            driver.hold(client, node, true, true);
        }
        let mut stream = timeout(TIMEOUT, TcpStream::connect(to)).await??;
        let answer = async {
            stream.write_all(&request.bytes).await?;
            if let Kind::DuplicateRequest { after } = fault.kind {
                sleep(after).await;
                driver.hold(client, node, false, true);
            }
            // An interim response, such as `100 Continue`, does not end the request.
            let mut reply = Vec::new();
            while find(&reply, b"\r\n\r\n").is_none() || reply.get(9) == Some(&b'1') {
                match find(&reply, b"\r\n\r\n") {
                    Some(end) => _ = reply.drain(..end + 4),
                    None if stream.read_buf(&mut reply).await? == 0 => break,
                    None => {}
                }
            }
            Ok(())
        };
        timeout(TIMEOUT, answer).await?
    }
}
