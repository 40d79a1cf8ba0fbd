//! Registers replicated on three nodes by majority quorums (multi-writer ABD), with planted bugs.
//!
//! Any node coordinates a call. Its quorum is itself and the first peer to answer. Each request
//! is one line on a connection of its own.

use crate::disk;
use crate::registers::{self, DONE};
use crate::wire::{ask, format_optional, malformed, parse_optional, receive, send};
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::fs::File;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::BufReader;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tribunal::Trial;
use tribunal::checkers::Verdict;

const PEER_TIMEOUT: Duration = Duration::from_millis(800);

/// The mistake that a node makes.
#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    /// A read returns the newest version without first storing it on a majority.
    ///
    /// Needs a write that reaches one node, then two reads. Modeled on the review of
    /// <https://github.com/scylladb/scylladb/pull/29387>.
    NoWriteBack,
    /// A write goes to the peers before the local log, so a restart can issue its tag again.
    ///
    /// Needs a crash while one peer has a write, then a write whose quorum lacks that peer, then
    /// two reads. Modeled on a hazard that phxpaxos avoids:
    /// <https://github.com/Tencent/phxpaxos/issues/145>.
    TagReused,
    /// A record takes two writes. Recovery leaves half of one in the log, which hides all later
    /// records from the next recovery.
    ///
    /// Needs a crash inside a record, a write that one peer misses, a second crash, then a read.
    /// Modeled on <https://github.com/pmcfadin/cqlite/issues/1390>.
    TornTailKept,
}

#[derive(Clone, Copy, Default)]
struct Version {
    /// Orders the writes of a key: a counter, then the coordinator's number.
    tag: (u64, usize),
    value: Option<u32>,
}

impl Version {
    fn parse(text: &str) -> Option<Self> {
        let (counter, rest) = text.split_once(' ')?;
        let (coordinator, value) = rest.split_once(' ')?;
        let tag = (counter.parse().ok()?, coordinator.parse().ok()?);
        Some(Self { tag, value: parse_optional(value)? })
    }
}

impl Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.tag.0, self.tag.1, format_optional(self.value))
    }
}

struct Replica {
    log: File,
    versions: BTreeMap<String, Version>,
    /// The highest counter that this process has given to a write.
    issued: u64,
    bug: Bug,
}

impl Replica {
    fn recover(folder: &Path, bug: Bug) -> io::Result<Self> {
        let bytes = disk::read(folder)?;
        let mut versions = BTreeMap::new();
        let valid = disk::replay(&bytes, |record| {
            let (key, version) = record.split_once(' ')?;
            versions.insert(key.to_owned(), Version::parse(version)?);
            Some(())
        });
        let log = disk::rewrite(folder, if bug == Bug::TornTailKept { &bytes } else { valid })?;
        Ok(Self { log, versions, issued: 0, bug })
    }

    fn get(&self, key: &str) -> Version {
        self.versions.get(key).copied().unwrap_or_default()
    }

    /// Keeps a version durably, unless a newer one is here. A disk error ends the process.
    fn store(&mut self, key: &str, version: Version) {
        if version.tag > self.get(key).tag {
            let line = format!("{key} {version}\n");
            let size = line.len().div_ceil(if self.bug == Bug::TornTailKept { 2 } else { 1 });
            let written =
                line.as_bytes().chunks(size).try_for_each(|part| self.log.write_all(part));
            if written.and_then(|()| self.log.sync_data()).is_err() {
                std::process::exit(1);
            }
            self.versions.insert(key.to_owned(), version);
        }
    }
}

struct Node {
    id: usize,
    peers: Vec<SocketAddr>,
    replica: Mutex<Replica>,
    bug: Bug,
}

impl Node {
    /// Sends a request to both peers, and returns the first answer.
    async fn any_peer(&self, request: String) -> io::Result<String> {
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
        answers.recv().await.ok_or_else(|| io::Error::other("no quorum"))
    }

    async fn newest(&self, key: &str) -> io::Result<Version> {
        let answer = self.any_peer(format!("query {key}")).await?;
        let theirs = Version::parse(&answer).ok_or_else(malformed)?;
        let ours = self.replica.lock().unwrap().get(key);
        Ok(if theirs.tag > ours.tag { theirs } else { ours })
    }

    async fn read(&self, key: &str) -> io::Result<Option<u32>> {
        let version = self.newest(key).await?;
        if self.bug != Bug::NoWriteBack {
            self.replica.lock().unwrap().store(key, version);
            self.any_peer(format!("store {key} {version}")).await?;
        }
        Ok(version.value)
    }

    async fn write(&self, key: &str, value: u32) -> io::Result<()> {
        let (seen, _) = self.newest(key).await?.tag;
        let version = {
            let mut replica = self.replica.lock().unwrap();
            replica.issued = replica.issued.max(seen) + 1;
            let version = Version { tag: (replica.issued, self.id), value: Some(value) };
            if self.bug != Bug::TagReused {
                replica.store(key, version);
            }
            version
        };
        self.any_peer(format!("store {key} {version}")).await?;
        self.replica.lock().unwrap().store(key, version);
        Ok(())
    }

    async fn answer(&self, stream: TcpStream) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        let request = receive(&mut stream).await?;
        let words: Vec<_> = request.splitn(3, ' ').collect();
        let answer = match words[..] {
            ["get", key] => format_optional(self.read(key).await?),
            ["put", key, value] => {
                self.write(key, value.parse().map_err(io::Error::other)?).await?;
                DONE.to_owned()
            }
            ["query", key] => self.replica.lock().unwrap().get(key).to_string(),
            ["store", key, version] => {
                let version = Version::parse(version).ok_or_else(malformed)?;
                self.replica.lock().unwrap().store(key, version);
                "stored".to_owned()
            }
            _ => return Err(malformed()),
        };
        send(stream.get_mut(), &answer).await
    }
}

/// Runs node `id` of `cluster`, with its log in `folder`.
async fn serve(id: usize, cluster: Vec<SocketAddr>, folder: PathBuf, bug: Bug) -> io::Result<()> {
    let replica = Mutex::new(Replica::recover(&folder, bug)?);
    let mut peers = cluster;
    let listener = TcpListener::bind(peers.remove(id)).await?;
    let node = Arc::new(Node { id, peers, replica, bug });
    loop {
        let (stream, _) = listener.accept().await?;
        let node = node.clone();
        tokio::spawn(async move { node.answer(stream).await });
    }
}

async fn run(trial: Trial, bug: Bug) -> Verdict {
    let cluster = registers::start(&trial, move |id, all, folder| serve(id, all, folder, bug));
    let verdict = registers::check(&trial).await;
    // Every node must answer again after the faults.
    for server in cluster {
        while ask(server, "get a").await.is_err() {
            sleep(Duration::from_millis(500)).await;
        }
    }
    verdict
}

#[tribunal::test(seeds = 5000)]
async fn correct(trial: Trial) -> Verdict {
    run(trial, Bug::None).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_no_write_back(trial: Trial) -> Verdict {
    run(trial, Bug::NoWriteBack).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_tag_reused(trial: Trial) -> Verdict {
    run(trial, Bug::TagReused).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_torn_tail_kept(trial: Trial) -> Verdict {
    run(trial, Bug::TornTailKept).await
}
