//! The passes of the shrinker that know a service's configurations and events.
//!
//! They add to `explorer`'s passes: a quick one for programs, and a last one that derives
//! *anchors*. An anchor ties a fault, a call or a preemption to a labeled system call, for which
//! the kernel has a `Cue`.

mod choices;
mod quick;

use super::anchors::{self, Anchor, Fit, Timeline};
use super::{Service, ServiceCase, faults, starts, vary};
use crate::evidence::Variation;
use explorer::simulator::{Candidates, Pass};

/// The most long preemptions to try in place of short ones.
const MAX_HOLDS: usize = 6;

/// The state of one pass.
struct Shrinker<'a> {
    service: &'a Service,
    /// The simplest case so far that still fails.
    best: ServiceCase,
    with: Candidates<'a, ServiceCase>,
}

/// Runs one pass on a failing case.
pub(crate) fn run(
    service: &Service,
    pass: Pass,
    case: ServiceCase,
    with: Candidates<'_, ServiceCase>,
) {
    // Reborrowing shortens the callbacks' lifetime to that of `service`.
    let with = Candidates { trace: with.trace, offer: with.offer };
    let mut shrinker = Shrinker { service, best: case, with };
    match pass {
        Pass::Quick => shrinker.shrink_quickly(),
        Pass::Unanchor => {
            // An anchor that places no call or fault is a preemption, which would be lost.
            shrinker.offer(anchors::keeping(&shrinker.best, |anchor| anchor.places.is_none()));
        }
        Pass::Choices { is_minimal } => {
            shrinker.share_start();
            shrinker.reset_settings();
            if service.runs_programs {
                shrinker.offer(anchors::paced(&shrinker.best, &shrinker.timeline(), service));
            }

            // Try the case without its anchored preemptions.
            shrinker.offer(anchors::keeping(&shrinker.best, |anchor| anchor.places.is_some()));
            shrinker.simplify_choices(is_minimal);
        }
        Pass::Anchor => {
            shrinker.hold_once();
            shrinker.anchor();
            shrinker.center_delays();
            shrinker.anchor_breaks();
        }
    }
}

impl Shrinker<'_> {
    /// Keeps a case if it still fails, and returns whether it does.
    fn offer(&mut self, case: ServiceCase) -> bool {
        let fails = case == self.best || (self.with.offer)(&case);
        if fails {
            self.best = case;
        }
        fails
    }

    /// Offers cases in turn, and keeps the first that still fails. Returns whether one does.
    fn offer_first(&mut self, cases: impl IntoIterator<Item = ServiceCase>) -> bool {
        for case in cases {
            if self.offer(case) {
                return true;
            }
        }
        false
    }

    /// Returns when the best case's calls and faults happen. If runs are slow, the engine has
    /// cached that run.
    fn timeline(&self) -> Timeline {
        Timeline::new(&self.best, &(self.with.trace)(&self.best))
    }

    /// Tries to start the services in the order of their dependencies, and to give the case a start
    /// whose snapshot its variants can share.
    fn share_start(&mut self) {
        let mut orderly = self.best.clone();
        orderly.settings.eager = false;
        self.offer(orderly);
        if self.service.shares_starts()
            && let Some(case) = starts::added(&self.best, self.service)
        {
            self.offer(case);
        }
    }

    /// Gives each setting its usual value, and ends each variation, unless the failure needs it.
    fn reset_settings(&mut self) {
        for name in self.best.settings.vary.clone().keys() {
            self.offer(vary::reset(&self.best, name));
        }
        for variation in Variation::ALL {
            let mut case = self.best.clone();
            variation.remove(&mut case);
            self.offer(case);
        }
    }

    /// Tries to replace all preemptions by a *hold*: one long preemption that has an anchor.
    fn hold_once(&mut self) {
        let run = self.timeline();
        let mut calm = anchors::anchored(&self.best, &run, self.service, Fit::Syscalls);
        calm.nodes.iter_mut().for_each(|node| node.choices.stop_preempting());

        let holds = anchors::holds(&self.best, &run, self.service).into_iter().take(MAX_HOLDS);
        self.offer_first(
            holds.map(|hold| anchors::with(&calm, anchors::of(&calm).cloned().chain([hold]))),
        );
    }

    /// Anchors the faults and the calls, or at least the faults.
    fn anchor(&mut self) {
        let run = self.timeline();
        let all = [Fit::Tight, Fit::Exact]
            .map(|fit| anchors::anchored(&self.best, &run, self.service, fit));
        let without_calls = |case| {
            anchors::keeping(case, |anchor| anchor.places.is_none() || anchor.is_for_fault())
        };

        let mut tried = Vec::new();
        for case in all.iter().cloned().chain(all.iter().map(without_calls)) {
            if !tried.contains(&case) && self.offer(case.clone()) {
                return;
            }
            tried.push(case);
        }
    }

    /// Anchors the faults on connections.
    fn anchor_breaks(&mut self) {
        for fault in faults::of_service(&self.best.clone()) {
            if anchors::find(&self.best, world::Origin::Fault(fault.id)).is_none() {
                let variants = anchors::anchored_breaks(&self.best, fault.id, &self.timeline());
                self.offer_first(variants);
            }
        }
    }

    /// Moves each delayed fault toward the middle of the range of delays that cause the failure.
    fn center_delays(&mut self) {
        let is_delayed = |anchor: &&Anchor| anchor.is_for_fault() && !anchor.delay.is_zero();
        let delayed: Vec<Anchor> = anchors::of(&self.best).filter(is_delayed).cloned().collect();
        for anchor in delayed {
            let case = self.best.clone();
            let mut fails_at_quarters = |quarters: u32| {
                let delay = anchor.delay.saturating_mul(quarters) / 4;
                self.offer(anchors::replacing(&case, &anchor, Anchor { delay, ..anchor.clone() }))
            };
            // If twice or half the delay also fails, the delay midway between that and the original
            // probably has a margin on both sides.
            if fails_at_quarters(8) {
                fails_at_quarters(6);
            } else if fails_at_quarters(2) {
                fails_at_quarters(3);
            }
        }
    }
}
