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

/// The reason why an operation has no result.
///
/// Every error converts to [`Failure::Info`], so `?` is always safe. Use the other variants only if
/// the operation has not taken effect and never will.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Failure {
    /// The operation definitely failed. The connection is still usable.
    Fail(String),
    /// The operation definitely failed. The client reconnects before its next operation.
    Lost(String),
    /// The outcome is unknown: the operation may have taken effect, or may do so later. The client
    /// reconnects before its next operation.
    Info(String),
}

impl<E: Display> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::Info(error.to_string())
    }
}

impl Failure {
    /// Returns the error message.
    pub fn why(&self) -> &str {
        let (Self::Fail(why) | Self::Lost(why) | Self::Info(why)) = self;
        why
    }

    /// Converts an unknown outcome into a definite failure with a reconnect. Use it for errors that
    /// occur before the operation can have any effect.
    pub fn before(self) -> Self {
        match self {
            Self::Info(why) => Self::Lost(why),
            known => known,
        }
    }
}

/// A server's directory, ports and position in the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Place {
    /// The server's index, starting from 0.
    pub number: usize,
    /// The index of the primary, if the service has one.
    pub first: usize,
    /// The server's data directory, which survives its crashes.
    pub folder: PathBuf,
    /// The port that the server listens on, at 127.0.0.1.
    pub port: u16,
    /// Three ports for every server: its client port, and two for communication between servers.
    pub ports: Vec<[u16; 3]>,
    /// For every server, the port of a proxy to its client port. [`Fault::FailOver`] cuts it.
    pub ways: Vec<u16>,
}

/// A server under test.
///
/// Only [`command`](Self::command), [`connect`](Self::connect) and [`call`](Self::call) are
/// required.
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
    /// The operations that clients send, which also determine how the history is checked.
    type Op: Operation;
    /// A client connection.
    type Client;

    /// Returns the command that starts a server, initially and after each crash. The server must
    /// run in the foreground, listen on its port at 127.0.0.1, and keep all its state in its
    /// directory.
    ///
    /// # Errors
    /// Returns an error if a file that the server needs cannot be written.
    fn command(&self, place: &Place) -> io::Result<Command>;

    /// Connects to a server. This must succeed only if the server is ready for requests.
    fn connect(&self, server: SocketAddr) -> impl Future<Output = Result<Self::Client, Failure>>;

    /// Sends an operation and returns its result.
    fn call(
        &self,
        client: &mut Self::Client,
        op: &Self::Op,
    ) -> impl Future<Output = Result<Value, Failure>>;

    /// Returns the number of servers. Clients are distributed across them.
    fn servers(&self) -> usize {
        1
    }

    /// Returns `true` if clients use only the primary, and the other servers replicate it.
    fn has_first(&self) -> bool {
        false
    }

    /// Returns the OS user to run the servers as, for servers that refuse to run as root.
    fn user(&self) -> Option<&str> {
        None
    }

    /// Returns the command that prints the server's version.
    fn version(&self) -> Option<Command> {
        None
    }

    /// Returns the fault kinds to inject by default.
    fn faults(&self) -> Vec<Fault> {
        vec![Fault::Crash, Fault::Pause, Fault::Cut]
    }

    /// Returns the timeout for connecting and for each operation.
    fn patience(&self) -> Duration {
        Duration::from_secs(1)
    }

    /// Returns the property to check, as flags of `tribunal check`.
    fn judge(&self) -> String {
        Self::Op::JUDGE.to_owned()
    }

    /// Returns a stronger property that the server does not guarantee, as flags of
    /// `tribunal check`. The history is expected to violate it.
    fn beyond(&self) -> Option<String> {
        None
    }

    /// Runs one-time setup, such as creating tables, before the clients start.
    fn prepare(&self, _server: SocketAddr) -> impl Future<Output = Result<(), Failure>> {
        async { Ok(()) }
    }

    /// Promotes this server to primary, after the previous one was killed. See [`Fault::FailOver`].
    fn promote(&self, _server: SocketAddr) -> impl Future<Output = Result<(), Failure>> {
        async { Err(Failure::Fail("this server has no replica".into())) }
    }

    /// Discards the unsynced data in a killed server's directory, and returns a description of what
    /// was lost. See [`Fault::PowerLoss`].
    fn lose_power(&self, _place: &Place) -> impl Future<Output = io::Result<String>> {
        async { Err(io::Error::other("power_loss: not supported for this server")) }
    }
}
