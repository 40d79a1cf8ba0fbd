//! Makes a machine of each service in a Compose file.

mod additions;
pub(crate) mod build;
mod canonical;
pub(crate) mod draft;
mod mounts;
mod service;

pub(crate) use additions::{Composed, Condition, Managed};

use crate::config::file::{Count, File, Group, Restart, Time, WorkloadImage, is_reserved};
use crate::config::mistake::{Mistake, mistake};
use ::service::Container;
use ::service::lifecycle::{Policy, Rules};
use serde_json::Value;
use service::Service;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use toml::Spanned;

/// Adds the services of the file's `compose` to its machines.
pub(crate) fn apply(file: &mut File) -> Result<(), Mistake> {
    let of_workload =
        file.workload.as_ref().and_then(|workload| workload.image.clone()).and_then(|image| {
            let WorkloadImage::Service { service } = image.get_ref() else { return None };
            Some(Spanned::new(image.span(), service.clone()))
        });
    let Some(key) = file.compose.clone() else {
        let skip = file.machines.values().find_map(|group| group.skip.as_ref());
        skip.map_or(Ok(()), |skip| mistake(skip, "`skip` is for the services of `compose`"))?;
        return of_workload
            .map_or(Ok(()), |name| mistake(&name, "a service's image needs `compose`"));
    };
    let paths: Vec<PathBuf> = key.get_ref().all().iter().map(PathBuf::from).collect();
    let read = |flags: &[&str]| {
        canonical::read(&paths, &file.passed, flags).or_else(|why| mistake(&key, why))
    };
    let mut config = read(&[])?;
    let active: Vec<_> = config.document["services"]
        .as_object()
        .into_iter()
        .flatten()
        .map(|entry| entry.0.clone())
        .collect();
    // A profile keeps `docker compose up` from starting the workload's service.
    if of_workload.iter().any(|name| !active.contains(name.get_ref())) {
        config = read(&["--profile", "*"])?;
    }
    let tables = file
        .machines
        .iter()
        .filter(|(_, group)| group.run.is_none() && group.image.is_none() && !group.is_skipped());
    let skipped = file.machines.iter().filter(|(_, group)| group.is_skipped()).map(|entry| entry.0);
    let missing = skipped
        .chain(&of_workload)
        .find(|name| config.document["services"][name.get_ref()].is_null());
    if let Some(name) =
        tables.map(|entry| entry.0).find(|name| !active.contains(name.get_ref())).or(missing)
    {
        return mistake(
            name,
            format!("there is no such service: expected one of {}", active.join(", ")),
        );
    }
    let read = |name: &str| {
        service::read(&config, name, &file.passed).or_else(|why| {
            let advice =
                format!("To leave it out, set `skip = true` in [machines.{}]", table_name(name));
            mistake(&key, format!("the service {name} cannot run. {why}. {advice}"))
        })
    };
    let is_skipped = |name: &str| file.machines.get(name).is_some_and(Group::is_skipped);
    let mut services = BTreeMap::new();
    for name in active.iter().filter(|name| !is_skipped(name)) {
        services.extend(
            Some((name.clone(), read(name)?)).filter(|(_, service)| service.replicas != Some(0)),
        );
    }
    if services.is_empty() {
        return mistake(&key, "no service is left to run");
    }
    let client = of_workload.as_ref().map(|name| read(name.get_ref())).transpose()?;

    let skipped = file
        .machines
        .keys()
        .map(|name| name.get_ref().clone())
        .filter(|name| is_skipped(name))
        .collect();
    file.machines.retain(|_, group| !group.is_skipped());
    for (name, service) in &services {
        let group = file.machines.entry(Spanned::new(key.span(), name.clone())).or_default();
        merge(group, name, service, &services, &key)?;
        add_names(group, name, &config.document, &services);
        let written =
            service.volumes.iter().filter(|volume| volume.is_writer && !volume.source.is_empty());
        group.managed.volumes = written.map(|volume| volume.source.clone()).collect();
    }
    let writers = writers(file, &services);
    let counted =
        services.iter().map(|(name, service)| (service, file.machines[name.as_str()].count()));
    let mut mounts = BTreeMap::<_, u16>::new();
    for (service, count) in counted.chain(client.iter().map(|client| (client, 2))) {
        service
            .volumes
            .iter()
            .for_each(|volume| *mounts.entry(&*volume.source).or_default() += count);
    }
    let is_shared = |source: &str| !source.is_empty() && mounts[source] > 1;
    for (name, service) in &services {
        let group = file.machines.get_mut(name.as_str()).expect("it has been added");
        let is_server = |source: &str| writers.get(source).is_some_and(|names| *names == [name]);
        group.managed.shares_volume = service
            .volumes
            .iter()
            .any(|volume| is_shared(&volume.source) && !volume.source.starts_with('/'));
        group.container = Some(container(service, is_shared, is_server));
    }
    if let Some((workload, client)) = file.workload.as_mut().zip(client.as_ref()) {
        workload.container = Some(container(client, is_shared, |_| false));
    }
    file.composed = summarize(&services, client.as_ref(), &writers);
    (file.composed.skipped, file.composed.private) = (skipped, config.secrets);
    file.composed.warnings.extend(config.warnings);
    file.composed.unread = canonical::override_of(&paths[0])
        .filter(|path| paths.iter().all(|listed| listed.file_name() != path.file_name()));
    let used = services.into_keys().filter(|name| file.machines[name.as_str()].image.is_none());
    let services = used.chain(of_workload.map(Spanned::into_inner)).collect();
    file.composed.builds = build::Plan {
        files: paths,
        directory: config.directory,
        document: config.document,
        dotenv: config.dotenv,
        services,
    };
    Ok(())
}

