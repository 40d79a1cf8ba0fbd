//! A log of Paxos instances on three nodes, without a leader and with deduplication of commands.
//!
//! A node that gets a call proposes it for the first slot that it has not applied, and goes on
//! until the command is applied. Its quorum is itself and the first peer to answer. Decisions are
//! not announced: a node that asks about a slot that its peer has applied gets a snapshot.
//!
//! Nodes send `prepare SLOT BALLOT` and `accept SLOT BALLOT COMMAND`. The answers, which are also
//! the records of the journal, are `vote SLOT PROMISED [BALLOT COMMAND]` and
//! `snapshot NEXT VALUE VALUE [ID ANSWER]...`.

use crate::{
    Command, Registers, Words, ask, check_registers, listen, load, malformed, or_exit, save, spaced,
};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tribunal::Trial;
use tribunal::checkers::Verdict;

const NODES: u64 = 3;
const PEER_TIMEOUT: Duration = Duration::from_millis(500);
const BACKOFF: Duration = Duration::from_millis(20);
/// How many rounds of a call may fail before its node gives up.
const RETRIES: u32 = 4;

/// The mistake that a node makes.
#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    /// A snapshot for a peer lacks the table of applied commands. A proposer whose command another
    /// node has decided then proposes it again.
    ///
    /// Needs one fault: a cut that isolates a proposer just after its `accept` has left, during
    /// which clients read its value and overwrite it.
    ///
    /// Modeled on <https://github.com/atomix/atomix/pull/418> (sessions that a snapshot does not
    /// restore) and <https://github.com/CurvineIO/curvine/issues/676>.
    SnapshotWithoutIds,
    /// Recovery reads the votes for open slots, but leaves them out of the compacted journal.
    ///
    /// Needs three faults in order: a cut that makes one node miss a write, and two crashes of the
    /// node that only voted for it. The write's proposer must then be the slower peer of a read.
    ///
    /// Modeled on <https://github.com/Log2n-io/Typhon/issues/715>.
    VotesCompacted,
}

/// The result of applying all slots before `next`.
#[derive(Clone, Default)]
struct Snapshot {
    next: u64,
    registers: Registers,
    /// The answer to each applied command, by its id.
    answers: BTreeMap<u32, u32>,
}

/// An acceptor's state for one slot.
#[derive(Clone, Copy, Default, PartialEq)]
struct Vote {
    promised: u64,
    accepted: Option<(u64, Command)>,
}

enum Record {
    Vote(u64, Vote),
    Snapshot(Snapshot),
}

impl Record {
    fn parse(line: &str) -> io::Result<Self> {
        let mut words = Words::new(line);
        match words.word() {
            "vote" => {
                let (slot, promised) = (words.parse()?, words.parse()?);
                let accepted = words.parse().ok().zip(words.parse().ok());
                Ok(Self::Vote(slot, Vote { promised, accepted }))
            }
            "snapshot" => {
                let (next, registers) = (words.parse()?, [words.parse()?, words.parse()?]);
                let pairs = std::iter::from_fn(|| words.parse().ok().zip(words.parse().ok()));
                Ok(Self::Snapshot(Snapshot { next, registers, answers: pairs.collect() }))
            }
            _ => Err(malformed()),
        }
    }

    fn text(&self) -> String {
        match self {
            Self::Vote(slot, Vote { promised, accepted: None }) => {
                format!("vote {slot} {promised}")
            }
            Self::Vote(slot, Vote { promised, accepted: Some((ballot, command)) }) => {
                format!("vote {slot} {promised} {ballot} {command}")
            }
            Self::Snapshot(Snapshot { next, registers, answers }) => {
                let pairs = answers.iter().map(|(id, answer)| format!(" {id} {answer}"));
                format!("snapshot {next} {}{}", spaced(registers), pairs.collect::<String>())
            }
        }
    }
}

/// What the records of a journal add up to.
#[derive(Default)]
struct State {
    applied: Snapshot,
    /// The votes for the slots that are not applied.
    votes: BTreeMap<u64, Vote>,
}

