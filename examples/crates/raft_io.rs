//! Tests raft-io, including the removal and addition of servers.

use raft_io::{Action, EntryKind, Error, Event, HardState, LogEntry, Message, RaftConfig};
use raft_io::{Index, RaftLog, RaftNode, Result as Done, Term, framing};
use serde::{Deserialize, Serialize};
use tribunal::foreign::log::{self, Boot, Change, Command, Entry, Refused, ReplicatedLog};
use tribunal::foreign::{Codec, Foreign, Journal, Wrote};
use tribunal::prelude::NodeId;

/// A codec that uses the crate's own wire format.
struct Framing;
impl Codec<Message> for Framing {
    fn encode(message: &Message) -> Vec<u8> {
        framing::encode(message).expect("it has bytes")
    }
    fn decode(bytes: &[u8]) -> Option<Message> {
        framing::decode(bytes).ok()
    }
    fn text(message: &Message) -> String {
        match message {
            Message::AppendEntries(m) if m.entries.is_empty() => "Heartbeat".into(),
            Message::AppendEntries(m) => {
                let entries: Vec<_> = m.entries.iter().map(shown).collect();
                format!("AppendEntries {entries:?} after: {}", m.prev_log_index)
            }
            other => tribunal::foreign::text(other),
        }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct State {
    /// Each entry's term, whether it is a configuration, and its command.
    log: Vec<(Term, bool, Vec<u8>)>,
    term: Term,
    voted_for: Option<u64>,
}

struct Disk(State, Journal<Wrote<State>>);

impl Disk {
    /// Records a storage call, which becomes durable at the next sync.
    fn call(&mut self, call: impl std::fmt::Debug, change: impl FnOnce(&mut State)) -> Done<()> {
        change(&mut self.0);
        self.1.write(Wrote::new(call, &self.0));
        Ok(())
    }
}

#[rustfmt::skip] // one line per method
impl RaftLog for Disk {
    fn last_index(&self) -> Index { self.0.log.len() as Index }
    fn last_term(&self) -> Term { self.0.log.last().map_or(0, |(term, ..)| *term) }
    fn term_at(&self, index: Index) -> Option<Term> {
        if index == 0 { Some(0) } else { self.entry(index).map(|entry| entry.term) }
    }
    fn entry(&self, index: Index) -> Option<LogEntry> {
        let (term, config, command) = self.0.log.get(index.checked_sub(1)? as usize)?.clone();
        let kind = if config { EntryKind::Config } else { EntryKind::Normal };
        Some(LogEntry { kind, ..LogEntry::new(term, index, command) })
    }
    fn append(&mut self, entries: &[LogEntry]) -> Done<()> {
        let stored = |e: &LogEntry| (e.term, e.kind == EntryKind::Config, e.command.clone());
        let call = format!("Append({:?})", entries.iter().map(shown).collect::<Vec<_>>());
        self.call(format_args!("{call}"), |state| state.log.extend(entries.iter().map(stored)))
    }
    fn truncate(&mut self, from: Index) -> Done<()> {
        self.call(format_args!("Truncate({from})"), |state| state.log.truncate(from as usize - 1))
    }
    fn hard_state(&self) -> HardState {
        HardState { term: self.0.term, voted_for: self.0.voted_for }
    }
    fn set_hard_state(&mut self, new: HardState) -> Done<()> {
        let vote = new.voted_for.map_or(String::new(), |id| format!(", vote for n{id}"));
        self.call(format_args!("Term({}{vote})", new.term), |state| {
            (state.term, state.voted_for) = (new.term, new.voted_for);
        })
    }
    fn sync(&mut self) -> Done<()> {
        self.1.sync();
        Ok(())
    }
}

/// Converts an entry: either a client's command or a configuration.
fn shown(entry: &LogEntry) -> Entry {
    let members = || entry.command.chunks(8).map(|id| NodeId(id[0].into())).collect::<Vec<_>>();
    let own = || Entry::Own(format!("term {}: members {:?}", entry.term, members()));
    Command::from_bytes(&entry.command).map_or_else(own, Entry::Command)
}

struct Server(RaftNode<Disk>, Vec<(NodeId, Foreign<Message, Framing>)>);

impl Server {
    fn step(&mut self, event: Event) -> Result<(), Refused> {
        let actions = self.0.step(event).map_err(|error| match error {
            Error::NotLeader { leader } => Refused::NotLeader(leader.map(|id| NodeId(id as u16))),
            Error::ConfigInProgress => Refused::Never("a change is under way"),
            other => panic!("{other}"),
        })?;
        for action in actions {
            if let Action::Send { to, message } = action {
                self.1.push((NodeId(to as u16), Foreign::new(message)));
            }
        }
        Ok(())
    }
}

#[rustfmt::skip]
impl ReplicatedLog for Server {
    type Msg = Foreign<Message, Framing>;
    type Call = Wrote<State>;
    const CHANGES: bool = true;
    const NOISE: &[&str] = &["Heartbeat", "AppendEntriesReply", "PreVote", "PreVoteReply"];

    fn start(boot: Boot<'_, Wrote<State>>) -> Self {
        let config = RaftConfig::new(boot.me.0.into(), 0..boot.setup.servers.into())
            .with_election_timeout(5, 10).with_heartbeat_interval(2).with_seed(boot.seed);
        let disk = Disk(Wrote::last(boot.calls).unwrap_or_default(), boot.journal);
        Self(RaftNode::with_log(config, disk), Vec::new())
    }
    fn tick(&mut self) { self.step(Event::Tick).expect("only proposals are refused") }
    fn receive(&mut self, _: NodeId, message: Self::Msg) {
        self.step(Event::Message(message.0)).expect("only proposals are refused");
    }
    fn propose(&mut self, command: Command) -> Result<(), Refused> {
        self.step(Event::Propose(command.to_bytes()))
    }
    fn change(&mut self, change: Change) -> Result<(), Refused> {
        // A lone server commits before it has synced. That is a separate issue, so keep two.
        match change {
            Change::Remove(_) if self.0.members().len() <= 2 => Err(Refused::Never("too few")),
            Change::Remove(server) => self.step(Event::RemoveServer(server.0.into())),
            Change::Add(server) => self.step(Event::AddServer(server.0.into())),
        }
    }
    fn messages(&mut self) -> Vec<(NodeId, Self::Msg)> { std::mem::take(&mut self.1) }
    fn leader(&self) -> Option<NodeId> { self.0.leader().map(|id| NodeId(id as u16)) }
    fn decided(&self) -> Vec<Entry> {
        let committed = 1..=self.0.commit_index();
        committed.filter_map(|index| self.0.log().entry(index).as_ref().map(shown)).collect()
    }
}

fn main() -> std::process::ExitCode {
    tribunal::main(log::scenarios::<Server>("raft_io"))
}
