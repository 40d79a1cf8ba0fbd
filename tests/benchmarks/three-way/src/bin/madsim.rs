//! The service on madsim. Build it with `--cfg madsim`.

#[path = "../plan.rs"]
mod plan;
#[path = "../service.rs"]
mod service;

use madsim_tokio as tokio;
use service::{PORT, serve};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep_until};

fn address(machine: u8) -> SocketAddr {
    ([10, 0, 0, 1 + machine], PORT).into()
}

fn run(seed: u64, case: plan::Case) {
    let mut config = madsim::Config::default();
    config.net.send_latency = case.latency..case.latency + Duration::from_micros(1);
    let runtime = madsim::runtime::Runtime::with_seed_and_config(seed, config);
    let machine = |id| runtime.create_node().ip(address(id).ip());
    let nodes = [0, 1, 2].map(|node| {
        let followers = move || if node == 0 { vec![address(1), address(2)] } else { vec![] };
        machine(node).init(move || async move { serve(followers()).await.unwrap() }).build().id()
    });
    let start = |(id, starts)| machine(id).build().spawn(plan::client(address(0), starts));
    let clients = Vec::from_iter((3..).zip(case.starts).map(start));
    runtime.block_on(async move {
        let began = Instant::now();
        let handle = madsim::runtime::Handle::current();
        for (crash, restart) in case.outages {
            sleep_until(began + *crash).await;
            handle.kill(nodes[2]);
            sleep_until(began + *restart).await;
            handle.restart(nodes[2]);
        }

        for client in clients {
            client.await.unwrap();
        }
        sleep_until(began + case.length).await;
    });
}

fn main() {
    // `#[madsim::test]` also gives each seed a new thread.
    plan::for_each(|seed, case| std::thread::spawn(move || run(seed, case)).join().unwrap());
}
