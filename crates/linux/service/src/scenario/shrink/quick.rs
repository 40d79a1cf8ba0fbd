//! Shrinks a case whose runs are slow, in about twenty of them.
//!
//! It guesses from the failing run which calls and faults matter, halves what is left, and makes
//! all cosmetic changes at once. Last, it tries to remove each part. `why` needs those same runs.
//!
//! A call is *cited* if the verdict names it. It is *related* if it is cited, or if a fault or a
//! preemption counts from it. [Anchors](anchors) tie a case's parts to events, so that they keep
//! their places when other parts are removed.
//!
//! The *best* case is the smallest so far that fails. To *offer* a case is to run it, and to make
//! it the best if it still fails. A client *only counts* its calls if it is a program that is told
//! just how many operations to make. Removing any of its calls then removes its last operation.

use super::Shrinker;
use crate::scenario::anchors::{self, Fit, Timeline};
use crate::scenario::{ServiceCase, faults, sweep};
use explorer::shrink::edit::drop_call;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;
use world::{Fault, Kind, Origin, Place, Profile};

/// Halving stops at this many faults. A later step tries to remove each one.
const FEW_FAULTS: usize = 1;
/// Halving stops at this many unrelated calls.
const FEW_CALLS: usize = 2;
/// The shortest list from which halving also tries to remove quarters.
const MIN_LEN_FOR_QUARTERS: usize = 6;

fn fault_ids(case: &ServiceCase) -> Vec<u32> {
    case.faults.iter().map(|fault| fault.id).collect()
}

/// Returns a case with only the faults whose ids `keeps` accepts.
fn keep_faults(case: &ServiceCase, keeps: impl Fn(u32) -> bool) -> ServiceCase {
    let mut case = case.clone();
    case.faults.retain(|fault| keeps(fault.id));
    case
}

/// Removes the random preemptions, `buggify` calls and evictions.
fn calm_machines(mut case: ServiceCase) -> ServiceCase {
    for choices in case.nodes.iter_mut().map(|node| &mut node.choices) {
        choices.stop_preempting();
        choices.buggify_seed = None;
        choices.evict = false;
    }
    case
}

/// Removes the random faults on packets.
fn calm_network(case: ServiceCase) -> ServiceCase {
    ServiceCase { network: case.network.calm(), ..case }
}

/// Gives a case a constant latency, and instant syncs.
fn plain(mut case: ServiceCase) -> ServiceCase {
    let latency = Duration::from_millis(1);
    case.sync = Duration::ZERO;
    case.network.profile = Profile::Datagram;
    case.network.fastest = latency;
    case.network.slowest = latency;
    case
}

/// Moves each fault back to when the last call before it is due. A run without random delays
/// is faster, so the fault may otherwise come too late.
fn advance_faults(case: &ServiceCase) -> ServiceCase {
    let mut case = anchors::keeping(case, |anchor| !anchor.is_for_fault());
    for Fault { place, .. } in &mut case.faults {
        if let Place::At(at) = place {
            let earlier = case.calls.iter().map(|call| call.at).filter(|due| due < at);
            *at = earlier.max().unwrap_or(*at);
        }
    }
    case
}

fn call_id(origin: Origin) -> Option<u32> {
    if let Origin::Call(id) = origin { Some(id) } else { None }
}

/// Returns the calls that the verdict cites, and those that faults and preemptions count from.
fn related_calls(case: &ServiceCase, run: &Timeline) -> BTreeSet<u32> {
    // A fault with only a time counts from the latest call before it struck.
    let call_before = |fault: &u32| run.hits.get(fault).and_then(|(at, _)| run.latest_call(*at));

    let mut origins: Vec<Origin> = anchors::of(case).map(|anchor| anchor.since).collect();
    for fault in &case.faults {
        origins.extend(fault.place.origin());

        // A service fault may wait for a connection, and so strike during a later call.
        if matches!(fault.place, Place::At(_)) || fault.is_service_only() {
            origins.extend(call_before(&fault.id).map(Origin::Call));
        }
    }

    let mut calls: BTreeSet<u32> = run.insight().cited.iter().copied().collect();
    calls.extend(origins.into_iter().filter_map(call_id));

    let errors = case.nodes.iter().flat_map(|node| &node.choices.io_errors);
    calls.extend(errors.filter_map(|error| error.since_call));
    calls
}

