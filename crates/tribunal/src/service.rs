//! Tests a service or a program under crashes, partitions and other faults.
//!
//! A service on tokio runs unchanged, also with axum, tonic or an embedded database, because a
//! simulated kernel answers its system calls. The test function takes a [`Trial`]. It declares the
//! machines, runs the clients, and checks their history.
//!
//! # A complete test
//!
//! Besides [the crate's setup](crate#setup), this test needs tokio:
//!
//! ```toml
//! [dev-dependencies]
//! tokio = { version = "1", features = ["io-util", "net"] }
//! ```
//!
//! ```no_run
//! use std::{io, net::SocketAddr};
//! use tokio::io::{AsyncReadExt, AsyncWriteExt};
//! use tokio::net::{TcpListener, TcpStream};
//! use tribunal::checkers::models::{FetchAndAdd, FetchAndAddOp, Fetched};
//! use tribunal::service::prelude::*;
//!
//! // Your service. This one hands out 0, 1, 2, … and has a bug: a crash resets its counter.
//! async fn serve(address: SocketAddr) -> io::Result<()> {
//!     let listener = TcpListener::bind(address).await?;
//!     for ticket in 0.. {
//!         let (mut stream, _) = listener.accept().await?;
//!         let _ = stream.write_i64(ticket).await;
//!     }
//!     Ok(())
//! }
//!
//! async fn request(client: Client, _: FetchAndAddOp) -> Result<Fetched, Failure> {
//!     Ok(Fetched(TcpStream::connect(client.server).await?.read_i64().await?))
//! }
//!
//! #[tribunal::test(faults = "crash,partition,pause")]
//! # async fn attribute(_: Trial) {}
//! async fn tickets_count_up(trial: Trial) -> Verdict {
//!     trial.node("server").serve(serve);
//!     let history = trial.clients(3, || Just(FetchAndAddOp::FetchAndAdd(1)), request).await;
//!     linearizable(&FetchAndAdd(0), &history)
//! }
//! ```
//!
//! `cargo test` runs up to 200 cases, each with other operations, faults and thread schedules. One
//! fails, and is shrunk to this [trace](crate#read-and-replay-a-failure):
//!
//! ```text
//! …::tickets_count_up   VIOLATED   not linearizable: … had already returned Fetched(0)
//!   seed 0x5ced380209576481 · shrunk to 1 node, 2 ops, 1 fault · digest 0f905c6a0815dc8a
//!            client 0          server
//!   0.0 ms   invoke FetchAndAdd(1)
//!   3.0 ms                     8 bytes ─▶ client 0
//!   3.0 ms                     FAULT crash and immediate restart
//!   4.0 ms   ok Fetched(0)
//!   4.0 ms                     start, incarnation 2
//!   4.0 ms   invoke FetchAndAdd(1)
//!   7.0 ms                     8 bytes ─▶ client 0
//!   8.0 ms   ok Fetched(0)
//! ```
//!
//! To survive a crash, a service must keep its files in [`Machine::folder`]. That disk can also
//! fill up or fail a sync. A service that then gives up needs [`Machine::restart_on_exit`].
//!
//! To test an executable instead of a function, such as your own binary or PostgreSQL, start it
//! with [`Machine::run`].
//!
//! # Your own operations and model
//!
//! [`Trial::clients`] takes a proptest strategy for the operations, and a function that performs
//! one. An error of that function is a [`Failure`]: `?` records the outcome as unknown, which is no
//! violation. A [`Model`](crate::checkers::Model) says which results are correct if operations run
//! one at a time:
//!
//! ```no_run
//! use tokio::io::{AsyncReadExt, AsyncWriteExt};
//! use tokio::net::TcpStream;
//! use tribunal::service::prelude::*;
//! # async fn serve(_: std::net::SocketAddr, _: std::path::PathBuf) {}
//!
//! #[tribunal::message] // derives `Clone`, `Eq`, `Hash`, `Debug` and serde's traits
//! enum Op {
//!     Read,
//!     Add(u8),
//! }
//!
//! /// Performs an operation. The server answers each with its total.
//! async fn request(client: Client, op: Op) -> Result<u64, Failure> {
//!     let mut stream = TcpStream::connect(client.server).await?;
//!     match op {
//!         Op::Read => stream.write_u8(0).await?,
//!         Op::Add(amount) => stream.write_u8(amount).await?,
//!     }
//!     Ok(stream.read_u64().await?)
//! }
//!
//! struct Total;
//!
//! impl Model for Total {
//!     type Op = Op;
//!     type Ret = u64;
//!     type State = u64;
//!     type Key = (); // there is only one object
//!
//!     fn key(&self, _: &Op) {}
//!     fn initial(&self, _: &()) -> u64 {
//!         0
//!     }
//!     // Returns the next state, or `None` if `ret` is impossible. An unknown outcome has none.
//!     fn step(&self, total: &u64, op: &Op, ret: Option<&u64>) -> Option<u64> {
//!         let next = match op {
//!             Op::Read => *total,
//!             Op::Add(amount) => total + u64::from(*amount),
//!         };
//!         ret.is_none_or(|ret| *ret == next).then_some(next)
//!     }
//! }
//!
//! #[tribunal::test(seeds = 100)]
//! # async fn attribute(_: Trial) {}
//! async fn the_total_is_linearizable(trial: Trial) -> Verdict {
//!     let server = trial.node("server");
//!     let folder = server.folder();
//!     server.serve(move |address| serve(address, folder.clone()));
//!
//!     let ops = || prop_oneof![Just(Op::Read), (1..10u8).prop_map(Op::Add)];
//!     let history = trial.clients(3, ops, request).await;
//!     linearizable(&Total, &history)
//! }
//! ```
//!
//! There are also [ready-made models](crate::checkers::models), and you can
//! [check the history with your own code](Verdict#examples). A test can also make its calls itself,
//! with a [`Script`] or as [its own client](Trial::client).
//!
//! # What fails a case
//!
//! - The test function returns a violation or an `Err`.
//! - Anything panics, even in a task, unless the test has `allow_caught_panics`.
//! - A node's future returns or its process ends, unless it has [`Machine::restart_on_exit`].
//! - An invariant such as [`agree`](crate::agree) is broken.
//! - The test function is stuck, or a server no longer answers after the faults have ended.
//!
//! # Faults
//!
//! List the kinds in the option `faults`, as in `"crash,partition"` or `"default,reset"`. The page
//! of [`#[tribunal::test]`](macro@crate::test) has the other options. A test with clients gets
//! these by default:
//!
//! | kind | effect |
//! |---|---|
//! | `crash`, `restart`, `crash_loop` | a process is killed, and restarts later, at once or repeatedly. Its writes survive |
//! | `power_loss` | a machine loses power, and may lose unsynced data |
//! | `pause` | a process is paused while its clocks keep running, and threads are preempted |
//! | `partition` | the network drops messages in one or both directions. Its other name is `cut` |
//! | `delay`, `loss`, `slow_link` | a message is late or lost, or one link is slow. TCP retransmits |
//! | `small_buffers` | TCP sockets have buffers of 8 KiB, so large writes are short |
//! | `failed_sync`, `slow_sync`, `full_disk` | a sync fails or is slow, or the disk is full |
//! | `wall_offset`, `wall_drift`, `wall_jump` | a wall clock is off, drifts or jumps |
//! | `rate` | a monotonic clock runs fast or slow |
//! | `client_crash` | a client crashes during a call, whose outcome stays unknown |
//!
//! It gets these only if it lists them:
//!
//! | kind | effect |
//! |---|---|
//! | `retry`, `duplicate_request` | a client sends a request again. See [`Trial::requests`] |
//! | `reset`, `half_open` | one connection is reset, or goes silent for good |
//! | `error_reply` | an HTTP request gets 429 or a 5xx, before or after it has taken effect |
//! | `dns`, `new_address` | lookups of a machine's name are slow or fail, or it restarts at another address |
//! | `early_crash` | a machine is killed during its first start |
//! | `reboot` | a machine loses power, and its monotonic clock restarts from 0 |
//! | `clock_step` | a wall clock jumps by minutes or hours |
//! | `stalled_sync` | syncs block for seconds, while the machine's other threads run |
//! | `bit_rot`, `wipe` | a machine restarts with corrupt data, or with its initial disk. See [`Machine::may_lose`] |
//! | `upgrade` | a machine restarts with its other version. See [`Machine::upgrade`] |
//! | `replace` | a member leaves its cluster and joins again. See [`Machine::on_leave`] |
//!
//! The compiler checks the names:
//!
//! ```compile_fail
//! #[tribunal::test(faults = "crash,pase")]
//! async fn misspelled(_: tribunal::Trial) {}
//! ```

