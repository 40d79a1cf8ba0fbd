//! Reproduces the bugs in omnipaxos 0.2.4 without Tribunal, through the crate's public API and its
//! own `MemoryStorage`. The authors have not confirmed them.
//!
//! `examples/crates/README.md` quotes what the crate requires.

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::{Message, sequence_paxos::PaxosMsg};
use omnipaxos::storage::Storage;
use omnipaxos::{ClusterConfig, OmniPaxos, OmniPaxosConfig, macros::Entry, util::LogEntry};
use omnipaxos_storage::memory_storage::MemoryStorage;

#[derive(Clone, Debug, Entry)]
struct Value(u64);

struct Cluster {
    servers: Vec<OmniPaxos<Value, MemoryStorage<Value>>>,
    up: Vec<u64>,
    /// A copy of the last AcceptSync to server 1.
    sync: Option<Message<Value>>,
}

/// Returns the name of a message's variant.
fn kind(message: &Message<Value>) -> &'static str {
    let Message::SequencePaxos(message) = message else { return "" };
    match message.msg {
        PaxosMsg::AcceptSync(_) => "AcceptSync",
        PaxosMsg::AcceptDecide(_) => "AcceptDecide",
        PaxosMsg::Promise(_) => "Promise",
        _ => "",
    }
}

impl Cluster {
    /// Starts the servers, each with the ballot that it has promised, or `None` on a first start.
    fn new(promised: [Option<Ballot>; 3]) -> Self {
        let server = |pid: u64| {
            let mut storage = MemoryStorage::default();
            if let Some(ballot) = promised[pid as usize - 1] {
                storage.set_promise(ballot).expect("it cannot fail");
            }
            let mut config = OmniPaxosConfig::default();
            let nodes = vec![1, 2, 3];
            config.cluster_config =
                ClusterConfig { configuration_id: 1, nodes, ..ClusterConfig::default() };
            config.server_config.pid = pid;
            config.server_config.election_tick_timeout = 5;
            config.build(storage).expect("a valid configuration")
        };
        Self { servers: (1..=3).map(server).collect(), up: vec![1, 2, 3], sync: None }
    }

    fn server(&mut self, pid: u64) -> &mut OmniPaxos<Value, MemoryStorage<Value>> {
        &mut self.servers[pid as usize - 1]
    }

    /// Delivers all messages in order, but drops those of kind `lost` to or from server 1.
    fn deliver(&mut self, lost: &str) {
        loop {
            let mut post = Vec::new();
            self.servers.iter_mut().for_each(|server| server.take_outgoing_messages(&mut post));
            if post.is_empty() {
                return;
            }
            for message in post {
                let (from, to) = (message.get_sender(), message.get_receiver());
                let is_lost = kind(&message) == lost && (from == 1 || to == 1);
                if is_lost || !self.up.contains(&from) || !self.up.contains(&to) {
                    continue;
                }
                if to == 1 && kind(&message) == "AcceptSync" {
                    self.sync = Some(message.clone());
                }
                self.server(to).handle_incoming(message);
            }
        }
    }

    fn ticks(&mut self, ticks: u32) {
        for _ in 0..ticks {
            for pid in self.up.clone() {
                self.server(pid).tick();
            }
            self.deliver("nothing");
        }
    }

    /// Appends `values` at the leader, server 3.
    fn append(&mut self, values: &[u64], lost: &str) {
        for value in values {
            self.server(3).append(Value(*value)).expect("nobody reconfigures");
            self.deliver(lost);
        }
    }

    fn decided(&self, pid: usize) -> Vec<u64> {
        let entries = self.servers[pid - 1].read_decided_suffix(0).into_iter().flatten();
        let value = |entry| match entry {
            LogEntry::Decided(Value(value)) => value,
            other => panic!("read as decided: {other:?}"),
        };
        entries.map(value).collect()
    }
}

/// A duplicate AcceptSync that arrives while its receiver is preparing again rolls the log back.
/// Two servers then decide different entries at one index.
#[test]
fn an_accept_sync_that_comes_twice_overwrites_decided_entries() {
    let mut cluster = Cluster::new([None; 3]);
    cluster.ticks(40);
    assert_eq!(cluster.servers[0].get_current_leader().map(|(pid, _)| pid), Some(3));
    cluster.append(&[1], "nothing");
    // Server 1 misses a message, notices the gap at the next one, and is resynchronized.
    cluster.append(&[2], "AcceptDecide");
    cluster.append(&[3], "nothing");
    let old = cluster.sync.clone().expect("it was synchronized");
    // Server 2 is down, so servers 1 and 3 decide the values 4 and 5.
    cluster.up = vec![1, 3];
    cluster.append(&[4, 5], "nothing");
    assert_eq!(cluster.decided(3), [1, 2, 3, 4, 5]);
    // Server 1 misses another message. The old AcceptSync arrives while its Promise is in flight.
    cluster.append(&[6], "AcceptDecide");
    cluster.append(&[7], "Promise");
    cluster.server(1).handle_incoming(old);
    // Server 3 fails, and servers 1 and 2 continue.
    cluster.up = vec![1, 2];
    cluster.ticks(600);
    for value in [8, 9, 10] {
        cluster.server(1).append(Value(value)).expect("nobody reconfigures");
        cluster.ticks(20);
    }
    let (one, three) = (cluster.decided(1), cluster.decided(3));
    let both = one.iter().zip(&three);
    assert!(both.clone().any(|(a, b)| a != b), "mended? 1 has {one:?}, 3 has {three:?}");
}

/// All servers lose power just as server 3 becomes leader, and only its own disk has that promise.
/// The others elect server 2, whose ballot is lower. Server 3 ignores it forever, although no more
/// messages are lost, so its clients' entries are never decided.
#[test]
fn a_server_that_has_promised_more_never_follows() {
    let higher = Ballot { config_id: 1, n: 1, priority: 0, pid: 3 };
    let none = Ballot::default(); // what a server stores on its first start
    let mut cluster = Cluster::new([Some(none), Some(none), Some(higher)]);
    cluster.ticks(100);
    assert_eq!(cluster.servers[0].get_current_leader().map(|(pid, _)| pid), Some(2));
    // To be called "if the underlying network implementation indicates that a connection has been
    // re-established": it does not help.
    for (pid, other) in [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)] {
        cluster.server(pid).reconnected(other);
    }
    cluster.server(2).append(Value(1)).expect("nobody reconfigures");
    cluster.server(3).append(Value(2)).expect("nobody reconfigures");
    cluster.ticks(100_000);
    assert_eq!(cluster.decided(1), [1], "mended?");
    assert_eq!(cluster.decided(3), [0; 0], "mended?");
}
