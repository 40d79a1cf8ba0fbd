//! Patients' records and the doctors on call, in rows of a store of transactions.
//!
//! A record is a list of versions, and nobody takes one away. A doctor's row says whether she is on
//! call; in the beginning all of them are. One must be at any time.

use super::Key;

/// How many records there are: the rows with the smallest numbers.
pub const RECORDS: u8 = 3;
/// How many rows there are.
pub const ROWS: u8 = RECORDS + DOCTORS;

const DOCTORS: u8 = 3;

/// The rows of all doctors.
pub fn doctors() -> impl Iterator<Item = Key> {
    (RECORDS..ROWS).map(Key)
}

/// Whether a doctor is on call whose row has this.
pub fn is_on_call(list: &[i64]) -> bool {
    list.last() != Some(&0)
}
