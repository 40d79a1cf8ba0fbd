//! The shell's overhead on the loopback interface: bank transfers over two-phase commit, with and
//! without syncs, and a node that only answers, compared with a plain tokio echo of the same
//! frames. Also shows the number and duration of a transfer's syncs.
//!
//! Everything runs in one process, on a runtime with two threads. Machines are tasks, and each
//! client sends its next request as soon as it has a reply.

use bytes::{Buf, Bytes, BytesMut};
use node::{Cx, Effect, EffectKind, Node, NodeId, RequestId, Rng};
use protocols::commit::{Config, Key, Op, Role};
use protocols::two_phase_commit::TwoPhaseCommit;
use shell::tcp::{Limits, Tcp};
use shell::{
    Client, Clock, Disk, Edge, Files, Identity, Observer, Outcome, Policy, Resend, Server,
    SystemClock,
};
use std::io;
use std::net::SocketAddr;
use std::ops::ControlFlow;
use std::panic::Location;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

/// The duration of each measurement, after a warm-up of a tenth of it.
const LASTS: Duration = Duration::from_secs(2);

/// The numbers of concurrent clients.
const CLIENTS: [u16; 2] = [1, 32];

/// Accounts at each participant, so that transfers seldom wait for each other.
const ACCOUNTS: u16 = 1000;

const NODES: u16 = 3;

fn main() {
    // `cargo test --benches` and `cargo bench -- --test` only check that it runs.
    let quick = std::env::args().any(|arg| arg == "--test");
    let lasts = if quick { Duration::from_millis(50) } else { LASTS };
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(2).enable_all().build().expect("a runtime");
    let place = Place::new();
    let (clients, calls, p50, p99, times) = ("clients", "calls/s", "p50 µs", "p99 µs", "echo ×");
    println!("{:<34} {clients:>7} {calls:>10} {p50:>9} {p99:>9} {times:>8}", "");
    for clients in CLIENTS {
        let echoed = echo(&runtime, clients, lasts);
        let echo = rate(clients, &echoed);
        row("tokio echo", clients, &echoed, echo);
        let answered = answers(&runtime, &place, clients, lasts);
        row("shell, a node that answers", clients, &answered, echo);
        for synced in [false, true] {
            let name = if synced { "bank, syncs to files" } else { "bank, no syncs" };
            let (calls, syncs) = bank(&runtime, &place, clients, synced, lasts);
            row(name, clients, &calls, echo);
            syncs.print();
        }
    }
}

/// The latency of each call.
type Calls = Vec<Duration>;

/// Returns calls per second. Clients are sequential, so each one's rate is the inverse of its mean
/// latency.
fn rate(clients: u16, calls: &Calls) -> f64 {
    let total: Duration = calls.iter().sum();
    f64::from(clients) * calls.len() as f64 / total.as_secs_f64()
}

/// Prints a row. The last column is the echo server's speed-up.
fn row(name: &str, clients: u16, calls: &Calls, echo: f64) {
    let mut sorted = calls.clone();
    sorted.sort_unstable();
    let at = |per_mille: usize| sorted.get(sorted.len() * per_mille / 1000).copied();
    let micros = |time: Option<Duration>| time.map_or(0.0, |time| time.as_nanos() as f64 / 1e3);
    let (rate, p50, p99) = (rate(clients, calls), micros(at(500)), micros(at(990)));
    let times = echo / rate;
    println!("{name:<34} {clients:>7} {rate:>10.0} {p50:>9.0} {p99:>9.0} {times:>8.2}");
}

/// Data directories, removed on drop.
struct Place(PathBuf);

impl Place {
    /// Uses the target directory, because `/tmp` may be in memory.
    fn new() -> Self {
        let name = format!("shell-bench-{}", std::process::id());
        Self(Path::new(env!("CARGO_TARGET_TMPDIR")).join(name))
    }

