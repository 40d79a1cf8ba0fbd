//! Tests a third-party replicated document, whose replicas are edited independently and converge.

use super::no_wall_clocks;
use checkers::{Anomaly, Verdict};
use explorer::serde::{self, Deserialize, Serialize};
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
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(crate = "serde", bound = "Update: Data, Edit: Data")]
pub struct Known<Update, Edit>(NodeId, u32, Update, Option<(RequestId, Edit)>);

// Digests and traces already have the request and the edit.
impl<Update: Hash, Edit> Hash for Known<Update, Edit> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.0, self.1, &self.2).hash(hasher);
    }
}

impl<Update: Debug, Edit> Debug for Known<Update, Edit> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Known").field(&self.0).field(&self.1).field(&self.2).finish()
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
    early: Vec<(NodeId, u32, D::Update, Vec<u32>)>,
}

/// The retransmission interval.
const AGAIN: Duration = Duration::from_millis(200);

impl<D: Document> Replica<D> {
    /// Counts the applied edits of one author.
    fn count(&self, author: NodeId) -> u32 {
        self.known.iter().filter(|(from, _)| *from == author).count() as u32
    }

    /// Applies a local edit and queues it for the other replicas. Returns its number and update.
    fn own(&mut self, request: RequestId, edit: D::Edit) -> (u32, D::Update) {
        let (nth, update) = (self.count(self.me), self.document.edit(edit));
        let all = (0..self.replicas).map(NodeId);
        let message = match D::DELIVERY {
            Delivery::Any | Delivery::Once => Msg::Edit(nth, update.clone()),
            Delivery::Causal => {
                Msg::EditAfter(nth, update.clone(), all.clone().map(|id| self.count(id)).collect())
            }
        };
        for peer in all.filter(|peer| *peer != self.me) {
            self.open.insert((peer, nth), message.clone());
        }
        self.known.insert((self.me, nth));
        self.answered.insert(request);
        (nth, update)
    }

    fn take(&mut self, from: NodeId, nth: u32, update: D::Update, cx: &mut Cx<Self>) {
        if self.known.insert((from, nth)) || D::DELIVERY == Delivery::Any {
            self.document.merge(&update);
            cx.force(Known(from, nth, update, None));
        }
        cx.send(from, Msg::Got(nth));
    }

    fn has(&self, counts: &[u32]) -> bool {
        (0..).zip(counts).all(|(id, count)| self.count(NodeId(id)) >= *count)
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
        for Known(from, nth, update, own) in log {
            if let Some((request, edit)) = own {
                self.own(*request, edit.clone());
            } else {
                self.document.merge(update);
                self.known.insert((*from, *nth));
            }
        }
        cx.set_background_timer(AGAIN, ());
    }

    fn on_request(&mut self, request: RequestId, edit: D::Edit, cx: &mut Cx<Self>) {
        if !self.answered.contains(&request) {
            let (nth, update) = self.own(request, edit.clone());
            cx.force(Known(self.me, nth, update, Some((request, edit))));
            for ((peer, _), message) in self.open.iter().filter(|((_, of), _)| *of == nth) {
                cx.send(*peer, message.clone());
            }
        }
        cx.reply(request, ());
    }

    fn on_message(&mut self, from: NodeId, msg: Msg<D::Update>, cx: &mut Cx<Self>) {
        match msg {
            Msg::Edit(nth, update) => self.take(from, nth, update, cx),
            Msg::EditAfter(nth, update, after) => {
                self.early.retain(|early| (early.0, early.1) != (from, nth));
                self.early.push((from, nth, update, after));
                while let Some(at) = self.early.iter().position(|(.., after)| self.has(after)) {
                    let (from, nth, update, _) = self.early.remove(at);
                    self.take(from, nth, update, cx);
                }
            }
            Msg::Got(nth) => drop(self.open.remove(&(from, nth))),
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
    let replicas = scene.ids().filter_map(|id| scene.state(id));
    let replicas: Vec<_> = replicas.map(|one| (one, one.document.content())).collect();
    let mut verdict = None;
    for (at, (b, second)) in replicas.iter().enumerate() {
        let Some((a, first)) = replicas[..at].iter().rfind(|(a, _)| a.known == b.known) else {
            continue;
        };
        if first != second {
            let message = format!("{} has {first}, {} has {second}", a.me, b.me);
            let symptom = a.document.symptom().max(b.document.symptom());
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
