//! Implements the crate `probe` for the service's code.
//!
//! `mark` counts an event, for which a script can wait. `buggify` returns `true` at the calls that
//! the case selects, so that the service takes a rare path. A *claim* is a call of `agree` or
//! `never_decreases`. A *column* is a machine's place in the trace.

use crate::evidence::Fact;
use crate::execution::state::{SharedRun, State};
use crate::scenario::config::Firing;
use crate::scenario::event::EventData;
use world::EventKind;

/// How long a thread waits at a mark for the script to act, in nanoseconds.
const SCRIPT_TIME: u64 = 100_000;

/// Routes the calls of `probe` to the current run.
pub(in crate::execution) fn install() {
    probe::install(probe::Handler {
        mark: |label| {
            if in_run(|state, machine| state.mark(machine, label)) {
                kernel::sleep_until(kernel::now() + SCRIPT_TIME);
            }
        },
        buggify: |site| in_run(|state, machine| state.buggify(machine, site)),
    });
    probe::install_claims(|claim| in_run(|state, machine| state.check_claim(machine, claim)));
}

/// Runs `action` with the calling thread's machine. Returns `T::default()` outside a run.
fn in_run<T: Default>(action: impl FnOnce(&mut State, kernel::Id) -> T) -> T {
    match (kernel::here(), SharedRun::current()) {
        (Some(machine), Some(shared)) => {
            kernel::uninterrupted(|| action(&mut shared.state(), machine))
        }
        _ => T::default(),
    }
}

impl State {
    /// Counts and traces a mark. Returns whether the script has been waiting for it.
    fn mark(&mut self, machine: kernel::Id, label: &str) -> bool {
        self.findings.count_mark(label.to_owned());
        // A body without a script is neither a node nor a client, so its marks are not traced.
        let Some(node) = self.topology.column(machine) else { return false };
        self.note(EventKind::Mark, node, self.clients.cause(), &label, || label.to_owned());
        self.waiters.reach_mark(node, label)
    }

    fn check_claim(&mut self, machine: kernel::Id, claim: &probe::Claim<'_>) {
        // A body without a script has no column, so use the number after the last client's.
        let node = self.topology.column(machine).unwrap_or(self.topology.body());
        let source = format!("{}:{}", claim.location.file(), claim.location.line());
        if let Some(violation) =
            self.findings.claim(&self.topology, node, claim.name, claim.shape, source)
        {
            self.found(violation);
        }
    }

    /// Counts a call of a site, and returns whether the case makes it fire.
    fn buggify(&mut self, machine: kernel::Id, site: &str) -> bool {
        if self.faults.are_over() {
            return false;
        }
        let Some(node) = self.topology.column(machine) else { return false };
        let Some(case) = self.input.case() else { return false };
        let Some(choices) = case.nodes.get(node.index()).map(|config| &config.choices) else {
            return false;
        };

        let calls = self.topology[node].sites.entry(site.to_owned()).or_default();
        *calls += 1;
        let nth = *calls;
        if !choices.fires(case.seed.0, site, nth) {
            return false;
        }

        // A failure's printed trace shows every `Fault` event. To keep it short, use `Fault` only
        // if the case explicitly lists the calls that fire.
        let what = if choices.buggify_seed.is_some() { EventKind::Mark } else { EventKind::Fault };
        self.findings.add(Fact::Buggify(site.to_owned()));
        self.note(what, node, self.clients.cause(), &(site, nth), || {
            format!("buggify {site} #{nth}")
        });
        let firing = Firing { site: site.to_owned(), nth: Some(nth) };
        self.trace.tag(EventData::Buggify(Box::new(firing)));
        true
    }
}
