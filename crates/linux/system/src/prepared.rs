//! Gets a system's prepared disks: from the cache, or by running the steps that make them.
//!
//! A *step* is a `setup` or a `prepare`, such as `initdb` or a migration. Steps are slow, so their
//! disks are cached. Stale disks would test old code, so an entry must pass two checks:
//!
//! - Its *key* has all that is known beforehand: Tribunal's build, the settings and the images.
//! - The files that the steps read on the host are known only afterwards. The entry lists them,
//!   each with a *fingerprint*, a hash that must still match. Editing a migration changes one.
//!
//! An entry is one line of JSON, followed by the bytes of the disks. The cache only saves time:
//! whenever it cannot be used, the steps run.

use crate::config::System;
use crate::config::file::GroupTable;
use crate::shell;
use image::Cache;
use service::driver::{find_image, host_fingerprint};
use service::{Limits, Prepared};
use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, UNIX_EPOCH};

/// The keys that no step depends on: at the top of the file, and in `[workload]`.
const UNUSED: &str = "seeds calls faults fault_period deadline_s allow_unchecked ignore expected \
    shrink shrink_runs run script final operations pace recovery_time requests state mask exact \
    journey replies pending retry success";

/// The hint for a failed step on a machine that depends on others.
const ALONE: &str = "no other machine runs during a machine's `setup` or `prepare`. \
    If it needs one, set `prepare = true` at the top of the file instead";

impl GroupTable {
    fn has_steps(&self) -> bool {
        self.setup.is_some() || self.is_prepared()
    }
}

/// Returns the file's settings without those that no step depends on. Changing `seeds`, for
/// example, then keeps the disks.
fn relevant_settings(system: &System) -> Option<toml::Table> {
    let mut table: toml::Table = system.text.parse().ok()?;
    let is_used = |key: &str| !UNUSED.split(' ').any(|unused| unused == key);

    // The workload takes part only if the whole system is prepared.
    table.retain(|key, _| is_used(key) && (system.file.prepare || key != "workload"));
    if let Some(toml::Value::Table(workload)) = table.get_mut("workload") {
        workload.retain(|key, _| is_used(key));
    }
    Some(table)
}

/// Returns the cache key: the `Debug` text of every input that is known before the steps run.
fn key(system: &System) -> Option<String> {
    let file = &system.file;
    let settings = relevant_settings(system)?;
    let path: Vec<_> = file.path.iter().map(|directory| shell::in_project(directory)).collect();
    let build = service::build_id()?;
    let inputs = (build, shell::project(), settings, path, &system.passed, file.has_name_server());
    let mut key = format!("{inputs:?}");

    // Groups can come from a Compose file, and a tag can move to another image. The settings show
    // neither.
    let image_id = |container: Option<_>| container.and_then(find_image).map(|image| &image.id);
    for group in system.groups() {
        // An image can also fill a volume that another machine's step reads.
        let image_matters = file.prepare || group.table.has_steps() || group.managed.shares_volume;
        let image = if image_matters { image_id(group.container) } else { None };
        let aliases: Vec<_> = group.table.aliases.iter().map(toml::Spanned::get_ref).collect();
        let grace = group.table.stop_grace.map(|time| time.0);
        let inputs =
            (group.name(), group.count(), aliases, grace, group.container, group.managed, image);
        key += &format!("{inputs:?}");
    }

    if file.prepare {
        let container = system.workload_container.as_ref();
        key += &format!("{:?}", (container, image_id(container)));
    }
    Some(key)
}

/// Hashes the current state of each host file that the steps have read.
fn fingerprints(prepared: &Prepared) -> Option<Vec<u64>> {
    let reads = prepared.host_reads()?;
    Some(reads.iter().map(|(path, kind)| host_fingerprint(path.as_ref(), *kind)).collect())
}

/// Splits an entry into its line of JSON and its disks, if it is still valid.
fn decode(mut bytes: Vec<u8>) -> Option<(Prepared, Vec<u8>)> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    let (prepared, saved): (Prepared, Vec<u64>) =
        serde_json::from_slice(bytes.drain(..=end).as_slice()).ok()?;
    (fingerprints(&prepared)? == saved).then_some((prepared, bytes))
}

/// Returns the line of JSON for an entry, unless an input has changed since the steps began.
fn encode(prepared: &Prepared, began: Duration) -> Option<String> {
    let line = serde_json::to_string(&(prepared, fingerprints(prepared)?)).ok()? + "\n";

    // The fingerprints are taken after the steps. If the user has saved a file meanwhile, the entry
    // would pair its new fingerprint with disks from its old content.
    let began = (began.as_secs() as i64, i64::from(began.subsec_nanos()));
    for (path, _) in prepared.host_reads()? {
        let Ok(metadata) = std::fs::metadata(path) else { continue };
        let changed = (metadata.ctime(), metadata.ctime_nsec());
        if metadata.is_file() && changed >= began {
            return None;
        }
    }
    Some(line)
}

/// Returns the description and the bytes of a test's disks, or `None` if it has no step.
pub(crate) fn obtain(
    test: &service::Test,
    system: &System,
    limits: &Limits,
) -> Result<Option<(Prepared, Vec<u8>)>, String> {
    let name = &test.name;
    let file = &system.file;
    if !file.prepare && !file.machines.values().any(GroupTable::has_steps) {
        return Ok(None);
    }

    let cache = Cache::user().ok().map(|cache| cache.disks());
    let key = key(system);
    // A user who traces system calls wants to see those of the steps too.
    let slot = if limits.strace.is_none() { cache.zip(key) } else { None };
    if let Some((cache, key)) = &slot
        && let Some(cached) = cache.get(key).and_then(decode)
    {
        return Ok(Some(cached));
    }

    test_runner::print(&format!("{name}: preparing the disks"));
    let began = UNIX_EPOCH.elapsed().unwrap_or_default();
    let (prepared, disks) = service::prepare(test, Some(limits)).map_err(|why| {
        let needs_others =
            file.machines.values().any(|group| group.has_steps() && !group.after.is_empty());
        if needs_others { why + &checkers::field!("note", "{ALONE}").below() } else { why }
    })?;

    if let Some(line) = encode(&prepared, began)
        && let Some((cache, key)) = slot
    {
        let label = shell::project().join(name).display().to_string();
        if let Err(error) = cache.put(&key, &label, &[line.as_bytes(), &disks]) {
            test_runner::print(&format!(
                "warning: {name}: the prepared disks were not cached: {error}"
            ));
        }
    }
    Ok(Some((prepared, disks)))
}
