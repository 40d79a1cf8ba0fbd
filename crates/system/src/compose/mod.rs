//! Makes a machine of each service in a Compose file.

mod config;
pub(crate) mod draft;
mod service;

use crate::file::{Count, File, Group, Restart, Time, WorkloadImage};
use crate::validate::{Mistake, mistake};
use ::service::Container;
use image::Build;
use service::Service;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use toml::Spanned;

/// What a Compose file contributes besides the machines.
#[derive(Default)]
pub(crate) struct Composed {
    pub(crate) builds: Vec<Build>,
    pub(crate) secrets: BTreeMap<String, String>,
    /// The settings of which a saved case has hashes.
    pub(crate) hashed: BTreeMap<String, String>,
    pub(crate) warnings: Vec<String>,
    pub(crate) skipped: Vec<String>,
    /// The volumes that are on no machine's disk, each with the servers that may write it.
    pub(crate) diskless: Vec<(String, String)>,
    /// The secrets from `.env` and `env_file`, with their names.
    pub(crate) private: Vec<(String, String)>,
    /// The lines for the report.
    pub(crate) notes: Vec<String>,
}

/// Adds the services of the file's `compose` to its machines.
pub(crate) fn apply(file: &mut File) -> Result<(), Mistake> {
    let of_workload = file.workload.as_ref().and_then(|it| it.image.clone()).and_then(|image| {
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
    let config = config::read(&paths, &file.passed).or_else(|why| mistake(&key, why))?;
    let names: Vec<_> =
        config.document["services"].as_object().into_iter().flatten().map(|it| it.0).collect();
    let tables = file.machines.iter().filter(|(_, it)| it.run.is_none() && it.image.is_none());
    if let Some(name) =
        tables.map(|it| it.0).chain(&of_workload).find(|it| !names.contains(&it.get_ref()))
    {
        let names: Vec<_> = names.iter().map(|it| it.as_str()).collect();
        return mistake(
            name,
            format!("there is no such service: expected one of {}", names.join(", ")),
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
    for name in names.into_iter().filter(|name| !is_skipped(name)) {
        services.extend(Some((name.clone(), read(name)?)).filter(|(_, it)| it.replicas != Some(0)));
    }
    if services.is_empty() {
        return mistake(&key, "no service is left to run");
    }
    let client = of_workload.map(|name| read(name.get_ref())).transpose()?;

    let skipped =
        file.machines.keys().map(|it| it.get_ref().clone()).filter(|it| is_skipped(it)).collect();
    file.machines.retain(|_, group| !group.is_skipped());
    for (name, service) in &services {
        let group = file.machines.entry(Spanned::new(key.span(), name.clone())).or_default();
        merge(group, name, service, &services, &key)?;
    }
    let writers = writers(file, &services);
    let counted = services.iter().map(|(name, it)| (it, file.machines[name.as_str()].count()));
    let mut mounts = BTreeMap::<_, u16>::new();
    for (service, count) in counted.chain(client.iter().map(|client| (client, 2))) {
        service.volumes.iter().for_each(|it| *mounts.entry(&*it.source).or_default() += count);
    }
    let is_shared = |source: &str| !source.is_empty() && mounts[source] > 1;
    for (name, service) in &services {
        let group = file.machines.get_mut(name.as_str()).expect("it has been added");
        let is_server = |source: &str| writers.get(source).is_some_and(|it| *it == [name]);
        group.container = Some(container(service, is_shared, is_server));
    }
    if let Some((workload, client)) = file.workload.as_mut().zip(client.as_ref()) {
        workload.container = Some(container(client, is_shared, |_| false));
    }
    file.composed = summarize(file, &services, client.as_ref(), &writers);
    (file.composed.skipped, file.composed.private) = (skipped, config.secrets);
    file.composed.warnings.extend(config.warnings);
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
    group.is_stock = service.build.is_none();
    if let Some(replicas @ 2..) = service.replicas.filter(|_| group.count.is_none()) {
        let too_many = |why| mistake(at, format!("the replicas of {name}: {why}"));
        group.count = Some(Count::new(replicas).or_else(too_many)?);
    }
    let holders = all.values().filter(|it| it.address.is_some() && it.address == service.address);
    if holders.count() * usize::from(group.count()) > 1 {
        return mistake(at, format!("another machine has the `ipv4_address` of {name}"));
    }
    let links = all.values().flat_map(|it| &it.links).filter(|(_, to)| to == name);
    let aliases = service.aliases.iter().chain(links.map(|(alias, _)| alias));
    let mut aliases: BTreeSet<_> = aliases.map(|alias| alias.to_lowercase()).collect();
    match group.count() {
        1 => aliases.remove(&name.to_lowercase()),
        _ => aliases.insert(name.to_lowercase()),
    };
    aliases.retain(|alias| group.aliases.iter().all(|own| own.get_ref() != alias));
    group.aliases.extend(aliases.iter().map(|alias| spanned(alias)));
    group
        .after
        .extend(service.needs.keys().filter(|it| all.contains_key(*it)).map(|it| spanned(it)));
    group.job.get_or_insert(all.values().any(|other| other.needs.get(name) == Some(&true)));
    group.restart.get_or_insert(match &*service.restart {
        "" | "no" | "none" => Restart::Any(false),
        policy if policy.starts_with("on-failure") => Restart::OnFailure,
        _ => Restart::Any(true),
    });
    group.stop_grace = group.stop_grace.or(service.stop_grace.map(Time));
    Ok(())
}

/// Returns the servers that may write each volume, once for each replica. Jobs do not count.
fn writers<'a>(
    file: &File,
    services: &'a BTreeMap<String, Service>,
) -> BTreeMap<&'a str, Vec<&'a String>> {
    let mut writers = BTreeMap::<_, Vec<_>>::new();
    for (name, service) in services {
        let group = &file.machines[name.as_str()];
        let own = service.volumes.iter().filter(|it| !it.is_read_only && !it.source.is_empty());
        for source in own.map(|it| it.source.as_str()).collect::<BTreeSet<_>>() {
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
    file: &File,
    services: &BTreeMap<String, Service>,
    client: Option<&Service>,
    writers: &BTreeMap<&str, Vec<&String>>,
) -> Composed {
    let mut composed = Composed::default();
    let has_own_image = |name: &str| file.machines[name].image.is_some();
    let built =
        services.iter().filter(|(name, _)| !has_own_image(name)).map(|(_, it)| it).chain(client);
    for build in built.filter_map(|it| it.build.clone()) {
        let mut all = composed.builds.iter_mut();
        match all.find(|it| it.context == build.context && it.options == build.options) {
            Some(same) if same.names.contains(&build.names[0]) => {}
            Some(same) => same.names.extend(build.names),
            None => composed.builds.push(build),
        }
    }
    for (name, service) in services {
        composed.secrets.extend(service.secrets.clone());
        let hashed = service.hashed.iter();
        composed
            .hashed
            .extend(hashed.map(|(key, it)| (format!("the {key} of {name}"), it.clone())));
    }
    composed.secrets.extend(client.into_iter().flat_map(|it| it.secrets.clone()));
    let ignored: BTreeSet<_> =
        services.values().flat_map(|it| &it.ignored).map(String::as_str).collect();
    if !ignored.is_empty() {
        let list = Vec::from_iter(ignored).join(", ");
        composed.notes.push(format!("these parts of the Compose file have no effect: {list}"));
    }
    for (source, all) in writers.iter().filter(|(_, all)| all.len() > 1) {
        let inside = std::path::Path::new(source).strip_prefix(crate::shell::project());
        let name = inside.map_or((*source).to_owned(), |path| format!("./{}", path.display()));
        composed.diskless.push((name, Vec::from_iter(all.iter().map(|it| it.as_str())).join(", ")));
    }
    composed
}
