//! The controller, which elects leaders and directs clients to them. Its state is in memory.

use super::{Assignment, BROKERS, Cluster, Message, SESSION_TIMEOUT, receive, send};
use crate::protocol::{Response, listen};
use std::io;
use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::time::Instant;

pub async fn serve(cluster: Cluster) -> io::Result<()> {
    let (leader, known) = watch::channel(cluster.brokers[0]);
    let redirect = move |_| std::future::ready(Ok(Response::Redirect(*known.borrow())));
    tokio::spawn(listen(cluster.controller, redirect));

    let socket = UdpSocket::bind(cluster.controller).await?;
    let mut state = Assignment { in_sync: (0..BROKERS).collect(), ..Assignment::default() };
    let mut heard = [Instant::now(); BROKERS];
    let mut buffer = Vec::new();
    loop {
        let message = receive(&socket, &mut buffer).await?;
        let Message::Heartbeat { from, start, sent, proposal } = message else { continue };
        if start < state.starts[from] {
            continue;
        }
        heard[from] = Instant::now();
        if start > state.starts[from] {
            state.starts[from] = start;
            state.epoch += u64::from(from == state.leader);
            state.version += 1;
        }
        if let Some(proposal) = proposal.filter(|proposal| proposal.version == state.version) {
            state.in_sync = proposal.in_sync;
            state.version += 1;
        }
        let silence = heard[from].duration_since(heard[state.leader]);
        if silence > SESSION_TIMEOUT && state.in_sync.contains(&from) {
            state.in_sync.remove(&state.leader);
            state.leader = from;
            state.epoch += 1;
            state.version += 1;
            leader.send_replace(cluster.brokers[from]);
        }
        let reply = Message::Assign { assignment: state.clone(), sent };
        send(&socket, cluster.brokers[from], &reply).await?;
    }
}
