//! The trait for a server under test: how to start it, call it and check its history.

use crate::workload::Operation;
use crate::{Fault, Value};
use std::fmt::Display;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// Why an operation has no answer. Every error becomes [`Failure::Info`], so that `?` is right; say
/// anything else only of what cannot have had, and never will have, an effect.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Failure {
    /// It never takes effect, and why. The connection is as good as before.
    Fail(String),
    /// It never takes effect, and why. The next operation has a connection of its own.
    Lost(String),
    /// Nobody knows whether it did or will take effect, and why. So has the next after this.
    Info(String),
}

impl<E: Display> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::Info(error.to_string())
    }
}

impl Failure {
    /// Why there is no answer.
    pub fn why(&self) -> &str {
        let (Self::Fail(why) | Self::Lost(why) | Self::Info(why)) = self;
        why
    }

    /// The same, of something that comes before any effect.
    pub fn before(self) -> Self {
        match self {
            Self::Info(why) => Self::Lost(why),
            known => known,
        }
    }
}

/// Where a server stands, on this machine and among the others.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Place {
    /// Its number, from 0.
    pub number: usize,
    /// The number of the one that clients ask, where there is a first among them.
    pub first: usize,
    /// Its folder, which outlives its crashes.
    pub folder: PathBuf,
    /// Where it listens, on 127.0.0.1.
    pub port: u16,
    /// The same of every server, and two more ports of each, for what they have to say to each
    /// other.
    pub ports: Vec<[u16; 3]>,
    /// A way to the first port of every server, which [`Fault::FailOver`] cuts.
    pub ways: Vec<u16>,
}

/// A server on trial.
///
/// Only [`command`](Self::command), [`connect`](Self::connect) and [`call`](Self::call) have to be
/// said.
///
/// # Examples
///
/// A server that answers each request line with one line of JSON. Pass it to [`main`](crate::main)
/// to test it.
///
/// ```
/// use observe::{Failure, Place, Register, Service, Value, serde_json};
/// use std::net::SocketAddr;
/// use std::process::Command;
/// use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
/// use tokio::net::TcpStream;
///
/// struct MyServer;
///
/// impl Service for MyServer {
///     type Op = Register;
///     type Client = BufReader<TcpStream>;
///
///     fn command(&self, place: &Place) -> std::io::Result<Command> {
///         let mut command = Command::new("my-server");
///         command.arg(place.port.to_string()).arg(&place.folder);
///         Ok(command)
///     }
///     async fn connect(&self, server: SocketAddr) -> Result<Self::Client, Failure> {
///         Ok(BufReader::new(TcpStream::connect(server).await?))
///     }
///     async fn call(&self, client: &mut Self::Client, op: &Register) -> Result<Value, Failure> {
///         client.write_all(format!("{}\n", serde_json::to_string(op)?).as_bytes()).await?;
///         let mut line = String::new();
///         client.read_line(&mut line).await?;
///         Ok(serde_json::from_str(&line)?)
///     }
/// }
/// ```
pub trait Service {
    /// What clients ask, and with it what the history is held against.
    type Op: Operation;
    /// A connection.
    type Client;

    /// The command that starts a server, at first and after each crash: in the foreground, on its
    /// port of 127.0.0.1, with all that it keeps in its folder.
    ///
    /// # Errors
    /// When something cannot be written that it needs.
    fn command(&self, place: &Place) -> io::Result<Command>;

    /// A connection to a server, which must be ready to answer.
    fn connect(&self, server: SocketAddr) -> impl Future<Output = Result<Self::Client, Failure>>;

    /// Asks, and says what was answered.
    fn call(
        &self,
        client: &mut Self::Client,
        op: &Self::Op,
    ) -> impl Future<Output = Result<Value, Failure>>;

    /// How many servers there are; clients are spread over them.
    fn servers(&self) -> usize {
        1
    }

    /// Whether clients ask only the first one, and the others follow it.
    fn has_first(&self) -> bool {
        false
    }

    /// The user that they run as, for those that refuse to run as root.
    fn user(&self) -> Option<&str> {
        None
    }

    /// The command that says which version this is.
    fn version(&self) -> Option<Command> {
        None
    }

    /// Which faults there are, unless somebody asks for others.
    fn faults(&self) -> Vec<Fault> {
        vec![Fault::Crash, Fault::Pause, Fault::Cut]
    }

    /// How long an answer is waited for.
    fn patience(&self) -> Duration {
        Duration::from_secs(1)
    }

    /// What is held against it, as flags of `tribunal check`.
    fn judge(&self) -> String {
        Self::Op::JUDGE.to_owned()
    }

    /// What it does not promise, as flags of `tribunal check`: this should be seen to be broken.
    fn beyond(&self) -> Option<String> {
        None
    }

    /// Done once, before clients come: tables, for example.
    fn prepare(&self, _server: SocketAddr) -> impl Future<Output = Result<(), Failure>> {
        async { Ok(()) }
    }

    /// Makes this server the first, since the one before has been killed; see [`Fault::FailOver`].
    fn promote(&self, _server: SocketAddr) -> impl Future<Output = Result<(), Failure>> {
        async { Err(Failure::Fail("this server has no replica".into())) }
    }

    /// Takes from a killed server's folder what it had not synced, and says what that was; see
    /// [`Fault::PowerLoss`].
    fn lose_power(&self, _place: &Place) -> impl Future<Output = io::Result<String>> {
        async {
            Err(io::Error::other("power_loss: Tribunal cannot tell what this server has synced"))
        }
    }
}
