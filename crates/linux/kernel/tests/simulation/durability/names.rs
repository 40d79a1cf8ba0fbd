//! Which names survive a power loss.

use super::*;
use node::Rng;
use std::collections::BTreeSet;

/// Replaces `state` in a directory by a rename, without syncing any directory.
fn replace_state(directory: &Path) -> io::Result<()> {
    write_synced(directory.join("state"), "old")?;
    write_synced(directory.join("new"), "new")?;
    fs::rename(directory.join("new"), directory.join("state"))
}

#[isolated::test]
fn a_rename_needs_a_sync_of_its_directory() {
    assert_eq!(durable(replace_state), "new=new state=old");
    assert_eq!(durable(|root| replace_state(root).and_then(|()| sync(root))), "state=new");
}

#[isolated::test]
fn syncing_a_subdirectory_makes_its_renames_durable() {
    let tree = durable(|root| {
        fs::create_dir(root.join("data"))?;
        replace_state(&root.join("data"))?;
        sync(root.join("data"))
    });
    assert_eq!(tree, "data/ data/state=new");
}

#[isolated::test]
fn syncing_another_directory_does_not() {
    let tree = durable(|root| {
        fs::create_dir(root.join("data"))?;
        replace_state(root)?;
        sync(root.join("data"))
    });
    assert_eq!(tree, "data/ new=new state=old");
}

#[isolated::test]
fn syncing_a_directory_does_not_sync_its_files() {
    assert_eq!(
        durable(|root| fs::write(root.join("log"), "text").and_then(|()| sync(root))),
        "log="
    );
}

#[isolated::test]
fn a_synced_file_survives_under_a_name_that_was_unlinked() {
    let tree = durable(|root| {
        write_synced(root.join("log"), "first")?;
        fs::remove_file(root.join("log"))?;
        write_synced(root.join("log"), "second")
    });
    assert_eq!(tree, "log=second");
}

#[isolated::test]
fn a_file_comes_back_if_its_removal_is_lost() {
    let tree = durable(|root| {
        write_synced(root.join("log"), "text")?;
        fs::remove_file(root.join("log"))
    });
    assert_eq!(tree, "log=text");
}

#[isolated::test]
fn both_files_survive_a_log_rotation() {
    let tree = durable(|root| {
        write_synced(root.join("log"), "first")?;
        fs::rename(root.join("log"), root.join("log.1"))?;
        write_synced(root.join("log"), "second")
    });
    assert_eq!(tree, "log.1=first log=second");
}

#[isolated::test]
fn files_stay_in_a_directory_whose_rename_is_lost() {
    let tree = durable(|root| {
        fs::create_dir(root.join("staging"))?;
        sync(root)?;
        fs::rename(root.join("staging"), root.join("live"))?;
        write_synced(root.join("live/file"), "text")
    });
    assert_eq!(tree, "staging/ staging/file=text");
}

#[isolated::test]
fn a_directory_is_not_removed_before_its_files_have_left() {
    let tree = durable(|root| {
        fs::create_dir_all(root.join("a/old")).and_then(|()| fs::create_dir(root.join("b")))?;
        write_synced(root.join("a/old/file"), "text")?;
        fs::rename(root.join("a/old/file"), root.join("b/file"))?;
        fs::remove_dir(root.join("a/old"))?;
        sync(root.join("a"))
    });
    assert_eq!(tree, "a/ b/ b/file=text");
}

#[isolated::test]
fn links_and_unnamed_files_become_durable_like_other_names() {
    use rustix::fs::{AtFlags, CWD, Mode, OFlags, linkat, open};
    use std::os::fd::AsRawFd as _;
    let tree = durable(|root| {
        let mut file = File::from(open(root, OFlags::TMPFILE | OFlags::RDWR, Mode::RWXU)?);
        file.write_all(b"text").and_then(|()| file.sync_all())?;
        let link = format!("/proc/self/fd/{}", file.as_raw_fd());
        linkat(CWD, link, CWD, root.join("first"), AtFlags::SYMLINK_FOLLOW)?;
        fs::hard_link(root.join("first"), root.join("second"))?;
        std::os::unix::fs::symlink("first", root.join("third"))?;
        sync(root)?;
        fs::hard_link(root.join("first"), root.join("lost"))
    });
    assert_eq!(tree, "first=text second=text third=text");
}

