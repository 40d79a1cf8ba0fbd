//! The ring on the heap engine, configured as in a search.
//!
//! That includes the RNG, origins, the digest, clocks, an empty fault plan and an empty history,
//! but no trace. The case is generated once, and each run creates a [`World`] from it.

use benches::workload::{Peer, case};
use world::{End, World};

/// Returns a closure that performs one run per call.
pub fn runner() -> impl FnMut() -> u64 {
    let case = case();
    move || {
        let mut world = World::<Peer>::new(&case);
        assert_eq!(world.run(), End::Quiet, "the ring comes to rest");
        world.deliveries()
    }
}
