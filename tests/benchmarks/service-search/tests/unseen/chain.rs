//! Chain replication on three replicas, with a master that repairs the chain.
//!
//! Replicas send the master a datagram `ID EPOCH` as their heartbeat, and get the chain in return.
//! The master drops silent replicas and appends those that return, each time in a new epoch.
//!
//! The head takes one call at a time, and answers once its state has passed down the whole chain.
//! That holds for reads too, so that safety does not depend on clocks: a replica refuses a state
//! that is older than its own, which stops the head of an earlier epoch.

use crate::{
    Command, DATAGRAM, Registers, Words, ask, check_registers, heartbeats, listen, load, malformed,
    replace, save, spaced,
};
use std::fmt::{self, Display};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::{TcpListener, UdpSocket};
use tokio::time::{Instant, timeout};
use tribunal::Trial;
use tribunal::checkers::Verdict;

/// How long a replica may be silent before the master drops it.
const SILENCE: Duration = Duration::from_millis(400);
const PASS_TIMEOUT: Duration = Duration::from_millis(500);

/// The mistake that the master or a replica makes.
#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    /// A replica that takes itself for the tail answers reads alone, although the master may have
    /// dropped it.
    ///
    /// Needs one fault: a cut or pause of the tail that outlasts a write. A read must then reach
    /// it before the new chain does.
    ///
    /// Modeled on <https://github.com/etcd-io/etcd/issues/741>.
    LocalRead,
    /// The master does not sync its folder after a change of the chain, so a power loss can bring
    /// back a chain whose head has missed writes.
    ///
    /// Needs three faults in order: the loss of the head, a power loss of the master before the
    /// head returns, and the loss of another replica, which gives that head a new epoch.
    ///
    /// Modeled on <https://github.com/ClickHouse/ClickHouse/issues/111348> and
    /// <https://github.com/etcd-io/etcd/issues/6368>.
    RenameNotSynced,
    /// After a restart, the master takes every member of the chain to be up to date.
    ///
    /// Needs three faults in order: the loss of a replica during a write, one cut that
    /// takes the other two just as it rejoins, and a crash of the master before they return.
    ///
    /// Modeled on <https://github.com/elastic/elasticsearch/issues/14671> and
    /// <https://github.com/cloudnative-pg/cloudnative-pg/issues/1688>.
    JoinerTrusted,
}

/// The master's configuration. Its text is `EPOCH CURRENT MEMBER...`.
#[derive(Clone, PartialEq)]
struct Chain {
    epoch: u64,
    /// How many of the first members are known to have every acknowledged write.
    current: usize,
    members: Vec<usize>,
}

impl Chain {
    fn parse(text: &str) -> io::Result<Self> {
        let mut words = Words::new(text);
        Ok(Self { epoch: words.parse()?, current: words.parse()?, members: words.rest()? })
    }

    /// The next chain, of the `live` replicas, if that differs and has a current member as head.
    fn repaired(&self, live: &[usize]) -> Option<Self> {
        let current = self.members[..self.current].iter().filter(|id| live.contains(id)).count();
        let kept = self.members.iter().filter(|id| live.contains(id));
        let joining = live.iter().filter(|id| !self.members.contains(id));
        let members: Vec<_> = kept.chain(joining).copied().collect();
        let epoch = self.epoch + 1;
        (current > 0 && members != self.members).then_some(Self { epoch, current, members })
    }
}

impl Display for Chain {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        write!(out, "{} {} {}", self.epoch, self.current, spaced(&self.members))
    }
}

