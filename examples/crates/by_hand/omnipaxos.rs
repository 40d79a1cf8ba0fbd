//! What the trial found in omnipaxos 0.2.4, again without it: on the crate's public API and its own
//! `MemoryStorage`. Not yet confirmed by the authors.
//!
//! `docs/found.md` quotes what the crate demands.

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

/// The name of a message's kind.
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
    /// With what each server has promised before it starts; nobody has if this is its first time.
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

    /// Delivers everything in order, but for one kind of message to or from server 1.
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

    /// Server 3 leads, and is asked for these.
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

/// An AcceptSync that arrives once more, while its receiver prepares again, takes the log back to
/// where it was then: two servers have decided different entries at one index.
#[test]
fn an_accept_sync_that_comes_twice_overwrites_decided_entries() {
    let mut cluster = Cluster::new([None; 3]);
    cluster.ticks(40);
    assert_eq!(cluster.servers[0].get_current_leader().map(|(pid, _)| pid), Some(3));
    cluster.append(&[1], "nothing");
    // Server 1 misses a message, notices with the next one, and is synchronised.
    cluster.append(&[2], "AcceptDecide");
    cluster.append(&[3], "nothing");
    let old = cluster.sync.clone().expect("it was synchronised");
    // Server 2 is away: 4 and 5 are decided by 1 and 3.
    cluster.up = vec![1, 3];
    cluster.append(&[4, 5], "nothing");
    assert_eq!(cluster.decided(3), [1, 2, 3, 4, 5]);
    // Server 1 misses another one. Its Promise is under way when the old AcceptSync comes again.
    cluster.append(&[6], "AcceptDecide");
    cluster.append(&[7], "Promise");
    cluster.server(1).handle_incoming(old);
    // Server 3 is lost, and 1 and 2 go on.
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

/// All servers lose power as server 3 begins to lead, and only its own disk has that promise. The
/// others elect server 2, whose ballot is lower. Server 3 ignores it for good, though nothing is
/// lost any more, and what its clients append is never decided.
#[test]
fn a_server_that_has_promised_more_never_follows() {
    let higher = Ballot { config_id: 1, n: 1, priority: 0, pid: 3 };
    let none = Ballot::default(); // as it stands on the disks of servers that have started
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
