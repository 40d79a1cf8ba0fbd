//! The workload and the timing of the benchmark `peers`. The benchmarks are in `benches/`, except
//! for `scaling`, which is in the crate `check`.
//!
//! **Workload.** Each of five nodes in a ring sends requests to its successor, one at a time, so
//! five messages are always in flight. With `calls` requests per node, a run delivers `10 * calls`
//! messages. Each carries 32 bytes and takes 1 ms of virtual time, without faults. A run includes
//! creating and dropping the cluster.
//!
//! **Figures.** Deliveries per second of long runs, and short runs per second, in CPU time. Every
//! simulator uses one thread and never blocks, and wall time would include other load on the
//! machine.

pub mod workload;

use cpu_time::ProcessTime;
use serde::{Deserialize, Serialize};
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

/// The length of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Size {
    /// 10,000 messages, to measure the cost of a delivery.
    Long,
    /// 50 messages, to measure the cost of a run.
    Short,
}

impl Size {
    /// All sizes.
    pub const ALL: [Self; 2] = [Self::Long, Self::Short];

    /// Returns its name on a worker's command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Long => "long",
            Self::Short => "short",
        }
    }

    /// Returns the number of requests per node.
    pub fn calls(self) -> u32 {
        match self {
            Self::Long => 1_000,
            Self::Short => 5,
        }
    }

    /// Returns the number of messages that a run delivers.
    pub fn messages(self) -> u64 {
        2 * u64::from(NODES) * u64::from(self.calls())
    }
}

/// One measurement. A worker prints it as a line of JSON.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Sample {
    /// The number of runs.
    pub runs: u64,
    /// The total number of messages delivered.
    pub deliveries: u64,
    /// The CPU time in nanoseconds.
    pub nanos: u64,
}

impl Sample {
    /// Returns deliveries per second for long runs, or runs per second for short ones.
    pub fn rate(&self, size: Size) -> f64 {
        let count = match size {
            Size::Long => self.deliveries,
            Size::Short => self.runs,
        };
        count as f64 * 1e9 / self.nanos as f64
    }
}

/// Times batches of runs, doubling their size until one takes `least`, and returns that one. The
/// earlier batches warm up the caches and the allocator.
///
/// # Panics
///
/// If a run delivers the wrong number of messages.
pub fn measure(size: Size, least: Duration, mut run: impl FnMut() -> u64) -> Sample {
    let mut runs = 1;
    loop {
        let start = ProcessTime::now();
        let mut deliveries = 0;
        for _ in 0..runs {
            deliveries += run();
        }
        let took = start.elapsed();
        assert_eq!(deliveries, runs * size.messages(), "a run lost or invented messages");
        if took >= least {
            return Sample { runs, deliveries, nanos: took.as_nanos() as u64 };
        }
        runs *= 2;
    }
}

/// The main function of a worker: `WORKER CONTESTANT long|short MILLISECONDS` measures once and
/// prints the [`Sample`].
///
/// # Errors
///
/// If the arguments are invalid, or `runner` does not know the contestant.
pub fn serve<R: FnMut() -> u64>(runner: impl Fn(&str, Size) -> Option<R>) -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [contestant, size, least] = args.as_slice() else {
        anyhow::bail!("expected CONTESTANT long|short MILLISECONDS, got {args:?}");
    };
    let size = Size::ALL.into_iter().find(|known| known.name() == size);
    let size = size.ok_or_else(|| anyhow::anyhow!("a run is long or short"))?;
    let run = runner(contestant, size);
    let run = run.ok_or_else(|| anyhow::anyhow!("no contestant {contestant:?} here"))?;
    let sample = measure(size, Duration::from_millis(least.parse()?), run);
    println!("{}", serde_json::to_string(&sample)?);
    Ok(())
}
