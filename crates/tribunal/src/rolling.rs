//! A rolling upgrade: two versions of a protocol in one cluster.
//!
//! [`Rolling`] runs the old version in the first life of a machine, the new one in its second, the
//! old one again in its third, and so on. So each crash of a case upgrades one machine or rolls it
//! back, on the log that the other version has left, while the other machines keep their versions.
//! Messages and records pass between the versions as encoded bytes.
//!
//! ```text
//! type Node = tribunal::rolling::Rolling<my_protocol_1::Server, my_protocol::Server>;
//! ```
//!
//! If the starting version cannot read a record, its process ends, which is a finding. A message
//! that it cannot read is dropped, as a server would do.

use explorer::serde::{self, Deserialize, Serialize, de::DeserializeOwned};
use node::{Cx, Effect, Node, NodeId, RequestId};
use std::fmt::{self, Debug};

/// What one version wrote and the other may have to read.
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
    fn of<T: Serialize + Debug>(value: &T) -> Self {
        Self { bytes: codec::encode(value), text: format!("{value:?}") }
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
    runs: Runs<Old, New>,
}

enum Runs<Old, New> {
    Nothing,
    Old(Old),
    New(New),
}

impl<Old: Node, New: Node> Rolling<Old, New> {
    /// The old version, while it runs.
    pub fn old(&self) -> Option<&Old> {
        if let Runs::Old(old) = &self.runs { Some(old) } else { None }
    }

    /// The new version, while it runs.
    pub fn upgraded(&self) -> Option<&New> {
        if let Runs::New(new) = &self.runs { Some(new) } else { None }
    }
}

/// Has one version handle something, and puts down what it wants done.
fn handled<V, R>(cx: &mut Cx<R>, handle: impl FnOnce(&mut Cx<V>))
where
    V: Node,
    R: Node<Op = V::Op, Ret = V::Ret, Msg = Written, Record = Written, Timer = Written>,
{
    let mut own = Cx::new(cx.context.clone());
    handle(&mut own);
    let effects = std::mem::take(own.buffer());
    cx.context = own.context;
    cx.buffer().extend(effects.into_iter().map(|(effect, place)| (written(effect), place)));
}

/// Has one version handle what it can read of this; `false` if it cannot.
fn understood<T, V, R>(it: &Written, cx: &mut Cx<R>, handle: impl FnOnce(T, &mut Cx<V>)) -> bool
where
    T: DeserializeOwned,
    V: Node,
    R: Node<Op = V::Op, Ret = V::Ret, Msg = Written, Record = Written, Timer = Written>,
{
    it.read().map(|it| handled(cx, |cx| handle(it, cx))).is_ok()
}

fn written<V, R>(effect: Effect<V>) -> Effect<R>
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

/// The records, as the version reads them that starts with them.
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
        Self { me, config: config.clone(), runs: Runs::Nothing }
    }

    fn on_start(&mut self, records: &[Written], cx: &mut Cx<Self>) {
        let life = cx.incarnation();
        if life % 2 == 1 {
            let (mut old, log) = (Old::new(self.me, &self.config), log::<Old>(self.me, records));
            handled(cx, |cx| old.on_start(&log, cx));
            self.runs = Runs::Old(old);
        } else {
            let (mut new, log) = (New::new(self.me, &self.config), log::<New>(self.me, records));
            handled(cx, |cx| new.on_start(&log, cx));
            self.runs = Runs::New(new);
        }
        if life > 1 {
            cx.mark(if life % 2 == 1 { "rolled back" } else { "upgraded" });
        }
    }

    fn on_request(&mut self, request: RequestId, op: Old::Op, cx: &mut Cx<Self>) {
        match &mut self.runs {
            Runs::Nothing => {}
            Runs::Old(old) => handled(cx, |cx| old.on_request(request, op, cx)),
            Runs::New(new) => handled(cx, |cx| new.on_request(request, op, cx)),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Written, cx: &mut Cx<Self>) {
        let understood = match &mut self.runs {
            Runs::Nothing => true,
            Runs::Old(old) => understood(&message, cx, |it, cx| old.on_message(from, it, cx)),
            Runs::New(new) => understood(&message, cx, |it, cx| new.on_message(from, it, cx)),
        };
        if !understood {
            cx.mark("a message of the other version was not understood");
        }
    }

    fn on_timer(&mut self, timer: Written, cx: &mut Cx<Self>) {
        // It was set in this life, and so by this version.
        let _understood = match &mut self.runs {
            Runs::Nothing => true,
            Runs::Old(old) => understood(&timer, cx, |it, cx| old.on_timer(it, cx)),
            Runs::New(new) => understood(&timer, cx, |it, cx| new.on_timer(it, cx)),
        };
    }
}
