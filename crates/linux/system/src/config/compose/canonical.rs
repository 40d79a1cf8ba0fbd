//! Reads a Compose file in its canonical form, through the user's tool.
//!
//! That resolves anchors, variables, `env_file`, `extends` and short forms. The result has secrets,
//! so it is never saved.

use crate::config::secrets::{self, text_of};
use explorer::output::one_line;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

pub(super) const TOOLS: [&[&str]; 3] =
    [&["docker", "compose"], &["docker-compose"], &["podman", "compose"]];

/// The shell's variables that a tool needs. Any other could change the file unnoticed.
const VARIABLES: [&str; 4] = ["PATH", "HOME", "DOCKER_CONFIG", "XDG_RUNTIME_DIR"];

const PASS_ENV: &str = "A Compose file sees only `.env`, and the shell's variables in `pass_env`";

pub(crate) struct Config {
    pub(crate) document: Value,
    /// The directory at which relative paths start.
    pub(crate) directory: PathBuf,
    pub(crate) warnings: Vec<String>,
    pub(crate) dotenv: BTreeMap<String, String>,
    /// The secrets from `.env` and `env_file`, with their names.
    pub(crate) secrets: Vec<(String, String)>,
}

/// Returns the override file that `docker compose` would read beside a file.
pub(super) fn override_of(file: &Path) -> Option<PathBuf> {
    ["override.yaml", "override.yml"]
        .map(|extension| file.with_extension(extension))
        .into_iter()
        .find(|path| path.is_file())
}

/// Reads and merges Compose files, or reads their canonical form from one JSON file.
/// `flags` are those of `docker compose`.
pub(crate) fn read(
    files: &[PathBuf],
    passed: &BTreeMap<String, String>,
    flags: &[&str],
) -> Result<Config, String> {
    let first = files.first().ok_or("expected a Compose file, such as \"compose.yaml\"")?;
    let unreadable = |file: &Path, error| format!("{}: {error}", file.display());
    for file in files {
        std::fs::metadata(file).map_err(|error| unreadable(file, error))?;
    }
    let env_file = text_of(&first.with_file_name(".env"))?;
    let (json, warnings) = match files {
        [file] if file.extension().is_some_and(|extension| extension == "json") => {
            (std::fs::read(file).map_err(|error| unreadable(file, error))?, Vec::new())
        }
        _ => convert(files, passed, flags).map_err(|why| {
            let all =
                find_secrets(files, &env_file, &Value::Null).into_iter().chain(passed.clone());
            all.filter(|variable| variable.1.len() >= 6)
                .fold(why, |why, (name, value)| why.replace(&value, &format!("${name}")))
        })?,
    };
    let text = history::text::from_bytes(json).map_err(|error| unreadable(first, error))?;
    let mut document: Value = serde_json::from_str(&text)
        .map_err(|error| format!("this is not the JSON of `docker compose config`: {error}"))?;
    if document["services"].as_object().is_none_or(|services| services.is_empty()) {
        return Err("the Compose file has no services".to_owned());
    }
    unescape(&mut document);
    let directory = std::path::absolute(first).map_err(|error| unreadable(first, error))?;
    let secrets = find_secrets(files, &env_file, &document);
    let directory = directory.with_file_name("");
    super::mounts::spell_out(&mut document["services"], &directory);
    let dotenv = dotenv(&env_file, &directory, &document, passed);
    Ok(Config { document, directory, warnings, dotenv, secrets })
}

/// Returns the variables of a project's `.env`. Those that become secrets or configs must be exact,
/// and the canonical form lacks them. So Compose is asked for each with an escape or a reference.
fn dotenv(
    text: &str,
    directory: &Path,
    document: &Value,
    passed: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let written = BTreeMap::from_iter(secrets::assignments(text));
    let mut variables = secrets::dotenv(text);

    let tables = ["secrets", "configs"].into_iter().filter_map(|kind| document[kind].as_object());
    for name in tables.flatten().filter_map(|(_, entry)| entry["environment"].as_str()) {
        let Some(&value) = written.get(name) else { continue };
        let exact = if value.contains(['$', '\\']) {
            TOOLS.iter().find_map(|tool| resolve(tool, name, directory, passed))
        } else {
            Some(value.to_owned())
        };
        variables.extend(exact.map(|value| (name.to_owned(), value)));
    }
    variables
}