/// Returns a service's name as a key of TOML.
pub(crate) fn table_name(name: &str) -> String {
    if name.contains('.') { format!("{name:?}") } else { name.to_owned() }
}

/// Fills in the keys that a machine's own table does not have.
fn merge<T>(
    group: &mut Group,
    name: &str,
    service: &Service,
    all: &BTreeMap<String, Service>,
    at: &Spanned<T>,
) -> Result<(), Mistake> {
    let spanned = |text: &str| Spanned::new(at.span(), text.to_owned());
    group.is_service = true;
    group.is_stock = !service.is_built;
    if let Some(replicas @ 2..) = service.replicas.filter(|_| group.count.is_none()) {
        let too_many = |why| mistake(at, format!("the replicas of {name}: {why}"));
        group.count = Some(Count::new(replicas).or_else(too_many)?);
    }
    let holders =
        all.values().filter(|other| other.address.is_some() && other.address == service.address);
    if holders.count() * usize::from(group.count()) > 1 {
        return mistake(at, format!("another machine has the `ipv4_address` of {name}"));
    }
    let links = all.values().flat_map(|service| &service.links).filter(|(_, to)| to == name);
    let aliases = service.aliases.iter().chain(links.map(|(alias, _)| alias));
    let mut aliases: BTreeSet<_> = aliases.map(|alias| alias.to_lowercase()).collect();
    match group.count() {
        1 => aliases.remove(&name.to_lowercase()),
        _ => aliases.insert(name.to_lowercase()),
    };
    aliases.retain(|alias| group.aliases.iter().all(|own| own.get_ref() != alias));
    group.aliases.extend(aliases.iter().map(|alias| spanned(alias)));
    for (other, condition) in service.needs.iter().filter(|need| all.contains_key(need.0)) {
        if !group.after.contains(&spanned(other)) {
            group.after.push(spanned(other));
            group.managed.conditions.insert(other.clone(), *condition);
        }
    }
    let policy = service.rules.restart.unwrap_or_default();
    group.managed.has_fixed_address = service.address.is_some();
    group.managed.rules = Rules {
        restart: group.restart.is_none().then_some(policy),
        may_finish: policy != Policy::Always
            && group.job.is_none()
            && group.ready.is_none()
            && service.rules.ports.is_empty(),
        mixes_stops: group.stop_grace.is_none(),
        // The machine's own `ready` replaces them.
        ports: service.rules.ports.iter().filter(|_| group.ready.is_none()).cloned().collect(),
        health: service.rules.health,
    };
    group.job.get_or_insert(
        all.values().any(|other| other.needs.get(name) == Some(&Condition::Completed)),
    );
    group.restart.get_or_insert(match policy {
        Policy::Never => Restart::Any(false),
        Policy::OnFailure(_) => Restart::OnFailure,
        Policy::Always => Restart::Any(true),
    });
    group.stop_grace = group.stop_grace.or(service.stop_grace.map(Time));
    Ok(())
}

