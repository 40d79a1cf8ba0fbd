//! A rolling upgrade: two versions of a protocol in one cluster.
//!
//! [`Rolling`] runs the old version in a node's first incarnation, the new one in its second, the
//! old one again in its third, and so on. So each crash upgrades or rolls back one node, on the log
//! that the other version left, while the other nodes keep their versions. Messages and records
//! pass between the versions as encoded bytes. Fields and variants are matched by position, as in
//! postcard, unless the type needs a self-describing format. Then they are matched by name.
//!
//! ```text
//! type Node = tribunal::rolling::Rolling<my_protocol_1::Server, my_protocol::Server>;
//! ```
//!
//! If the starting version cannot decode a record, it panics, which is a violation. A message that
//! it cannot decode is dropped, as a server would do.

use explorer::serde::{self, Deserialize, Serialize, de::DeserializeOwned};
use node::{Cx, Effect, Node, NodeId, RequestId};
use std::fmt::{self, Debug};

/// An encoded message, record or timer, which the other version may have to decode.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(crate = "serde")]
pub struct Written {
    bytes: Vec<u8>,
    text: String,
}

impl Debug for Written {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Written {
    fn of<T: node::Data>(value: &T) -> Self {
        let positional = codec::encode_positional(value)
            .filter(|bytes| codec::decode::<T>(bytes).is_ok_and(|back| back == *value));
        Self {
            bytes: positional.unwrap_or_else(|| codec::encode(value)),
            text: format!("{value:?}"),
        }
    }

    fn read<T: DeserializeOwned>(&self) -> Result<T, codec::Error> {
        codec::decode(&self.bytes)
    }
}

/// A node that switches between two versions at each crash. Both have the same clients and
/// configuration.
pub struct Rolling<Old: Node, New: Node> {
    me: NodeId,
    config: Old::Config,
    version: Version<Old, New>,
}

enum Version<Old, New> {
    Nothing,
    Old(Old),
    New(New),
}

impl<Old: Node, New: Node> Rolling<Old, New> {
    /// Returns the old version's state, while it is running.
    pub fn old(&self) -> Option<&Old> {
        if let Version::Old(old) = &self.version { Some(old) } else { None }
    }

    /// Returns the new version's state, while it is running.
    pub fn upgraded(&self) -> Option<&New> {
        if let Version::New(new) = &self.version { Some(new) } else { None }
    }
}

/// Runs a handler of one version, and encodes its effects.
fn run_handler<V, R>(cx: &mut Cx<R>, handle: impl FnOnce(&mut Cx<V>))
where
    V: Node,
    R: Node<Op = V::Op, Ret = V::Ret, Msg = Written, Record = Written, Timer = Written>,
{
    let mut own = Cx::new(cx.context.clone());
    handle(&mut own);
    let effects = std::mem::take(own.buffer());
    cx.context = own.context;
    cx.buffer().extend(effects.into_iter().map(|(effect, place)| (encode_effect(effect), place)));
}

/// Decodes an input and runs a handler on it. Returns false if it cannot be decoded.
fn try_handle<T, V, R>(
    written: &Written,
    cx: &mut Cx<R>,
    handle: impl FnOnce(T, &mut Cx<V>),
) -> bool
where
    T: DeserializeOwned,
    V: Node,
    R: Node<Op = V::Op, Ret = V::Ret, Msg = Written, Record = Written, Timer = Written>,
{
    written.read().map(|value| run_handler(cx, |cx| handle(value, cx))).is_ok()
}

fn encode_effect<V, R>(effect: Effect<V>) -> Effect<R>
where
    V: Node,
    R: Node<Op = V::Op, Ret = V::Ret, Msg = Written, Record = Written, Timer = Written>,
{
    match effect {
        Effect::Persist(record) => Effect::Persist(Written::of(&record)),
        Effect::Force(record) => Effect::Force(Written::of(&record)),
        Effect::Snapshot(records) => Effect::Snapshot(records.iter().map(Written::of).collect()),
        Effect::Send(to, message) => Effect::Send(to, Written::of(&message)),
        Effect::SetTimer { after, timer, background } => {
            Effect::SetTimer { after, timer: Written::of(&timer), background }
        }
        Effect::CancelTimer(timer) => Effect::CancelTimer(Written::of(&timer)),
        Effect::Reply(request, answer) => Effect::Reply(request, answer),
        Effect::Invoke(step, op) => Effect::Invoke(step, op),
        Effect::Complete(step, outcome) => Effect::Complete(step, outcome),
        Effect::Mark(label) => Effect::Mark(label),
    }
}

/// Decodes the log for the version that is starting.
fn log<V: Node>(me: NodeId, log: &[Written]) -> Vec<V::Record> {
    let read = |record: &Written| match record.read() {
        Ok(record) => record,
        Err(why) => panic!("{me} cannot read what the other version wrote: {record:?}: {why}"),
    };
    log.iter().map(read).collect()
}

impl<Old, New> Node for Rolling<Old, New>
where
    Old: Node,
    New: Node<Config = Old::Config, Op = Old::Op, Ret = Old::Ret>,
{
    type Config = Old::Config;
    type Op = Old::Op;
    type Ret = Old::Ret;
    type Msg = Written;
    type Record = Written;
    type Timer = Written;

    fn new(me: NodeId, config: &Old::Config) -> Self {
        Self { me, config: config.clone(), version: Version::Nothing }
    }

    fn on_start(&mut self, records: &[Written], cx: &mut Cx<Self>) {
        let incarnation = cx.incarnation();
        if incarnation % 2 == 1 {
            let (mut old, log) = (Old::new(self.me, &self.config), log::<Old>(self.me, records));
            run_handler(cx, |cx| old.on_start(&log, cx));
            self.version = Version::Old(old);
        } else {
            let (mut new, log) = (New::new(self.me, &self.config), log::<New>(self.me, records));
            run_handler(cx, |cx| new.on_start(&log, cx));
            self.version = Version::New(new);
        }
        if incarnation > 1 {
            cx.mark(if incarnation % 2 == 1 { "rolled back" } else { "upgraded" });
        }
    }

    fn on_request(&mut self, request: RequestId, op: Old::Op, cx: &mut Cx<Self>) {
        match &mut self.version {
            Version::Nothing => {}
            Version::Old(old) => run_handler(cx, |cx| old.on_request(request, op, cx)),
            Version::New(new) => run_handler(cx, |cx| new.on_request(request, op, cx)),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Written, cx: &mut Cx<Self>) {
        let decoded = match &mut self.version {
            Version::Nothing => true,
            Version::Old(old) => {
                try_handle(&message, cx, |message, cx| old.on_message(from, message, cx))
            }
            Version::New(new) => {
                try_handle(&message, cx, |message, cx| new.on_message(from, message, cx))
            }
        };
        if !decoded {
            cx.mark("a message of the other version was not understood");
        }
    }

    fn on_timer(&mut self, timer: Written, cx: &mut Cx<Self>) {
        // The running version set this timer, so it always decodes.
        let _decoded = match &mut self.version {
            Version::Nothing => true,
            Version::Old(old) => try_handle(&timer, cx, |timer, cx| old.on_timer(timer, cx)),
            Version::New(new) => try_handle(&timer, cx, |timer, cx| new.on_timer(timer, cx)),
        };
    }
}
