//! Fuzzes the catalog's correct protocols under network partitions. This finds split brains, stale
//! reads from a former leader, and lost messages that are never resent.
//!
//! ```console
//! $ cargo fuzz run -O --sanitizer none --no-trace-compares partitions
//! ```

#![no_main]

#[path = "../common/mod.rs"]
pub mod common;

use common::Scenarios;
use common::families::PARTITIONS;
use std::sync::LazyLock;

static SCENARIOS: LazyLock<Scenarios> = LazyLock::new(|| common::scenarios(&PARTITIONS));

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut options = common::options();
    options.narrow.faults = Some(PARTITIONS.faults);

    // The first byte selects a scenario. A failing case is shrunk and saved, and then this panics.
    tribunal::fuzz_with(&SCENARIOS, bytes, &options);
});
