//! Parcel tracking on a transactional store.
//!
//! A parcel's row has its stage and warehouse, and a warehouse's row lists its parcels. A parcel
//! leaves its warehouse when it is shipped.

use super::Key;
use serde::{Deserialize, Serialize};

/// The number of parcels. Their rows have the lowest keys.
pub const PARCELS: u8 = 4;
/// The total number of rows.
pub const ROWS: u8 = PARCELS + WAREHOUSES;

const WAREHOUSES: u8 = 3;

/// A parcel's stage, as reported by a scanner.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Stage {
    Packed = 1,
    Shipped,
    Delivered,
}

/// A parcel's tracking state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Parcel {
    /// The last stage that it has reached, as a number.
    pub stage: i64,
    /// The key of the parcel's current or last warehouse.
    pub warehouse: Key,
}

impl Parcel {
    /// Decodes a parcel from its row.
    pub fn of(parcel: Key, list: &[i64]) -> Self {
        match *list {
            [stage, warehouse] => Self { stage, warehouse: Key(warehouse as u8) },
            _ => Self { stage: 0, warehouse: Key(PARCELS + parcel.0 % WAREHOUSES) },
        }
    }

    /// Encodes the parcel as its row.
    pub fn list(self) -> Vec<i64> {
        vec![self.stage, self.warehouse.0.into()]
    }

    /// Returns whether the parcel has been shipped, and so is in no warehouse.
    pub fn has_left(self) -> bool {
        self.stage >= Stage::Shipped as i64
    }
}

/// Decodes the parcels in a warehouse from its row. A written row starts with the parcel count, so
/// an empty row means that the warehouse still has its initial stock.
pub fn stock(warehouse: Key, list: &[i64]) -> Vec<i64> {
    let first = |parcel: &u8| Parcel::of(Key(*parcel), &[]).warehouse == warehouse;
    match list {
        [] => (0..PARCELS).filter(first).map(i64::from).collect(),
        [_, parcels @ ..] => parcels.to_vec(),
    }
}
