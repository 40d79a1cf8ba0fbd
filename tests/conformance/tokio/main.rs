//! A trial that runs the one of tokio's tests that `TOKIO_TEST` names, on a simulated machine.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tribunal::Trial;
use tribunal::prelude::{Just, Verdict};

// Declares tokio's test files, in which `run.py` has registered each test.
include!("modules.rs");

/// One of tokio's tests.
pub struct Test {
    name: &'static str,
    run: fn(),
    should_panic: bool,
}

inventory::collect!(Test);

#[tribunal::test(
    seeds = 2,
    faults = "client_crash",
    deadline_s = 120,
    shrink = false,
    allow_caught_panics = true
)]
async fn trial(trial: Trial) -> Verdict {
    let name = format!("tokio::{}", std::env::var("TOKIO_TEST").unwrap());
    let test = inventory::iter::<Test>().find(|test| test.name == name).unwrap();
    let passed = Arc::new(AtomicBool::new(false));
    let flag = passed.clone();
    trial.node("server").serve(move |_| {
        let panicked = std::thread::spawn(test.run).join().is_err();
        assert_eq!(panicked, test.should_panic, "left: whether the test panicked");
        flag.store(true, Ordering::SeqCst);
        std::future::pending::<()>()
    });
    trial.clients(1, || Just(0_u8), |_, _| async { Ok(0_u8) }).await;
    trial.heal().await;
    for _ in 0..60 {
        if passed.load(Ordering::SeqCst) {
            return Verdict::Holds;
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    Verdict::violated("tokio", "stuck", "the test has not ended after 15 s")
}