pub use service::{Client, Container, Ending, Failure, Judgement, Machine, MemberChange, Mount};
#[doc(hidden)]
pub use service::{DiskModel, KINDS, NOT_EXERCISED, Options};
pub use service::{Request, Script, Trial, keep_connection, sequence};

use explorer::subject::{Error, Subject};
use explorer::{Budget, CaseOptions, Engine, Expected, Verdict, signature};
use process_pool::test_program::Role;
use service::{Body, Limits, Service, Trials};
use std::future::Future;
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use test_runner::Settings;
use world::Faults;

/// The names that the test of a service or a program usually needs.
// `crate::prelude` cannot have them: `Client`, `Failure` and `Trial` would be ambiguous in released
// programs that also import their own with `*`.
pub mod prelude {
    #[doc(no_inline)]
    pub use {
        super::{Client, Failure, Machine, Request, Script, Trial, keep_connection, sequence},
        crate::prelude::{Anomaly, History, Model, Outcome, Verdict, linearizable},
        crate::prelude::{Deserialize, Just, Serialize, Strategy, any, prop_oneof},
    };
}

/// A test program of a package.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Target {
    /// The library's unit tests.
    Library,
    /// A binary's unit tests.
    Binary(&'static str),
    /// An integration test, by its crate's name.
    Test(&'static str),
}

/// The settings that `#[tribunal::test]` collects, besides its [`Options`].
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Test {
    /// The test's path, starting with the crate's name.
    pub name: &'static str,
    /// The package's name.
    pub package: &'static str,
    /// The package's folder.
    pub manifest: &'static str,
    /// The test program that contains it.
    pub target: Target,
    /// The number of cases to run.
    pub seeds: u64,
    /// The maximum number of calls in a case.
    pub calls: u16,
    /// The wall-clock time limit of a case, in seconds.
    pub deadline_s: u64,
    /// The kinds of faults, separated by commas. Empty selects the default kinds.
    pub faults: &'static str,
    /// The package features that it needs, separated by commas.
    pub features: &'static str,
    /// The folder for its repros, relative to the package.
    pub repros: &'static str,
    /// Whether the test expects a violation.
    pub violated: bool,
    /// Whether to shrink a failing case.
    pub shrink: bool,
}

/// Identifies the test program that is being compiled, from cargo's environment variables.
#[doc(hidden)]
pub const fn target(
    crate_name: &'static str,
    binary: Option<&'static str>,
    scratch: Option<&'static str>,
) -> Target {
    match (scratch, binary) {
        // Cargo sets `CARGO_TARGET_TMPDIR` only for integration tests.
        (Some(_), _) => Target::Test(crate_name),
        (None, Some(binary)) => Target::Binary(binary),
        (None, None) => Target::Library,
    }
}

/// Runs a test. It starts the test program again to run the trial, and reports the result. In that
/// second process, it runs the trial itself.
///
/// # Panics
/// If the trial cannot run, or its verdict is not the expected one.
#[doc(hidden)]
#[track_caller]
pub fn test<F, Fut>(test: &Test, body: F)
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    test_with(test, &Options::default(), body);
}