/// Asks a tool for the value of a variable, through a Compose file that only refers to it.
fn resolve(
    tool: &[&str],
    name: &str,
    directory: &Path,
    passed: &BTreeMap<String, String>,
) -> Option<String> {
    let service = json!({"image": "none", "environment": {"VALUE": format!("${{{name}}}")}});
    let project = json!({"name": "probe", "services": {"probe": service}});

    let mut command = command(tool, passed);
    command.arg("--project-directory").arg(directory);
    command.args(["--file", "-", "config", "--format", "json"]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().ok()?;
    // A tool that does not read this prints no answer either.
    _ = child.stdin.take()?.write_all(project.to_string().as_bytes());

    let mut answer: Value = serde_json::from_slice(&child.wait_with_output().ok()?.stdout).ok()?;
    unescape(&mut answer);
    answer["services"]["probe"]["environment"]["VALUE"].as_str().map(str::to_owned)
}

/// Returns the command for a tool, with only the variables that it may see.
fn command(tool: &[&str], passed: &BTreeMap<String, String>) -> Command {
    let inherited = VARIABLES.iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
    let mut command = Command::new(tool[0]);
    command.args(&tool[1..]).env_clear().envs(inherited).envs(passed).stdin(Stdio::null());
    command
}

/// Returns the secrets in `.env` and in the services' variables. The canonical form does not say
/// which variables are from an `env_file`, so only the values that the files spell out are public.
fn find_secrets(files: &[PathBuf], env_file: &str, document: &Value) -> Vec<(String, String)> {
    let public: String = files.iter().flat_map(|path| text_of(path)).collect();
    let services = document["services"].as_object().into_iter().flat_map(|all| all.values());
    let variables = services.filter_map(|service| service["environment"].as_object()).flatten();
    let variables = variables.filter_map(|(name, value)| Some((&**name, value.as_str()?)));
    let all = variables.chain(BTreeMap::from_iter(secrets::assignments(env_file)));
    let mut all: Vec<_> = all.flat_map(|(name, value)| secrets::of_variable(name, value)).collect();
    all.retain(|(_, value)| !public.contains(value));
    all.sort();
    all.dedup();
    all
}

/// Returns the canonical form, and a warning for each variable that is not set.
fn convert(
    files: &[PathBuf],
    passed: &BTreeMap<String, String>,
    others: &[&str],
) -> Result<(Vec<u8>, Vec<String>), String> {
    for tool in TOOLS {
        let run = |configure: &dyn Fn(&mut Command) -> &mut Command| {
            configure(&mut command(tool, passed)).output()
        };
        let flags = || files.iter().flat_map(|file| ["--file".as_ref(), file.as_os_str()]);
        let converted =
            run(&|command| command.args(flags()).args(others).args(["config", "--format", "json"]));
        let Ok(Output { status, stdout, stderr }) = converted else { continue };
        let stderr = String::from_utf8_lossy(&stderr).replace('\\', "");
        if status.success() {
            return Ok((stdout, unset_variables(&stderr)));
        } else if run(&|command| command.arg("version")).is_ok_and(|output| output.status.success())
        {
            let why = stderr.trim().lines().last().unwrap_or_default();
            let hint = match why {
                _ if why.contains("variable") => format!(". {PASS_ENV}"),
                _ if stderr.contains("--format") || stderr.contains("sage:") => {
                    ". This needs version 2 of Docker Compose".to_owned()
                }
                _ => String::new(),
            };
            return Err(format!("`{} config` failed: {}{hint}", tool.join(" "), one_line(why)));
        }
    }
    Err("a Compose file needs `docker compose`, `docker-compose` or `podman compose`: install one, \
         or name a .json file with the output of `docker compose config --format json`"
        .to_owned())
}

fn unset_variables(stderr: &str) -> Vec<String> {
    let mut names: Vec<_> = stderr.split("\" variable is not set").collect();
    names.pop();
    let mut names: Vec<_> = names.iter().filter_map(|text| text.rsplit('"').next()).collect();
    names.sort_unstable();
    names.dedup();
    let warning = format!("these variables are empty: {}. {PASS_ENV}", names.join(", "));
    Vec::from_iter((!names.is_empty()).then_some(warning))
}

/// Replaces each `$$` by the `$` that it stands for.
fn unescape(value: &mut Value) {
    match value {
        Value::String(text) => *text = text.replace("$$", "$"),
        Value::Array(items) => items.iter_mut().for_each(unescape),
        Value::Object(fields) => fields.values_mut().for_each(unescape),
        _ => {}
    }
}
