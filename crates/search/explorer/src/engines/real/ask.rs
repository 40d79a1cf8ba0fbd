//! Sends one operation to a running cluster, from a new client.

use super::deployable::Answered;
use super::deployment::DeploymentOf;
use super::error::Error;
use node::{Node, NodeId};
use node_runtime::tcp::{Admission, Limits, Tcp};
use node_runtime::{Client, Clock as _, Outcome, Policy, Resend, SystemClock};
use std::io;
use std::time::Duration;

/// How long to wait for the node to accept or refuse the connection. After that, the operation is
/// sent anyway.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends one operation, starting at the node `first`.
pub(crate) fn ask<N: Node>(
    deployment: &DeploymentOf<N>,
    first: NodeId,
    op: &N::Op,
    deduplicated: bool,
) -> Result<Answered, Error> {
    let servers = deployment.nodes.len() as u16;
    if first.0 >= servers {
        return Err(Error::NoNode { node: first, nodes: servers.into() });
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|source| Error::System { doing: "start a runtime", source })?;
    // A request is identified by its client and number, so derive a unique pair from the process id
    // and time.
    let number = SystemClock.wall().as_millis() as u32;
    let me = NodeId(servers + (std::process::id() % u32::from(u16::MAX - servers)) as u16);
    let resend = Policy::default().resend;
    let policy = Policy {
        resend: if deduplicated { resend } else { Resend::Never },
        deduplicated,
        ..Policy::default()
    };
    let admission = Admission { roster: None, tls: deployment.keys(me)? };
    let outcome = runtime.block_on(async {
        let identity = deployment.identity(me);
        let mut tcp = Tcp::new(identity, Limits::default(), admission, number.into());
        let address = deployment.addresses[first.index()];
        if let Some(refusal) = tcp.probe(first, address, PROBE_TIMEOUT).await {
            let source = io::Error::other(format!("{first} at {address}: {refusal}"));
            return Err(Error::System { doing: "send the operation", source });
        }
        for (node, address) in (0..).map(NodeId).zip(&deployment.addresses) {
            tcp.call(node, address.to_string());
        }
        let mut client: Client<N, _, _> =
            Client::new(me, servers, policy, tcp, SystemClock, number.into());
        Ok(client.call(number, first, op).await)
    })?;
    Ok(match outcome {
        Outcome::Ok(ret) => Answered::Ok(format!("{ret:?}")),
        Outcome::Fail(reason) => Answered::Fail(reason.to_string()),
        Outcome::Info => Answered::Unknown,
    })
}