/// Like [`test()`], with further settings.
///
/// # Panics
/// If the trial cannot run, or its verdict is not the expected one.
#[doc(hidden)]
#[track_caller]
pub fn test_with<F, Fut>(test: &Test, options: &Options, body: F)
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    test_runner::conclude(tell_with(test, options, body));
}

/// Like [`test()`], but returns the report as text.
///
/// # Errors
/// The report, if the trial cannot run or its verdict is not the expected one.
#[doc(hidden)]
pub fn tell<F, Fut>(test: &Test, body: F) -> Result<String, String>
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    tell_with(test, &Options::default(), body)
}

/// Like [`tell`], with further settings.
///
/// # Errors
/// The report, if the trial cannot run or its verdict is not the expected one.
#[doc(hidden)]
pub fn tell_with<F, Fut>(test: &Test, options: &Options, body: F) -> Result<String, String>
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    let erased = |trial| -> Pin<Box<dyn Future<Output = Verdict> + '_>> {
        let body = &body;
        Box::pin(async move { body(trial).await.verdict() })
    };
    run(test, options, &erased)
}

fn run<'a>(test: &'a Test, options: &'a Options, body: Body<'a>) -> Result<String, String> {
    if Role::current().is_some() {
        service::configure(*options);
    }
    let checked = service::supported().and_then(|()| service::kinds(test.faults));
    checked.map_err(|why| format!("{}: {why}", test.name))?;
    test_runner::run(&ServiceTest { test, options, body })
}

