//! A trial does not pass by mistake: it sees every panic, its faults hit calls, and its time scales
//! vary. The limits of the harness are not violations.

use super::{asks, count, counted, forget, no_number_twice};
use std::future::{Future, pending};
use std::panic::{catch_unwind, set_hook, take_hook};
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tribunal::__private::{Attribute, run_trial};
use tribunal::Trial;
use tribunal::prelude::Verdict;

/// Defines a test that runs a trial, and checks that its report contains each text. The arguments
/// are the test's name, two groups of `Attribute`'s fields, the trial's body and the texts.
macro_rules! reports {
    ($(#[$attribute:meta])* $name:ident, {$($field:ident: $value:expr),*},
     {$($option:ident: $set:expr),*}, $body:expr,
     [$($expected:expr),+ $(,)?]) => {
        #[test]
        #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
        $(#[cfg_attr(target_os = "linux", $attribute)])*
        fn $name() {
            let test = $crate::named(concat!(module_path!(), "::", stringify!($name)));
            // In a shared folder, each trial would warn about the cases of tests from macros.
            let repros = concat!(env!("CARGO_TARGET_TMPDIR"), "/repros-", stringify!($name));
            let test = $crate::Attribute { repros, $($field: $value,)* $($option: $set,)* ..test };
            let text = $crate::green::report(&test, $body);
            $(assert!(text.contains($expected), "expected {:?} in:\n{text}", $expected);)+
        }
    };
}
pub(crate) use reports;

/// Returns a trial's report, whatever its verdict.
pub(crate) fn report<F, Fut>(test: &Attribute, body: F) -> String
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output = Verdict>,
{
    forget(test);
    run_trial(test, body).unwrap_or_else(|text| text)
}

/// Runs `program` on one machine, which then idles. One client runs operations that succeed without
/// contacting the machine.
pub(crate) async fn once<F>(
    trial: Trial,
    program: impl Fn() -> F + Copy + Send + Sync + 'static,
) -> Verdict
where
    F: Future<Output = ()> + 'static,
{
    trial.node("server").serve(move |_| async move {
        program().await;
        pending::<()>().await;
    });
    trial.clients(1, asks, async |_, _| Ok(0u8)).await;
    trial.heal().await;
    sleep(Duration::from_secs(5)).await;
    Verdict::Holds
}

async fn panic_in_a_task() {
    let _panicked = tokio::spawn(async { panic!("a bug") }).await;
}

reports!(a_replaced_hook_hides_no_panic, {seeds: 1}, {},
    |trial| once(trial, async || {
        set_hook(Box::new(|_| {}));
        let _caught = catch_unwind(|| panic!("a bug"));
    }),
    ["VIOLATED   panic", "a bug", "`allow_caught_panics = true`"]);

reports!(a_dropped_hook_hides_no_panic, {seeds: 1}, {},
    |trial| once(trial, async || {
        drop(take_hook());
        let _caught = catch_unwind(|| panic!("a bug"));
    }),
    ["VIOLATED   panic", "a bug"]);

reports!(a_chained_hook_hides_no_panic, {seeds: 1}, {},
    |trial| once(trial, async || {
        let before = take_hook();
        set_hook(Box::new(move |info| {
            if info.location().is_none() {
                before(info);
            }
        }));
        panic_in_a_task().await;
    }),
    ["VIOLATED   panic", "a bug"]);

#[tribunal::test(seeds = 10, faults = "crash", allow_caught_panics = true)]
async fn caught_panics_can_be_allowed_and_reach_the_hook(trial: Trial) -> Verdict {
    once(trial, async || {
        let (hooked, calls) = std::sync::mpsc::channel();
        set_hook(Box::new(move |_| _ = hooked.send(())));
        panic_in_a_task().await;
        assert_eq!(calls.try_iter().count(), 1);
    })
    .await
}

reports!(
    #[ignore = "slow"]
    an_uncaught_panic_is_never_allowed, {seeds: 1}, {allow_caught_panics: true},
    |trial| once(trial, async || panic!("a bug")),
    ["VIOLATED   panic: server panics at green.rs:", "a bug\n"]);

/// A node that panics after an injected disk error must be restarted, even though each incarnation
/// sets a panic hook that would exit the process.
#[tribunal::test(seeds = 20, faults = "failed_sync,full_disk")]
#[ignore = "slow"]
async fn a_panic_after_a_disk_error_ends_the_process(trial: Trial) {
    let machine = trial.node("server");
    let file = machine.folder().join("log");
    machine.serve(move |address| {
        set_hook(Box::new(|_| std::process::exit(1)));
        let file = file.clone();
        tokio::spawn(async move {
            loop {
                std::fs::write(&file, "x").expect("the disk has room");
                std::fs::File::open(&file)
                    .and_then(|file| file.sync_all())
                    .expect("the disk works");
                sleep(Duration::from_millis(100)).await;
            }
        });
        count(address)
    });
    trial.clients(1, asks, counted).await;
    trial.heal().await;
    sleep(Duration::from_millis(500)).await;
    tokio::net::TcpStream::connect(machine.address()).await.expect("it runs again");
}

reports!(crashes_that_hit_nothing_prove_nothing, {faults: "crash"}, {},
    async |trial: Trial| {
        let _never_started = trial.node("server");
        trial.clients(1, asks, async |_, _| Ok(0u8)).await;
        Verdict::Holds
    },
    ["UNKNOWN", "crash hit no call", "call `serve` before `clients`"]);

reports!(faults_wait_for_the_clients, {faults: "crash"}, {},
    async |trial: Trial| {
        sleep(Duration::from_secs(100)).await;
        no_number_twice(trial).await
    },
    ["VIOLATED   given twice"]);

/// Renews a lease every 50 ms, and panics if a pause outlasts its `SECONDS`.
async fn leased<const SECONDS: u64>() {
    for _ in 0..60 {
        let renewed = Instant::now();
        sleep(Duration::from_millis(50)).await;
        assert!(renewed.elapsed().as_secs() < SECONDS, "the lease has ended");
    }
}

#[tribunal::test(faults = "pause", expected = "violated", shrink = false)]
#[ignore = "slow"]
async fn a_pause_outlasts_a_lease(trial: Trial) -> Verdict {
    once(trial, leased::<3>).await
}

#[tribunal::test(seeds = 60, faults = "pause", fault_period = "2s")]
#[ignore = "slow"]
async fn the_fault_period_bounds_a_pause(trial: Trial) -> Verdict {
    once(trial, leased::<3>).await
}

#[tribunal::test(seeds = 5, faults = "delay", call_timeout = "1m")]
async fn the_call_timeout_can_be_set(trial: Trial) {
    trial.node("server").serve(count);
    let slow = async |_, _| {
        sleep(Duration::from_secs(59)).await;
        Ok(())
    };
    let history = trial.clients(1, asks, slow).await;
    let ok = |outcome: &tribunal::prelude::Outcome<_>| {
        matches!(outcome, tribunal::prelude::Outcome::Ok(_))
    };
    assert!(history.operations().iter().all(|operation| ok(&operation.outcome)));
}

async fn waits(trial: Trial, minutes: u64) -> Verdict {
    let verdict = once(trial, async || ()).await;
    sleep(Duration::from_secs(60 * minutes)).await;
    verdict
}

reports!(a_body_may_wait_for_minutes, {seeds: 3}, {}, |trial| waits(trial, 10), ["HOLDS"]);

reports!(a_body_that_outwaits_the_default_limit_is_unknown, {seeds: 1}, {},
    |trial| waits(trial, 60),
    ["UNKNOWN", "set a longer `finish_timeout`"]);

reports!(a_limit_that_the_test_sets_is_enforced,
    {seeds: 1}, {finish_timeout: Some(Duration::from_secs(30)), multi_thread: Some(false)},
    |trial| waits(trial, 1),
    ["VIOLATED   no end", ", thread 0, waits in epoll_pwait"]);

reports!(
    #[ignore = "slow"]
    a_body_that_polls_forever_is_stuck, {seeds: 1}, {},
    async |trial: Trial| {
        _ = once(trial, async || ()).await;
        loop {
            sleep(Duration::from_secs(1)).await;
        }
    },
    ["VIOLATED   no end"]);

reports!(a_panic_of_the_harness_is_unknown, {seeds: 1}, {},
    async |trial: Trial| {
        _ = once(trial.clone(), async || ()).await;
        // Adding a machine after the clients have run is a misuse, at which the harness panics.
        let _too_late = trial.node("second");
        Verdict::Holds
    },
    ["UNKNOWN", "create every machine before starting the clients"]);

reports!(block_in_place_names_the_runtime_that_it_needs, {seeds: 1}, {multi_thread: Some(false)},
    |trial| once(trial, async || tokio::task::block_in_place(|| ())),
    ["`flavor = \"multi_thread\"`"]);

#[tribunal::test(seeds = 20, faults = "crash,pause", flavor = "multi_thread", marks = ["done"])]
async fn nodes_can_run_on_the_multi_thread_runtime(trial: Trial) -> Verdict {
    once(trial, async || {
        let block = || std::thread::sleep(Duration::from_millis(5));
        tokio::spawn(async move { tokio::task::block_in_place(block) }).await.expect("no panic");
        tribunal::mark("done");
    })
    .await
}
