//! The API with which a test function drives one case: it declares machines, runs clients and waits
//! for the faults to end.
//!
//! The function also runs once before any case, until its clients start. From that *first run*,
//! Tribunal learns the machines, settings and operations from which it generates cases.

use crate::evidence::Fact;
use crate::execution::SharedRun;
pub use crate::machine::{Ending, Machine};
use crate::scenario::vary::Varied;
pub use crate::workload::{Client, Failure};
use crate::workload::{Lines, Request, Workload};
use checkers::Verdict;
use explorer::signature::error_anomaly;
use history::{Event, History, What};
use proptest::strategy::Strategy;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::future::Future;
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::process::ExitCode;

/// A handle to one case of a service test. It declares machines, runs clients and injects faults.
///
/// `#[tribunal::test]` calls the test function once for each case, in a new process. A test with
/// clients has these steps:
///
/// 1. Declare machines with [`node`](Self::node) or [`nodes`](Self::nodes).
/// 2. Start them with [`Machine::serve`] or [`Machine::run`].
/// 3. Run [`clients`](Self::clients). The case's faults hit the machines meanwhile.
/// 4. Check the clients' history, and return a [`Verdict`].
///
/// To follow a bug report instead, make the calls with a [`script`](Self::script), and the faults
/// with methods such as [`partition`](Self::partition) and [`Machine::crash`].
///
/// # Examples
///
/// The page of the module `tribunal::service` has this test with its `serve` and `request`.
///
/// ```no_run
/// # mod tribunal {
/// #     pub use checkers;
/// #     pub mod service {
/// #         pub mod prelude {
/// #             pub use {checkers::{Verdict, linearizable}, proptest::prelude::Just, service::*};
/// #         }
/// #     }
/// # }
/// # async fn serve(_: std::net::SocketAddr) {}
/// # async fn request(_: Client, _: FetchAndAddOp) -> Result<Fetched, Failure> { Ok(Fetched(0)) }
/// use tribunal::checkers::models::{FetchAndAdd, FetchAndAddOp, Fetched};
/// use tribunal::service::prelude::*;
///
/// # /*
/// #[tribunal::test(faults = "crash,partition,pause")]
/// # */
/// async fn tickets_count_up(trial: Trial) -> Verdict {
///     trial.node("server").serve(serve);
///     let history = trial.clients(3, || Just(FetchAndAddOp::FetchAndAdd(1)), request).await;
///     linearizable(&FetchAndAdd(0), &history)
/// }
/// ```
#[derive(Clone)]
pub struct Trial {
    pub(crate) shared: SharedRun,
}

