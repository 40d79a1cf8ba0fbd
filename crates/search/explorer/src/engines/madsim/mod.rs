//! The engines `madsim` and `madsim-tcp`, which run a case on madsim's executor, through the
//! `node_runtime` crate (the runtime that real nodes use). They are compiled only with `--cfg
//! madsim`.
//!
//! The worker process of the `engine-madsim` crate runs this code. Like `real`, it lives in this
//! crate because it is generic over the node type, which only this crate can recover from an erased
//! scenario.
//!
//! - `sim`: the state of a run, built on `world`'s `Environment`, with `port` and `files`
//! - `wire`, `frames`, `disk`: the shell's transport, clock and disk, simulated
//! - `tcp`: madsim's own TCP, the transport of `madsim-tcp`
//! - `process`, `observer`, `clients`: the shell's servers and clients, as madsim tasks
//! - `adversary`, `view`: the interfaces for faults and for checks
//! - `driver`: the event loop and the verdict
//!
//! `--cfg madsim` applies to a whole program, so for a user's scenarios the worker is the user's
//! own program, built again with that flag. A worker that hangs or is killed makes the case
//! unknown, and one that crashes by itself fails it.

mod adversary;
mod clients;
mod disk;
mod driver;
mod files;
mod frames;
mod observer;
mod port;
mod process;
mod sim;
mod tcp;
mod view;
mod wire;

pub(crate) use driver::run;
pub use driver::{carry, serve};
pub use wire::Wire;

use crate::any::AnyScenario;
use crate::case::text::parse_case;
use crate::run::outcome::{Outcome, Record};

/// Runs and checks a case, given as TOML. With `streams`, frames go over madsim's TCP.
pub fn judge(
    scenario: &dyn AnyScenario,
    case: &str,
    streams: bool,
    recording: bool,
) -> (Outcome, Record) {
    let case = parse_case(scenario.erased(), case).map_err(|error| error.with_line(case));
    match case.and_then(|case| case.check().and(case.check_for_protocol()).map(|()| case)) {
        Ok(case) => scenario.erased().run_on_madsim(&case, streams, recording),
        Err(reason) => (Outcome::unknown(reason), Record::default()),
    }
}

/// Planted bugs for testing the engine's own checks. They are public because those tests need the
/// catalog's protocols, and so live outside this crate.
pub mod planted {
    pub use super::files::DiskBug;

    use super::port::FrameKind;
    use super::sim::Sim;
    use crate::run::outcome::Outcome;
    use crate::run::scenario::{CaseFor, Scenario};
    use madsim::runtime::Runtime;
    use node::{Node, NodeId};
    use world::CaseOf;
    use world::parts::OriginId;

    /// Runs a case on disks that have this bug.
    pub fn run<S: Scenario>(
        scenario: &S,
        case: &CaseFor<S>,
        recording: bool,
        bug: Option<DiskBug>,
    ) -> Outcome {
        let plant =
            |sim: &mut Sim<_>| sim.machines.iter_mut().for_each(|machine| machine.files.bug = bug);
        super::driver::run_after(scenario, case, false, recording, plant).0
    }

    /// Makes a node reject a frame, and returns whether the engine reports that.
    pub fn is_rejection_reported<N: Node>(case: &CaseOf<N>, corrupt: bool) -> bool {
        let runtime = Runtime::new();
        let sim = Sim::<N>::new(case, false, runtime.handle().clone());
        let mut sim = sim.borrow_mut();
        let (mut header, _) = sim.env.draw_fate(NodeId(1), NodeId(0), OriginId(0));
        header.corrupt = corrupt;
        sim.ports[0].last = Some((header, FrameKind::Peer));
        sim.reject_frame(NodeId(0), NodeId(1));
        sim.violation.is_some()
    }
}
