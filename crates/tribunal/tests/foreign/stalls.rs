//! Stalls that end before the run does: found in a calm stretch, and excused by a fault.

use super::{MAJORITY, Msg, Primary, calm, primary, signature, signatures};
use std::time::Duration;
use tribunal::foreign::Foreign;
use tribunal::foreign::log::{
    Boot, Command, Entry, LogScenario, Op, Refused, ReplicatedLog, Setup,
};
use tribunal::foreign::progress::calm_stretches;
use tribunal::prelude::*;
use world::{Case, Fault, Kind, Network, Place};

/// The leader ignores all messages for its first 80 ticks.
const LEADER: u8 = 0;
/// Server 1 ignores the leader for its first 10 ticks, gives up on it for one, and then recovers.
const FOLLOWER: u8 = 1;
/// The same without giving up. A crate may be slow to pass on its decisions.
const LAZY: u8 = 2;

/// A correct log, except for one stall after each start.
struct Stalling<const WHO: u8> {
    log: Primary<MAJORITY>,
    ticks: u32,
}

impl<const WHO: u8> ReplicatedLog for Stalling<WHO> {
    type Msg = Foreign<Msg>;
    type Call = (usize, Command);

    fn start(boot: Boot<'_, Self::Call>) -> Self {
        Self { log: Primary::start(boot), ticks: 0 }
    }

    fn tick(&mut self) {
        self.ticks += 1;
        self.log.tick();
    }

    fn receive(&mut self, from: NodeId, message: Self::Msg) {
        let (server, until) = if WHO == LEADER { (0, 80) } else { (1, 10) };
        if self.log.me != NodeId(server) || self.ticks > until {
            self.log.receive(from, message);
        }
    }

    fn propose(&mut self, command: Command) -> Result<(), Refused> {
        self.log.propose(command)
    }

    fn messages(&mut self) -> Vec<(NodeId, Self::Msg)> {
        self.log.messages()
    }

    fn leader(&self) -> Option<NodeId> {
        let gives_up = WHO == FOLLOWER && self.log.me == NodeId(1) && self.ticks == 10;
        self.log.leader().filter(|_| !gives_up)
    }

    fn decided(&self) -> Vec<Entry> {
        self.log.decided()
    }
}

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Returns a case of one write on a fast network, whose faults end at 2 s.
fn with_faults(faults: impl IntoIterator<Item = (u64, Kind)>) -> Case<Op, Setup> {
    let fault = |(id, (at, kind))| Fault { id, place: Place::At(ms(at)), kind };
    let latency = Duration::from_micros(100);
    Case {
        faults: (0..).zip(faults).map(fault).collect(),
        network: Network { fastest: latency, slowest: latency, ..Network::default() },
        sync: Duration::ZERO,
        heal_at: ms(2_000),
        end_at: ms(4_000),
        ..calm(&primary::<MAJORITY>())
    }
}

fn found<const WHO: u8>(case: &Case<Op, Setup>) -> String {
    signature(&LogScenario::<Stalling<WHO>>::new("primary"), case)
}

fn pause(at: u64, lasts: u64) -> (u64, Kind) {
    (at, Kind::Pause { node: NodeId(2), lasts: ms(lasts) })
}

#[test]
fn a_leader_that_stalls_and_recovers_is_found() {
    let stalled = "progress / leader does not get on";
    assert_eq!(found::<LEADER>(&with_faults([])), stalled);
    assert_eq!(found::<LEADER>(&with_faults([pause(10, 100), pause(700, 50)])), stalled);
    let restart = (600, Kind::Restart { node: NodeId(0) });
    assert_eq!(found::<LEADER>(&with_faults([restart])), stalled);
}

#[test]
fn a_stall_counts_only_within_one_calm_stretch() {
    assert_eq!(found::<LEADER>(&with_faults([pause(350, 100)])), "");
    assert_eq!(found::<FOLLOWER>(&with_faults([pause(0, 5)])), "");
    let mut lossy = with_faults([]);
    lossy.network.loss = 1;
    assert_eq!((found::<LEADER>(&lossy), found::<FOLLOWER>(&lossy)), Default::default());
}

#[test]
fn a_follower_that_gives_up_on_a_live_leader_is_found() {
    assert_eq!(found::<FOLLOWER>(&with_faults([])), "progress / follower stalls");
    assert_eq!(found::<LAZY>(&with_faults([])), "");
}

#[test]
#[ignore = "slow"]
fn random_cases_find_the_stall() {
    let mut scenario = LogScenario::<Stalling<LEADER>>::new("stalling");
    scenario.shape.may_lose = 0;
    assert_eq!(signatures(&scenario, 100), ["progress / leader does not get on"]);
}

#[test]
fn calm_stretches_lie_between_the_faults() {
    let stretches = |case: &Case<Op, Setup>| -> Vec<(u128, u128)> {
        let all = calm_stretches(case).into_iter();
        all.map(|calm| (calm.start.as_millis(), calm.end.as_millis())).collect()
    };
    assert_eq!(stretches(&with_faults([])), [(0, 4_000)]);
    let overlapping = with_faults([pause(900, 5_000), pause(100, 300), pause(200, 50)]);
    assert_eq!(stretches(&overlapping), [(0, 100), (401, 900), (2_000, 4_000)]);
    let full = with_faults([(100, Kind::FullDisk { node: NodeId(0) })]);
    assert_eq!(stretches(&full), [(0, 100), (2_000, 4_000)]);
}
