//! The workload and the timing of the benchmark `peers`. The benchmarks are in `benches/`, except
//! for `scaling`, which is in the crate `check`.
//!
//! **Workload.** Each of five nodes in a ring sends requests to its successor, one at a time, so
//! five messages are always in flight. A run delivers 10,000 messages. Each carries 32 bytes and
//! takes 1 ms of virtual time, without faults. A run includes creating and dropping the cluster.
//!
//! **Figures.** Deliveries per second of CPU time. Every simulator uses one thread and never
//! blocks, and wall time would include other load on the machine.

pub mod workload;

use cpu_time::ProcessTime;
use std::time::Duration;

/// The number of nodes in the ring.
pub const NODES: u16 = 5;

/// The virtual time that a message takes.
pub const DELAY: Duration = Duration::from_millis(1);

/// The size of a message in simulators that carry bytes: a tag and 32 bytes.
pub const FRAME: usize = 33;

/// The tag of a request.
pub const REQUEST: u8 = 1;

/// The tag of an answer.
pub const ANSWER: u8 = 2;

/// The number of requests that each node sends.
pub const CALLS: u32 = 1_000;

/// The number of messages that a run delivers.
pub const MESSAGES: u64 = 2 * NODES as u64 * CALLS as u64;

/// The minimum duration of a measurement.
const LEAST: Duration = Duration::from_millis(250);

/// Times batches of runs, doubling their size until one is long enough, and returns its deliveries
/// per second. The earlier batches warm up the caches and the allocator.
///
/// # Panics
///
/// If a run delivers the wrong number of messages.
pub fn measure(mut run: impl FnMut() -> u64) -> f64 {
    let mut runs = 1;
    loop {
        let start = ProcessTime::now();
        let mut deliveries = 0;
        for _ in 0..runs {
            deliveries += run();
        }
        let took = start.elapsed();
        assert_eq!(deliveries, runs * MESSAGES, "a run lost or invented messages");
        if took >= LEAST {
            return deliveries as f64 / took.as_secs_f64();
        }
        runs *= 2;
    }
}

/// The main function of a worker: `WORKER CONTESTANT` prints the result of [`measure`].
///
/// # Errors
///
/// If the arguments are invalid, or `runner` does not know the contestant.
pub fn serve<R: FnMut() -> u64>(runner: impl Fn(&str) -> Option<R>) -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [contestant] = args.as_slice() else {
        anyhow::bail!("expected CONTESTANT, got {args:?}");
    };
    let run = runner(contestant);
    let run = run.ok_or_else(|| anyhow::anyhow!("no contestant {contestant:?} here"))?;
    println!("{}", measure(run));
    Ok(())
}
