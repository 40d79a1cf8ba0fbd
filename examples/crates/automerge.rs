//! Tests Automerge's sync protocol, with two documents, a reliable connection and no faults.

use automerge::sync::{Message, State, SyncDoc};
use automerge::transaction::Transactable;
use automerge::{ActorId, AutoCommit, ChangeHash, ROOT};
use std::fmt::{self, Debug, Formatter};
use std::time::Duration;
use tribunal::prelude::*;

/// Makes this many consecutive changes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
struct Edit(u8);

/// A sync message in the crate's own encoding.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
struct Sync(Vec<u8>);

fn short(hashes: &[ChangeHash]) -> String {
    hashes.iter().map(|hash| hash.to_string()[..4].to_owned()).collect::<Vec<_>>().join(" ")
}

impl Debug for Sync {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match Message::decode(&self.0) {
            Ok(message) => {
                let (heads, need) = (short(&message.heads), short(&message.need));
                let changes = message.changes.len();
                write!(f, "Sync heads [{heads}], need [{need}], changes: {changes}")
            }
            Err(error) => write!(f, "{error}"),
        }
    }
}

struct Document {
    doc: AutoCommit,
    peer: State,
    heads: Vec<ChangeHash>,
}

/// How often a document is polled for a sync message.
const POLL: Duration = Duration::from_millis(20);

impl Node for Document {
    type Config = ();
    type Op = Edit;
    type Ret = ();
    type Msg = Sync;
    type Record = ();
    type Timer = ();

    fn new(me: NodeId, (): &()) -> Self {
        let doc = AutoCommit::new().with_actor(ActorId::from([me.0 as u8; 16]));
        Self { doc, peer: State::new(), heads: Vec::new() }
    }
    fn on_start(&mut self, _: &[()], _: &mut Cx<Self>) {}
    fn on_request(&mut self, request: RequestId, Edit(times): Edit, cx: &mut Cx<Self>) {
        for nth in 0..times {
            let value = i64::from(request.call) << 8 | i64::from(nth);
            self.doc.put(ROOT, "k", value).expect("a document takes it");
            self.doc.commit();
        }
        cx.set_timer(POLL, ());
        cx.reply(request, ());
    }
    fn on_message(&mut self, _: NodeId, Sync(bytes): Sync, cx: &mut Cx<Self>) {
        let message = Message::decode(&bytes).expect("it was sent so");
        self.doc.sync().receive_sync_message(&mut self.peer, message).expect("it is applied");
        cx.set_timer(POLL, ());
    }
    fn on_timer(&mut self, (): (), cx: &mut Cx<Self>) {
        if let Some(message) = self.doc.sync().generate_sync_message(&mut self.peer) {
            cx.send(NodeId(1 - cx.me().0), Sync(message.encode()));
        }
        self.heads = self.doc.get_heads();
        self.heads.sort();
    }
}

struct Converges;

impl Scenario for Converges {
    type Node = Document;

    fn name(&self) -> String {
        "automerge".into()
    }
    fn shape(&self) -> Shape {
        Shape {
            nodes: 2,
            clients: 2,
            calls: 40,
            faults: Faults::NONE,
            ordered: true,
            noise: &["Ok"],
            trouble: Duration::from_secs(1),
            ..Shape::default()
        }
    }
    fn op(&self) -> impl Strategy<Value = Edit> {
        prop_oneof![4 => Just(Edit(1)), 1 => (2..=6u8).prop_map(Edit)]
    }
    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<()>> {
        Just(vec![(); 2])
    }
    fn valid(&self, case: &CaseFor<Self>) -> bool {
        case.nodes.len() == 2
    }
    fn check(&self, run: &Run<Document>) -> Verdict {
        let heads: Vec<_> = run.ids().filter_map(|id| Some(&run.state(id)?.heads)).collect();
        if heads.windows(2).all(|pair| pair[0] == pair[1]) {
            return Verdict::Holds;
        }
        let heads: Vec<String> = heads.into_iter().map(|heads| short(heads)).collect();
        Verdict::violated("convergence", "documents differ for ever", format!("heads {heads:?}"))
    }
}

fn main() -> std::process::ExitCode {
    tribunal::main(vec![Box::new(Converges)])
}
