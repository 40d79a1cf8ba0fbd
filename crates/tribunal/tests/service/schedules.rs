//! The case chooses the order of threads, and shrinking keeps only the preemptions that matter.

use super::green::{once, reports};
use super::{asks, failure, named};
use std::sync::Mutex;
use std::thread;
use std::time::Instant;
use tribunal::__private::Attribute;
use tribunal::Trial;
use tribunal::prelude::Verdict;

/// Reads the clock. That is a call into the simulated kernel, which can preempt the thread there.
fn allow_preemption() {
    let _ = Instant::now();
}

/// Two threads add to a counter. With `bug`, each releases the lock between its read and its write.
fn add_twice(bug: bool) {
    let count = Mutex::new(0);
    let add = || {
        for _ in 0..20 {
            let mut guard = count.lock().expect("no panic");
            let read = *guard;
            if bug {
                drop(guard);
                allow_preemption();
                guard = count.lock().expect("no panic");
            } else {
                allow_preemption();
            }
            *guard = read + 1;
        }
    };
    thread::scope(|scope| {
        let _threads = [scope.spawn(add), scope.spawn(add)];
    });
    assert_eq!(count.into_inner().ok(), Some(40), "an update is lost");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_race_is_found_and_shrunk_to_its_preemptions() {
    let test = named("service::schedules::a_race_is_found_and_shrunk_to_its_preemptions");
    let test = Attribute { faults: "pause", shrink: true, ..test };
    let text = failure(&test, |trial| once(trial, async || add_twice(true)));
    assert!(text.contains("an update is lost") && text.contains("1 op, 0 faults"), "{text}");
    assert!((1..=2).contains(&text.matches("FAULT preempt thread").count()), "{text}");
}

reports!(correct_locking_holds, {faults: "pause,crash"}, {},
    |trial| once(trial, async || add_twice(false)),
    ["HOLDS"]);

reports!(
    #[ignore = "slow"]
    clients_are_preempted_too, {faults: "pause", shrink: true, calls: Some(1)}, {},
    async |trial: Trial| {
        trial.node("server").serve(super::count);
        trial.clients(1, asks, async |_, _| {
            add_twice(true);
            Ok(())
        }).await;
        Verdict::Holds
    },
    ["an update is lost", "FAULT preempt thread"]);

reports!(threads_start_in_any_order, {faults: "pause"}, {},
    |trial| once(trial, async || {
        let order = Mutex::new(Vec::new());
        thread::scope(|scope| {
            scope.spawn(|| order.lock().expect("no panic").push(1));
            scope.spawn(|| order.lock().expect("no panic").push(2));
        });
        assert_eq!(order.into_inner().ok(), Some(vec![1, 2]), "another order");
    }),
    ["VIOLATED", "another order"]);

/// Returns whether two tasks on tokio's default runtime run in the order of their spawning.
fn tasks_run_in_order() -> bool {
    tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        let (sender, receiver) = std::sync::mpsc::channel();
        for (number, sender) in [(1, sender.clone()), (2, sender)] {
            tokio::spawn(async move { sender.send(number) });
        }
        receiver.iter().eq([1, 2])
    })
}

#[tribunal::test(faults = "pause", calls = 2, marks = ["another order"])]
#[ignore = "slow"]
async fn tasks_start_in_any_order(trial: Trial) -> Verdict {
    once(trial, async || {
        if !thread::spawn(tasks_run_in_order).join().expect("no panic") {
            tribunal::mark("another order");
        }
    })
    .await
}
