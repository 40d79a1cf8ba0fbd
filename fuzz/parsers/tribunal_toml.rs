//! Fuzzes the reader of `tribunal.toml`. Every file must be accepted, or refused with a message
//! that names it. No command of the file runs, and no Compose file is read.
//!
//! ```console
//! $ cargo fuzz run -s none --no-default-features --features systems tribunal_toml
//! ```

#![no_main]

use libfuzzer_sys::fuzz_target;

/// A reader that refuses everything would pass without this.
fn check_seeds() {
    system::lint(include_bytes!("../corpus/tribunal_toml/machines.toml")).expect("a valid file");
    system::lint(include_bytes!("../corpus/tribunal_toml/maelstrom.toml")).expect("a valid file");
}

fuzz_target!(init: check_seeds(), |bytes: &[u8]| {
    if let Err(error) = system::lint(bytes) {
        assert!(error.to_string().starts_with("tribunal.toml:"), "{error}");
    }
});