impl Shrinker<'_> {
    /// Runs the whole quick pass.
    pub(super) fn shrink_quickly(&mut self) {
        if sweep::has(&self.best) {
            self.shrink_swept();
        } else {
            self.shrink_random();
        }
    }

    /// Shrinks a case from the sweep. It has one fault or hold, which already has its anchor.
    fn shrink_swept(&mut self) {
        if self.service.test.requests().is_none() {
            self.drop_unswept_calls();
        }
        self.minimize_losses();
        self.minimize_repeats();

        // Removing a call also removes the anchors that count from it, which must then be replaced.
        let has_shrunk = self.drop_each();
        if has_shrunk && sweep::step_of(&self.best).is_none() {
            self.anchor();
            self.anchor_breaks();
        }
    }

    /// Shrinks a random case.
    fn shrink_random(&mut self) {
        // A shared start comes first, because its snapshot speeds up all later runs.
        self.share_start();

        // Remove most calls and faults, many at a time.
        let has_only_related = self.guess();
        self.halve_faults(has_only_related);
        if !has_only_related {
            let run = self.timeline();
            self.offer(self.keep_related(&self.anchored(&run, Fit::Syscalls), &run));
        }
        self.halve_calls();

        // Remove the random choices and the settings that the rest does not need.
        self.calm_again();
        self.reset_settings();
        self.drop_io_errors();
        self.simplify_faults();

        // Simplify the timing, and anchor what is left.
        if !self.make_plain() {
            self.anchor();
        }
        if self.isolate() {
            self.anchor();
        }
        self.center_delays();
        self.minimize_losses();

        // Remove single parts. Each removal shifts the others, so they are anchored again.
        while self.drop_each() {
            self.anchor();
            // The removed part may have widened the time in which a fault causes the failure.
            self.center_delays();
        }
        self.anchor_breaks();
        // A list of preemptions holds only for one exact run, so it comes last.
        self.minimize_choices();
    }

    /// Removes most operations of a swept case, and keeps the anchors of the rest.
    fn drop_unswept_calls(&mut self) {
        // First try only the related calls, and those that an anchor starts.
        let parts = anchors::of(&self.best).filter_map(|anchor| anchor.places);
        let mut kept = related_calls(&self.best, &self.timeline());
        kept.extend(parts.filter_map(call_id));
        self.offer(self.keep_calls(&self.best, &kept));

        // If the failure needs other calls too, halve those.
        let list = |this: &Self, _: &Timeline| {
            this.best.calls.iter().map(|call| call.id).filter(|id| !kept.contains(id)).collect()
        };
        self.halve(FEW_CALLS, list, |this, _, ids| {
            this.keep_calls(&this.best, &kept.iter().chain(ids).copied().collect())
        });
    }

    /// Returns the best case with anchors that are derived from its `run`.
    fn anchored(&self, run: &Timeline, fit: Fit) -> ServiceCase {
        anchors::anchored(&self.best, run, self.service, fit)
    }

    /// Keeps only the calls with these ids. A client that only counts its calls can lose only its
    /// last ones, so it also keeps those before them.
    fn keep_calls(&self, case: &ServiceCase, ids: &BTreeSet<u32>) -> ServiceCase {
        let mut case = case.clone();
        let mut clients_with_later_call = BTreeSet::new();
        for index in (0..case.calls.len()).rev() {
            let call = &case.calls[index];
            let is_needed_for_count =
                self.service.has_counted_calls() && clients_with_later_call.contains(&call.client);
            if ids.contains(&call.id) || is_needed_for_count {
                clients_with_later_call.insert(call.client);
            } else {
                drop_call(&mut case, index..index + 1);
            }
        }
        case
    }

    /// Keeps the related calls, and the first one, which fills caches and opens connections.
    fn keep_related(&self, case: &ServiceCase, run: &Timeline) -> ServiceCase {
        let mut calls = related_calls(case, run);
        calls.extend(case.calls.first().map(|call| call.id));
        self.keep_calls(case, &calls)
    }

    /// Removes what follows the last cited call, and the random choices that do not matter. Returns
    /// whether the related calls are enough.
    fn guess(&mut self) -> bool {
        let run = self.timeline();

        // Nothing after the end of the last cited call can have caused the failure. If no call is
        // cited, or one has never ended, there is no such limit.
        let end = |call: &u32| run.ended.get(call).copied().unwrap_or(u64::MAX);
        let limit = run.insight().cited.iter().map(end).max().unwrap_or(u64::MAX);
        // A call with an unknown start is kept: a client without a history reports only its first.
        let is_early = |id: &u32| run.began.get(id).is_none_or(|at| *at <= limit);
        let early = self.best.calls.iter().map(|call| call.id).filter(is_early).collect();

        // Drop the faults that struck after the limit, and those that never found their event.
        let missed = (self.with.trace)(&self.best).record.missed;
        let has_struck = |id| {
            run.hits.get(&id).is_none_or(|(at, _)| *at <= limit)
                && missed.iter().all(|fault| fault.id != id)
        };

        // The boldest guess also drops all random choices, and all unrelated calls.
        let truncate = |case: &ServiceCase| self.keep_calls(&keep_faults(case, has_struck), &early);
        let unanchored = truncate(&self.best);
        let cut = truncate(&self.anchored(&run, Fit::Syscalls));
        let calm = calm_machines(calm_network(cut.clone()));
        if self.offer(self.keep_related(&calm, &run)) {
            return true;
        }

        // The boldest guess has failed, so try those that keep more of the case.
        let fallbacks =
            [calm, calm_network(cut.clone()), calm_machines(cut.clone()), cut, unanchored];
        self.offer_first(fallbacks);
        self.list_packet_faults();
        self.hold_once();
        false
    }

    /// Retries without the machines' random choices, now that few faults are left. The case may
    /// then no longer need a start of its own.
    fn calm_again(&mut self) {
        let calm = calm_machines(self.best.clone());
        let is_new = calm != self.best && faults::generic(&calm).next().is_some();
        if is_new && (self.offer(calm.clone()) || self.offer(advance_faults(&calm))) {
            self.share_start();
        }
    }

    /// Replaces the random faults on packets by a list of those that have happened, so that each
    /// can be removed by itself.
    fn list_packet_faults(&mut self) {
        // Anchors without an effect are dropped, because a new fault could reuse their ids.
        let mut case = calm_network(anchors::keeping(&self.best, |_| true));
        let drawn = (case.unused_fault_id()..).zip((self.with.trace)(&self.best).record.drawn);
        case.faults.extend(drawn.map(|(id, draw)| Fault {
            id,
            place: Place::Message(draw.address),
            kind: draw.kind,
        }));
        self.offer(case);
    }

    /// Keeps a half of a list, or else three quarters, for as long as the case still fails.
    ///
    /// `list` returns the ids of the parts that may be removed, the likeliest causes first.
    /// `keeping` returns the best case with only some of those. This stops once `fewest` are left.
    fn halve(
        &mut self,
        fewest: usize,
        list: impl Fn(&Self, &Timeline) -> Vec<u32>,
        keeping: impl Fn(&Self, &Timeline, &[u32]) -> ServiceCase,
    ) {
        loop {
            let run = self.timeline();
            let all = list(self, &run);
            if all.len() <= fewest {
                return;
            }

            let half = all.len() / 2;
            let mut parts = vec![all[..half].to_vec(), all[half..].to_vec()];
            if all.len() >= MIN_LEN_FOR_QUARTERS {
                let quarter = all.len().div_ceil(4);
                for start in (0..all.len()).step_by(quarter).rev() {
                    parts.push([&all[..start], all.get(start + quarter..).unwrap_or(&[])].concat());
                }
            }

            let mut still_fails = false;
            for part in &parts {
                still_fails = self.offer(keeping(self, &run, part));
                if still_fails {
                    break;
                }
            }

            // `keeping` may have kept more than it was asked to, so check for progress.
            if !still_fails || list(self, &self.timeline()).len() >= all.len() {
                return;
            }
        }
    }

    /// Halves the faults. With `has_only_related`, it also drops the calls that were related only
    /// to a removed fault.
    fn halve_faults(&mut self, has_only_related: bool) {
        // The likeliest causes are the faults that struck during a call, and among them the latest.
        let list = |this: &Self, run: &Timeline| {
            let is_in_call = |at| run.latest_call(at).is_some_and(|call| run.is_open(call, at));
            let mut ids = fault_ids(&this.best);
            ids.sort_by_key(|id| Reverse(run.hits.get(id).map(|(at, _)| (is_in_call(*at), *at))));
            ids
        };
        self.halve(FEW_FAULTS, list, |this, run, ids| {
            let case = keep_faults(&this.best, |id| ids.contains(&id));
            if has_only_related { this.keep_related(&case, run) } else { case }
        });
    }

    /// Halves the unrelated calls. It prefers to keep the latest ones. If clients only count their
    /// calls, it prefers the earliest, because only their last calls can be removed.
    fn halve_calls(&mut self) {
        let list = |this: &Self, run: &Timeline| {
            let related = related_calls(&this.best, run);
            let mut ids: Vec<u32> = this.best.calls.iter().map(|call| call.id).collect();
            ids.retain(|id| !related.contains(id));
            if !this.service.has_counted_calls() {
                ids.reverse();
            }
            ids
        };
        self.halve(FEW_CALLS, list, |this, run, ids| {
            let calls = related_calls(&this.best, run).into_iter().chain(ids.iter().copied());
            this.keep_calls(&this.anchored(run, Fit::Syscalls), &calls.collect())
        });
    }

    /// Anchors the case, with a plain network and disk, and if possible with milder faults. Returns
    /// whether it still fails.
    fn make_plain(&mut self) -> bool {
        let run = self.timeline();
        let plain = plain(self.anchored(&run, Fit::Tight));

        // A crash becomes a restart, and a power loss that has lost no write becomes a crash.
        let mut mild = plain.clone();
        for Fault { id, kind, .. } in &mut mild.faults {
            let is_lossless = run.lost.iter().all(|lost| lost.fault != *id);
            *kind = match &*kind {
                Kind::Crash { node, .. } => Kind::Restart { node: *node },
                Kind::PowerLoss { nodes, down } if nodes.len() == 1 && is_lossless => {
                    Kind::Crash { node: nodes[0], down: *down }
                }
                other => other.clone(),
            };
        }
        self.offer(mild) || self.offer(plain)
    }

    /// Tries the simplest form of a failure, because a case's other parts may serve only to get the
    /// timing right. Without faults, that is the cited calls, started all at once. Otherwise it is
    /// the last fault alone, with its related calls. Returns whether the case has changed.
    fn isolate(&mut self) -> bool {
        let run = self.timeline();
        let before = self.best.clone();
        let cited: BTreeSet<u32> = run.insight().cited.iter().copied().collect();
        if fault_ids(&before).is_empty() {
            let mut race =
                plain(calm_machines(self.keep_calls(&anchors::with(&before, []), &cited)));
            let first = race.calls.first().map_or_default(|call| call.at);
            for call in &mut race.calls {
                call.at = first;
            }
            if race.calls.len() < before.calls.len() {
                self.offer(race);
            }
        } else if let Some(alone) = anchors::isolated(&before, &run) {
            let alone =
                keep_faults(&alone, |id| anchors::find(&alone, Origin::Fault(id)).is_some());
            let alone = self.keep_calls(&alone, &related_calls(&alone, &run));
            if alone.calls.len() < before.calls.len() || alone.faults.len() < before.faults.len() {
                self.offer(alone);
            }
        }
        self.best != before
    }

    /// Tries to remove each call and each fault, and returns whether any is gone.
    fn drop_each(&mut self) -> bool {
        let before = self.best.clone();
        for index in (0..before.calls.len()).rev() {
            let mut case = self.best.clone();
            let calls = &self.best.calls;
            let is_last =
                calls[index + 1..].iter().all(|later| later.client != calls[index].client);
            drop_call(&mut case, index..index + 1);
            if is_last || !self.service.has_counted_calls() {
                self.offer(case);
            }
        }
        for id in fault_ids(&self.best).into_iter().rev() {
            self.offer(keep_faults(&self.best, |other| other != id));
        }
        self.best != before
    }
}

#[test]
fn a_fault_advances_to_the_last_call_before_it() {
    use crate::scenario::starts::tests::{case, ms};
    let places: Vec<_> =
        advance_faults(&case()).faults.into_iter().map(|fault| fault.place).collect();
    assert_eq!(places, [Place::At(ms(0)), Place::At(ms(200))]);
}
