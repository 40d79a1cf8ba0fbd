//! A broker, which leads or follows as the controller says. It exits after a disk error.

use super::log::{Change, Entry, Log, Position};
use super::{Assignment, BROKERS, Bug, Cluster, LEASE, MAX_LAG, Message, Proposal, TICK};
use super::{receive, send};
use crate::protocol::{Request, Response, listen};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior, interval};

/// The state of a leader in one epoch.
struct Leader {
    /// The end of the log at the election. Any entry before it may have been acknowledged.
    epoch_start: usize,
    /// The end of the part of this log that each follower has.
    fetched: [Position; BROKERS],
    heard: [Instant; BROKERS],
    proposal: Option<Proposal>,
    /// The clients that wait for the commit of each offset.
    waiters: BTreeMap<usize, oneshot::Sender<Response>>,
}

struct Broker {
    id: usize,
    cluster: Cluster,
    log: Log,
    assignment: Assignment,
    leader: Option<Leader>,
    started: Instant,
    lease_end: Instant,
    outbox: Vec<(SocketAddr, Message)>,
    bug: Bug,
}

impl Broker {
    fn tick(&mut self) {
        if let Some(leader) = self.leader.as_mut().filter(|leader| leader.proposal.is_none()) {
            let needed = self.log.watermark().max(leader.epoch_start);
            let is_in_sync = |&peer: &usize| {
                let has_log = self.assignment.in_sync.contains(&peer)
                    || leader.fetched[peer].offset >= needed;
                peer == self.id || has_log && leader.heard[peer].elapsed() < MAX_LAG
            };
            let in_sync: BTreeSet<_> = (0..BROKERS).filter(is_in_sync).collect();
            if in_sync != self.assignment.in_sync {
                leader.proposal = Some(Proposal { version: self.assignment.version, in_sync });
            }
        }
        let heartbeat = Message::Heartbeat {
            from: self.id,
            start: self.log.start,
            sent: self.started.elapsed(),
            proposal: self.leader.as_ref().and_then(|leader| leader.proposal.clone()),
        };
        self.outbox.push((self.cluster.controller, heartbeat));
        self.fetch();
    }

    fn fetch(&mut self) {
        let Assignment { epoch, leader, .. } = self.assignment;
        if epoch > 0 && leader != self.id {
            let fetch = Message::Fetch { from: self.id, epoch, end: self.log.end() };
            self.outbox.push((self.cluster.brokers[leader], fetch));
        }
    }

    fn feed(&mut self, peer: usize, end: Position) {
        let change = self.log.change_after(end);
        let watermark = self.log.watermark();
        let feed = Message::Feed { epoch: self.assignment.epoch, end, change, watermark };
        self.outbox.push((self.cluster.brokers[peer], feed));
    }

    fn assign(&mut self, assignment: Assignment, sent: Duration) -> io::Result<()> {
        if assignment.epoch > self.assignment.epoch {
            self.leader = (assignment.leader == self.id).then(|| Leader {
                epoch_start: self.log.end().offset,
                fetched: Default::default(),
                heard: [Instant::now(); BROKERS],
                proposal: None,
                waiters: BTreeMap::new(),
            });
            if self.leader.is_none() && self.bug == Bug::TruncatesToWatermark {
                self.log.truncate(self.log.watermark())?;
            }
        }
        if let Some(leader) = &mut self.leader {
            leader.proposal.take_if(|proposal| proposal.version < assignment.version);
            let granted = match self.bug {
                Bug::LeaseFromReply => Instant::now(),
                _ => self.started + sent,
            };
            self.lease_end = self.lease_end.max(granted + LEASE);
        }
        self.assignment = assignment;
        Ok(())
    }

