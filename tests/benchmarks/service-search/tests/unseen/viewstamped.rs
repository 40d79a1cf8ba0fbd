//! Viewstamped Replication on three replicas, with views and logs on disk.
//!
//! Replica `view % 3` is the primary. Reads and writes both go through its log. A backup that
//! hears no primary moves to the next view and reports its log. The new primary continues from the
//! better of its own log and the first report.
//!
//! Replicas exchange these datagrams, each of which starts with `SENDER VIEW`:
//!
//! - `prepare START COMMAND...`: the primary's log from index `START`, and its heartbeat.
//! - `stored LENGTH`: a backup's answer.
//! - `report LOG_VIEW COMMAND...`: the log of a replica that waits for the view to start.

use crate::{
    Command, DATAGRAM, Registers, Words, check_registers, heartbeats, listen, load, malformed,
    save, spaced,
};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::net::{TcpListener, UdpSocket};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tribunal::Trial;
use tribunal::checkers::Verdict;

const VIEW_TIMEOUT: Duration = Duration::from_millis(400);

/// The mistake that a replica makes.
#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    /// A backup that enters a view takes only the entries beyond the end of its own log, and so
    /// keeps entries that the view has replaced.
    ///
    /// Needs two faults in order: a cut that isolates the primary while it takes a call, and, after
    /// it has rejoined, a cut or crash that leads to a view change which chooses its log.
    ///
    /// Modeled on <https://github.com/apache/kafka/pull/4882> and
    /// <https://github.com/ravendb/ravendb/pull/9325>.
    TailKept,
    /// A view is saved only once it has started. A replica that restarts during a view change
    /// returns to the old view, although it has already reported its log.
    ///
    /// Needs three faults in order: a cut that isolates the primary, a pause or cut of the next
    /// primary before it announces the view, and a crash of the third replica.
    ///
    /// Modeled on <https://github.com/vmware/concord-bft/pull/805>, and on the rule in
    /// <https://github.com/tigerbeetle/tigerbeetle/pull/426>.
    ViewForgotten,
    /// A backup saves that its log belongs to the new view before it saves that log.
    ///
    /// Needs four faults in order: a cut that makes a backup miss a write, the loss of the primary,
    /// a crash of that backup between the two saves, and the loss of the new primary before it
    /// sends the log again.
    ///
    /// Modeled on <https://github.com/apache/zookeeper/pull/2028>.
    ViewBeforeLog,
}

struct Replica {
    id: usize,
    cluster: Vec<SocketAddr>,
    folder: PathBuf,
    socket: UdpSocket,
    view: usize,
    /// The latest view that has started here. It is lower than `view` during a view change.
    log_view: usize,
    log: Vec<Command>,
    /// When this replica entered the view or last heard its primary.
    heard: Instant,
    /// On the primary, how many entries each backup has confirmed in this view.
    stored: [usize; 3],
    /// On the primary, the clients that wait for each entry.
    waiting: BTreeMap<usize, oneshot::Sender<String>>,
    bug: Bug,
}

impl Replica {
    fn primary(&self) -> usize {
        self.view % self.cluster.len()
    }

    fn started(&self) -> bool {
        self.log_view == self.view
    }

    fn leads(&self) -> bool {
        self.started() && self.primary() == self.id
    }

    fn save_views(&self) {
        save(&self.folder, "views", &format!("{} {}", self.view, self.log_view));
    }

    fn save_log(&self) {
        save(&self.folder, "log", &spaced(&self.log));
    }

    /// Sends a datagram. The next heartbeat makes up for one that is lost.
    async fn send(&self, peer: usize, message: &str) {
        let datagram = format!("{} {} {message}", self.id, self.view);
        let _ = self.socket.send_to(datagram.as_bytes(), self.cluster[peer]).await;
    }

    /// Sends each peer what this replica's role requires.
    async fn broadcast(&self) {
        for peer in (0..self.cluster.len()).filter(|&peer| peer != self.id) {
            if self.leads() {
                let start = self.stored[peer].min(self.log.len());
                self.send(peer, &format!("prepare {start} {}", spaced(&self.log[start..]))).await;
            } else if !self.started() {
                self.send(peer, &format!("report {} {}", self.log_view, spaced(&self.log))).await;
            }
        }
    }

    /// Leaves the current view for good. The outcome of the waiting calls is unknown.
    fn enter(&mut self, view: usize) {
        self.view = view;
        self.heard = Instant::now();
        self.stored = [0; 3];
        self.waiting.clear();
        if self.bug != Bug::ViewForgotten {
            self.save_views();
        }
    }

