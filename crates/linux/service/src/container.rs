//! The API for machines that are container images.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

/// A container image, and the settings that override its own, as the flags of `docker run` do.
///
/// # Examples
///
/// ```no_run
/// # use service::{Container, Trial};
/// # async fn body(trial: Trial) {
/// let db = trial.node("db");
/// db.use_container(&Container::new("postgres:17").env("POSTGRES_PASSWORD", "secret"));
/// db.prepare().await;
/// db.run_entrypoint();
/// db.wait_until_healthy().await;
/// # }
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[must_use]
pub struct Container {
    pub(crate) image: String,
    pub(crate) user: Option<String>,
    pub(crate) entrypoint: Option<Vec<String>>,
    pub(crate) command: Option<Vec<String>>,
    pub(crate) directory: Option<String>,
    pub(crate) variables: Vec<(String, String)>,
    pub(crate) mounts: Vec<Mount>,
    pub(crate) health_check: Option<Vec<String>>,
    pub(crate) stop_signal: Option<String>,
    pub(crate) hostname: Option<String>,
    pub(crate) address: Option<Ipv4Addr>,
    pub(crate) is_read_only: bool,
    pub(crate) has_init: bool,
    pub(crate) exposes_ports: bool,
    pub(crate) label: Option<String>,
    pub(crate) hosts: Vec<(String, IpAddr)>,
    pub(crate) groups: Vec<String>,
    pub(crate) keeps_stdin_open: bool,
}

fn strings(words: impl IntoIterator<Item: Into<String>>) -> Option<Vec<String>> {
    Some(words.into_iter().map(Into::into).collect())
}

impl Container {
    /// Names an image: `docker-archive:FILE` or `oci:DIRECTORY:TAG`, relative to the package, or a
    /// name that docker, podman or skopeo can find.
    pub fn new(image: impl Into<String>) -> Self {
        Self { image: image.into(), ..Self::default() }
    }

    /// Replaces the image, and keeps the other settings.
    pub fn image(self, image: impl Into<String>) -> Self {
        Self { image: image.into(), label: None, ..self }
    }

    /// Sets the user, as `NAME`, `UID`, `NAME:GROUP` or `UID:GID`.
    pub fn user(self, user: impl Into<String>) -> Self {
        Self { user: Some(user.into()), ..self }
    }

    /// Replaces the entrypoint. The image's command then no longer applies.
    pub fn entrypoint(self, words: impl IntoIterator<Item: Into<String>>) -> Self {
        Self { entrypoint: strings(words), ..self }
    }

    /// Replaces the command, which follows the entrypoint.
    pub fn command(self, words: impl IntoIterator<Item: Into<String>>) -> Self {
        Self { command: strings(words), ..self }
    }

    /// Sets the working directory.
    pub fn current_dir(self, directory: impl Into<String>) -> Self {
        Self { directory: Some(directory.into()), ..self }
    }

    /// Sets an environment variable.
    pub fn env(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.variables.push((name.into(), value.into()));
        self
    }

    /// Adds a mount. It replaces the image's volume at the same path.
    pub fn mount(mut self, mount: Mount) -> Self {
        self.mounts.push(mount);
        self
    }

    /// Replaces the health check's program and arguments. An empty list disables it.
    pub fn health_check(self, words: impl IntoIterator<Item: Into<String>>) -> Self {
        Self { health_check: strings(words), ..self }
    }

    /// Sets the signal that asks the container to stop, such as `SIGINT`.
    pub fn stop_signal(self, signal: impl Into<String>) -> Self {
        Self { stop_signal: Some(signal.into()), ..self }
    }

    /// Sets the container's own hostname. Other machines can resolve that name only after
    /// `Machine::add_alias`.
    pub fn hostname(self, name: impl Into<String>) -> Self {
        Self { hostname: Some(name.into()), ..self }
    }

    /// Sets the address of the container's machine, which must be outside 10.1.0.0/16.
    pub fn address(self, address: Ipv4Addr) -> Self {
        Self { address: Some(address), ..self }
    }

    /// Adds a line to the container's `/etc/hosts`.
    pub fn host(mut self, name: impl Into<String>, address: IpAddr) -> Self {
        self.hosts.push((name.into(), address));
        self
    }

    /// Adds the container's user to further groups, by their names or numbers.
    pub fn groups(self, groups: impl IntoIterator<Item: Into<String>>) -> Self {
        Self { groups: strings(groups).unwrap_or_default(), ..self }
    }

    /// Makes the entrypoint's standard input stay open, so that a read blocks.
    pub fn open_stdin(self) -> Self {
        Self { keeps_stdin_open: true, ..self }
    }

    /// Makes the container's root file system read-only, apart from its mounts.
    pub fn read_only(self) -> Self {
        Self { is_read_only: true, ..self }
    }

    /// Makes the entrypoint PID 2, below an init that reaps orphans.
    pub fn init(self) -> Self {
        Self { has_init: true, ..self }
    }

    /// Declares that the container listens on a port, even if its image exposes none.
    pub fn expose(self) -> Self {
        Self { exposes_ports: true, ..self }
    }

    /// Sets the name under which saved cases record the image. Use this if the image's own name
    /// differs between checkouts.
    pub fn label(self, label: impl Into<String>) -> Self {
        Self { label: Some(label.into()), ..self }
    }
}

/// A file system that is mounted in a [`Container`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[must_use]
pub struct Mount {
    pub(crate) path: String,
    pub(crate) host: Option<PathBuf>,
    pub(crate) bytes: Option<Vec<u8>>,
    /// A file's mode, user and group.
    pub(crate) access: Option<[u32; 3]>,
    pub(crate) is_memory: bool,
    /// The name under which containers share it, and whether its files are on this machine's disk.
    pub(crate) shared: Option<(String, bool)>,
    pub(crate) is_read_only: bool,
}

impl Mount {
    /// Creates a volume on the machine's disk, which starts with the image's files at its path.
    pub fn volume(path: impl Into<String>) -> Self {
        Self { path: path.into(), ..Self::default() }
    }

    /// Creates a volume that starts as a copy of a file or a directory of the host. Writes never
    /// reach the host. A relative `host` path starts at the package.
    pub fn bind(host: impl Into<PathBuf>, path: impl Into<String>) -> Self {
        Self { host: Some(host.into()), ..Self::volume(path) }
    }

    /// Creates a read-only file with these contents.
    pub fn file(path: impl Into<String>, bytes: impl Into<Vec<u8>>) -> Self {
        Self { bytes: Some(bytes.into()), ..Self::volume(path).read_only() }
    }

    /// Sets the mode and the owner of a [`file`](Self::file).
    pub fn access(self, mode: u32, user: u32, group: u32) -> Self {
        Self { access: Some([mode, user, group]), ..self }
    }

    /// Creates a directory that is empty at each start.
    pub fn tmpfs(path: impl Into<String>) -> Self {
        Self { is_memory: true, ..Self::volume(path) }
    }

    /// Makes writes fail with `EROFS`.
    pub fn read_only(self) -> Self {
        Self { is_read_only: true, ..self }
    }

    /// Shares the files with all mounts of this name. Unless one of them is
    /// [`published`](Self::published), the files are on no machine's disk, so faults reach only
    /// those that a single machine writes.
    pub fn shared(self, name: impl Into<String>) -> Self {
        Self { shared: Some((name.into(), false)), ..self }
    }

    /// Keeps the files on this machine's disk, and lets the shared mounts of this name use them.
    pub fn published(self, name: impl Into<String>) -> Self {
        Self { shared: Some((name.into(), true)), ..self }
    }
}
