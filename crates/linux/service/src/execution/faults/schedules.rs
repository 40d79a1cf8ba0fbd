//! Converts preemptions between a case's types, which are saved, and the kernel's, which are not.

use crate::scenario::config::{Access, Picker, Place, Preemption};
use kernel::{CallNumber, Point};
use std::time::Duration;

impl From<&Preemption> for kernel::Preemption {
    fn from(own: &Preemption) -> Self {
        let call = CallNumber { children: own.children, calls: own.call };
        let point = match (&own.atomic, own.instruction) {
            (Some(place), _) => Point::Site(place.into()),
            (None, Some(instruction)) => Point::Instruction(call, instruction),
            (None, None) => Point::Call(call),
        };
        Self {
            incarnation: own.incarnation.saturating_sub(1),
            thread: own.thread,
            point,
            after: own.after,
            delay: Duration::from_micros(own.delay_us),
            successor: own.successor,
        }
    }
}

impl From<&kernel::Preemption> for Preemption {
    fn from(theirs: &kernel::Preemption) -> Self {
        let common = Self {
            incarnation: theirs.incarnation + 1,
            thread: theirs.thread,
            after: theirs.after,
            delay_us: theirs.delay.as_micros() as u64,
            successor: theirs.successor,
            ..Self::default()
        };
        let (call, instruction) = match theirs.point {
            Point::Site(ref place) => return Self { atomic: Some(place.clone().into()), ..common },
            Point::Call(call) => (call, None),
            Point::Instruction(call, instruction) => (call, Some(instruction)),
        };
        Self { children: call.children, call: call.calls, instruction, ..common }
    }
}

impl From<&Place> for kernel::Place {
    fn from(Place { function, access, nth }: &Place) -> Self {
        let access = match access {
            Access::Load => kernel::Access::Load,
            Access::Store => kernel::Access::Store,
            Access::Update => kernel::Access::Update,
        };
        Self { function: function.as_str().into(), access, nth: *nth }
    }
}

impl From<kernel::Place> for Place {
    fn from(kernel::Place { function, access, nth }: kernel::Place) -> Self {
        let access = match access {
            kernel::Access::Load => Access::Load,
            kernel::Access::Store => Access::Store,
            kernel::Access::Update => Access::Update,
        };
        Self { function: function.to_string(), access, nth }
    }
}

impl From<Picker> for kernel::Picker {
    fn from(picker: Picker) -> Self {
        match picker {
            Picker::Pct { seed, depth, steps } => Self::Pct { seed, depth, steps },
            Picker::Paths { seed, one_in, draws_rounds, delay_us } => Self::Paths {
                seed,
                one_in,
                draws_rounds,
                delay: Duration::from_micros(delay_us.into()),
            },
        }
    }
}
