//! Names the bug behind a failing case of `[requests]`, as in `wrong state / mute + mute / race`.
//!
//! Users accept a finding by its name. So all cases of one bug should get the same name, whatever
//! else happens in them, and another bug should get a different one.
//!
//! A case fails if it matches no *serial run*, which makes its requests one at a time and without
//! faults. Its [`Damage`] says which results differ. A case is either random or *swept*: planned
//! with a fault or a *hold*, an injected delay, at one step of a request. Naming takes two steps:
//!
//! 1. *Reduce* the case: leave out its faults, and each call, as long as similar damage remains.
//!    That removes unrelated parts, such as a correct request that was only hit by a crash.
//! 2. In a random case, every removal shifts the timing, so needless parts can remain: a pause may
//!    only make two requests overlap. Such a case takes the name of its *stand-in*, a swept case
//!    that does the same damage with no other requests. The report shows that simpler case.
//!
//! A name depends only on the case and the test, so shards and replays agree. The cache of runs
//! only saves time, and a passing case causes no run here.

use super::judging::Ruling;
use crate::engine::processes::{Processes, hash};
use crate::protocol::{Course, Detail};
use crate::scenario::{ServiceCase, anchors, scenes, sweep};
use checkers::{Anomaly, Verdict, difference};
use explorer::Finding;
use explorer::shrink::edit::drop_call;
use explorer::signature::add_alias;
use history::requests::{Damage, DamageKind, Requests};
use std::sync::Weak;
use world::Origin;

/// The most swept races to try as a stand-in, and the most swept faults. Each may cost a run.
const MAX_CANDIDATES: usize = 32;
/// The most copies of a request in a name. A race among three copies is rarely another bug.
const MAX_COPIES: usize = 2;

/// A case that differs from the serial runs.
#[derive(Clone)]
struct Failure {
    case: ServiceCase,
    damage: Damage,
}

/// The parts of a signature.
#[derive(PartialEq)]
struct Name {
    class: &'static str,
    requests: Vec<String>,
    needs_fault: bool,
}

/// A swept case that has the bug of a random one.
struct StandIn {
    case: ServiceCase,
    name: Name,
}

impl Failure {
    /// Returns the name of a reduced case.
    fn name(&self) -> Name {
        let mut requests = Vec::new();
        for copies in requests_of(&self.case).chunk_by(String::eq) {
            requests.extend(copies.iter().take(MAX_COPIES).cloned());
        }

        // A *stall* holds a message until its sender gives up, and normally counts as a fault. But
        // if no request ends with an unknown outcome, the stall has only let another request
        // overtake, as a short hold does, so the bug is a race. In such a case, the stall is the
        // anchor that places nothing, and another anchor places the overtaking call.
        let is_overtaken = !has_faults(&self.case)
            && !self.damage.has_unknown_outcome
            && anchors::of(&self.case).any(|anchor| anchor.places.is_none())
            && anchors::of(&self.case).any(|anchor| matches!(anchor.places, Some(Origin::Call(_))));

        let needs_fault = self.damage.follows_fault && !is_overtaken;
        Name { class: self.damage.class(), requests, needs_fault }
    }
}

impl Name {
    /// Gives an anomaly this signature, and the hint to ignore it.
    fn apply(&self, anomaly: &mut Anomaly, declared: &Requests) {
        let cause = if self.needs_fault { "fault" } else { "race" };

        // The signature that earlier releases gave remains as an alias, so that it still matches.
        let [place, former] = [Requests::kind_of, Requests::former_kind_of].map(|kind_of| {
            let mut kinds = Vec::from_iter(self.requests.iter().map(|own| kind_of(declared, own)));
            kinds.sort_unstable();
            format!("{} / {cause}", kinds.join(" + "))
        });

        anomaly.class = self.class.into();
        anomaly.place = place.into();
        add_alias(anomaly, &anomaly.clone().with_place(former));

        // The same requests may also have a worse bug, which an `ignore` entry with only the
        // signature would hide. So the suggested entry also lists the keys that differ.
        let mut entry = format!("signature = {}", toml::Value::from(anomaly.signature()));
        if let Some(keys) = difference::all_keys(anomaly) {
            entry += &format!(", differs = {}", toml::Value::from(keys.to_vec()));
        }

        // The line must start the file, or TOML puts it in the last table.
        anomaly.message += &checkers::field!(
            "hint",
            "to search past it, start the test's file with `ignore = [{{ {entry} }}]`"
        )
        .below();
    }
}

impl Processes {
    /// Gives a ruling's anomalies their signature, if the case differs from the serial runs.
    pub(super) fn name_failure(&self, case: ServiceCase, ruling: &mut Ruling) {
        let Some(damage) = ruling.damage.clone() else { return };
        let reduced = self.reduce(Failure { case, damage });
        let name = self.stand_in(&reduced).map_or_else(|| reduced.name(), |swept| swept.name);
        let Some(declared) = self.test.requests() else { return };

        if let Verdict::Violated(anomaly) = &mut ruling.verdict {
            name.apply(anomaly, declared);
        }
        if let Some(later) = &mut ruling.later {
            name.apply(&mut later.anomaly, declared);
        }
    }

    /// Replaces the random case of a finding with its stand-in, if it has one. A single fault or
    /// hold is easier to understand, and survives edits of the code.
    pub(crate) fn with_stand_in(&self, finding: &Finding) -> Option<Finding> {
        if self.judge.is_none() || self.test.is_journey() {
            return None;
        }
        let case = toml::from_str(&finding.case).ok().filter(|case| !sweep::has(case))?;
        let case = self.stand_in(&self.reduce(self.failure_of(case)?))?.case;
        let text = toml::to_string(&case).ok()?;

        // Cache this run, because shrinking begins with the same one.
        let run = || self.run_variant(&case, Course::Planned, Detail::Data);
        let outcome = self.recorded(&case, Detail::Data, run).outcome;

        // Keep the finding's own case if the stand-in fails differently or is ignored. An entry of
        // `ignore` that quotes a message may match the stand-in although it misses the finding.
        let anomaly = outcome.verdict.anomaly()?.clone();
        if anomaly.signature() != finding.anomaly.signature() || self.ignores(&anomaly) {
            return None;
        }

        Some(Finding { seed: case.seed, digest: outcome.digest, anomaly, case: text, ..*finding })
    }

