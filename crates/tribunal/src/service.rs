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
//! [check the history with your own code](crate::checkers::Verdict#examples). A test can also make
//! its calls itself, with a [`Script`] or as [its own client](Trial::client).
//!
//! # What fails a case
//!
//! - The test function returns a violation or an `Err`.
//! - Anything panics, even in a task, unless the test has `allow_caught_panics`.
//! - A node's future returns or its process ends, unless it has [`Machine::restart_on_exit`].
//! - An invariant such as [`agree`](crate::agree), or an assertion of Antithesis's SDK, is broken.
//! - The test function is stuck, or a server does not work again after the faults have ended.
//!
//! # Faults
//!
//! List the kinds in the option `faults`, as in `"crash,partition"` or `"default,dns"`. The page
//! of [`FaultKind`](crate::prelude::FaultKind) describes each, and says which a test with clients
//! gets by default. That of [`#[tribunal::test]`](macro@crate::test) has the other options.
//!
//! - `retry` and `duplicate_request` are defaults with [`Trial::requests`].
//! - By default, `error_reply` hits only a node's requests to another group. If you list it, it
//!   also hits those of clients and those within a group.
//! - `bit_rot` and `wipe` need [`Machine::may_lose`], `upgrade` needs [`Machine::upgrade`], and
//!   `replace` needs [`Machine::on_leave`].
//!
//! The compiler checks the names:
//!
//! ```compile_fail
//! #[tribunal::test(faults = "crash,pase")]
//! async fn misspelled(_: tribunal::Trial) {}
//! ```

pub use service::{
    Client, Container, Ending, Failure, Judgement, Machine, MemberChange, Mount, Request, Script,
    Trial, keep_connection, sequence,
};

/// The names that the test of a service or a program usually needs.
// `crate::prelude` cannot have them: `Client`, `Failure` and `Trial` would be ambiguous in a
// protocol's test that also imports its own with `*`.
pub mod prelude {
    #[doc(no_inline)]
    pub use {
        super::{Client, Failure, Machine, Request, Script, Trial, keep_connection, sequence},
        crate::prelude::{Anomaly, History, Model, Outcome, Verdict, linearizable},
        crate::prelude::{Deserialize, Just, Serialize, Strategy, any, prop_oneof},
    };
}