/// The return type of a test function: a [`Verdict`], `()` if it uses assertions, or a `Result` of
/// either, whose error is a violation.
pub trait Judgement {
    /// Converts the result to a verdict.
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

impl<T: Judgement, E: Debug> Judgement for Result<T, E> {
    fn verdict(self) -> Verdict {
        match self {
            Ok(value) => value.verdict(),
            Err(error) => Verdict::Violated(error_anomaly(&format!("{error:?}"))),
        }
    }
}

impl Judgement for ExitCode {
    fn verdict(self) -> Verdict {
        if self == Self::SUCCESS { Verdict::Holds } else { Err::<(), _>(self).verdict() }
    }
}

/// A test function with its type erased, so that each test does not compile the runner again.
pub type Body<'a> = &'a (dyn Fn(Trial) -> Pin<Box<dyn Future<Output = Verdict> + 'a>> + Sync);

impl Trial {
    pub(crate) fn on(shared: SharedRun) -> Self {
        Self { shared }
    }

    /// Returns the machine with this host name. Declare every machine before the clients start.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use service::Trial;
    /// # async fn serve(_: std::net::SocketAddr) {}
    /// # async fn test(trial: Trial) {
    /// let server = trial.node("server");
    /// server.serve(serve);
    /// # }
    /// ```
    #[must_use]
    pub fn node(&self, name: &str) -> Machine {
        let id = self.shared.machines(name, 1..=1)[0];
        Machine { shared: self.shared.clone(), id }
    }

    /// Returns a group of machines, with the host names `NAME-1`, `NAME-2` and so on. Each case
    /// picks their number from `count`, and shrinking reduces it.
    ///
    /// # Panics
    /// If the range is empty or starts at 0.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use service::{Machine, Trial};
    /// # use std::net::SocketAddr;
    /// # async fn serve(_: SocketAddr, _: Vec<SocketAddr>) {}
    /// # async fn test(trial: Trial) {
    /// let replicas = trial.nodes("replica", 3..=5);
    /// let members: Vec<SocketAddr> = replicas.iter().map(Machine::address).collect();
    /// for replica in &replicas {
    ///     let members = members.clone();
    ///     replica.serve(move |address| serve(address, members.clone()));
    /// }
    /// # }
    /// ```
    #[must_use]
    pub fn nodes(&self, name: &str, count: RangeInclusive<u16>) -> Vec<Machine> {
        assert!(*count.start() > 0 && !count.is_empty(), "{name}: {count:?}: expected 1 or more");
        let ids = self.shared.machines(name, count).into_iter();
        ids.map(|id| Machine { shared: self.shared.clone(), id }).collect()
    }

    /// Returns one of `values` for a setting of the service, such as the number of entries after
    /// which it takes a snapshot. A case is short, so it reaches such code only with a small value.
    ///
    /// The first value is the usual one: shrinking returns to it where it can. Cases draw each
    /// value with equal odds, and save its `Debug` text. Call this at the start of the test, under
    /// no condition.
    ///
    /// # Panics
    /// If there is no value, or if an earlier call had the same name and other values.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use service::Trial;
    /// # async fn serve(_: std::net::SocketAddr, _: u32) {}
    /// # async fn test(trial: Trial) {
    /// let snapshot_every = trial.vary("snapshot_every", [5000, 10, 3]);
    /// trial.node("server").serve(move |address| serve(address, snapshot_every));
    /// # }
    /// ```
    pub fn vary<T: Debug>(&self, name: &str, values: impl IntoIterator<Item = T>) -> T {
        let mut values = Vec::from_iter(values);
        assert!(!values.is_empty(), "vary: {name:?} has no value");

        let texts = values.iter().map(|value| format!("{value:?}")).collect();
        values.swap_remove(self.shared.vary(Varied { name: name.to_owned(), values: texts }))
    }

    /// Returns the machine on which the test function itself runs, for
    /// [`partition`](Self::partition) and the other faults on links.
    ///
    /// A test that calls neither [`clients`](Self::clients) nor [`script`](Self::script) is its own
    /// client: it connects to the servers and asserts. By default it gets no generated faults.
    ///
    /// # Panics
    /// If the test has clients or a script.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use service::Trial;
    /// # use std::time::Duration;
    /// # use tokio::{net::TcpStream, time::timeout};
    /// # async fn serve(_: std::net::SocketAddr) {}
    /// # async fn test(trial: Trial) {
    /// let server = trial.node("server");
    /// server.serve(serve);
    ///
    /// // A partition drops packets, so a request needs a timeout.
    /// trial.partition(&trial.client(), &server);
    /// let connect = TcpStream::connect(server.address());
    /// assert!(timeout(Duration::from_secs(1), connect).await.is_err());
    /// # }
    /// ```
    #[must_use]
    pub fn client(&self) -> Machine {
        Machine { shared: self.shared.clone(), id: self.shared.tester() }
    }

    /// Runs the case's operations, and returns their history once they have ended. Call this once.
    ///
    /// - `count` is the largest number of clients. Each has its own machine, and makes one call at
    ///   a time.
    /// - `ops` returns the proptest strategy for operations. Operations are saved in case files, so
    ///   they must survive serialization. `#[tribunal::message]` derives the traits for that.
    /// - `ask` performs one operation, and returns its result or a [`Failure`]. A call that exceeds
    ///   the test's `call_timeout` is canceled, and its outcome is unknown.
    ///
    /// Use [`requests`](Self::requests) if `ask` needs a request id, and [`script`](Self::script)
    /// to add calls of your own to the history.
    ///
    /// # Panics
    /// If it was called before, if there is no node or no client, or if an operation cannot be
    /// saved in a file.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use proptest::prelude::{Just, Strategy, prop_oneof};
    /// # use service::{Client, Failure, Trial};
    /// # use tokio::{io::{AsyncReadExt, AsyncWriteExt}, net::TcpStream};
    /// # #[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
    /// # /*
    /// #[tribunal::message]
    /// # */
    /// enum Op {
    ///     Read,
    ///     Add(u8),
    /// }
    ///
    /// fn ops() -> impl Strategy<Value = Op> {
    ///     prop_oneof![Just(Op::Read), (1..10u8).prop_map(Op::Add)]
    /// }
    ///
    /// async fn ask(client: Client, op: Op) -> Result<u64, Failure> {
    ///     let mut stream = TcpStream::connect(client.server).await?;
    ///     match op {
    ///         Op::Read => stream.write_u8(0).await?,
    ///         Op::Add(amount) => stream.write_u8(amount).await?,
    ///     }
    ///     Ok(stream.read_u64().await?)
    /// }
    ///
    /// # async fn test(trial: Trial) {
    /// let history = trial.clients(3, ops, ask).await;
    /// # }
    /// ```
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
        self.work(Workload::without_keys(ask).generating(count, ops)).await
    }

    /// Like [`clients`](Self::clients), but `ask` also gets the request id, to send as an
    /// idempotency key. Call one of the two, once.
    ///
    /// The default faults then include `retry` and `duplicate_request`, so `ask` may be called
    /// several times for one operation, with the same [`Request::id`] and possibly another server.
    /// The history has one operation for all attempts, whose result is the first answer. If no
    /// attempt is answered, the result is unknown, unless every attempt returned [`Failure::Fail`].
    ///
    /// # Panics
    /// As [`clients`](Self::clients) does.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use service::{Failure, Request, Trial};
    /// # use std::net::SocketAddr;
    /// # async fn charge(_: SocketAddr, _: String, _: u8) -> Result<(), Failure> { Ok(()) }
    /// # async fn test(trial: Trial) {
    /// let pay = async |request: Request, amount: u8| {
    ///     charge(request.client.server, format!("payment-{}", request.id), amount).await
    /// };
    /// let history = trial.requests(3, || 1..100u8, pay).await;
    /// # }
    /// ```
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
        self.work(Workload::new(ask).generating(count, ops)).await
    }

