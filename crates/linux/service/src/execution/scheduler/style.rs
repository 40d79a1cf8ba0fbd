//! The parameters of one scheduled run.
//!
//! A deep bug needs the same kind of step several times, and few others in between. So each run
//! draws a theme, in which most odds are near 0 or 100 % (swarm testing).

use self::Aim::{AfterReply, Before, InFlight, Syscall};
use self::Target::{Any, Leader, Same};
use super::odds::Percent;
use crate::kinds::{AIMED_KINDS, pick};
use node::Rng;
use world::FaultKind::{Crash, Cut, Pause, PowerLoss, Reboot, Restart};
use world::{FaultKind, Faults};

/// The moment of a round's fault, relative to its update.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Aim {
    /// The victim is cut off first, so that only it sees the update.
    Before,
    /// At one of the victim's system calls.
    Syscall,
    /// At a random time while the update is in flight.
    InFlight,
    /// As soon as the client has its answer.
    AfterReply,
}

/// How a round picks its victim.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    /// The node that does the most for an update.
    Leader,
    /// The previous round's victim.
    Same,
    Any,
}

/// The odds of each step of a round.
pub(super) struct Style {
    pub(super) kinds: Vec<FaultKind>,
    pub(super) aims: &'static [Aim],
    pub(super) targets: &'static [Target],
    /// Other nodes are taken out first, so that the update reaches a bare quorum, or not even that.
    pub(super) lag: Percent,
    /// The update goes to the victim.
    pub(super) direct: Percent,
    /// Another update races with it.
    pub(super) race: Percent,
    /// Further updates overlap it, so that several are in flight or uncommitted.
    pub(super) burst: Option<Percent>,
    /// One of its messages is held for long.
    pub(super) hold: Percent,
    /// Its client sends it again.
    pub(super) repeat: Percent,
    /// Another node crashes in its reaction to the fault, or the victim in its recovery.
    pub(super) second_crash: Percent,
    /// Further faults follow, each amid the reaction to the previous one.
    pub(super) cascade: Option<Percent>,
    /// The other nodes get an update while the victim is out.
    pub(super) failover: Percent,
    /// The victim gets a call while it is out.
    pub(super) visit: Percent,
    /// That call is a read.
    pub(super) stale_reads: Percent,
    /// The victim stays out until the next round's fault.
    pub(super) overlap: Percent,
    /// The victim gets an update once it is back.
    pub(super) follow_up: Percent,
    /// The round ends with reads.
    pub(super) inspect: Percent,
    /// The number of those reads.
    pub(super) reads: usize,
    /// A call goes to the node that answered last.
    pub(super) loyalty: Percent,
    /// The longest wait for a failover, in milliseconds.
    pub(super) patience: u64,
    /// Whether the theme lets each leader fall soon.
    has_short_terms: bool,
}

impl Style {
    /// Draws a theme, and its odds.
    pub(super) fn draw(rng: &mut Rng, allowed: Faults, nodes: usize) -> Self {
        let allowed = allowed.only(AIMED_KINDS);
        let any = Self::any(rng, allowed);
        match rng.below(if nodes > 1 { 6 } else { 3 }) {
            0 => any,
            1 => any.amnesia(rng, allowed),
            2 => any.bare_quorums(rng, allowed),
            3 => any.deposed_leaders(rng, allowed),
            _ => any.short_terms(rng, allowed),
        }
    }

    /// Adds bursts and cascades. They suit a test with many cases, since most of them waste calls.
    pub(super) fn add_bursts_and_cascades(&mut self, rng: &mut Rng) {
        let cascades = if self.has_short_terms { [0, 40, 100] } else { [0, 0, 30] };
        self.burst = Some(pick_odds(rng, &[0, 30, 80]));
        self.cascade = Some(pick_odds(rng, &cascades));
    }

    /// Draws the odds of a failover run's faults. The failover run decides the other steps of its
    /// rounds.
    pub(super) fn of_failover_run(rng: &mut Rng, allowed: Faults) -> Self {
        let allowed = allowed.only(AIMED_KINDS);
        Self {
            kinds: draw_kinds(rng, allowed, &[Cut, Cut, Pause, Pause, Crash, PowerLoss]),
            aims: &[Before, Before, InFlight, Syscall, AfterReply],
            direct: Percent(100),
            loyalty: Percent(100),
            second_crash: pick_odds(rng, &[0, 0, 0, 30]),
            ..Self::any(rng, allowed)
        }
    }

