//! Tests how file changes are reported to the harness, and that timestamps, directory order and
//! random devices come from the simulated clock and the seed.

use super::*;
use kernel::Activity::{Create, Rename, Sync, Unlink, Write};
use std::collections::BTreeSet;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;

#[isolated::test]
fn changes_are_logged_relative_to_the_disk() {
    simulate(1, |server| {
        assert!(!control::uses().disk);
        server.run(|root| {
            fs::create_dir(root.join("data"))?;
            let mut file = File::create(root.join("data/new"))?;
            file.write_all(&[0; 9]).and_then(|()| file.write_all(b"text"))?;
            file.set_len(2)?;
            fs::rename(root.join("data/new"), root.join("db"))?;
            file.sync_all().and_then(|()| sync(root))?;
            fs::remove_file(root.join("db"))
        });
        let records = control::records();
        let seen: Vec<_> = records.iter().map(|r| (r.activity, r.text.as_str())).collect();
        let expected = [
            (Create, "creates data"),
            (Write, "9 bytes to data/new"),
            (Write, "\"text\" to data/new"),
            (Write, "the length of data/new: 2"),
            (Rename, "renames data/new to db"),
            (Sync, "db"),
            (Sync, "the data directory"),
            (Unlink, "removes db"),
        ];
        assert_eq!(seen, expected);
        assert!(control::uses().disk);
    });
}

#[isolated::test]
fn writes_outside_the_own_disk_are_reported_and_never_lost() {
    simulate(1, |server| {
        let other = Server::new(2, "other");
        fs::write("/tmp/by-the-test", "text").unwrap();
        server.run(|root| {
            for path in ["/tmp/log", "/dev/null", "/tribunal/other/log", "/tribunal/server/log"] {
                fs::write(path, "text")?;
            }
            fs::write(root.join("../beside"), "text")
        });
        let paths = ["/tmp/log", "/tribunal/beside", "/tribunal/other/log"];
        assert_eq!(control::stray_writes(), paths.map(|path| (server.id, path.into())));
        assert_eq!((server.lose_power(), other.lose_power()), (3, 0));
        assert!(paths.iter().all(|path| fs::read(path).unwrap() == b"text"));
    });
}

#[isolated::test]
fn a_restarted_process_has_the_first_working_directory() {
    simulate(1, |server| {
        let moved = server.run(|root| std::env::set_current_dir(root).and(std::env::current_dir()));
        control::crash(server.id);
        assert_eq!(moved, server.disk);
        assert_eq!(server.run(|_| std::env::current_dir()), std::env::current_dir().unwrap());
    });
}

#[isolated::test]
fn timestamps_come_from_the_clock_of_the_machine() {
    simulate(1, |server| {
        const DAY: i64 = 86_400;
        let clock = world::Clock { wall_offset_nanos: DAY * 1_000_000_000, ..Default::default() };
        control::set_clock(server.id, clock);
        let create = |root: &Path| Ok(File::create(root.join("file"))?.metadata()?.mtime());
        assert_eq!(server.run(create) - create(&server.disk).unwrap(), DAY);
    });
}

#[isolated::test]
fn listings_and_random_devices_depend_on_the_seed() {
    let observe = |seed| {
        simulate(seed, |server| {
            server.run(|root| {
                File::create(root.join("a")).and(File::create(root.join("b")))?;
                let mut random = [0; 8];
                File::open("/dev/urandom")?.read_exact(&mut random)?;
                Ok((fs::read_dir(root)?.next().unwrap()?.file_name(), random))
            })
        })
    };
    assert_eq!(observe(1), observe(1));
    let (firsts, random): (BTreeSet<_>, BTreeSet<_>) = (0..12).map(observe).unzip();
    assert_eq!((firsts.len(), random.len()), (2, 12));
}
