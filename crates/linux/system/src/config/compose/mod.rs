//! Makes a group of machines of each service in a Compose file.
//!
//! Compose itself resolves the file into its *canonical form*, which is JSON. A service is *active*
//! if `docker compose up` would start it. The *client* is the service whose container runs the
//! workload, if `[workload]` names one. It need not be active.
//!
//! - `canonical`, `mounts`: get the canonical form
//! - `service`: reads the keys of one service
//! - `merge`: combines a service with its table in the `tribunal.toml`
//! - `volumes`: decides on which disk each volume is
//! - `additions`: what no table has a key for
//! - `build`: builds the images
//! - `draft`: writes a first `tribunal.toml`

mod additions;
pub(crate) mod build;
mod canonical;
pub(crate) mod draft;
mod merge;
mod mounts;
mod service;
mod volumes;

pub(crate) use additions::{Composed, Condition, Managed};

use super::System;
use super::file::{File, GroupTable, Paths, WorkloadImage};
use super::mistake::{Mistake, mistake};
use super::system::Derived;
use canonical::Config;
use service::Service;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use toml::Spanned;
use volumes::Volumes;

/// The services that run, by name.
type Services = BTreeMap<String, Service>;

/// Adds the services of the file's `compose` to its machines.
pub(super) fn apply(system: &mut System) -> Result<(), Mistake> {
    let client_name = client_name(&system.file);
    let Some(key) = system.file.compose.clone() else {
        return check_without_compose(&system.file, client_name.as_ref());
    };

    let paths: Vec<PathBuf> = key.get_ref().all().iter().map(PathBuf::from).collect();
    let read = |flags: &[&str]| {
        canonical::read(&paths, &system.passed, flags).or_else(|why| mistake(&key, why))
    };
    let mut config = read(&[])?;
    let active = service_names(&config);
    // A client in a profile is not active, so it appears only if all profiles are enabled.
    if client_name.iter().any(|name| !active.contains(name.get_ref())) {
        config = read(&["--profile", "*"])?;
    }
    check_names(&system.file, client_name.as_ref(), &config, &active)?;

    let services = read_services(system, &config, &active, &key)?;
    let client = match &client_name {
        Some(name) => Some(read_service(system, &config, name.get_ref(), &key)?),
        None => None,
    };

    let skipped = remove_skipped(&mut system.file);
    for name in services.keys() {
        let table = system.file.machines.entry(Spanned::new(key.span(), name.clone())).or_default();
        let managed = merge::merge(table, name, &services, &config.document, &key)?;
        system.derived.insert(name.clone(), Derived { container: None, managed });
    }

    // Which volumes are shared depends on the number of machines of all groups.
    let volumes = Volumes::new(&system.file, &services, client.as_ref());
    for (name, service) in &services {
        let derived = system.derived.entry(name.clone()).or_default();
        derived.managed.shares_volume = volumes.has_shared_volume(service);
        derived.container = Some(volumes.container(service, Some(name)));
    }
    system.workload_container = client.as_ref().map(|client| volumes.container(client, None));

    // A table's own `image` replaces the one that its service would build.
    let has_own_image = |name: &String| system.file.machines[name.as_str()].image.is_some();
    let to_build = services.keys().filter(|name| !has_own_image(name)).cloned();
    let to_build = to_build.chain(client_name.map(Spanned::into_inner)).collect();

    system.warnings.extend(config.warnings);
    system.composed = Composed {
        skipped,
        private: config.secrets,
        unread: unlisted_override(&paths),
        builds: build::Plan {
            files: paths,
            directory: config.directory,
            document: config.document,
            dotenv: config.dotenv,
            services: to_build,
        },
        ..summarize(&services, client.as_ref())
    };
    Ok(())
}

/// Returns a service's name as a key of TOML.
pub(crate) fn table_name(name: &str) -> String {
    if name.contains('.') { format!("{name:?}") } else { name.to_owned() }
}

fn client_name(file: &File) -> Option<Spanned<String>> {
    let image = file.workload.as_ref()?.image.as_ref()?;
    let WorkloadImage::Service { service } = image.get_ref() else { return None };
    Some(Spanned::new(image.span(), service.clone()))
}

