//! The API for one machine of a service test: what it runs, and how it may fail.
//!
//! A machine runs either an *in-process node*, which is a function of the test, or a *program*.
//! `scripted` adds the faults that a test injects itself, and `real_servers` the setup of programs.

use crate::execution::SharedRun;
use crate::workload::{ChangeKind, Errand, Failure, Life, MemberChange, Task, box_node_code};
use node::NodeId;
use std::borrow::Borrow;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

/// A simulated machine, with a host name, an address and a disk. It runs one node of the service.
///
/// [`Trial::node`](crate::Trial::node) declares a machine, and [`serve`](Self::serve) or
/// [`run`](Self::run) starts its node. The case decides when it crashes, pauses or is partitioned.
/// A test can also inject faults itself, with methods such as [`crash`](Self::crash).
///
/// # Examples
///
/// A function of the test, and a program that it talks to:
///
/// ```no_run
/// # use service::Trial;
/// # use std::{net::SocketAddr, process::Command};
/// # async fn serve(_: SocketAddr, _: &str) {}
/// # async fn test(trial: Trial) {
/// let database = trial.node("redis");
/// let mut redis = Command::new("redis-server");
/// redis.args(["--protected-mode", "no", "--appendonly", "yes"]);
/// database.run(redis);
/// database.wait_for_port(6379).await;
///
/// trial.node("api").serve(|address| serve(address, "redis://redis:6379"));
/// # }
/// ```
#[derive(Clone)]
pub struct Machine {
    pub(crate) shared: SharedRun,
    pub(crate) id: NodeId,
}

