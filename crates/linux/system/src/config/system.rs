//! A system under test: the keys of its `tribunal.toml`, and what is derived from them.
//!
//! [`load`](super::load) builds it from the file, the Compose file and the shell's variables. After
//! that, only its [`Running`] part changes.

use super::compose::{Composed, Managed};
use super::file::{File, GroupTable, Restart};
use super::running::Running;
use service::Container;
use service::lifecycle::Policy;
use std::collections::BTreeMap;
use toml::Spanned;

/// A loaded `tribunal.toml`.
pub(crate) struct System {
    /// The file's keys, with those that loading adds, such as a table for each Compose service.
    pub(crate) file: File,
    /// The text of the `tribunal.toml`.
    pub(crate) text: String,
    /// The shell's variables that `pass_env` names.
    pub(crate) passed: BTreeMap<String, String>,
    /// The names and values from [`search`](super::secrets::search).
    pub(crate) found_secrets: Vec<(String, String)>,
    pub(crate) composed: Composed,
    /// The container in which the workload's commands run. Without one, they run on the host.
    pub(crate) workload_container: Option<Container>,
    /// The warnings that came up during loading.
    pub(crate) warnings: Vec<String>,
    pub(crate) running: Running,
    /// An entry for each table of `file.machines`, under the same name.
    pub(super) derived: BTreeMap<String, Derived>,
}

/// What loading has derived for one group of machines.
#[derive(Default)]
pub(super) struct Derived {
    pub(super) container: Option<Container>,
    pub(super) managed: Managed,
}

/// Machines that run the same program: their table, together with what is derived for them.
#[derive(Clone, Copy)]
pub(crate) struct Group<'a> {
    /// The name of the table, with its position in the text.
    pub(crate) key: &'a Spanned<String>,
    pub(crate) table: &'a GroupTable,
    /// The container that the table's `image`, or its Compose service, describes.
    pub(crate) container: Option<&'a Container>,
    pub(crate) managed: &'a Managed,
}

/// The exits after which a group's program starts again.
pub(crate) enum Restarts<'a> {
    Never,
    Always,
    /// Restarts after an exit with a status other than 0.
    OnFailure,
    OnStatuses(&'a [u8]),
}

impl System {
    /// Creates a system for which nothing has been derived yet.
    pub(super) fn new(file: File, text: &str) -> Self {
        let names = file.machines.keys().map(|name| name.get_ref().clone());
        Self {
            derived: names.map(|name| (name, Derived::default())).collect(),
            running: Running::new(&file),
            file,
            text: text.to_owned(),
            passed: BTreeMap::new(),
            found_secrets: Vec::new(),
            composed: Composed::default(),
            workload_container: None,
            warnings: Vec::new(),
        }
    }

    /// Iterates over the groups, in the order of their names.
    pub(crate) fn groups(&self) -> impl Iterator<Item = Group<'_>> {
        self.file.machines.iter().map(|(key, table)| {
            let Derived { container, managed } = &self.derived[key.get_ref()];
            Group { key, table, container: container.as_ref(), managed }
        })
    }

    /// Returns the group that clients call, if the workload's `servers` names one.
    pub(crate) fn servers(&self) -> Option<Group<'_>> {
        let name = self.file.workload.as_ref()?.servers.as_ref()?;
        self.groups().find(|group| group.key == name)
    }
}

impl<'a> Group<'a> {
    /// Returns the name of its table.
    pub(crate) fn name(self) -> &'a str {
        self.key.get_ref()
    }

    /// Returns the name of its machines, which differs only for a renamed Compose service.
    pub(crate) fn host(self) -> &'a str {
        self.managed.renamed.as_deref().unwrap_or(self.name())
    }

    /// Returns the name of one machine: `db` if it is alone in its group, or else such as `db-2`.
    pub(crate) fn machine_name(self, number: u16) -> String {
        let host = self.host();
        if self.count() == 1 { host.to_owned() } else { format!("{host}-{number}") }
    }

    pub(crate) fn count(self) -> u16 {
        self.table.count()
    }

    pub(crate) fn is_job(self) -> bool {
        self.table.is_job()
    }

    /// Returns when its program restarts: as its table says, or else as its Compose service does.
    pub(crate) fn restarts(self) -> Restarts<'a> {
        match (&self.table.restart, self.managed.rules.restart) {
            (Some(Restart::Any(false)), _) | (None, None | Some(Policy::Never)) => Restarts::Never,
            (Some(Restart::Any(true)), _) | (None, Some(Policy::Always)) => Restarts::Always,
            (Some(Restart::Statuses(statuses)), _) => Restarts::OnStatuses(statuses),
            (None, Some(Policy::OnFailure(_))) => Restarts::OnFailure,
        }
    }
}