impl State {
    fn add(&mut self, record: Record) {
        match record {
            Record::Vote(slot, vote) => {
                self.votes.insert(slot, vote);
            }
            Record::Snapshot(snapshot) => {
                self.votes.retain(|&slot, _| slot >= snapshot.next);
                self.applied = snapshot;
            }
        }
    }
}

struct Store {
    state: State,
    journal: File,
}

impl Store {
    /// Replays the journal up to a torn record, and replaces it with a compacted one.
    fn recover(folder: &Path, bug: Bug) -> Self {
        let mut state = State::default();
        let text = load(folder, "journal").unwrap_or_default();
        let whole = |line: &&str| line.ends_with('\n') && !line.contains('\0');
        let lines = text.split_inclusive('\n').take_while(whole);
        lines.map_while(|line| Record::parse(line).ok()).for_each(|record| state.add(record));

        let mut records = vec![Record::Snapshot(state.applied.clone())];
        if bug != Bug::VotesCompacted {
            records.extend(state.votes.iter().map(|(&slot, &vote)| Record::Vote(slot, vote)));
        }
        let text: String = records.iter().map(|record| record.text() + "\n").collect();
        Self { state, journal: save(folder, "journal", &text) }
    }

    fn append(&mut self, record: Record) {
        or_exit(self.journal.write_all((record.text() + "\n").as_bytes()));
        or_exit(self.journal.sync_data());
        self.state.add(record);
    }

    fn vote(&self, slot: u64) -> Vote {
        self.state.votes.get(&slot).copied().unwrap_or_default()
    }

    /// Promises `ballot` and accepts `command`, if any, unless a higher ballot has a promise.
    fn cast(&mut self, slot: u64, ballot: u64, command: Option<Command>) -> Vote {
        let old = self.vote(slot);
        let accepted = command.map(|command| (ballot, command)).or(old.accepted);
        let new = Vote { promised: ballot, accepted };
        if ballot >= old.promised && new != old {
            self.append(Record::Vote(slot, new));
        }
        self.vote(slot)
    }

    /// Applies the command that is decided for the next slot.
    fn apply(&mut self, command: Command) {
        let mut applied = self.state.applied.clone();
        applied.next += 1;
        applied.answers.entry(command.id).or_insert_with(|| command.apply(&mut applied.registers));
        self.append(Record::Snapshot(applied));
    }
}

struct Node {
    id: u64,
    peers: Vec<SocketAddr>,
    store: Mutex<Store>,
    /// Held by the one call that proposes. Only that call applies slots.
    turn: tokio::sync::Mutex<()>,
    bug: Bug,
}

