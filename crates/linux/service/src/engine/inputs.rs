//! Fingerprints the *inputs* of a test: everything outside a case that its run depends on.
//!
//! A saved case has the inputs of its run, so that a replay can name what has changed. A shard has
//! those of all its runs. `merge` runs no case, so without them it would pass a program that has
//! changed since the shards ran.

use super::build_id;
use crate::execution;
use crate::test::Test;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher as _;
use std::path::{Path, PathBuf};
use world::Digest;

/// The dynamic linker's index, which changes whenever any library is installed.
pub(super) const LINKER_CACHE: &str = "/etc/ld.so.cache";

/// The bits of a variable's hash that are kept. So few bits reveal most changes, but do not
/// identify a secret value.
const VARIABLE_HASH_BITS: u32 = 16;

/// The header of Python's bytecode, which has the time at which its source was installed.
const BYTECODE_HEADER_LEN: usize = 16;

/// The error for shards that cannot belong to one search.
pub(crate) const MIXED_BUILDS: &str = "the shards ran different builds of Tribunal: run them again";

/// The most inputs that an error names.
const MAX_NAMED: usize = 3;

/// The fingerprint of each input, by name.
pub(super) type Fingerprints = BTreeMap<String, String>;

/// Formats a hash as a fingerprint.
pub(super) fn fingerprint(hash: u64) -> String {
    format!("{hash:016x}")
}

/// Returns the fingerprint of a file's contents.
pub(super) fn of_bytes(bytes: &[u8]) -> String {
    let mut digest = Digest::default();
    digest.write(bytes);
    fingerprint(digest.value())
}

/// Returns the fingerprints of a test's variables and images, and of the processor.
pub(super) fn of_environment(test: &Test) -> Fingerprints {
    let mut inputs = Fingerprints::from_iter(execution::image_inputs());
    inputs.insert(explorer::repro::PROCESSOR.to_owned(), std::env::consts::ARCH.to_owned());

    let variables = test
        .environment
        .variables
        .iter()
        .map(|(name, value)| (format!("the variable {name}"), value));
    let hashed = test.environment.hashed.iter().map(|(name, value)| ((*name).to_owned(), value));
    for (name, value) in variables.chain(hashed) {
        let hash = value.bytes().fold(0, |hash, byte| node::mix(hash, byte.into()));
        inputs.insert(name, fingerprint(hash >> (u64::BITS - VARIABLE_HASH_BITS)));
    }
    inputs
}

/// Returns the fingerprints of the prepared disks.
pub(super) fn of_disks() -> Fingerprints {
    execution::disk_hashes().into_iter().map(|(name, hash)| (name, fingerprint(hash))).collect()
}

/// The inputs of a shard.
#[derive(Serialize, Deserialize)]
pub(crate) struct ShardInputs {
    /// The build of Tribunal that has run it.
    build: String,
    environment: Fingerprints,
    /// The files that its programs have read. Those of the project have relative paths, so that
    /// another checkout can merge the shard.
    files: Fingerprints,
    /// What Tribunal has made by running the test's setup and its journey. Another build may make
    /// something else of the same test.
    derived: Fingerprints,
}

impl ShardInputs {
    /// Returns the current inputs of a test whose runs have read these files of the host.
    pub(crate) fn new(test: &Test, files: &BTreeSet<PathBuf>) -> Self {
        let mut derived = of_disks();
        if crate::recording::current().is_some() {
            derived.insert("the journey".to_owned(), of_bytes(&crate::recording::export()));
        }

        let files = files.iter().filter(|path| *path != Path::new(LINKER_CACHE));
        let files = files.filter_map(|path| Some((portable_name(path)?, of_file(path)?)));

        // An image's fingerprint may be followed by a note on where to get it.
        let mut environment = of_environment(test);
        for value in environment.values_mut() {
            value.truncate(value.find(' ').unwrap_or(value.len()));
        }

        let build = fingerprint(build_id().unwrap_or_default());
        Self { build, environment, files: files.collect(), derived }
    }

    /// Checks that shards have all run the test as it is now.
    ///
    /// They must come from one build, but this one may be later: stored results have to open.
    ///
    /// # Errors
    /// Names the inputs that differ.
    pub(crate) fn check(shards: &[Self], test: &Test) -> Result<(), String> {
        let Some(first) = shards.first() else { return Ok(()) };
        if shards.iter().any(|shard| shard.build != first.build) {
            return Err(MIXED_BUILDS.to_owned());
        }

        let now = Self::new(test, &BTreeSet::new());
        let derived = if now.build == first.build { &now.derived } else { &first.derived };

        let mut files = BTreeMap::new();
        let mut changed = BTreeSet::new();
        for shard in shards {
            changed.extend(differences(&shard.environment, &now.environment));
            changed.extend(differences(&shard.derived, derived));
            for (name, old) in &shard.files {
                let new = files.entry(name).or_insert_with(|| of_file(Path::new(name)));
                if new.as_ref() != Some(old) {
                    changed.insert(name);
                }
            }
        }
        if changed.is_empty() { Ok(()) } else { Err(describe(changed)) }
    }
}

/// Returns the fingerprint of a file, unless it cannot be read.
fn of_file(path: &Path) -> Option<String> {
    let bytes = std::fs::read(path).ok()?;
    let is_bytecode = path.extension().is_some_and(|extension| extension == "pyc");
    Some(of_bytes(bytes.get(if is_bytecode { BYTECODE_HEADER_LEN } else { 0 }..)?))
}

/// Returns the name under which a shard stores a file of the host, or `None` if that has a secret.
fn portable_name(path: &Path) -> Option<String> {
    let directory = std::env::current_dir().ok()?;
    let root = execution::project_root().unwrap_or(&directory);

    let mut name = path.to_owned();
    if let Ok(inside) = path.strip_prefix(&directory) {
        name = inside.to_owned();
    } else if let Ok((inside, depth)) =
        path.strip_prefix(root).and_then(|inside| Ok((inside, directory.strip_prefix(root)?)))
    {
        name = depth.iter().map(|_| "..").collect::<PathBuf>().join(inside);
    }

    let name = name.into_os_string().into_string().ok()?;
    (execution::masked(&name) == name).then_some(name)
}

/// Iterates over the names whose fingerprints differ, or that only one side has.
fn differences<'a>(
    old: &'a Fingerprints,
    new: &'a Fingerprints,
) -> impl Iterator<Item = &'a String> {
    old.keys().chain(new.keys()).filter(|name| old.get(*name) != new.get(*name))
}

/// Formats the error for these changed inputs.
fn describe(changed: BTreeSet<&String>) -> String {
    // The project's own files say more than installed ones.
    let mut names = Vec::from_iter(changed.into_iter().map(String::as_str));
    names.sort_by_key(|name| name.starts_with('/'));

    let mut list = names[..names.len().min(MAX_NAMED)].join(", ");
    if let more @ 1.. = names.len().saturating_sub(MAX_NAMED) {
        list += &format!(" and {more} more");
    }
    let verb = if names.len() == 1 { "has" } else { "have" };
    format!("{list} {verb} changed since the shards ran: run them again")
}