async fn serve_master(
    address: SocketAddr,
    cluster: Vec<SocketAddr>,
    folder: PathBuf,
    bug: Bug,
) -> io::Result<()> {
    let mut chain = match load(&folder, "chain") {
        Some(text) => Chain::parse(&text)?,
        None => Chain { epoch: 1, current: cluster.len(), members: (0..cluster.len()).collect() },
    };
    if bug == Bug::JoinerTrusted {
        chain.current = chain.members.len();
    }
    save(&folder, "chain", &chain.to_string());

    let head = Arc::new(Mutex::new(cluster[chain.members[0]]));
    let redirect = head.clone();
    tokio::spawn(listen(TcpListener::bind(address).await?, move |_| {
        std::future::ready(Ok(format!("try {}", redirect.lock().unwrap())))
    }));
    let socket = UdpSocket::bind(address).await?;
    // Only the members get the benefit of the doubt at a start.
    let mut heard: Vec<_> =
        (0..cluster.len()).map(|id| chain.members.contains(&id).then(Instant::now)).collect();
    let (mut ticks, mut buffer) = (heartbeats(), [0; DATAGRAM]);
    loop {
        let next = tokio::select! {
            biased;
            Ok(size) = socket.recv(&mut buffer) => {
                let heartbeat = String::from_utf8_lossy(&buffer[..size]);
                let mut words = Words::new(&heartbeat);
                let (id, passed): (usize, u64) = (words.parse()?, words.parse()?);
                heard[id] = Some(Instant::now());
                let _ = socket.send_to(chain.to_string().as_bytes(), cluster[id]).await;
                let caught_up = passed == chain.epoch && chain.current < chain.members.len();
                caught_up.then(|| Chain { current: chain.members.len(), ..chain.clone() })
            }
            _ = ticks.tick() => {
                let is_live = |&id: &usize| heard[id].is_some_and(|at| at.elapsed() < SILENCE);
                chain.repaired(&(0..cluster.len()).filter(is_live).collect::<Vec<_>>())
            }
        };
        if let Some(next) = next {
            chain = next;
            let store = if bug == Bug::RenameNotSynced { replace } else { save };
            store(&folder, "chain", &chain.to_string());
            *head.lock().unwrap() = cluster[chain.members[0]];
        }
    }
}

/// What a replica stores. Its text is `EPOCH WRITES VALUE VALUE`.
#[derive(Clone, Copy, Default)]
struct State {
    /// The epoch of the head that made this state, and its number of writes in that epoch.
    version: (u64, u64),
    registers: Registers,
}

impl State {
    fn parse(words: &mut Words) -> io::Result<Self> {
        let version = (words.parse()?, words.parse()?);
        Ok(Self { version, registers: [words.parse()?, words.parse()?] })
    }

    fn recover(folder: &Path) -> io::Result<Self> {
        let state = match load(folder, "state") {
            Some(text) => Self::parse(&mut Words::new(&text))?,
            None => Self::default(),
        };
        save(folder, "state", &state.to_string());
        Ok(state)
    }
}

impl Display for State {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        write!(out, "{} {} {}", self.version.0, self.version.1, spaced(&self.registers))
    }
}

struct Replica {
    id: usize,
    cluster: Vec<SocketAddr>,
    master: SocketAddr,
    folder: PathBuf,
    state: Mutex<State>,
    /// The newest chain that this process has heard of.
    chain: Mutex<Option<Chain>>,
    /// Held by the head while its state passes down the chain.
    turn: tokio::sync::Mutex<()>,
    /// The latest epoch in which this replica, as the head, has reached every member.
    passed: AtomicU64,
    bug: Bug,
}

impl Replica {
    fn state(&self) -> State {
        *self.state.lock().unwrap()
    }

    fn chain(&self) -> Option<Chain> {
        self.chain.lock().unwrap().clone()
    }

    /// The chain, if this replica is its head.
    fn headed(&self) -> Option<Chain> {
        self.chain().filter(|chain| chain.members[0] == self.id)
    }

    /// Stores a state here and then on each of the `successors`.
    async fn pass(&self, state: State, successors: &[usize]) -> io::Result<()> {
        {
            let mut ours = self.state.lock().unwrap();
            if state.version < ours.version {
                return Err(io::Error::other("the state is out of date"));
            }
            if state.version > ours.version {
                save(&self.folder, "state", &state.to_string());
                *ours = state;
            }
        }
        if let [next, rest @ ..] = successors {
            let request = format!("pass {state} {}", spaced(rest));
            timeout(PASS_TIMEOUT, ask(self.cluster[*next], &request)).await??;
        }
        Ok(())
    }

    /// Passes the head's state down the chain, changed by `write`. The caller holds `turn`.
    async fn commit(&self, chain: &Chain, write: Option<Command>) -> io::Result<Registers> {
        let mut state = self.state();
        if state.version.0 > chain.epoch {
            return Err(io::Error::other("the chain is out of date"));
        }
        state.version = state.version.max((chain.epoch, 0));
        if let Some(write) = write {
            write.apply(&mut state.registers);
            state.version.1 += 1;
        }
        self.pass(state, &chain.members[1..]).await?;
        self.passed.store(chain.epoch, Ordering::Relaxed);
        Ok(state.registers)
    }

