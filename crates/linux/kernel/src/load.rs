//! Draws the long preemptions with which a busy host holds up a test.
//!
//! Together they last at most as long as three of the longest. So they expose a test that sleeps
//! instead of waiting, and not one whose timeouts have a second to spare.

use node::Rng;
use std::time::Duration;

const SHORTEST: Duration = Duration::from_millis(1);
/// The longest preemption has 256 ms.
const DOUBLINGS: u32 = 8;
const MAX_SPIKES: u32 = 3;
/// The rarity of a spike at a thread's start.
const FIRST_ONE_IN: u64 = 4;
/// The time that a steady load takes from a thread for each of its calls.
const LOSS_PER_CALL: Duration = Duration::from_millis(2);

/// The way in which other work holds up a machine's threads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Load {
    /// Up to three preemptions of 1 to 256 ms, at random calls.
    Spikes {
        /// The larger this is, the later they tend to come.
        rarity: u32,
    },
    /// Regular, shorter preemptions. They also fail a test that makes several attempts.
    Steady {
        /// The number of a thread's calls from one to the next.
        period: u32,
    },
}

impl Load {
    /// Returns for how long a thread stops at the call with this number, after the `earlier` stops.
    ///
    /// A thread that `is_alone` is often still loading its program, and would use up the time. So
    /// it stops less often.
    pub(crate) fn delay(
        self,
        call: u32,
        is_alone: bool,
        earlier: &[Duration],
        rng: &mut Rng,
    ) -> Option<Duration> {
        let call = u64::from(call);
        let spacing = if is_alone { 3 } else { 1 };

        let delay = match self {
            // The length of a test is not known in advance. So the chance falls with the call's
            // number, which gives a thread's first ten calls about as many as its next thirty.
            Self::Spikes { rarity } => {
                let one_in = (spacing * u64::from(rarity)).saturating_mul(FIRST_ONE_IN + call);
                let is_due = earlier.len() < MAX_SPIKES as usize && rng.below(one_in.max(1)) == 0;
                is_due.then(|| SHORTEST * (1 << rng.below((DOUBLINGS + 1).into())))?
            }
            Self::Steady { period } => {
                let is_due = (call + 1).is_multiple_of(spacing * u64::from(period));
                is_due.then(|| LOSS_PER_CALL * period)?
            }
        };

        let limit = SHORTEST * (MAX_SPIKES << DOUBLINGS);
        (earlier.iter().sum::<Duration>() + delay <= limit).then_some(delay)
    }
}
