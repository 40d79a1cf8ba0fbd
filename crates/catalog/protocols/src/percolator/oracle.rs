//! The timestamp oracle.

use super::{Config, Context, Msg, Record, Ts};
use node::NodeId;

/// Issues increasing timestamps.
#[derive(Debug)]
pub struct Oracle {
    /// The number of timestamps that one synced log record reserves.
    block: u64,
    /// The last timestamp issued.
    last: Ts,
    /// The highest timestamp that may be issued before another block must be reserved.
    reserved: Ts,
}

impl Oracle {
    pub(super) fn new(config: &Config) -> Self {
        Self { block: config.reserve.max(1), last: 0, reserved: 0 }
    }

    /// Resumes above the last reserved block, since any timestamp in it may have been issued.
    pub(super) fn on_start(&mut self, log: &[Record]) {
        for record in log {
            if let Record::Reserved { ts } = *record {
                (self.last, self.reserved) = (ts, ts);
            }
        }
    }

    pub(super) fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        let Msg::GetTimestamp { question } = msg else { return };
        if self.last == self.reserved {
            self.reserved += self.block;
            cx.force(Record::Reserved { ts: self.reserved });
        }
        self.last += 1;
        cx.send(from, Msg::Timestamp { question, ts: self.last });
    }
}