fn service_names(config: &Config) -> Vec<String> {
    let services = config.document["services"].as_object();
    services.into_iter().flat_map(|services| services.keys()).cloned().collect()
}

/// Refuses the keys that need a Compose file.
fn check_without_compose(file: &File, client: Option<&Spanned<String>>) -> Result<(), Mistake> {
    if let Some(skip) = file.machines.values().find_map(|table| table.skip.as_ref()) {
        return mistake(skip, "`skip` is for the services of `compose`");
    }
    match client {
        Some(name) => mistake(name, "a service's image needs `compose`"),
        None => Ok(()),
    }
}

/// Refuses a table or a client that refers to no service.
fn check_names(
    file: &File,
    client: Option<&Spanned<String>>,
    config: &Config,
    active: &[String],
) -> Result<(), Mistake> {
    let unknown = |name: &Spanned<String>| {
        mistake(name, format!("there is no such service: expected one of {}", active.join(", ")))
    };

    // A table with `run` or `image` may describe a further machine.
    for (name, table) in &file.machines {
        let needs_service = table.run.is_none() && table.image.is_none() && !table.is_skipped();
        if needs_service && !active.contains(name.get_ref()) {
            return unknown(name);
        }
    }

    let skipped = file.machines.iter().filter(|(_, table)| table.is_skipped());
    for name in skipped.map(|(name, _)| name).chain(client) {
        if config.document["services"][name.get_ref()].is_null() {
            return unknown(name);
        }
    }
    Ok(())
}

/// Reads the active services, apart from those that are skipped or have no replicas.
fn read_services(
    system: &System,
    config: &Config,
    active: &[String],
    key: &Spanned<Paths>,
) -> Result<Services, Mistake> {
    let mut services = Services::new();
    for name in active {
        if system.file.machines.get(name.as_str()).is_some_and(GroupTable::is_skipped) {
            continue;
        }
        let service = read_service(system, config, name, key)?;
        if service.replicas != Some(0) {
            services.insert(name.clone(), service);
        }
    }

    if services.is_empty() {
        return mistake(key, "no service is left to run");
    }
    Ok(services)
}

fn read_service(
    system: &System,
    config: &Config,
    name: &str,
    key: &Spanned<Paths>,
) -> Result<Service, Mistake> {
    service::read(config, name, &system.passed).or_else(|why| {
        let table = table_name(name);
        let advice = format!("To leave it out, set `skip = true` in [machines.{table}]");
        mistake(key, format!("the service {name} cannot run. {why}. {advice}"))
    })
}

/// Removes the tables with `skip = true`, and returns their names.
fn remove_skipped(file: &mut File) -> Vec<String> {
    let skipped = file.machines.iter().filter(|(_, table)| table.is_skipped());
    let names = skipped.map(|(name, _)| name.get_ref().clone()).collect();
    file.machines.retain(|_, table| !table.is_skipped());
    names
}

/// Returns the override file that `docker compose` would read, unless it is among the `paths`.
fn unlisted_override(paths: &[PathBuf]) -> Option<PathBuf> {
    let path = canonical::override_of(&paths[0])?;
    paths.iter().all(|listed| listed.file_name() != path.file_name()).then_some(path)
}

/// Collects the services' secrets, their hashed settings, and a note on the ignored ones.
fn summarize(services: &Services, client: Option<&Service>) -> Composed {
    let mut composed = Composed::default();
    for service in services.values().chain(client) {
        composed.secrets.extend(service.secrets.clone());
    }

    for (name, service) in services {
        for (key, value) in &service.hashed {
            composed.hashed.insert(format!("the {key} of {name}"), value.clone());
        }
    }

    let ignored: BTreeSet<_> =
        services.values().flat_map(|service| &service.ignored).map(String::as_str).collect();
    if !ignored.is_empty() {
        let list = Vec::from_iter(ignored).join(", ");
        composed.notes.push(format!("these parts of the Compose file have no effect: {list}"));
    }
    composed
}