impl Machine {
    /// Returns the address that the node should listen on. The fault `new_address` changes it.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.shared.address(self.id)
    }

    /// Returns the directory of the machine's disk, which starts empty. Faults affect no other
    /// files.
    ///
    /// Use it through `std::fs`, `tokio::fs` or any library. Synced data survives every crash, and
    /// a power loss may discard the rest. That includes a new name or a rename, until its directory
    /// is synced. The path differs between runs, so do not include it in the answers that clients
    /// record.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use service::Trial;
    /// # async fn serve(_: std::net::SocketAddr, _: std::path::PathBuf) {}
    /// # async fn test(trial: Trial) {
    /// let server = trial.node("server");
    /// let log = server.folder().join("log");
    /// server.serve(move |address| serve(address, log.clone()));
    /// # }
    /// ```
    #[must_use]
    pub fn folder(&self) -> PathBuf {
        self.shared.folder(self.id)
    }

    /// Runs a function as this machine's node: now, and again after each crash.
    ///
    /// `start` gets the address to listen on, and its future runs on the machine's own tokio
    /// runtime. The test fails if that future returns or panics, so handle the errors of single
    /// connections. A crash runs no destructors.
    ///
    /// Each start of such an *in-process node* has new statics, as a new process would. But what
    /// `start` has captured is shared with the test and survives a crash, so create the node's
    /// state inside it.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use service::Trial;
    /// # use std::{io, net::SocketAddr};
    /// # use tokio::{io::AsyncWriteExt, net::TcpListener};
    /// async fn greet(address: SocketAddr) -> io::Result<()> {
    ///     let listener = TcpListener::bind(address).await?;
    ///     loop {
    ///         let (mut stream, _) = listener.accept().await?;
    ///         tokio::spawn(async move { stream.write_all(b"hello").await });
    ///     }
    /// }
    ///
    /// # async fn test(trial: Trial) {
    /// trial.node("server").serve(greet);
    /// # }
    /// ```
    pub fn serve<F, Fut>(&self, start: F)
    where
        F: Fn(SocketAddr) -> Fut + Send + Sync + 'static,
        Fut: Future<Output: Ending> + 'static,
    {
        self.shared.serve(self.id, life(start));
    }

    /// Runs a future on this machine's in-process node, and returns its output. Use it to test a
    /// library that has no port.
    ///
    /// The future runs on the node's runtime and with its statics, so it can find a handle that the
    /// node has put into one. It suffers the node's pauses and disk faults, but no partition. It
    /// goes on if its caller gives up.
    ///
    /// # Errors
    /// [`Failure::Fail`] if the node is down, and [`Failure::Info`] if it stops during the call.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use service::{Failure, Trial};
    /// # use std::{path::Path, sync::OnceLock};
    /// # struct Queue;
    /// # impl Queue { fn open(_: &Path) -> Self { Self } async fn len(&self) -> usize { 0 } }
    /// static QUEUE: OnceLock<Queue> = OnceLock::new();
    ///
    /// # async fn test(trial: Trial) -> Result<(), Failure> {
    /// let machine = trial.node("queue");
    /// let folder = machine.folder();
    /// machine.serve(move |_| {
    ///     QUEUE.get_or_init(|| Queue::open(&folder));
    ///     std::future::pending::<()>()
    /// });
    /// let len = machine.call(async || QUEUE.wait().len().await).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn call<T: Send + 'static>(
        &self,
        work: impl AsyncFnOnce() -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let errand = box_node_code(move || -> Errand<T> {
            Box::new(move || Box::pin(async move { work().await }))
        });
        self.shared.call_node(self.id, errand).await
    }

    /// Runs an unmodified program as this node: now, and again after each crash.
    ///
    /// Each incarnation is a real process with its own statics, whose system calls are simulated.
    /// It must stay in the foreground. Its output appears in the trace, and its exit is a failure.
    ///
    /// The command's program, arguments, variables and directory are used. It inherits no variables
    /// of the test's, and starts in [`folder`](Self::folder). A program that cannot be started, or
    /// that makes a call that is not modeled, makes the verdict unknown.
    ///
    /// This is not a sandbox: run only programs that you would run anyway.
    ///
    /// # Examples
    ///
    /// For a binary of your own package, name it with `env!("CARGO_BIN_EXE_ticket-server")`.
    ///
    /// ```no_run
    /// # use service::Trial;
    /// # use std::process::Command;
    /// # async fn test(trial: Trial) {
    /// let server = trial.node("server");
    /// let mut command = Command::new("ticket-server");
    /// command.env("LISTEN", server.address().to_string());
    /// server.run(command);
    /// # }
    /// ```
    pub fn run(&self, command: impl Borrow<Command>) {
        self.shared.run(self.id, command.borrow());
    }

    /// Restarts this node whenever it exits, as systemd or Kubernetes would. Use it for a `main`
    /// that gives up while its database is down. Call this before the node starts.
    ///
    /// An in-process node exits when it returns, with or without an error, or calls
    /// `process::exit`. Its panic still fails the test, so use `?` where `main` has `expect`. A
    /// program is restarted after any exit, including a panic or a fatal signal. The delay is
    /// 100 ms, and grows to 6.4 s while the node keeps exiting.
    ///
    /// [`Trial::heal`](crate::Trial::heal) waits until a node that has exited stays up. The test
    /// fails if it keeps exiting for a minute after the faults, or for `startup_time` if that is
    /// longer.
    pub fn restart_on_exit(&self) {
        self.shared.restart_on_exit(self.id);
    }

    /// Makes faults send `SIGTERM` to this machine's program before killing it, as a deployment
    /// would. It is killed if it has not exited after `grace`, and is not restarted before then.
    /// Power losses give no warning. A panic or a crash during shutdown is still a failure.
    ///
    /// This has no effect on an in-process node.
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
        let parsed = crate::kinds::kinds(kinds).and_then(crate::scenario::machine_kinds);
        let kinds = parsed.unwrap_or_else(|why| panic!("limit_faults: {why}"));
        self.shared.limit_faults(self.id, kinds);
    }

    /// Lets up to `count` machines with this one's name lose their data or stay down. Call this
    /// before they start.
    ///
    /// Only such machines get the faults `bit_rot` and `wipe`. If one exits within a minute of its
    /// start because of those, a disk error or a write that a power loss has discarded, it is
    /// [lost](Self::is_lost) and the test goes on, with a warning. An in-process node's panic still
    /// fails the test, so return an error. Once `count` machines are lost or have lost data, faults
    /// spare the others' disks.
    pub fn may_lose(&self, count: u16) {
        self.shared.allow_losses(self.id, count);
    }

    /// Registers the function that removes a member from the cluster of the machines with this
    /// name. Some cases then replace a member, with the fault `replace`. Call this before the
    /// clients start.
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

    /// Registers the function that adds a member that has [left](Self::on_leave). Once `join` has
    /// succeeded, the machine starts on its initial disk, and [`has_joined`](Self::has_joined) is
    /// true.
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
    /// has [left](Self::on_leave). Waiting for such a machine to become ready returns immediately.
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
        self.shared.serve_versions(self.id, life(old), life(new));
    }

    /// Like [`run`](Self::run), for a program that has two versions. Only the fault `upgrade`,
    /// [`deploy`](Self::deploy) and [`roll_back`](Self::roll_back) switch between them.
    pub fn run_versions(&self, old: impl Borrow<Command>, new: impl Borrow<Command>) {
        self.shared.run_versions(self.id, old.borrow(), new.borrow());
    }
}

/// Erases the types of a node's function, and converts its output to the reason for its exit.
fn life<F, Fut>(start: F) -> Life
where
    F: Fn(SocketAddr) -> Fut + Send + Sync + 'static,
    Fut: Future<Output: Ending> + 'static,
{
    box_node_code(move || -> Life {
        Arc::new(move |address| {
            let node = start(address);
            Box::pin(async move { node.await.why() })
        })
    })
}

/// The output of an in-process node's future: `()`, a `Result` or `!`. A node that exits on its own
/// fails the test, and this value gives the reason.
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

/// For a node that loops forever.
impl Ending for ! {
    fn why(self) -> String {
        self
    }
}
