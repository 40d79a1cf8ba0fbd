//! An in-memory disk on which a power loss drops or corrupts unsynced data.

use crate::script::VirtualClock;
use node::Rng;
use node_runtime::{Clock as _, Disk};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// The unit of damage in a power loss, in bytes.
const SECTOR: usize = 16;

/// The effect of a failed sync on the unsynced data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Failure {
    /// The data is lost.
    Lost,
    /// The data is durable.
    Kept,
    /// The data stays readable but is marked clean, so no later sync writes it and the next power
    /// loss discards it.
    Vanishing,
}

#[derive(Clone, Default)]
struct Inode {
    bytes: Vec<u8>,
    /// The length of the durable prefix.
    synced: usize,
    /// The offset from which data never becomes durable, even if later syncs succeed.
    vanishing: Option<usize>,
}

type Names = BTreeMap<String, usize>;

#[derive(Default)]
struct State {
    inodes: Vec<Inode>,
    names: Names,
    /// The directory's states since its last sync, oldest first.
    older: Vec<Names>,
    failing: Option<Failure>,
    /// The free space in bytes, if it is limited.
    free: Option<usize>,
    /// The number of calls until the process dies.
    calls: Option<u32>,
    sync_time: Option<(VirtualClock, Duration)>,
}

/// A disk that outlives the process. Clones share its state.
#[derive(Clone, Default)]
pub struct Memory(Rc<RefCell<State>>);

impl Memory {
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns a file's contents, including unsynced data.
    pub fn bytes(&self, name: &str) -> Option<Vec<u8>> {
        let state = self.0.borrow();
        state.names.get(name).map(|inode| state.inodes[*inode].bytes.clone())
    }

    /// Creates a file with these durable contents.
    pub fn put(&self, name: &str, bytes: &[u8]) {
        let mut state = self.0.borrow_mut();
        let inode = Inode { bytes: bytes.to_vec(), synced: bytes.len(), vanishing: None };
        state.inodes.push(inode);
        let last = state.inodes.len() - 1;
        state.names.insert(name.to_owned(), last);
        state.older.clear();
    }

    /// Makes the next sync of a file fail.
    pub fn fail_sync(&self, failure: Failure) {
        self.0.borrow_mut().failing = Some(failure);
    }

    /// Makes each sync of a file take this long.
    pub fn slow_down(&self, clock: &VirtualClock, time: Duration) {
        self.0.borrow_mut().sync_time = Some((clock.clone(), time));
    }

    /// Sets the free space in bytes. `None` means unlimited.
    pub fn set_free_space(&self, free: Option<usize>) {
        self.0.borrow_mut().free = free;
    }

    /// Simulates a crash after this many calls: every later call fails.
    pub fn die_after(&self, calls: Option<u32>) {
        self.0.borrow_mut().calls = calls;
    }

    /// Simulates a power loss, which keeps all, some or none of the unsynced data.
    pub fn lose_power(&self, rng: &mut Rng) {
        let state = &mut *self.0.borrow_mut();
        state.older.push(state.names.clone());
        let kept = rng.below(state.older.len() as u64) as usize;
        state.names = state.older.swap_remove(kept);
        state.older.clear();
        for inode in &mut state.inodes {
            let safe = inode.vanishing.map_or(inode.synced, |from| from.min(inode.synced));
            let unsynced = (inode.bytes.len() - safe) as u64;
            inode.bytes.truncate(safe + rng.below(unsynced + 1) as usize);
            let harm = rng.below(3);
            for sector in inode.bytes[safe..].chunks_mut(SECTOR) {
                match (harm, rng.below(3)) {
                    (0, _) | (_, 0) => {}
                    (1, _) => sector.fill(0),
                    _ => sector.iter_mut().for_each(|byte| *byte = rng.bits() as u8),
                }
            }
            (inode.synced, inode.vanishing) = (inode.bytes.len(), None);
        }
    }

    fn call(&self) -> io::Result<std::cell::RefMut<'_, State>> {
        let mut state = self.0.borrow_mut();
        if let Some(calls) = &mut state.calls {
            if *calls == 0 {
                return Err(io::Error::other("the process is dead"));
            }
            *calls -= 1;
        }
        Ok(state)
    }
}

impl State {
    fn inode(&mut self, name: &str) -> io::Result<&mut Inode> {
        let at = *self.names.get(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(&mut self.inodes[at])
    }

    fn rename_all(&mut self, change: impl FnOnce(&mut Names)) {
        self.older.push(self.names.clone());
        change(&mut self.names);
    }
}

impl Disk for Memory {
    fn place(&self, name: &str) -> String {
        format!("memory/{name}")
    }

    async fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>> {
        drop(self.call()?);
        Ok(self.bytes(name))
    }

    async fn create(&mut self, name: &str) -> io::Result<()> {
        let mut state = self.call()?;
        state.inodes.push(Inode::default());
        let inode = state.inodes.len() - 1;
        state.rename_all(|names| {
            names.insert(name.to_owned(), inode);
        });
        Ok(())
    }

    async fn append(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.call()?;
        let fits = state.free.map_or(bytes.len(), |free| free.min(bytes.len()));
        state.inode(name)?.bytes.extend_from_slice(&bytes[..fits]);
        if let Some(free) = &mut state.free {
            *free -= fits;
        }
        if fits < bytes.len() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    async fn sync(&mut self, name: &str) -> io::Result<()> {
        let sync_time = self.0.borrow().sync_time.clone();
        if let Some((clock, time)) = sync_time {
            clock.sleep_until(clock.now() + time).await;
        }
        let mut state = self.call()?;
        let failing = state.failing.take();
        let inode = state.inode(name)?;
        match failing {
            None | Some(Failure::Kept) => inode.synced = inode.bytes.len(),
            Some(Failure::Lost) => inode.bytes.truncate(inode.synced),
            Some(Failure::Vanishing) => {
                inode.vanishing.get_or_insert(inode.synced);
                inode.synced = inode.bytes.len();
            }
        }
        failing.map_or(Ok(()), |_| Err(io::Error::other("EIO")))
    }

    async fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.call()?;
        state.inode(from)?;
        state.rename_all(|names| {
            let inode = names.remove(from).expect("it was found above");
            names.insert(to.to_owned(), inode);
        });
        Ok(())
    }

    async fn sync_names(&mut self) -> io::Result<()> {
        self.call()?.older.clear();
        Ok(())
    }
}

/// Polls a future that must be ready immediately.
pub fn now<T>(work: impl Future<Output = T>) -> T {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("the future is pending"),
    }
}
