//! Stores each repeated value of a history once.

use history::value::Scalar;
use rustc_hash::FxHashSet;
use std::cell::RefCell;
use std::rc::Rc;

/// One of them: a third of the size of a [`Scalar`], and equal ones are the same.
pub(super) type Name = Rc<Scalar>;

/// All that were told.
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
