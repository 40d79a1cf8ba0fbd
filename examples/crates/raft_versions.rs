//! Hides the differences between versions of TiKV's Raft: feature `v4` is for 0.4, `v6` for 0.6.

use protobuf::Message as Protobuf;
use raft::eraftpb::{Entry, HardState, Message};
use raft::{Config, RawNode, storage::MemStorage};
use serde::{Deserialize, Serialize};

/// A server's durable state: its entries with their indices, and the hard state.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct State(pub Vec<(u64, Vec<u8>)>, pub Vec<u8>);

/// A server's pending work: save `entries` and `hard`, send `messages`, then apply `committed`.
pub struct Ready {
    pub entries: Vec<Entry>,
    pub hard: HardState,
    pub must_sync: bool,
    pub messages: Vec<Message>,
    pub committed: Vec<Entry>,
}

/// Creates a server from its saved state. Initially, server 1 is the only member.
pub fn node(config: Config, saved: Option<&State>) -> RawNode<MemStorage> {
    #[cfg(feature = "v4")]
    let (config, store) = (Config { peers: vec![1], ..config }, MemStorage::new());
    #[cfg(not(feature = "v4"))]
    let store = MemStorage::new_with_conf_state((vec![1], vec![]));
    if let Some(State(log, hard)) = saved {
        let log: Vec<_> = log.iter().map(|(_, entry)| read(entry)).collect();
        store.wl().append(&log).expect("there is room");
        store.wl().set_hardstate(read(hard));
    }
    #[cfg(feature = "v4")]
    let raft = RawNode::new(&config, store, vec![]);
    #[cfg(feature = "v6")]
    let raft = RawNode::new(&config, store);
    #[cfg(not(any(feature = "v4", feature = "v6")))]
    let raft = RawNode::with_default_logger(&config, store);
    raft.expect("a valid configuration")
}

/// Takes the pending work, with the entries that were committed after index `seen`.
#[cfg(any(feature = "v4", feature = "v6"))]
pub fn ready(raft: &mut RawNode<MemStorage>, seen: u64) -> Option<Ready> {
    let mut ready = raft.has_ready_since(Some(seen)).then(|| raft.ready_since(seen))?;
    // In 0.4 `must_sync` ignores entries too. Always sync there, to expose a different bug.
    #[cfg(feature = "v4")]
    let (entries, must_sync) = (ready.entries.clone(), true);
    #[cfg(feature = "v6")]
    let (entries, must_sync) = (ready.entries().to_vec(), ready.must_sync());
    let messages = std::mem::take(&mut ready.messages);
    let committed = ready.committed_entries.take().unwrap_or_default();
    raft.mut_store().wl().append(&entries).expect("there is room");
    raft.advance_append(ready);
    Some(Ready { entries, hard: raft.raft.hard_state(), must_sync, messages, committed })
}

/// Takes the pending work.
#[cfg(not(any(feature = "v4", feature = "v6")))]
pub fn ready(raft: &mut RawNode<MemStorage>, _: u64) -> Option<Ready> {
    let mut ready = raft.has_ready().then(|| raft.ready())?;
    let (number, must_sync) = (ready.number(), ready.must_sync());
    let (entries, hard) = (ready.take_entries(), raft.raft.hard_state());
    let messages = [ready.take_messages(), ready.take_persisted_messages()].concat();
    let committed = ready.take_committed_entries();
    raft.mut_store().wl().append(&entries).expect("there is room");
    raft.advance_append_async(ready);
    raft.on_persist_ready(number);
    Some(Ready { entries, hard, must_sync, messages, committed })
}

/// Reports that all entries up to `index` have been applied.
pub fn applied(raft: &mut RawNode<MemStorage>, index: u64) {
    #[cfg(any(feature = "v4", feature = "v6"))]
    raft.advance_apply(index);
    #[cfg(not(any(feature = "v4", feature = "v6")))]
    raft.advance_apply_to(index);
}

/// Encodes a message or an entry.
pub fn write(message: &impl Protobuf) -> Vec<u8> {
    message.write_to_bytes().expect("it has bytes")
}

/// Decodes a message or an entry.
pub fn read<M: Protobuf + Default>(bytes: &[u8]) -> M {
    let mut message = M::default();
    message.merge_from_bytes(bytes).expect("it was written so");
    message
}
