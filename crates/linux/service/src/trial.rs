//! The API that a test's body uses during one run of a service.

use crate::evidence::Fact;
use crate::execution::SharedRun;
use crate::scenario::vary::Varied;
use crate::workload::{ChangeKind, Life, Lines, MemberChange, Request, Task, Workload};
pub use crate::workload::{Client, Failure};
use checkers::Verdict;
use explorer::signature::error_anomaly;
use history::{Event, History, What};
use node::NodeId;
use proptest::strategy::Strategy;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::borrow::Borrow;
use std::fmt::Debug;
use std::future::Future;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::pin::Pin;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::Duration;

/// A handle to one run of a case. The test uses it to start nodes, run clients and wait for the
/// faults to end.
///
/// The test function runs once per case, each time from scratch. It starts nodes, runs clients,
/// waits for the faults to end, and checks the result.
#[derive(Clone)]
pub struct Trial {
    pub(crate) shared: SharedRun,
}

/// A simulated machine that runs one node of the service. The case decides when it crashes, pauses
/// or is partitioned.
#[derive(Clone)]
pub struct Machine {
    pub(crate) shared: SharedRun,
    pub(crate) id: NodeId,
}

/// The output of a node's future. A node that exits on its own fails the test, and this value gives
/// the reason.
pub trait Ending {
    /// Describes why the node exited.
    fn why(self) -> String;
}

impl Ending for () {
    fn why(self) -> String {
        "its future returned without an error".into()
    }
}

impl<T, E: Debug> Ending for Result<T, E> {
    fn why(self) -> String {
        self.err().map_or_else(|| ().why(), |error| format!("{error:?}"))
    }
}

/// The never type, which stable Rust can name only as a return type.
type Never = <fn() -> ! as Returns>::Value;

#[doc(hidden)]
pub trait Returns {
    type Value;
}

impl<T> Returns for fn() -> T {
    type Value = T;
}

/// For a node that loops forever.
impl Ending for Never {
    fn why(self) -> String {
        self
    }
}

/// The return type of a test's body: a verdict, `()` if it uses assertions, or a `Result` of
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

