//! Tests the membership kit. Members send a heartbeat per tick, and are down after five silent
//! ticks.

use crate::signatures;
use explorer::{case_of_seed, judge_recorded};
use std::collections::BTreeMap;
use std::time::Duration;
use tribunal::foreign::membership::{Boot, Membership, MembershipScenario, Out};
use tribunal::foreign::progress::settled_at;
use tribunal::prelude::*;
use world::{EventKind, Seed};

struct Beats<const BUG: u8> {
    /// For how many ticks each other member has been silent.
    silent: BTreeMap<NodeId, u32>,
    beat: u64,
}

const NONE: u8 = 0;
const NEVER_FORGIVES: u8 = 1;
const NEVER_SUSPECTS: u8 = 2;

impl<const BUG: u8> Membership for Beats<BUG> {
    type Msg = u64;
    type Timer = NodeId;
    const TICK: Duration = Duration::from_millis(100);
    const PATIENCE: Duration = Duration::from_millis(700);

    fn start(boot: Boot) -> Self {
        Self { silent: boot.others.iter().map(|other| (*other, 0)).collect(), beat: boot.seed / 2 }
    }

    fn tick(&mut self, out: &mut Out<'_, Self>) {
        for (other, ticks) in &mut self.silent {
            *ticks += u32::from(BUG != NEVER_SUSPECTS);
            out.after(Duration::from_millis(1), *other);
        }
    }

    fn timer(&mut self, other: NodeId, out: &mut Out<'_, Self>) {
        self.beat += 1;
        out.send(other, self.beat);
    }

    fn receive(&mut self, from: NodeId, _: u64, _: &mut Out<'_, Self>) {
        if BUG != NEVER_FORGIVES || self.alive().contains(&from) {
            self.silent.insert(from, 0);
        }
    }

    fn alive(&self) -> Vec<NodeId> {
        self.silent.iter().filter(|(_, ticks)| **ticks < 5).map(|(other, _)| *other).collect()
    }
}

fn beats<const BUG: u8>() -> MembershipScenario<Beats<BUG>> {
    MembershipScenario::new("beats")
}

#[test]
#[ignore = "slow"]
fn lists_of_members_become_right_or_are_found_out() {
    explore(&beats::<NONE>(), Budget::seeds(500)).assert_holds();
    assert_eq!(signatures(&beats::<NEVER_FORGIVES>(), 100), ["membership / members stay apart"]);
    assert_eq!(signatures(&beats::<NEVER_SUSPECTS>(), 100), ["membership / lost member stays"]);
}

#[test]
#[ignore = "slow"]
fn no_message_from_before_heal_arrives_once_a_run_has_settled() {
    let (scenario, mut late) = (beats::<NONE>(), 0);
    for seed in (0..200).map(Seed) {
        let case = case_of_seed(&scenario, seed, &CaseOptions::default());
        let mut sent = BTreeMap::new();
        for event in judge_recorded(&scenario, &case).1.events {
            let at = Duration::from_nanos(event.at);
            let old = sent.get(&event.text).is_some_and(|sent| *sent < case.heal_at);
            if event.what == EventKind::Send {
                sent.insert(event.text, at);
            } else if event.what == EventKind::Receive && old {
                assert!(at <= settled_at(&case), "{seed}: {event:?}");
                late += u32::from(at > case.heal_at + Duration::from_millis(100));
            }
        }
    }
    assert!(late > 10, "only {late} messages came long after heal");
}