    async fn work<Op: DeserializeOwned, Ret: 'static>(
        &self,
        workload: Workload,
    ) -> History<Op, Ret> {
        self.shared.assert_no_script();
        self.shared.work(workload).await;
        typed(self.shared.take_history())
    }

    /// Records that this case has checked nothing, for example because no read succeeded, and
    /// returns the verdict for that. A few such cases are harmless. If they are the majority, or
    /// the majority of those with some kind of fault, the test's verdict is unknown.
    pub fn unchecked(&self, why: &str) -> Verdict {
        self.shared.add_fact(Fact::Unchecked(why.to_owned()));
        Verdict::Holds
    }

    /// Ends the scripted faults, and waits until all others have ended: links work, no packet is
    /// delayed or lost any more, stalled connections have caught up, crashed nodes have restarted,
    /// and paused ones have resumed. A node that was just disturbed gets a second, or the test's
    /// `startup_time`, to recover and listen. Clocks keep their errors, because correcting one
    /// would be another jump.
    ///
    /// If the faults lasted longer than two seconds, this also waits for their duration minus two
    /// seconds, because retransmissions and retries may have backed off for that long.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use service::{Client, Failure, Trial};
    /// # use proptest::prelude::Just;
    /// # #[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
    /// # enum Op { Increment, Read }
    /// # async fn ask(_: Client, _: Op) -> Result<u64, Failure> { Ok(0) }
    /// # async fn test(trial: Trial) {
    /// # let replicas = trial.nodes("replica", 3..=3);
    /// let script = trial.script(ask);
    /// script.clients(3, || Just(Op::Increment)).await;
    ///
    /// // Read the final state from each replica, once all of them can answer.
    /// trial.heal().await;
    /// script.call_each(&replicas, Op::Read).await;
    /// let history = script.history();
    /// # }
    /// ```
    pub async fn heal(&self) {
        self.shared.healed().await;
    }
}

/// Runs a test's body, and judges the assertions that its machines report meanwhile.
pub async fn watch_assertions(trial: &Trial, body: impl Future<Output = Verdict>) -> Verdict {
    trial.shared.watch_assertions(body).await
}

/// Runs a plain test, and passes it the test's only machine. The first run skips the test.
pub async fn run_alone(trial: &Trial, test: impl AsyncFnOnce(Machine) -> Verdict) -> Verdict {
    trial.shared.run_alone(async { test(trial.client()).await }).await
}

/// Runs a function as a plain test.
pub async fn run_function(
    trial: &Trial,
    name: &str,
    test: impl FnOnce() -> Verdict + Send + 'static,
) -> Verdict {
    trial.shared.run_alone(trial.shared.run_function(name, test)).await
}

/// Restores the test's own types in a history.
pub(crate) fn typed<Op: DeserializeOwned, Ret: 'static>(lines: Lines) -> History<Op, Ret> {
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