impl Node {
    fn store(&self) -> MutexGuard<'_, Store> {
        self.store.lock().unwrap()
    }

    /// Sends a request to both peers, and returns the first answer.
    async fn any_peer(&self, request: String) -> io::Result<Record> {
        let (sender, mut answers) = mpsc::unbounded_channel();
        for &peer in &self.peers {
            let (sender, request) = (sender.clone(), request.clone());
            tokio::spawn(async move {
                if let Ok(Ok(answer)) = timeout(PEER_TIMEOUT, ask(peer, &request)).await {
                    let _ = sender.send(answer);
                }
            });
        }
        drop(sender);
        Record::parse(&answers.recv().await.ok_or_else(|| io::Error::other("no quorum"))?)
    }

    /// Runs one phase, here and then on a peer. Returns both votes, or none if the peer had
    /// applied the slot and its snapshot is now installed.
    async fn phase(
        &self,
        slot: u64,
        ballot: u64,
        command: Option<Command>,
    ) -> io::Result<Option<[Vote; 2]>> {
        let outbid = || io::Error::other("a higher ballot has a promise");
        let ours = self.store().cast(slot, ballot, command);
        if ours.promised != ballot {
            return Err(outbid());
        }
        let request = match command {
            None => format!("prepare {slot} {ballot}"),
            Some(command) => format!("accept {slot} {ballot} {command}"),
        };
        match self.any_peer(request).await? {
            Record::Vote(_, theirs) if theirs.promised == ballot => Ok(Some([ours, theirs])),
            Record::Vote(_, theirs) => {
                // The promise makes this node's next ballot high enough.
                self.store().cast(slot, theirs.promised, None);
                Err(outbid())
            }
            snapshot @ Record::Snapshot(_) => {
                self.store().append(snapshot);
                Ok(None)
            }
        }
    }

    /// Applies at least one more slot, for which it proposes `command` if the slot is free.
    async fn round(&self, command: Command) -> io::Result<()> {
        let slot = self.store().state.applied.next;
        let ballot = (self.store().vote(slot).promised / NODES + 1) * NODES + self.id;
        let Some(votes) = self.phase(slot, ballot, None).await? else { return Ok(()) };
        let latest = votes.iter().filter_map(|vote| vote.accepted).max_by_key(|vote| vote.0);
        let command = latest.map_or(command, |(_, earlier)| earlier);
        if self.phase(slot, ballot, Some(command)).await?.is_some() {
            self.store().apply(command);
        }
        Ok(())
    }

    async fn call(&self, command: Command) -> io::Result<u32> {
        let _turn = self.turn.lock().await;
        let mut failures = 0;
        loop {
            if let Some(&answer) = self.store().state.applied.answers.get(&command.id) {
                return Ok(answer);
            }
            if let Err(error) = self.round(command).await {
                failures += 1;
                if failures > RETRIES {
                    return Err(error);
                }
                sleep(BACKOFF * failures * (self.id as u32 + 1)).await;
            }
        }
    }

    /// Answers a peer's `prepare`, or its `accept` of `command`.
    fn on_phase(&self, slot: u64, ballot: u64, command: Option<Command>) -> Record {
        let mut store = self.store();
        if slot >= store.state.applied.next {
            return Record::Vote(slot, store.cast(slot, ballot, command));
        }
        let mut snapshot = store.state.applied.clone();
        if self.bug == Bug::SnapshotWithoutIds {
            snapshot.answers.clear();
        }
        Record::Snapshot(snapshot)
    }

    async fn answer(self: Arc<Self>, line: String) -> io::Result<String> {
        let mut words = Words::new(&line);
        match words.word() {
            "call" => Ok(format!("ok {}", self.call(words.parse()?).await?)),
            "prepare" => Ok(self.on_phase(words.parse()?, words.parse()?, None).text()),
            "accept" => {
                Ok(self.on_phase(words.parse()?, words.parse()?, Some(words.parse()?)).text())
            }
            _ => Err(malformed()),
        }
    }
}

async fn serve(id: usize, cluster: Vec<SocketAddr>, folder: PathBuf, bug: Bug) -> io::Result<()> {
    let store = Mutex::new(Store::recover(&folder, bug));
    let mut peers = cluster;
    let listener = TcpListener::bind(peers.remove(id)).await?;
    let turn = tokio::sync::Mutex::default();
    let node = Arc::new(Node { id: id as u64, peers, store, turn, bug });
    listen(listener, move |line| node.clone().answer(line)).await
}

async fn run(trial: Trial, bug: Bug) -> Verdict {
    let machines = trial.nodes("node", 3..=3);
    let cluster: Vec<_> = machines.iter().map(|machine| machine.address()).collect();
    for (id, machine) in machines.iter().enumerate() {
        let (cluster, folder) = (cluster.clone(), machine.folder());
        machine.serve(move |_| serve(id, cluster.clone(), folder.clone(), bug));
    }
    check_registers(trial).await
}

#[tribunal::test(seeds = 5000)]
async fn correct(trial: Trial) -> Verdict {
    run(trial, Bug::None).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_snapshot_without_ids(trial: Trial) -> Verdict {
    run(trial, Bug::SnapshotWithoutIds).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_votes_compacted(trial: Trial) -> Verdict {
    run(trial, Bug::VotesCompacted).await
}
