//! Reads the keys of one Compose service, as `docker compose config` prints them.
//!
//! A key is applied if the simulation can model it, listed as ignored if the service works without
//! it, and otherwise refused. A key that is silently dropped could make a test pass wrongly.

use super::Condition;
use super::canonical::Config;
use image::PLATFORM;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use service::lifecycle::{HealthTimes, Policy, Rules, STOP_GRACE};
use service::{Container, Mount};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

/// The keys that have no effect here. Nested ones are written with their parent.
const IGNORED: &str = "\
    annotations attach blkio_config cap_add cap_drop cgroup cgroup_parent cpu_count cpu_percent \
    cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpus cpuset develop dns dns_opt \
    dns_search domainname isolation labels logging mac_address \
    mem_limit mem_reservation mem_swappiness memswap_limit oom_kill_disable oom_score_adj \
    pids_limit pull_policy security_opt shm_size storage_opt sysctls ulimits \
    userns_mode deploy.endpoint_mode deploy.labels deploy.mode deploy.placement deploy.resources \
    deploy.rollback_config deploy.update_config";

/// The address of the host, at which nothing answers.
const GATEWAY: &str = "172.17.0.1";

/// The settings of one service.
#[derive(Default)]
pub(crate) struct Service {
    /// Its settings, apart from its volumes.
    pub(crate) container: Container,
    pub(crate) image: String,
    pub(crate) is_built: bool,
    pub(crate) volumes: Vec<Volume>,
    pub(crate) replicas: Option<u16>,
    pub(crate) aliases: BTreeSet<String>,
    pub(crate) address: Option<Ipv4Addr>,
    pub(crate) links: Vec<Link>,
    /// The entries of `depends_on`.
    pub(crate) needs: BTreeMap<String, Condition>,
    pub(crate) rules: Rules,
    pub(crate) stop_grace: Option<Duration>,
    /// The settings of which a saved case has hashes.
    pub(crate) hashed: BTreeMap<String, String>,
    /// The contents of its `secrets`, by name.
    pub(crate) secrets: BTreeMap<String, String>,
    /// The settings that have no effect, as the report names them.
    pub(crate) ignored: BTreeSet<String>,
}

impl Service {
    /// Iterates over the sources of the service's mounts, skipping mounts without one.
    pub(super) fn volume_sources(&self) -> impl Iterator<Item = &str> {
        self.volumes.iter().map(|volume| volume.source.as_str()).filter(|source| !source.is_empty())
    }

    /// Iterates over the sources that it may write.
    pub(super) fn written_volumes(&self) -> impl Iterator<Item = &str> {
        let written = self.volumes.iter().filter(|volume| volume.is_writer);
        written.map(|volume| volume.source.as_str()).filter(|source| !source.is_empty())
    }
}

/// An entry of `links` that gives another service a further name.
pub(crate) struct Link {
    pub(crate) service: String,
    pub(crate) alias: String,
}

/// A mount that other services may have too.
pub(crate) struct Volume {
    pub(crate) mount: Mount,
    /// The name of the volume, or the host's path. It is empty for a mount that cannot be shared.
    pub(crate) source: String,
    /// Whether the volume may be on this service's disk.
    pub(crate) is_writer: bool,
}

