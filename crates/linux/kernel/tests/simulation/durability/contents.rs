//! Which writes survive a crash or a power loss.

use super::*;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::thread::sleep;

fn open_log(root: &Path, flags: i32) -> io::Result<File> {
    File::options().read(true).create(true).append(true).custom_flags(flags).open(root.join("log"))
}

#[isolated::test]
fn a_crash_keeps_unsynced_writes_and_a_power_loss_does_not() {
    simulate(1, |server| {
        server.run(|root| {
            write_synced(root.join("log"), "one ")?;
            open_log(root, 0)?.write_all(b"two")?;
            fs::write(root.join("other"), "three")
        });
        control::crash(server.id);
        assert_eq!(server.tree(), "log=one two other=three");
        assert_eq!((server.lose_power(), server.tree()), (5, "log=one ".into()));
    });
}

#[isolated::test]
fn synchronous_writes_need_no_sync_but_direct_ones_do() {
    assert_eq!(durable(|root| open_log(root, libc::O_SYNC)?.write_all(b"text")), "log=text");
    assert_eq!(durable(|root| open_log(root, libc::O_DSYNC)?.write_all(b"text")), "log=text");
    assert_eq!(durable(|root| open_log(root, libc::O_DIRECT)?.write_all(&[b'a'; 4096])), "");
}

#[isolated::test]
fn sync_file_range_makes_nothing_durable() {
    let tree = durable(|root| {
        write_synced(root.join("log"), "old")?;
        let mut log = open_log(root, 0)?;
        log.write_all(b" new")?;
        // SAFETY: the call takes no pointers.
        assert_eq!(unsafe { libc::sync_file_range(log.as_raw_fd(), 0, 0, 7) }, 0);
        Ok(())
    });
    assert_eq!(tree, "log=old");
}

#[isolated::test]
fn a_sync_keeps_copies_and_allocations() {
    let tree = durable(|root| {
        fs::write(root.join("draft"), "text")?;
        fs::copy(root.join("draft"), root.join("log"))?;
        let log = open_log(root, 0)?;
        rustix::fs::fallocate(&log, rustix::fs::FallocateFlags::ZERO_RANGE, 3, 2)?;
        log.sync_data()
    });
    assert_eq!(tree, "log=tex\0\0");
}

#[isolated::test]
fn a_sync_takes_time_and_covers_what_came_before_it() {
    for (wait, expected) in [(SYNC * 3 / 4, ""), (SYNC * 2, "log=before")] {
        let tree = simulate(1, move |server| {
            server.start(|root| open_log(root, libc::O_SYNC)?.write_all(b"before"));
            sleep(SYNC / 2);
            server.run(|root| open_log(root, 0)?.write_all(b" during"));
            sleep(wait - SYNC / 2);
            server.lose_power();
            server.tree()
        });
        assert_eq!(tree, expected);
    }
}

#[isolated::test]
fn a_sync_finishes_although_its_descriptor_is_closed() {
    let tree = durable(|root| {
        let mut log = open_log(root, 0)?;
        log.write_all(b"text")?;
        let fd = log.as_raw_fd();
        std::thread::scope(|scope| {
            // SAFETY: the call takes no pointers.
            let sync = scope.spawn(move || unsafe { libc::fsync(fd) });
            sleep(SYNC / 2);
            drop(log);
            assert_eq!(sync.join().unwrap(), 0);
        });
        Ok(())
    });
    assert_eq!(tree, "log=text");
}

#[isolated::test]
fn what_the_test_writes_is_durable() {
    simulate(1, |server| {
        fs::create_dir(server.disk.join("data")).unwrap();
        fs::write(server.disk.join("data/config"), "text").unwrap();
        assert_eq!((server.lose_power(), server.tree()), (0, "data/ data/config=text".into()));
    });
}

#[isolated::test]
fn a_power_loss_affects_only_its_own_disk() {
    simulate(1, |server| {
        let other = Server::new(2, "other");
        other.run(|root| fs::write(root.join("log"), "text"));
        assert_eq!((server.lose_power(), other.tree()), (0, "log=text".into()));
    });
}

