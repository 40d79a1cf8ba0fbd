//! Derives from a recording the images that a crash or a power loss can leave.

use super::case::{End, Op};
use super::protocol::{
    Change, ChangeKind, Details, Ending, Reply, Request, Step, Upkeep, Want, Write,
};
use super::record::{Recorded, Recording};
use kernel::{
    CrashPoint, DiskChange, Fate, Image, Loss, Rule, Snapshot, Unsynced, Writeback, call_site,
    spread,
};
use node::mix;
use std::collections::{BTreeMap, BTreeSet};
use world::parts::Lost;

/// The number of the store's frames to show for a call. The innermost is often a mere wrapper.
const FRAMES: usize = 3;

/// How many of the last steps with each kind of upkeep are sampled.
const SAMPLED_STEPS: usize = 2;
/// The most crash points to sample in such a step, and the most power losses at each.
const SAMPLED_POINTS: usize = 8;
const SAMPLED_STATES: usize = 3;

/// Returns the reply to a request, and its images.
pub(super) fn reply(request: &Request, recording: &Recording) -> (Reply, Vec<Image>) {
    let steps = &recording.steps;
    let mut builder = Builder::default();
    let last = End { step: steps.len() - 1, changes: None, lost: None };
    match request.want {
        Want::Own | Want::Trace => {
            let end = request.process.end.clone().unwrap_or(last);
            if let Some(disk) = disk_at(steps, &end) {
                builder.add_one(disk, end.clone());
                if request.want == Want::Trace {
                    builder.reply.details = details(recording, disk, &end);
                }
            }
        }
        Want::Last => {
            let disk = &steps[last.step].disk;
            let all = disk.writeback().report(&Loss::Everything);
            let lost = all.iter().filter(|write| write.change.is_some());
            let lost = lost.map(|write| Lost { write: write.index, sectors: 0 }).collect();
            builder.add_one(disk, last.clone());
            builder.add_one(disk, End { lost: Some(lost), ..last });
        }
        Want::Step(step) => builder.add_step(request, steps, step),
        Want::All => (0..steps.len()).for_each(|step| builder.add_step(request, steps, step)),
        Want::Upkeep => {
            let latest = |kind| {
                let all =
                    (1..steps.len()).filter(move |step| upkeep(&steps[*step]).contains(&kind));
                all.rev().take(SAMPLED_STEPS)
            };
            for step in Upkeep::ALL.into_iter().flat_map(latest).collect::<BTreeSet<_>>() {
                builder.add_sample(request, &steps[step], step);
            }
            builder.add_one(&steps[last.step].disk, last);
        }
        Want::Nothing => {}
    }
    let Builder { mut reply, images, .. } = builder;
    reply.has_error = steps.iter().any(|step| step.history.error.is_some());
    let summarize = |step: &Recorded| Step {
        outcome: step.outcome.clone(),
        calls: step.history.calls.clone(),
        changes: step.history.points.len(),
        upkeep: upkeep(step),
    };
    reply.steps = steps.iter().map(summarize).collect();
    (reply, images)
}

fn upkeep(step: &Recorded) -> Vec<Upkeep> {
    let changes = [DiskChange::Create, DiskChange::Free, DiskChange::Overwrite];
    let has = |change| step.history.points.iter().any(|point| point.kind == change);
    Upkeep::ALL
        .into_iter()
        .zip(changes)
        .filter(|(_, change)| has(*change))
        .map(|(kind, _)| kind)
        .collect()
}

/// Returns the disk at an end, unless the run has no such moment.
fn disk_at<'a>(steps: &'a [Recorded], end: &End) -> Option<&'a Snapshot> {
    let step = steps.get(end.step)?;
    match end.changes {
        None => Some(&step.disk),
        Some(count) => Some(&step.history.points.get(count.checked_sub(1)?)?.disk),
    }
}

#[derive(Default)]
struct Builder {
    reply: Reply,
    images: Vec<Image>,
    /// The index of the image with each digest.
    indices: BTreeMap<u64, usize>,
}

impl Builder {
    fn add(&mut self, end: End, image: Image) {
        let digest = image.digest();
        let image = *self.indices.entry(digest).or_insert_with(|| {
            self.reply.digests.push(digest);
            self.images.push(image);
            self.images.len() - 1
        });
        // Another state with the same image at the same moment would get the same verdict.
        let moment = self.reply.ends.iter().rev();
        let mut moment = moment
            .take_while(|other| (other.end.step, other.end.changes) == (end.step, end.changes));
        if !moment.any(|other| other.image == image) {
            self.reply.ends.push(Ending { end, image });
        }
    }

    fn add_one(&mut self, disk: &Snapshot, end: End) {
        let image = match &end.lost {
            None => disk.writeback().after_crash(),
            Some(lost) => disk.writeback().after_loss(&Loss::Listed(lost.clone())),
        };
        self.add(end, image);
    }

    /// Adds the ends after each change of a step, and after the step itself.
    fn add_step(&mut self, request: &Request, steps: &[Recorded], step: usize) {
        let Some(recorded) = steps.get(step) else { return };
        let key = |changes| mix(mix(request.seed, step as u64), changes as u64);
        let mut since = 0;
        for (changes, point) in (1..).zip(&recorded.history.points) {
            let end = End { step, changes: Some(changes), lost: None };
            self.add_states(
                &point.disk,
                end,
                if point.kind == DiskChange::Sync { 0 } else { since },
                key(changes),
            );
            since = since.max(point.change);
        }
        let end = End { step, changes: None, lost: None };
        // The disk is as after the last change, but a sync has now promised more.
        match request.process.op(step) {
            Some(Op::Sync) => self.add_states(&recorded.disk, end, 0, key(0)),
            _ => self.add_one(&recorded.disk, end),
        }
    }

