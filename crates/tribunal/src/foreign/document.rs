//! Tests a third-party replicated document, whose replicas are edited independently and converge.

use super::no_wall_clocks;
use checkers::{Anomaly, Verdict};
use explorer::serde::{self, Deserialize, Deserializer, Serialize, Serializer};
use explorer::{CaseFor, Run, Scenario, Shape};
use node::{Cx, Data, Node, NodeId, RequestId};
use proptest::prelude::Strategy;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::time::Duration;
use world::ClusterView;

/// One replica of a convergent document.
///
/// # Examples
///
/// A register that keeps the largest value:
///
/// ```
/// use tribunal::foreign::document::{Document, DocumentScenario};
/// use tribunal::prelude::*;
///
/// struct Largest(u8);
///
/// impl Document for Largest {
///     type Edit = u8;
///     type Update = u8;
///
///     fn edits() -> impl Strategy<Value = u8> {
///         any::<u8>()
///     }
///     fn new(_: NodeId) -> Self {
///         Self(0)
///     }
///     fn edit(&mut self, value: u8) -> u8 {
///         self.merge(&value);
///         value
///     }
///     fn merge(&mut self, value: &u8) {
///         self.0 = self.0.max(*value);
///     }
///     fn content(&self) -> String {
///         self.0.to_string()
///     }
/// }
///
/// let scenario = DocumentScenario::<Largest>::new("largest");
/// ```
#[doc(alias = "CRDT")]
pub trait Document: Sized + 'static {
    /// An edit made by a client. Take any positions in it modulo the current length.
    type Edit: Data;
    /// The update that a replica sends to the others after an edit.
    type Update: Data;

    /// The delivery guarantee that the crate needs.
    const DELIVERY: Delivery = Delivery::Any;

    /// Returns the strategy that generates edits.
    fn edits() -> impl Strategy<Value = Self::Edit>;

    /// Creates an empty replica.
    fn new(me: NodeId) -> Self;

    /// Applies a local edit, and returns the update for the other replicas. After a crash, a new
    /// replica replays all edits and updates in order, so it never has to merge its own updates.
    fn edit(&mut self, edit: Self::Edit) -> Self::Update;

    /// Merges another replica's update.
    fn merge(&mut self, update: &Self::Update);

    /// Returns the content that must be equal on replicas that have seen the same updates.
    fn content(&self) -> String;

    /// Describes anything unusual about this replica in a few fixed words, such as "an update
    /// waits". If replicas differ, it becomes part of the signature, so that bugs with different
    /// symptoms are shrunk, saved and ignored separately.
    fn symptom(&self) -> Option<&'static str> {
        None
    }
}

/// How updates reach [`Document::merge`]. Every update arrives eventually.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Delivery {
    /// In any order, at least once.
    Any,
    /// In any order, exactly once.
    Once,
    /// Exactly once, after every update that its author had seen.
    Causal,
}

/// A message between replicas.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "serde", bound = "Update: Data")]
pub enum Msg<Update> {
    /// The sender's edit with this number.
    Edit(u32, Update),
    /// Acknowledges the edit with this number.
    Got(u32),
    /// An edit, with the number of each replica's edits that must be merged before it.
    EditAfter(u32, Update, Vec<u32>),
}

/// A log record: an update, with its author and number. A local one also has its request and edit.
#[derive(Clone, PartialEq, Eq)]
pub struct Known<Update, Edit>(Applied<Update, Edit>);

/// An update that a replica has applied.
#[derive(Clone, PartialEq, Eq)]
struct Applied<Update, Edit> {
    author: NodeId,
    /// Its position among its author's edits, from 0.
    number: u32,
    update: Update,
    /// What a restart replays instead of `update`, if this replica is the author.
    local: Option<LocalEdit<Edit>>,
}

/// An edit that a client has requested from this replica.
#[derive(Clone, PartialEq, Eq)]
struct LocalEdit<Edit> {
    request: RequestId,
    edit: Edit,
}

mod stored {
    use explorer::serde::{self, Deserialize, Serialize};
    use node::{NodeId, RequestId};

    /// The serialized form of a record: its author, number, update, and local request and edit.
    #[derive(Serialize, Deserialize)]
    #[serde(crate = "serde")]
    pub(super) struct Known<Update, Edit>(
        pub NodeId,
        pub u32,
        pub Update,
        pub Option<(RequestId, Edit)>,
    );
}

impl<Update: Data, Edit: Data> Serialize for Known<Update, Edit> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(Applied { author, number, update, local }) = self;
        let local = local.as_ref().map(|local| (local.request, &local.edit));
        stored::Known(*author, *number, update, local).serialize(serializer)
    }
}

impl<'de, Update: Data, Edit: Data> Deserialize<'de> for Known<Update, Edit> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let stored::Known(author, number, update, local) = Deserialize::deserialize(deserializer)?;
        let local = local.map(|(request, edit)| LocalEdit { request, edit });
        Ok(Self(Applied { author, number, update, local }))
    }
}

