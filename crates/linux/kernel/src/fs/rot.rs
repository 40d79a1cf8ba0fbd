//! Damages a file on a machine's disk, as a failing drive does.

use super::Mount;
use crate::disk::{ContentLog, Pages, Write};
use crate::id::{Id, Ino};
use crate::state::Kernel;
use node::Rng;
use std::sync::Arc;

/// One in this many damaged files is cut short. The others get a flipped bit.
const TRUNCATION_ONE_IN: u64 = 4;

impl Kernel {
    /// Damages one of the files that a machine has written and whose path contains `filter`.
    /// Returns what has changed, or `None` if there is no such file. The machine must be down.
    pub(crate) fn rot(&mut self, machine: Id, filter: &str, rng: &mut Rng) -> Option<String> {
        self.collect_disk_stores(machine);
        let files = self.written_files(machine, filter);
        let inode = *files.get(rng.below(files.len().max(1) as u64) as usize)?;
        let name = self.fs.describe(inode);
        let file = self.fs[inode].file().ok()?;

        let nth = rng.below(data_bytes(&file.pages).count() as u64);
        let (offset, byte) = data_bytes(&file.pages).nth(nth as usize)?;
        let len = file.len();
        let text = if rng.below(TRUNCATION_ONE_IN) == 0 {
            file.apply(&Write::Length(offset));
            format!("{name} is cut from {len} to {offset} bytes")
        } else {
            let flipped = byte ^ (1 << rng.below(8));
            file.apply(&Write::Data { offset, bytes: vec![flipped] });
            format!("byte {offset} of {name} changes from {byte:#04x} to {flipped:#04x}")
        };

        // The damage is on the drive, so no power loss undoes it. Its times do not change either.
        let damaged = ContentLog::synced(Arc::new(file.pages.clone()));
        self.fs.disks.get_mut(&machine)?.files.insert(inode, damaged);
        Some(text)
    }

    /// Returns the candidates for [`rot`](Self::rot). A file that the machine has not changed, such
    /// as its configuration, is none: an operator would simply install it again.
    fn written_files(&mut self, machine: Id, filter: &str) -> Vec<Ino> {
        let mut files = Vec::new();
        for inode in (0..self.fs.inodes.len()).map(Ino) {
            let node = &mut self.fs[inode];
            let is_written = node.mount == Mount::Disk(machine)
                && !node.names.is_empty()
                && node.last_change.as_ref().is_some_and(|change| change.writer == machine);
            if is_written
                && node.file().is_ok_and(|file| data_bytes(&file.pages).next().is_some())
                && self.fs.describe(inode).contains(filter)
            {
                files.push(inode);
            }
        }
        files
    }
}

/// Iterates over the bytes that are not zero, with their offsets. A preallocated log is mostly
/// zeros, which nothing reads.
fn data_bytes(pages: &Pages) -> impl Iterator<Item = (u64, u8)> {
    let all = pages.stored().flat_map(|(start, bytes)| (start..).zip(bytes.iter().copied()));
    all.filter(|(_, byte)| *byte != 0)
}