/// Adds the names that Docker gives a service's containers. Its machines get another name if its
/// own is not a valid one, or is taken.
fn add_names(group: &mut Group, name: &str, document: &Value, all: &BTreeMap<String, Service>) {
    let is_replica = |other: &str| {
        other.rsplit_once('-').is_some_and(|parts| {
            parts.0 == name && parts.1.parse().is_ok_and(|n: u16| n <= group.count())
        })
    };
    let clashes = |other: &String| {
        group.count.is_some() && is_replica(other)
            || **other < *name && other.eq_ignore_ascii_case(name)
    };
    if is_reserved(name, group.count.is_some())
        || name.len() > 60
        || !name.contains(char::is_alphabetic)
        || all.keys().any(clashes)
    {
        let hash = name.bytes().fold(0, |hash, byte| node::mix(hash, byte.into())) >> 48;
        group.managed.renamed = Some(if name.len() > 50 {
            format!("{name:.50}_{hash:x}")
        } else {
            format!("{name}_service")
        });
    }
    let (project, keys) =
        (document["name"].as_str().unwrap_or("tribunal"), &document["services"][name]);
    let networks = keys["networks"].as_object().into_iter().flat_map(|all| all.keys());
    let networks: Vec<_> =
        networks.filter_map(|key| document["networks"][key]["name"].as_str()).collect();
    // A link adds that name even to a container that has another.
    let is_numbered = keys["container_name"].is_null()
        || all.values().flat_map(|service| &service.links).any(|link| link.1 == name);
    for number in 1..=group.count() {
        let container = is_numbered.then(|| format!("{project}-{name}-{number}"));
        let own: Vec<_> = container.into_iter().chain([name.to_owned()]).collect();
        let plain = own.iter().chain(group.aliases.iter().map(Spanned::get_ref));
        let qualified =
            plain.flat_map(|name| networks.iter().map(move |network| format!("{name}.{network}")));
        group.managed.names.push(qualified.chain(own.clone()).collect());
    }
}

/// Returns the servers that may write each volume, once for each replica. Jobs do not count.
fn writers<'a>(
    file: &File,
    services: &'a BTreeMap<String, Service>,
) -> BTreeMap<&'a str, Vec<&'a String>> {
    let mut writers = BTreeMap::<_, Vec<_>>::new();
    for (name, service) in services {
        let group = &file.machines[name.as_str()];
        let own =
            service.volumes.iter().filter(|volume| volume.is_writer && !volume.source.is_empty());
        for source in own.map(|volume| volume.source.as_str()).collect::<BTreeSet<_>>() {
            let count = if group.is_job() { 0 } else { group.count().into() };
            writers.entry(source).or_default().extend(std::iter::repeat_n(name, count));
        }
    }
    writers
}

/// Returns a service's container. A volume is on its disk if it is the only server that writes it.
fn container(
    service: &Service,
    is_shared: impl Fn(&str) -> bool,
    is_only_writer: impl Fn(&str) -> bool,
) -> Container {
    let mut published = BTreeSet::new();
    service.volumes.iter().fold(service.container.clone(), |container, volume| {
        container.mount(match (&*volume.source, volume.mount.clone()) {
            (source, mount) if !is_shared(source) => mount,
            (source, mount) if is_only_writer(source) && published.insert(source) => {
                mount.published(source)
            }
            (source, mount) => mount.shared(source),
        })
    })
}

fn summarize(
    services: &BTreeMap<String, Service>,
    client: Option<&Service>,
    writers: &BTreeMap<&str, Vec<&String>>,
) -> Composed {
    let mut composed = Composed::default();
    for (name, service) in services {
        composed.secrets.extend(service.secrets.clone());
        let hashed = service.hashed.iter();
        composed
            .hashed
            .extend(hashed.map(|(key, value)| (format!("the {key} of {name}"), value.clone())));
    }
    composed.secrets.extend(client.into_iter().flat_map(|client| client.secrets.clone()));
    let ignored: BTreeSet<_> =
        services.values().flat_map(|service| &service.ignored).map(String::as_str).collect();
    if !ignored.is_empty() {
        let list = Vec::from_iter(ignored).join(", ");
        composed.notes.push(format!("these parts of the Compose file have no effect: {list}"));
    }
    for (source, all) in writers.iter().filter(|(_, all)| all.len() > 1) {
        let inside = std::path::Path::new(source).strip_prefix(crate::shell::project());
        let name = inside.map_or((*source).to_owned(), |path| format!("./{}", path.display()));
        composed.diskless.push((name, all.iter().copied().cloned().collect()));
    }
    composed
}
