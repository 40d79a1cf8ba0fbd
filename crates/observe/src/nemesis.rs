//! Injects faults one at a time: crashes, pauses and partitions.

use crate::cluster::Cluster;
use crate::error::Error;
use crate::recorder::Recorder;
use crate::{Fault, LEASE, Service};
use node::Rng;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

/// The fault injector, with the parts of a run that it acts on.
pub(crate) struct Nemesis<'a, S> {
    pub(crate) service: &'a S,
    pub(crate) cluster: &'a Cluster<'a, S>,
    pub(crate) recorder: &'a Recorder,
    /// Whether each client is stalled.
    pub(crate) stalled: &'a [watch::Sender<bool>],
}

impl<S: Service> Nemesis<'_, S> {
    /// Injects faults until the future is dropped, possibly mid-fault. Call [`Self::heal`] next.
    pub(crate) async fn strike(&self, kinds: &[Fault], mut rng: Rng) -> Result<(), Error> {
        // Cycle through the kinds, so that each occurs before any repeats.
        for turn in 0.. {
            self.rest(millis(&mut rng, 300..1200)).await?;
            match kinds.get(turn % kinds.len().max(1)) {
                Some(kind) => self.one(*kind, &mut rng).await?,
                None => continue,
            }
        }
        Ok(())
    }

    /// Waits for `time`, then restarts any server that exited unexpectedly.
    pub(crate) async fn rest(&self, time: Duration) -> Result<(), Error> {
        sleep(time).await;
        self.cluster.look_after()
    }

    /// Undoes all active faults and waits until every server is ready.
    pub(crate) async fn heal(&self) -> Result<(), Error> {
        for server in 0..self.cluster.len() {
            self.cluster.pause(server, false);
        }
        for way in self.cluster.clients.iter().chain(&self.cluster.ways) {
            way.cut(false);
        }
        for stalled in self.stalled {
            stalled.send_replace(false);
        }
        self.cluster.start_all()?;
        self.recorder.fault("heal: all faults are cleared");
        self.cluster.all_answer().await
    }

    async fn one(&self, kind: Fault, rng: &mut Rng) -> Result<(), Error> {
        let Self { cluster, recorder, .. } = self;
        let all: Vec<u16> = (0..cluster.clients.len() as u16).collect();
        let server = rng.below(cluster.len() as u64) as usize;
        // Target the primary if there is one: all clients use it, and replicas only follow it.
        let server = if self.service.has_first() { cluster.first.get() } else { server };
        let client = rng.below(all.len() as u64) as usize;
        let clients = match kind {
            Fault::Crash | Fault::Pause | Fault::PowerLoss => cluster.clients_of(server),
            Fault::Cut if rng.below(2) == 0 => all[client..].to_vec(),
            Fault::Cut | Fault::FailOver => all,
            // One client keeps running, to contend for the locks that the others hold.
            Fault::Stall => all.into_iter().filter(|one| usize::from(*one) != client).collect(),
        };
        let mark = recorder.mark(&clients);
        match kind {
            Fault::Crash => {
                recorder.fault(&format!("crash: server {server} is killed"));
                cluster.kill(server);
                sleep(millis(rng, 0..300)).await;
                self.start_again(server).await?;
            }
            Fault::PowerLoss => {
                recorder.fault(&format!("power_loss: server {server} is killed"));
                cluster.kill(server);
                let lost = self.service.lose_power(&cluster.place(server)).await?;
                recorder.fault(&format!("power_loss: {lost}"));
                self.start_again(server).await?;
            }
            Fault::Pause => {
                recorder.fault(&format!("pause: server {server} is paused"));
                cluster.pause(server, true);
                sleep(millis(rng, 300..1500)).await;
                cluster.pause(server, false);
                recorder.fault(&format!("pause: server {server} is resumed"));
            }
            Fault::Cut => {
                recorder.fault(&format!("cut: traffic is held for {}", named(&clients)));
                self.cut(&clients, true);
                sleep(millis(rng, 300..1500)).await;
                self.cut(&clients, false);
                recorder.fault(&format!("cut: traffic is restored for {}", named(&clients)));
            }
            Fault::Stall => {
                recorder.fault(&format!("stall: {} stalled", named(&clients)));
                self.stall(&clients, true);
                sleep(LEASE + millis(rng, 500..1500)).await;
                self.stall(&clients, false);
                recorder.fault(&format!("stall: {} resumed", named(&clients)));
            }
            Fault::FailOver => self.fail_over(server, rng).await?,
        }
        recorder.struck(kind, &clients, mark);
        Ok(())
    }

    async fn start_again(&self, server: usize) -> Result<(), Error> {
        self.cluster.start_one(server)?;
        self.cluster.answers(server).await?;
        self.recorder.fault(&format!("server {server} is ready again"));
        Ok(())
    }

    /// Lets the primary's replica fall behind, then kills the primary and promotes the replica.
    async fn fail_over(&self, old: usize, rng: &mut Rng) -> Result<(), Error> {
        let Self { cluster, recorder, service, .. } = self;
        let new = (old + 1) % cluster.len();
        recorder.fault(&format!("fail_over: server {new} is cut off from server {old}"));
        cluster.ways[old].cut(true);
        sleep(millis(rng, 200..1000)).await;
        recorder.fault(&format!("fail_over: server {old} is killed, server {new} is promoted"));
        cluster.kill(old);
        service.promote(cluster.address(new)).await.map_err(Error::Unprepared)?;
        cluster.first.set(new);
        let port = cluster.place(new).port;
        cluster.clients.iter().for_each(|way| way.lead_to(port));
        cluster.ways[old].cut(false);
        self.start_again(old).await
    }

    fn stall(&self, clients: &[u16], stall: bool) {
        self.cut(clients, stall);
        for client in clients {
            self.stalled[usize::from(*client)].send_replace(stall);
        }
    }

    fn cut(&self, clients: &[u16], cut: bool) {
        for client in clients {
            self.cluster.clients[usize::from(*client)].cut(cut);
        }
    }
}

fn named(clients: &[u16]) -> String {
    match clients {
        [one] => format!("client {one}"),
        all => {
            let all: Vec<String> = all.iter().map(u16::to_string).collect();
            format!("clients {}", all.join(", "))
        }
    }
}

fn millis(rng: &mut Rng, range: std::ops::Range<u64>) -> Duration {
    Duration::from_millis(range.start + rng.below(range.end - range.start))
}
