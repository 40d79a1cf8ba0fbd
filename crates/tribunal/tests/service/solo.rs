//! Tests that are their own client: functions without arguments, and bodies without clients.

use super::{count, forget, named};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tribunal::__private::{Attribute, run_function, run_trial, should_panic};
use tribunal::Trial;
use tribunal::service::Judgement;

const SECOND: Duration = Duration::from_secs(1);

/// Runs a function that must fail, and returns the report.
pub(super) fn failure<T: Judgement + 'static>(
    name: &'static str,
    faults: &'static str,
    function: fn() -> T,
) -> String {
    let test = Attribute { faults, seeds: 200, shrink: true, ..crate::plain(name) };

    forget(&test);
    run_function(&test, function).expect_err("the test fails")
}

#[track_caller]
pub(super) fn assert_has(report: &str, parts: &[&str]) {
    for part in parts {
        assert!(report.contains(part), "no {part:?} in:\n{report}");
    }
}

async fn ask(server: SocketAddr) -> io::Result<u32> {
    let request = async {
        let mut stream = TcpStream::connect(server).await?;
        stream.write_u8(1).await?;
        stream.read_u32().await
    };
    timeout(SECOND, request).await?
}

#[tribunal::test(seeds = 4)]
async fn time_is_virtual_and_has_no_limit() {
    let start = Instant::now();
    assert!(start.elapsed().as_micros() > 0);

    sleep(10_000_000 * SECOND).await;
    assert_eq!(start.elapsed().as_secs(), 10_000_000);
}

#[tribunal::test]
fn each_case_has_its_own_files_and_ports() -> io::Result<()> {
    std::fs::File::create_new("only-in-simulation")?;
    std::net::TcpListener::bind("127.0.0.1:80").map(drop)
}

#[tribunal::test(seeds = 8, flavor = "multi_thread", worker_threads = 3)]
async fn the_runtime_has_its_flavor() {
    assert_eq!(tokio::runtime::Handle::current().metrics().num_workers(), 3);
}

#[tribunal::test(seeds = 8)]
fn a_function_can_start_a_runtime_and_survive_a_panic() -> io::Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    assert!(runtime.block_on(runtime.spawn(async { panic!("expected") })).is_err());
    Ok(())
}

#[tribunal::test(seeds = 4)]
#[should_panic(expected = "on purpose")]
async fn an_expected_panic_passes() {
    panic!("this fails on purpose");
}

#[tribunal::test(seeds = 1)]
fn the_thread_has_its_name() {
    assert_eq!(thread::current().name(), Some("solo::the_thread_has_its_name"));
}

