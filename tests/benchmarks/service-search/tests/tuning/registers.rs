//! The clients of both services, and the check of their history: two linearizable registers.

use crate::wire::{ask, malformed, parse_optional};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use tribunal::checkers::models::{Register, RegisterOp, RegisterRet};
use tribunal::checkers::{Keyed, Verdict, linearizable};
use tribunal::prelude::{Deserialize, Serialize, Strategy, prop_oneof};
use tribunal::{Client, Failure, Trial};

/// The answer to a write that took effect.
pub const DONE: &str = "done";
/// The answer to a call that has no effect, now or later.
pub const REFUSED: &str = "refused";

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
enum Op {
    Get(String),
    Put(String, u32),
}

fn ops() -> impl Strategy<Value = Op> {
    prop_oneof!["[ab]".prop_map(Op::Get), ("[ab]", 1..1000u32).prop_map(|(k, n)| Op::Put(k, n))]
}

async fn request(client: Client, op: Op) -> Result<RegisterRet<Option<u32>>, Failure> {
    let line = match op {
        Op::Get(key) => format!("get {key}"),
        Op::Put(key, value) => format!("put {key} {value}"),
    };
    match ask(client.server, &line).await?.as_str() {
        REFUSED => Err(Failure::Fail(REFUSED.to_owned())),
        DONE => Ok(RegisterRet::Done),
        value => Ok(RegisterRet::Value(parse_optional(value).ok_or_else(malformed)?)),
    }
}

/// Starts three nodes, and returns their addresses. `serve` gets a node's number, all addresses
/// and the node's folder.
pub fn start<F, Fut>(trial: &Trial, serve: F) -> Vec<SocketAddr>
where
    F: Fn(usize, Vec<SocketAddr>, PathBuf) -> Fut + Copy + Send + Sync + 'static,
    Fut: Future<Output = io::Result<()>> + 'static,
{
    let machines = trial.nodes("node", 3..=3);
    let cluster: Vec<_> = machines.iter().map(|machine| machine.address()).collect();
    for (id, machine) in machines.iter().enumerate() {
        let (cluster, folder) = (cluster.clone(), machine.folder());
        machine.serve(move |_| serve(id, cluster.clone(), folder.clone()));
    }
    cluster
}

/// Runs three clients, ends the faults, and judges the history.
pub async fn check(trial: &Trial) -> Verdict {
    let history = trial.clients(3, ops, request).await;
    trial.heal().await;
    let registers = history.project(
        |op| match op.clone() {
            Op::Get(key) => Some((key, RegisterOp::Read)),
            Op::Put(key, value) => Some((key, RegisterOp::Write(Some(value)))),
        },
        |_, answer| Some(answer.clone()),
    );
    linearizable(&Keyed::new(Register(None)), &registers)
}
