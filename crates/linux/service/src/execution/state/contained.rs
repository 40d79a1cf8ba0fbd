//! A container that a run has created, with the settings of the test merged into its image's.

use crate::container::{Container, Mount};
use crate::execution::images::{Image, await_image};
use kernel::{ContainerId, Contents, Ownership, Program, Storage, Volume, control};
use std::path::Path;
use std::process::Command;

/// The signals that can ask a container to stop.
const SIGNALS: [(&str, i32); 11] = [
    ("HUP", libc::SIGHUP),
    ("INT", libc::SIGINT),
    ("QUIT", libc::SIGQUIT),
    ("ABRT", libc::SIGABRT),
    ("KILL", libc::SIGKILL),
    ("USR1", libc::SIGUSR1),
    ("USR2", libc::SIGUSR2),
    ("TERM", libc::SIGTERM),
    ("WINCH", libc::SIGWINCH),
    ("PWR", libc::SIGPWR),
    ("RTMIN+3", 37),
];

/// A container of this run.
#[derive(Clone)]
pub(in crate::execution) struct Contained {
    pub(in crate::execution) id: ContainerId,
    pub(in crate::execution) image: &'static Image,
    groups: Vec<u32>,
    hostname: String,
    /// The entrypoint and the command.
    arguments: Vec<String>,
    directory: String,
    variables: Vec<(String, String)>,
    pub(in crate::execution) health_check: Vec<String>,
    /// The name and the number of the signal that stops it.
    pub(in crate::execution) stop_signal: (&'static str, i32),
    /// Whether it listens on a port, once its first start has shown that.
    pub(in crate::execution) listens: Option<bool>,
}

impl Contained {
    /// Creates a container on a machine's disk, or else one for the clients.
    pub(in crate::execution) fn new(
        machine: Option<kernel::Id>,
        hostname: String,
        own: &Container,
        is_first_run: bool,
    ) -> Result<Self, String> {
        let image = await_image(own, is_first_run)?;
        let (own, defaults) = (own.clone(), image.defaults.clone());
        let is_replaced = |volume: &Mount| {
            own.mounts.iter().any(|mount| Path::new(&mount.path) == Path::new(&volume.path))
        };
        let inherited = defaults.mounts.into_iter().filter(|volume| !is_replaced(volume));
        let volumes = inherited.chain(own.mounts.iter().cloned()).map(volume_of).collect();
        let directory = own.directory.or(defaults.directory).unwrap_or_default();
        let directory = format!("/{}", directory.trim_start_matches('/'));
        let command = own.command.or(defaults.command.filter(|_| own.entrypoint.is_none()));
        let signal = own.stop_signal.or(defaults.stop_signal).unwrap_or("TERM".into());
        let is_named = |(name, number): &(&str, i32)| {
            signal.to_uppercase().trim_start_matches("SIG") == *name || signal == number.to_string()
        };
        let stop_signal = SIGNALS.into_iter().find(is_named);
        let hostname = own.hostname.filter(|_| machine.is_some()).unwrap_or(hostname);
        let root = kernel::Container {
            files: image.files,
            volumes,
            directory: directory.clone(),
            hostname: hostname.clone(),
            is_read_only: own.is_read_only,
            has_init: own.has_init,
            hosts: own.hosts,
            keeps_stdin_open: own.keeps_stdin_open,
        };
        let added = own.groups.iter().map(|name| {
            let known = image.group_ids.get(name).copied().or(name.parse().ok());
            known.ok_or(format!("its image has no group {name:?}"))
        });
        Ok(Self {
            stop_signal: stop_signal
                .ok_or(format!("the stop signal {signal:?} is not supported"))?,
            id: control::container(machine, root)?,
            arguments: own
                .entrypoint
                .or(defaults.entrypoint)
                .into_iter()
                .chain(command)
                .flatten()
                .collect(),
            variables: [defaults.variables, own.variables].concat(),
            health_check: own.health_check.or(defaults.health_check).unwrap_or_default(),
            groups: [&image.groups[..], &added.collect::<Result<Vec<_>, _>>()?].concat(),
            image,
            hostname,
            directory,
            listens: (!own.exposes_ports && !image.exposes_ports).then_some(false),
        })
    }

    /// Returns a program that runs a command here, as `docker exec` would.
    pub(in crate::execution) fn program(&self, command: &Command) -> Program {
        let mut merged = Command::new(command.get_program());
        merged.args(command.get_args()).env("HOSTNAME", &self.hostname);
        merged.envs(self.variables.iter().map(|(name, value)| (name, value)));
        for (name, value) in command.get_envs() {
            match value {
                Some(value) => merged.env(name, value),
                None => merged.env_remove(name),
            };
        }
        let inside = command.get_current_dir().unwrap_or(".".as_ref());
        merged.current_dir(Path::new(&self.directory).join(inside));
        let Image { home, user, .. } = self.image;
        Program::new(&merged, home.as_ref()).in_container(self.id, *user, &self.groups)
    }

    /// Returns the entrypoint with its command, unless both are empty.
    pub(in crate::execution) fn entrypoint(&self) -> Option<Command> {
        command_of(&self.arguments)
    }

    /// Returns whether a command is the entrypoint, rather than one of the test's own.
    pub(in crate::execution) fn is_entrypoint(&self, command: &Command) -> bool {
        let words = std::iter::once(command.get_program()).chain(command.get_args());
        words.eq(self.arguments.iter().map(String::as_str))
    }
}

pub(in crate::execution) fn command_of(words: &[String]) -> Option<Command> {
    let (program, arguments) = words.split_first()?;
    let mut command = Command::new(program);
    command.args(arguments);
    Some(command)
}

fn volume_of(
    Mount { path, host, bytes, is_memory, shared, is_read_only, access }: Mount,
) -> Volume {
    let storage = match shared {
        Some((name, true)) => Storage::Published(name),
        Some((name, false)) => Storage::Shared(name),
        None if is_memory => Storage::Memory,
        None => Storage::Disk,
    };
    let access = access.map(|[mode, user, group]| (mode, Ownership { user, group }));
    let contents = host.map(Contents::Host).or(bytes.map(Contents::Bytes));
    Volume { path, storage, contents: contents.unwrap_or(Contents::Image), is_read_only, access }
}
