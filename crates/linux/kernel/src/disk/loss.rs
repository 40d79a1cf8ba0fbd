//! Types for requesting a power loss, and for reporting its effects.

use super::rules::Rule;
use world::parts::{ChangedPath, Lost};

/// What a power loss does to unsynced data.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Loss {
    /// A random subset of each file's unsynced changes survives.
    Part,
    /// No unsynced data survives.
    Everything,
    /// One of the outcomes that are most likely to expose a bug, chosen by this seed.
    Drawn(u64),
    /// These writes are lost.
    Listed(Vec<Lost>),
    /// The same, but a write that has a path is counted among the unsynced ones of that file.
    ByFile(Vec<(Option<String>, Lost)>),
}

/// What a power loss has done to one unsynced write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fate {
    /// It is on the disk.
    Kept,
    /// None of it is on the disk.
    Lost,
    /// Only its start is on the disk.
    Torn {
        /// The number of sectors that were kept.
        sectors: u32,
        /// The number of the write's bytes in those sectors.
        bytes: u64,
    },
}

/// An unsynced write or directory operation, and its fate in a power loss.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unsynced {
    /// Its position among the disk's unsynced writes, as [`Lost::write`] counts them.
    pub index: u32,
    /// The sequence number of the disk change, to pass to [`call_site`](crate::call_site). `None`
    /// if the write was lost to a failed sync.
    pub change: Option<u64>,
    /// The file's path, relative to the disk.
    pub path: String,
    /// A description, such as `4096 bytes at 8192` or `rename to b`.
    pub what: String,
    /// For a rename, the new path.
    pub target: Option<String>,
    /// Whether it survived.
    pub fate: Fate,
    /// The rule that allows its loss, or `None` if it was kept.
    pub rule: Option<Rule>,
    /// For a torn write, the rule that allows the loss of the rest, if the tear alone does not.
    pub rest: Option<Rule>,
    /// Whether a sync that covers it was in progress.
    pub is_syncing: bool,
}

impl Unsynced {
    /// Iterates over the rules that its fate needs.
    pub fn rules(&self) -> impl Iterator<Item = Rule> + use<> {
        self.rule.into_iter().chain(self.rest)
    }

    /// Describes the write and its fate, and returns the position of the path in that text.
    pub fn describe(&self) -> (String, ChangedPath) {
        let Self { index, path, what, .. } = self;
        let (head, torn) = match self.fate {
            Fate::Kept => (format!("kept #{index} "), String::new()),
            Fate::Lost => (format!("lost #{index} "), String::new()),
            Fate::Torn { bytes, .. } => (format!("torn #{index} "), format!(", {bytes} kept")),
        };
        let rule = self.rule.map_or(String::new(), |rule| format!(" · rule {}", rule.describe().0));
        let range = head.len()..head.len() + path.len();
        let changed = ChangedPath { range, target: self.target.clone() };
        (format!("{head}{path} · {what}{torn}{rule}"), changed)
    }
}

/// Chooses which of one file's steps, or which directory operations, survive a power loss.
pub(super) enum Choice<'a> {
    /// A function that is given a count, and returns how many of those items survive.
    Random(&'a mut dyn FnMut(usize) -> usize),
    /// One entry per step: `None` if the step survives, or else the number of its sectors that do.
    Listed(&'a [Option<u32>]),
}

impl Choice<'_> {
    /// Returns how many of `steps` survive. Steps reach the disk in order, so the survivors are a
    /// prefix.
    pub(super) fn prefix(&mut self, steps: &[usize]) -> usize {
        match self {
            Self::Random(survivors) => survivors(steps.len()),
            Self::Listed(lost) => steps.iter().take_while(|step| lost[**step].is_none()).count(),
        }
    }

    pub(super) fn keeps(&mut self, step: usize) -> bool {
        self.prefix(&[step]) == 1
    }

    /// Returns how many sectors of a lost step survive, up to `most`.
    pub(super) fn sectors(&mut self, step: usize, most: u32) -> u32 {
        match self {
            Self::Random(survivors) => match most > 0 && survivors(1) == 1 {
                true => 1 + survivors(most as usize - 1) as u32,
                false => 0,
            },
            Self::Listed(lost) => lost[step].unwrap_or(0).min(most),
        }
    }
}
