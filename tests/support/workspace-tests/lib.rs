//! Selects the test targets that only `cargo test --workspace` runs. The manifest explains how.
