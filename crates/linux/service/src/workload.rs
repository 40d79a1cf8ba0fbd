//! What a test function gives to a run: its clients, their operations, and its scripted faults.

use explorer::Data;
use history::Event;
use proptest::strategy::{BoxedStrategy, Just, Strategy, ValueTree as _};
use proptest::test_runner::TestRunner;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::Any;
use std::fmt::{Debug, Display};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use world::case::MAX_CLIENTS;

/// A simulated client, with the addresses of the servers.
///
/// [`Trial::clients`](crate::Trial::clients) passes one to the code that performs an operation.
/// That code runs on the client's own machine, and can use any client library.
///
/// # Examples
///
/// ```no_run
/// # use service::{Client, Failure};
/// # use tokio::{io::{AsyncReadExt, AsyncWriteExt}, net::TcpStream};
/// async fn add(client: Client, amount: u8) -> Result<u64, Failure> {
///     let mut stream = TcpStream::connect(client.server).await?;
///     stream.write_u8(amount).await?;
///     Ok(stream.read_u64().await?)
/// }
/// ```
#[derive(Clone, Debug)]
pub struct Client {
    /// The client's number, counted from 0.
    pub id: u16,
    /// The server that the case chose for this operation. Use it if any server will do.
    pub server: SocketAddr,
    /// The addresses of all servers.
    pub servers: Vec<SocketAddr>,
}

/// The reason why a client's operation has no result.
///
/// A failure is no violation, because a fault may have caused it. It tells the checker whether the
/// operation can have taken effect. `?` turns any error into [`Failure::Info`], which is always
/// safe, but lets the checker find less. Return [`Failure::Fail`] only if the operation has had no
/// effect and never will: a wrong `Fail` gives a false violation.
///
/// # Examples
///
/// ```no_run
/// # use service::{Client, Failure};
/// # use tokio::{io::{AsyncReadExt, AsyncWriteExt}, net::TcpStream};
/// async fn withdraw(client: Client, amount: u8) -> Result<(), Failure> {
///     // Without a connection, the server cannot have seen the request.
///     let connection = TcpStream::connect(client.server).await;
///     let mut stream = connection.map_err(|error| Failure::Fail(error.to_string()))?;
///
///     // After an error here, the server may or may not have applied it.
///     stream.write_u8(amount).await?;
///     match stream.read_u8().await? {
///         b'y' => Ok(()),
///         _ => Err(Failure::Fail("insufficient funds".into())),
///     }
/// }
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Failure {
    /// The operation has no effect, now or later. The text is the reason.
    Fail(String),
    /// The operation may or may not take effect. The text is the reason.
    Info(String),
}

impl<E: Display> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::Info(error.to_string())
    }
}

/// One attempt at an operation, as [`Trial::requests`](crate::Trial::requests) passes it to the
/// client code.
///
/// The faults `retry` and `duplicate_request` give an operation several attempts.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Request {
    /// The request id. All attempts at an operation share it, and no other operation of the case
    /// has it, so it can serve as an idempotency key. In the history, it appears as
    /// `Operation::call`.
    #[doc(alias("request_id", "idempotency_key"))]
    pub id: u32,
    /// The number of this attempt, from 1.
    pub attempt: u32,
    /// The client, and the server that this attempt should go to.
    pub client: Client,
}

/// One attempt to remove a member from its cluster or to add it, as
/// [`Machine::on_leave`](crate::Machine::on_leave) passes it to the test's code.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MemberChange {
    /// The address of the machine that leaves or joins.
    pub member: SocketAddr,
    /// That machine's position among those with its name, from 0.
    pub index: usize,
    /// The member to ask. Each attempt asks the next member, so an attempt may simply fail at a
    /// follower.
    pub server: SocketAddr,
}

/// A function that makes one such attempt.
pub(crate) type Change = Arc<dyn Fn(MemberChange) -> Task<Result<(), Failure>> + Send + Sync>;

/// The two changes of a replacement.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ChangeKind {
    /// A member is removed.
    Leave,
    /// It is added again.
    Join,
}

impl ChangeKind {
    /// Returns its key in a `tribunal.toml`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Leave => "leave",
            Self::Join => "join",
        }
    }
}

/// A boxed future of the test's own code.
pub(crate) type Task<T> = Pin<Box<dyn Future<Output = T>>>;

/// A function that starts one incarnation of a node. Its future returns why the node exited.
pub(crate) type Life = Arc<dyn Fn(SocketAddr) -> Task<String> + Send + Sync>;

/// A function whose future `Machine::call` runs on a node.
pub(crate) type Errand<T> = Box<dyn FnOnce() -> Task<T> + Send>;

/// The result of a call: the type-erased answer, and its `Debug` text.
pub(crate) type Answered = Result<(Box<dyn Any + Send>, String), Failure>;

