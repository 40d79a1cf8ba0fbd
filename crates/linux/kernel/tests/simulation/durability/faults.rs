//! Full, failing and slow disks.

use super::*;
use std::os::unix::fs::OpenOptionsExt as _;

#[isolated::test]
fn a_full_disk_refuses_writes_but_lets_space_be_freed() {
    simulate(1, |server| {
        fs::write(server.disk.join("log"), "text").unwrap();
        control::fill(server.id, true);
        assert!(!control::was_refused(server.id));
        let seen = server.run(|root| {
            let mut log = File::options().append(true).open(root.join("log"))?;
            let reserved = rustix::fs::fallocate(&log, rustix::fs::FallocateFlags::empty(), 0, 99);
            log.set_len(2)?;
            fs::write("/tmp/elsewhere", "text")?;
            let free = rustix::fs::statvfs(root)?.f_bavail;
            Ok((errno(log.write(b"x")), errno(reserved.map_err(Into::into)), free))
        });
        assert_eq!(seen, (Some(libc::ENOSPC), Some(libc::ENOSPC), 0));
        assert!(control::was_refused(server.id));
        fs::write(server.disk.join("by-the-test"), "text").unwrap();
        control::fill(server.id, false);
        server.run(|root| fs::write(root.join("new"), "text"));
        assert_eq!(server.tree(), "by-the-test=text log=te new=text");
    });
}

#[isolated::test]
fn a_failed_sync_is_reported_once_to_each_open_file_and_loses_its_data() {
    simulate(1, |server| {
        control::fail_sync(server.id);
        let seen = server.run(|root| {
            let mut first = File::create(root.join("log"))?;
            let second = File::open(root.join("log"))?;
            first.write_all(b"text")?;
            let open = [&first, &first, &second, &second].map(|file| errno(file.sync_all()));
            Ok((open, errno(sync(root.join("log")))))
        });
        assert_eq!(seen, ([Some(libc::EIO), None, Some(libc::EIO), None], None));
        assert!(control::was_refused(server.id));
        assert!(control::has_failed(server.id) && !control::has_failed(server.id));
        assert_eq!(server.tree(), "log=text");
        assert_eq!((server.lose_power(), server.tree()), (1, "log=".into()));
    });
}

#[isolated::test]
fn the_pages_of_a_failed_sync_outlive_a_crash_but_not_an_eviction() {
    use rustix::fs::{Advice, fadvise};
    use std::os::unix::fs::FileExt as _;
    let first_bytes =
        |server: &Server| -> String { server.read("db").unwrap().chars().step_by(4096).collect() };
    for evicts in [false, true] {
        simulate(1, move |server| {
            fs::write(server.disk.join("db"), [b'o'; 3 * 4096]).unwrap();
            control::evict_failed_pages(server.id, evicts);
            control::fail_sync(server.id);
            server.run(|root| {
                let file = File::options().write(true).open(root.join("db"))?;
                file.write_all_at(&[b'n'; 3 * 4096], 0)?;
                assert_eq!(errno(file.sync_data()), Some(libc::EIO));
                Ok(())
            });
            control::crash(server.id);
            assert_eq!(first_bytes(server), if evicts { "ooo" } else { "nnn" });
            // Only the second page lies wholly within the range.
            let len = std::num::NonZero::new(2 * 4096);
            server.run(move |root| {
                Ok(fadvise(File::open(root.join("db"))?, 1, len, Advice::DontNeed)?)
            });
            assert_eq!(first_bytes(server), if evicts { "ooo" } else { "non" });
        });
    }
}

#[isolated::test]
fn a_synchronous_write_and_a_sync_of_a_directory_can_fail() {
    simulate(1, |server| {
        control::fail_sync(server.id);
        let written = server.run(|root| {
            let mut options = File::options();
            options.create(true).append(true).custom_flags(libc::O_SYNC);
            Ok(errno(options.open(root.join("log"))?.write(b"text")))
        });
        control::fail_sync(server.id);
        let synced = server.run(|root| Ok(errno(sync(root))));
        assert_eq!([written, synced], [Some(libc::EIO); 2]);
        server.lose_power();
        assert_eq!(server.tree(), "");
    });
}

#[isolated::test]
fn a_slow_sync_takes_longer() {
    simulate(1, |server| {
        for delay in [0, 50_000_000] {
            control::slow_sync(server.id, delay);
            let start = kernel::now();
            server.run(|root| sync(root));
            let millis = (kernel::now() - start) / 1_000_000;
            assert_eq!(millis, SYNC.as_millis() as u64 + delay / 1_000_000);
        }
    });
}