fn lose_an_update() {
    let counter = AtomicU32::new(0);
    let increment = || {
        let seen = counter.load(SeqCst);
        // Reading the clock is a call at which the thread can be preempted.
        let _preemptible = Instant::now();
        counter.store(seen + 1, SeqCst);
    };
    thread::scope(|scope| {
        scope.spawn(increment);
        scope.spawn(increment);
    });
    assert_eq!(counter.into_inner(), 2);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_race_is_shrunk_and_saved() {
    let name = "service::solo::a_race_is_shrunk_and_saved";
    let report = failure(name, "", lose_an_update);
    assert_has(&report, &["VIOLATED", "TRIBUNAL_SEED=", "FAULT preempt thread", "  saved "]);
}

/// A test with `should_panic` must panic under every seed.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_panic_under_only_some_seeds_is_not_enough() {
    let name = "service::solo::a_panic_under_only_some_seeds_is_not_enough";
    let report = failure(name, "", || should_panic("", lose_an_update));
    assert_has(&report, &["test / no panic"]);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn an_error_is_a_violation() {
    let report = failure("service::solo::an_error_is_a_violation", "", || Err::<(), _>("no stock"));
    assert_has(&report, &["test / error", "no stock"]);
}

/// Takes two locks in order. It is not inlined, so that its name is in each thread's stack trace.
#[inline(never)]
fn lock_both(first: &Mutex<()>, second: &Mutex<()>) {
    let _first = first.lock();
    thread::yield_now();
    let _second = second.lock();
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_deadlock_shows_each_stack() {
    let report = failure("service::solo::a_deadlock_shows_each_stack", "", || {
        let locks = [Mutex::new(()), Mutex::new(())];
        thread::scope(|scope| {
            scope.spawn(|| lock_both(&locks[0], &locks[1]));
            lock_both(&locks[1], &locks[0]);
        });
    });
    assert_has(&report, &["progress / deadlock", "thread 0, waits", "thread 1, waits"]);
    assert!(report.matches("lock_both").count() >= 2, "{report}");
}

/// Assumes that a new thread runs within 20 ms. Only the fault `pause` delays it for that long.
fn sleep_instead_of_joining() {
    static IS_DONE: AtomicBool = AtomicBool::new(false);
    thread::spawn(|| IS_DONE.store(true, SeqCst));
    thread::sleep(Duration::from_millis(20));
    assert!(IS_DONE.load(SeqCst));
}

#[tribunal::test(seeds = 60)]
fn preemptions_are_short_by_default() {
    sleep_instead_of_joining();
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn pause_outlasts_a_sleep() {
    let report =
        failure("service::solo::pause_outlasts_a_sleep", "pause", sleep_instead_of_joining);
    assert_has(&report, &["preempt thread 1 for", " ms "]);
}

/// A test that retries a timed section must still fail, so `pause` has to delay every attempt.
#[tribunal::test(faults = "pause", expected = "panic / panic", shrink = false)]
fn pause_outlasts_five_attempts() {
    let is_quick = |_attempt| {
        let start = Instant::now();
        (0..50).for_each(|_| thread::yield_now());
        start.elapsed() < Duration::from_millis(20)
    };
    assert!((0..5).any(is_quick));
}

#[tribunal::test(seeds = 40, faults = "pause,delay")]
fn pause_spares_a_test_that_waits() {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || sender.send(1));
    assert_eq!(receiver.recv_timeout(SECOND), Ok(1));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_function_cannot_crash() {
    let report = failure("service::solo::a_function_cannot_crash", "crash", || ());
    assert_has(&report, &["only the faults pause and delay"]);
}

#[tribunal::test(seeds = 20)]
async fn a_partition_reaches_the_body(trial: Trial) -> io::Result<()> {
    let server = trial.node("server");
    server.serve(count);
    assert_eq!(ask(server.address()).await?, 1);

    trial.partition(&trial.client(), &server);
    assert!(ask(server.address()).await.is_err());

    trial.repair(&trial.client(), &server);
    assert_eq!(ask(server.address()).await?, 2);
    Ok(())
}

#[tribunal::test(seeds = 20, flavor = "multi_thread")]
async fn a_lone_server_is_isolated_from_the_body(trial: Trial) -> io::Result<()> {
    let server = trial.node("server");
    server.serve(count);
    server.isolate();
    assert!(ask(server.address()).await.is_err());

    trial.heal().await;
    server.restart();
    assert_eq!(ask(server.address()).await?, 1);
    Ok(())
}

#[tribunal::test(seeds = 4)]
async fn the_body_reaches_a_node_that_has_lost_its_peers(trial: Trial) -> io::Result<()> {
    let servers = trial.nodes("server", 2..=2);
    servers.iter().for_each(|server| server.serve(count));
    servers[0].isolate();
    assert_eq!(ask(servers[0].address()).await?, 1);
    Ok(())
}

/// Asks twice, with retries, and returns both answers.
async fn ask_twice(trial: Trial) -> Vec<u32> {
    let server = trial.node("server");
    server.serve(count);

    let mut answers = Vec::new();
    while answers.len() < 2 {
        sleep(SECOND / 10).await;
        answers.extend(ask(server.address()).await);
    }
    answers
}

#[tribunal::test(seeds = 40, faults = "crash", expected = "panic / panic", shrink = false)]
async fn a_listed_crash_resets_the_counter(trial: Trial) {
    let answers = ask_twice(trial).await;
    assert!(answers[0] < answers[1]);
}

#[tribunal::test(seeds = 40, faults = "cut,pause")]
async fn other_listed_faults_do_not(trial: Trial) {
    let answers = ask_twice(trial).await;
    assert!(answers[0] < answers[1]);
}

/// A body that returns without contacting its server has checked nothing after a crash, so the
/// verdict is unknown.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn ending_well_does_not_vouch_for_a_crash() {
    let test = named("service::solo::ending_well_does_not_vouch_for_a_crash");
    let report = run_trial(&Attribute { faults: "crash", ..test }, async |trial: Trial| {
        trial.node("server").serve(count);
        sleep(SECOND).await;
        trial.heal().await;
    });
    assert_has(&report.expect_err("it is unknown"), &["UNKNOWN", "no later result was checked"]);
}

#[tribunal::test(seeds = 2, expected = "progress / no end", shrink = false)]
async fn a_body_that_waits_forever_fails(trial: Trial) {
    trial.node("server").serve(count);
    std::future::pending::<()>().await;
}
