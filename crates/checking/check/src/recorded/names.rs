//! Interns the values of a history.

use history::value::Scalar;
use rustc_hash::FxHashSet;
use std::cell::RefCell;
use std::rc::Rc;

/// An interned value, a third of the size of a [`Scalar`]. Equal values share one allocation.
pub(super) type Name = Rc<Scalar>;

/// The set of interned values.
#[derive(Default)]
pub(super) struct Names(RefCell<FxHashSet<Name>>);

impl Names {
    pub(super) fn of(&self, scalar: Scalar) -> Name {
        let mut known = self.0.borrow_mut();
        if let Some(name) = known.get(&scalar) {
            return Name::clone(name);
        }
        let name = Name::new(scalar);
        known.insert(Name::clone(&name));
        name
    }
}
