//! Chooses the lost writes that a trace shows.
//!
//! A power loss can discard hundreds of unsynced writes, and most are harmless. A *reread* is a
//! restarted program's use of a file that has lost some. Those losses come first.

use super::logs::is_error;
use super::{Chooser, Reason};
use world::parts::Tag;

/// The maximum number of rereads shown.
const MAX_REREADS: usize = 4;
/// The maximum number of rereads shown if a logged error names one of their files. That file
/// probably explains the failure.
const MAX_REREADS_IF_NAMED: usize = 2;
/// The maximum number of lost writes shown for one reread.
const MAX_LOSSES_PER_REREAD: usize = 2;
/// The maximum number of lost writes shown besides those of the rereads.
const MAX_OTHER_LOSSES: usize = 4;
/// If the other lost writes exceed `MAX_OTHER_LOSSES`, each loss shown for a reread lowers that
/// limit by this much. A complete list helps the reader. An arbitrary part of a longer one only
/// distracts from losses that are known to matter.
const DISPLACED_PER_LOSS: usize = 2;

/// A restarted program's use of a damaged file. More important ones compare greater.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Reread<'a> {
    /// Whether a logged error names the file.
    is_named: bool,
    line: usize,
    path: &'a str,
}

impl<'a> Chooser<'a> {
    /// Adds the lost writes, starting with those in files that the restarted program has used.
    pub(super) fn add_losses(&mut self) {
        let is_loss =
            |line: &usize| matches!(self.event(*line).tag, Some(Tag::Unsynced { kept: false, .. }));
        let mut losses = Vec::from_iter((0..self.lines.len()).filter(is_loss));

        let mut shown = 0;
        for reread in self.important_rereads() {
            let own = losses.iter().rev().copied().filter(|loss| self.has_damaged(*loss, &reread));
            let own = Vec::from_iter(own.take(MAX_LOSSES_PER_REREAD));
            shown += own.len();
            self.promote(own, Reason::Context);
            self.promote([reread.line], Reason::Context);
        }

        losses.retain(|line| self.reasons[*line] == Reason::None);
        let displaced =
            if losses.len() > MAX_OTHER_LOSSES { DISPLACED_PER_LOSS * shown } else { 0 };
        let count = MAX_OTHER_LOSSES.saturating_sub(displaced);
        self.promote(losses.into_iter().rev().take(count), Reason::Context);
    }

    /// Returns the rereads to show: those of files that an error names, and then the latest.
    fn important_rereads(&self) -> Vec<Reread<'a>> {
        let errors = self.events.iter().filter(|event| event.is_log() && is_error(&event.text));
        let errors = Vec::from_iter(errors);

        let mut rereads = Vec::new();
        for line in 0..self.lines.len() {
            let event = self.event(line);
            if let Some(Tag::Reread { path }) = &event.tag
                && let Some(path) = event.text.get(path.clone())
            {
                let file_name = path.rsplit('/').next().unwrap_or(path);
                let is_named = errors.iter().any(|error| mentions(&error.text, file_name));
                rereads.push(Reread { is_named, line, path });
            }
        }

        rereads.sort_by(|one, other| other.cmp(one));
        let is_any_named = rereads.iter().any(|reread| reread.is_named);
        rereads.truncate(if is_any_named { MAX_REREADS_IF_NAMED } else { MAX_REREADS });
        rereads
    }

    /// Returns whether the lost write at the line `loss` was in the file of a later reread. A lost
    /// rename has damaged its target too.
    fn has_damaged(&self, loss: usize, reread: &Reread<'_>) -> bool {
        let event = self.event(loss);
        let Some(Tag::Unsynced { path, .. }) = &event.tag else { return false };
        let is_own_file = event.text.get(path.range.clone()) == Some(reread.path);
        let is_target = path.target.as_deref() == Some(reread.path);

        let is_same_machine = event.node == self.event(reread.line).node;
        loss < reread.line && is_same_machine && (is_own_file || is_target)
    }
}

/// Returns whether a text has a file's name, and not just as a part of a longer one.
fn mentions(text: &str, name: &str) -> bool {
    let extends_name = |c: char| c.is_alphanumeric() || "_-".contains(c);
    text.match_indices(name).any(|(start, _)| {
        let before = &text[..start];
        // A dot can end a sentence, or start an extension.
        let after = &text[start + name.len()..];
        let after = after.trim_prefix('.');
        !before.ends_with(extends_name)
            && !before.ends_with('.')
            && !after.starts_with(extends_name)
    })
}

#[cfg(test)]
mod tests {
    use super::mentions;

    #[test]
    fn a_file_is_mentioned_only_by_its_whole_name() {
        assert!(mentions("cannot read data/log: bad checksum", "log"));
        assert!(mentions("cannot open wal.", "wal"));

        assert!(!mentions("the catalog is corrupt", "log"));
        assert!(!mentions("lost write to wal.tmp", "wal"));
        assert!(!mentions("cannot read 000003.log", "log"));
    }
}
