//! Fetch-and-add: every addition returns the previous value.

use crate::polynomial::fetch_and_add::{self, Addition};
use crate::polynomial::{Span, answer};
use crate::{Decision, Model};
use history::Operation;
use serde::{Deserialize, Serialize};

/// A fetch-and-add counter with the given initial value. Use [`Keyed`](crate::Keyed) for many.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct FetchAndAdd(pub i64);

/// An operation on a fetch-and-add counter.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum FetchAndAddOp {
    /// Reads the value.
    Read,
    /// Adds an amount and returns the previous value.
    FetchAndAdd(i64),
}

/// The counter's value before the operation.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Fetched(pub i64);

impl FetchAndAddOp {
    fn amount(self) -> i64 {
        match self {
            Self::Read => 0,
            Self::FetchAndAdd(amount) => amount,
        }
    }
}

impl Model for FetchAndAdd {
    type Op = FetchAndAddOp;
    type Ret = Fetched;
    type State = i64;
    type Key = ();

    fn key(&self, _: &FetchAndAddOp) {}

    fn initial(&self, (): &()) -> i64 {
        self.0
    }

    fn step(&self, total: &i64, op: &FetchAndAddOp, ret: Option<&Fetched>) -> Option<i64> {
        let fits = ret.is_none_or(|Fetched(seen)| seen == total);
        fits.then(|| total.checked_add(op.amount())).flatten()
    }

    fn observes(&self, op: &FetchAndAddOp, _: Option<&Fetched>) -> bool {
        op.amount() == 0
    }

    /// Decides histories in which no amount is negative.
    fn decide<'a>(
        &self,
        (): &(),
        operations: impl ExactSizeIterator<Item = Operation<'a, Self::Op, Self::Ret>> + Clone,
    ) -> Option<Decision> {
        let mut additions = Vec::with_capacity(operations.len());
        for (place, operation) in operations.enumerate() {
            let seen = answer(&operation).map_or(0, |Fetched(seen)| *seen);
            let span = Span::of(place, &operation)?;
            additions.push(Addition { span, seen, amount: operation.op.amount() });
        }
        fetch_and_add::decide(&additions, self.0)
    }
}
