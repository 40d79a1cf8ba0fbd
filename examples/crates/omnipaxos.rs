//! Tests all versions of OmniPaxos. The feature `old` is for those before 0.2.3.

use omnipaxos::storage::{NoSnapshot, StopSign, Storage, StorageResult as Done};
use omnipaxos::{ClusterConfig, OmniPaxos, OmniPaxosConfig, macros::Entry, util::LogEntry};
use omnipaxos::{ballot_leader_election::Ballot, messages::Message};
use serde::{Deserialize, Serialize};
use tribunal::foreign::log::{self, Boot, Command, Refused, ReplicatedLog};
use tribunal::foreign::{Foreign, Journal, Wrote};
use tribunal::prelude::NodeId;

#[cfg(feature = "old")]
use std::primitive::{u64 as Index, u64 as Put};
#[cfg(not(feature = "old"))]
use {omnipaxos::storage::StorageOp, std::primitive::usize as Index};
#[cfg(not(feature = "old"))]
type Put = ();

#[derive(Clone, Debug, Entry, Serialize, Deserialize)]
struct Item(Command);

#[rustfmt::skip]
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct State { log: Vec<Item>, promise: Option<Ballot>, accepted: Option<Ballot>, decided: Index }

/// The storage. The crate never requests a sync, so every call is durable when it returns.
struct Disk(State, Journal<Wrote<State>>);

impl Disk {
    fn call(&mut self, call: impl std::fmt::Debug, change: impl FnOnce(&mut State)) -> Done<()> {
        change(&mut self.0);
        self.1.force(Wrote::new(call, &self.0));
        Ok(())
    }
}

#[rustfmt::skip] // one line per method
impl Storage<Item> for Disk {
    fn append_entry(&mut self, item: Item) -> Done<Put> { self.append_entries(vec![item]) }
    fn append_entries(&mut self, items: Vec<Item>) -> Done<Put> {
        self.append_on_prefix(self.get_log_len()?, items)
    }
    fn append_on_prefix(&mut self, from: Index, items: Vec<Item>) -> Done<Put> {
        if from != self.get_log_len()? || !items.is_empty() {
            let log = self.0.log.iter().take(from as usize).chain(&items).cloned().collect();
            self.call(format_args!("Append({from}, {items:?})"), |state| state.log = log)?;
        }
        #[cfg(feature = "old")]
        return self.get_log_len();
        #[cfg(not(feature = "old"))]
        Ok(())
    }
    #[cfg(not(feature = "old"))]
    fn write_atomically(&mut self, ops: Vec<StorageOp<Item>>) -> Done<()> {
        let call = format!("Atomic({ops:?})");
        let mut all = Disk(self.0.clone(), Journal::default());
        for op in ops {
            match op {
                StorageOp::AppendEntry(item) => all.append_entry(item)?,
                StorageOp::AppendEntries(items) => all.append_entries(items)?,
                StorageOp::AppendOnPrefix(from, items) => all.append_on_prefix(from, items)?,
                StorageOp::SetPromise(ballot) => all.set_promise(ballot)?,
                StorageOp::SetDecidedIndex(index) => all.set_decided_idx(index)?,
                StorageOp::SetAcceptedRound(ballot) => all.set_accepted_round(ballot)?,
                _ => {} // this test never compacts or reconfigures
            }
        }
        self.call(format_args!("{call}"), |state| *state = all.0)
    }
    fn set_promise(&mut self, ballot: Ballot) -> Done<()> {
        self.call(format_args!("Promise({ballot:?})"), |state| state.promise = Some(ballot))
    }
    fn set_accepted_round(&mut self, ballot: Ballot) -> Done<()> {
        self.call(format_args!("Accepted({ballot:?})"), |state| state.accepted = Some(ballot))
    }
    fn set_decided_idx(&mut self, index: Index) -> Done<()> {
        self.call(format_args!("Decided({index})"), |state| state.decided = index)
    }
    fn get_promise(&self) -> Done<Option<Ballot>> { Ok(self.0.promise) }
    fn get_accepted_round(&self) -> Done<Option<Ballot>> { Ok(self.0.accepted) }
    fn get_decided_idx(&self) -> Done<Index> { Ok(self.0.decided) }
    fn get_log_len(&self) -> Done<Index> { Ok(self.0.log.len() as Index) }
    fn get_suffix(&self, at: Index) -> Done<Vec<Item>> { self.get_entries(at, self.get_log_len()?) }
    fn get_entries(&self, from: Index, to: Index) -> Done<Vec<Item>> {
        Ok(self.0.log.get(from as usize..to as usize).unwrap_or_default().to_vec())
    }
    fn set_stopsign(&mut self, _: Option<StopSign>) -> Done<()> { Ok(()) }
    fn get_stopsign(&self) -> Done<Option<StopSign>> { Ok(None) }
    fn trim(&mut self, _: Index) -> Done<()> { Ok(()) }
    fn set_compacted_idx(&mut self, _: Index) -> Done<()> { Ok(()) }
    fn get_compacted_idx(&self) -> Done<Index> { Ok(0) }
    fn set_snapshot(&mut self, _: Option<NoSnapshot>) -> Done<()> { Ok(()) }
    fn get_snapshot(&self) -> Done<Option<NoSnapshot>> { Ok(None) }
}