    fn of(&self, node: u16) -> PathBuf {
        let folder = self.0.join(format!("n{node}"));
        let _ = std::fs::remove_dir_all(&folder);
        folder
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Times one client's sequential calls until the deadline.
struct Laps {
    begin: Duration,
    end: Duration,
    last: Duration,
    calls: Calls,
}

impl Laps {
    fn new(lasts: Duration) -> Self {
        let last = SystemClock.now();
        let begin = last + lasts / 10;
        Self { begin, end: begin + lasts, last, calls: Vec::new() }
    }

    /// Records the end of a call, and returns whether there is time for another.
    fn lap(&mut self) -> bool {
        let now = SystemClock.now();
        if self.last >= self.begin && now < self.end {
            self.calls.push(now - self.last);
        }
        self.last = now;
        now < self.end
    }
}

fn gather(runtime: &Runtime, clients: Vec<JoinHandle<Calls>>) -> Calls {
    runtime.block_on(async {
        let mut calls = Vec::new();
        for client in clients {
            calls.extend(client.await.expect("no panic"));
        }
        calls
    })
}

fn request(call: u32, op: &Op) -> Bytes {
    shell::WireRef::<TwoPhaseCommit>::Request { call, op }.encode()
}

/// A transfer between two participants.
fn transfer(rng: &mut Rng) -> Op {
    let account = |rng: &mut Rng| Key(rng.below(ACCOUNTS.into()) as u16);
    Op::transfer((0, account(rng)), (1, account(rng)), 1)
}

/// Measures an echo server, whose clients send it an encoded transfer.
fn echo(runtime: &Runtime, clients: u16, lasts: Duration) -> Calls {
    async fn read(stream: &mut TcpStream, buffer: &mut BytesMut) -> Option<Bytes> {
        loop {
            if let Some(len) = buffer.first_chunk::<4>() {
                let len = u32::from_be_bytes(*len) as usize;
                if buffer.len() >= 4 + len {
                    return Some(buffer.split_to(4 + len).freeze());
                }
            }
            if stream.read_buf(buffer).await.ok()? == 0 {
                return None;
            }
        }
    }
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("a free port");
    let address = listener.local_addr().expect("an address");
    let server = runtime.spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            stream.set_nodelay(true).expect("a socket");
            tokio::spawn(async move {
                let mut buffer = BytesMut::new();
                while let Some(frame) = read(&mut stream, &mut buffer).await {
                    if stream.write_all(&frame).await.is_err() {
                        break;
                    }
                }
            });
        }
    });
    let client = |me: u16| async move {
        let mut stream = TcpStream::connect(address).await.expect("it listens");
        stream.set_nodelay(true).expect("a socket");
        let (mut rng, mut buffer) = (Rng::new(me.into()), BytesMut::new());
        let mut laps = Laps::new(lasts);
        while laps.lap() {
            let content = request(7, &transfer(&mut rng));
            let mut frame = BytesMut::from(&(content.len() as u32).to_be_bytes()[..]);
            frame.extend_from_slice(&content);
            stream.write_all(&frame).await.expect("it listens");
            let answer = read(&mut stream, &mut buffer).await.expect("an answer");
            assert_eq!(answer.remaining(), frame.len());
        }
        laps.calls
    };
    let clients = (0..clients).map(|me| runtime.spawn(client(me))).collect();
    let calls = gather(runtime, clients);
    server.abort();
    calls
}

/// Answers every request at once.
struct Answers;

impl Node for Answers {
    type Config = ();
    type Op = Op;
    type Ret = Op;
    type Msg = u8;
    type Record = u8;
    type Timer = u8;

    fn new(_: NodeId, (): &()) -> Self {
        Self
    }

    fn on_start(&mut self, _: &[u8], _: &mut Cx<Self>) {}

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        cx.reply(request, op);
    }

    fn on_message(&mut self, _: NodeId, _: u8, _: &mut Cx<Self>) {}

    fn on_timer(&mut self, _: u8, _: &mut Cx<Self>) {}
}

fn identity(node: u16) -> Identity {
    Identity { scenario: "bench".to_owned(), cluster: 1, node: NodeId(node) }
}

async fn listen(node: u16) -> (Tcp, SocketAddr) {
    let any = "127.0.0.1:0".parse().expect("an address");
    let tcp = Tcp::listen(identity(node), any, Limits::default(), 1).await.expect("a free port");
    let address = tcp.address().expect("it listens");
    (tcp, address)
}

fn client<N: Node>(me: u16, address: SocketAddr) -> Client<N, Tcp, SystemClock> {
    let me = NODES + me;
    let mut net = Tcp::client(identity(me), Limits::default(), 1);
    net.call(NodeId(0), address.to_string());
    let policy = Policy { resend: Resend::Never, ..Policy::default() };
    Client::new(NodeId(me), NODES, policy, net, SystemClock, 1)
}

fn answers(runtime: &Runtime, place: &Place, clients: u16, lasts: Duration) -> Calls {
    let (transport, address) = runtime.block_on(listen(0));
    let server: Server<Answers, _, _, _, _> = Server {
        identity: identity(0),
        config: (),
        servers: NODES,
        seed: 1,
        mutant: None,
        transport,
        disk: Files::open(place.of(0)).expect("a folder"),
        clock: SystemClock,
        observer: (),
    };
    let server = runtime.spawn(server.run(std::future::pending()));
    let one = |me: u16| async move {
        let mut client = client::<Answers>(me, address);
        let (mut rng, mut number) = (Rng::new(me.into()), 0);
        let mut laps = Laps::new(lasts);
        while laps.lap() {
            let op = transfer(&mut rng);
            number += 1;
            let outcome = client.call(number, NodeId(0), &op).await;
            assert_eq!(outcome, Outcome::Ok(op));
        }
        laps.calls
    };
    let clients = (0..clients).map(|me| runtime.spawn(one(me))).collect();
    let calls = gather(runtime, clients);
    server.abort();
    calls
}

