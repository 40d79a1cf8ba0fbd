//! Decides where each volume of a Compose project is, because each machine has a disk of its own.
//!
//! | mounted by | written by | the volume is |
//! |---|---|---|
//! | one container | | on that machine's disk |
//! | several | one server | on that server's disk, which *publishes* it to the others |
//! | several | no server, or several | on no disk, so no disk fault hits it |
//!
//! A *server* is a machine that does not run a one-off job. A volume is identified by its *source*:
//! its name, or its path on the host.

use super::Services;
use super::service::Service;
use crate::config::file::File;
use service::Container;
use std::collections::{BTreeMap, BTreeSet};

/// The users of each volume, by its source.
pub(super) struct Volumes<'a> {
    /// The sources that have several mounts.
    shared: BTreeSet<&'a str>,
    /// For each source, the names of the servers that may write it, once for each replica.
    writers: BTreeMap<&'a str, Vec<&'a str>>,
}

impl<'a> Volumes<'a> {
    /// Counts the users. `file` must have a table for each service.
    pub(super) fn new(file: &File, services: &'a Services, client: Option<&'a Service>) -> Self {
        let mut mounted = BTreeSet::new();
        let mut shared = BTreeSet::new();
        let mut writers = BTreeMap::<_, Vec<_>>::new();

        for (name, service) in services {
            let table = &file.machines[name.as_str()];
            for source in service.volume_sources() {
                if !mounted.insert(source) || table.count() > 1 {
                    shared.insert(source);
                }
            }

            let servers = if table.is_job() { 0 } else { table.count().into() };
            for source in BTreeSet::from_iter(service.written_volumes()) {
                let replicas = std::iter::repeat_n(name.as_str(), servers);
                writers.entry(source).or_default().extend(replicas);
            }
        }

        // The workload's container is not a machine, so it has no disk for its volumes.
        shared.extend(client.into_iter().flat_map(Service::volume_sources));
        Self { shared, writers }
    }

    /// Returns whether a service shares a named volume, which an image can fill.
    pub(super) fn has_shared_volume(&self, service: &Service) -> bool {
        let is_named = |source: &str| !source.starts_with('/');
        service.volume_sources().any(|source| self.shared.contains(source) && is_named(source))
    }

    /// Returns a service's container with its mounts. The workload's container has no `name`.
    pub(super) fn container(&self, service: &Service, name: Option<&str>) -> Container {
        let is_only_writer = |source: &str| match self.writers.get(source).map(Vec::as_slice) {
            Some([writer]) => Some(*writer) == name,
            _ => false,
        };

        let mut container = service.container.clone();
        // If a service mounts a volume twice, the first mount publishes it.
        let mut published = BTreeSet::new();
        for volume in &service.volumes {
            let source = volume.source.as_str();
            let mount = volume.mount.clone();
            container = container.mount(if !self.shared.contains(source) {
                mount
            } else if is_only_writer(source) && published.insert(source) {
                mount.published(source)
            } else {
                mount.shared(source)
            });
        }
        container
    }
}
