//! Fetches images with the user's docker, podman, buildah or skopeo, so that their credentials and
//! caches are used. An *engine* is a tool that has a local store of images.

use crate::config::Settings;
use crate::digest::Digest;
use crate::error::{Error, Result, bail, escape};
use crate::manifest::PLATFORM;
use crate::source::{qualify, repository};
use serde::Deserialize;
use serde_json::{Value, json};
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::path::Path;
use std::process::{Command, Stdio};

/// An image in the store of docker or podman, as `image inspect` describes it.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Stored {
    pub(crate) id: String,
    os: String,
    architecture: String,
    repo_digests: Option<Vec<String>>,
    #[serde(default, rename = "RootFS")]
    root: Value,
    #[serde(default)]
    config: Value,
    #[serde(skip)]
    pub(crate) engine: &'static str,
}

impl Stored {
    /// Returns a value that changes with the layers and the settings.
    ///
    /// For Docker, this is a hash of the layers and settings, because Docker's image id also covers
    /// attestations, which differ in each build. For Podman, it is the image id, because Podman's
    /// `Config` lacks the health check.
    pub(crate) fn version(&self) -> String {
        if self.engine == "docker"
            && let Value::Array(layers) = &self.root["Layers"]
            && !layers.is_empty()
            && let Ok(settings) = Settings::deserialize(&self.config)
            && let Ok(config) = settings.normalize()
        {
            return Digest::of(json!([layers, config]).to_string()).to_string();
        }
        self.id.clone()
    }

    /// Returns the reference by digest, preferably in the repository that `name` is in.
    pub(crate) fn registry_digest(&self, name: &str) -> Option<String> {
        let place = |name| repository(name).map(qualify);
        let valid =
            || self.repo_digests.iter().flatten().filter(|digest| repository(digest).is_ok());
        valid()
            .find(|digest| place(digest.as_str()) == place(name))
            .or_else(|| valid().next())
            .cloned()
    }
}

/// The tools on a search path, which is `PATH` by default.
pub(crate) struct Tools<'a> {
    pub(crate) path: Option<&'a OsStr>,
    pub(crate) progress: &'a mut dyn FnMut(&str),
    /// The errors of the engines that are installed but do not work, to append to later messages.
    pub(crate) failures: String,
}

