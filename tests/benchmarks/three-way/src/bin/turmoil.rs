//! The service on turmoil, with its default tick of 1 ms.

#[path = "../plan.rs"]
mod plan;
#[path = "../service.rs"]
mod service;

use ::tokio;
use service::{PORT, serve};
use std::net::SocketAddr;
use std::time::Duration;
use turmoil::net::{TcpListener, TcpStream};

fn address(node: usize) -> SocketAddr {
    (turmoil::lookup(format!("node-{node}")), PORT).into()
}

fn step_until(sim: &mut turmoil::Sim<'_>, time: Duration) {
    while sim.elapsed() < time {
        sim.step().unwrap();
    }
}

fn main() {
    plan::for_each(|seed, case| {
        // turmoil rounds a latency up to a tick. Round to the nearest one instead.
        let latency = Duration::from_millis((case.latency.as_micros() as u64 + 500) / 1000);
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .min_message_latency(latency)
            .max_message_latency(latency)
            .simulation_duration(Duration::from_secs(3600))
            .build();
        for node in 0..3 {
            sim.host(format!("node-{node}"), move || async move {
                Ok(serve(if node == 0 { vec![address(1), address(2)] } else { vec![] }).await?)
            });
        }
        for (id, starts) in case.starts.into_iter().enumerate() {
            sim.client(format!("client-{id}"), async move {
                plan::client(address(0), starts).await;
                Ok(())
            });
        }

        for (crash, restart) in case.outages {
            step_until(&mut sim, *crash);
            sim.crash("node-2");
            step_until(&mut sim, *restart);
            sim.bounce("node-2");
        }
        sim.run().unwrap();
        step_until(&mut sim, case.length);
    });
}
