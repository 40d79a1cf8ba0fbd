//! Shrinks a case whose runs are slow, in about twenty of them.
//!
//! It guesses from the failing run which calls and faults matter, halves what is left, and makes
//! all cosmetic changes at once. Last, it tries to remove each part. `why` needs those same runs.

use super::Shrinker;
use crate::scenario::anchors::{self, Fit, Timeline};
use crate::scenario::{ServiceCase, faults, sweep};
use explorer::Scenario as _;
use explorer::shrink::edit::drop_call;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;
use world::{Fault, Kind, Origin, Place, Profile};

/// Returns the ids of a case's faults, of either type.
fn fault_ids(case: &ServiceCase) -> Vec<u32> {
    let own = faults::all(&case.nodes).into_iter().map(|(_, fault)| fault.id);
    case.faults.iter().map(|fault| fault.id).chain(own).collect()
}

fn keep_faults(case: &ServiceCase, keeps: impl Fn(u32) -> bool) -> ServiceCase {
    let mut case = case.clone();
    case.faults.retain(|fault| keeps(fault.id));
    case.nodes.iter_mut().for_each(|node| node.faults.retain(|fault| keeps(fault.id)));
    case
}

/// Removes the random preemptions, `buggify` calls and evictions.
fn calm_machines(mut case: ServiceCase) -> ServiceCase {
    for choices in case.nodes.iter_mut().map(|node| &mut node.choices) {
        choices.stop_preempting();
        (choices.buggify_seed, choices.evict) = (None, false);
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
    (case.sync, case.network.profile) = (Duration::ZERO, Profile::Datagram);
    (case.network.fastest, case.network.slowest) = (latency, latency);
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

/// Returns the calls that the verdict cites, and those that faults and preemptions count from.
fn related_calls(case: &ServiceCase, run: &Timeline) -> BTreeSet<u32> {
    let mut origins: Vec<Origin> = anchors::of(case).map(|anchor| anchor.since).collect();
    for Fault { id, place, .. } in &case.faults {
        origins.extend(match place {
            Place::Call(call) => Some(Origin::Call(*call)),
            Place::Effect { origin, .. } => *origin,
            Place::Message(address) => Some(address.origin),
            Place::At(_) => {
                run.hits.get(id).and_then(|hit| run.latest_call(hit.0)).map(Origin::Call)
            }
        });
    }
    let mut calls: BTreeSet<u32> = run.insight().cited.iter().copied().collect();
    calls.extend(
        origins
            .into_iter()
            .filter_map(|origin| if let Origin::Call(id) = origin { Some(id) } else { None }),
    );
    for (_, fault) in faults::all(&case.nodes) {
        calls.extend(fault.since_call);
        calls.extend(run.hits.get(&fault.id).and_then(|(at, _)| run.latest_call(*at)));
    }
    let errors = case.nodes.iter().flat_map(|node| &node.choices.io_errors);
    calls.extend(errors.filter_map(|error| error.since_call));
    calls
}

impl Shrinker<'_> {
    pub(super) fn shrink_quickly(&mut self) {
        if sweep::has(&self.best) {
            // It has one fault or hold, which already has its anchor.
            if self.service.options.requests.is_none() {
                self.drop_unswept_calls();
            }
            self.minimize_losses();
            self.minimize_repeats();
            // A fault loses its anchor with its call.
            if self.drop_each() && sweep::step_of(&self.best).is_none() {
                self.anchor();
                self.anchor_breaks();
            }
            return;
        }
        self.share_start();
        let is_near = self.guess();
        self.halve_faults(is_near);
        if !is_near {
            let run = self.timeline();
            self.offer(self.near(&self.anchored(&run, Fit::Syscalls), &run));
        }
        self.halve_calls();
        self.calm_again();
        self.reset_settings();
        self.drop_io_errors();
        self.simplify_faults();
        if !self.make_plain() {
            self.anchor();
        }
        if self.isolate() {
            self.anchor();
        }
        self.center_delays();
        // A list of preemptions holds only for this exact run, so that has to wait.
        self.minimize_losses();
        while self.drop_each() {
            self.anchor();
            // The removed part may have widened the time in which a fault causes the failure.
            self.center_delays();
        }
        self.anchor_breaks();
        self.list_choices();
    }

    /// Removes most operations of a swept case, and keeps the anchors of the rest.
    fn drop_unswept_calls(&mut self) {
        let parts = anchors::of(&self.best).filter_map(|anchor| anchor.places);
        let mut kept = related_calls(&self.best, &self.timeline());
        kept.extend(
            parts.filter_map(|part| if let Origin::Call(id) = part { Some(id) } else { None }),
        );
        self.offer(self.keep_calls(&self.best, &kept));
        let list = |this: &Self, _: &Timeline| {
            this.best.calls.iter().map(|call| call.id).filter(|id| !kept.contains(id)).collect()
        };
        self.halve(2, list, |this, _, ids| {
            this.keep_calls(&this.best, &kept.iter().chain(ids).copied().collect())
        });
    }

    fn anchored(&self, run: &Timeline, fit: Fit) -> ServiceCase {
        anchors::anchored(&self.best, run, self.service, fit)
    }

    /// Removes all other calls. If a client only counts its calls, it can lose only the last ones.
    fn keep_calls(&self, case: &ServiceCase, ids: &BTreeSet<u32>) -> ServiceCase {
        let (mut case, mut busy) = (case.clone(), BTreeSet::new());
        for index in (0..case.calls.len()).rev() {
            let call = &case.calls[index];
            if ids.contains(&call.id)
                || self.service.has_counted_calls() && busy.contains(&call.client)
            {
                busy.insert(call.client);
            } else {
                drop_call(&mut case, index..index + 1);
            }
        }
        case
    }

    /// Keeps the related calls, and the first one, which fills caches and opens connections.
    fn near(&self, case: &ServiceCase, run: &Timeline) -> ServiceCase {
        let mut calls = related_calls(case, run);
        calls.extend(case.calls.first().map(|call| call.id));
        self.keep_calls(case, &calls)
    }

    /// Removes what follows the last cited call, and the random choices that do not matter. Returns
    /// whether the related calls are enough.
    fn guess(&mut self) -> bool {
        let run = self.timeline();
        let end = |call: &u32| run.ended.get(call).copied().unwrap_or(u64::MAX);
        let limit = run.insight().cited.iter().map(end).max().unwrap_or(u64::MAX);
        // A client without a history reports the start of its first call only.
        let is_early = |id: &u32| run.began.get(id).is_none_or(|at| *at <= limit);
        let early = self.best.calls.iter().map(|call| call.id).filter(is_early).collect();
        let missed = (self.with.trace)(&self.best).record.missed;
        let has_struck = |id| {
            run.hits.get(&id).is_none_or(|(at, _)| *at <= limit)
                && missed.iter().all(|call| call.id != id)
        };
        let cut = |case: &ServiceCase| self.keep_calls(&keep_faults(case, has_struck), &early);
        let (unpaced, cut) = (cut(&self.best), cut(&self.anchored(&run, Fit::Syscalls)));
        let calm = calm_machines(calm_network(cut.clone()));
        if self.offer(self.near(&calm, &run)) {
            return true;
        }
        let fallbacks = [calm, calm_network(cut.clone()), calm_machines(cut.clone()), cut, unpaced];
        fallbacks.into_iter().any(|case| self.offer(case));
        self.list_packet_faults();
        self.hold_once();
        false
    }

    /// Retries without the machines' random choices, now that few faults are left. The case may
    /// then no longer need a start of its own.
    fn calm_again(&mut self) {
        let calm = calm_machines(self.best.clone());
        let is_new = calm != self.best && !calm.faults.is_empty();
        if is_new && (self.offer(calm.clone()) || self.offer(advance_faults(&calm))) {
            self.share_start();
        }
    }

    /// Replaces the random faults on packets by those that have happened.
    fn list_packet_faults(&mut self) {
        let mut case = calm_network(anchors::keeping(&self.best, |_| true));
        let used = fault_ids(&case);
        let free = case.faults.iter().map(|fault| fault.id + 1).max().unwrap_or(0);
        let drawn = (free..)
            .filter(|id| !used.contains(id))
            .zip((self.with.trace)(&self.best).record.drawn);
        case.faults.extend(drawn.map(|(id, draw)| Fault {
            id,
            place: Place::Message(draw.address),
            kind: draw.kind,
        }));
        self.offer(case);
    }

    /// Keeps a half of a list, or else three quarters, for as long as the case still fails.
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
            let (half, quarter) = (all.len() / 2, all.len().div_ceil(4));
            let mut parts = vec![all[..half].to_vec(), all[half..].to_vec()];
            for start in (0..all.len()).step_by(quarter).rev().filter(|_| all.len() >= 6) {
                parts.push([&all[..start], all.get(start + quarter..).unwrap_or(&[])].concat());
            }
            if !parts.iter().any(|part| self.offer(keeping(self, &run, part)))
                || list(self, &self.timeline()).len() >= all.len()
            {
                return;
            }
        }
    }

    /// With `is_near`, each fault takes its call with it.
    fn halve_faults(&mut self, is_near: bool) {
        // The likeliest are those that hit an open call, and among them the latest.
        let list = |this: &Self, run: &Timeline| {
            let is_in_call = |at| run.latest_call(at).is_some_and(|call| run.is_open(call, at));
            let mut ids = fault_ids(&this.best);
            ids.sort_by_key(|id| Reverse(run.hits.get(id).map(|(at, _)| (is_in_call(*at), *at))));
            ids
        };
        self.halve(1, list, |this, run, ids| {
            let case = keep_faults(&this.best, |id| ids.contains(&id));
            if is_near { this.near(&case, run) } else { case }
        });
    }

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
        self.halve(2, list, |this, run, ids| {
            let calls = related_calls(&this.best, run).into_iter().chain(ids.iter().copied());
            this.keep_calls(&this.anchored(run, Fit::Syscalls), &calls.collect())
        });
    }

    /// Anchors the case, with a plain network and disk, and if possible with milder faults.
    fn make_plain(&mut self) -> bool {
        let run = self.timeline();
        let plain = plain(self.anchored(&run, Fit::Tight));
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

    /// Tries the simplest forms of a failure, whose other parts may only line up its events: the
    /// last fault alone, or else the cited calls all at once. Returns whether the case has changed.
    fn isolate(&mut self) -> bool {
        let (run, before) = (self.timeline(), self.best.clone());
        let cited: BTreeSet<u32> = run.insight().cited.iter().copied().collect();
        if fault_ids(&before).is_empty() {
            let mut race =
                plain(calm_machines(self.keep_calls(&anchors::with(&before, []), &cited)));
            let first = race.calls.first().map(|call| call.at).unwrap_or_default();
            race.calls.iter_mut().for_each(|call| call.at = first);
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
            let (mut case, calls) = (self.best.clone(), &self.best.calls);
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