// Digests and traces already have the request and the edit.
impl<Update: Hash, Edit> Hash for Known<Update, Edit> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Self(Applied { author, number, update, .. }) = self;
        (author, number, update).hash(hasher);
    }
}

impl<Update: Debug, Edit> Debug for Known<Update, Edit> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(Applied { author, number, update, .. }) = self;
        f.debug_tuple("Known").field(author).field(number).field(update).finish()
    }
}

/// The node that runs a [`Document`]. It resends each edit until every replica acknowledges it.
pub struct Replica<D: Document> {
    me: NodeId,
    replicas: u16,
    document: D,
    /// The applied edits, by author and number.
    known: BTreeSet<(NodeId, u32)>,
    /// The requests already applied, so that a duplicate makes no second edit.
    answered: BTreeSet<RequestId>,
    /// The unacknowledged edits, by receiver and number.
    open: BTreeMap<(NodeId, u32), Msg<D::Update>>,
    /// Updates whose causal dependencies have not arrived.
    early: Vec<EarlyUpdate<D::Update>>,
}

/// An update that waits for those that its author had seen.
struct EarlyUpdate<Update> {
    author: NodeId,
    number: u32,
    update: Update,
    /// For each replica, how many of its edits must be applied first.
    after: Vec<u32>,
}

/// The retransmission interval.
const AGAIN: Duration = Duration::from_millis(200);

impl<D: Document> Replica<D> {
    /// Counts the applied edits of one author.
    fn count(&self, author: NodeId) -> u32 {
        self.known.iter().filter(|(from, _)| *from == author).count() as u32
    }

    /// Returns whether at least `counts[n]` edits of each replica `n` are applied.
    fn has_applied(&self, counts: &[u32]) -> bool {
        (0..).zip(counts).all(|(id, count)| self.count(NodeId(id)) >= *count)
    }

    /// Applies a local edit and queues it for the other replicas. Returns what to log.
    fn apply_local(&mut self, local: LocalEdit<D::Edit>) -> Applied<D::Update, D::Edit> {
        let number = self.count(self.me);
        let update = self.document.edit(local.edit.clone());

        let all = (0..self.replicas).map(NodeId);
        let message = match D::DELIVERY {
            Delivery::Any | Delivery::Once => Msg::Edit(number, update.clone()),
            Delivery::Causal => {
                let after = all.clone().map(|id| self.count(id)).collect();
                Msg::EditAfter(number, update.clone(), after)
            }
        };
        for peer in all.filter(|peer| *peer != self.me) {
            self.open.insert((peer, number), message.clone());
        }

        self.known.insert((self.me, number));
        self.answered.insert(local.request);
        Applied { author: self.me, number, update, local: Some(local) }
    }

    /// Merges and logs another replica's update, and then acknowledges it. A duplicate is
    /// acknowledged too, because the first acknowledgment may have been lost.
    fn deliver(&mut self, author: NodeId, number: u32, update: D::Update, cx: &mut Cx<Self>) {
        let is_new = self.known.insert((author, number));

        // `Delivery::Any` claims that the document tolerates duplicates. They are merged again on
        // purpose, so that a merge that is not idempotent makes the replicas differ.
        if is_new || D::DELIVERY == Delivery::Any {
            self.document.merge(&update);
            cx.force(Known(Applied { author, number, update, local: None }));
        }
        cx.send(author, Msg::Got(number));
    }

    /// Adds an update to those that wait, and delivers all whose dependencies are applied.
    fn deliver_causally(&mut self, arrived: EarlyUpdate<D::Update>, cx: &mut Cx<Self>) {
        // A retransmission replaces the copy that still waits.
        self.early.retain(|early| early.author != arrived.author || early.number != arrived.number);
        self.early.push(arrived);

        while let Some(index) = self.early.iter().position(|early| self.has_applied(&early.after)) {
            let ready = self.early.remove(index);
            self.deliver(ready.author, ready.number, ready.update, cx);
        }
    }
}

impl<D: Document> Node for Replica<D> {
    type Config = u16;
    type Op = D::Edit;
    type Ret = ();
    type Msg = Msg<D::Update>;
    type Record = Known<D::Update, D::Edit>;
    type Timer = ();

    fn new(me: NodeId, replicas: &u16) -> Self {
        Self {
            me,
            replicas: *replicas,
            document: D::new(me),
            early: Vec::new(),
            known: BTreeSet::new(),
            answered: BTreeSet::new(),
            open: BTreeMap::new(),
        }
    }

    fn on_start(&mut self, log: &[Self::Record], cx: &mut Cx<Self>) {
        for Known(applied) in log {
            if let Some(local) = &applied.local {
                self.apply_local(local.clone());
            } else {
                self.document.merge(&applied.update);
                self.known.insert((applied.author, applied.number));
            }
        }
        cx.set_background_timer(AGAIN, ());
    }