    /// A theme in which every step has independent odds.
    fn any(rng: &mut Rng, allowed: Faults) -> Self {
        let aims: [&[Aim]; 4] = [
            &[Syscall, AfterReply],
            &[Before, AfterReply],
            &[Before, InFlight, Syscall],
            &[Before, InFlight, Syscall, AfterReply],
        ];
        let targets: [&[Target]; 4] = [&[Leader], &[Same], &[Leader, Any], &[Leader, Same, Any]];
        Self {
            kinds: draw_kinds(rng, allowed, &allowed.iter().collect::<Vec<_>>()),
            aims: pick(rng, &aims),
            targets: pick(rng, &targets),
            lag: pick_odds(rng, &[0, 30, 60, 90]),
            direct: pick_odds(rng, &[50, 100]),
            race: pick_odds(rng, &[0, 0, 50]),
            burst: None,
            hold: pick_odds(rng, &[0, 0, 60]),
            repeat: pick_odds(rng, &[0, 30, 80]),
            second_crash: pick_odds(rng, &[0, 0, 50]),
            cascade: None,
            failover: pick_odds(rng, &[0, 50, 100]),
            visit: pick_odds(rng, &[0, 40, 90]),
            stale_reads: Percent(70),
            overlap: pick_odds(rng, &[0, 0, 50, 90]),
            follow_up: pick_odds(rng, &[0, 0, 50, 100]),
            inspect: pick_odds(rng, &[30, 70, 100]),
            reads: pick(rng, &[1, 2, 3]),
            loyalty: pick_odds(rng, &[0, 80]),
            patience: pick(rng, &[1000, 1500, 1500, 4000]),
            has_short_terms: false,
        }
    }

    /// A theme in which a node forgets an update that it has begun, and then makes the next one.
    fn amnesia(self, rng: &mut Rng, allowed: Faults) -> Self {
        Self {
            kinds: draw_kinds(rng, allowed, &[Restart, Crash, PowerLoss, Reboot]),
            aims: &[Syscall],
            lag: pick_odds(rng, &[0, 0, 50]),
            direct: pick_odds(rng, &[70, 100]),
            race: Percent(0),
            hold: Percent(0),
            failover: Percent(0),
            overlap: Percent(0),
            follow_up: pick_odds(rng, &[50, 100, 100]),
            inspect: Percent(100),
            reads: 3,
            ..self
        }
    }

    /// A theme in which updates reach a bare quorum, one of whose nodes then restarts, so that the
    /// next quorum depends on what it has kept.
    fn bare_quorums(self, rng: &mut Rng, allowed: Faults) -> Self {
        let targets: [&[Target]; 3] = [&[Same], &[Same], &[Leader, Any]];
        Self {
            kinds: draw_kinds(rng, allowed, &[Restart, Crash, PowerLoss, PowerLoss, Reboot]),
            aims: &[Syscall, AfterReply],
            targets: pick(rng, &targets),
            lag: Percent(90),
            race: Percent(0),
            hold: Percent(0),
            failover: Percent(0),
            overlap: pick_odds(rng, &[0, 0, 50]),
            follow_up: Percent(0),
            inspect: pick_odds(rng, &[70, 100]),
            reads: pick(rng, &[1, 2]),
            ..self
        }
    }

    /// A theme in which a leader is replaced without noticing, and still has clients.
    fn deposed_leaders(self, rng: &mut Rng, allowed: Faults) -> Self {
        Self {
            kinds: draw_kinds(rng, allowed, &[Cut, Cut, Pause]),
            aims: &[Before, InFlight, Syscall, AfterReply],
            targets: &[Leader],
            lag: pick_odds(rng, &[0, 0, 40]),
            failover: Percent(100),
            visit: pick_odds(rng, &[50, 100]),
            overlap: pick_odds(rng, &[0, 0, 50]),
            ..self
        }
    }

    /// A theme in which each leader falls soon, with updates that only it has, and the previous one
    /// then returns. Reads are rare, because they take the calls that another term needs.
    fn short_terms(self, rng: &mut Rng, allowed: Faults) -> Self {
        let mut kinds = draw_kinds(rng, allowed, &[Cut]);
        kinds.extend(draw_kinds(rng, allowed, &[Cut, Crash, PowerLoss]));
        let aims: [&[Aim]; 3] = [&[Before, AfterReply], &[Before, Before, Syscall], self.aims];
        let targets: [&[Target]; 3] = [&[Leader], &[Leader], &[Leader, Leader, Same]];
        Self {
            kinds,
            aims: pick(rng, &aims),
            targets: pick(rng, &targets),
            lag: pick_odds(rng, &[0, 0, 40]),
            direct: Percent(100),
            has_short_terms: true,
            failover: pick_odds(rng, &[0, 0, 50]),
            visit: pick_odds(rng, &[0, 50, 100]),
            stale_reads: Percent(0),
            overlap: pick_odds(rng, &[50, 90, 100]),
            follow_up: Percent(0),
            inspect: pick_odds(rng, &[30, 70]),
            reads: 1,
            ..self
        }
    }
}

/// Draws a few of the preferred kinds, or of the allowed ones if it allows none of those.
fn draw_kinds(rng: &mut Rng, allowed: Faults, preferred: &[FaultKind]) -> Vec<FaultKind> {
    let mut all: Vec<_> = preferred.iter().copied().filter(|kind| allowed.has(*kind)).collect();
    if all.is_empty() {
        all.extend(allowed.iter());
    }
    let count = if all.is_empty() { 0 } else { pick(rng, &[1, 2, 2, 4]) };
    (0..count).map(|_| pick(rng, &all)).collect()
}

fn pick_odds(rng: &mut Rng, percents: &[u64]) -> Percent {
    Percent(pick(rng, percents))
}