    /// Remembers the damage of a case, unless its run has halted, which a busy host can cause.
    pub(super) fn remember_damage(&self, case: &ServiceCase, ruling: &Ruling) {
        if !matches!(ruling.verdict, Verdict::Unknown(_)) {
            let key = hash(case);
            self.memory().damages.insert(key, ruling.damage.clone());
        }
    }

    /// Returns a case with its damage, if it differs from the serial runs.
    fn failure_of(&self, case: ServiceCase) -> Option<Failure> {
        Some(Failure { damage: self.damage_of(&case)?, case })
    }

    fn damage_of(&self, case: &ServiceCase) -> Option<Damage> {
        let key = hash(case);
        let known = self.memory().damages.get(&key).cloned();
        known.unwrap_or_else(|| self.find_damage(case))
    }

    /// Removes the faults and the calls that a failure does not need.
    fn reduce(&self, mut failure: Failure) -> Failure {
        // A swept case is a serial run, apart from the fault or the hold in one of its calls.
        let step = if sweep::has(&failure.case) { anchors::of(&failure.case).next() } else { None };
        let swept_call = step.map(|anchor| anchor.since);

        if swept_call.is_none() && failure.damage.follows_fault {
            self.try_smaller(without_faults(&failure.case), &mut failure);
        }

        for index in (0..failure.case.calls.len()).rev() {
            let mut smaller = failure.case.clone();
            let is_swept = swept_call == Some(Origin::Call(smaller.calls[index].id));
            drop_call(&mut smaller, index..index + 1);
            if !is_swept && !smaller.calls.is_empty() {
                self.try_smaller(smaller, &mut failure);
            }
        }
        failure
    }

    /// Replaces a failure with a smaller case, if that does similar damage.
    fn try_smaller(&self, case: ServiceCase, failure: &mut Failure) {
        if let Some(damage) = self.damage_of(&case)
            && damage.overlaps(&failure.damage)
        {
            *failure = Failure { case, damage };
        }
    }

    /// Finds the stand-in of a reduced case, if that is a random one.
    fn stand_in(&self, random: &Failure) -> Option<StandIn> {
        // A journey's plan takes minutes, which the replay of one case should not wait for.
        if sweep::has(&random.case) || self.test.is_journey() {
            return None;
        }

        let own = random.name();
        for case in self.candidates(random) {
            let Some(swept) = self.failure_of(case) else { continue };
            if !swept.damage.overlaps(&random.damage) {
                continue;
            }

            // A stand-in must have the same name, or else cover all of the damage with less:
            // without a fault, or with fewer requests. Otherwise a swept case that leaves a request
            // half done would hide another bug, in which the same request is lost after its
            // acknowledgement.
            let name = self.reduce(swept.clone()).name();
            let needs_less = if name.needs_fault == own.needs_fault {
                name.requests.len() < own.requests.len()
            } else {
                own.needs_fault
            };

            if name == own || (needs_less && swept.damage.covers(&random.damage)) {
                return Some(StandIn { case: swept.case, name });
            }
        }
        None
    }

    /// Lists the swept cases whose requests all occur in a random case, the likeliest stand-ins
    /// first.
    fn candidates(&self, random: &Failure) -> Vec<ServiceCase> {
        let Some(service) = self.service.get().and_then(Weak::upgrade) else { return Vec::new() };
        let available = requests_of(&random.case);

        let planned = (0..).map_while(|position| service.planned_case(sweep::seed_at(position)));
        let fitting = planned.filter(|case| is_among(&requests_of(case), &available));
        let (mut faults, mut races): (Vec<_>, Vec<_>) = fitting.partition(has_faults);
        races.truncate(MAX_CANDIDATES);
        faults.truncate(if random.damage.follows_fault { MAX_CANDIDATES } else { 0 });

        // Try the swept faults first only if a request has had an unknown outcome, and more than
        // replies are wrong. A fault that has failed no request has probably only changed the
        // timing.
        if random.damage.has_unknown_outcome && random.damage.kind != DamageKind::Reply {
            [faults, races].concat()
        } else {
            [races, faults].concat()
        }
    }
}

/// Returns the request of each call, sorted by name.
fn requests_of(case: &ServiceCase) -> Vec<String> {
    let mut names = scenes::calls_of(case);
    names.sort();
    names
}

/// Returns whether one sorted list has all names of another, each at least as often.
fn is_among(names: &[String], available: &[String]) -> bool {
    let mut rest = available.iter();
    names.iter().all(|name| rest.any(|other| other == name))
}

fn has_faults(case: &ServiceCase) -> bool {
    without_faults(case) != *case
}

/// Removes a case's faults. Holds and preemptions stay, because a healthy system has those too.
fn without_faults(case: &ServiceCase) -> ServiceCase {
    // A message that is held until its sender gives up amounts to an outage.
    let mut kept = case.anchors.clone();
    kept.retain(|anchor| anchor.event.as_ref().is_none_or(|event| event.awaits_close.is_none()));

    let mut calm = anchors::with(case, kept);
    calm.network = case.network.calm();
    calm.faults.clear();
    for node in &mut calm.nodes {
        node.choices.io_errors.clear();
    }
    calm
}
