//! Fuzzes the catalog's correct protocols under all kinds of faults together. This finds bugs that
//! need faults of several families, or delays, pauses, disk errors or wrong clocks.
//!
//! ```console
//! $ cargo fuzz run -O --sanitizer none --no-trace-compares case
//! ```

#![no_main]

#[path = "../common/mod.rs"]
pub mod common;

use common::Scenarios;
use common::families::correct_protocols;
use std::sync::LazyLock;
use tribunal::prelude::{Faults, MutationKind};

static SCENARIOS: LazyLock<Scenarios> =
    LazyLock::new(|| common::leak(correct_protocols(Faults::ALL)));

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut options = common::options();
    // This target's canary is a bug in every protocol: no write is synced.
    if common::wants_canary() {
        options.narrow.mutant = Some(MutationKind::PersistInsteadOfForce.into());
    }

    // The first byte selects a scenario. A failing case is shrunk and saved, and then this panics.
    tribunal::fuzz_with(&SCENARIOS, bytes, &options);
});
