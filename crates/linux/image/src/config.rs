//! An image's run settings, and the JSON document that they come from.

use crate::digest::Digest;
use crate::error::{Result, bail};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The settings with which an image runs. All but `health_times` are part of its identity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Config {
    /// `ENTRYPOINT`.
    pub entrypoint: Vec<String>,
    /// `CMD`, which follows the entrypoint.
    pub command: Vec<String>,
    /// `USER`, for [`Image::account`](crate::Image::account). Empty means root.
    pub user: String,
    /// `WORKDIR`, as an absolute path. The directory need not exist in the image.
    pub directory: String,
    /// `ENV`, in order and with each name once.
    pub variables: Vec<(String, String)>,
    /// The program and arguments of `HEALTHCHECK`.
    pub health_check: Option<Vec<String>>,
    /// The options of `HEALTHCHECK`.
    #[serde(default)]
    pub health_times: HealthTimes,
    /// `VOLUME`, as sorted absolute paths.
    pub volumes: Vec<String>,
    /// The TCP ports of `EXPOSE`, sorted.
    pub tcp_ports: Vec<u16>,
    /// `STOPSIGNAL` as it was written, such as `SIGINT`, `INT` or `2`.
    pub stop_signal: Option<String>,
}

/// The timing of a health check. Zero means that a field is not set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct HealthTimes {
    /// The time between two checks.
    pub interval: Duration,
    /// The time after which a check fails.
    pub timeout: Duration,
    /// The time after a start in which failures do not count.
    pub start_period: Duration,
    /// The time between two checks in that period.
    pub start_interval: Duration,
    /// How many failures in a row make a container unhealthy.
    pub retries: u32,
}

/// An image's configuration document. Tools write `null` for any field that is not set.
#[derive(Deserialize)]
pub(crate) struct Document {
    pub(crate) os: Option<String>,
    pub(crate) architecture: Option<String>,
    pub(crate) rootfs: Option<RootFs>,
    pub(crate) config: Option<Settings>,
}

#[derive(Deserialize)]
pub(crate) struct RootFs {
    pub(crate) diff_ids: Option<Vec<Digest>>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Settings {
    entrypoint: Option<Vec<String>>,
    cmd: Option<Vec<String>>,
    user: Option<String>,
    working_dir: Option<String>,
    env: Option<Vec<String>>,
    healthcheck: Option<HealthCheck>,
    shell: Option<Vec<String>>,
    volumes: Option<BTreeMap<String, IgnoredAny>>,
    exposed_ports: Option<BTreeMap<String, IgnoredAny>>,
    stop_signal: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HealthCheck {
    test: Option<Vec<String>>,
    interval: Option<i64>,
    timeout: Option<i64>,
    start_period: Option<i64>,
    start_interval: Option<i64>,
    retries: Option<i64>,
}

impl Settings {
    /// Normalizes the settings, so that the identity does not depend on the tool that wrote them.
    pub(crate) fn normalize(self) -> Result<Config> {
        let shell = self.shell.filter(|shell| !shell.is_empty());
        let shell = shell.unwrap_or_else(|| vec!["/bin/sh".into(), "-c".into()]);
        let check = self.healthcheck.unwrap_or_default();
        let time = |ns: Option<i64>| Duration::from_nanos(ns.unwrap_or(0).try_into().unwrap_or(0));
        let health_times = HealthTimes {
            interval: time(check.interval),
            timeout: time(check.timeout),
            start_period: time(check.start_period),
            start_interval: time(check.start_interval),
            retries: check.retries.unwrap_or(0).try_into().unwrap_or(0),
        };
        let test = check.test.unwrap_or_default();
        let health_check = match test.split_first() {
            Some((kind, rest @ [_, ..])) if kind == "CMD" => Some(rest.to_vec()),
            Some((kind, rest @ [_, ..])) if kind == "CMD-SHELL" => Some([&shell, rest].concat()),
            _ => None,
        };

        // The last assignment of a name counts.
        let (assignments, mut seen) = (self.env.unwrap_or_default(), BTreeSet::new());
        let pairs = assignments.iter().rev().filter_map(|text| text.split_once('='));
        let pairs = pairs.filter(|(name, _)| !name.is_empty() && seen.insert(*name));
        let mut variables: Vec<_> =
            pairs.map(|(name, value)| (name.into(), value.into())).collect();
        variables.reverse();

        let volumes = self.volumes.iter().flatten().map(|(path, _)| clean(path));
        let ports = self.exposed_ports.iter().flatten();
        let ports = ports.filter_map(|(port, _)| port.trim_end_matches("/tcp").parse().ok());
        let config = Config {
            entrypoint: self.entrypoint.unwrap_or_default(),
            command: self.cmd.unwrap_or_default(),
            user: self.user.unwrap_or_default(),
            directory: clean(&self.working_dir.unwrap_or_default()),
            variables,
            health_check,
            health_times,
            volumes: BTreeSet::from_iter(volumes).into_iter().collect(),
            tcp_ports: BTreeSet::from_iter(ports).into_iter().collect(),
            stop_signal: self.stop_signal.filter(|signal| !signal.is_empty()),
        };
        let lists = [&config.entrypoint, &config.command, &config.volumes, &assignments];
        let texts = lists.into_iter().chain(&config.health_check).flatten();
        if texts.chain([&config.directory]).any(|text| text.contains('\0')) {
            bail!("its configuration contains a NUL character");
        }
        Ok(config)
    }
}

/// Makes a path absolute, and removes `.`, `..` and extra slashes without looking at any file.
pub(crate) fn clean(path: &str) -> String {
    let mut names = Vec::new();
    for name in path.split('/') {
        match name {
            "" | "." => {}
            ".." => _ = names.pop(),
            _ => names.push(name),
        }
    }
    format!("/{}", names.join("/"))
}
