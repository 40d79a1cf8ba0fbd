//! Nearly every case has a fault that takes effect, and the scheduler's cases reach deep states.

use crate::{asks, counted, failure, named};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::PathBuf;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tribunal::__private::{Attribute, run_trial};
use tribunal::Trial;
use tribunal::prelude::Verdict;

/// Appends to a log before each answer.
#[expect(clippy::disallowed_types, reason = "clock faults need a server that reads the clock")]
async fn logging(address: SocketAddr, folder: PathBuf) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    let mut log = File::options().append(true).create(true).open(folder.join("log"))?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        if stream.read_u8().await.is_ok() {
            writeln!(log, "{:?}", std::time::SystemTime::now())?;
            log.sync_data()?;
            let _gone = stream.write_u32(0).await;
        }
    }
}

async fn logs(trial: Trial) {
    let machine = trial.node("server");
    let folder = machine.folder();
    machine.serve(move |address| logging(address, folder.clone()));
    trial.clients(3, asks, counted).await;
}

macro_rules! takes_effect {
    ($($kind:ident)*) => {$(
        #[test]
        #[ignore = "slow"]
        fn $kind() {
            let name = concat!(module_path!(), "::", stringify!($kind));
            let kind = stringify!($kind);
            let test = Attribute { seeds: 20, calls: Some(20), faults: kind, ..named(name) };
            let report = run_trial(&test, logs).expect("it holds");
            // A few cases have a quiet gap or a delayed system call instead.
            let mut hits = (15..=20).map(|cases| format!("hit a call: {kind} {cases}/"));
            assert!(hits.any(|hit| report.contains(&hit)), "{report}");
        }
    )*};
}

takes_effect!(partition slow_link loss crash restart crash_loop pause power_loss reboot);
takes_effect!(failed_sync full_disk slow_sync wall_jump retry duplicate_request);

/// Aborts at its sixth start, if each earlier process has answered a call.
async fn fragile(address: SocketAddr, folder: PathBuf) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    let useful = fs::read_dir(&folder)?.count();
    if useful == 5 {
        // `abort` is simulated, but a stack overflow kills the real process.
        overflow(0);
    }
    loop {
        let (mut stream, _) = listener.accept().await?;
        if stream.read_u8().await.is_ok() {
            fs::write(folder.join(useful.to_string()), "")?;
            let _gone = stream.write_u32(0).await;
        }
    }
}

fn overflow(depth: u64) -> u64 {
    let frame = std::hint::black_box([depth; 512]);
    if frame[0] == u64::MAX { 0 } else { overflow(depth + 1) + frame[1] }
}

/// The decisions of the scheduler die with the case's process, and have to be recovered.
#[test]
#[ignore = "slow"]
fn a_scheduled_case_that_kills_its_process_is_a_failure() {
    let name = "service::effects::a_scheduled_case_that_kills_its_process_is_a_failure";
    let report =
        failure(&Attribute { calls: Some(20), faults: "restart", ..named(name) }, async |trial| {
            let machine = trial.node("server");
            let folder = machine.folder();
            machine.serve(move |address| fragile(address, folder.clone()));
            trial.clients(1, asks, counted).await;
            Verdict::Holds
        });
    assert!(report.contains("VIOLATED") && report.contains("seed 0x5ced"), "{report}");
}
