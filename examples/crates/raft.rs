//! Tests TiKV's Raft. `raft_versions.rs` hides the differences between its versions.

#[path = "raft_versions.rs"]
mod versions;

use raft::eraftpb::{ConfChange, Entry, EntryType, Message};
use raft::{Config, RawNode, storage::MemStorage};
use tribunal::foreign::log::{self, Boot, Change, Command, LogScenario, Refused, ReplicatedLog};
use tribunal::foreign::{Codec, Foreign, Journal, Wrote};
use tribunal::prelude::{FaultKind, Faults, NodeId};
use versions::{State, read, write};

struct Protobuf;
impl Codec<Message> for Protobuf {
    fn encode(message: &Message) -> Vec<u8> {
        write(message)
    }
    fn decode(bytes: &[u8]) -> Option<Message> {
        Some(read(bytes))
    }
    fn text(m: &Message) -> String {
        let (kind, entries) = (m.get_msg_type(), m.entries.iter().map(shown).collect::<Vec<_>>());
        format!("{kind:?} term {} index {} {entries:?} commit {}", m.term, m.index, m.commit)
    }
}

fn shown(entry: &Entry) -> log::Entry {
    if entry.get_entry_type() == EntryType::EntryConfChange {
        let change: ConfChange = read(&entry.data);
        return log::Entry::Own(format!("{:?} {}", change.get_change_type(), change.node_id - 1));
    }
    let own = || log::Entry::Own(format!("term {}", entry.term));
    Command::from_bytes(&entry.data).map_or_else(own, log::Entry::Command)
}

struct Server {
    raft: RawNode<MemStorage>,
    state: State,
    journal: Journal<Wrote<State>>,
    messages: Vec<Message>,
    /// The last committed index, and the entries not yet applied. Each server applies them every
    /// `pace` ticks, and only then does a membership change take effect.
    seen: u64,
    committed: Vec<Entry>,
    pace: u64,
    ticks: u64,
    decided: Vec<log::Entry>,
}

impl Server {
    fn work(&mut self) {
        while let Some(ready) = versions::ready(&mut self.raft, self.seen) {
            let (State(log, hard), new) = (&mut self.state, write(&ready.hard));
            if *hard != new || !ready.entries.is_empty() {
                let first = ready.entries.first().map_or(u64::MAX, |entry| entry.index);
                log.retain(|(index, _)| *index < first);
                log.extend(ready.entries.iter().map(|entry| (entry.index, write(entry))));
                *hard = new;
                let entries: Vec<_> = ready.entries.iter().map(shown).collect();
                let call = Wrote::new(format_args!("Save({entries:?})"), &self.state);
                if ready.must_sync { self.journal.force(call) } else { self.journal.write(call) }
            }
            self.messages.extend(ready.messages);
            self.seen = ready.committed.last().map_or(self.seen, |entry| entry.index);
            self.committed.extend(ready.committed);
        }
    }
}

impl ReplicatedLog for Server {
    type Msg = Foreign<Message, Protobuf>;
    type Call = Wrote<State>;
    const CHANGES: bool = true;
    const NOISE: &[&str] = &["MsgHeartbeat", "MsgHeartbeatResponse"];

    fn start(boot: Boot<'_, Wrote<State>>) -> Self {
        let saved = Wrote::last(boot.calls);
        let timeout = 5 + boot.seed as usize % 5; // or the crate picks one at random
        let config = Config {
            id: u64::from(boot.me.0) + 1,
            election_tick: 5,
            min_election_tick: timeout,
            max_election_tick: timeout + 1,
            ..Config::default()
        };
        Self {
            raft: versions::node(config, saved.as_ref()),
            state: saved.unwrap_or_default(),
            journal: boot.journal,
            messages: Vec::new(),
            seen: 0,
            committed: Vec::new(),
            pace: [1, 40][boot.seed as usize / 8 % 2],
            ticks: 0,
            decided: Vec::new(),
        }
    }
    fn tick(&mut self) {
        self.ticks += 1;
        if self.ticks.is_multiple_of(self.pace) {
            for entry in std::mem::take(&mut self.committed) {
                if entry.get_entry_type() == EntryType::EntryConfChange {
                    let _members = self.raft.apply_conf_change(&read::<ConfChange>(&entry.data));
                }
                versions::applied(&mut self.raft, entry.index);
                self.decided.push(shown(&entry));
            }
        }
        self.raft.tick();
        self.work();
    }
    fn receive(&mut self, _: NodeId, message: Self::Msg) {
        let _refused = self.raft.step(message.0);
        self.work();
    }
    fn propose(&mut self, command: Command) -> Result<(), Refused> {
        let proposed = self.raft.propose(Vec::new(), command.to_bytes());
        self.work();
        proposed.map_err(|_| Refused::NotLeader(None))
    }
    /// The application must stop a removed server, so `Remove` transfers leadership to it instead.
    fn change(&mut self, change: Change) -> Result<(), Refused> {
        let (Change::Add(server) | Change::Remove(server)) = change;
        let mut new: ConfChange = read(&[]); // the default change adds a server
        new.node_id = u64::from(server.0) + 1;
        let proposed = match change {
            Change::Add(_) => self.raft.propose_conf_change(Vec::new(), new),
            Change::Remove(_) => {
                self.raft.transfer_leader(new.node_id);
                Ok(())
            }
        };
        self.work();
        proposed.map_err(|_| Refused::NotLeader(None))
    }
    fn messages(&mut self) -> Vec<(NodeId, Self::Msg)> {
        self.messages.drain(..).map(|m| (NodeId(m.to as u16 - 1), Foreign::new(m))).collect()
    }
    fn decided(&self) -> Vec<log::Entry> {
        self.decided.clone()
    }
}

fn main() -> std::process::ExitCode {
    let mut scenario = LogScenario::<Server>::new("raft");
    (scenario.shape.ordered, scenario.shape.calls) = (true, 40);
    scenario.shape.faults = Faults::of(&[FaultKind::Restart, FaultKind::PowerLoss]);
    tribunal::main(vec![Box::new(scenario)])
}
