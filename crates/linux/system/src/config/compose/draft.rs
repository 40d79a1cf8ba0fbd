//! Writes a first `tribunal.toml` for a Compose file, as `tribunal init --compose` does.

use super::{Condition, canonical, service, table_name};
use explorer::output::one_line;
use explorer::subject::Error;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The names under which Compose looks for its file, in its order.
const NAMES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

/// Parts of the names of images whose first start initializes a database.
const DATABASES: [&str; 8] =
    ["postgres", "postgresql", "postgis", "pgvector", "timescaledb", "mysql", "mariadb", "mongo"];

const CLIENT: &str = "tribunal_client.py";

/// The files of a first test.
pub struct Draft {
    /// The path and the text of the `tribunal.toml`, and then those of its client.
    pub files: [(PathBuf, String); 2],
    /// The services that it runs.
    pub services: Vec<String>,
    /// The services that cannot run, each with the reason.
    pub skipped: Vec<(String, String)>,
}

/// Returns a test of a Compose file, or of the one in a directory.
///
/// # Errors
/// If there is no such file, or it cannot be read.
pub fn draft(path: &Path) -> Result<Draft, Error> {
    let files = find(path)?;
    let invalid = |why| Error::Invalid(format!("{}: {why}", files[0].display()));
    let config = canonical::read(&files, &BTreeMap::new(), &[]).map_err(invalid)?;
    let names = files.iter().filter_map(|file| file.file_name()?.to_str());
    let compose = match names.map(toml::Value::from).collect::<Vec<_>>() {
        names if names.len() == 1 => names[0].clone(),
        names => names.into(),
    };
    // A certificate from today is not valid at the start of today.
    #[expect(clippy::disallowed_types, reason = "no case depends on the real date")]
    let tomorrow = std::time::SystemTime::now() + std::time::Duration::from_secs(24 * 60 * 60);
    let tomorrow = humantime_serde::re::humantime::format_rfc3339(tomorrow).to_string();
    let mut text = format!(
        "# `tribunal test` runs these services on a simulated network, disk and clock.\n\
         date = \"{tomorrow:.10}\" # when that clock starts\n\
         compose = {compose}\nfaults = \"crash,pause,reset\"\n"
    );
    let secrets = config.document["secrets"].as_object().into_iter().flatten();
    let variables = secrets.filter_map(|(_, secret)| secret["environment"].as_str());
    let variables = variables.filter(|name| !config.dotenv.contains_key(*name));
    let passed: BTreeMap<_, _> = variables.map(|name| (name.to_owned(), String::new())).collect();
    if !passed.is_empty() {
        text +=
            &format!("pass_env = {}\n", toml::Value::from(Vec::from_iter(passed.keys().cloned())));
    }
    let (mut services, mut skipped, mut server) = (Vec::new(), Vec::new(), None);
    for (name, keys) in config.document["services"].as_object().into_iter().flatten() {
        let table = format!("\n[machines.{}]\n", table_name(name));
        match service::read(&config, name, &passed) {
            Ok(service) => {
                let repository =
                    service.image.rsplit('/').next().and_then(|name| name.split([':', '@']).next());
                if repository.is_some_and(|repository| DATABASES.contains(&repository))
                    && keys["entrypoint"].is_null()
                    && !service.needs.values().any(|condition| *condition == Condition::Completed)
                {
                    text += &format!(
                        "{table}prepare = true # runs its first start once for all cases\n"
                    );
                } else if let Some(port) = keys["ports"][0]["target"].as_u64() {
                    server = server.max(Some((service.is_built, format!("{name}:{port}"))));
                }
                services.push(name.clone());
            }
            Err(why) => {
                text += &format!("{table}skip = true # {}\n", one_line(&why));
                skipped.push((name.clone(), why));
            }
        }
    }
    if let (true, Some((name, why))) = (services.is_empty(), skipped.first()) {
        return Err(invalid(format!("none of its services can run. {name}: {why}")));
    }
    let server = server.map_or("web:8000".to_owned(), |(_, address)| address);
    text += &format!(
        "\n# So far, this checks only that each service stays up or recovers. To check results,\n\
         # write a short script that changes some data over HTTP, and reads it back:\n#\n\
         #   curl -fsS {server}/orders -d item=7\n#   curl -fsS {server}/orders\n#\n\
         # Under races, duplicates and faults, each write must have the results of a serial run.\n\
         # [workload]\n# journey = \"sh journey.sh\"\n\
         \n# A data store needs many operations and a model instead: see {CLIENT}.\n"
    );
    let client = include_str!("client.py").replace("web:8000", &server);
    let files = [("tribunal.toml", text), (CLIENT, client)]
        .map(|(name, text)| (files[0].with_file_name(name), text));
    Ok(Draft { files, services, skipped })
}

/// Returns the files that `docker compose` would read.
fn find(path: &Path) -> Result<Vec<PathBuf>, Error> {
    if path.is_file() {
        return Ok(vec![path.to_owned()]);
    }
    let directory = path.trim_prefix(".");
    let file = NAMES.iter().map(|name| directory.join(name)).find(|file| file.is_file());
    let missing =
        || format!("{}: expected a Compose file, or a directory with compose.yaml", path.display());
    let file = file.ok_or_else(|| Error::File(missing()))?;
    let other = canonical::override_of(&file);
    Ok([file].into_iter().chain(other).collect())
}
