//! Runs the property tests on the built-in placements, on planted bugs and on published crates.

mod others;
mod planted;
mod trial;

use placement::{Property, Trial, Violation};

/// Returns a trial with half the default keys and fewer rounds, which is enough for these tests.
fn quick() -> Trial {
    Trial { keys: 10_000, rounds: 8, ..Trial::default() }
}

/// Prints the violations, and returns their properties.
fn broken(violations: &[Violation]) -> Vec<Property> {
    for violation in violations {
        println!("{violation}");
    }
    violations.iter().map(|violation| violation.property).collect()
}
