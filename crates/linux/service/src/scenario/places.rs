//! Places faults at system calls.
//!
//! A fault at a random time rarely falls between two system calls, such as an unlink and a rename.
//! So a fault can name a system call instead: a node's nth write, sync, creation, rename, unlink or
//! send. The count starts when a client's call begins, or when another fault restarts the node.

use super::ServiceCase;
use super::event::EventData;
use explorer::simulator::RunResult;
use node::{Rng, mix};
use std::time::Duration;
use world::parts::Syscall;
use world::{Edge, EffectPattern, EventKind, Fault, Kind, Origin, Place, TraceEvent};

/// The salt that makes this module's random choices independent of other uses of the case's seed.
const KEY: u64 = u64::from_be_bytes(*b"syscalls");

/// Moves two thirds of a generated case's faults from points in time to system calls. Some crashes
/// are also followed by a second crash during recovery. `is_program` is set for programs.
pub(super) fn draw(case: &mut ServiceCase, is_program: bool) {
    let rng = &mut Rng::new(mix(case.seed.0, KEY));
    let mut free_id = case.unused_fault_id();
    let mut second_crashes = Vec::new();
    for fault in &mut case.faults {
        let Place::At(at) = fault.place else { continue };
        let calls = || case.calls.iter().filter(|call| call.at < case.heal_at);
        let next = calls().find(|call| call.at >= at).or(calls().next_back());
        // A database may need another checkpoint before it relies on the data of a failed sync.
        let mut is_deep = false;
        if let Kind::FailedSync { down, .. } = &mut fault.kind
            && is_program
            && rng.below(4) > 0
        {
            is_deep = true;
            *down = (case.heal_at.saturating_sub(at) * 3 / 4).max(*down);
        }
        // Without an origin, the count starts at the first boot.
        let origin = next.filter(|_| rng.below(8) > 0).map(|call| Origin::Call(call.id));
        if (is_deep || rng.below(3) > 0)
            && let Some(mut place) = draw_place(&fault.kind, origin, is_program, rng)
        {
            // The first syncs are those of its log, whose failures are rarely mishandled.
            if let Place::Effect { nth, .. } = &mut place
                && is_deep
            {
                *nth = 1 + rng.below(24) as u32;
            }
            fault.place = place;
        }
        let kind = match fault.kind.clone() {
            Kind::Crash { node, .. } => Kind::Crash { node, down: Duration::ZERO },
            Kind::PowerLoss { nodes, .. } => Kind::PowerLoss { nodes, down: Duration::ZERO },
            restart @ Kind::Restart { .. } => restart,
            _ => continue,
        };
        if rng.below(6) == 0
            && let Some(place) = draw_place(&kind, Some(Origin::Fault(fault.id)), is_program, rng)
        {
            second_crashes.push(Fault { id: free_id, place, kind });
            free_id += 1;
        }
    }
    case.faults.extend(second_crashes);
}

/// Picks a random system call at which to inject a fault. Returns `None` if this kind of fault
/// gains nothing from such precise timing.
fn draw_place(
    kind: &Kind,
    origin: Option<Origin>,
    is_program: bool,
    rng: &mut Rng,
) -> Option<Place> {
    use Edge::{After, Before, During};
    let (effect, edges): (_, &[_]) = match kind {
        Kind::FailedSync { .. } => (Syscall::Sync.pattern(), &[Before]),
        Kind::FullDisk { .. } => (Syscall::Write.pattern(), &[Before, During, During]),
        // The most data is at risk just before a sync ends.
        Kind::PowerLoss { .. } | Kind::Reboot { .. } if rng.below(3) > 0 => {
            (Syscall::Sync.pattern(), &[During])
        }
        Kind::Crash { .. }
        | Kind::Restart { .. }
        | Kind::CrashLoop { .. }
        | Kind::PowerLoss { .. }
        | Kind::Reboot { .. }
        | Kind::Pause { .. } => (EffectPattern::default(), &[Before, During, After]),
        _ => return None,
    };
    let node = **kind.clone().nodes_mut().first()?;
    // One operation of a database can sync a dozen files.
    let reaches: &[u64] = match effect.kind {
        Some(_) if is_program => &[1, 2, 8, 16, 32],
        Some(_) => &[1, 2, 8],
        None => &[2, 4, 8, 8, 32],
    };
    let reach = reaches[rng.below(reaches.len() as u64) as usize];
    let (edge, nth) = (edges[rng.below(edges.len() as u64) as usize], 1 + rng.below(reach) as u32);
    Some(Place::Effect { edge, node, effect, origin, nth })
}

/// Returns places for a fault at the node's system calls just before and just after
/// `events[index]`. A trace omits failed system calls, so a place's count can be wrong. That is
/// harmless, because the shrinker tests each place.
pub(crate) fn near(run: &RunResult, index: usize) -> Vec<Place> {
    let (events, node) = (&run.record.events, run.record.events[index].node);
    let own = |(event, data): (&TraceEvent, Option<&EventData>)| match data {
        Some(EventData::Syscall(call)) if event.node == node => Some(*call),
        _ => None,
    };
    let calls: Vec<_> = EventData::of(run).map(own).collect();
    let call = |at: usize| calls[at];
    let place = |at: usize, edge| {
        let invoked = events[..at].iter().rposition(|event| event.what == EventKind::Invoke);
        let nth = (invoked.unwrap_or(0)..=at).filter(|other| call(*other) == call(at)).count();
        let origin = invoked.and_then(|invoked| events[invoked].origin);
        Some(Place::Effect { edge, node, effect: call(at)?.pattern(), origin, nth: nth as u32 })
    };
    let before = (0..index).rfind(|at| call(*at).is_some());
    let after = (index..events.len()).find(|at| call(*at).is_some());
    let places = [(before, Edge::After), (before, Edge::During), (after, Edge::Before)];
    places.into_iter().filter_map(|(at, edge)| place(at?, edge)).collect()
}
