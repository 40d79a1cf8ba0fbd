//! Patient records and on-call doctors, stored in the rows of a transactional store.
//!
//! A patient record is an append-only list. A doctor's row says whether that doctor is on call.
//! Every doctor starts on call, and at least one must be on call at all times.

use super::Key;

/// The number of patient records. Their rows have the lowest keys.
pub const RECORDS: u8 = 3;
/// The total number of rows.
pub const ROWS: u8 = RECORDS + DOCTORS;

const DOCTORS: u8 = 3;

/// Returns the keys of all doctors' rows.
pub fn doctors() -> impl Iterator<Item = Key> {
    (RECORDS..ROWS).map(Key)
}

/// Returns whether a doctor's row says that they are on call.
pub fn is_on_call(list: &[i64]) -> bool {
    list.last() != Some(&0)
}