    /// Starts the view that this replica has entered.
    fn start(&mut self, log: Vec<Command>) {
        self.log_view = self.view;
        if self.bug == Bug::TailKept && !self.leads() {
            self.log.extend(log.into_iter().skip(self.log.len()));
        } else {
            self.log = log;
        }
        if self.bug == Bug::ViewBeforeLog && !self.leads() {
            self.save_views();
            self.save_log();
        } else {
            self.save_log();
            self.save_views();
        }
    }

    async fn on_tick(&mut self) {
        if !self.leads() && self.heard.elapsed() >= VIEW_TIMEOUT {
            self.enter(self.view + 1);
        }
        self.broadcast().await;
    }

    async fn on_call(&mut self, command: Command, client: oneshot::Sender<String>) {
        if self.leads() {
            self.waiting.insert(self.log.len(), client);
            self.log.push(command);
            self.save_log();
            self.broadcast().await;
        } else {
            let _ = client.send(format!("try {}", self.cluster[self.primary()]));
        }
    }

    async fn on_datagram(&mut self, datagram: &str) -> io::Result<()> {
        let mut words = Words::new(datagram);
        let (peer, view): (usize, usize) = (words.parse()?, words.parse()?);
        if view < self.view {
            return Ok(());
        }
        let entered = view > self.view;
        if entered {
            self.enter(view);
        }
        match words.word() {
            "prepare" => self.on_prepare(words.parse()?, words.rest()?).await,
            "stored" => self.on_stored(peer, words.parse()?),
            "report" if self.primary() == self.id && !self.started() => {
                self.on_report(words.parse()?, words.rest()?).await;
            }
            "report" if entered => self.broadcast().await,
            _ => {}
        }
        Ok(())
    }

    async fn on_prepare(&mut self, start: usize, entries: Vec<Command>) {
        self.heard = Instant::now();
        if !self.started() {
            if start > 0 {
                return;
            }
            self.start(entries);
        } else if (start..start + entries.len()).contains(&self.log.len()) {
            self.log.extend_from_slice(&entries[self.log.len() - start..]);
            self.save_log();
        }
        self.send(self.primary(), &format!("stored {}", self.log.len())).await;
    }

    /// Answers the calls that a backup has stored, which with the primary makes a majority.
    fn on_stored(&mut self, peer: usize, length: usize) {
        self.stored[peer] = self.stored[peer].max(length);
        let mut registers = Registers::default();
        for (index, command) in self.log.iter().enumerate().take(length) {
            let value = command.apply(&mut registers);
            if let Some(client) = self.waiting.remove(&index) {
                let _ = client.send(format!("ok {value}"));
            }
        }
    }

    async fn on_report(&mut self, log_view: usize, log: Vec<Command>) {
        let better = (log_view, log.len()) > (self.log_view, self.log.len());
        self.start(if better { log } else { self.log.clone() });
        self.broadcast().await;
    }
}

async fn serve(id: usize, cluster: Vec<SocketAddr>, folder: PathBuf, bug: Bug) -> io::Result<()> {
    let views = load(&folder, "views").unwrap_or_else(|| "0 0".to_owned());
    let mut views = Words::new(&views);
    let log = Words::new(&load(&folder, "log").unwrap_or_default()).rest()?;
    let address = cluster[id];
    let mut replica = Replica {
        id,
        cluster,
        folder,
        socket: UdpSocket::bind(address).await?,
        view: views.parse()?,
        log_view: views.parse()?,
        log,
        heard: Instant::now(),
        stored: [0; 3],
        waiting: BTreeMap::new(),
        bug,
    };
    replica.save_log();
    replica.save_views();

    let (sender, mut calls) = mpsc::unbounded_channel();
    tokio::spawn(listen(TcpListener::bind(address).await?, move |line| {
        let sender = sender.clone();
        async move {
            let command = line.strip_prefix("call ").ok_or_else(malformed)?.parse()?;
            let (client, answer) = oneshot::channel();
            sender.send((command, client)).map_err(io::Error::other)?;
            answer.await.map_err(io::Error::other)
        }
    }));
    let (mut ticks, mut buffer) = (heartbeats(), [0; DATAGRAM]);
    loop {
        tokio::select! {
            biased;
            Ok(size) = replica.socket.recv(&mut buffer) => {
                replica.on_datagram(&String::from_utf8_lossy(&buffer[..size])).await?;
            }
            Some((command, client)) = calls.recv() => replica.on_call(command, client).await,
            _ = ticks.tick() => replica.on_tick().await,
        }
    }
}

async fn run(trial: Trial, bug: Bug) -> Verdict {
    let machines = trial.nodes("replica", 3..=3);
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
async fn bug_tail_kept(trial: Trial) -> Verdict {
    run(trial, Bug::TailKept).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_view_forgotten(trial: Trial) -> Verdict {
    run(trial, Bug::ViewForgotten).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_view_before_log(trial: Trial) -> Verdict {
    run(trial, Bug::ViewBeforeLog).await
}
