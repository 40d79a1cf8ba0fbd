//! Reads container images into a cache, and merges their layers into one tree of files.
//!
//! [`Cache::load`] takes an archive, an OCI layout or a name, and returns an [`Image`]. Archives
//! are untrusted: none of their names becomes a host path, each layer is verified against its
//! diff id, and the [`limits`] bound the work.

mod account;
mod archive;
mod build;
mod cache;
mod compression;
mod config;
mod digest;
mod disks;
mod error;
mod layer;
pub mod limits;
mod manifest;
mod source;
mod tools;
mod tree;

pub use account::Account;
pub use build::Build;
pub use cache::{Cache, Image, Listing};
pub use config::{Config, HealthTimes};
pub use disks::Disks;
pub use error::Error;
pub use manifest::PLATFORM;
pub use source::Source;
pub use tree::{Kind, Node, Tree};
