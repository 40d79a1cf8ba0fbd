//! Spells out the mounts that services share without naming the same source.
//!
//! Each simulated machine has its own disk, and services share files only where their mounts have
//! the same `source`. Docker shares files in two more ways. This module rewrites both as ordinary
//! entries of `volumes` in the *canonical form*, Compose's resolved JSON:
//!
//! - `volumes_from: [app]` gives a service the mounts of `app`.
//! - Bind mounts can be nested. If `app` mounts `.` at `/app` and `nginx` mounts `./static`, they
//!   share that directory. So `app` gets a further mount of `./static`, at `/app/static`.
//!
//! An added entry may be marked `is_implied`, so that its service does not count as a writer. That
//! matters because a volume with several writers is on no machine's disk, and gets no disk faults.

use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// A service's mount of a host path.
struct Bind<'a> {
    service: &'a str,
    host_path: PathBuf,
    /// Its entry in the service's `volumes`.
    entry: Value,
}

impl Bind<'_> {
    fn is_writable(&self) -> bool {
        self.entry["read_only"] != true
    }
}

/// Rewrites the services of the canonical form. Relative paths start at `directory`.
pub(super) fn spell_out(services: &mut Value, directory: &Path) {
    let Some(by_name) = services.as_object() else { return };
    let names: Vec<String> = by_name.keys().cloned().collect();

    // This comes first, because an inherited mount can be nested too.
    for name in &names {
        inherit(services, name);
    }

    let binds = find_binds(services, &names, directory);
    for outer in &binds {
        for inner in &binds {
            if let Some(entry) = nested_mount(outer, inner, &binds) {
                add(&mut services[outer.service], entry);
            }
        }
    }
}

/// Replaces a service's `volumes_from` by the mounts of those services.
fn inherit(services: &mut Value, name: &str) {
    let Some(list) = services[name]["volumes_from"].as_array().cloned() else { return };
    // Clearing the key first ends the recursion if services inherit from each other.
    services[name]["volumes_from"] = Value::Null;

    for reference in list.iter().filter_map(Value::as_str) {
        let (other, mode) = reference.split_once(':').unwrap_or((reference, ""));
        if !services[other].is_object() {
            // The mounts of `container:NAME` are unknown. The key stays, and is refused later.
            services[name]["volumes_from"] = json!([reference]);
            continue;
        }

        inherit(services, other);
        for (index, mut entry) in entries(&services[other]).into_iter().enumerate() {
            // An anonymous volume needs a name in both services, such as `/data of app`.
            if entry["type"] == "volume" && entry["source"].is_null() {
                let target = serial_oracle::json::word(&entry["target"]);
                entry["source"] = format!("{target} of {other}").into();
                services[other]["volumes"][index] = entry.clone();
            }

            // A mount without a source, such as a tmpfs, is not inherited.
            if entry["source"].is_string() {
                // Compose does not enforce `ro` here, but it says who is not meant to write.
                entry["is_implied"] = (mode == "ro").into();
                add(&mut services[name], entry);
            }
        }
    }
}

/// Returns the bind mounts of the named services.
fn find_binds<'a>(services: &Value, names: &'a [String], directory: &Path) -> Vec<Bind<'a>> {
    let mut binds = Vec::new();
    for service in names {
        for entry in entries(&services[service]) {
            if entry["type"] == "bind"
                && let Some(source) = entry["source"].as_str()
            {
                binds.push(Bind { service, host_path: directory.join(source), entry });
            }
        }
    }
    binds
}

/// Returns the mount that the service of `outer` needs, if `inner` is a directory within `outer`.
fn nested_mount(outer: &Bind<'_>, inner: &Bind<'_>, binds: &[Bind<'_>]) -> Option<Value> {
    if inner.host_path == outer.host_path || inner.host_path.is_file() {
        return None;
    }
    let relative_path = inner.host_path.strip_prefix(&outer.host_path).ok()?;

    // If neither side can write the directory, they have no changes to share.
    let has_direct_writer =
        binds.iter().any(|bind| bind.host_path == inner.host_path && bind.is_writable());
    if !has_direct_writer && !outer.is_writable() {
        return None;
    }

    let outer_target = Path::new(outer.entry["target"].as_str().unwrap_or_default());
    let mut entry = outer.entry.clone();
    entry["source"] = inner.entry["source"].clone();
    entry["target"] = outer_target.join(relative_path).to_string_lossy().into();
    // A database that mounts `./data` stays its only writer, although an application mounts `.`.
    entry["is_implied"] = has_direct_writer.into();
    Some(entry)
}

/// Returns a copy of a service's `volumes`.
fn entries(service: &Value) -> Vec<Value> {
    service["volumes"].as_array().cloned().unwrap_or_default()
}

/// Adds a mount to a service, unless it has one at that path.
fn add(service: &mut Value, entry: Value) {
    let mut mounts = entries(service);
    if mounts.iter().all(|mount| mount["target"] != entry["target"]) {
        mounts.push(entry);
        service["volumes"] = mounts.into();
    }
}
