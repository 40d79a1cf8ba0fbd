//! Builds the images of a Compose file's services, each after those that it may be based on.

use super::config::TOOLS;
use image::Build;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The keys of `build` that would publish something, add platforms, or change the image each time.
const DROPPED: [&str; 5] = ["cache_to", "no_cache", "platforms", "pull", "tags"];

/// The shell's variables that Docker and its credential helpers need, besides the proxies.
const VARIABLES: [&str; 4] = ["PATH", "HOME", "TMPDIR", "SSH_AUTH_SOCK"];
const PREFIXES: [&str; 6] = ["DOCKER_", "BUILDX_", "BUILDKIT_", "XDG_", "DBUS_", "SSL_CERT_"];

type Variables = BTreeMap<String, String>;

/// The services whose images a test needs.
#[derive(Default)]
pub(crate) struct Plan {
    pub(super) files: Vec<PathBuf>,
    pub(super) directory: PathBuf,
    /// The canonical form of the files.
    pub(super) document: Value,
    /// The services that run, with or without a `build`.
    pub(super) services: Vec<String>,
}

impl Plan {
    /// Builds the images. If that `is_optional`, a missing builder is only a warning.
    pub(crate) fn run(
        &self,
        passed: &Variables,
        is_optional: bool,
        progress: &mut dyn FnMut(&str),
    ) -> Result<(), String> {
        let order = self.order();
        if order.is_empty() {
            return Ok(());
        }
        let Some(tool) = Build::find_tool() else {
            let why = "`build` needs docker with its daemon, podman or buildah";
            if !is_optional {
                return Err(format!("{why}: install one of them"));
            }
            progress(&format!("warning: the images may be out of date, because {why}"));
            return Ok(());
        };
        let is_json = matches!(&self.files[..], [it] if it.extension() == Some("json".as_ref()));
        let mut composers = TOOLS.into_iter().filter(|it| tool == "docker" && it[0] != "podman");
        let compose = composers.find(|it| !is_json && Build::works(it));
        for same in order.chunk_by(|a, b| self.recipe(a) == self.recipe(b)) {
            let names = Vec::from_iter(BTreeSet::from_iter(same.iter().map(|it| self.image(it))));
            let build = match compose {
                Some(compose) => {
                    self.with_compose(Build::new(compose, &names), same, &order, passed)
                }
                None => self
                    .directly(Build::direct(tool, &names), same[0], passed)
                    .map_err(|why| format!("cannot build the service {}: {why}", same[0]))?,
            };
            build.run(progress).map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    fn recipe(&self, service: &str) -> &Value {
        &self.document["services"][service]["build"]
    }

    fn image(&self, service: &str) -> String {
        let project = self.document["name"].as_str().unwrap_or("tribunal");
        let named = self.document["services"][service]["image"].as_str();
        named.map_or_else(|| format!("{project}-{service}").to_lowercase(), str::to_owned)
    }

    /// Returns the service that builds this one's image.
    fn builder<'a>(&'a self, service: &'a str) -> Option<&'a str> {
        let mut all =
            [service].into_iter().chain(fields(&self.document["services"]).map(|it| it.0));
        all.find(|it| !self.recipe(it).is_null() && self.image(it) == self.image(service))
    }

    /// Returns the services to build, dependencies first.
    fn order(&self) -> Vec<&str> {
        let (mut seen, mut all, mut order) = (BTreeSet::new(), Vec::new(), Vec::<&str>::new());
        for service in &self.services {
            self.visit(service, &mut seen, &mut all);
        }
        let used: Vec<_> = self.services.iter().filter_map(|it| self.builder(it)).collect();
        // A service may be skipped because it does not build, so it is left out if possible.
        for service in all.into_iter().rev().filter(|it| !self.recipe(it).is_null()) {
            if used.contains(&service) || order.iter().any(|it| self.may_use(it, service)) {
                order.insert(0, service);
            }
        }
        order
    }

    fn visit<'a>(&'a self, service: &'a str, seen: &mut BTreeSet<&'a str>, all: &mut Vec<&'a str>) {
        if seen.insert(service) {
            let needs = fields(&self.document["services"][service]["depends_on"]).map(|it| it.0);
            for other in needs.chain(self.contexts(service)).chain(self.builder(service)) {
                self.visit(other, seen, all);
            }
            all.push(service);
        }
    }

    /// Returns the services in a build's `additional_contexts`.
    fn contexts(&self, service: &str) -> impl Iterator<Item = &str> {
        let all = fields(&self.recipe(service)["additional_contexts"]);
        all.filter_map(|(_, it)| it.as_str()?.strip_prefix("service:"))
    }

    /// Returns whether a build may use the image of `base`. Only the last word of that image's
    /// name is looked for, because a Dockerfile may put the name together from arguments.
    fn may_use(&self, service: &str, base: &str) -> bool {
        let (recipe, image) = (self.recipe(service), self.image(base));
        let name = image.rsplit('/').next().and_then(|it| it.split(':').next());
        let word = name.and_then(|it| it.rsplit(['-', '_']).next()).unwrap_or_default();
        let file = self
            .directory
            .join(text(&recipe["context"]))
            .join(recipe["dockerfile"].as_str().unwrap_or("Dockerfile"));
        let inline = recipe["dockerfile_inline"].as_str().map(str::to_owned);
        let source = inline.or_else(|| std::fs::read_to_string(file).ok());
        source.is_none_or(|it| format!("{it}{recipe}").contains(word))
            || self.contexts(service).any(|it| it == base)
    }

    fn keys(&self, service: &str) -> impl Iterator<Item = (&str, &Value)> {
        fields(self.recipe(service))
            .filter(|(key, _)| !DROPPED.contains(key) && !key.starts_with("x-"))
    }

    /// Lets Compose build the image of the `same` services. It gets the canonical form instead of
    /// the files, in which a variable such as `DOCKER_TAG` would now have a value.
    fn with_compose(
        &self,
        mut build: Build,
        same: &[&str],
        all: &[&str],
        passed: &Variables,
    ) -> Build {
        let mut project = json!({ "name": self.document["name"] });
        for service in all {
            let recipe = BTreeMap::from_iter(self.keys(service));
            project["services"][service] = json!({ "image": self.image(service), "build": recipe });
        }
        project["services"][same[0]]["build"]["tags"] =
            json!(BTreeSet::from_iter(same.iter().map(|it| self.image(it))));
        for (name, secret) in fields(&self.document["secrets"]) {
            for (key, source) in fields(secret).filter(|it| matches!(it.0, "file" | "environment"))
            {
                project["secrets"][name][key] = source.clone();
            }
        }
        build.input = project.to_string().replace('$', "$$");
        let inherited = std::env::vars_os().filter(|(name, _)| {
            let name = name.to_string_lossy().to_uppercase();
            VARIABLES.contains(&&*name)
                || name.ends_with("_PROXY")
                || PREFIXES.iter().any(|it| name.starts_with(it))
        });
        build.command.env_clear().envs(inherited).envs(passed);
        build.command.arg("--project-directory").arg(&self.directory);
        build.command.args(["--file", "-", "build", "--", same[0]]);
        build
    }

    /// Translates a service's `build` to the options that docker, podman and buildah share.
    fn directly(
        &self,
        mut build: Build,
        service: &str,
        passed: &Variables,
    ) -> Result<Build, String> {
        let recipe = self.recipe(service);
        let context = recipe["context"].as_str().unwrap_or(".");
        let is_remote = context.contains("://") || context.starts_with("git@");
        let context = if is_remote { context.into() } else { self.directory.join(context) };
        let mut options = Vec::new();
        for (key, value) in self.keys(service) {
            let pairs = fields(value).map(|(name, it)| (name, text(it)));
            match key {
                "context" | "cache_from" | "labels" | "shm_size" | "ulimits" => {}
                "dockerfile" if recipe["dockerfile_inline"].is_string() => {}
                "dockerfile" if is_remote => options.push(format!("--file={}", text(value))),
                "dockerfile" => {
                    options.push(format!("--file={}", context.join(text(value)).display()))
                }
                "dockerfile_inline" => {
                    options.push("--file=-".to_owned());
                    build.input = text(value);
                }
                "args" => {
                    options.extend(pairs.map(|(name, it)| format!("--build-arg={name}={it}")))
                }
                "additional_contexts" => options.extend(pairs.map(|(name, it)| {
                    let image = it.strip_prefix("service:").map(|it| self.image(it));
                    let source = image.map_or(it, |image| format!("docker-image://{image}"));
                    format!("--build-context={name}={source}")
                })),
                "target" | "network" => options.push(format!("--{key}={}", text(value))),
                "secrets" => {
                    for secret in value.as_array().into_iter().flatten() {
                        self.add_secret(&mut build, secret, passed)?;
                    }
                }
                _ => {
                    return Err(format!(
                        "`build.{key}` needs Docker with Compose, and a YAML file: use those, or \
                         build the image yourself and pass --no-build"
                    ));
                }
            }
        }
        build.command.args(options).arg(context);
        Ok(build)
    }

    fn add_secret(
        &self,
        build: &mut Build,
        used: &Value,
        passed: &Variables,
    ) -> Result<(), String> {
        let name = text(used.get("source").unwrap_or(used));
        let (id, secret) =
            (used["target"].as_str().unwrap_or(&name), &self.document["secrets"][&name]);
        let source = if let Some(file) = secret["file"].as_str() {
            format!("src={}", self.directory.join(file).display())
        } else {
            let variable = text(&secret["environment"]);
            let dotenv = std::fs::read(self.directory.join(".env")).unwrap_or_default();
            let dotenv = history::text::decode(dotenv);
            let dotenv = BTreeMap::from_iter(crate::secrets::assignments(&dotenv));
            let value = passed.get(&variable).map(String::as_str);
            let value = value.or(dotenv.get(&*variable).copied()).ok_or_else(|| {
                format!("the secret {name} needs a file, or a variable in `.env` or `pass_env`")
            })?;
            build.command.env(&variable, value);
            format!("env={variable}")
        };
        build.command.arg(format!("--secret=id={id},{source}"));
        Ok(())
    }
}

/// Returns the fields of an object that are set.
fn fields(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let all = value.as_object().into_iter().flatten().filter(|(_, it)| !it.is_null());
    all.map(|(key, it)| (key.as_str(), it))
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