/// The events of a history, with their types erased.
pub(crate) type Lines = Vec<Event<Data, Box<dyn Any + Send>>>;

/// A function that formats an operation. It fails if the data is not an operation of this test.
type Show = Arc<dyn Fn(&Data) -> Result<String, String> + Send + Sync>;

/// A function that performs one attempt at an operation.
type Ask = Arc<dyn Fn(Request, &Data) -> Task<Answered> + Send + Sync>;

/// The kernel finds the code of nodes and of clients behind the functions with these names, to tell
/// who can use a static.
pub(crate) const NODE_MARKER: &str = "13box_node_code";
pub(crate) const CLIENT_MARKER: &str = "15box_client_code";

/// Runs `erase`, which makes a trait object of some code that will run on a node.
#[inline(never)]
pub(crate) fn box_node_code<T>(erase: impl FnOnce() -> T) -> T {
    std::hint::black_box(erase())
}

/// Runs `erase`, which makes a trait object of the clients' code.
#[inline(never)]
fn box_client_code(erase: impl FnOnce() -> Ask) -> Ask {
    std::hint::black_box(erase())
}

/// The clients' workload, with its types erased.
#[derive(Clone)]
pub(crate) struct Workload {
    /// The maximum number of clients, or 0 if no operations are generated.
    pub(crate) clients: u16,
    /// Returns the strategy for operations.
    pub(crate) ops: Arc<dyn Fn() -> BoxedStrategy<Data> + Send + Sync>,
    pub(crate) show: Show,
    pub(crate) ask: Ask,
    /// Whether `ask` gets the request's id, so that the server can recognize a repeat.
    pub(crate) has_keys: bool,
}

impl Debug for Workload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Workload").field("clients", &self.clients).finish_non_exhaustive()
    }
}

impl Workload {
    /// Erases the types of the client code. The workload generates no operations yet.
    pub(crate) fn new<Op, Ret, F, Fut>(ask: F) -> Self
    where
        Op: DeserializeOwned + Debug + 'static,
        Ret: Debug + Send + 'static,
        F: Fn(Request, Op) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Ret, Failure>> + 'static,
    {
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
        Self {
            clients: 0,
            ops: Arc::new(|| Just(Data::Bool(false)).boxed()),
            show: Arc::new(|op| op.to::<Op>().map(|op| format!("{op:?}"))),
            ask: box_client_code(|| Arc::new(asked)),
            has_keys: true,
        }
    }

    /// Like [`new`](Self::new), for client code that gets no request id.
    pub(crate) fn without_keys<Op, Ret, F, Fut>(ask: F) -> Self
    where
        Op: DeserializeOwned + Debug + 'static,
        Ret: Debug + Send + 'static,
        F: Fn(Client, Op) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Ret, Failure>> + 'static,
    {
        Self { has_keys: false, ..Self::new(move |request: Request, op| ask(request.client, op)) }
    }

    /// Returns some operations of its strategy, always the same ones. A case may lack the operation
    /// that unblocks the others, such as an unlock.
    pub(crate) fn sample(&self) -> Vec<Data> {
        const DRAWS: usize = 64;
        self.draw(&mut TestRunner::deterministic(), DRAWS)
    }

    /// Draws up to `count` operations from its strategy.
    pub(crate) fn draw(&self, runner: &mut TestRunner, count: usize) -> Vec<Data> {
        let strategy = (self.ops)();
        (0..count).filter_map(|_| Some(strategy.new_tree(runner).ok()?.current())).collect()
    }

    /// Adds clients, and the strategy for their operations.
    pub(crate) fn generating<S>(
        self,
        count: u16,
        ops: impl Fn() -> S + Send + Sync + 'static,
    ) -> Self
    where
        S: Strategy<Value: Serialize + DeserializeOwned> + 'static,
    {
        assert!((1..=MAX_CLIENTS).contains(&count), "{count} clients: expected 1 to {MAX_CLIENTS}");
        let ops = Arc::new(move || ops().prop_map(|op| to_data(&op)).boxed());
        Self { clients: count, ops, ..self }
    }
}

/// Erases the type of an operation, or panics if a case file could not store it.
pub(crate) fn to_data<Op: Serialize + DeserializeOwned + Debug>(op: &Op) -> Data {
    Data::of(op).unwrap_or_else(|why| panic!("an operation cannot be saved in a case file: {why}"))
}

/// A scripted fault on one machine, or its end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MachineAction {
    Crash,
    Restart,
    CutPower,
    Pause,
    Resume,
    Wipe,
}

/// A scripted fault on the links between machines, or its end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinkAction {
    Cut,
    CutOneWay,
    Repair,
    Hold,
    Release,
}
