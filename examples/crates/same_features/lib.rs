//! An empty library. See Cargo.toml for the purpose of this package.
