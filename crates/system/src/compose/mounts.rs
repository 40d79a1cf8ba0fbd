//! Spells out the mounts that services share without naming the same source.

use serde_json::{Value, json};
use std::path::{Path, PathBuf};

fn entries(service: &Value) -> Vec<Value> {
    service["volumes"].as_array().cloned().unwrap_or_default()
}

/// Adds a mount to a service, unless it has one at that path.
fn add(service: &mut Value, entry: Value) {
    let mut all = entries(service);
    if all.iter().all(|it| it["target"] != entry["target"]) {
        all.push(entry);
        service["volumes"] = all.into();
    }
}

/// Replaces a service's `volumes_from` by the mounts of those services. A container's name stays.
fn inherit(services: &mut Value, name: &str) {
    let Some(list) = services[name]["volumes_from"].as_array().cloned() else { return };
    services[name]["volumes_from"] = Value::Null;
    for text in list.iter().filter_map(Value::as_str) {
        let (other, mode) = text.split_once(':').unwrap_or((text, ""));
        if !services[other].is_object() {
            services[name]["volumes_from"] = json!([text]);
            continue;
        }
        inherit(services, other);
        for (index, mut entry) in entries(&services[other]).into_iter().enumerate() {
            if entry["type"] == "volume" && entry["source"].is_null() {
                entry["source"] =
                    format!("{} of {other}", crate::json::word(&entry["target"])).into();
                services[other]["volumes"][index] = entry.clone();
            }
            if entry["source"].is_string() {
                // Compose does not enforce `ro` here, but it says who is not meant to write.
                entry["is_implied"] = (mode == "ro").into();
                add(&mut services[name], entry);
            }
        }
    }
}

/// Rewrites the services of the canonical form. Relative paths start at `directory`.
pub(super) fn spell_out(services: &mut Value, directory: &Path) {
    let names: Vec<_> = services.as_object().into_iter().flatten().map(|it| it.0.clone()).collect();
    names.iter().for_each(|name| inherit(services, name));
    let mut binds: Vec<(&String, PathBuf, Value)> = Vec::new();
    for name in &names {
        let own = entries(&services[name]).into_iter().filter(|it| it["type"] == "bind");
        binds.extend(own.filter_map(|it| Some((name, directory.join(it["source"].as_str()?), it))));
    }
    // A directory that is mounted by itself also becomes a mount within each of its parents.
    for (name, parent, outer) in &binds {
        for (_, child, inner) in binds.iter().filter(|it| it.1 != *parent && !it.1.is_file()) {
            let has_writer = binds.iter().any(|it| it.1 == *child && it.2["read_only"] != true);
            if let Ok(rest) = child.strip_prefix(parent)
                && (has_writer || outer["read_only"] != true)
            {
                let mut entry = outer.clone();
                let target = Path::new(outer["target"].as_str().unwrap_or_default()).join(rest);
                (entry["source"], entry["target"]) =
                    (inner["source"].clone(), target.to_string_lossy().into());
                entry["is_implied"] = has_writer.into();
                add(&mut services[*name], entry);
            }
        }
    }
}