#[derive(Deserialize)]
struct VolumeEntry {
    r#type: String,
    source: Option<String>,
    target: String,
    #[serde(default)]
    read_only: bool,
    /// Whether the service only inherits this mount, so that it does not count as a writer.
    #[serde(default)]
    is_implied: bool,
    #[serde(default)]
    volume: BTreeMap<String, Value>,
    #[serde(default)]
    tmpfs: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
struct FileEntry {
    source: String,
    target: Option<String>,
    #[serde(flatten)]
    options: BTreeMap<String, Value>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct Network {
    aliases: Vec<String>,
    ipv4_address: Option<Ipv4Addr>,
}

/// Decodes a value of the canonical form.
fn typed<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    // The decoder's message would quote the value, which may be a secret.
    T::deserialize(value)
        .or(Err("this is not in the form that `docker compose config` prints".into()))
}

/// Returns the keys of a table that set something, without extensions such as `x-common`. An empty
/// `build` counts, because it builds the image with the defaults.
fn fields(value: &Value) -> Result<impl Iterator<Item = (String, Value)>, String> {
    let all = typed::<BTreeMap<String, Value>>(value)?.into_iter();
    Ok(all.filter(|(key, value)| {
        !value.is_null() && (*value != json!({}) || key == "build") && !key.starts_with("x-")
    }))
}

fn duration(value: &Value) -> Result<Duration, String> {
    humantime_serde::re::humantime::parse_duration(&typed::<String>(value)?)
        .map_err(|error| error.to_string())
}

/// Parses a restart policy such as `on-failure:3`. A missing or invalid limit becomes 0, which
/// means no limit.
fn policy(text: &str) -> Policy {
    match text.split_once(':').unwrap_or((text, "")) {
        ("" | "no" | "none", _) => Policy::Never,
        ("on-failure", limit) => Policy::OnFailure(limit.parse().unwrap_or(0)),
        _ => Policy::Always,
    }
}

/// Returns the container's ports in an entry of `ports` or `expose`, if they are for TCP.
fn tcp_ports(entry: &Value) -> Option<RangeInclusive<u16>> {
    let text = serial_oracle::json::word(entry.get("target").unwrap_or(entry));
    let text = text.trim_end_matches("/tcp");
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    (entry["protocol"] != "udp").then_some(first.parse().ok()?..=last.parse().ok()?)
}

/// Returns the `build` of the first service that builds an image. Others may use that image too.
fn build_of_image<'a>(config: &'a Config, image: &Value) -> Option<&'a Value> {
    let builds_it = |other: &&Value| {
        other["image"].is_string() && other["image"] == *image && !other["build"].is_null()
    };
    let services = config.document["services"].as_object()?;
    services.values().find(builds_it).map(|builder| &builder["build"])
}

/// Reads a service. The error names the key that cannot work.
pub(crate) fn read(
    config: &Config,
    name: &str,
    passed: &BTreeMap<String, String>,
) -> Result<Service, String> {
    let mut keys = config.document["services"][name].clone();
    if keys["build"].is_null()
        && let Some(build) = build_of_image(config, &keys["image"])
    {
        keys["build"] = build.clone();
    }

    let project = config.document["name"].as_str().unwrap_or("tribunal");
    let built = keys.get("build").map(|_| format!("{project}-{name}").to_lowercase());
    let image = keys["image"].as_str().map(str::to_owned).or(built);
    let image = image.ok_or("it has neither `image` nor `build`")?;
    let container = match keys["build"].is_null() {
        true => Container::new(&image),
        // The image's name depends on that of the checkout's directory.
        false => Container::new(format!("built://{image}")).label(format!("of {name}")),
    };

    let mut reader =
        Reader { config, passed, service: Service { container, image, ..Service::default() } };
    for (key, value) in fields(&keys)? {
        reader.apply(&key, &value).map_err(|why| format!("`{key}`: {why}"))?;
        if ["command", "entrypoint", "healthcheck", "user"].contains(&&*key) {
            reader.service.hashed.insert(key, value.to_string());
        }
    }
    Ok(reader.service)
}

/// Applies keys to a service.
struct Reader<'a> {
    config: &'a Config,
    passed: &'a BTreeMap<String, String>,
    service: Service,
}

