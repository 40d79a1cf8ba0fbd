//! Builds the images of a Compose file's services, each after those that it may be based on.
//!
//! A test should run the current code, so its images are built first. This module decides which
//! services to build, in which order, and with which command. It reads the *canonical form*: the
//! JSON in which Compose has resolved variables and short forms. A service's *recipe* is its
//! `build` key there.
//!
//! - The image of every service that runs is built, if some service has a recipe for it.
//! - A dependency that does not run is built only if another build may use its image, as in
//!   `FROM shop-base`. The user may have skipped that service because it does not build.
//! - Docker Compose builds if it can, because it understands every key of a recipe. Otherwise the
//!   recipe is translated for docker, podman or buildah, and a key without translation is refused.

use super::canonical::TOOLS;
use image::Build;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The keys of `build` that would publish something, add platforms, or change the image each time.
const DROPPED: [&str; 5] = ["cache_to", "no_cache", "platforms", "pull", "tags"];

/// The shell's variables that Docker and its credential helpers need, besides the proxies.
const VARIABLES: [&str; 4] = ["PATH", "HOME", "TMPDIR", "SSH_AUTH_SOCK"];
/// The prefixes of further such variables.
const PREFIXES: [&str; 6] = ["DOCKER_", "BUILDX_", "BUILDKIT_", "XDG_", "DBUS_", "SSL_CERT_"];

/// The shell's variables that the test lists in `pass_env`, with their values.
type Variables = BTreeMap<String, String>;

/// The services whose images a test needs.
#[derive(Default)]
pub(crate) struct Plan {
    /// The Compose files.
    pub(super) files: Vec<PathBuf>,
    /// The directory at which their relative paths start.
    pub(super) directory: PathBuf,
    /// The canonical form of the files.
    pub(super) document: Value,
    /// The services that run, with or without a `build`.
    pub(super) services: Vec<String>,
    /// The variables of `.env`.
    pub(super) dotenv: Variables,
}

impl Plan {
    /// Returns the canonical form of each service.
    pub(crate) fn definitions(&self) -> impl Iterator<Item = &Value> {
        fields(&self.document["services"]).map(|(_, service)| service)
    }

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
        let compose = self.find_compose(tool);

        // Neighbors with one recipe, such as a server and its worker, share one build.
        for same in order.chunk_by(|left, right| self.recipe(left) == self.recipe(right)) {
            let names = Vec::from_iter(self.images(same));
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

    /// Returns the command of Docker Compose, if that should build. It needs Docker as its `tool`.
    fn find_compose(&self, tool: &str) -> Option<&'static [&'static str]> {
        // A single JSON file is already canonical, and is used without Compose.
        let is_json =
            matches!(&self.files[..], [file] if file.extension() == Some("json".as_ref()));
        if tool != "docker" || is_json {
            return None;
        }

        TOOLS.into_iter().find(|command| command[0] != "podman" && Build::works(command))
    }

    /// Returns a service's `build`, which is null if it has none.
    fn recipe(&self, service: &str) -> &Value {
        &self.document["services"][service]["build"]
    }

    /// Returns the name of a service's image. Compose's default is `PROJECT-SERVICE`.
    fn image(&self, service: &str) -> String {
        let project = self.document["name"].as_str().unwrap_or("tribunal");
        match self.document["services"][service]["image"].as_str() {
            Some(name) => name.to_owned(),
            None => format!("{project}-{service}").to_lowercase(),
        }
    }

    /// Returns the distinct names of these services' images.
    fn images(&self, services: &[&str]) -> BTreeSet<String> {
        services.iter().map(|service| self.image(service)).collect()
    }

    fn has_recipe(&self, service: &str) -> bool {
        !self.recipe(service).is_null()
    }

    /// Returns the service that builds this one's image. For example, `worker` may have only
    /// `image: shop`, while `web` has both that name and a recipe.
    fn builder<'a>(&'a self, service: &'a str) -> Option<&'a str> {
        if self.has_recipe(service) {
            return Some(service);
        }

        let image = self.image(service);
        field_names(&self.document["services"])
            .find(|other| self.has_recipe(other) && self.image(other) == image)
    }

    /// Returns the services to build, dependencies first.
    fn order(&self) -> Vec<&str> {
        let mut seen = BTreeSet::new();
        let mut reachable = Vec::new();
        for service in &self.services {
            self.visit(service, &mut seen, &mut reachable);
        }

        let required: Vec<_> =
            self.services.iter().filter_map(|service| self.builder(service)).collect();

        // Go backwards, so that all builds that could use an image are chosen before it.
        let mut order: Vec<&str> = Vec::new();
        for service in reachable.into_iter().rev() {
            if !self.has_recipe(service) {
                continue;
            }
            if required.contains(&service) || order.iter().any(|later| self.may_use(later, service))
            {
                order.insert(0, service);
            }
        }
        order
    }

