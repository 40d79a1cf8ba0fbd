//! Tests that three servers behave as one key-value store, under the default faults.

use raft_kv::{Connection, Id, Reply, Request, Settings, Write, serve};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;
use tribunal::checkers::models::{KeyValue, KeyValueOp, KeyValueRet};
use tribunal::checkers::{Verdict, linearizable};
use tribunal::prelude::{Strategy, prop_oneof};
use tribunal::service::MemberChange;
use tribunal::{Client, Failure, Machine, Trial};

#[tribunal::test(calls = 40, marks = ["log truncated", "snapshot installed"])]
async fn reads_and_writes_are_linearizable(trial: Trial) -> Verdict {
    // The first values are openraft's defaults. No case is long enough to reach those limits.
    let snapshot_every = trial.vary("snapshot_every", [5000, 10, 3]);
    let batch = trial.vary("batch", [300, 1]);

    let servers = trial.nodes("server", 3..=3);
    let members: BTreeMap<_, _> = (1..).zip(servers.iter().map(Machine::address)).collect();
    for (id, server) in (1..).zip(&servers) {
        let (members, machine) = (members.clone(), server.clone());
        server.serve(move |_| {
            let (members, has_joined) = (members.clone(), machine.has_joined());
            let folder = machine.folder();
            serve(Settings { id, members, has_joined, folder, snapshot_every, batch })
        });
    }
    servers[0].on_leave(|change| change_members(change, Request::Remove));
    servers[0].on_join(|change| change_members(change, Request::Add));

    let script = trial.script(request);
    script.clients(3, ops).await;
    trial.heal().await;

    // A last read of each key shows lost writes, and that the cluster has recovered.
    for key in ["a", "b"] {
        let mut tries = 0;
        while let Err(error) = script.call(&servers[0], KeyValueOp::Get(key.into())).await {
            tries += 1;
            if tries == 30 {
                return Verdict::violated("liveness", "no recovery", format!("{error:?}"));
            }
            sleep(Duration::from_secs(1)).await;
        }
    }
    linearizable(&KeyValue, &script.history())
}

fn ops() -> impl Strategy<Value = KeyValueOp> {
    let write = || ("[ab]", "[a-z]{2}");
    prop_oneof![
        2 => "[ab]".prop_map(KeyValueOp::Get),
        1 => write().prop_map(|(key, value)| KeyValueOp::Put(key, value)),
        // Unlike a put, an append shows when it is applied twice.
        2 => write().prop_map(|(key, value)| KeyValueOp::Append(key, value)),
    ]
}

/// Asks one server for a change. If that is not the leader, Tribunal tries the next.
async fn change_members(change: MemberChange, request: fn(Id) -> Request) -> Result<(), Failure> {
    let mut connection = Connection::open(change.server).await?;
    match connection.call(&request(change.index as Id + 1)).await? {
        Reply::Written => Ok(()),
        other => Err(Failure::Info(format!("{other:?}"))),
    }
}

/// Performs one operation. It repeats only requests that have certainly had no effect.
async fn request(client: Client, op: KeyValueOp) -> Result<KeyValueRet, Failure> {
    let request = match op {
        KeyValueOp::Get(key) => Request::Get(key),
        KeyValueOp::Put(key, value) => Request::Write(Write::Put { key, value }),
        KeyValueOp::Append(key, value) => Request::Write(Write::Append { key, value }),
    };

    let mut server = client.server;
    for _ in 0..5 {
        let connection = Connection::open(server).await;
        let mut connection = connection.map_err(|error| Failure::Fail(error.to_string()))?;
        // From here on, `?` records the outcome as unknown.
        match connection.call(&request).await? {
            Reply::Value(value) => return Ok(KeyValueRet::Value(value)),
            Reply::Written => return Ok(KeyValueRet::Done),
            Reply::Refused { leader: Some(leader) } if leader != server => server = leader,
            Reply::Refused { .. } => sleep(Duration::from_millis(150)).await,
            other => return Err(Failure::Info(format!("{other:?}"))),
        }
    }
    Err(Failure::Fail("no leader".into()))
}