#[isolated::test]
fn locks_end_with_their_process() {
    use rustix::fs::{FlockOperation as Lock, fcntl_lock, flock};
    simulate(1, |server| {
        let other = Server::new(2, "other");
        for lock in [|file, how| flock(file, how), |file, how| fcntl_lock(file, how)] {
            let lock = move |root: &Path, how| {
                let lock: fn(&'static File, Lock) -> rustix::io::Result<()> = lock;
                Ok(lock(Box::leak(Box::new(open_log(root, 0)?)), how)?)
            };
            server.run(move |root| lock(root, Lock::LockExclusive));
            let disk = server.disk.clone();
            let waiter = other.start(move |_| {
                let refused = errno(lock(&disk, Lock::NonBlockingLockShared));
                lock(&disk, Lock::LockShared).map(|()| refused)
            });
            assert!(waiter.recv_timeout(Duration::from_secs(1)).is_err());
            control::crash(server.id);
            assert_eq!(waiter.recv().unwrap().unwrap(), Some(libc::EAGAIN));
            control::crash(other.id);
        }
    });
}

/// The address of a shared map of the first bytes of `log`. It is never unmapped.
#[derive(Clone, Copy)]
struct Map(usize);

impl Map {
    fn new(root: &Path) -> io::Result<Self> {
        let (file, access) = (open_log(root, 0)?, libc::PROT_READ | libc::PROT_WRITE);
        let (anywhere, fd) = (std::ptr::null_mut(), file.as_raw_fd());
        // SAFETY: without `MAP_FIXED`, no existing memory is affected.
        let base = unsafe { libc::mmap(anywhere, 4, access, libc::MAP_SHARED, fd, 0) };
        assert_ne!(base, libc::MAP_FAILED);
        Ok(Self(base as usize))
    }

    fn get(self) -> [u8; 4] {
        // SAFETY: the map and its file have four bytes.
        unsafe { (self.0 as *const [u8; 4]).read_volatile() }
    }

    fn set(self, text: &[u8; 4]) {
        // SAFETY: as in `get`, and the map is writable.
        unsafe { (self.0 as *mut [u8; 4]).write_volatile(*text) };
    }

    fn sync(self, flags: i32) {
        // SAFETY: the call does not change the memory.
        assert_eq!(unsafe { libc::msync(self.0 as *mut _, 4, flags) }, 0);
    }
}

#[isolated::test]
fn every_sync_keeps_what_was_stored_through_a_map() {
    fn store(root: &Path, keep: fn(&Path, Map)) -> io::Result<()> {
        write_synced(root.join("log"), "zero")?;
        let map = Map::new(root)?;
        for text in [b"1111", b"2222"] {
            map.set(text);
            keep(root, map);
        }
        map.set(b"lost");
        Ok(())
    }
    assert_eq!(durable(|root| store(root, |root, _| sync(root.join("log")).unwrap())), "log=2222");
    assert_eq!(durable(|root| store(root, |_, map| map.sync(libc::MS_SYNC))), "log=2222");
    assert_eq!(durable(|root| store(root, |_, map| map.sync(libc::MS_ASYNC))), "log=zero");
}

#[isolated::test]
fn a_crash_keeps_stores_but_ends_the_map() {
    for still_mapped in [false, true] {
        simulate(1, move |server| {
            fs::write(server.disk.join("log"), "zero").unwrap();
            let ours = still_mapped.then(|| Map::new(&server.disk).unwrap());
            let theirs = server.run(|root| Map::new(root).inspect(|map| map.set(b"kept")));
            control::crash(server.id);
            theirs.set(b"late");
            assert_eq!(server.tree(), "log=kept");
            assert_eq!(server.run(|root| Ok(Map::new(root)?.get())), *b"kept");
            server.lose_power();
            assert_eq!(server.tree(), "log=zero");
            assert!(ours.is_none_or(|map| map.get() == *b"zero"));
        });
    }
}

#[isolated::test]
fn a_partial_loss_depends_on_the_seed_alone() {
    let outcome = |seed| {
        simulate(seed, |server| {
            fs::write(server.disk.join("db"), [b'a'; 8 * 4096]).unwrap();
            server.run(|root| {
                File::options()
                    .write(true)
                    .open(root.join("db"))?
                    .write_all_at(&[b'b'; 8 * 4096], 0)
            });
            control::lose_power(server.id, &Loss::Part);
            server.tree()
        })
    };
    assert!(outcome(1) == outcome(1) && outcome(1) != outcome(2));
}
