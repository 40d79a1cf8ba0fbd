//! The settings that only the scenarios of Tribunal's catalog change.

use super::focus::Focus;
use super::round_trip::RoundTrips;
use super::term::Term;
use node::Node;
use world::{Make, World};

/// How a scenario's nodes are created and checked, and how its failures are shown.
pub struct CatalogEntry<N: Node> {
    /// Creates a node for the heap engine.
    pub make: Make<N>,
    /// Makes a run check that its messages, records and replies survive serialization. Without
    /// this, their decoders are not compiled.
    pub round_trips: Option<fn(RoundTrips, &mut World<N>)>,
    /// The failure that a protocol which is broken on purpose should show.
    pub focus: Option<Focus>,
    /// Returns whether a case with these operations can count as showing the focus.
    pub suits_focus: fn(&[&N::Op]) -> bool,
    /// The protocol's notation. A trace's legend explains the terms that it uses.
    pub terms: &'static [Term],
}

impl<N: Node> CatalogEntry<N> {
    /// Creates an entry that has nothing but the nodes' constructor.
    pub fn new(make: Make<N>) -> Self {
        Self { make, round_trips: None, focus: None, suits_focus: |_| true, terms: &[] }
    }
}
