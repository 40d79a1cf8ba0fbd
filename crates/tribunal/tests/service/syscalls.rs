//! Faults strike at system calls, and a power loss shrinks to the writes that it must discard.

use super::green::reports;
use super::{asks, counted, repeated};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tribunal::__private::DiskModel;
use tribunal::Trial;
use tribunal::prelude::Verdict;

/// Serves the numbers that `next` keeps on a disk, and checks that none is given twice.
pub(crate) async fn tickets(trial: Trial, next: fn(&Path) -> io::Result<u32>) -> Verdict {
    let machine = trial.node("server");
    let folder = machine.folder();
    machine.serve(move |address| {
        let file = folder.join("n");
        async move {
            let listener = TcpListener::bind(address).await?;
            while let Ok((mut stream, _)) = listener.accept().await {
                if stream.read_u8().await.is_ok() {
                    let _gone = stream.write_u32(next(&file)?).await;
                }
            }
            io::Result::Ok(())
        }
    });
    match repeated(&trial.clients(1, asks, counted).await) {
        Some(_) => Verdict::violated("tickets", "given twice", "a number was lost"),
        None => Verdict::Holds,
    }
}

fn load(file: &Path) -> io::Result<Vec<u8>> {
    fs::read(file).or_else(|error| {
        if error.kind() == ErrorKind::NotFound { Ok(Vec::new()) } else { Err(error) }
    })
}

/// Replaces the file with one that is a byte longer, and calls `before_rename` on the way.
fn replace(file: &Path, old: &[u8], before_rename: impl Fn()) -> io::Result<u32> {
    let new = file.with_extension("new");
    fs::write(&new, [old, b"x"].concat())?;
    File::open(&new)?.sync_all()?;
    before_rename();
    fs::rename(new, file)?;
    File::open(file.with_file_name(""))?.sync_all().map(|()| old.len() as u32)
}

#[tribunal::test(
    seeds = 100,
    faults = "crash,power_loss,full_disk",
    posix = true,
    io_errors = true
)]
#[ignore = "slow"]
async fn a_correct_replacement_survives_every_fault(trial: Trial) -> Verdict {
    tickets(trial, |file| replace(file, &load(file)?, || {})).await
}

reports!(
    #[ignore = "slow"]
    a_crash_falls_between_unlink_and_rename, {faults: "crash", seeds: 200, shrink: true}, {},
    |trial| tickets(trial, |file| replace(file, &load(file)?, || _ = fs::remove_file(file))),
    ["VIOLATED   given twice", "fsync ", "(removes n)", "FAULT crash"]);

reports!(a_read_can_fail, {faults: "client_crash", seeds: 200, shrink: true}, {io_errors: true},
    |trial| tickets(trial, |file| replace(file, &load(file).unwrap_or_default(), || {})),
    ["VIOLATED   given twice", " of n fails with EIO"]);

/// Writes the count to three pages, and trusts that the first is durable if the last is.
pub(crate) fn three_pages(file: &Path) -> io::Result<u32> {
    let file = File::options().read(true).write(true).create(true).truncate(false).open(file)?;
    file.set_len(3 * 4096)?;
    file.sync_all()?;
    let (mut first, mut last) = ([0], [0]);
    file.read_exact_at(&mut first, 0).and_then(|()| file.read_exact_at(&mut last, 8192))?;
    assert!(first >= last, "the last page has overtaken the first");
    (0..3).try_for_each(|page| file.write_all_at(&[first[0] + 1], page * 4096))?;
    file.sync_all().map(|()| first[0].into())
}

reports!(
    #[ignore = "slow"]
    a_power_loss_shrinks_to_one_lost_write,
    {faults: "power_loss", seeds: 200, shrink: true}, {},
    |trial| tickets(trial, three_pages),
    ["lost #0 n · 1 byte at 0 · rule page-order · ",
     "rule page-order: rests on documentation", "(kept #1 n", "(kept #2 n"]);

/// Appends a byte, and trusts that a file has no zeros that it did not write.
fn append(file: &Path) -> io::Result<u32> {
    let old = load(file)?;
    assert!(!old.contains(&0), "the file has grown without its data");
    let mut file = File::options().append(true).create(true).open(file)?;
    file.write_all(b"x").and_then(|()| file.sync_all()).map(|()| old.len() as u32)
}

reports!(
    #[ignore = "slow"]
    an_append_can_read_as_zeros, {faults: "power_loss", seeds: 200, shrink: true}, {},
    |trial| tickets(trial, append),
    ["grown without its data", "rule size-before-data: observed on ext4", " 1 fault"]);

#[tribunal::test(seeds = 100, faults = "power_loss", disk = "xfs")]
#[ignore = "slow"]
async fn xfs_leaves_no_zeros_at_the_end(trial: Trial) -> Verdict {
    tickets(trial, append).await
}

reports!(
    #[ignore = "slow"]
    a_report_names_the_states_that_were_left_out,
    {faults: "power_loss", seeds: 100}, {disk: DiskModel::Btrfs},
    |trial| tickets(trial, append),
    ["set `posix = true`", "observed, but not on Btrfs", "were_left_out   HOLDS"]);

/// Ignores a failed sync, and trusts that the file still has what was written.
fn reread(file: &Path) -> io::Result<u32> {
    let count = load(file)?.iter().filter(|byte| **byte == b'x').count() as u32;
    let mut file = File::options().append(true).create(true).open(file)?;
    file.write_all(b"x")?;
    _ = file.sync_all();
    Ok(count)
}

reports!(
    #[ignore = "slow"]
    the_pages_of_a_failed_sync_can_be_evicted,
    {faults: "client_crash", seeds: 400, shrink: true}, {io_errors: true},
    |trial| tickets(trial, reread),
    ["VIOLATED   given twice", "rule eviction: observed on ext4, XFS and Btrfs"]);

/// Counts in a file that it replaces each time. If the directory's sync fails, it goes on writing
/// to the file that it has just replaced.
fn replace_or_append(file: &Path) -> io::Result<u32> {
    let old = load(file)?;
    let mut previous = File::options().append(true).create(true).open(file)?;
    let new = file.with_extension("new");
    fs::write(&new, &old)?;
    File::open(&new)?.sync_all()?;
    fs::rename(new, file)?;

    if File::open(file.with_file_name(""))?.sync_all().is_ok() {
        return replace(file, &old, || {});
    }
    previous.write_all(b"x")?;
    Ok(old.len() as u32)
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_trace_shows_a_write_to_a_replaced_file() {
    let test = crate::named(concat!(module_path!(), "::a_trace_shows_a_write_to_a_replaced_file"));
    let repros = concat!(env!("CARGO_TARGET_TMPDIR"), "/repros-replaced-file");
    let test = crate::Attribute { repros, faults: "failed_sync", seeds: 400, shrink: true, ..test };
    let text = crate::green::report(&test, |trial| tickets(trial, replace_or_append));

    for expected in ["given twice", "(renames n.new to n)", "write \"x\" to n (deleted)"] {
        assert!(text.contains(expected), "expected {expected:?} in:\n{text}");
    }
    assert!(!text.contains("drops the unwritten pages"), "only a directory has failed:\n{text}");
}

reports!(
    #[ignore = "slow"]
    a_full_disk_counts_only_if_a_write_meets_it, {faults: "full_disk", seeds: 300}, {},
    |trial| tickets(trial, |file| {
        static NEXT: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
        File::create(file).map(|_| NEXT.fetch_add(1, std::sync::atomic::Ordering::Relaxed))
    }),
    ["UNKNOWN", "full_disk 0/"]);
