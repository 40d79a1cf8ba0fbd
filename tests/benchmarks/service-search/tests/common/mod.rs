//! The machines and the clients of the library's services, and the check of their history.

use service_search::partition::{self, BROKERS, Cluster, broker, controller};
use service_search::protocol::{Request, Response, Update};
use service_search::wire::ask;
use service_search::{documents, segments};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::sleep;
use tribunal::checkers::models::{KeyValue, KeyValueOp, KeyValueRet};
use tribunal::checkers::{Verdict, linearizable};
use tribunal::prelude::{Strategy, prop_oneof};
use tribunal::{Client, Failure, Trial};

/// The faults of a machine that keeps its state in memory, and so must not crash.
const NO_CRASHES: &str = "cut,partition,slow_link,pause,reset,rate";
/// How many servers a client asks before it gives up.
const HOPS: usize = 6;
const BACKOFF: Duration = Duration::from_millis(50);

fn ops() -> impl Strategy<Value = KeyValueOp> {
    let entry = || ("[ab]", "[a-z]{3}");
    prop_oneof![
        4 => "[ab]".prop_map(KeyValueOp::Get),
        3 => entry().prop_map(|(key, text)| KeyValueOp::Append(key, text)),
        1 => entry().prop_map(|(key, text)| KeyValueOp::Put(key, text)),
        1 => "[ab]".prop_map(|key| KeyValueOp::Put(key, String::new())),
    ]
}

async fn exchange(server: SocketAddr, request: &Request) -> io::Result<Response> {
    let response = ask(server, &serde_json::to_string(request)?).await?;
    Ok(serde_json::from_str(&response)?)
}

async fn call(client: Client, op: KeyValueOp) -> Result<KeyValueRet, Failure> {
    let request = match op {
        KeyValueOp::Get(key) => Request::Get(key),
        KeyValueOp::Put(key, text) => Request::Update(key, Update::Put(text)),
        KeyValueOp::Append(key, text) => Request::Update(key, Update::Append(text)),
    };
    let mut server = client.server;
    for hop in 0..HOPS {
        match exchange(server, &request).await? {
            Response::Value(value) => return Ok(KeyValueRet::Value(value)),
            Response::Done => return Ok(KeyValueRet::Done),
            Response::Redirect(other) => server = other,
        }
        if hop > 0 {
            sleep(BACKOFF).await;
        }
    }
    Err(Failure::Fail("no server took the request".to_owned()))
}

async fn check(trial: Trial) -> Verdict {
    linearizable(&KeyValue, &trial.clients(3, ops, call).await)
}

pub async fn check_partition(trial: Trial, bug: partition::Bug) -> Verdict {
    let brokers = trial.nodes("broker", BROKERS as _..=BROKERS as _);
    let machine = trial.node("controller");
    let addresses = brokers.iter().map(|machine| machine.address()).collect();
    let cluster = Cluster { brokers: addresses, controller: machine.address() };
    for (id, machine) in brokers.iter().enumerate() {
        let cluster = cluster.clone();
        let folder = machine.folder();
        machine.serve(move |_| broker::serve(id, cluster.clone(), folder.clone(), bug));
    }
    machine.limit_faults(NO_CRASHES);
    machine.serve(move |_| controller::serve(cluster.clone()));
    check(trial).await
}

pub async fn check_segments(trial: Trial, bug: segments::Bug) -> Verdict {
    let machine = trial.node("store");
    let folder = machine.folder();
    machine.serve(move |address| segments::serve(address, folder.clone(), bug));
    check(trial).await
}

pub async fn check_documents(trial: Trial, bug: documents::Bug) -> Verdict {
    let machine = trial.node("server");
    machine.limit_faults(NO_CRASHES);
    machine.serve(move |address| documents::serve(address, bug));
    check(trial).await
}
