//! The broker, which stores partitions and fences their producers.

use super::log::{Log, Place};
use super::{Config, Context, Entry, Msg, Op, Partition, Record, Ret};
use node::{NodeId, RequestId};
use std::collections::BTreeMap;

/// Stores the partitions that it leads.
#[derive(Debug)]
pub struct Broker {
    me: NodeId,
    config: Config,
    logs: BTreeMap<Partition, Log>,
}

impl Broker {
    pub(super) fn new(me: NodeId, config: &Config) -> Self {
        Self { me, config: config.clone(), logs: BTreeMap::new() }
    }

    pub(super) fn on_start(&mut self, log: &[Record]) {
        for record in log {
            if let Record::Appended { partition, entry } = record {
                self.log(*partition).append(*entry);
            }
        }
    }

    fn log(&mut self, partition: Partition) -> &mut Log {
        self.logs.entry(partition).or_default()
    }

    fn append(&mut self, partition: Partition, entry: Entry, cx: &mut Context) {
        self.log(partition).append(entry);
        cx.force(Record::Appended { partition, entry });
    }

    /// Handles a client's request. A client counts as a non-transactional producer, and the `call`
    /// field of its request id serves as the sequence number.
    pub(super) fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        let partition = op.partition();
        let leader = self.config.leader(partition);
        if leader != self.me {
            return cx.retry(request, Some(leader));
        }
        match op {
            Op::Add { value, .. } => {
                let entry =
                    Entry::Plain { producer: request.client, sequence: request.call, value };
                match self.log(partition).place(&entry, true) {
                    Place::Next => self.append(partition, entry, cx),
                    Place::Taken => cx.mark("an input came again"),
                    Place::Gap | Place::Fenced(_) => return, // superseded by a newer request
                }
                cx.reply(request, Ret::Added);
            }
            Op::Read { .. } => {
                let log = self.log(partition);
                if log.last_stable_offset() < log.end() {
                    cx.mark("a client read up to an open transaction");
                }
                let outputs = log.read_committed(0).iter().map(|(_, value)| *value).collect();
                cx.reply(request, Ret::Outputs(outputs));
            }
        }
    }

    /// Syncs a produced record to the log, then acknowledges it.
    pub(super) fn on_produce(
        &mut self,
        from: NodeId,
        partition: Partition,
        entry: Entry,
        cx: &mut Context,
    ) {
        let fencing = self.config.fencing;
        match self.log(partition).place(&entry, fencing) {
            Place::Next => self.append(partition, entry, cx),
            Place::Taken => cx.mark("a record came again"),
            Place::Gap => return cx.mark("a record came before the one before it"),
            Place::Fenced(epoch) => {
                cx.mark("a record came after its transaction");
                return cx.send(from, Msg::Fenced { epoch });
            }
        }
        cx.send(from, Msg::Produced { partition, entry });
    }

    /// Appends a transaction marker. A duplicate is only acknowledged.
    pub(super) fn on_marker(
        &mut self,
        from: NodeId,
        partition: Partition,
        marker: Entry,
        cx: &mut Context,
    ) {
        let Entry::Marker { id, epoch, .. } = marker else { return };
        match self.log(partition).place(&marker, true) {
            Place::Next => self.append(partition, marker, cx),
            _ => cx.mark("a marker came again"),
        }
        cx.send(from, Msg::Marked { partition, id, epoch });
    }

    /// Returns the committed consumer offset of an input partition.
    pub(super) fn offset(&mut self, partition: Partition) -> u32 {
        self.log(partition).read_committed(0).last().map_or(0, |(_, offset)| *offset)
    }

    /// Returns a partition's committed records from offset `from`, up to the batch size.
    pub(super) fn fetch(&mut self, partition: Partition, from: u32) -> Vec<(u32, u32)> {
        let mut records = self.log(partition).read_committed(from);
        records.truncate(usize::from(self.config.batch.max(1)));
        records
    }
}
