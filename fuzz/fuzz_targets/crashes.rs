//! Fuzzes the catalog's correct protocols under crashes, power losses and reboots. This finds state
//! that is not durable in time, and mistakes in recovery.
//!
//! ```console
//! $ cargo fuzz run -O --sanitizer none --no-trace-compares crashes
//! ```

#![no_main]

#[path = "../common/mod.rs"]
pub mod common;

use common::Scenarios;
use common::families::CRASHES;
use std::sync::LazyLock;

static SCENARIOS: LazyLock<Scenarios> = LazyLock::new(|| common::scenarios(&CRASHES));

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut options = common::options();
    options.narrow.faults = Some(CRASHES.faults);

    // The first byte selects a scenario. A failing case is shrunk and saved, and then this panics.
    tribunal::fuzz_with(&SCENARIOS, bytes, &options);
});
