//! Builds an image with Docker Compose, or directly with docker, podman or buildah.
//!
//! The caller decides what to build, and adds those arguments to a [`Build`]. This module finds a
//! tool that works, asks it for the one platform whose programs can be simulated, and decides when
//! to show its output. Most builds come from the tool's cache and end quickly, so the output is
//! held back unless the build fails or is slow enough to look like a hang.

use crate::error::Error;
use crate::manifest::PLATFORM;
use crate::source::repository;
use crate::tools::{follow, output};
use std::process::Command;
use std::time::{Duration, Instant};

/// How long a build may run before its output is shown.
const QUIET_TIME: Duration = Duration::from_secs(10);

/// A command that builds an image.
#[derive(Debug)]
pub struct Build {
    /// The command, to which the caller adds what to build.
    pub command: Command,
    /// Its standard input.
    pub input: String,
    /// The tool's name in messages, such as `docker compose`.
    tool: String,
    /// The names that the image gets.
    names: Vec<String>,
}

impl Build {
    /// Returns the first of `docker`, `podman` and `buildah` that works.
    pub fn find_tool() -> Option<&'static str> {
        ["docker", "podman", "buildah"].into_iter().find(|tool| Self::works(&[tool]))
    }

    /// Returns whether a tool is installed and, if it is `docker`, reaches its daemon.
    pub fn works(tool: &[&str]) -> bool {
        let mut version = Self::new(tool, &[]).command;
        version.arg("version");
        output(version).is_ok()
    }

    /// Creates a command without arguments, for a tool such as `["docker", "compose"]`.
    pub fn new(tool: &[&str], names: &[String]) -> Self {
        let mut command = Command::new(tool[0]);
        command.args(&tool[1..]);
        Self { command, input: String::new(), tool: tool.join(" "), names: names.to_vec() }
    }

    /// Creates a `build` command for the result of [`Build::find_tool`].
    pub fn direct(tool: &str, names: &[String]) -> Self {
        let mut build = Self::new(&[tool], names);
        build.command.args(["build", "--platform", PLATFORM]);
        build.command.args(names.iter().flat_map(|name| ["--tag", name]));
        if tool != "docker" {
            // Only Docker's format has a health check. `--layers` caches each step, as Docker does.
            build.command.args(["--format", "docker", "--layers"]);
        }
        build
    }

    /// Runs the command. Its output is reported as progress if it fails or takes a while.
    #[expect(clippy::disallowed_methods, reason = "progress depends on real time")]
    pub fn run(self, progress: &mut dyn FnMut(&str)) -> Result<(), Error> {
        let Self { mut command, input, tool, names } = self;

        // Reject an invalid name before the tool sees it.
        for name in &names {
            repository(name)?;
        }

        command.env("DOCKER_DEFAULT_PLATFORM", PLATFORM);
        progress(&format!("{} with {tool}", names.join(", ")));

        let began = Instant::now();
        let mut held_lines = Vec::new();
        let mut on_line = |line: &str| {
            held_lines.push(line.to_owned());
            if began.elapsed() > QUIET_TIME {
                for held in held_lines.drain(..) {
                    progress(&held);
                }
            }
        };

        if let Err(error) = follow(command, &input, &mut on_line) {
            for held in &held_lines {
                progress(held);
            }
            return Err(Error(format!("`{tool} build` failed: {error}")));
        }
        Ok(())
    }
}
