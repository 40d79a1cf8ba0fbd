//! A wait until a time on the wall clock follows that clock through `wall_jump` and `wall_drift`.

#![expect(unsafe_code, reason = "std has no waits on the wall clock")]
#![expect(clippy::disallowed_types, reason = "the wall clock is simulated")]

use super::{asks, counted};
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tribunal::Trial;

/// Waits for 200 ms of wall time before each answer, and panics if the wait ends early.
async fn serve(address: SocketAddr, wait: fn(&libc::timespec)) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    let now = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    loop {
        let (mut stream, _) = listener.accept().await?;
        let _gone = stream.read_u8().await;
        let until = now() + Duration::from_millis(200);
        wait(&libc::timespec {
            tv_sec: until.as_secs() as _,
            tv_nsec: until.subsec_nanos().into(),
        });
        assert_eq!(until.saturating_sub(now()), Duration::ZERO, "the wait has ended early");
        let _gone = stream.write_u32(0).await;
    }
}

async fn waits(trial: Trial, wait: fn(&libc::timespec)) {
    trial.node("server").serve(move |address| serve(address, wait));
    trial.clients(1, asks, counted).await;
}

#[tribunal::test(seeds = 60, faults = "wall_jump,wall_drift", call_timeout = "60s")]
#[ignore = "slow"]
async fn a_sleep_never_ends_early(trial: Trial) {
    // SAFETY: the time is borrowed, and the remainder may be null.
    let sleep = |until: &_| unsafe {
        libc::clock_nanosleep(
            libc::CLOCK_REALTIME,
            libc::TIMER_ABSTIME,
            until,
            std::ptr::null_mut(),
        );
    };
    waits(trial, sleep).await;
}

#[tribunal::test(seeds = 60, faults = "wall_jump,wall_drift", call_timeout = "60s")]
#[ignore = "slow"]
async fn a_futex_wait_never_ends_early(trial: Trial) {
    let wait = |until: &libc::timespec| {
        let operation = libc::FUTEX_WAIT_BITSET | libc::FUTEX_CLOCK_REALTIME;
        // SAFETY: the call only reads the word and the time, which are both alive.
        unsafe { libc::syscall(libc::SYS_futex, &0_u32, operation, 0, until, 0_usize, u32::MAX) };
    };
    waits(trial, wait).await;
}
