//! The rule that at least one doctor stays on call. A doctor who goes off call reads the other
//! doctors' rows but does not write them, so under snapshot isolation the last two could leave at
//! once. The rule therefore needs serializable isolation.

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
