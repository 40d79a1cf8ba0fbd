//! The tests that `ci/check coverage` appends to the service template's.

#[tribunal::test(seeds = 40, faults = "failed_sync")]
async fn disk_errors(trial: Trial) -> Verdict {
    acknowledged(trial, Writes::First).await
}

#[tribunal::test(seeds = 4, faults = "none")]
async fn no_faults(trial: Trial) -> Verdict {
    unsafe extern "C" {
        safe fn atexit(handler: extern "C" fn()) -> i32;
    }
    /// Delays the writing of the counters, as a large service or a busy host does.
    extern "C" fn delay() {
        if std::env::var_os("SLOW_EXIT").is_some() {
            std::thread::sleep(std::time::Duration::from_secs(1));
        }
    }
    assert_eq!(atexit(delay), 0);
    acknowledged(trial, Writes::First).await
}
