//! The keys of one service. Each is applied, listed as ignored, or refused.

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
    /// The names that it uses for other services, each with that service.
    pub(crate) links: Vec<(String, String)>,
    pub(crate) needs: BTreeMap<String, Condition>,
    pub(crate) rules: Rules,
    pub(crate) stop_grace: Option<Duration>,
    /// The settings of which a saved case has hashes.
    pub(crate) hashed: BTreeMap<String, String>,
    pub(crate) secrets: BTreeMap<String, String>,
    pub(crate) ignored: BTreeSet<String>,
}

impl Service {
    /// Iterates over the sources of its mounts, as far as they have one.
    pub(super) fn volume_sources(&self) -> impl Iterator<Item = &str> {
        self.volumes.iter().map(|volume| volume.source.as_str()).filter(|source| !source.is_empty())
    }

    /// Iterates over the sources that it may write.
    pub(super) fn written_volumes(&self) -> impl Iterator<Item = &str> {
        let written = self.volumes.iter().filter(|volume| volume.is_writer);
        written.map(|volume| volume.source.as_str()).filter(|source| !source.is_empty())
    }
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

/// Parses a restart policy such as `on-failure:3`.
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

/// Reads a service. The error names the key that cannot work.
pub(crate) fn read(
    config: &Config,
    name: &str,
    passed: &BTreeMap<String, String>,
) -> Result<Service, String> {
    let mut keys = config.document["services"][name].clone();
    // Another service may build its image.
    let all =
        config.document["services"].as_object().into_iter().flat_map(|services| services.values());
    let mut builders = all.filter(|other| other["image"].is_string() && !other["build"].is_null());
    if let Some(builder) =
        builders.find(|builder| builder["image"] == keys["image"] && keys["build"].is_null())
    {
        keys["build"] = builder["build"].clone();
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

struct Reader<'a> {
    config: &'a Config,
    passed: &'a BTreeMap<String, String>,
    service: Service,
}

impl Reader<'_> {
    fn set(&mut self, change: impl FnOnce(Container) -> Container) {
        self.service.container = change(std::mem::take(&mut self.service.container));
    }

    fn set_to<T: DeserializeOwned>(
        &mut self,
        value: &Value,
        change: fn(Container, T) -> Container,
    ) -> Result<(), String> {
        typed(value).map(|value| self.set(|container| change(container, value)))
    }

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
            "environment" => {
                let all = typed::<BTreeMap<String, Option<String>>>(value)?.into_iter();
                for (name, value) in all {
                    let Some(value) = value else {
                        self.service.ignored.insert("variables without a value".into());
                        continue;
                    };
                    self.set(|container| container.env(&name, &value));
                    self.service.hashed.insert(format!("variable {name}"), value);
                }
            }
            "healthcheck" => self.health_check(value)?,
            "depends_on" => {
                for (name, how) in typed::<BTreeMap<String, Value>>(value)? {
                    let condition = match how["condition"].as_str() {
                        Some("service_completed_successfully") => Condition::Completed,
                        Some("service_healthy") if how["required"] != false => Condition::Healthy,
                        _ => Condition::Started,
                    };
                    self.service.needs.insert(name, condition);
                }
            }
            // `deploy` comes first, and has priority.
            "restart" => {
                _ = self.service.rules.restart.get_or_insert(policy(&typed::<String>(value)?))
            }
            "deploy.restart_policy" => {
                let (condition, limit) =
                    (value["condition"].as_str().unwrap_or("any"), &value["max_attempts"]);
                self.service.rules.restart = Some(policy(&format!("{condition}:{limit}")));
            }
            "ports" | "expose" => {
                for range in typed::<Vec<Value>>(value)?.iter().filter_map(tcp_ports) {
                    self.service.rules.ports.push(range);
                    self.set(Container::expose);
                }
            }
            "group_add" => {
                let groups = typed::<Vec<Value>>(value)?;
                self.set(|container| {
                    container.groups(groups.iter().map(serial_oracle::json::word))
                });
            }
            "extra_hosts" => {
                for entry in typed::<Vec<String>>(value)? {
                    let (name, address) = entry.split_once(['=', ':']).unwrap_or_default();
                    let address =
                        address.replace("host-gateway", GATEWAY).trim_matches(['[', ']']).parse();
                    let address = address.or(Err("expected a name and an address"))?;
                    self.set(|container| container.host(name, address));
                }
            }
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
            "hostname" => {
                self.service
                    .aliases
                    .extend(Some(typed(value)?).filter(|alias| alias != "localhost"));
                self.set_to::<String>(value, Container::hostname)?;
            }
            "links" => {
                let links = typed::<Vec<String>>(value)?;
                let named = links.iter().filter_map(|link| link.split_once(':'));
                self.service.links.extend(named.map(|(to, name)| (name.into(), to.into())));
            }
            "networks" => self.networks(value)?,
            "volumes" => {
                typed::<Vec<_>>(value)?.into_iter().try_for_each(|volume| self.volume(volume))?
            }
            "tmpfs" => {
                for entry in typed::<Vec<String>>(value)? {
                    let (path, options) = entry.split_once(':').unwrap_or((&entry, ""));
                    self.service.ignored.extend(options.get(..1).map(|_| "tmpfs options".into()));
                    self.set(|container| container.mount(Mount::tmpfs(path)));
                }
            }
            "secrets" | "configs" => {
                typed::<Vec<_>>(value)?.into_iter().try_for_each(|entry| self.file(key, entry))?;
            }
            "platform" if value.as_str().is_some_and(can_run) => {}
            "platform" => return Err(format!("only {PLATFORM} can run")),
            "privileged" | "devices" | "gpus" => return Err("a simulation has no devices".into()),
            "network_mode" if *value == "bridge" => {
                _ = self.service.ignored.insert("separate networks".into())
            }
            "ipc" if ["host", "private", "shareable"].iter().any(|mode| value == mode) => {
                _ = self.service.ignored.insert(key.into())
            }
            "network_mode" | "pid" | "ipc" | "uts" => {
                return Err("each machine has a network and processes of its own".into());
            }
            _ if IGNORED.split(' ').any(|ignored| ignored == key) => {
                _ = self.service.ignored.insert(key.into())
            }
            _ => return Err("this key is not supported".into()),
        }
        Ok(())
    }

    fn health_check(&mut self, value: &Value) -> Result<(), String> {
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
            self.service.ignored.insert("separate networks".into());
        }
        let networks: Vec<_> = networks.into_values().flatten().collect();
        self.service.aliases.extend(networks.iter().flat_map(|network| network.aliases.clone()));
        match networks.iter().filter_map(|network| network.ipv4_address).collect::<Vec<_>>()[..] {
            [] => {}
            [address] if address.octets()[..2] != [10, 1] && !address.is_loopback() => {
                self.service.address = Some(address);
                self.set(|container| container.address(address));
            }
            _ => return Err("a machine can have one fixed address, outside 10.1.0.0/16".into()),
        }
        Ok(())
    }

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
                self.service
                    .ignored
                    .extend((!is_implied).then(|| format!("the missing source of {target}")));
                (Mount::volume(target), host.display().to_string())
            }
            "tmpfs" => {
                self.service.ignored.extend(tmpfs.keys().map(|_| "tmpfs options".into()));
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
                // Two keys may have one name, which otherwise depends on the checkout's directory.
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
        let (definition, is_secret) = (&self.config.document[kind][&source], kind == "secrets");
        let text = |key: &str| definition[key].as_str();
        let bytes = match (text("file"), text("environment"), text("content")) {
            (Some(file), ..) => std::fs::read(self.config.directory.join(file))
                .map_err(|error| format!("{file}: {error}"))?,
            (_, Some(name), _) if self.passed.contains_key(name) => {
                self.passed[name].clone().into()
            }
            (_, Some(name), _) if self.config.dotenv.contains_key(name) => {
                self.config.dotenv[name].clone().into()
            }
            (_, _, Some(content)) => content.into(),
            (_, Some(name), _) => {
                return Err(format!(
                    "{source} needs a value in `.env`, or `pass_env = [{name:?}]`"
                ));
            }
            _ => return Err(format!("{source} is external, so its value is unknown")),
        };
        let path = Path::new(if is_secret { "/run/secrets" } else { "/" })
            .join(target.unwrap_or(source.clone()));
        let value = String::from_utf8_lossy(&bytes).into_owned();
        match is_secret {
            true => self.service.secrets.insert(source, value),
            false => self.service.hashed.insert(format!("config {source}"), value),
        };
        // A config's file keeps its mode, because it may be a script.
        let mount = match text("file").filter(|_| !is_secret) {
            Some(file) => Mount::bind(self.config.directory.join(file), path.to_string_lossy()),
            // Compose ignores the mode and the owner of a file that it mounts.
            None if text("file").is_some() => Mount::file(path.to_string_lossy(), bytes),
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
}

/// Returns whether a platform is this host's, by Docker's name for its processor or by Linux's.
fn can_run(platform: &str) -> bool {
    let processor = platform.trim_start_matches("linux/");
    let names = [PLATFORM.trim_start_matches("linux/"), std::env::consts::ARCH];
    names.iter().any(|name| processor.starts_with(name))
}
