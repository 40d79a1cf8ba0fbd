//! A single in-memory server in place of a replicated state machine.
//!
//! # The bug
//!
//! A restart forgets held locks and written values, and grants the same locks again. Nothing makes
//! progress while the server is down or partitioned.
//!
//! Requests are deduplicated, so losing state is its only flaw.

use crate::replicated::{Config, Durable, Machine, Members, Op, Ret, View};
use node::{Cx, Node, NodeId, Observe, RequestId};
use std::collections::BTreeMap;

/// The server, or a node that redirects clients to it.
pub struct SingleServer<M: Machine> {
    me: NodeId,
    server: NodeId,
    machine: M,
    /// The last request of each client, and its answer.
    answered: BTreeMap<NodeId, (u32, M::Answer)>,
}

impl<M: Machine> Node for SingleServer<M> {
    type Config = Config;
    type Op = Op<M::Command>;
    type Ret = Ret<M::Answer>;
    type Msg = ();
    type Record = ();
    type Timer = ();

    /// Creates a node. The first member in `config` acts as the server.
    fn new(me: NodeId, config: &Config) -> Self {
        let server = config.members.first().copied().unwrap_or(me);
        Self { me, server, machine: M::default(), answered: BTreeMap::new() }
    }

    /// Starts empty, since nothing is ever logged.
    fn on_start(&mut self, _: &[()], cx: &mut Cx<Self>) {
        if cx.incarnation() > 1 && self.me == self.server {
            cx.mark("single server forgot everything");
        }
    }

    fn on_request(&mut self, request: RequestId, op: Self::Op, cx: &mut Cx<Self>) {
        if self.me != self.server {
            return cx.retry(request, Some(self.server));
        }
        let Op::Command(command) = op else {
            return cx.fail(request, "there is one server");
        };
        let before = self.answered.get(&request.client).filter(|(call, _)| *call >= request.call);
        let answer = match before {
            Some((call, _)) if *call > request.call => return,
            Some((_, answer)) => answer.clone(),
            None => {
                let answer = self.machine.apply(&command);
                self.answered.insert(request.client, (request.call, answer.clone()));
                answer
            }
        };
        cx.reply(request, Ret::Answer(answer));
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

impl<M: Machine> Observe for SingleServer<M> {
    type Durable = Durable<M::Command>;
    type View = View;

    fn durable(_: &[()]) -> Durable<M::Command> {
        Vec::new()
    }

    fn view(&self) -> View {
        let leads = self.me == self.server;
        View { leads, members: Members::default().with(self.server), ..View::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicated::{RegisterAnswer, RegisterCommand, Registers};
    use node::testing::Machine;
    use node::{Answer, Effect};
    use std::time::Duration;

    #[test]
    fn it_executes_once_and_forgets_at_a_restart() {
        let config = Config {
            members: vec![NodeId(0)],
            election: Duration::ZERO,
            heartbeat: Duration::ZERO,
            batch: 1,
            compact_after: 0,
        };
        let add = Op::Command(RegisterCommand::Add { key: 0, amount: 2 });
        let request = |call| RequestId { client: NodeId(9), call };
        let told = |call, value| {
            let answer = Answer::Ok(Ret::Answer(RegisterAnswer::Value(value)));
            vec![Effect::Reply(request(call), answer)]
        };
        let mut server = Machine::<SingleServer<Registers>>::new(NodeId(0), config.clone());
        assert_eq!(server.request(request(1), add.clone()), told(1, 2));
        assert_eq!(server.request(request(1), add.clone()), told(1, 2), "the same request");
        assert_eq!(server.request(request(2), add.clone()), told(2, 4));
        assert_eq!(server.request(request(1), add.clone()), [], "older than the client's last");

        assert_eq!(server.restart(), [Effect::Mark("single server forgot everything")]);
        assert_eq!(server.request(request(3), add.clone()), told(3, 2), "4 is forgotten");

        let mut other = Machine::<SingleServer<Registers>>::new(NodeId(1), config);
        let retry = Effect::Reply(request(4), Answer::Retry(Some(NodeId(0))));
        assert_eq!(other.request(request(4), add), [retry]);
    }
}