#[isolated::test]
fn the_last_changes_of_names_are_lost() {
    let outcome = |seed| {
        simulate(seed, |server| {
            server.run(|root| {
                use rustix::fs::{CWD, RenameFlags, renameat_with};
                write_synced(root.join("a"), "1")
                    .and_then(|()| write_synced(root.join("b"), "2"))?;
                renameat_with(CWD, root.join("a"), CWD, root.join("b"), RenameFlags::EXCHANGE)?;
                fs::remove_file(root.join("a"))
            });
            (lost(&control::lose_power(server.id, &Loss::Part)), server.tree())
        })
    };
    let expected = [(0, "b=1"), (1, "a=2 b=1"), (2, "a=1 b=2")];
    let seen: BTreeSet<_> = (0..20).map(outcome).collect();
    assert_eq!(seen, expected.map(|(lost, tree)| (lost, tree.to_owned())).into());
}

/// Creates, renames and syncs at random, and returns the contents of the files that it has synced.
/// It never removes or replaces a file.
fn shuffle(root: &Path, mut rng: Rng) -> Vec<String> {
    use rustix::fs::{CWD, RenameFlags, renameat_with};
    let mut synced = Vec::new();
    for step in 0..80 {
        let mut path = || {
            let names = (0..=rng.below(3)).map(|_| ["a", "b", "c"][rng.below(3) as usize]);
            root.join(names.collect::<PathBuf>())
        };
        let (path, other, text) = (path(), path(), format!("<{step}>"));
        let rename = |flags| renameat_with(CWD, &path, CWD, &other, flags).map_err(Into::into);
        let _may_fail = match rng.below(12) {
            0..4 => fs::create_dir(&path),
            4 if !path.exists() => write_synced(&path, &text).map(|()| synced.push(text)),
            4 | 5 => fs::remove_dir(&path),
            6 => sync(&path),
            7 => rename(RenameFlags::EXCHANGE),
            8 if !other.is_file() => fs::rename(&path, &other),
            _ => rename(RenameFlags::NOREPLACE),
        };
    }
    synced
}

#[isolated::test]
fn no_rename_loses_or_duplicates_a_synced_file() {
    simulate(1, |_| {
        let mut checked = 0;
        for seed in 0..200 {
            let server = Server::new(2 + seed as u8, &format!("server-{seed}"));
            let synced = server.run(move |root| Ok(shuffle(root, Rng::new(seed))));
            control::lose_power(server.id, &[Loss::Part, Loss::Everything][seed as usize % 2]);
            let tree = server.tree();
            for text in &synced {
                assert_eq!(tree.matches(text).count(), 1, "seed {seed}: {text} in {tree}");
            }
            checked += synced.len();
            assert_eq!((server.lose_power(), server.tree()), (0, tree), "seed {seed}");
        }
        assert!(checked > 200, "{checked}");
    });
}

#[isolated::test]
fn nothing_is_lost_after_a_sync_of_the_whole_disk() {
    simulate(1, |server| {
        for seed in 0..20 {
            server.run(move |root| {
                shuffle(root, Rng::new(seed));
                fs::write(root.join("last"), seed.to_string())?;
                match seed % 2 {
                    0 => rustix::fs::syncfs(File::open(root)?)?,
                    _ => rustix::fs::sync(),
                }
                Ok(())
            });
            let before = server.tree();
            assert_eq!((server.lose_power(), server.tree()), (0, before), "seed {seed}");
        }
    });
}
