//! One run of a service, as its test's body sees it.

use crate::data::Data;
use crate::request::Request;
use crate::stage::Stage;
use checkers::Verdict;
use history::{Event, History, What};
use node::NodeId;
use proptest::strategy::{BoxedStrategy, Strategy};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::Any;
use std::fmt::{Debug, Display};
use std::future::Future;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use world::case::MAX_CLIENTS;

/// A run of one case: its nodes, its clients, and the end of its faults.
///
/// The test function runs once per case, each time from scratch. It starts nodes, runs clients,
/// waits for the faults to end, and checks the result.
#[derive(Clone)]
pub struct Trial {
    stage: Stage,
}

/// A machine for one node of the service: it crashes, is paused and cut off as the case says.
#[derive(Clone)]
pub struct Machine {
    stage: Stage,
    id: NodeId,
}

/// A client, and the servers that it can ask.
#[derive(Clone, Debug)]
pub struct Client {
    /// Its number, from 0.
    pub id: u16,
    /// The node that it should ask, where any will do: the case says which.
    pub server: SocketAddr,
    /// Every node.
    pub servers: Vec<SocketAddr>,
}

/// Why an operation has no answer. `?` turns any error into [`Failure::Info`], which is always
/// safe. Return [`Failure::Fail`] only if the operation had no effect and never will.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Failure {
    /// It never takes effect, and why.
    Fail(String),
    /// Nobody knows whether it did or will take effect, and why.
    Info(String),
}

impl<E: Display> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::Info(error.to_string())
    }
}

/// How a node's future may end: a node that ends by itself is a finding, with this as the reason.
pub trait Ending {
    /// Why it has ended.
    fn why(self) -> String;
}

impl Ending for () {
    fn why(self) -> String {
        "without an error".into()
    }
}

impl<T, E: Debug> Ending for Result<T, E> {
    fn why(self) -> String {
        self.err().map_or_else(|| ().why(), |error| format!("{error:?}"))
    }
}

/// `!`, which has no name yet outside of what a function returns.
type Never = <fn() -> ! as Returns>::Value;

#[doc(hidden)]
pub trait Returns {
    type Value;
}

impl<T> Returns for fn() -> T {
    type Value = T;
}

/// A process that goes round for ever.
impl Ending for Never {
    fn why(self) -> String {
        self
    }
}

/// The return type of a test's body: a verdict, or `()` if it uses assertions.
pub trait Judgement {
    /// The verdict.
    fn verdict(self) -> Verdict;
}

impl Judgement for () {
    fn verdict(self) -> Verdict {
        Verdict::Holds
    }
}

impl Judgement for Verdict {
    fn verdict(self) -> Verdict {
        self
    }
}

pub(crate) type Task<T> = Pin<Box<dyn Future<Output = T>>>;

/// One life of a node, as often as it starts; it ends with the reason of its end.
pub(crate) type Life = Arc<dyn Fn() -> Task<String> + Send + Sync>;

/// What a client was told: the answer, and its text.
pub(crate) type Answered = Result<(Box<dyn Any + Send>, String), Failure>;

/// The lines of a history before their types are known again.
pub(crate) type Lines = Vec<Event<Data, Box<dyn Any + Send>>>;

/// The text of an operation, if it is one.
type Show = Arc<dyn Fn(&Data) -> Result<String, String> + Send + Sync>;

/// Asks for an operation.
type Ask = Arc<dyn Fn(Request, &Data) -> Task<Answered> + Send + Sync>;

/// What clients do, its types erased.
#[derive(Clone)]
pub(crate) struct Workload {
    /// The most clients.
    pub(crate) clients: u16,
    /// Operations to try.
    pub(crate) ops: Arc<dyn Fn() -> BoxedStrategy<Data> + Send + Sync>,
    /// The text of an operation, if it is one.
    pub(crate) show: Show,
    /// Asks.
    pub(crate) ask: Ask,
}

impl Trial {
    pub(crate) fn on(stage: Stage) -> Self {
        Self { stage }
    }

    /// The machine of that name. Ask for every machine before clients begin.
    #[must_use]
    pub fn node(&self, name: &str) -> Machine {
        let id = self.stage.machines(name, 1..=1)[0];
        Machine { stage: self.stage.clone(), id }
    }

    /// Machines of that name: each case has some number of them out of this range, and a case that
    /// shrinks has fewer.
    ///
    /// # Panics
    /// If the range begins with 0, or is empty.
    #[must_use]
    pub fn nodes(&self, name: &str, count: RangeInclusive<u16>) -> Vec<Machine> {
        assert!(*count.start() > 0 && !count.is_empty(), "{name}: {count:?}: expected 1 or more");
        let ids = self.stage.machines(name, count).into_iter();
        ids.map(|id| Machine { stage: self.stage.clone(), id }).collect()
    }

