//! Services with planted bugs, written without knowledge of the search.
//!
//! Each is judged only by whether its clients' history is linearizable. Those outside the library
//! store two registers, and this file has what they share: commands, files, the wire and the
//! workload.

mod chain;
#[path = "../common/mod.rs"]
mod common;
mod library;
mod paxos;
mod viewstamped;

use std::fmt::{self, Display};
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Interval, MissedTickBehavior, interval, sleep};
use tribunal::checkers::models::{Register, RegisterOp, RegisterRet};
use tribunal::checkers::{Keyed, Verdict, linearizable};
use tribunal::prelude::{Deserialize, Serialize, Strategy, prop_oneof};
use tribunal::{Failure, Request, Trial};

const HEARTBEAT: Duration = Duration::from_millis(100);
/// How many servers a client asks before it gives up.
const HOPS: usize = 10;
/// The size of a buffer that holds any datagram.
const DATAGRAM: usize = 2048;

/// The values of both registers. They start at 0, which no client writes.
type Registers = [u32; 2];

/// A write of `value`, or a read if that is 0. Its text is `ID:KEY:VALUE`.
#[derive(Clone, Copy, PartialEq)]
struct Command {
    id: u32,
    key: usize,
    value: u32,
}

impl Command {
    fn is_read(self) -> bool {
        self.value == 0
    }

    /// Returns the register's value after the command.
    fn apply(self, registers: &mut Registers) -> u32 {
        if !self.is_read() {
            registers[self.key] = self.value;
        }
        registers[self.key]
    }
}

impl Display for Command {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        write!(out, "{}:{}:{}", self.id, self.key, self.value)
    }
}

impl FromStr for Command {
    type Err = io::Error;

    fn from_str(text: &str) -> io::Result<Self> {
        let mut words = Words(text.split(':'));
        Ok(Self { id: words.parse()?, key: words.parse()?, value: words.parse()? })
    }
}

/// The unread words of a message or a record.
struct Words<'a>(std::str::Split<'a, char>);

impl<'a> Words<'a> {
    fn new(line: &'a str) -> Self {
        Self(line.trim_end().split(' '))
    }

    fn word(&mut self) -> &'a str {
        self.0.next().unwrap_or_default()
    }

    fn parse<T: FromStr>(&mut self) -> io::Result<T> {
        self.word().parse().map_err(|_| malformed())
    }

    fn rest<T: FromStr>(self) -> io::Result<Vec<T>> {
        let words = self.0.filter(|word| !word.is_empty());
        words.map(|word| word.parse().map_err(|_| malformed())).collect()
    }
}

fn malformed() -> io::Error {
    io::ErrorKind::InvalidData.into()
}

fn spaced(items: &[impl Display]) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}

/// Ends the process on a disk error, after which the state of the files is unknown.
fn or_exit<T>(result: io::Result<T>) -> T {
    result.unwrap_or_else(|_| std::process::exit(1))
}

/// Reads a file, if it exists.
fn load(folder: &Path, name: &str) -> Option<String> {
    match fs::read(folder.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        other => Some(String::from_utf8_lossy(&or_exit(other)).into_owned()),
    }
}

/// Replaces a file atomically. The new name is durable only after a sync of the folder.
fn replace(folder: &Path, name: &str, text: &str) -> File {
    let fresh = folder.join(format!("{name}.new"));
    let mut file = or_exit(File::create(&fresh));
    or_exit(file.write_all(text.as_bytes()));
    or_exit(file.sync_all());
    or_exit(fs::rename(fresh, folder.join(name)));
    file
}

/// Replaces a file atomically and durably.
///
/// A node also saves what it loads at its start, since the last process may not have synced that.
fn save(folder: &Path, name: &str, text: &str) -> File {
    let file = replace(folder, name, text);
    or_exit(File::open(folder).and_then(|folder| folder.sync_all()));
    file
}

fn heartbeats() -> Interval {
    let mut ticks = interval(HEARTBEAT);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

/// Answers one line on each connection. An error closes the connection without an answer.
async fn listen<F>(
    listener: TcpListener,
    answer: impl Fn(String) -> F + Clone + Send + 'static,
) -> io::Result<()>
where
    F: Future<Output = io::Result<String>> + Send,
{
    loop {
        let (stream, _) = listener.accept().await?;
        let answer = answer.clone();
        tokio::spawn(async move {
            let mut stream = BufReader::new(stream);
            let request = receive(&mut stream).await?;
            let line = answer(request).await? + "\n";
            stream.write_all(line.as_bytes()).await
        });
    }
}

/// Sends one line on a connection of its own, and returns the answer.
async fn ask(server: SocketAddr, request: &str) -> io::Result<String> {
    let mut stream = BufReader::new(TcpStream::connect(server).await?);
    stream.write_all(format!("{request}\n").as_bytes()).await?;
    receive(&mut stream).await
}

async fn receive(stream: &mut BufReader<TcpStream>) -> io::Result<String> {
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    match line.pop() {
        Some('\n') => Ok(line),
        _ => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
enum Op {
    Get(usize),
    Put(usize, u32),
}

fn ops() -> impl Strategy<Value = Op> {
    let put = (0..2usize, 1..1000u32).prop_map(|(key, value)| Op::Put(key, value));
    prop_oneof![(0..2usize).prop_map(Op::Get), put]
}

/// Sends `call COMMAND`. A server answers `ok VALUE`, or `try ADDRESS` if it did nothing.
async fn call(request: Request, op: Op) -> Result<RegisterRet<u32>, Failure> {
    let command = match op {
        Op::Get(key) => Command { id: request.id, key, value: 0 },
        Op::Put(key, value) => Command { id: request.id, key, value },
    };
    let mut server = request.client.server;
    for hop in 0..HOPS {
        let answer = ask(server, &format!("call {command}")).await?;
        let mut words = Words::new(&answer);
        match words.word() {
            "ok" if command.is_read() => return Ok(RegisterRet::Value(words.parse()?)),
            "ok" => return Ok(RegisterRet::Done),
            "try" => server = words.parse()?,
            _ => return Err(Failure::Info(answer)),
        }
        if hop > 0 {
            sleep(HEARTBEAT).await;
        }
    }
    Err(Failure::Fail("no server took the call".to_owned()))
}

/// Runs three clients against the trial's nodes, and checks their history.
async fn check_registers(trial: Trial) -> Verdict {
    let history = trial.requests(3, ops, call).await;
    trial.heal().await;
    let registers = history.project(
        |op| match *op {
            Op::Get(key) => Some((key, RegisterOp::Read)),
            Op::Put(key, value) => Some((key, RegisterOp::Write(value))),
        },
        |_, answer| Some(answer.clone()),
    );
    linearizable(&Keyed::new(Register(0)), &registers)
}
