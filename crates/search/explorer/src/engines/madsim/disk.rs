//! The shell's `Disk`, on simulated files and with the disk faults of the case.

use super::files::DiskBug;
use super::sim::{Shared, Sim};
use super::wire::sleep_until;
use node::{Node, NodeId};
use node_runtime::Disk;
use node_runtime::log::LOG;
use std::io;
use world::parts::{DOWN_WHEN_FULL, Failing, READ_AGAIN, disk_dice};
use world::{FaultKind, Faults};

/// A machine's disk, as its process uses it.
pub(super) struct SimDisk<N: Node> {
    pub(super) sim: Shared<N>,
    pub(super) me: NodeId,
}

impl<N: Node> SimDisk<N> {
    fn with<T>(&self, work: impl FnOnce(&mut Sim<N>) -> T) -> T {
        work(&mut self.sim.borrow_mut())
    }
}

impl<N: Node> Disk for SimDisk<N> {
    fn place(&self, name: &str) -> String {
        format!("{}/{name}", self.me)
    }

    async fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>> {
        let me = self.me;
        self.with(|sim| sim.read(me, name))
    }

    async fn create(&mut self, name: &str) -> io::Result<()> {
        self.with(|sim| sim.machine(self.me).files.create(name));
        Ok(())
    }

    async fn append(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.with(|sim| sim.write(self.me, name, bytes))
    }

    async fn sync(&mut self, name: &str) -> io::Result<()> {
        let done = self.with(|sim| sim.begin_sync(self.me));
        sleep_until(&self.sim, self.me, done).await;
        self.with(|sim| sim.end_sync(self.me, name))
    }

    async fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.with(|sim| sim.machine(self.me).files.rename(from, to))
    }

    async fn sync_names(&mut self) -> io::Result<()> {
        self.with(|sim| sim.machine(self.me).files.sync_names());
        Ok(())
    }
}

impl<N: Node> Sim<N> {
    fn read(&mut self, me: NodeId, name: &str) -> io::Result<Option<Vec<u8>>> {
        let rot = if name == LOG { self.machine(me).host.rot.take() } else { None };
        let flipped = rot.and_then(|(permanent, fault)| {
            let mut rng = disk_dice(self.env.seed, self.env.plan.fault(fault), me);
            let bit = self.machine(me).files.rot(name, &mut rng)?;
            let down = (!permanent).then_some(READ_AGAIN);
            self.machine(me).disk_fault = Some((fault, down));
            Some((permanent, bit))
        });
        let bug = self.machine(me).files.bug;
        let Ok(inode) = self.machine(me).files.inode(name) else { return Ok(None) };
        let read = inode.bytes.clone();
        if bug == Some(DiskBug::Read) {
            return Ok(Some(read.iter().map(|byte| !byte).collect()));
        }
        if let Some((false, bit)) = flipped {
            inode.bytes[bit / 8] ^= 1 << (bit % 8);
        }
        Ok(Some(read))
    }

    /// Appends to a file. On a full disk, only a prefix is written.
    fn write(&mut self, me: NodeId, name: &str, bytes: &[u8]) -> io::Result<()> {
        let Some(fault) = self.machine(me).host.full else {
            return self.machine(me).files.append(name, bytes);
        };
        let fits = disk_dice(self.env.seed, self.env.plan.fault(fault), me)
            .below(bytes.len() as u64) as usize;
        let machine = self.machine(me);
        machine.disk_fault = Some((fault, Some(DOWN_WHEN_FULL)));
        machine.files.append_part(name, &bytes[..fits])
    }

    /// Returns the completion time of a sync that starts now.
    fn begin_sync(&mut self, me: NodeId) -> u64 {
        let slow = self.machine(me).host.slow;
        if slow > 0 {
            self.env.plan.count(Faults::of(&[FaultKind::SlowSync]));
        }
        self.env.now.saturating_add(self.env.sync).saturating_add(slow)
    }

    fn end_sync(&mut self, me: NodeId, name: &str) -> io::Result<()> {
        let machine = self.machine(me);
        let Some(Failing { leaves, fault, down }) = machine.host.failing.take() else {
            return machine.files.sync(name);
        };
        machine.disk_fault = Some((fault, Some(down)));
        machine.files.fail_sync(name, leaves)
    }
}
