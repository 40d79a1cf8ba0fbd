//! Draws the cases of a *solo* test, which is its own single client.
//!
//! That is a function without arguments, a command, or a body that starts no clients. It runs on a
//! machine of its own, the [`TESTER`], which no fault stops. Its cases have no calls. They differ
//! in their random numbers, in the order of threads, and in the faults that the test lists.

use super::{Service, ServiceCase};
use crate::kinds::{REPEATS, TESTER, kinds_with_default, pick};
use node::{Rng, mix};
use std::time::Duration;
use world::parts::{SERVICE_DEFAULT, STOPPING, fault_words};
use world::{FaultKind, Faults, Network};

/// Preemptions are at most this long, unless the test lists `pause`.
pub(crate) const USUAL_PREEMPTION: Duration = Duration::from_millis(1);

/// The kinds of faults that can affect a test without machines.
pub(crate) const OWN_KINDS: Faults = Faults::of(&[FaultKind::Pause, FaultKind::Delay]);

/// The salt that makes this module's random choices independent of other uses of the case's seed.
const KEY: u64 = u64::from_be_bytes(*b"solotest");

/// The virtual costs of a system call to pick from. Computation takes no virtual time, so these
/// also stand in for it. At the usual 200 ns, a loop that yields until a timer of 50 ms expires
/// would make 250,000 calls.
const CALL_TIMES_NS: [u32; 3] = [2000, 4000, 8000];

/// With `pause`, one in this many cases has regular preemptions in place of a few random ones.
const STEADY_LOAD_ONE_IN: u64 = 6;

impl Service {
    /// Returns whether the test is its own client, and has no other machine.
    pub(crate) fn has_only_tester(&self) -> bool {
        self.is_solo && self.groups.len() == 1
    }

    /// Sets the kinds of faults of a Rust test: those that it lists, unless a run has `chosen`
    /// others. If its server gets a key, `default` includes the faults that repeat a request.
    ///
    /// # Errors
    /// If the list is invalid, or as for [`set_faults`](Self::set_faults).
    pub fn choose_faults(&mut self, list: &str, chosen: Option<Faults>) -> Result<(), String> {
        let has_keys = self.workload.has_keys && !self.is_solo;
        let default = if has_keys { SERVICE_DEFAULT.and(REPEATS) } else { SERVICE_DEFAULT };
        let listed = kinds_with_default(list, default)?;

        match chosen {
            // The command line has expanded `default` without knowing the test.
            Some(kinds) if kinds.only(SERVICE_DEFAULT) == SERVICE_DEFAULT => {
                self.set_faults(Some(kinds.and(default)))
            }
            Some(kinds) => self.set_faults(Some(kinds)),
            None if self.is_solo && list.trim().is_empty() => self.set_faults(None),
            None => self.set_faults(Some(listed)).map(|()| self.imply_replacements()),
        }
    }

    /// Sets the kinds of faults that the test lists. A solo test has none by default, because it
    /// was usually written without them in mind.
    ///
    /// # Errors
    /// If a kind needs a machine, and the test has none.
    pub fn set_faults(&mut self, listed: Option<Faults>) -> Result<(), String> {
        self.faults = listed.unwrap_or(if self.is_solo { Faults::NONE } else { SERVICE_DEFAULT });

        let others = self.faults.without(OWN_KINDS);
        if self.has_only_tester() && !others.is_empty() {
            return Err(format!(
                "a test without machines can have only the faults pause and delay, not {}",
                fault_words(others, ", ")
            ));
        }
        if self.faults.has(FaultKind::Replace) && !self.has_leaving_members() {
            return Err("the fault replace needs machines with `Machine::on_leave`".into());
        }

        let names = self.groups.iter().map(|group| group.name.clone());
        let may_stop = |name: &String| !self.faults_on(name).only(STOPPING).is_empty();
        self.ledger.set_restartable(names.filter(may_stop).collect());
        Ok(())
    }
}

/// Adapts a drawn case to a solo test.
pub(super) fn vary(case: &mut ServiceCase, service: &Service) {
    let rng = &mut Rng::new(mix(case.seed.0, KEY));
    case.settings.solo = true;
    case.settings.call_time_ns = Some(pick(rng, &CALL_TIMES_NS));

    // The test has its own timeouts, which a slow network would exceed without any fault.
    let Network { fastest, slowest, .. } = Network::default();
    case.network = Network { fastest, slowest, ..case.network.clone() };

    // The generator draws no faults for a lone machine. Any rate of delays slows its loopback.
    if service.has_only_tester() && service.faults.has(FaultKind::Delay) {
        case.network.delay = pick(rng, &[0, 50, 50, 50]);
    }

    // Cases without preemptions all have the same order of threads, so few of them are enough.
    let preempt_one_in = (rng.below(6) > 0).then(|| pick(rng, &[4, 8, 16, 50, 200]));
    for node in &mut case.nodes {
        node.choices.preempt_one_in = preempt_one_in;
        if node.name.0 == TESTER && service.faults.has(FaultKind::Pause) {
            if rng.below(STEADY_LOAD_ONE_IN) == 0 {
                node.choices.long_preemption_period = Some(pick(rng, &[4, 12, 16]));
            } else {
                node.choices.long_preemption_rarity = Some(pick(rng, &[1, 1, 2, 4]));
            }
        }

        // A site that fires injects an error, which a test without faults does not expect.
        if service.faults.is_empty() {
            node.choices.buggify_seed = None;
        }
    }
}
