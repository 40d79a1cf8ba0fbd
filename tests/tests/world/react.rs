//! Tests that the changes made while steering a run are written into its case, and that the case
//! then replays identically without steering.
#![expect(deprecated, reason = "steering is released")]

use crate::common::{Puppet, run};
use crate::determinism::lively;
use node::{NodeId, Rng};
use std::time::Duration;
use world::{Direction, Kind, Order, Stage, World};

/// Occasionally performs a random steering action.
fn act(stage: &mut dyn Stage, rng: &mut Rng, done: &mut Vec<usize>) {
    let nanos = |rng: &mut Rng| Duration::from_nanos(rng.below(40_000_000));
    let at = stage.now() + 1 + rng.below(10_000_000);
    let node = NodeId(rng.below(5) as u16);
    let lasts = Duration::from_secs(100);
    match rng.below(24) {
        0 => {
            let cut = Kind::Cut { nodes: vec![node], direction: Direction::Both, lasts };
            done.push(stage.strike(at, cut));
        }
        1 if done.len() < 3 => done.push(stage.strike(at, Kind::Crash { node, down: lasts })),
        2 => {
            let to = NodeId((node.0 + 1) % 5);
            let slow = Kind::SlowLink { from: node, to, by: nanos(rng), lasts };
            done.push(stage.strike(at, slow));
        }
        3 => {
            let Some(acted) = stage.effects().last() else { return };
            let (effect, nth) = ((acted.kind, acted.variant), 1 + rng.below(3) as u32);
            let late = nanos(rng);
            let late = [Kind::Delay { by: late }, Kind::Duplicate { takes: late }];
            let kind = late[rng.below(2) as usize].clone();
            stage.keep(Order { effect, nth, kind });
        }
        4 => {
            done.extend(stage.kept().iter().map(|kept| kept.fault));
            if !done.is_empty() {
                let fault = done.swap_remove(rng.below(done.len() as u64) as usize);
                stage.end(fault, at);
            }
        }
        5 => stage.call(rng.below(5) as u16, at, node),
        _ => {}
    }
}

#[test]
fn steering_is_written_into_the_case() {
    let mut acted = 0;
    for seed in 0..300 {
        let mut case = lively(seed);
        let (mut rng, mut done) = (Rng::new(seed), Vec::new());
        let mut world = World::<Puppet>::new(&case);
        world.watch();
        while world.step() {
            if !world.is_healed() {
                act(&mut world, &mut rng, &mut done);
            }
        }
        case.take_in(&world.went());
        acted += case.faults.len();
        assert_eq!(run(&case).digest(), world.digest(), "seed {seed}: {:?}", case.faults);
    }
    assert!(acted > 1000, "{acted} faults in all");
}
