//! Fuzzes the reader of `tribunal.toml`. Every file must be accepted, or refused with a message
//! that names it. No command of the file runs.
//!
//! ```console
//! $ cargo +nightly fuzz run --no-default-features --features systems tribunal_toml
//! ```

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    if let Err(error) = system::lint(bytes) {
        assert!(error.to_string().starts_with("tribunal.toml:"), "{error}");
    }
});