/// A disk whose syncs can be disabled.
struct MaybeSynced(Files, bool);

impl Disk for MaybeSynced {
    fn place(&self, name: &str) -> String {
        self.0.place(name)
    }

    async fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>> {
        self.0.read(name).await
    }

    async fn create(&mut self, name: &str) -> io::Result<()> {
        self.0.create(name).await
    }

    async fn append(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.0.append(name, bytes).await
    }

    async fn sync(&mut self, name: &str) -> io::Result<()> {
        if self.1 { self.0.sync(name).await } else { Ok(()) }
    }

    async fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to).await
    }

    async fn sync_names(&mut self) -> io::Result<()> {
        if self.1 { self.0.sync_names().await } else { Ok(()) }
    }
}

/// The syncs of all nodes, and the replies that they were for.
#[derive(Default)]
struct Syncs {
    count: AtomicU64,
    nanos: AtomicU64,
    replies: AtomicU64,
}

impl Syncs {
    fn print(&self) {
        let [count, nanos, replies] =
            [&self.count, &self.nanos, &self.replies].map(|it| it.load(Ordering::Relaxed) as f64);
        println!("    {:.2} syncs a call, of {:.2} µs each", count / replies, nanos / count / 1e3);
    }
}

struct Watch {
    syncs: Arc<Syncs>,
    began: Duration,
}

impl Observer<TwoPhaseCommit> for Watch {
    async fn effect(
        &mut self,
        edge: Edge,
        effect: &Effect<TwoPhaseCommit>,
        _: &'static Location<'static>,
    ) -> ControlFlow<()> {
        match (edge, effect.kind()) {
            (Edge::During, EffectKind::Force) => self.began = SystemClock.now(),
            (Edge::After, EffectKind::Force) => {
                let took = SystemClock.now() - self.began;
                self.syncs.nanos.fetch_add(took.as_nanos() as u64, Ordering::Relaxed);
                self.syncs.count.fetch_add(1, Ordering::Relaxed);
            }
            (Edge::After, EffectKind::Reply) => {
                self.syncs.replies.fetch_add(1, Ordering::Relaxed);
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

fn bank(
    runtime: &Runtime,
    place: &Place,
    clients: u16,
    synced: bool,
    lasts: Duration,
) -> (Calls, Arc<Syncs>) {
    let syncs = Arc::new(Syncs::default());
    let mut nodes: Vec<_> = (0..NODES).map(|node| runtime.block_on(listen(node))).collect();
    let addresses: Vec<SocketAddr> = nodes.iter().map(|(_, address)| *address).collect();
    let mut servers = Vec::new();
    for (node, (mut transport, _)) in (0..).zip(nodes.drain(..)) {
        let _entered = runtime.enter();
        for (other, address) in (0..).zip(&addresses) {
            if other != node {
                transport.call(NodeId(other), address.to_string());
            }
        }
        let role = match node {
            0 => Role::Coordinator {
                participants: vec![NodeId(1), NodeId(2)],
                acceptors: Vec::new(),
            },
            _ => Role::Participant {
                balances: (0..ACCOUNTS).map(|key| (Key(key), 1_000_000)).collect(),
            },
        };
        let config = Config { role, compact_after: 1000, ..Config::default() };
        let server: Server<TwoPhaseCommit, _, _, _, _> = Server {
            identity: identity(node),
            config,
            servers: NODES,
            seed: 1,
            mutant: None,
            transport,
            disk: MaybeSynced(Files::open(place.of(node)).expect("a folder"), synced),
            clock: SystemClock,
            observer: Watch { syncs: Arc::clone(&syncs), began: Duration::ZERO },
        };
        servers.push(runtime.spawn(server.run(std::future::pending())));
    }
    let address = addresses[0];
    let one = |me: u16| async move {
        let mut client = client::<TwoPhaseCommit>(me, address);
        let (mut rng, mut number) = (Rng::new(me.into()), 0);
        let mut laps = Laps::new(lasts);
        while laps.lap() {
            number += 1;
            let outcome = client.call(number, NodeId(0), &transfer(&mut rng)).await;
            assert_ne!(outcome, Outcome::Info, "an answer");
        }
        laps.calls
    };
    let clients = (0..clients).map(|me| runtime.spawn(one(me))).collect();
    let calls = gather(runtime, clients);
    servers.iter().for_each(JoinHandle::abort);
    (calls, syncs)
}
