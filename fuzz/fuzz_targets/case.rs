//! Fuzzes every scenario of the catalog that is expected to hold. The first byte selects one.
//!
//! ```console
//! $ cargo fuzz run -O --sanitizer none --no-trace-compares case -- -len_control=0 -entropic=0
//! ```
//!
//! A find is shrunk and saved as a repro; see `tribunal::fuzz`. `FUZZ_REPROS` names another
//! directory for it.
//!
//! With the feature `broken`, every protocol runs with a planted bug, which `ci/check fuzz-canary`
//! expects to be found within a minute.

#![no_main]

use explorer::{AnyScenario, Expected};
use node::MutationKind;
use std::sync::LazyLock;
use tribunal::FuzzOptions;

static SCENARIOS: LazyLock<Vec<&dyn AnyScenario>> = LazyLock::new(|| {
    let all = registry::all().leak().iter().map(|scenario| &**scenario);
    all.filter(|scenario| scenario.shape().expected == Expected::Holds).collect()
});

static OPTIONS: LazyLock<FuzzOptions> = LazyLock::new(|| {
    let mut options = FuzzOptions::default();
    options.narrow.mutant =
        cfg!(feature = "broken").then(|| MutationKind::PersistInsteadOfForce.into());
    options.repros = std::env::var_os("FUZZ_REPROS").map(Into::into);
    options
});

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tribunal::fuzz_with(&SCENARIOS, bytes, &OPTIONS));
