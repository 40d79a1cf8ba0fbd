//! The limits past which an image is refused.

/// The most bytes in all layers of an image, unpacked. A compressed archive has this limit too.
pub const BYTES: u64 = 16 << 30;
/// The most entries in all layers of an image, with the directories that they only imply.
pub const ENTRIES: usize = 1_000_000;
/// The most layers in an image. Docker allows about 125.
pub const LAYERS: usize = 256;
/// The deepest nesting of directories.
pub const DEPTH: usize = 256;
/// The most bytes in a path or in the target of a link, as on Linux.
pub const PATH_BYTES: usize = 4095;
/// The most bytes in all paths and link targets of an image, which are held in memory.
pub const ALL_PATH_BYTES: usize = 256 << 20;
/// The most bytes in the headers of one entry, with its extended attributes or its sparse map.
pub const HEADER_BYTES: u64 = 1 << 20;
/// The most bytes in a JSON document, `/etc/passwd` or `/etc/group`.
pub const DOCUMENT_BYTES: u64 = 8 << 20;
/// The most indexes, manifests and configurations that are read to find an image.
pub const MANIFESTS: usize = 64;
/// The most members of an archive, outside its layers.
pub const MEMBERS: usize = 10_000;
