//! Generates workloads.

use crate::Sweep;
use crate::adapter::KEYS;
use crate::options::MIN_VALUE;
use crate::run::case::{Entries, Op, Process};
use node::Rng;

/// Probes' batches are numbered from here, above those of any workload.
const FIRST_PROBE: u32 = 1000;
const MAX_GROWTH_BATCHES: u32 = 900;

/// Returns a workload of two processes. The first closes the store, so that the second shows how
/// it is reopened. Each starts with a value of the largest size, and syncs its last batch.
pub(super) fn generate(sweep: &Sweep, seed: u64) -> Vec<Process> {
    let rng = &mut Rng::new(seed);
    let split = sweep.batches - sweep.batches / 3;
    let process = |batches: std::ops::RangeInclusive<u32>| {
        let mut ops = Vec::new();
        for batch in batches.clone() {
            let mut entries = entries(sweep, rng);
            if batch == *batches.start() {
                entries[0].1 = sweep.max_value;
            }
            ops.push(Op::Apply { batch, entries });
            if batch == 1 || batch == *batches.end() || rng.below(2) == 0 {
                ops.push(Op::Sync);
            }
        }
        ops.extend([Op::Idle, Op::Read, Op::Close]);
        Process::new(ops)
    };
    [1..=split, split + 1..=sweep.batches].map(process).into()
}

/// Returns batches of large values, up to the sweep's limit on growth.
pub(super) fn growth(sweep: &Sweep, seed: u64) -> Vec<Op> {
    let (rng, mut ops, mut bytes) = (&mut Rng::new(!seed), Vec::new(), 0);
    for batch in 1..=MAX_GROWTH_BATCHES {
        if bytes >= sweep.growth {
            break;
        }
        let mut entries = entries(sweep, rng);
        for (_, size) in entries.iter_mut().filter(|(_, size)| *size > 0) {
            let smaller = rng.below((sweep.max_value / 4).into()) as u32;
            *size = MIN_VALUE.max(sweep.max_value - smaller);
            bytes += u64::from(*size);
        }
        ops.push(Op::Apply { batch, entries });
        ops.extend((batch == 1 || rng.below(2) == 0).then_some(Op::Sync));
    }
    ops
}

fn entries(sweep: &Sweep, rng: &mut Rng) -> Entries {
    let mut keys: Vec<u8> = (0..KEYS).collect();
    let count = 1 + rng.below(sweep.max_batch.into());
    let entry = |_| {
        let key = keys.remove(rng.below(keys.len() as u64) as usize);
        let most = match rng.below(6) {
            0 if !sweep.contract.is_log => return (key, 0),
            0..=2 => 100,
            3 | 4 => sweep.max_value / 4,
            _ => sweep.max_value,
        };
        let spread = most.min(sweep.max_value).saturating_sub(MIN_VALUE);
        (key, MIN_VALUE + rng.below(u64::from(spread) + 1) as u32)
    };
    (0..count).map(entry).collect()
}

/// Returns the process that follows a fault: it shows that the store accepts a write.
pub(super) fn probe(sweep: &Sweep, depth: usize) -> Process {
    let entries = vec![(0, sweep.max_value.min(100))];
    Process::new(vec![Op::Apply { batch: FIRST_PROBE + depth as u32, entries }, Op::Sync, Op::Read])
}
