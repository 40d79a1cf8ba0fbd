//! Seeded random sequences of file calls.
//!
//! `CONFORMANCE_SEQUENCES` sets how many are run, and `CONFORMANCE_FIRST_SEED` where they start.

use super::compare_transcripts;
use super::operations::{At, Bytes, MAP_LEN, Operation, Runner, SLOTS};
use libc::*;
use node::Rng;

const SEQUENCES: u64 = 300;
const SEQUENCES_PER_SIMULATION: u64 = 50;
const OPERATIONS: usize = 80;

struct Generator(Rng);

impl Generator {
    fn below(&mut self, bound: usize) -> usize {
        self.0.below(bound as u64) as usize
    }

    fn one_in(&mut self, odds: usize) -> bool {
        self.below(odds) == 0
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    fn slot(&mut self) -> usize {
        self.below(SLOTS)
    }

    /// Returns a path of ordinary names. There are few, so that they collide.
    fn names(&mut self) -> String {
        let count = self.pick(&[1, 1, 1, 1, 1, 2, 2, 3]);
        (0..count).map(|_| self.pick(&["a", "b", "c", "d"])).collect::<Vec<_>>().join("/")
    }

    /// Returns a path that cannot leave the root. Symbolic links never point to `.` or `..`, so
    /// each name leads at least one level down, and the names are followed by at most one `..`.
    fn path(&mut self) -> String {
        let odd = self.one_in(8);
        self.names() + if odd { self.pick(&["/", "/.", "/..", "/../a", "//b"]) } else { "" }
    }

    fn at(&mut self) -> At {
        At(self.one_in(8).then(|| self.slot()), self.path())
    }

    /// Returns a size that is small, or near a page boundary.
    fn size(&mut self) -> usize {
        match self.below(3) {
            0 => self.below(20),
            1 => self.below(3 * 4096),
            _ => 4096 * (1 + self.below(3)) + self.below(3) - 1,
        }
    }

    fn offset(&mut self) -> i64 {
        if self.one_in(30) { -2 } else { self.size() as i64 }
    }

    fn maybe_offset(&mut self) -> Option<i64> {
        self.one_in(2).then(|| self.offset())
    }

    fn bytes(&mut self) -> Bytes {
        Bytes { first: self.below(256) as u8, len: self.size() }
    }

    fn open(&mut self, slot: usize) -> Operation {
        let mut flags = self.pick(&[O_RDWR, O_RDWR, O_RDWR, O_RDONLY, O_WRONLY]);
        let odds = [(O_TRUNC, 6), (O_APPEND, 6), (O_EXCL, 10), (O_NOFOLLOW, 10), (O_PATH, 20)];
        for (flag, odds) in odds {
            flags |= if self.one_in(odds) { flag } else { 0 };
        }
        flags = match self.below(8) {
            0 => flags & !(O_ACCMODE | O_TRUNC) | O_DIRECTORY,
            1 => flags,
            _ => flags | O_CREAT,
        };
        Operation::Open { slot, at: self.at(), flags }
    }

    fn on_descriptor(&mut self) -> Operation {
        let (slot, whence) = (self.slot(), self.pick(&[SEEK_SET, SEEK_CUR, SEEK_END]));
        match self.below(40) {
            0..5 => self.open(slot),
            5 if self.one_in(2) => Operation::Close(slot),
            5 | 6 => Operation::Duplicate { from: slot, to: self.slot() },
            7 => Operation::SetFlags(slot, self.pick(&[0, O_APPEND, O_NONBLOCK])),
            8..13 => {
                let (len, offset) = (self.size(), self.maybe_offset());
                Operation::Read { slot, len, offset, vectored: self.one_in(3) }
            }
            13..20 => {
                let (bytes, offset) = (self.bytes(), self.maybe_offset());
                Operation::Write { slot, bytes, offset, vectored: self.one_in(3) }
            }
            20..23 => Operation::Seek { slot, offset: self.offset() * self.pick(&[1, -1]), whence },
            23 | 24 => Operation::Resize(slot, self.offset()),
            25 | 26 => {
                let mode = self.pick(&[
                    0,
                    FALLOC_FL_KEEP_SIZE,
                    FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE,
                ]);
                Operation::Allocate { slot, mode, offset: self.offset(), len: self.offset() }
            }
            27 => {
                let offsets = [(); 2].map(|()| self.maybe_offset().map(i64::abs));
                Operation::CopyRange { from: slot, to: self.slot(), offsets, len: self.size() }
            }
            // A real sync is slow.
            28 if self.one_in(8) => Operation::Sync(slot),
            28 => Operation::Status(slot),
            29 | 30 => Operation::Flock(slot, self.pick(&[LOCK_SH, LOCK_EX, LOCK_UN])),
            31..34 => {
                let command = self.pick(&[F_SETLK, F_GETLK, F_OFD_SETLK, F_OFD_SETLK, F_OFD_GETLK]);
                let kinds = if matches!(command, F_GETLK | F_OFD_GETLK) { 2 } else { 3 };
                let kind = self.pick(&[F_RDLCK, F_WRLCK, F_UNLCK][..kinds]);
                let (start, len) = (self.below(10) as i64 - 1, self.below(10) as i64 - 2);
                Operation::Lock { slot, command, kind, whence, start, len }
            }
            34 | 35 => {
                let write = if self.one_in(4) { 0 } else { PROT_WRITE };
                Operation::Map { slot, protection: PROT_READ | write }
            }
            36 | 37 => Operation::Load { offset: self.size() % MAP_LEN, len: self.size() },
            _ => Operation::Store { offset: self.size() % MAP_LEN, bytes: self.bytes() },
        }
    }

    fn on_path(&mut self) -> Operation {
        match self.below(30) {
            0..4 => Operation::MakeDirectory(self.at()),
            4 => Operation::MakeFile(self.at()),
            5 | 6 => {
                let target = self.names() + self.pick(&["", "", "", "/"]);
                Operation::Symlink { target, at: self.at() }
            }
            7 | 8 => {
                let flags = self.pick(&[0, AT_SYMLINK_FOLLOW]);
                Operation::Link { from: self.at(), to: self.at(), flags }
            }
            9 => Operation::LinkDescriptor(self.slot(), self.at()),
            10..15 => Operation::Unlink(self.at(), self.pick(&[0, 0, AT_REMOVEDIR])),
            15..20 => {
                let flags = self.pick(&[0, 0, RENAME_NOREPLACE, RENAME_EXCHANGE]);
                Operation::Rename { from: self.at(), to: self.at(), flags }
            }
            20 => Operation::ReadLink(self.at()),
            21 => Operation::StatusAt(self.at(), self.pick(&[0, AT_SYMLINK_NOFOLLOW])),
            22 => Operation::Truncate(self.path(), self.offset()),
            23 => Operation::ReadFile(self.path()),
            24 => Operation::WriteFile(self.path(), self.bytes()),
            25 => Operation::CopyFile(self.path(), self.path()),
            26 => Operation::List(self.path()),
            27 => Operation::Canonicalize(self.path()),
            28 => Operation::MakeDirectories(self.names()),
            _ => Operation::RemoveTree(self.pick(&["a", "b"]).to_owned()),
        }
    }

    /// Returns a sequence that is mostly about contents, mostly about names, or about both.
    fn sequence(&mut self) -> Vec<Operation> {
        let paths_in_ten = self.pick(&[1, 5, 8]);
        let mut operations: Vec<_> = (0..SLOTS).map(|slot| self.open(slot)).collect();
        operations.resize_with(OPERATIONS, || match self.below(10) < paths_in_ten {
            true => self.on_path(),
            false => self.on_descriptor(),
        });
        operations
    }
}

fn setting(name: &str, default: u64) -> u64 {
    let parse = |value: std::ffi::OsString| value.to_string_lossy().parse().expect("a number");
    std::env::var_os(name).map_or(default, parse)
}

#[isolated::test]
#[ignore = "slow"]
fn random_sequences() {
    let start = setting("CONFORMANCE_FIRST_SEED", 0);
    let end = start + setting("CONFORMANCE_SEQUENCES", SEQUENCES);
    for first in (start..end).step_by(SEQUENCES_PER_SIMULATION as usize) {
        compare_transcripts(move |root| {
            let mut transcript = Vec::new();
            for seed in first..end.min(first + SEQUENCES_PER_SIMULATION) {
                transcript.push(format!("# seed {seed}"));
                let mut runner = Runner::new(root.join(seed.to_string()));
                let operations = Generator(Rng::new(node::mix(0, seed))).sequence();
                transcript.extend(operations.iter().map(|operation| runner.run(operation)));
                runner.finish(&mut transcript);
            }
            transcript
        });
    }
}
