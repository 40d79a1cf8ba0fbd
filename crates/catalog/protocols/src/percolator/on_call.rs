//! Doctors on call: a doctor who leaves relies on another to stay, but does not write that doctor's
//! row. So this needs the serializable option.

use super::super::transactions::Key;
use super::super::transactions::patients::{doctors, is_on_call};
use super::rows::{Rows, Stop};

pub(super) fn leave(rows: &mut Rows<'_>, doctor: Key) -> Result<(), Stop> {
    let mut stay = 0;
    for other in doctors().filter(|other| *other != doctor) {
        stay += u32::from(is_on_call(&rows.get(other)?));
    }
    if stay == 0 {
        return Err(Stop::Refused("nobody else is on call"));
    }
    rows.set(doctor, vec![0])
}