impl Reader<'_> {
    /// Changes the container with one of its builder methods.
    fn set(&mut self, change: impl FnOnce(Container) -> Container) {
        self.service.container = change(std::mem::take(&mut self.service.container));
    }

    /// Decodes a value, and passes it to a builder method of the container.
    fn set_to<T: DeserializeOwned>(
        &mut self,
        value: &Value,
        change: fn(Container, T) -> Container,
    ) -> Result<(), String> {
        typed(value).map(|value| self.set(|container| change(container, value)))
    }

    /// Lists a setting as ignored.
    fn ignore(&mut self, setting: impl Into<String>) {
        self.service.ignored.insert(setting.into());
    }

    /// Applies one key. A key within `deploy` is written with that prefix.
    fn apply(&mut self, key: &str, value: &Value) -> Result<(), String> {
        match key {
            "image" | "profiles" => {}
            "build" => self.service.is_built = true,
            "command" => self.set_to::<Vec<String>>(value, Container::command)?,
            "entrypoint" if *value == json!([""]) => {
                self.set(|container| container.entrypoint([""; 0]))
            }
            "entrypoint" => self.set_to::<Vec<String>>(value, Container::entrypoint)?,
            "user" => self.set_to::<String>(value, Container::user)?,
            "working_dir" => self.set_to::<String>(value, Container::current_dir)?,
            "init" | "read_only" | "privileged" | "tty" | "stdin_open" if *value == false => {}
            "tty" | "stdin_open" => self.set(Container::open_stdin),
            "init" => self.set(Container::init),
            "read_only" => self.set(Container::read_only),
            "environment" => self.environment(value)?,
            "healthcheck" => self.health_check(value)?,
            "depends_on" => self.dependencies(value)?,
            // `deploy.restart_policy` has priority, and is applied first because keys are sorted.
            "restart" => {
                _ = self.service.rules.restart.get_or_insert(policy(&typed::<String>(value)?))
            }
            "deploy.restart_policy" => {
                let condition = value["condition"].as_str().unwrap_or("any");
                let limit = &value["max_attempts"];
                self.service.rules.restart = Some(policy(&format!("{condition}:{limit}")));
            }
            "ports" | "expose" => self.ports(value)?,
            "group_add" => {
                let groups = typed::<Vec<Value>>(value)?;
                self.set(|container| {
                    container.groups(groups.iter().map(serial_oracle::json::word))
                });
            }
            "extra_hosts" => self.extra_hosts(value)?,
            "scale" | "deploy.replicas" => self.service.replicas = Some(typed(value)?),
            "deploy" => {
                fields(value)?
                    .try_for_each(|(key, field)| self.apply(&format!("deploy.{key}"), &field))?;
            }
            "stop_signal" => {
                self.service.stop_grace.get_or_insert(STOP_GRACE);
                self.set_to::<String>(value, Container::stop_signal)?;
            }
            "stop_grace_period" => self.service.stop_grace = Some(duration(value)?),
            "container_name" => _ = self.service.aliases.insert(typed(value)?),
            "hostname" => self.hostname(value)?,
            "links" => self.links(value)?,
            "networks" => self.networks(value)?,
            "volumes" => {
                typed::<Vec<_>>(value)?.into_iter().try_for_each(|volume| self.volume(volume))?
            }
            "tmpfs" => self.tmpfs(value)?,
            "secrets" | "configs" => {
                typed::<Vec<_>>(value)?.into_iter().try_for_each(|entry| self.file(key, entry))?;
            }
            "platform" if value.as_str().is_some_and(can_run) => {}
            "platform" => return Err(format!("only {PLATFORM} can run")),
            "privileged" | "devices" | "gpus" => return Err("a simulation has no devices".into()),
            "network_mode" if *value == "bridge" => self.ignore("separate networks"),
            "ipc" if ["host", "private", "shareable"].iter().any(|mode| value == mode) => {
                self.ignore(key);
            }
            "network_mode" | "pid" | "ipc" | "uts" => {
                return Err("each machine has a network and processes of its own".into());
            }
            _ if IGNORED.split(' ').any(|ignored| ignored == key) => self.ignore(key),
            _ => return Err("this key is not supported".into()),
        }
        Ok(())
    }

    fn environment(&mut self, value: &Value) -> Result<(), String> {
        for (name, value) in typed::<BTreeMap<String, Option<String>>>(value)? {
            let Some(value) = value else {
                self.ignore("variables without a value");
                continue;
            };
            self.set(|container| container.env(&name, &value));
            self.service.hashed.insert(format!("variable {name}"), value);
        }
        Ok(())
    }

    fn dependencies(&mut self, value: &Value) -> Result<(), String> {
        for (name, how) in typed::<BTreeMap<String, Value>>(value)? {
            let condition = match how["condition"].as_str() {
                Some("service_completed_successfully") => Condition::Completed,
                // Docker starts a service even if an optional dependency is unhealthy.
                Some("service_healthy") if how["required"] != false => Condition::Healthy,
                _ => Condition::Started,
            };
            self.service.needs.insert(name, condition);
        }
        Ok(())
    }

    fn ports(&mut self, value: &Value) -> Result<(), String> {
        for range in typed::<Vec<Value>>(value)?.iter().filter_map(tcp_ports) {
            self.service.rules.ports.push(range);
            self.set(Container::expose);
        }
        Ok(())
    }

    fn extra_hosts(&mut self, value: &Value) -> Result<(), String> {
        for entry in typed::<Vec<String>>(value)? {
            let (name, address) = entry.split_once(['=', ':']).unwrap_or_default();
            let address = address.replace("host-gateway", GATEWAY).trim_matches(['[', ']']).parse();
            let address = address.or(Err("expected a name and an address"))?;
            self.set(|container| container.host(name, address));
        }
        Ok(())
    }

    fn hostname(&mut self, value: &Value) -> Result<(), String> {
        let name: String = typed(value)?;
        if name != "localhost" {
            self.service.aliases.insert(name);
        }
        self.set_to::<String>(value, Container::hostname)
    }

    /// Reads the links of the form `SERVICE:ALIAS`. Any other adds no name.
    fn links(&mut self, value: &Value) -> Result<(), String> {
        for link in typed::<Vec<String>>(value)? {
            if let Some((service, alias)) = link.split_once(':') {
                self.service.links.push(Link { service: service.into(), alias: alias.into() });
            }
        }
        Ok(())
    }

    fn tmpfs(&mut self, value: &Value) -> Result<(), String> {
        for entry in typed::<Vec<String>>(value)? {
            let (path, options) = entry.split_once(':').unwrap_or((&entry, ""));
            if !options.is_empty() {
                self.ignore("tmpfs options");
            }
            self.set(|container| container.mount(Mount::tmpfs(path)));
        }
        Ok(())
    }

    fn health_check(&mut self, value: &Value) -> Result<(), String> {
        // Indexing anything but a table would give nulls, and so hide the mistake.
        typed::<BTreeMap<String, Value>>(value)?;
        let time = |key: &str| {
            if value[key].is_null() { Ok(Duration::ZERO) } else { duration(&value[key]) }
        };
        self.service.rules.health = HealthTimes {
            interval: time("interval")?,
            timeout: time("timeout")?,
            start_period: time("start_period")?,
            start_interval: time("start_interval")?,
            retries: typed::<Option<u32>>(&value["retries"])?.unwrap_or(0),
        };

        // An empty command turns off the image's check, and a missing `test` keeps it.
        let test = typed::<Option<Vec<String>>>(&value["test"])?.unwrap_or_default();
        let words = match &test[..] {
            _ if value["disable"] == true => Vec::new(),
            [] => return Ok(()),
            [kind] if kind == "NONE" => Vec::new(),
            [kind, words @ ..] if kind == "CMD" => words.to_vec(),
            [kind, words @ ..] if kind == "CMD-SHELL" => {
                [&["/bin/sh".into(), "-c".into()], words].concat()
            }
            _ => return Err("`test` must start with CMD, CMD-SHELL or NONE".into()),
        };
        self.set(|container| container.health_check(words));
        Ok(())
    }

    fn networks(&mut self, value: &Value) -> Result<(), String> {
        let networks = typed::<BTreeMap<String, Option<Network>>>(value)?;
        if self.config.document["networks"].as_object().is_some_and(|all| all.len() > 1) {
            self.ignore("separate networks");
        }

        let networks: Vec<_> = networks.into_values().flatten().collect();
        self.service.aliases.extend(networks.iter().flat_map(|network| network.aliases.clone()));
        match networks.iter().filter_map(|network| network.ipv4_address).collect::<Vec<_>>()[..] {
            [] => {}
            // The simulation assigns its own addresses from 10.1.0.0/16.
            [address] if address.octets()[..2] != [10, 1] && !address.is_loopback() => {
                self.service.address = Some(address);
                self.set(|container| container.address(address));
            }
            _ => return Err("a machine can have one fixed address, outside 10.1.0.0/16".into()),
        }
        Ok(())
    }

    /// Adds an entry of `volumes`, unless it would reach into the host.
    fn volume(&mut self, entry: VolumeEntry) -> Result<(), String> {
        let VolumeEntry { r#type, source, target, read_only, is_implied, volume, tmpfs } = entry;
        let source = source.unwrap_or_default();
        let host = self.config.directory.join(&source);
        let is_below = |paths: &[&str]| paths.iter().any(|path| host.starts_with(path));
        let definition = &self.config.document["volumes"][&source];
        let (mount, source) = match &*r#type {
            "bind" if source == "/dev/null" => (Mount::file(target, ""), String::new()),
            "bind" if source.ends_with(".sock") => {
                return Err(format!(
                    "no daemon of the host, such as that of {source}, can be reached"
                ));
            }
            "bind"
                if host == Path::new("/")
                    || is_below(&["/proc", "/sys", "/dev", "/run", "/var/run"]) =>
            {
                return Err(format!("the host's {source} cannot be mounted"));
            }
            "bind" if is_below(&["/etc/localtime", "/etc/timezone"]) => {
                self.service.ignored.insert(format!("the mount of {source}"));
                return Ok(());
            }
            "bind" if host.exists() => (Mount::bind(&host, target), host.display().to_string()),
            // Docker creates a missing directory.
            "bind" => {
                if !is_implied {
                    self.ignore(format!("the missing source of {target}"));
                }
                (Mount::volume(target), host.display().to_string())
            }
            "tmpfs" => {
                if !tmpfs.is_empty() {
                    self.ignore("tmpfs options");
                }
                (Mount::tmpfs(target), String::new())
            }
            "volume" if volume.contains_key("subpath") => {
                return Err("`subpath` is not supported".into());
            }
            "volume" => {
                let keys = ["driver_opts", "external"]
                    .into_iter()
                    .filter(|key| !definition[key].is_null());
                let unused = keys.chain(volume.keys().map(String::as_str));
                self.service.ignored.extend(unused.map(|key| format!("volume.{key}")));

                // Two keys with the same `name` are one volume. The first key identifies it,
                // because the name itself may depend on the checkout's directory.
                let mut all = self.config.document["volumes"].as_object().into_iter().flatten();
                let first = all.find(|(_, other)| {
                    other["name"].is_string() && other["name"] == definition["name"]
                });
                (Mount::volume(target), first.map_or(source, |(key, _)| key.clone()))
            }
            other => return Err(format!("a mount of the type {other:?} is not supported")),
        };
        let mount = if read_only { mount.read_only() } else { mount };
        self.service.volumes.push(Volume { mount, source, is_writer: !read_only && !is_implied });
        Ok(())
    }

    /// Mounts an entry of `secrets` or `configs`, as `kind` says.
    fn file(&mut self, kind: &str, entry: FileEntry) -> Result<(), String> {
        let FileEntry { source, target, options } = entry;
        let number = |key, radix| match options.get(key)? {
            Value::String(text) => u32::from_str_radix(text, radix).ok(),
            other => typed(other).ok(),
        };
        let is_secret = kind == "secrets";
        let definition = &self.config.document[kind][&source];
        let bytes = self.content_of(&source, definition)?;

        let path = Path::new(if is_secret { "/run/secrets" } else { "/" })
            .join(target.unwrap_or(source.clone()));
        let value = String::from_utf8_lossy(&bytes).into_owned();
        match is_secret {
            true => self.service.secrets.insert(source, value),
            false => self.service.hashed.insert(format!("config {source}"), value),
        };

        let mount = match definition["file"].as_str() {
            // A config's file keeps its mode, because it may be a script.
            Some(file) if !is_secret => {
                Mount::bind(self.config.directory.join(file), path.to_string_lossy())
            }
            // Compose ignores the mode and the owner of a file that it mounts.
            Some(_) => Mount::file(path.to_string_lossy(), bytes),
            None => {
                let [user, group] = ["uid", "gid"].map(|key| number(key, 10).unwrap_or(0));
                Mount::file(path.to_string_lossy(), bytes).access(
                    number("mode", 8).unwrap_or(0o444),
                    user,
                    group,
                )
            }
        };
        self.set(|container| container.mount(mount.read_only()));
        Ok(())
    }

    /// Returns the bytes of the secret or config that is called `source`.
    fn content_of(&self, source: &str, definition: &Value) -> Result<Vec<u8>, String> {
        if let Some(file) = definition["file"].as_str() {
            let path = self.config.directory.join(file);
            return std::fs::read(path).map_err(|error| format!("{file}: {error}"));
        }

        // As in Compose, the shell's variables override those of `.env`.
        let variable = definition["environment"].as_str();
        let value =
            variable.and_then(|name| self.passed.get(name).or(self.config.dotenv.get(name)));
        match (value.map(String::as_str).or(definition["content"].as_str()), variable) {
            (Some(text), _) => Ok(text.into()),
            (None, Some(name)) => {
                Err(format!("{source} needs a value in `.env`, or `pass_env = [{name:?}]`"))
            }
            (None, None) => Err(format!("{source} is external, so its value is unknown")),
        }
    }
}

/// Returns whether a platform is this host's, by Docker's name for its processor or by Linux's.
fn can_run(platform: &str) -> bool {
    let processor = platform.trim_start_matches("linux/");
    let names = [PLATFORM.trim_start_matches("linux/"), std::env::consts::ARCH];
    names.iter().any(|name| processor.starts_with(name))
}
