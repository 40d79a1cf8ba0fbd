//! Tests a scheduler's decisions in the corners that random schedules rarely reach.

use crate::common::{Puppet, ms, n, run, still};
use std::time::Duration;
use world::parts::{Control, START, nanos};
use world::{Kind, World};

/// Lets `decide` act when a client's request is about to arrive, and compares the run with its
/// replay.
#[track_caller]
fn assert_replays(decide: impl FnOnce(&mut World<Puppet>)) {
    let (mut case, never) = (still(1, vec![(0, 0, vec![])]), Duration::from_secs(1000));
    (case.calls[0].at, case.heal_at, case.end_at) = (never, never, never);
    let mut world = World::<Puppet>::new(&case);
    world.schedule(ms(1000));
    world.call(0, n(0), nanos(ms(5)));
    world.heal(nanos(ms(100)), ms(100));
    while world.arrival().is_none() {
        assert!(world.step());
    }
    decide(&mut world);
    world.run();
    world.decisions().apply(&mut case);
    assert_eq!(world.digest(), run(&case).digest());
}

#[test]
fn a_message_is_not_released_before_it_would_have_arrived() {
    assert_replays(|world| {
        let (due, held) = (world.next_at(), world.hold());
        assert!(world.release(held, due - 100) >= due);
    });
}

#[test]
fn the_restart_after_a_short_crash_ties_with_no_other_event() {
    assert_replays(|world| {
        let (due, held) = (world.next_at(), world.hold());
        let crash = world.inject(Kind::Crash { node: n(0), down: ms(50) }, due);
        world.step();
        let taken = world.release(held, due + nanos(START));
        world.lift(crash, due + 1);
        world.step();
        assert_eq!(world.next_at(), taken + 1);
    });
}

#[test]
fn the_request_of_a_call_that_has_ended_is_not_duplicated() {
    assert_replays(|world| {
        assert!(world.arrival().is_some_and(|arrival| arrival.can_duplicate));
        world.disturb(0, |after| Kind::ClientCrash { after }, 0);
        world.step();
        assert!(world.arrival().is_some_and(|arrival| !arrival.can_duplicate));
    });
}
