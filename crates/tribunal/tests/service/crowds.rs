//! Tests services with more machines than a word has bits.

use crate::green::reports;
use crate::{Ask, asks, count, counted};
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::time::sleep;
use tribunal::prelude::Verdict;
use tribunal::{Client, Machine, Trial};

const CROWD: u16 = 200;

/// Calls only the last machine, whose count starts again after a crash.
async fn last_one_counts(trial: Trial) -> Verdict {
    let machines = trial.nodes("peer", CROWD..=CROWD);
    machines.iter().for_each(|machine| machine.serve(count));
    let server = machines[machines.len() - 1].address();
    let ask = move |client: Client, op: Ask| counted(Client { server, ..client }, op);
    match crate::repeated(&trial.clients(1, asks, ask).await) {
        Some(number) => Verdict::violated("counter", "given twice", number.to_string()),
        None => Verdict::Holds,
    }
}

reports!(a_power_loss_reaches_the_last_of_a_crowd, {faults: "power_loss", seeds: 40}, {},
    last_one_counts,
    ["VIOLATED", "given twice"]);

reports!(a_crowd_holds_under_partitions, {faults: "partition,slow_link", seeds: 8}, {},
    last_one_counts,
    ["HOLDS"]);

/// Passes each datagram on to the next machine. The last one answers the address in it.
async fn relay(address: SocketAddr, next: Option<SocketAddr>) -> io::Result<()> {
    let socket = UdpSocket::bind(address).await?;
    let mut bytes = [0; 64];
    loop {
        let (len, sender) = socket.recv_from(&mut bytes).await?;
        let origin = String::from_utf8_lossy(&bytes[..len]).parse().unwrap_or(sender);
        socket.send_to(origin.to_string().as_bytes(), next.unwrap_or(origin)).await?;
    }
}

reports!(a_message_passes_through_a_thousand_machines, {faults: "none", seeds: 1}, {},
    async |trial: Trial| {
        let machines = trial.nodes("peer", 1000..=1000);
        for (index, machine) in machines.iter().enumerate() {
            let next = machines.get(index + 1).map(Machine::address);
            machine.serve(move |address| relay(address, next));
        }
        sleep(Duration::from_secs(1)).await;

        let socket = UdpSocket::bind("0.0.0.0:0").await.expect("a free port");
        socket.send_to(b"", machines[0].address()).await.expect("a route");
        let (_, sender) = socket.recv_from(&mut [0; 64]).await.expect("an answer");
        assert_eq!(sender, machines[999].address());
        Verdict::Holds
    },
    ["HOLDS"]);

// Threads that share a heap of glibc's would see addresses that depend on the environment.
reports!(each_machine_of_a_crowd_has_its_own_heap, {faults: "none", seeds: 1}, {},
    async |trial: Trial| {
        const HEAP_SIZE: usize = 64 << 20;
        let heaps = Arc::new(Mutex::new(BTreeSet::new()));
        for machine in trial.nodes("peer", 300..=300) {
            let heaps = heaps.clone();
            machine.serve(move |address| {
                // A small block could be one that another thread has allocated, and this one freed.
                let block = std::hint::black_box(vec![0_u8; 4096]);
                heaps.lock().expect("no node panics").insert(block.as_ptr().addr() / HEAP_SIZE);
                relay(address, None)
            });
        }
        sleep(Duration::from_secs(1)).await;
        assert_eq!(heaps.lock().expect("no node panics").len(), 300);
        Verdict::Holds
    },
    ["HOLDS"]);

reports!(a_larger_crowd_is_refused, {seeds: 1}, {},
    async |trial: Trial| {
        drop(trial.nodes("peer", 1025..=1025));
        Verdict::Holds
    },
    ["expected at most 1024 machines"]);
