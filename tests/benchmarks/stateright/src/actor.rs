//! The protocol as a stateright actor model. Its network reorders messages, and may never deliver.

use crate::paxos::{self, Msg, NODES, Outbox, Paxos};
use stateright::Expectation;
use stateright::actor::{Actor, ActorModel, Id, Network, Out, model_timeout};
use std::borrow::Cow;

/// A node, with or without the bug.
#[derive(Clone)]
pub struct Server(bool);

fn step(state: &mut Cow<Paxos>, o: &mut Out<Server>, step: impl FnOnce(&mut Paxos, &mut Outbox)) {
    let mut out = Outbox::new();
    step(state.to_mut(), &mut out);
    out.into_iter().for_each(|(to, msg)| o.send(usize::from(to).into(), msg));
}

impl Actor for Server {
    type Msg = Msg;
    type State = Paxos;
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, id: Id, _: &Option<()>, o: &mut Out<Self>) -> Paxos {
        o.set_timer((), model_timeout());
        Paxos::new(usize::from(id) as u16, self.0)
    }

    fn on_timeout(&self, _: Id, state: &mut Cow<Paxos>, (): &(), o: &mut Out<Self>) {
        step(state, o, Paxos::propose);
    }

    fn on_msg(&self, _: Id, state: &mut Cow<Paxos>, from: Id, msg: Msg, o: &mut Out<Self>) {
        step(state, o, |paxos, out| paxos.receive(usize::from(from) as u16, msg, out));
    }
}

pub fn model(has_bug: bool) -> ActorModel<Server> {
    ActorModel::new((), ())
        .actors(vec![Server(has_bug); NODES.into()])
        .init_network(Network::new_unordered_nonduplicating([]))
        .property(Expectation::Always, "agreement", |_, state| {
            paxos::agree(state.actor_states.iter().map(|paxos| &**paxos))
        })
}
