//! A log with one planted bug at a time, each of which needs another kind of fault.

use crate::{decode, encode, reports};
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use tribunal::store::{Log, Result, Sweep};

const CORRECT: u8 = 0;
const KEEPS_TORN_TAIL: u8 = 1;
const RETRIES_SYNC: u8 = 2;
const READS_ONCE: u8 = 3;
const IGNORES_READ_ERROR: u8 = 4;
const REPAIRS_IN_PLACE: u8 = 5;
const SPLITS_BATCH: u8 = 6;
const HANGS_AFTER_ERROR: u8 = 7;
const PANICS_AFTER_ERROR: u8 = 8;
const PANICS_IN_BACKGROUND: u8 = 9;
const NEVER_WRITES: u8 = 10;
const SPAWNS: u8 = 11;
const NO_CHECKSUM: u8 = 12;
const REREADS: u8 = 13;
const NEVER_SYNCS: u8 = 14;
const COMPACTS: u8 = 15;
const COMPACTS_WITHOUT_SYNC: u8 = 16;

/// The size at which a compacting log is rewritten. No short workload reaches it.
const COMPACTION_SIZE: u64 = 200_000;

fn checksum(bytes: &[u8]) -> [u8; 4] {
    let fnv = |sum: u32, byte: &u8| (sum ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
    bytes.iter().fold(0x811c_9dc5, fnv).to_le_bytes()
}

/// Each record is a checksum and a batch.
struct Wal<const BUG: u8> {
    file: File,
    directory: PathBuf,
    has_compacted: bool,
    entries: Vec<Vec<u8>>,
    has_failed: bool,
}

impl<const BUG: u8> Wal<BUG> {
    /// Returns the entries of the intact records, and the length of those records.
    fn parse(bytes: &[u8]) -> (Vec<Vec<u8>>, usize) {
        let (mut entries, mut len) = (Vec::new(), 0);
        for record in decode(bytes).0 {
            match record.split_first_chunk() {
                Some((sum, batch)) if BUG == NO_CHECKSUM || *sum == checksum(batch) => {
                    entries.extend(decode(batch).0);
                }
                _ => break,
            }
            len += 4 + record.len();
        }
        (entries, len)
    }

    /// Replaces the file by a copy.
    fn compact(&mut self) -> std::io::Result<()> {
        let (path, copy) = (self.directory.join("wal"), self.directory.join("wal.new"));
        fs::write(&copy, fs::read(&path)?)?;
        self.file = File::options().append(true).open(&copy)?;
        if BUG == COMPACTS {
            self.file.sync_all()?;
        }
        fs::rename(copy, path)?;
        self.has_compacted = true;
        File::open(&self.directory)?.sync_all()
    }

    fn guarded(&mut self, operation: impl Fn(&mut File) -> std::io::Result<()>) -> Result {
        if self.has_failed && BUG == HANGS_AFTER_ERROR {
            loop {
                std::thread::park();
            }
        }
        assert!(!self.has_failed || BUG != PANICS_AFTER_ERROR, "poisoned");
        if self.has_failed {
            return Err("the log has failed".into());
        }
        Ok(operation(&mut self.file).inspect_err(|_| self.has_failed = true)?)
    }
}

impl<const BUG: u8> Log for Wal<BUG> {
    fn open(directory: &Path) -> Result<Self> {
        static IS_OPEN: AtomicBool = AtomicBool::new(false);
        assert!(!IS_OPEN.swap(true, Ordering::Relaxed), "a static has outlived its process");
        let path = if BUG == NEVER_WRITES { "/tmp/wal".into() } else { directory.join("wal") };
        let mut file = File::options().read(true).append(true).create(true).open(&path)?;
        let mut bytes = Vec::new();
        match BUG {
            READS_ONCE => {
                bytes.resize(1 << 20, 0);
                let count = file.read(&mut bytes)?;
                bytes.truncate(count);
            }
            IGNORES_READ_ERROR => _ = file.read_to_end(&mut bytes),
            SPAWNS => _ = std::process::Command::new("true").status()?,
            _ => _ = file.read_to_end(&mut bytes)?,
        }
        let (entries, len) = Self::parse(&bytes);
        let (intact, tail) = bytes.split_at(len);
        match BUG {
            KEEPS_TORN_TAIL => {}
            REPAIRS_IN_PLACE if !tail.is_empty() => fs::write(&path, intact)?,
            _ if !tail.is_empty() => file.set_len(intact.len() as u64)?,
            _ => {}
        }
        let (directory, has_compacted) = (directory.to_owned(), len as u64 > COMPACTION_SIZE);
        Ok(Self { file, directory, has_compacted, entries, has_failed: false })
    }

    #[expect(clippy::disallowed_methods, reason = "the thread is simulated")]
    fn append(&mut self, entries: &[Vec<u8>]) -> Result {
        for part in entries.chunks(if BUG == SPLITS_BATCH { 1 } else { usize::MAX }) {
            let batch = encode(part.iter().map(Vec::as_slice));
            let record = encode([&[&checksum(&batch), &batch[..]].concat()[..]]);
            self.guarded(|file| file.write_all(&record))?;
        }
        if BUG == PANICS_IN_BACKGROUND {
            _ = std::thread::spawn(|| panic!("a bug in compaction")).join();
        }
        self.entries.extend_from_slice(entries);
        Ok(())
    }

    fn sync(&mut self) -> Result {
        if BUG == NEVER_SYNCS {
            return Ok(());
        }
        if BUG >= COMPACTS && !self.has_compacted && self.file.metadata()?.len() > COMPACTION_SIZE {
            self.compact()?;
        }
        self.guarded(|file| match file.sync_data() {
            Err(_) if BUG == RETRIES_SYNC => file.sync_data(),
            result => result,
        })
    }

    fn read(&mut self) -> Result<Vec<Vec<u8>>> {
        if BUG != REREADS {
            return Ok(self.entries.clone());
        }
        // It trusts that the file still has what it wrote.
        let mut bytes = vec![0; self.file.metadata()?.len() as usize];
        self.file.read_exact_at(&mut bytes, 0)?;
        let (records, _) = decode(&bytes);
        Ok(records
            .iter()
            .flat_map(|record| record.get(4..).map_or(vec![vec![]], |payload| decode(payload).0))
            .collect())
    }
}

fn sweep<const BUG: u8>() -> Sweep {
    Sweep::log::<Wal<BUG>>()
}

reports!(
    #[ignore = "slow"]
    a_correct_log_holds_and_the_report_says_what_was_covered,
    true,
    sweep::<CORRECT>(),
    ["HOLDS", "1 workload of 3 batches: 7 crash points", "a second crash at ", " I/O errors at "]
);

reports!(
    #[ignore = "slow"]
    an_append_can_read_as_zeros,
    true,
    sweep::<NO_CHECKSUM>().max_value(100).expect_failure("after a power loss"),
    ["rule     size-before-data: ", "(observed on ext4)"]
);

reports!(
    xfs_leaves_no_zeros_at_the_end,
    true,
    sweep::<NO_CHECKSUM>().max_value(100).xfs(),
    ["HOLDS", "(XFS profile)", "disk states that were observed, but not on XFS"]
);

reports!(
    btrfs_leaves_zeros_before_a_later_page,
    true,
    sweep::<NO_CHECKSUM>().btrfs().expect_failure("corrupt value after a power loss"),
    ["rule     reordered-append: ", "(observed on ext4, XFS and Btrfs)"]
);

reports!(
    #[ignore = "slow"]
    the_pages_of_a_failed_sync_can_be_evicted,
    true,
    sweep::<REREADS>().expect_failure("after an I/O error"),
    ["I/O ERROR sync of wal fails with EIO", "rule     eviction: "]
);

reports!(
    a_torn_tail_must_be_removed,
    true,
    sweep::<KEEPS_TORN_TAIL>().max_value(1000).xfs().expect_failure("lost write"),
    ["torn #", "rule     torn-write", "(rests on documentation)", "process 3"]
);

reports!(
    a_sync_must_not_be_retried,
    true,
    sweep::<RETRIES_SYNC>().expect_failure("after an I/O error"),
    ["I/O ERROR sync of wal fails with EIO", "rule failed-sync"]
);

reports!(
    #[ignore = "slow"]
    a_read_can_be_short,
    true,
    sweep::<READS_ONCE>().expect_failure("after a short read"),
    ["I/O ERROR read of wal is short"]
);

reports!(
    a_read_can_fail,
    true,
    sweep::<IGNORES_READ_ERROR>().expect_failure("after an I/O error"),
    ["I/O ERROR read of wal fails with EIO"]
);

reports!(
    a_recovery_can_crash_too,
    true,
    sweep::<REPAIRS_IN_PLACE>().expect_failure("lost write"),
    ["process 2\n    open is interrupted\n      wal · the length 0"]
);

reports!(
    a_batch_must_be_atomic,
    true,
    sweep::<SPLITS_BATCH>().max_batch(6).expect_failure("inconsistent state after a crash"),
    ["1 node, 1 op"]
);

reports!(
    #[ignore = "slow"]
    single_entries_need_no_atomic_batch,
    true,
    sweep::<SPLITS_BATCH>().max_batch(1),
    ["HOLDS"]
);

reports!(
    #[ignore = "slow"]
    a_hang_is_a_finding,
    true,
    sweep::<HANGS_AFTER_ERROR>().expect_failure("hang after an I/O error"),
    ["hangs", "waits in futex"]
);

reports!(
    #[ignore = "slow"]
    a_panic_after_an_error_is_only_noted,
    true,
    sweep::<PANICS_AFTER_ERROR>(),
    ["HOLDS", "I/O errors ended its process", "poisoned"]
);

reports!(
    any_other_panic_is_a_finding,
    false,
    sweep::<PANICS_IN_BACKGROUND>(),
    ["VIOLATED   panic without a fault", "a bug in compaction"]
);

reports!(
    a_store_that_writes_elsewhere_does_not_pass,
    false,
    sweep::<NEVER_WRITES>(),
    ["without a fault"]
);

reports!(
    an_unmodeled_call_is_unknown,
    false,
    sweep::<SPAWNS>().expect_failure(""),
    ["UNKNOWN   not simulated"]
);

reports!(
    #[ignore = "slow"]
    a_long_workload_reaches_compaction,
    true,
    sweep::<COMPACTS>().growth(400_000).io_errors(false),
    ["HOLDS", "reached  rotation (new files), compaction", "not exercised   reuse of space"]
);

reports!(
    #[ignore = "slow"]
    a_bug_in_compaction_is_found,
    true,
    sweep::<COMPACTS_WITHOUT_SYNC>().growth(400_000).io_errors(false).expect_failure("lost write"),
    ["wal.new", "POWER LOSS"]
);

reports!(
    short_workloads_miss_that_bug,
    true,
    sweep::<COMPACTS_WITHOUT_SYNC>().growth(0).io_errors(false),
    ["HOLDS"]
);

reports!(
    a_missing_sync_is_named_as_the_cause,
    false,
    sweep::<NEVER_SYNCS>().max_value(100),
    ["lost write", "process 1: power loss after sync: lost #", "the sync is missing", "8 of 8"]
);

reports!(
    #[ignore = "slow"]
    a_store_need_not_promise_durability,
    true,
    sweep::<NEVER_SYNCS>().max_value(100).durable(false),
    ["HOLDS", "not exercised   durability"]
);

reports!(
    without_durability_batches_must_still_be_atomic,
    true,
    sweep::<SPLITS_BATCH>().max_batch(6).durable(false).expect_failure("inconsistent state"),
    ["VIOLATED"]
);