struct Server(OmniPaxos<Item, Disk>);

#[rustfmt::skip]
impl ReplicatedLog for Server {
    type Msg = Foreign<Message<Item>>;
    type Call = Wrote<State>;
    const NOISE: &[&str] = &["Request", "Reply"]; // heartbeats
    /// Shortens ballots: ballot 2 of the first server becomes `2@n0`.
    const SHORT: &[(&str, &str)] = &[
        ("Ballot { config_id: *, n: ", ""), (", priority: 0, pid: ", "@"), ("@0 }", ""),
        ("@1 }", "@n0"), ("@2 }", "@n1"), ("@3 }", "@n2"), ("@4 }", "@n3"), ("@5 }", "@n4"),
        ("seq_num: *},", ""), ("decided_snapshot: None,", ""), (", stopsign: None", ""),
        (", SetStopsign(None)", ""), ("Set", ""), ("Item", ""), ("LogSync", ""), ("_idx", ""),
    ];

    fn start(boot: Boot<'_, Wrote<State>>) -> Self {
        let nodes = (1..=boot.setup.servers.into()).collect();
        let mut config = OmniPaxosConfig::default();
        config.cluster_config = ClusterConfig { configuration_id: 1, nodes, ..Default::default() };
        config.server_config.pid = u64::from(boot.me.0) + 1;
        config.server_config.election_tick_timeout = 4;
        config.server_config.resend_message_tick_timeout = 12;
        let disk = Disk(Wrote::last(boot.calls).unwrap_or_default(), boot.journal);
        Self(config.build(disk).expect("a valid configuration"))
    }
    fn tick(&mut self) { self.0.tick() }
    fn receive(&mut self, _: NodeId, message: Self::Msg) { self.0.handle_incoming(message.0) }
    fn propose(&mut self, command: Command) -> Result<(), Refused> {
        self.0.append(Item(command)).map_err(|_| Refused::Never("it is reconfigured"))
    }
    fn messages(&mut self) -> Vec<(NodeId, Self::Msg)> {
        #[cfg(feature = "old")]
        let mut out = self.0.outgoing_messages();
        #[cfg(not(feature = "old"))]
        let mut out = Vec::new();
        #[cfg(not(feature = "old"))]
        self.0.take_outgoing_messages(&mut out);
        out.retain(|message| message.get_receiver() > 0); // id 0 means "no leader yet"
        let to = |message: &Message<Item>| NodeId(message.get_receiver() as u16 - 1);
        out.into_iter().map(|message| (to(&message), Foreign::new(message))).collect()
    }
    fn decided(&self) -> Vec<log::Entry> {
        self.0.read_decided_suffix(0).into_iter().flatten().map(|entry| match entry {
            LogEntry::Decided(Item(command)) => log::Entry::Command(command),
            other => log::Entry::Own(format!("{other:?}")),
        }).collect()
    }
}

fn main() -> std::process::ExitCode {
    tribunal::main(log::scenarios::<Server>("omnipaxos"))
}
