//! Unit testing for protocols: a [`Machine`] runs one node, and a [`Cluster`] runs several.
//!
//! There is no engine, and time does not advance. The test drives each step: it gives the node a
//! request, a message or a timer, and gets back the node's effects. Between two steps, or in the
//! middle of one, it can crash the machine and restart it from its disk.
//!
//! ```
//! # mod tribunal { pub use node::{self, self as prelude}; }
//! use tribunal::node::{Answer, testing::Machine};
//! use tribunal::prelude::*;
//!
//! /// Adds up what it is given. A request that comes again adds nothing.
//! struct Sum(Vec<(RequestId, u32)>);
//!
//! impl Node for Sum {
//!     type Config = ();
//!     type Op = u32;
//!     type Ret = u32;
//!     type Msg = ();
//!     type Record = (RequestId, u32);
//!     type Timer = ();
//!
//!     fn new(_: NodeId, (): &()) -> Self {
//!         Self(Vec::new())
//!     }
//!     fn on_start(&mut self, log: &[(RequestId, u32)], _: &mut Cx<Self>) {
//!         self.0 = log.to_vec();
//!     }
//!     fn on_request(&mut self, request: RequestId, amount: u32, cx: &mut Cx<Self>) {
//!         if self.0.iter().all(|(known, _)| *known != request) {
//!             self.0.push((request, amount));
//!             cx.force((request, amount));
//!         }
//!         cx.reply(request, self.0.iter().map(|(_, amount)| amount).sum());
//!     }
//!     fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}
//!     fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
//! }
//!
//! let request = |call| RequestId { client: NodeId(9), call };
//! let reply = |call, sum| Effect::Reply(request(call), Answer::Ok(sum));
//!
//! let mut server = Machine::<Sum>::new(NodeId(0), ());
//! // It is on disk before the client knows.
//! assert_eq!(server.request(request(1), 5), [Effect::Force((request(1), 5)), reply(1, 5)]);
//! server.restart();
//! assert_eq!(server.request(request(1), 5), [reply(1, 5)]);
//!
//! // A crash right after the force: the client is not answered, and asks again.
//! server.crash_after = Some(1);
//! assert_eq!(server.request(request(2), 2), [Effect::Force((request(2), 2))]);
//! server.restart();
//! assert_eq!(server.request(request(2), 2), [reply(2, 7)]);
//! ```

mod cluster;
mod machine;
#[cfg(test)]
mod tests;

pub use cluster::Cluster;
pub use machine::Machine;

use crate::{Answer, Effect, Node, NodeId, RequestId};

/// Returns the messages among `effects`, each with its destination.
pub fn sent<N: Node>(effects: &[Effect<N>]) -> Vec<(NodeId, N::Msg)> {
    let message = |effect: &Effect<N>| match effect {
        Effect::Send(to, msg) => Some((*to, msg.clone())),
        _ => None,
    };
    effects.iter().filter_map(message).collect()
}

/// Returns the records of the `Force` effects among `effects`.
pub fn forced<N: Node>(effects: &[Effect<N>]) -> Vec<N::Record> {
    let record = |effect: &Effect<N>| match effect {
        Effect::Force(record) => Some(record.clone()),
        _ => None,
    };
    effects.iter().filter_map(record).collect()
}

/// Returns the replies to clients among `effects`.
pub fn answers<N: Node>(effects: &[Effect<N>]) -> Vec<(RequestId, Answer<N::Ret>)> {
    let answer = |effect: &Effect<N>| match effect {
        Effect::Reply(request, answer) => Some((*request, answer.clone())),
        _ => None,
    };
    effects.iter().filter_map(answer).collect()
}
