//! Wraps all copies of a protocol in one node type, so that the engine is compiled once per
//! protocol rather than once per bug.

use node::{Cx, Effect, Node};
use std::cell::Cell;

thread_local! {
    /// The number of the active bug. Several bugs can share one compiled copy of a protocol, and
    /// this number selects among them.
    static ON: Cell<u16> = const { Cell::new(0) };
}

/// Returns the number of the active bug. Generated functions match on it to choose between their
/// original and patched bodies.
#[cfg(feature = "copies")]
pub fn on() -> u16 {
    ON.get()
}

/// Activates a bug. Call it before running any code of the bug's copy.
pub fn put_on(bug: u16) {
    ON.set(bug);
}

/// Moves the effects of a copy's handler to the wrapping node's context.
pub fn hand_over<C: Node, N: Node<Op = C::Op, Ret = C::Ret>>(
    mut from: Cx<C>,
    to: &mut Cx<N>,
    msg: fn(C::Msg) -> N::Msg,
    record: fn(C::Record) -> N::Record,
    timer: fn(C::Timer) -> N::Timer,
) {
    let wrap = |effect| match effect {
        Effect::Persist(one) => Effect::Persist(record(one)),
        Effect::Force(one) => Effect::Force(record(one)),
        Effect::Snapshot(all) => Effect::Snapshot(all.into_iter().map(record).collect()),
        Effect::Send(to, one) => Effect::Send(to, msg(one)),
        Effect::SetTimer { after, timer: one, background } => {
            Effect::SetTimer { after, timer: timer(one), background }
        }
        Effect::CancelTimer(one) => Effect::CancelTimer(timer(one)),
        Effect::Reply(request, answer) => Effect::Reply(request, answer),
        Effect::Invoke(step, op) => Effect::Invoke(step, op),
        Effect::Complete(step, outcome) => Effect::Complete(step, outcome),
        Effect::Mark(label) => Effect::Mark(label),
    };
    let effects = from.buffer().drain(..).map(|(effect, place)| (wrap(effect), place));
    to.buffer().extend(effects);
    to.context = from.context;
}

/// Defines an enum that wraps the messages (or records, or timers) of all copies. It formats and
/// hashes like the inner value, so wrapping a copy does not change its faults, digests or traces.
macro_rules! one_of {
    ($Name:ident: $($Copy:ident $on:literal $Inner:ty),+) => {
        #[doc = concat!("A `", stringify!($Name), "` of one of the copies.")]
        #[derive(Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        pub enum $Name {
            $(
                #[doc = concat!("That of ", stringify!($Copy))]
                $Copy(<$Inner as ::node::Node>::$Name)
            ),+
        }

        impl std::hash::Hash for $Name {
            fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
                match self {
                    $(Self::$Copy(one) => one.hash(state)),+
                }
            }
        }

        impl std::fmt::Debug for $Name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                match self {
                    $(Self::$Copy(one) => one.fmt(f)),+
                }
            }
        }
    };
}

/// Defines a node that is any one of the copies. All nodes of a run use the same copy.
macro_rules! any_of {
    ($First:ident $Right:ty: $($Copy:ident $on:literal $Inner:ty),+) => {
        one_of!(Msg: $($Copy $on $Inner),+);
        one_of!(Record: $($Copy $on $Inner),+);
        one_of!(Timer: $($Copy $on $Inner),+);

        /// One of the patched copies, or the correct protocol.
        pub enum Node {
            $(#[doc = stringify!($Copy)] $Copy($Inner)),+
        }

        impl ::node::Node for Node {
            type Config = <$Right as ::node::Node>::Config;
            type Op = <$Right as ::node::Node>::Op;
            type Ret = <$Right as ::node::Node>::Ret;
            type Msg = Msg;
            type Record = Record;
            type Timer = Timer;

            /// Creates the first variant. The others have their own constructors.
            fn new(id: NodeId, config: &Self::Config) -> Self {
                Self::$First(<$Right>::new(id, config))
            }

            fn on_start(&mut self, log: &[Record], cx: &mut Cx<Self>) {
                match self {
                    $(Self::$Copy(node) => {
                        let log: Vec<_> = own!(log, $Copy).collect();
                        let mut inner = Cx::new(cx.context.clone());
                        put_on($on);
                        node.on_start(&log, &mut inner);
                        hand_over(inner, cx, Msg::$Copy, Record::$Copy, Timer::$Copy);
                    })+
                }
            }

            fn on_request(&mut self, request: RequestId, op: Self::Op, cx: &mut Cx<Self>) {
                match self {
                    $(Self::$Copy(node) => {
                        let mut inner = Cx::new(cx.context.clone());
                        put_on($on);
                        node.on_request(request, op, &mut inner);
                        hand_over(inner, cx, Msg::$Copy, Record::$Copy, Timer::$Copy);
                    })+
                }
            }

            fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
                match (self, msg) {
                    $((Self::$Copy(node), Msg::$Copy(msg)) => {
                        let mut inner = Cx::new(cx.context.clone());
                        put_on($on);
                        node.on_message(from, msg, &mut inner);
                        hand_over(inner, cx, Msg::$Copy, Record::$Copy, Timer::$Copy);
                    })+
                    _ => {}
                }
            }

            fn on_timer(&mut self, timer: Timer, cx: &mut Cx<Self>) {
                match (self, timer) {
                    $((Self::$Copy(node), Timer::$Copy(timer)) => {
                        let mut inner = Cx::new(cx.context.clone());
                        put_on($on);
                        node.on_timer(timer, &mut inner);
                        hand_over(inner, cx, Msg::$Copy, Record::$Copy, Timer::$Copy);
                    })+
                    _ => {}
                }
            }
        }

        impl Observe for Node {
            type Durable = <$Right as Observe>::Durable;
            type View = <$Right as Observe>::View;

            fn durable(log: &[Record]) -> Self::Durable {
                match log.first() {
                    // An empty log does not say which copy wrote it, but all copies give the same
                    // result for it.
                    None => <$Right>::durable(&[]),
                    $(Some(Record::$Copy(_)) => {
                        put_on($on);
                        <$Inner>::durable(&own!(log, $Copy).collect::<Vec<_>>())
                    })+
                }
            }

            fn view(&self) -> Self::View {
                match self {
                    $(Self::$Copy(node) => {
                        put_on($on);
                        node.view()
                    })+
                }
            }
        }
    };
}

/// Unwraps a log into the records of the copy that wrote it.
macro_rules! own {
    ($log:ident, $Copy:ident) => {
        $log.iter().filter_map(|record| match record {
            Record::$Copy(one) => Some(one.clone()),
            _ => None,
        })
    };
}