    /// Runs the case's operations and waits for them to end. There are up to the given number of
    /// clients, each on its own machine. Call this once.
    ///
    /// `ops` returns the strategy for operations, such as `|| any::<Op>()`. Operations are saved in
    /// case files, so they must not contain floats or unit types. `ask` performs one operation. Its
    /// answer is recorded as ok; an error or a time-out is recorded as info.
    ///
    /// Use [`requests`](Self::requests) if `ask` needs a request id.
    ///
    /// # Panics
    /// If it was called before, if there is no node or no client, or if an operation cannot be
    /// saved in a file.
    pub async fn clients<Op, Ret, S, F, Fut>(
        &self,
        count: u16,
        ops: impl Fn() -> S + Send + Sync + 'static,
        ask: F,
    ) -> History<Op, Ret>
    where
        Op: Serialize + DeserializeOwned + Debug + 'static,
        Ret: Debug + Send + 'static,
        S: Strategy<Value = Op> + 'static,
        F: Fn(Client, Op) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Ret, Failure>> + 'static,
    {
        self.requests(count, ops, move |request: Request, op| ask(request.client, op)).await
    }

    /// Like [`clients`](Self::clients), but `ask` also gets the request id, to send as an
    /// idempotency key. Call one of the two, once.
    ///
    /// If the trial names the faults `retry` or `duplicate_request`, `ask` may be called several
    /// times for one operation, with the same [`Request::id`] and possibly another server. The
    /// history has one operation for all attempts. Its result is the first answer; without one, it
    /// is a failure if every attempt returned [`Failure::Fail`], and otherwise unknown.
    ///
    /// # Panics
    /// As [`clients`](Self::clients) does.
    pub async fn requests<Op, Ret, S, F, Fut>(
        &self,
        count: u16,
        ops: impl Fn() -> S + Send + Sync + 'static,
        ask: F,
    ) -> History<Op, Ret>
    where
        Op: Serialize + DeserializeOwned + Debug + 'static,
        Ret: Debug + Send + 'static,
        S: Strategy<Value = Op> + 'static,
        F: Fn(Request, Op) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Ret, Failure>> + 'static,
    {
        assert!((1..=MAX_CLIENTS).contains(&count), "{count} clients: expected 1 to {MAX_CLIENTS}");
        let data = |op: Op| match Data::of(&op) {
            Ok(data) => data,
            Err(why) => panic!("an operation cannot be saved in a case file: {why}"),
        };
        let asked = move |request: Request, op: &Data| -> Task<Answered> {
            match op.to::<Op>() {
                Ok(op) => {
                    let asking = ask(request, op);
                    Box::pin(async move {
                        let ret = asking.await?;
                        let text = format!("{ret:?}");
                        Ok((Box::new(ret) as Box<dyn Any + Send>, text))
                    })
                }
                Err(why) => Box::pin(async { Err(Failure::Fail(why)) }),
            }
        };
        let workload = Workload {
            clients: count,
            ops: Arc::new(move || ops().prop_map(data).boxed()),
            show: Arc::new(|op| op.to::<Op>().map(|op| format!("{op:?}"))),
            ask: Arc::new(asked),
        };
        typed(self.stage.work(workload).await)
    }

    /// Waits for the end of all faults: links work, nodes that were down have started, paused ones
    /// go on.
    pub async fn heal(&self) {
        self.stage.healed().await;
    }
}

impl Machine {
    /// Where the node listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.stage.address(self.id)
    }

    /// The machine's disk: a folder that starts empty. Synced data survives every crash; other data
    /// may be lost in a power loss. The path differs between runs, so keep it out of answers.
    #[must_use]
    pub fn folder(&self) -> PathBuf {
        self.stage.folder(self.id)
    }

    /// Runs a node: now, and again after each crash. `life` is called for each start, with the
    /// address to bind.
    pub fn serve<F, Fut>(&self, life: F)
    where
        F: Fn(SocketAddr) -> Fut + Send + Sync + 'static,
        Fut: Future<Output: Ending> + 'static,
    {
        let address = self.address();
        self.stage.serve(self.id, Arc::new(move || ended(life(address))));
    }

    /// Runs a node of which there are two versions: the old one first, the new one after the first
    /// crash, the old one after the second, and so on. So machines are upgraded and rolled back one
    /// by one, each on the folder that the other version has left.
    pub fn upgrade<F, Fut, G, Gut>(&self, old: F, new: G)
    where
        F: Fn(SocketAddr) -> Fut + Send + Sync + 'static,
        Fut: Future<Output: Ending> + 'static,
        G: Fn(SocketAddr) -> Gut + Send + Sync + 'static,
        Gut: Future<Output: Ending> + 'static,
    {
        let (address, lives) = (self.address(), AtomicU32::new(0));
        let life: Life = Arc::new(move || match lives.fetch_add(1, Ordering::Relaxed) % 2 {
            0 => ended(old(address)),
            _ => ended(new(address)),
        });
        self.stage.serve(self.id, life);
    }
}

/// A life, and why it has ended.
fn ended(life: impl Future<Output: Ending> + 'static) -> Task<String> {
    Box::pin(async move { life.await.why() })
}

fn typed<Op: DeserializeOwned, Ret: 'static>(lines: Lines) -> History<Op, Ret> {
    let events = lines.into_iter().filter_map(|event| {
        let Event { at, op, actor, process, call, what } = event;
        let what = match what {
            What::Invoke(op) => What::Invoke(op.to().ok()?),
            What::Ok(ret) => What::Ok(*ret.downcast().ok()?),
            What::Fail(why) => What::Fail(why),
            What::Info => What::Info,
        };
        Some(Event { at, op, actor, process, call, what })
    });
    History { events: events.collect() }
}