impl Tools<'_> {
    fn command(&self, tool: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(tool);
        command.args(arguments).envs(self.path.map(|path| ("PATH", path))).stdin(Stdio::null());
        command
    }

    /// Finds the image in the first engine that works, and pulls it if it is absent. Returns `None`
    /// if no engine works.
    pub(crate) fn locate(&mut self, name: &str) -> Result<Option<Stored>> {
        for engine in ["docker", "podman"] {
            if let Ok(described) = output(self.command(engine, &["image", "inspect", name])) {
                return parse(engine, &described).map(Some);
            }

            // `inspect` has one exit code for a missing image and for a missing daemon.
            match output(self.command(engine, &["version"])) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) => {
                    (self.progress)(&format!("skipping {engine}: {error}"));
                    self.failures += &format!("; {engine} is installed, but failed: {error}");
                    continue;
                }
                Ok(_) => {}
            }

            let name = if engine == "podman" { &qualify(name) } else { name };
            (self.progress)(&format!("pulling {name} with {engine}"));
            let pull = self.command(engine, &["pull", "--platform", PLATFORM, name]);
            follow(pull, "", self.progress).map_err(|error| self.failed(engine, "pull", &error))?;
            let described = output(self.command(engine, &["image", "inspect", name]));
            let described =
                described.map_err(|error| self.failed(engine, "image inspect", &error))?;
            return parse(engine, &described).map(Some);
        }
        Ok(None)
    }

    /// Finds an image in the store of the first builder that has it.
    pub(crate) fn locate_built(&self, name: &str) -> Result<Option<Stored>> {
        for engine in ["docker", "podman"] {
            if let Ok(described) = output(self.command(engine, &["image", "inspect", name])) {
                return parse(engine, &described).map(Some);
            }
        }

        let arguments = ["inspect", "--type", "image", "--format", "{{.FromImageID}}", name];
        let id = output(self.command("buildah", &arguments)).ok().map(|id| escape(id.trim_ascii()));
        let id = id.filter(|id| repository(id).is_ok());
        Ok(id.map(|id| Stored { id, engine: "buildah", ..Stored::default() }))
    }

    /// Saves an image by its id, because its name may have been given to another image since
    /// `locate`.
    pub(crate) fn save(&mut self, name: &str, image: &Stored, file: &Path) -> Result<()> {
        (self.progress)(&format!("reading {name} from {}", image.engine));
        let mut save = match image.engine {
            "buildah" => {
                self.command("buildah", &["push", &image.id, "docker-archive:/dev/stdout"])
            }
            engine => self.command(engine, &["save", &image.id]),
        };
        // With `--output`, Docker's snap could not write to a hidden directory.
        save.stdout(File::create(file).map_err(Error::at(file))?);
        output(save).map(drop).map_err(|error| self.failed(image.engine, "save", &error))
    }

    /// Copies an image from its registry. Unlike `oci:`, the `dir:` transport converts nothing, so
    /// the health check and the manifest's digest survive.
    pub(crate) fn copy(&mut self, name: &str, directory: &Path) -> Result<()> {
        if output(self.command("skopeo", &["--version"])).is_err() {
            bail!(
                "an image name needs docker, podman or skopeo: install one of them, or use \
                 `docker-archive:FILE` or `oci:DIRECTORY:TAG`{}",
                self.failures
            );
        }
        (self.progress)(&format!("pulling {name} with skopeo"));
        let from = match name.split_once('@') {
            // skopeo refuses a name that has both a tag and a digest.
            Some((_, digest)) => format!("docker://{}@{digest}", repository(name)?),
            None => format!("docker://{name}"),
        };

        let processor = PLATFORM.trim_start_matches("linux/");
        let arguments = ["--override-os", "linux", "--override-arch", processor, "copy", &from];
        let mut copy = self.command("skopeo", &arguments);
        copy.arg([OsStr::new("dir:"), directory.as_os_str()].join(OsStr::new("")));
        follow(copy, "", self.progress).map_err(|error| self.failed("skopeo", "copy", &error))
    }

    fn failed(&self, tool: &str, verb: &str, error: &io::Error) -> Error {
        Error(format!("`{tool} {verb}` failed: {error}{}", self.failures))
    }
}

/// Runs a command that first reads `input`, and reports each line of its output as progress.
pub(crate) fn follow(
    mut command: Command,
    input: &str,
    progress: &mut dyn FnMut(&str),
) -> io::Result<()> {
    let (reader, writer) = io::pipe()?;
    command.stdin(Stdio::piped()).stdout(writer.try_clone()?).stderr(writer);
    let mut child = command.spawn()?;
    drop(command); // It holds the pipe open.

    if let Some(mut stdin) = child.stdin.take() {
        // If the command ends early, its own error is the one to report.
        _ = stdin.write_all(input.as_bytes());
    }

    let mut last = String::new();
    for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
        if !line.trim_ascii().is_empty() {
            last = escape(line.trim_ascii());
            progress(&last);
        }
    }

    let status = child.wait()?;
    if status.success() { Ok(()) } else { Err(io::Error::other(format!("{last} ({status})"))) }
}

/// Runs a command, and returns its standard output.
pub(crate) fn output(mut command: Command) -> io::Result<Vec<u8>> {
    let output = command.output()?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let last = output.stderr.trim_ascii().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    Err(io::Error::other(format!("{} ({})", escape(last), output.status)))
}

/// Parses the output of `image inspect`, and checks that the image is for this platform.
fn parse(engine: &'static str, described: &[u8]) -> Result<Stored> {
    let images = serde_json::from_slice::<Vec<Stored>>(described).unwrap_or_default();
    let Some(image) = images.into_iter().find(|image| repository(&image.id).is_ok()) else {
        bail!("the output of `{engine} image inspect` is not a description of an image");
    };
    // With containerd's store, the fields are empty if the host's own platform was not pulled.
    let platform = format!("{}/{}", image.os, image.architecture);
    if platform != PLATFORM && platform != "/" {
        bail!(
            "{engine} has it for {}, and only {PLATFORM} can run: pull or build it with \
             `--platform {PLATFORM}`",
            escape(platform)
        );
    }
    Ok(Stored { engine, ..image })
}
