//! A replicated map on three nodes. Node 0 leads, and answers once one follower has the entry.
//!
//! Each program includes this file, and supplies `tokio` and the two socket types. A request makes
//! six messages. A round of heartbeats makes four.

use super::tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use super::tokio::sync::{mpsc, oneshot};
use super::tokio::time::{interval, sleep, timeout};
use super::{TcpListener, TcpStream, tokio};
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub const PORT: u16 = 7000;
const HEARTBEAT: Duration = Duration::from_millis(50);
const ELECTION_TIMEOUT: Duration = Duration::from_millis(300);

/// When the last follower crashes and restarts, in the size that has faults.
pub const OUTAGES: [(Duration, Duration); 3] = [
    (Duration::from_millis(500), Duration::from_millis(700)),
    (Duration::from_millis(1500), Duration::from_millis(1700)),
    (Duration::from_millis(2500), Duration::from_millis(2700)),
];

/// The messages that nodes and clients have received.
pub static MESSAGES: AtomicU64 = AtomicU64::new(0);

/// A connection that carries one message per line.
pub struct Link(Lines<BufReader<TcpStream>>);

impl Link {
    fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Self(BufReader::new(stream).lines()))
    }

    pub async fn connect(address: SocketAddr) -> io::Result<Self> {
        loop {
            match TcpStream::connect(address).await {
                Ok(stream) => return Self::new(stream),
                Err(_) => sleep(Duration::from_millis(10)).await,
            }
        }
    }

    async fn send(&mut self, line: &str) -> io::Result<()> {
        let stream = self.0.get_mut().get_mut();
        stream.write_all(line.as_bytes()).await?;
        stream.flush().await
    }

    async fn receive(&mut self) -> io::Result<String> {
        let line = self.0.next_line().await?.ok_or(io::ErrorKind::UnexpectedEof)?;
        MESSAGES.fetch_add(1, Relaxed);
        Ok(line)
    }

    /// Stores a value, and returns the index of its entry.
    pub async fn put(&mut self, key: u8, value: u32) -> io::Result<u64> {
        self.send(&format!("put {key} {value}\n")).await?;
        Ok(number(&self.receive().await?, 1))
    }
}

fn number(line: &str, position: usize) -> u64 {
    line.split(' ').nth(position).and_then(|word| word.parse().ok()).unwrap_or(0)
}

#[derive(Default)]
struct State {
    map: BTreeMap<u64, u64>,
    last: u64,
    waiting: BTreeMap<u64, oneshot::Sender<()>>,
    followers: Vec<mpsc::UnboundedSender<String>>,
}

type Shared = Arc<Mutex<State>>;
type Entries = mpsc::UnboundedReceiver<String>;

/// Runs a node. Only the leader has followers.
pub async fn serve(followers: Vec<SocketAddr>) -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
    let state = Shared::default();
    for &follower in &followers {
        let (sender, entries) = mpsc::unbounded_channel();
        state.lock().unwrap().followers.push(sender);
        tokio::spawn(replicate(follower, entries, state.clone()));
    }
    loop {
        let link = Link::new(listener.accept().await?.0)?;
        if followers.is_empty() {
            tokio::spawn(follow(link, state.clone()));
        } else {
            tokio::spawn(answer(link, state.clone()));
        }
    }
}

async fn answer(mut client: Link, state: Shared) -> io::Result<()> {
    loop {
        let request = client.receive().await?;
        let key = number(&request, 1);
        let value = number(&request, 2);
        let (done, committed) = oneshot::channel();
        let index = {
            let state = &mut *state.lock().unwrap();
            state.last += 1;
            state.map.insert(key, value);
            state.waiting.insert(state.last, done);
            for follower in &state.followers {
                _ = follower.send(format!("append {} {key} {value}\n", state.last));
            }
            state.last
        };
        _ = committed.await;
        client.send(&format!("done {index}\n")).await?;
    }
}

/// Sends the entries to a follower, and connects again whenever it has crashed.
async fn replicate(follower: SocketAddr, mut entries: Entries, state: Shared) {
    loop {
        _ = send_entries(follower, &mut entries, &state).await;
    }
}

async fn send_entries(
    follower: SocketAddr,
    entries: &mut Entries,
    state: &Shared,
) -> io::Result<()> {
    let mut link = Link::connect(follower).await?;
    let mut heartbeats = interval(HEARTBEAT);
    loop {
        tokio::select! {
            biased;
            ack = link.receive() => {
                let done = state.lock().unwrap().waiting.remove(&number(&ack?, 1));
                done.map(|done| done.send(()));
            }
            Some(entry) = entries.recv() => link.send(&entry).await?,
            _ = heartbeats.tick() => link.send("heartbeat\n").await?,
        }
    }
}

async fn follow(mut leader: Link, state: Shared) -> io::Result<()> {
    loop {
        // A real follower would start an election here.
        let Ok(message) = timeout(ELECTION_TIMEOUT, leader.receive()).await else { continue };
        let message = message?;
        let last = {
            let state = &mut *state.lock().unwrap();
            if message.starts_with("append") {
                state.last = number(&message, 1);
                state.map.insert(number(&message, 2), number(&message, 3));
            }
            state.last
        };
        leader.send(&format!("ack {last}\n")).await?;
    }
}
