//! Tests of the crate's public interface, with images that the tests write.

#![cfg(target_os = "linux")]

mod accounts;
mod cache;
#[path = "../common/mod.rs"]
mod common;
mod formats;
mod hostile;
mod merge;
mod tools;

use common::{Builder, Layer};
use image::{Cache, Error, Image, Kind, Source, Tree};
use serde_json::json;
use std::fs;
use std::io::Write;
use std::path::PathBuf;
use tempfile::TempDir;

/// A directory with a cache, whose tools come only from the directory's `bin`.
struct Fixture {
    directory: TempDir,
    cache: Cache,
}

impl Fixture {
    fn new() -> Self {
        // The system's temporary directory may be mounted `noexec`.
        let directory = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let cache = Cache::at(directory.path().join("cache"));
        Self { cache: cache.with_tool_path(directory.path().join("bin")), directory }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Loads a source, and also returns the lines of progress.
    fn load_with_progress(&self, source: &str) -> (Result<Image, Error>, Vec<String>) {
        let (source, mut lines) = (Source::parse(source, self.directory.path()).unwrap(), vec![]);
        (self.cache.load(&source, &mut |line| lines.push(line.to_owned())), lines)
    }

    fn load(&self, source: &str) -> Result<Image, Error> {
        self.load_with_progress(source).0
    }

    fn load_archive(&self, bytes: &[u8]) -> Result<Image, Error> {
        fs::write(self.path("image.tar"), bytes).unwrap();
        self.load("docker-archive:image.tar")
    }

    fn load_image(&self, image: &Builder) -> Result<Image, Error> {
        self.load_archive(&image.members().to_tar())
    }

    /// Counts the entries in one of the cache's directories.
    fn count(&self, name: &str) -> usize {
        fs::read_dir(self.path("cache/images").join(name)).map_or(0, Iterator::count)
    }
}

fn image_of(layers: impl IntoIterator<Item = Layer>) -> Builder {
    layers.into_iter().fold(Builder::new(json!({})), Builder::layer)
}

fn sample() -> Builder {
    Builder::new(json!({"Cmd": ["hello"]}))
        .layer(Layer::new().file("etc/motd", "old").file("gone", "x"))
        .layer(Layer::new().file("etc/motd", "hello").whiteout("gone"))
}

const SAMPLE: [&str; 2] = ["/etc/", "/etc/motd = hello"];

/// Returns the path and node of everything below the root, depth first.
fn walk(tree: &Tree) -> Vec<(String, usize)> {
    let (mut pending, mut found) = (vec![(String::new(), 0)], Vec::new());
    while let Some((path, node)) = pending.pop() {
        if let Kind::Directory(children) = &tree.nodes[node].kind {
            let join = |name| format!("{path}/{}", String::from_utf8_lossy(name));
            pending.extend(children.iter().rev().map(|(name, child)| (join(name), *child)));
        }
        found.push((path, node));
    }
    found.split_off(1)
}

fn describe(kind: &Kind) -> String {
    match kind {
        Kind::Directory(_) => "/".to_owned(),
        Kind::File { path, .. } => format!(" = {}", fs::read_to_string(path).unwrap()),
        Kind::Symlink(target) => format!(" -> {}", String::from_utf8_lossy(target)),
        Kind::Fifo => "|".to_owned(),
    }
}

fn listing(image: Result<Image, Error>) -> Vec<String> {
    let tree = image.unwrap().files().unwrap();
    walk(&tree).into_iter().map(|(path, node)| path + &describe(&tree.nodes[node].kind)).collect()
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(result: Result<T, Error>, expected: &str) {
    let message = result.unwrap_err().to_string();
    assert!(message.contains(expected), "expected `{expected}` in: {message}");
    assert!(!message.contains(char::is_control), "not escaped: {message:?}");
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn zstd(bytes: &[u8]) -> Vec<u8> {
    ruzstd::encoding::compress_to_vec(bytes, ruzstd::encoding::CompressionLevel::Fastest)
}

/// A seeded generator (SplitMix64).
struct Rng(u64);

impl Rng {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ (z >> 31)) % bound as u64) as usize
    }
}