    fn on_request(&mut self, request: RequestId, edit: D::Edit, cx: &mut Cx<Self>) {
        if !self.answered.contains(&request) {
            let applied = self.apply_local(LocalEdit { request, edit });
            let number = applied.number;
            cx.force(Known(applied));
            for ((peer, _), message) in self.open.iter().filter(|((_, of), _)| *of == number) {
                cx.send(*peer, message.clone());
            }
        }
        cx.reply(request, ());
    }

    fn on_message(&mut self, from: NodeId, msg: Msg<D::Update>, cx: &mut Cx<Self>) {
        match msg {
            Msg::Edit(number, update) => self.deliver(from, number, update, cx),
            Msg::EditAfter(number, update, after) => {
                self.deliver_causally(EarlyUpdate { author: from, number, update, after }, cx);
            }
            Msg::Got(number) => drop(self.open.remove(&(from, number))),
        }
    }

    fn on_timer(&mut self, (): (), cx: &mut Cx<Self>) {
        for ((peer, _), message) in &self.open {
            cx.send(*peer, message.clone());
        }
        cx.set_background_timer(AGAIN, ());
    }
}

/// Compares the running replicas that have the same edits; `None` if no two have.
fn compare<D: Document>(scene: &dyn ClusterView<Replica<D>>) -> Option<Verdict> {
    let replicas: Vec<_> = scene.ids().filter_map(|id| scene.state(id)).collect();
    let contents: Vec<_> = replicas.iter().map(|replica| replica.document.content()).collect();

    let mut verdict = None;
    for (index, replica) in replicas.iter().enumerate() {
        // The earlier replicas with these edits agree with each other, so one stands for all.
        let has_same_edits = |peer: &&Replica<D>| peer.known == replica.known;
        let Some(peer_index) = replicas[..index].iter().rposition(has_same_edits) else {
            continue;
        };
        let peer = replicas[peer_index];
        let peer_content = &contents[peer_index];
        let content = &contents[index];

        if peer_content != content {
            let message = format!("{} has {peer_content}, {} has {content}", peer.me, replica.me);
            let symptom = peer.document.symptom().max(replica.document.symptom());
            let anomaly = Anomaly::new("convergence", "replicas differ", message);
            let place = symptom.unwrap_or_default();
            return Some(Verdict::Violated(anomaly.with_place(place)));
        }
        verdict = Some(Verdict::Holds);
    }
    verdict
}

/// The scenario for a [`Document`]. It reports `replicas differ` if two replicas with the same
/// edits have different [`content`](Document::content). They are compared at the end, and whenever
/// all replicas have all edits, because a later edit or a restart may hide a difference.
pub struct DocumentScenario<D> {
    /// The scenario's name.
    pub name: String,
    /// The size and faults of its cases. A case has from two to `nodes` replicas.
    pub shape: Shape,
    /// The adapter under test.
    pub document: PhantomData<fn() -> D>,
}

impl<D: Document> DocumentScenario<D> {
    /// Creates the scenario, with every kind of fault except those of wall clocks.
    pub fn new(name: impl Into<String>) -> Self {
        let shape = Shape {
            nodes: 4,
            faults: no_wall_clocks(),
            noise: &["Got"],
            deadline: Duration::from_secs(4),
            ..Shape::default()
        };
        Self { name: name.into(), shape, document: PhantomData }
    }
}

impl<D: Document> Scenario for DocumentScenario<D> {
    type Node = Replica<D>;

    fn name(&self) -> String {
        self.name.clone()
    }

    fn about(&self) -> String {
        "independently edited replicas of a document".into()
    }

    fn shape(&self) -> Shape {
        self.shape.clone()
    }

    fn op(&self) -> impl Strategy<Value = D::Edit> {
        D::edits()
    }

    fn cluster(&self, shape: &Shape) -> impl Strategy<Value = Vec<u16>> {
        (2..=shape.nodes.max(2)).prop_map(|replicas| vec![replicas; replicas.into()])
    }

    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let replicas = case.nodes.len();
        replicas > 1 && case.nodes.iter().all(|n| usize::from(*n) == replicas)
    }

    fn without_node(&self, nodes: &[u16], _: NodeId) -> Option<Vec<u16>> {
        let left = nodes.len() as u16 - 1;
        (left > 1).then(|| vec![left; left.into()])
    }

    fn shown(&self, replica: &Replica<D>) -> Option<String> {
        Some(replica.document.content())
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<Replica<D>>) -> Verdict {
        let mut compared = 0;
        move |scene: &dyn ClusterView<Replica<D>>| {
            let known = |id| scene.state(id).map(|replica| &replica.known);
            let Some(first) = known(NodeId(0)) else { return Verdict::Holds };
            if first.len() == compared || scene.ids().any(|id| known(id) != Some(first)) {
                return Verdict::Holds;
            }
            compared = first.len();
            compare(scene).unwrap_or(Verdict::Holds)
        }
    }

    fn check(&self, run: &Run<Replica<D>>) -> Verdict {
        compare(run.scene).unwrap_or_else(|| match run.case.lost().next() {
            // Only its author sends an edit.
            Some(_) => Verdict::Holds,
            None => Verdict::Unknown("edits are still in flight: the deadline is too short".into()),
        })
    }
}