    /// Brings the members of a new chain up to date, if this replica is its head and idle.
    async fn catch_up(self: Arc<Self>) {
        if let (Ok(_turn), Some(chain)) = (self.turn.try_lock(), self.headed())
            && self.passed.load(Ordering::Relaxed) < chain.epoch
        {
            let _ = self.commit(&chain, None).await;
        }
    }

    async fn call(&self, command: Command) -> io::Result<String> {
        if self.bug == Bug::LocalRead
            && command.is_read()
            && let (Some(chain), state) = (self.chain(), self.state())
            && chain.members.last() == Some(&self.id)
            && chain.epoch == state.version.0
        {
            return Ok(format!("ok {}", state.registers[command.key]));
        }
        let _turn = self.turn.lock().await;
        let Some(chain) = self.headed() else {
            let head = self.chain().map_or(self.master, |chain| self.cluster[chain.members[0]]);
            return Ok(format!("try {head}"));
        };
        let registers = self.commit(&chain, (!command.is_read()).then_some(command)).await?;
        Ok(format!("ok {}", registers[command.key]))
    }

    async fn answer(self: Arc<Self>, line: String) -> io::Result<String> {
        let mut words = Words::new(&line);
        match words.word() {
            "call" => self.call(words.parse()?).await,
            "pass" => {
                self.pass(State::parse(&mut words)?, &words.rest()?).await?;
                Ok("passed".to_owned())
            }
            _ => Err(malformed()),
        }
    }
}

async fn serve_replica(
    id: usize,
    cluster: Vec<SocketAddr>,
    master: SocketAddr,
    folder: PathBuf,
    bug: Bug,
) -> io::Result<()> {
    let address = cluster[id];
    let replica = Arc::new(Replica {
        id,
        cluster,
        master,
        state: Mutex::new(State::recover(&folder)?),
        folder,
        chain: Mutex::default(),
        turn: tokio::sync::Mutex::default(),
        passed: AtomicU64::default(),
        bug,
    });
    let server = replica.clone();
    tokio::spawn(listen(TcpListener::bind(address).await?, move |line| {
        server.clone().answer(line)
    }));
    let socket = UdpSocket::bind(address).await?;
    let (mut ticks, mut buffer) = (heartbeats(), [0; DATAGRAM]);
    loop {
        tokio::select! {
            biased;
            Ok(size) = socket.recv(&mut buffer) => {
                let chain = Chain::parse(&String::from_utf8_lossy(&buffer[..size]))?;
                let mut known = replica.chain.lock().unwrap();
                if known.as_ref().is_none_or(|known| known.epoch < chain.epoch) {
                    *known = Some(chain);
                }
                tokio::spawn(replica.clone().catch_up());
            }
            _ = ticks.tick() => {
                let heartbeat = format!("{id} {}", replica.passed.load(Ordering::Relaxed));
                let _ = socket.send_to(heartbeat.as_bytes(), master).await;
            }
        }
    }
}

async fn run(trial: Trial, bug: Bug) -> Verdict {
    let machines = trial.nodes("replica", 3..=3);
    let cluster: Vec<_> = machines.iter().map(|machine| machine.address()).collect();
    let master_machine = trial.node("master");
    let master = master_machine.address();
    for (id, machine) in machines.iter().enumerate() {
        let (cluster, folder) = (cluster.clone(), machine.folder());
        machine.serve(move |_| serve_replica(id, cluster.clone(), master, folder.clone(), bug));
    }
    let folder = master_machine.folder();
    master_machine.serve(move |_| serve_master(master, cluster.clone(), folder.clone(), bug));
    check_registers(trial).await
}

#[tribunal::test(seeds = 5000)]
async fn correct(trial: Trial) -> Verdict {
    run(trial, Bug::None).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_local_read(trial: Trial) -> Verdict {
    run(trial, Bug::LocalRead).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_rename_not_synced(trial: Trial) -> Verdict {
    run(trial, Bug::RenameNotSynced).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_joiner_trusted(trial: Trial) -> Verdict {
    run(trial, Bug::JoinerTrusted).await
}