    fn receive(&mut self, message: Message) -> io::Result<()> {
        match message {
            Message::Assign { assignment, sent }
                if assignment.version >= self.assignment.version
                    && assignment.starts[self.id] == self.log.start =>
            {
                self.assign(assignment, sent)?;
            }
            Message::Fetch { from, epoch, end } if epoch == self.assignment.epoch => {
                let Some(leader) = &mut self.leader else { return Ok(()) };
                leader.heard[from] = Instant::now();
                let is_prefix = matches!(self.log.change_after(end), Change::Append(_));
                if is_prefix && end.offset > leader.fetched[from].offset {
                    leader.fetched[from] = end;
                }
                self.feed(from, end);
            }
            Message::Feed { epoch, end, change, watermark }
                if epoch == self.assignment.epoch && end == self.log.end() =>
            {
                match change {
                    Change::Append(entries) => {
                        self.log.append(entries)?;
                        self.log.commit(watermark)?;
                    }
                    Change::DropLast => self.log.truncate(end.offset.saturating_sub(1))?,
                    Change::Install(snapshot) => self.log.install(snapshot)?,
                }
                if end != self.log.end() {
                    self.fetch();
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn request(&mut self, request: Request, client: oneshot::Sender<Response>) -> io::Result<()> {
        let is_ready = |leader: &&mut Leader| {
            Instant::now() < self.lease_end
                && (self.log.watermark() >= leader.epoch_start
                    || self.bug == Bug::ReadBeforeWatermark)
        };
        let response = match (self.leader.as_mut().filter(is_ready), request) {
            (None, _) => Response::Redirect(self.cluster.brokers[self.assignment.leader]),
            (Some(_), Request::Get(key)) => {
                Response::Value(self.log.applied.values.get(&key).cloned().unwrap_or_default())
            }
            (Some(leader), Request::Update(key, update)) => {
                let end = self.log.end();
                self.log.append(vec![Entry { epoch: self.assignment.epoch, key, update }])?;
                leader.waiters.insert(end.offset, client);
                let id = self.id;
                (0..BROKERS).filter(|&peer| peer != id).for_each(|peer| self.feed(peer, end));
                return Ok(());
            }
        };
        let _gone = client.send(response);
        Ok(())
    }

    /// Commits the entries that all in-sync replicas have. The controller may or may not have
    /// accepted a proposal, so the members of both sets count.
    fn advance_watermark(&mut self) -> io::Result<()> {
        let Some(leader) = &mut self.leader else { return Ok(()) };
        let confirmed = &self.assignment.in_sync;
        let proposed = leader.proposal.as_ref().map_or(confirmed, |proposal| &proposal.in_sync);
        let confirmed = if self.bug == Bug::ShrinksUnconfirmed { proposed } else { confirmed };
        let followers = confirmed.union(proposed).filter(|&&peer| peer != self.id);
        let offsets = followers.map(|&peer| leader.fetched[peer].offset);
        self.log.commit(offsets.min().unwrap_or(self.log.end().offset))?;
        for (_, client) in leader.waiters.extract_if(..self.log.watermark(), |_, _| true) {
            let _gone = client.send(Response::Done);
        }
        Ok(())
    }
}

/// Runs broker `id` of `cluster`, with its log in `folder`.
pub async fn serve(id: usize, cluster: Cluster, folder: PathBuf, bug: Bug) -> io::Result<()> {
    let log = Log::open(folder, bug)?;
    let socket = UdpSocket::bind(cluster.brokers[id]).await?;
    let (queue, mut requests) = mpsc::unbounded_channel();
    tokio::spawn(listen(cluster.brokers[id], move |request| {
        let (client, response) = oneshot::channel();
        let _closed = queue.send((request, client));
        async { response.await.map_err(io::Error::other) }
    }));

    let mut broker = Broker {
        id,
        cluster,
        log,
        assignment: Assignment::default(),
        leader: None,
        started: Instant::now(),
        lease_end: Instant::now(),
        outbox: Vec::new(),
        bug,
    };
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut buffer = Vec::new();
    loop {
        tokio::select! {
            _ = ticks.tick() => broker.tick(),
            message = receive(&socket, &mut buffer) => broker.receive(message?)?,
            Some((request, client)) = requests.recv() => broker.request(request, client)?,
        }
        broker.advance_watermark()?;
        for (to, message) in broker.outbox.drain(..) {
            send(&socket, to, &message).await?;
        }
    }
}
