//! Fuzzes the catalog's correct protocols under retried requests and duplicated messages. This
//! finds operations that take effect twice.
//!
//! ```console
//! $ cargo fuzz run -O --sanitizer none --no-trace-compares duplicate_requests
//! ```

#![no_main]

#[path = "../common/mod.rs"]
pub mod common;

use common::Scenarios;
use common::families::DUPLICATE_REQUESTS;
use std::sync::LazyLock;

static SCENARIOS: LazyLock<Scenarios> = LazyLock::new(|| common::scenarios(&DUPLICATE_REQUESTS));

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut options = common::options();
    options.narrow.faults = Some(DUPLICATE_REQUESTS.faults);

    // The first byte selects a scenario. A failing case is shrunk and saved, and then this panics.
    tribunal::fuzz_with(&SCENARIOS, bytes, &options);
});
