//! A key-value store that is replicated as Kafka replicates a partition.
//!
//! Followers fetch the leader's log. An entry is committed once all *in-sync replicas* have it, and
//! the *high watermark* is the end of the committed entries. A controller keeps the set of in-sync
//! replicas, and elects one of them when the leader falls silent. The leader answers reads under a
//! lease from the controller. Servers talk to each other in datagrams.

pub mod broker;
pub mod controller;
mod log;

use log::{Change, Position};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::UdpSocket;

pub const BROKERS: usize = 3;
/// The time between two heartbeats, and between two fetches of an idle follower.
const TICK: Duration = Duration::from_millis(100);
/// How long a follower may be silent before it leaves the in-sync replicas.
const MAX_LAG: Duration = Duration::from_millis(400);
/// How long a leader may answer requests after a heartbeat that the controller has confirmed.
const LEASE: Duration = Duration::from_millis(300);
/// How long the controller waits for a leader. The margin over the lease covers unequal clocks.
const SESSION_TIMEOUT: Duration = Duration::from_millis(600);

/// The mistake that a broker makes.
#[derive(Clone, Copy, PartialEq)]
pub enum Bug {
    None,
    CompactionDropsTail,
    EpochsNotCompared,
    LeaseFromReply,
    ReadBeforeWatermark,
    ShrinksUnconfirmed,
    SnapshotNotSaved,
    TruncatesToWatermark,
}

#[derive(Clone)]
pub struct Cluster {
    pub brokers: Vec<SocketAddr>,
    pub controller: SocketAddr,
}

/// The controller's state.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Assignment {
    /// Grows with every change.
    version: u64,
    /// Grows with every election, and when the leader restarts.
    epoch: u64,
    leader: usize,
    in_sync: BTreeSet<usize>,
    /// How often each broker has started. A broker ignores what was meant for an earlier start.
    starts: [u64; BROKERS],
}

/// A leader's request for other in-sync replicas, which is valid only at this version.
#[derive(Clone, Serialize, Deserialize)]
struct Proposal {
    version: u64,
    in_sync: BTreeSet<usize>,
}

#[derive(Serialize, Deserialize)]
enum Message {
    /// `sent` is the broker's uptime, which the controller's reply repeats.
    Heartbeat {
        from: usize,
        start: u64,
        sent: Duration,
        proposal: Option<Proposal>,
    },
    Assign {
        assignment: Assignment,
        sent: Duration,
    },
    /// Asks for the entries after `end`, and acknowledges those up to it.
    Fetch {
        from: usize,
        epoch: u64,
        end: Position,
    },
    /// A change for a log that ends at `end`.
    Feed {
        epoch: u64,
        end: Position,
        change: Change,
        watermark: usize,
    },
}

/// Sends a datagram. A failure is like a loss, which the next tick repairs.
async fn send(socket: &UdpSocket, to: SocketAddr, message: &Message) -> io::Result<()> {
    let _lost = socket.send_to(&serde_json::to_vec(message)?, to).await;
    Ok(())
}

async fn receive(socket: &UdpSocket, buffer: &mut Vec<u8>) -> io::Result<Message> {
    buffer.clear();
    buffer.reserve(u16::MAX.into());
    socket.recv_buf_from(buffer).await?;
    Ok(serde_json::from_slice(buffer)?)
}