struct ServiceTest<'a> {
    test: &'a Test,
    options: &'a Options,
    body: Body<'a>,
}

impl ServiceTest<'_> {
    /// Returns the service that the test declares, and the engine for its cases. If `loud`, the
    /// nodes' output is shown. The `chosen` kinds of faults replace those of the test.
    fn declare(
        &self,
        loud: bool,
        chosen: Option<Faults>,
    ) -> Result<(Service, Arc<dyn Engine>), Error> {
        let Self { test, body, .. } = *self;
        let strace = test_runner::overrides::strace();
        let deadline = Duration::from_secs(test.deadline_s);
        let limits = Limits { deadline, loud, strace, unlisted_faults: None };
        let (mut service, engine) = service::campaign(test.name, body, limits)?;
        let listed = service::kinds(test.faults).map_err(Error::NotStarted)?;
        let listed = (!test.faults.trim().is_empty()).then_some(listed);
        let refuse = |why| Error::Unsupported(format!("{}: {why}", test.name));
        service.set_faults(chosen.or(listed)).map_err(refuse)?;
        if chosen.is_none() {
            service.imply_replacements();
        }
        service.calls = test.calls;
        if test.violated {
            service.expected = Expected::Violated;
        }
        Ok((service, engine))
    }
}

impl test_runner::Test for ServiceTest<'_> {
    fn name(&self) -> &str {
        self.test.name
    }

    #[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
    fn settings(&self) -> Settings {
        let Test { seeds, violated, shrink, manifest, repros, .. } = *self.test;
        let except =
            self.options.ignore.iter().map(|(pattern, text)| signature::pattern(pattern, text));
        let budget = Budget { except: except.collect(), ..Budget::seeds(seeds) };
        Settings {
            budget: test_runner::overrides::apply(budget, !violated),
            expects_pass: !violated,
            expected: self.options.expected.map(str::to_owned),
            shrinks: shrink,
            seed: std::env::var("TRIBUNAL_SEED").ok(),
            saved: Path::new(manifest).join(repros),
            package: Some(manifest.into()),
        }
    }

    fn with_subject(
        &self,
        budget: Budget,
        loud: bool,
        work: &mut dyn FnMut(&dyn Subject, Budget),
    ) -> Result<(), Error> {
        if let Some(kind) =
            budget.narrow.faults.and_then(|faults| faults.without(service::ALL_KINDS).all().next())
        {
            return Err(Error::Unsupported(format!(
                "the fault {kind} is not available for a service"
            )));
        }
        let (service, engine) = self.declare(loud, budget.narrow.faults)?;
        let narrow = CaseOptions { engine: Some(engine), ..budget.narrow };
        work(&Trials::new(&service, narrow.clone()), Budget { narrow, ..budget });
        Ok(())
    }

    fn serve_cases(&self) -> io::Result<()> {
        service::answer(self.body)
    }

    fn debug(&self, path: &Path) -> Result<Verdict, String> {
        service::run_in_process(self.test.name, self.body, path)
    }

    /// Runs a command from an earlier release's command line. `command` is JSON with the arguments
    /// and the working directory. The caller expects the output on standard input's descriptor.
    #[cfg(feature = "cli")]
    fn legacy_command(&self, command: &str) -> Result<u8, String> {
        #[derive(explorer::serde::Deserialize)]
        #[serde(crate = "explorer::serde")]
        struct Command {
            words: Vec<String>,
            here: std::path::PathBuf,
        }
        let Command { words, here } =
            serde_json::from_str(command).map_err(|error| error.to_string())?;
        let (service, engine) = self.declare(false, None).map_err(|error| error.to_string())?;
        let ready =
            std::env::set_current_dir(here).and_then(|()| process_pool::child::print_to_stdin());
        ready.map_err(|error| error.to_string())?;
        Ok(cli::run_on(engine, &vec![Box::new(service)], words.into_iter().map(Into::into)))
    }

    #[cfg(not(feature = "cli"))]
    fn legacy_command(&self, _: &str) -> Result<u8, String> {
        Err("this command line is older than the package's Tribunal: update it".into())
    }

    fn exit(&self) -> fn(i32) -> ! {
        service::exit
    }
}
