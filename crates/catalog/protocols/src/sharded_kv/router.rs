//! The router, which forwards client requests using a map of range owners that may be stale.

use super::{Config, Context, Msg, Op, Owner, Range, Ret, Timer, View, first_owners};
use node::RequestId;
use std::collections::BTreeMap;

/// Forwards client requests to the owner in its map.
#[derive(Debug)]
pub struct Router {
    config: Config,
    /// The newest known owner of each range. A restart resets it.
    map: BTreeMap<Range, Owner>,
    /// The unanswered requests.
    running: BTreeMap<RequestId, Op>,
}

impl Router {
    pub(super) fn new(config: &Config) -> Self {
        Self { config: config.clone(), map: first_owners(config), running: BTreeMap::new() }
    }

    pub(super) fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        self.running.insert(request, op);
        self.ask(request, cx);
    }

    /// Sends a request to the owner in the map, and sets the resend timer.
    pub(super) fn ask(&mut self, request: RequestId, cx: &mut Context) {
        let Some(op) = self.running.get(&request).copied() else { return };
        let Some(Owner { epoch, node }) = self.map.get(&op.range()).copied() else { return };
        let to = if matches!(op, Op::Move { .. }) { self.config.authority } else { node };
        cx.send(to, Msg::Ask { request, op, epoch });
        cx.set_timer(self.config.resend, Timer::Answer(request));
    }

    pub(super) fn on_answer(&mut self, request: RequestId, ret: Option<Ret>, cx: &mut Context) {
        if self.running.remove(&request).is_some() {
            cx.cancel_timer(Timer::Answer(request));
            ret.into_iter().for_each(|ret| cx.reply(request, ret));
        }
    }

    /// Updates the map if the epoch is newer.
    pub(super) fn on_moved(&mut self, range: Range, owner: Owner, cx: &mut Context) {
        if self.map.get(&range).is_none_or(|known| known.epoch >= owner.epoch) {
            return;
        }
        cx.mark("a client's map was old");
        self.map.insert(range, owner);
        let about = |op: &Op| op.range() == range && !matches!(op, Op::Move { .. });
        let waiting = self.running.iter().filter(|(_, op)| about(op)).map(|(request, _)| *request);
        for request in waiting.collect::<Vec<_>>() {
            self.ask(request, cx);
        }
    }

    pub(super) fn view(&self) -> View {
        View {
            owners: self.map.iter().map(|(range, owner)| (*range, owner.node)).collect(),
            running: self.running.keys().copied().collect(),
            ..View::default()
        }
    }
}