    /// Adds a few of the ends within a step. Half of them follow a change of a name or a length.
    fn add_sample(&mut self, request: &Request, recorded: &Recorded, step: usize) {
        let points = &recorded.history.points;
        let all: Vec<usize> = (0..points.len()).collect();
        let is_rare =
            |index: &usize| matches!(points[*index].kind, DiskChange::Create | DiskChange::Free);
        let rare: Vec<usize> = (0..points.len()).filter(is_rare).collect();
        let mut chosen: BTreeSet<usize> = spread(&rare, SAMPLED_POINTS / 2).copied().collect();
        chosen.extend(spread(&all, SAMPLED_POINTS - chosen.len()));
        for index in chosen {
            let writeback = points[index].disk.writeback();
            let key = mix(mix(request.seed, step as u64), index as u64);
            let losses = writeback.states(0, key).losses;
            let crash = End { step, changes: Some(index + 1), lost: None };
            self.add_losses(&writeback, crash, spread(&losses, SAMPLED_STATES).cloned().collect());
        }
    }

    fn add_states(&mut self, disk: &Snapshot, crash: End, since: u64, key: u64) {
        let writeback = disk.writeback();
        let states = writeback.states(since, key);
        self.reply.skipped += states.skipped;
        self.add_losses(&writeback, crash, states.losses);
    }

    /// Adds a crash, and power losses at the same moment.
    fn add_losses(&mut self, writeback: &Writeback<'_>, crash: End, losses: Vec<Vec<Lost>>) {
        self.add(crash.clone(), writeback.after_crash());
        for lost in losses {
            let image = writeback.after_loss(&Loss::Listed(lost.clone()));
            self.add(End { lost: Some(lost), ..crash.clone() }, image);
        }
    }
}

/// Describes a run up to its end, at which it has this disk.
fn details(recording: &Recording, disk: &Snapshot, end: &End) -> Details {
    let steps = recording.steps[..=end.step].iter().enumerate().map(|(index, step)| {
        let count = end.changes.filter(|_| index == end.step);
        let changes = changes(step, count.unwrap_or(usize::MAX));
        (count.and(changes.last()).map_or(step.at, |last| last.at), changes)
    });
    let rest = recording.steps[end.step..].iter().flat_map(|step| &step.history.points);
    let later: Vec<_> =
        rest.skip(end.changes.unwrap_or(recording.steps[end.step].history.points.len())).collect();
    let (writeback, loss) = (disk.writeback(), end.lost.clone().map(Loss::Listed));
    let writes = loss.as_ref().map_or_else(|| writeback.evictions(), |loss| writeback.report(loss));
    Details {
        steps: steps.collect(),
        writes: writes.iter().map(|write| explain(write, &later)).collect(),
        stacks: recording.stacks.clone(),
    }
}

/// Describes the first `count` changes of a step, and its I/O error if that is among them.
fn changes(step: &Recorded, count: usize) -> Vec<Change> {
    let points = &step.history.points[..count.min(step.history.points.len())];
    let describe = |(index, point): (usize, &CrashPoint)| Change {
        at: point.at,
        kind: if point.kind == DiskChange::Sync { ChangeKind::Sync } else { ChangeKind::Write },
        text: point.label.clone(),
        // Symbols are slow to resolve, and only the last change is shown with its source.
        site: if index + 1 == count { call_site(point.change, FRAMES) } else { Vec::new() },
    };
    let mut changes: Vec<_> = points.iter().enumerate().map(describe).collect();
    if let Some((text, change, before)) =
        step.history.error.clone().filter(|error| error.2 <= points.len())
    {
        let (at, site) =
            (points.get(before).map_or(step.at, |next| next.at), call_site(change, FRAMES));
        changes.insert(before, Change { at, kind: ChangeKind::Error, text, site });
    }
    changes
}

/// Explains the fate of a write. `later` has the crash points that the run would have reached.
fn explain(write: &Unsynced, later: &[&CrashPoint]) -> Write {
    let rules = write.rules().map(|rule| {
        let (name, meaning) = rule.describe();
        (name.to_owned(), format!("{meaning} ({})", rule.evidence()))
    });
    let (site, sync) = match write.change {
        _ if write.fate == Fate::Kept => Default::default(),
        None if write.rule == Some(Rule::Eviction) => {
            (Vec::new(), "its sync failed, and the page then left the cache".to_owned())
        }
        None => (Vec::new(), "its sync failed, and the page was not written again".to_owned()),
        Some(change) => {
            let sync = later
                .iter()
                .find(|point| point.kind == DiskChange::Sync && !point.disk.is_unsynced(change));
            let sync = sync.map_or(
                "the sync is missing: no later sync covers this change".to_owned(),
                |sync| {
                    let site = call_site(sync.change, FRAMES).join(" ← ");
                    let at = if site.is_empty() { "" } else { " at " };
                    format!("the sync is late: {} follows{at}{site}", sync.label)
                },
            );
            (call_site(change, FRAMES), sync)
        }
    };
    let (text, path) = write.describe();
    Write { text, path, rules: rules.collect(), site, sync }
}
