//! A service must recover from a test's scripted faults, although its controls have them too.

use super::green::reports;
use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tribunal::prelude::{Deserialize, Just, Serialize, Verdict, prop_oneof};
use tribunal::{Client, Failure, Machine, Trial};

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
enum Op {
    Get,
    Put,
}

/// How a server treats puts. It always serves gets.
#[derive(Clone, Copy, PartialEq)]
enum Puts {
    Served,
    /// It refuses them as a follower does.
    Refused,
    /// It refuses them if it finds the lock file of an earlier process.
    RefusedAfterRestart,
    /// It never answers them if it finds that file.
    IgnoredAfterRestart,
}

async fn serve(address: SocketAddr, lock: PathBuf, puts: Puts) -> io::Result<()> {
    let is_locked = File::create_new(lock).is_err();
    let listener = TcpListener::bind(address).await?;
    tribunal::mark(if is_locked { "restarted" } else { "started" });

    loop {
        let (mut stream, _) = listener.accept().await?;
        let refuses = puts == Puts::Refused || is_locked && puts == Puts::RefusedAfterRestart;
        tokio::spawn(async move {
            let is_put = stream.read_u8().await? == Op::Put as u8;
            if is_put && is_locked && puts == Puts::IgnoredAfterRestart {
                return stream.read_u8().await.map(drop);
            }
            stream.write_u8(u8::from(is_put && refuses)).await
        });
    }
}

async fn ask(client: Client, op: Op) -> Result<(), Failure> {
    let mut stream = TcpStream::connect(client.server).await?;
    stream.write_u8(op as u8).await?;
    if stream.read_u8().await? == 0 { Ok(()) } else { Err(Failure::Fail("read-only".into())) }
}

/// Starts a server for each entry of `puts`, and runs the clients. Returns the first server.
async fn run_clients(trial: &Trial, puts: &[Puts]) -> Machine {
    let count = puts.len() as u16;
    let mut servers = trial.nodes("server", count..=count);
    for (server, &puts) in servers.iter().zip(puts) {
        let lock = server.folder().join("lock");
        server.serve(move |address| serve(address, lock.clone(), puts));
    }
    trial.clients(1, || prop_oneof![Just(Op::Get), Just(Op::Put)], ask).await;
    servers.remove(0)
}

async fn restart(trial: Trial, puts: &[Puts]) -> Verdict {
    run_clients(&trial, puts).await.restart();
    trial.heal().await;
    Verdict::Holds
}

reports!(a_refusal_after_a_scripted_restart_is_found, {seeds: 8, faults: "none"}, {},
    |trial| restart(trial, &[Puts::RefusedAfterRestart]),
    ["VIOLATED   no recovery: Put has worked before", "read-only"]);

reports!(a_hang_after_a_scripted_restart_is_found, {seeds: 8, faults: "none"}, {},
    |trial| restart(trial, &[Puts::IgnoredAfterRestart]),
    ["VIOLATED   no recovery"]);

reports!(a_server_that_survives_a_scripted_restart_holds, {seeds: 8, faults: "none"}, {},
    |trial| restart(trial, &[Puts::Served]),
    ["HOLDS"]);

reports!(a_follower_is_excused_with_and_without_the_script, {seeds: 8, faults: "none"}, {},
    |trial| restart(trial, &[Puts::Served, Puts::Refused]),
    ["HOLDS"]);

reports!(a_function_may_wait_for_the_effect_of_its_fault, {seeds: 8, faults: "none"}, {},
    async |trial: Trial| {
        let server = run_clients(&trial, &[Puts::Served, Puts::Refused]).await;
        let restarted = server.wait_for_mark("restarted");
        server.restart();
        restarted.await;
        Verdict::Holds
    },
    ["HOLDS"]);

reports!(a_function_may_assert_the_effect_of_its_fault, {seeds: 8, faults: "none"}, {},
    async |trial: Trial| {
        let server = run_clients(&trial, &[Puts::Served, Puts::Refused]).await;
        server.crash();
        assert!(TcpStream::connect(server.address()).await.is_err());
        trial.heal().await;
        Verdict::Holds
    },
    ["HOLDS"]);

reports!(a_server_that_is_left_down_need_not_recover, {seeds: 8, faults: "none"}, {},
    async |trial: Trial| {
        run_clients(&trial, &[Puts::RefusedAfterRestart, Puts::Served]).await.crash();
        Verdict::Holds
    },
    ["HOLDS"]);