/// A test's body with its type erased, so that each test does not compile the runner again.
pub type Body<'a> = &'a (dyn Fn(Trial) -> Pin<Box<dyn Future<Output = Verdict> + 'a>> + Sync);

impl Trial {
    pub(crate) fn on(shared: SharedRun) -> Self {
        Self { shared }
    }

    /// Returns the machine with this name. Declare every machine before the clients start.
    #[must_use]
    pub fn node(&self, name: &str) -> Machine {
        let id = self.shared.machines(name, 1..=1)[0];
        Machine { shared: self.shared.clone(), id }
    }

    /// Returns a group of machines with this name. Each case picks their number from `count`, and
    /// shrinking reduces it.
    ///
    /// # Panics
    /// If the range is empty or starts at 0.
    #[must_use]
    pub fn nodes(&self, name: &str, count: RangeInclusive<u16>) -> Vec<Machine> {
        assert!(*count.start() > 0 && !count.is_empty(), "{name}: {count:?}: expected 1 or more");
        let ids = self.shared.machines(name, count).into_iter();
        ids.map(|id| Machine { shared: self.shared.clone(), id }).collect()
    }

    /// Returns one of `values` for a setting of the service, such as the number of entries after
    /// which it takes a snapshot. A case is short, so it reaches such code only with a small value.
    ///
    /// The first value is the usual one: the first run has it, and shrinking returns to it where it
    /// can. Other cases draw each value with equal odds, and save its `Debug` text. Call this
    /// before the clients start.
    ///
    /// # Panics
    /// If there is no value, or if an earlier call had the same name and other values.
    pub fn vary<T: Debug>(&self, name: &str, values: impl IntoIterator<Item = T>) -> T {
        let mut values = Vec::from_iter(values);
        assert!(!values.is_empty(), "vary: {name:?} has no value");

        let texts = values.iter().map(|value| format!("{value:?}")).collect();
        values.swap_remove(self.shared.vary(Varied { name: name.to_owned(), values: texts }))
    }

    /// Returns the machine on which the body itself runs, for [`partition`](Self::partition) and
    /// the other faults on links.
    ///
    /// A body that calls neither [`clients`](Self::clients) nor [`script`](Self::script) is its own
    /// client: it connects to the servers and asserts. By default it gets no generated faults.
    ///
    /// # Panics
    /// If the test has clients or a script.
    #[must_use]
    pub fn client(&self) -> Machine {
        Machine { shared: self.shared.clone(), id: self.shared.tester() }
    }

    /// Runs a plain test, which gets its only machine. The first run skips it.
    #[doc(hidden)]
    pub async fn run_alone(&self, test: impl AsyncFnOnce(Machine) -> Verdict) -> Verdict {
        self.shared.run_alone(async { test(self.client()).await }).await
    }

    /// Runs a function as a plain test.
    #[doc(hidden)]
    pub async fn run_function(
        &self,
        name: &str,
        test: impl FnOnce() -> Verdict + Send + 'static,
    ) -> Verdict {
        self.shared.run_alone(self.shared.run_function(name, test)).await
    }

    /// Runs the case's operations and waits for them to end. They are divided among at most the
    /// given number of clients, each on its own machine. Call this once.
    ///
    /// `ops` returns the strategy for operations, such as `|| any::<Op>()`. Operations are saved in
    /// case files, so they must survive serialization unchanged. `ask` performs one operation. The
    /// history records its answer as `ok`, and an error or a timeout as `info` (outcome unknown).
    ///
    /// Use [`requests`](Self::requests) if `ask` needs a request id, and [`script`](Self::script)
    /// to add calls of your own to the history.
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
    /// If the test enables the faults `retry` or `duplicate_request`, `ask` may be called several
    /// times for one operation, with the same [`Request::id`] and possibly another server. The
    /// history has one operation for all attempts, whose result is the first answer. If no attempt
    /// is answered, the result is unknown, unless every attempt returned [`Failure::Fail`].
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
        self.shared.assert_no_script();
        self.shared.work(Workload::new(ask).generating(count, ops)).await;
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
    /// and paused ones have resumed. A node that was just disturbed gets a second, or the trial's
    /// `startup_time`, to recover and listen. Clocks keep their errors, because correcting one
    /// would be another jump.
    ///
    /// If the faults lasted longer than two seconds, this also waits for their duration minus two
    /// seconds, because retransmissions and retries may have backed off for that long.
    pub async fn heal(&self) {
        self.shared.healed().await;
    }
}

impl Machine {
    /// Returns the address that the node should listen on. The fault `new_address` changes it.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.shared.address(self.id)
    }

    /// Returns the machine's disk: a folder that starts empty. Synced data survives every crash;
    /// other data may be lost in a power loss. The path differs between runs, so do not include it
    /// in the answers that clients record.
    #[must_use]
    pub fn folder(&self) -> PathBuf {
        self.shared.folder(self.id)
    }

    /// Runs a node: now, and again after each crash. `life` is called for each start, with the
    /// address to bind.
    pub fn serve<F, Fut>(&self, life: F)
    where
        F: Fn(SocketAddr) -> Fut + Send + Sync + 'static,
        Fut: Future<Output: Ending> + 'static,
    {
        self.shared.serve(self.id, Arc::new(move |address| ended(life(address))));
    }

    /// Runs an unmodified program as this node: now, and again after each crash.
    ///
    /// Each incarnation is a real process with its own statics, whose system calls are simulated.
    /// It must stay in the foreground. Its output appears in the story, and its exit is a failure.
    ///
    /// The command's program, arguments, variables and directory are used. It inherits no variables
    /// of the test's, and starts in [`folder`](Self::folder). A program that cannot be started, or
    /// that makes a call that is not modeled, makes the verdict unknown.
    ///
    /// This is not a sandbox: run only programs that you would run anyway.
    pub fn run(&self, command: impl Borrow<Command>) {
        self.shared.run(self.id, command.borrow());
    }

    /// Restarts this node whenever it exits, as systemd or Kubernetes would. Use it for a `main`
    /// that gives up while its database is down. Call this before the node starts.
    ///
    /// A closure exits when it returns, with or without an error, or calls `process::exit`. Its
    /// panic still fails the test, so use `?` where `main` has `expect`. A program is restarted
    /// after any exit, including a panic or a fatal signal. The delay is 100 ms, and grows to 6.4 s
    /// while the node keeps exiting.
    ///
    /// [`Trial::heal`] waits until a node that has exited stays up. The test fails if it keeps
    /// exiting for a minute after the faults, or for `startup_time` if that is longer.
    pub fn restart_on_exit(&self) {
        self.shared.restart_on_exit(self.id);
    }

    /// Makes faults send `SIGTERM` to this machine's program before killing it, as a deployment
    /// would. It is killed if it has not exited after `grace`, and is not restarted before then.
    /// Power losses give no warning. A panic or a crash during shutdown is still a failure.
    ///
    /// This has no effect on a closure.
    pub fn stop_with_sigterm(&self, grace: Duration) {
        self.shared.set_grace(self.id, grace);
    }

    /// Limits the generated faults on this machine, and on all others with its name, to a list such
    /// as `"crash,pause"` or `"none"`. The test's `faults` must include these kinds. Call this
    /// before the clients start.
    ///
    /// # Panics
    /// If a kind is unknown, or hits packets or calls instead of a machine.
    pub fn limit_faults(&self, kinds: &str) {
        let kinds = crate::kinds::kinds(kinds).and_then(crate::scenario::machine_kinds);
        self.shared
            .limit_faults(self.id, kinds.unwrap_or_else(|why| panic!("limit_faults: {why}")));
    }

    /// Lets up to `count` machines with this one's name lose their data or stay down. Call this
    /// before they start.
    ///
    /// Only such machines get the faults `bit_rot` and `wipe`. If one exits within a minute of its
    /// start after those, a power loss or a disk error, it is [lost](Self::is_lost) and the test
    /// goes on, with a warning. A closure's panic still fails the test, so return an error. Once
    /// `count` machines are lost or have lost data, faults spare the disks of the others.
    pub fn may_lose(&self, count: u16) {
        self.shared.allow_losses(self.id, count);
    }

    /// Says how to remove one of the machines with this one's name from their cluster. Some cases
    /// then replace a member, with the fault `replace`. Call this before the clients start.
    ///
    /// `leave` is called again until it succeeds, so it must be safe to repeat. Each attempt gets
    /// 30 s. The member may exit from the first attempt on, and is stopped after the last. It stays
    /// away unless the test also calls [`on_join`](Self::on_join).
    pub fn on_leave<F, Fut>(&self, leave: F)
    where
        F: Fn(MemberChange) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), Failure>> + 'static,
    {
        let leave = Arc::new(move |change| Box::pin(leave(change)) as Task<_>);
        self.shared.on_change(self.id, ChangeKind::Leave, leave);
    }

    /// Says how to add a member that has [left](Self::on_leave). Once `join` has succeeded, the
    /// machine starts on its initial disk, and [`has_joined`](Self::has_joined) is true.
    pub fn on_join<F, Fut>(&self, join: F)
    where
        F: Fn(MemberChange) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), Failure>> + 'static,
    {
        let join = Arc::new(move |change| Box::pin(join(change)) as Task<_>);
        self.shared.on_change(self.id, ChangeKind::Join, join);
    }

    /// Returns whether the machine has left its cluster and [joined](Self::on_join) it again. Its
    /// node must then not found a new cluster. A program gets `TRIBUNAL_JOINED=1` instead.
    #[must_use]
    pub fn has_joined(&self) -> bool {
        self.shared.has_joined(self.id)
    }

    /// Returns whether the machine stays down for good, as [`may_lose`](Self::may_lose) allows, or
    /// has [left](Self::on_leave). Waits for such a machine to get ready end at once.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.shared.is_lost(self.id)
    }

    /// Gives the machine another host name, such as that of an outside service that it stands for.
    pub fn add_alias(&self, name: &str) {
        self.shared.add_alias(self.id, name);
    }

    /// Runs a node that has two versions. Each starts on the files that the other has left.
    ///
    /// If the test lists the fault `upgrade`, a group's machines move to the new version one by
    /// one, each `startup_time` after the previous one, and sometimes back. Otherwise every restart
    /// switches to the other version.
    pub fn upgrade<F, Fut, G, Gut>(&self, old: F, new: G)
    where
        F: Fn(SocketAddr) -> Fut + Send + Sync + 'static,
        Fut: Future<Output: Ending> + 'static,
        G: Fn(SocketAddr) -> Gut + Send + Sync + 'static,
        Gut: Future<Output: Ending> + 'static,
    {
        let old: Life = Arc::new(move |address| ended(old(address)));
        self.shared.serve_versions(self.id, old, Arc::new(move |address| ended(new(address))));
    }

    /// Like [`run`](Self::run), for a program that has two versions. Only the fault `upgrade`,
    /// [`deploy`](Self::deploy) and [`roll_back`](Self::roll_back) switch between them.
    pub fn run_versions(&self, old: impl Borrow<Command>, new: impl Borrow<Command>) {
        self.shared.run_versions(self.id, old.borrow(), new.borrow());
    }
}

/// Boxes a node's future, and converts its output to the reason for its exit.
fn ended(life: impl Future<Output: Ending> + 'static) -> Task<String> {
    Box::pin(async move { life.await.why() })
}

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
