//! Loads a `tribunal.toml`: parses it, derives the rest of its [`System`], and validates that.

use super::file::{File, Workload};
use super::mistake::{Mistake, mistake};
use super::running::Running;
use super::{System, compose, containers, replicas, secrets, validate, warnings};
use crate::requests::declared;
use crate::shell;
use explorer::subject::Error;
use std::ffi::OsString;
use world::parts::STOPPING;
use world::{FaultKind, Faults};

/// The error for a Compose file that is given in place of a `tribunal.toml`.
const IS_COMPOSE: &str =
    "this is a Compose file: `tribunal init --compose` writes a tribunal.toml for it";

/// The step that adds the services of a Compose file.
type AddServices = fn(&mut System) -> Result<(), Mistake>;

/// Reads a file in the current directory.
pub(crate) fn read(name: &str) -> Result<System, Error> {
    let bytes = std::fs::read(name).map_err(|error| Error::File(format!("{name}: {error}")))?;
    if [".yml", ".yaml"].iter().any(|extension| name.ends_with(extension)) {
        return Err(Error::Invalid(format!("{name}: {IS_COMPOSE}")));
    }

    let mut system = from_bytes(name, bytes, compose::apply)?;
    system.found_secrets = secrets::search(&system).map_err(Error::Invalid)?;
    Ok(system)
}

/// Returns the warnings about a `tribunal.toml`, but starts no program to read its Compose file.
/// This is the entry point of the fuzz target `tribunal_toml`.
///
/// # Errors
/// If the file has a mistake.
pub fn lint(bytes: &[u8]) -> Result<Vec<String>, Error> {
    let add_services = |system: &mut System| match &system.file.compose {
        Some(key) => mistake(key, "the Compose file was not read"),
        None => compose::apply(system),
    };
    from_bytes("tribunal.toml", bytes.to_vec(), add_services).map(|system| warnings::all(&system))
}

fn from_bytes(name: &str, bytes: Vec<u8>, add_services: AddServices) -> Result<System, Error> {
    let text = history::text::from_bytes(bytes)
        .map_err(|error| Error::Invalid(format!("{name}: {error}")))?;
    // A carriage return would become part of a multi-line command.
    let text = &text.replace("\r\n", "\n");
    from_text(text, add_services).map_err(|mistake| Error::Invalid(mistake.describe(name, text)))
}

fn from_text(text: &str, add_services: AddServices) -> Result<System, Mistake> {
    declared::check_misplaced(text)?;
    let mut system = System::new(parse(text)?, text);

    // The Compose file may use the passed variables, and a table's own keys override its service's.
    pass_variables(&mut system)?;
    add_services(&mut system)?;
    containers::describe(&mut system)?;

    limit_jobs(&mut system.file)?;
    replicas::apply(&mut system.file)?;
    declared::apply(&mut system)?;

    // A Compose file alone is a test too: its services must stay up, or recover.
    let file = &mut system.file;
    if file.workload.is_none() && file.maelstrom.is_none() && file.compose.is_some() {
        file.workload = Some(Workload::default());
    }
    validate::check(&system)?;

    // The Compose file may have added groups.
    system.running = Running::new(&system.file);
    Ok(system)
}

fn parse(text: &str) -> Result<File, Mistake> {
    toml::from_str(text).map_err(|error: toml::de::Error| Mistake {
        offset: error.span().map(|span| span.start),
        // Serde says "field" where TOML and the manual say "key".
        message: error.message().trim_end().replacen(" field `", " key `", 1),
    })
}

/// Reads the shell's variables that the file passes on.
fn pass_variables(system: &mut System) -> Result<(), Mistake> {
    for key in &system.file.pass_env {
        let name = key.get_ref();
        let value = if shell::is_variable_name(name) { std::env::var_os(name) } else { None };
        match value.map(OsString::into_string) {
            Some(Ok(value)) => _ = system.passed.insert(name.clone(), value),
            Some(Err(_)) => return mistake(key, "this variable's value is not UTF-8"),
            None => return mistake(key, format!("`pass_env`: {name} is not set in this shell")),
        }
    }
    Ok(())
}

/// Replaces a job's list of faults by `early_crash`. A job ends before the other faults begin, so
/// no other kind can stop it.
fn limit_jobs(file: &mut File) -> Result<(), Mistake> {
    for (name, table) in file.machines.iter_mut().filter(|(_, table)| table.is_job()) {
        let Some(kinds) = table.faults.filter(|kinds| !kinds.is_empty()) else { continue };
        if kinds.only(STOPPING).is_empty() {
            return mistake(name, "a job can only be killed: write `faults = \"early_crash\"`");
        }
        table.faults = Some(Faults::NONE.with(FaultKind::EarlyCrash));
    }
    Ok(())
}
