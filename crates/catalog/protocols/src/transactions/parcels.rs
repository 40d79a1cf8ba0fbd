//! Parcels on their way out of warehouses, in rows of a store of transactions.
//!
//! A parcel's row has its stage and its warehouse, and that of a warehouse the parcels that are
//! there. A parcel leaves its warehouse when it is shipped.

use super::Key;
use macros::Deserialize;
use serde::Serialize;

/// How many parcels there are: the rows with the smallest numbers.
pub const PARCELS: u8 = 4;
/// How many rows there are.
pub const ROWS: u8 = PARCELS + WAREHOUSES;

const WAREHOUSES: u8 = 3;

/// What a scanner says of a parcel. Nobody has said anything in the beginning.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Stage {
    /// It is ready to go.
    Packed = 1,
    /// It has left.
    Shipped,
    /// It is there.
    Delivered,
}

/// What is known of a parcel.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Parcel {
    /// The last stage that it has reached, as a number.
    pub stage: i64,
    /// The row of the warehouse that it is in, or was in last.
    pub warehouse: Key,
}

impl Parcel {
    /// What a parcel's row says.
    pub fn of(parcel: Key, list: &[i64]) -> Self {
        match *list {
            [stage, warehouse] => Self { stage, warehouse: Key(warehouse as u8) },
            _ => Self { stage: 0, warehouse: Key(PARCELS + parcel.0 % WAREHOUSES) },
        }
    }

    /// What its row has to say.
    pub fn list(self) -> Vec<i64> {
        vec![self.stage, self.warehouse.0.into()]
    }

    /// Whether it is in no warehouse any more.
    pub fn has_left(self) -> bool {
        self.stage >= Stage::Shipped as i64
    }
}

/// The parcels that are in a warehouse whose row has this. Their number stands before them: a row
/// that has nothing was never written.
pub fn stock(warehouse: Key, list: &[i64]) -> Vec<i64> {
    let first = |parcel: &u8| Parcel::of(Key(*parcel), &[]).warehouse == warehouse;
    match list {
        [] => (0..PARCELS).filter(first).map(i64::from).collect(),
        [_, parcels @ ..] => parcels.to_vec(),
    }
}
