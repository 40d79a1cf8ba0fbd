//! Gets or builds an image through the user's tools, which have their credentials and caches.

use crate::error::{Error, Result, bail, escape};
use crate::manifest::PLATFORM;
use crate::source::{qualify, repository};
use serde::Deserialize;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const BUILDERS: [&str; 3] = ["docker", "podman", "buildah"];

/// An image in the store of docker or podman, as `image inspect` describes it.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Stored {
    pub(crate) id: String,
    os: String,
    architecture: String,
    repo_digests: Option<Vec<String>>,
    #[serde(skip)]
    pub(crate) engine: &'static str,
}

impl Stored {
    /// Returns the reference by digest, preferably in the repository that `name` is in.
    pub(crate) fn registry_digest(&self, name: &str) -> Option<String> {
        let place = |name| repository(name).map(qualify);
        let valid = || self.repo_digests.iter().flatten().filter(|it| repository(it).is_ok());
        valid().find(|it| place(it.as_str()) == place(name)).or_else(|| valid().next()).cloned()
    }
}

/// The recipe of an image.
#[derive(Clone, Debug)]
pub struct Build {
    /// The names that the image gets.
    pub names: Vec<String>,
    /// The directory with its files.
    pub context: PathBuf,
    /// Options that `docker build`, `podman build` and `buildah build` share, such as `--file=x`.
    pub options: Vec<String>,
}

impl Build {
    /// Builds the image with the first tool that works. The tool's output is reported as progress
    /// if the build fails or takes a while.
    #[expect(clippy::disallowed_methods, reason = "progress depends on real time")]
    pub fn run(&self, progress: &mut dyn FnMut(&str)) -> Result<(), Error> {
        const QUIET_TIME: Duration = Duration::from_secs(10);
        self.names.iter().try_for_each(|name| repository(name).map(drop))?;
        let tools = Tools { path: None, progress, failures: String::new() };
        let works = |tool: &&str| output(tools.command(tool, &["version"])).is_ok();
        let Some(tool) = BUILDERS.into_iter().find(works) else {
            bail!("`build` needs docker with its daemon, podman or buildah: install one of them");
        };
        let mut build = tools.command(tool, &["build", "--platform", PLATFORM]);
        build.args(self.names.iter().flat_map(|name| ["--tag", name]));
        if tool != "docker" {
            // Only Docker's format has a health check.
            build.args(["--format", "docker", "--layers"]);
        }
        build.args(&self.options).arg(&self.context);

        progress(&format!("{} with {tool}", self.names.join(", ")));
        let (began, mut held) = (Instant::now(), Vec::new());
        let mut hold = |line: &str| {
            held.push(line.to_owned());
            if began.elapsed() > QUIET_TIME {
                held.drain(..).for_each(|line| progress(&line));
            }
        };
        let built =
            Tools { path: None, progress: &mut hold, failures: String::new() }.follow(build);
        built.map_err(|error| {
            held.iter().for_each(|line| progress(line));
            Error(format!("`{tool} build` failed: {error}"))
        })
    }
}

/// The tools on a search path, which is `PATH` by default.
pub(crate) struct Tools<'a> {
    pub(crate) path: Option<&'a OsStr>,
    pub(crate) progress: &'a mut dyn FnMut(&str),
    /// The reason for each engine that is installed and does not work.
    pub(crate) failures: String,
}

impl Tools<'_> {
    fn command(&self, tool: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(tool);
        command.args(arguments).envs(self.path.map(|path| ("PATH", path))).stdin(Stdio::null());
        command
    }

    /// Finds the image in the first engine that works, and pulls it if it is absent.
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
            self.follow(pull).map_err(|error| self.failed(engine, "pull", &error))?;
            let described = output(self.command(engine, &["image", "inspect", name]));
            let described = described.map_err(|it| self.failed(engine, "image inspect", &it))?;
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
        let (os, architecture, repo_digests) = Default::default();
        let id = id.filter(|id| repository(id).is_ok());
        Ok(id.map(|id| Stored { id, os, architecture, repo_digests, engine: "buildah" }))
    }

    /// Saves an image by its id, because its name may have moved since `locate`.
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
        let arguments = ["--override-os", "linux", "--override-arch", "amd64", "copy", &from];
        let mut copy = self.command("skopeo", &arguments);
        copy.arg([OsStr::new("dir:"), directory.as_os_str()].join(OsStr::new("")));
        self.follow(copy).map_err(|error| self.failed("skopeo", "copy", &error))
    }

    /// Runs a command, and reports each line of its output as progress.
    fn follow(&mut self, mut command: Command) -> io::Result<()> {
        let (reader, writer) = io::pipe()?;
        let mut child = command.stdout(writer.try_clone()?).stderr(writer).spawn()?;
        drop(command); // It holds the pipe open.
        let mut last = String::new();
        for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
            if !line.trim_ascii().is_empty() {
                last = escape(line.trim_ascii());
                (self.progress)(&last);
            }
        }
        let status = child.wait()?;
        if status.success() { Ok(()) } else { Err(io::Error::other(format!("{last} ({status})"))) }
    }

    fn failed(&self, tool: &str, verb: &str, error: &io::Error) -> Error {
        Error(format!("`{tool} {verb}` failed: {error}{}", self.failures))
    }
}

/// Runs a command, and returns its standard output.
fn output(mut command: Command) -> io::Result<Vec<u8>> {
    let output = command.output()?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let last = output.stderr.trim_ascii().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    Err(io::Error::other(format!("{} ({})", escape(last), output.status)))
}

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