    /// Appends a service to `sorted`, after all that it depends on. `seen` breaks cycles.
    fn visit<'a>(
        &'a self,
        service: &'a str,
        seen: &mut BTreeSet<&'a str>,
        sorted: &mut Vec<&'a str>,
    ) {
        if !seen.insert(service) {
            return;
        }

        let dependencies = field_names(&self.document["services"][service]["depends_on"]);
        for other in dependencies.chain(self.contexts(service)).chain(self.builder(service)) {
            self.visit(other, seen, sorted);
        }
        sorted.push(service);
    }

    /// Returns the services in a build's `additional_contexts`.
    fn contexts(&self, service: &str) -> impl Iterator<Item = &str> {
        let contexts = fields(&self.recipe(service)["additional_contexts"]);
        contexts.filter_map(|(_, source)| source.as_str()?.strip_prefix("service:"))
    }

    /// Returns whether a build may use the image of `base`. Only the last word of that image's
    /// name is looked for, because a Dockerfile may put the name together from arguments, as in
    /// `FROM ${PROJECT}-base`.
    fn may_use(&self, service: &str, base: &str) -> bool {
        let recipe = self.recipe(service);
        // A Dockerfile that cannot be read, such as one in a remote context, could use any image.
        let Some(dockerfile) = self.dockerfile(recipe) else { return true };

        let is_mentioned = format!("{dockerfile}{recipe}").contains(last_word(&self.image(base)));
        is_mentioned || self.contexts(service).any(|context| context == base)
    }

    /// Returns the text of a recipe's Dockerfile.
    fn dockerfile(&self, recipe: &Value) -> Option<String> {
        if let Some(inline) = recipe["dockerfile_inline"].as_str() {
            return Some(inline.to_owned());
        }

        let context = self.directory.join(text(&recipe["context"]));
        let name = recipe["dockerfile"].as_str().unwrap_or("Dockerfile");
        std::fs::read_to_string(context.join(name)).ok()
    }

    /// Returns the fields of a recipe, without the dropped keys and the user's `x-` extensions.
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
        // The values are already resolved, so Compose must not expand a `$` again.
        build.input = self.project(same, all).to_string().replace('$', "$$");

        // Any other variable could change the image unnoticed.
        let inherited =
            std::env::vars_os().filter(|(name, _)| is_for_docker(&name.to_string_lossy()));
        build.command.env_clear().envs(inherited).envs(passed);

        build.command.arg("--project-directory").arg(&self.directory);
        build.command.args(["--file", "-", "build", "--", same[0]]);
        build
    }

    /// Returns a Compose project in which building the first of the `same` services tags the
    /// images of them all. It has `all` the recipes, because one may name another as a context.
    fn project(&self, same: &[&str], all: &[&str]) -> Value {
        let mut project = json!({ "name": self.document["name"] });
        for service in all {
            let recipe = BTreeMap::from_iter(self.keys(service));
            project["services"][service] = json!({ "image": self.image(service), "build": recipe });
        }
        project["services"][same[0]]["build"]["tags"] = json!(self.images(same));

        for (name, secret) in fields(&self.document["secrets"]) {
            for (key, source) in fields(secret) {
                if matches!(key, "file" | "environment") {
                    project["secrets"][name][key] = source.clone();
                }
            }
        }
        project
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
            match key {
                // The context is the last argument. A test's image can do without the others.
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
                    for (name, argument) in fields(value) {
                        options.push(format!("--build-arg={name}={}", text(argument)));
                    }
                }
                "additional_contexts" => {
                    for (name, source) in fields(value) {
                        let source = self.context_source(text(source));
                        options.push(format!("--build-context={name}={source}"));
                    }
                }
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

    /// Replaces `service:NAME`, which only Compose understands, by that service's image.
    fn context_source(&self, source: String) -> String {
        match source.strip_prefix("service:") {
            Some(service) => format!("docker-image://{}", self.image(service)),
            None => source,
        }
    }

    /// Passes an entry of a recipe's `secrets` to the build. The option names a file or a variable,
    /// so the secret itself is never on the command line.
    fn add_secret(
        &self,
        build: &mut Build,
        used: &Value,
        passed: &Variables,
    ) -> Result<(), String> {
        let name = text(used.get("source").unwrap_or(used));
        let id = used["target"].as_str().unwrap_or(&name);
        let secret = &self.document["secrets"][&name];

        let source = if let Some(file) = secret["file"].as_str() {
            format!("src={}", self.directory.join(file).display())
        } else {
            let variable = text(&secret["environment"]);
            let value = passed.get(&variable).or(self.dotenv.get(&variable)).ok_or_else(|| {
                format!("the secret {name} needs a file, or a variable in `.env` or `pass_env`")
            })?;
            build.command.env(&variable, value);
            format!("env={variable}")
        };

        build.command.arg(format!("--secret=id={id},{source}"));
        Ok(())
    }
}

/// Returns whether Docker needs this variable of the shell.
fn is_for_docker(name: &str) -> bool {
    let name = name.to_uppercase();
    VARIABLES.contains(&name.as_str())
        || name.ends_with("_PROXY")
        || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Returns the last word of an image's name: `base` for `example.com/shop-base:1`.
fn last_word(image: &str) -> &str {
    let tagged_name = image.rsplit('/').next().unwrap_or_default();
    let name = tagged_name.split(':').next().unwrap_or_default();
    name.rsplit(['-', '_']).next().unwrap_or_default()
}

/// Returns the fields of an object that are set.
fn fields(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let all = value.as_object().into_iter().flatten().filter(|(_, field)| !field.is_null());
    all.map(|(key, field)| (key.as_str(), field))
}

fn field_names(value: &Value) -> impl Iterator<Item = &str> {
    fields(value).map(|(name, _)| name)
}

/// Returns a string without its quotes, and any other value as JSON.
fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
