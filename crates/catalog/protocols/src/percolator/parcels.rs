//! Parcel tracking, with scans that arrive late, twice and out of order. Each call writes every row
//! that it relies on, so snapshot isolation is enough.

use super::super::transactions::Key;
use super::super::transactions::parcels::{Parcel, Stage, stock};
use super::rows::{Rows, Stop};

/// Updates a warehouse's list of parcels.
fn change(
    rows: &mut Rows<'_>,
    warehouse: Key,
    with: impl FnOnce(&mut Vec<i64>),
) -> Result<(), Stop> {
    let mut parcels = stock(warehouse, &rows.get(warehouse)?);
    with(&mut parcels);
    rows.set(warehouse, [vec![parcels.len() as i64], parcels].concat())
}

fn take(rows: &mut Rows<'_>, parcel: Key, warehouse: Key) -> Result<(), Stop> {
    change(rows, warehouse, |parcels| parcels.retain(|other| *other != parcel.0.into()))
}

/// Advances a parcel to `stage` if that is later than its current one, and returns whether it was.
pub(super) fn scan(rows: &mut Rows<'_>, key: Key, stage: Stage) -> Result<bool, Stop> {
    let parcel = Parcel::of(key, &rows.get(key)?);
    let is_news = stage as i64 > parcel.stage;
    if is_news {
        report(rows, key, stage)?;
    }
    Ok(is_news)
}

/// Sets a parcel's stage unconditionally.
pub(super) fn report(rows: &mut Rows<'_>, key: Key, stage: Stage) -> Result<(), Stop> {
    let parcel = Parcel::of(key, &rows.get(key)?);
    let next = Parcel { stage: stage as i64, ..parcel };
    if next.has_left() && !parcel.has_left() {
        take(rows, key, parcel.warehouse)?;
    }
    rows.set(key, next.list())
}

/// Moves a parcel to another warehouse.
pub(super) fn transfer(rows: &mut Rows<'_>, key: Key, warehouse: Key) -> Result<(), Stop> {
    let parcel = Parcel::of(key, &rows.get(key)?);
    if parcel.has_left() {
        return Err(Stop::Refused("it has left"));
    }
    if parcel.warehouse == warehouse {
        return Ok(());
    }
    take(rows, key, parcel.warehouse)?;
    change(rows, warehouse, |parcels| parcels.push(key.0.into()))?;
    rows.set(key, Parcel { warehouse, ..parcel }.list())
}
