//! The preemptions of a case, and the draw of those that fall between two instructions.

use super::{Config, Settings};
use crate::kinds::pick;
use crate::scenario::{Service, ServiceCase};
use node::{Rng, mix};
use serde::{Deserialize, Serialize};
use world::FaultKind;

/// The salt that makes this module's random choices independent of other uses of the case's seed.
const KEY: u64 = u64::from_be_bytes(*b"stepping");

/// The most steps of a case, which take about 0.2 s. Two new threads of an unoptimized Rust test
/// need most of them for a race on a `HashMap`.
const BUDGET: u32 = 24_000;

/// A stop of this length outlasts the other preemptions of a test without `pause`.
const USUAL_DELAY_US: u32 = 1000;
/// One of this length also makes a thread of Python ask for the interpreter's lock.
const LONG_DELAY_US: u32 = 8000;
/// The mean gap between such stops, in instructions. An interpreter needs hundreds for one line.
const SPARSE: u32 = 4000;

/// A preemption of a thread at one of its system calls, or between two of them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Preemption {
    /// The client that owns the thread, or `None` if the node does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) client: Option<u16>,
    /// The incarnation of the thread's process, counted from 1.
    pub(crate) incarnation: u32,
    /// The thread, counted from 0 in the order in which the process started them.
    pub(crate) thread: u32,
    /// The thread's system call, counted from 1. Call 0 is the start of the thread.
    pub(crate) call: u32,
    /// Whether the thread is preempted after the system call, rather than before it.
    pub(crate) after: bool,
    /// If set, the thread first runs on from that call to this place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) instruction: Option<Instruction>,
    /// How long the thread is suspended. With zero, it only yields to the threads that are ready.
    pub(crate) delay_us: u64,
}

/// See [`kernel::Instruction`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Instruction {
    pub(crate) steps: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) atomic: Option<u32>,
    pub(crate) address: u64,
}

/// See [`kernel::Stepping`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Stepping {
    pub(crate) seed: u32,
    pub(crate) budget: u32,
    pub(crate) only_workers: bool,
    #[serde(default)]
    pub(crate) spares_first: bool,
    pub(crate) stretch_one_in: u32,
    pub(crate) stops: Stops,
    pub(crate) delay_us: u32,
}

/// See [`kernel::Stops`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Stops {
    InStep(u32),
    Atomics(u32),
    Once(u32),
    Anywhere(u32),
    Only(u32),
}

impl Preemption {
    /// Describes it, given the name of its system call. A thread's start has none. `code` names
    /// the function and the line, and comes early because a story cuts long lines.
    pub(crate) fn describe(&self, syscall: Option<&str>, code: Option<&str>) -> String {
        let Self { thread, call, after, instruction, delay_us, .. } = self;
        let time = match delay_us {
            2000.. if delay_us.is_multiple_of(1000) => format!("{} ms", delay_us / 1000),
            _ => format!("{delay_us} µs"),
        };

        let event = syscall.map_or("its start".to_owned(), |name| format!("{name} (call {call})"));
        let place = match instruction {
            Some(Instruction { atomic: Some(number), .. }) => {
                format!("before atomic instruction {number} since")
            }
            Some(Instruction { steps, .. }) => format!("after instruction {steps} since"),
            None if syscall.is_none() => "at".to_owned(),
            None => if *after { "after" } else { "before" }.to_owned(),
        };
        let code = code.map(|code| format!(" {code},")).unwrap_or_default();
        format!("preempt thread {thread} for {time}{code} {place} {event}")
    }
}

impl Stepping {
    /// Returns the same stretches with one stop, which lets the other threads run to their ends.
    pub(crate) fn only(self, number: u32) -> Self {
        Self { stops: Stops::Only(number), delay_us: self.delay_us.max(USUAL_DELAY_US), ..self }
    }

    /// Draws one of a few settings. Most look at the first stretches, where a test's race is.
    pub(crate) fn draw(rng: &mut Rng, service: &Service) -> Self {
        let (stops, only_workers, stretch_one_in) = match rng.below(10) {
            0..4 => (Stops::InStep(pick(rng, &[1, 2, 3])), true, 1),
            4 => (Stops::Atomics(2), rng.below(3) > 0, 1),
            5 => (Stops::Once(40), true, 1),
            6 => (Stops::Once(24), false, pick(rng, &[1, 2])),
            7 => (Stops::Once(24), false, pick(rng, &[4, 8, 64])),
            8 => (Stops::Anywhere(pick(rng, &[40, 400, SPARSE])), true, 1),
            _ => (Stops::Anywhere(pick(rng, &[100, SPARSE])), false, pick(rng, &[1, 8])),
        };
        let delay_us = match stops {
            Stops::Anywhere(SPARSE) if service.faults.has(FaultKind::Pause) => LONG_DELAY_US,
            Stops::Once(_) => USUAL_DELAY_US,
            _ => pick(rng, &[0, USUAL_DELAY_US]),
        };

        let seed = rng.below(1 << 16) as u32;
        let spares_first = service.runs_libtest;
        Self { seed, budget: BUDGET, only_workers, spares_first, stretch_one_in, stops, delay_us }
    }
}

/// Lets some cases preempt threads between instructions. A solo test always has some, because its
/// cases differ in little else. Any other has them under `pause`.
pub(crate) fn draw_stepping(case: &mut ServiceCase, service: &Service) {
    let rng = &mut Rng::new(mix(case.seed.0, KEY));
    let may_pause = service.faults.has(FaultKind::Pause);
    // A case of closures is cheap, and their tests have many, so a smaller share is enough.
    let one_in = match (service.runs_programs, service.is_solo) {
        (true, true) => 3,
        (true, false) => 6,
        // A runtime's workers are nearly always rivals, so such a case uses its whole budget.
        (false, _) if Settings::of(&case.nodes).multi_thread => 60,
        (false, _) => 12,
    };
    if !(service.is_solo || may_pause) || rng.below(one_in) > 0 {
        return;
    }

    let node = rng.below(case.nodes.len().max(1) as u64) as usize;
    let Some(Config { choices, .. }) = case.nodes.get_mut(node) else { return };
    let stepping = *choices.stepping.insert(Stepping::draw(rng, service));

    // Preemptions at system calls would keep two workers from starting side by side.
    choices.preempt_one_in.take_if(|_| service.is_solo && stepping.only_workers);
}
