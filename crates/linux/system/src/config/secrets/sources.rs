//! Searches a test's whole configuration for secrets: env files, variables, and every string.
//!
//! A program may load an env file by itself, so those count whether or not Compose reads them.
//!
//! A secret is *listed* if `pass_env` or Compose's `secrets` names it. Variables and secrets are
//! `(name, value)` pairs, as in `std::env::vars`, and a report shows only a secret's name.

use super::{MIN_MASKED_LEN, assignments, connections, dotenv, is_setting, is_token, is_word};
use super::{of_variable, strings, text_of};
use crate::config::System;
use crate::config::file::File;
use crate::shell::{self, PROJECT};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// The extensions of env files that only have placeholders.
const SAMPLES: [&str; 4] = ["example", "sample", "template", "dist"];

/// Returns the secrets from `.env` and `env_file`, and those inside the values that a file lists.
fn in_files_and_listed_values(system: &System) -> Vec<(String, String)> {
    let mut secrets = system.composed.private.clone();
    for (listed_name, listed_value) in system.passed.iter().chain(&system.composed.secrets) {
        // A listed value may be a whole file of settings, or one setting such as a URL.
        let mut variables = assignments(listed_value);
        variables.push((listed_name, listed_value));

        for (name, value) in variables {
            // The listed value as a whole is masked already.
            let found = of_variable(name, value).into_iter();
            secrets.extend(found.filter(|(_, secret)| secret != listed_value));
        }
    }
    secrets
}

/// Returns the secrets that the file does not list.
pub(crate) fn search(system: &System) -> Result<Vec<(String, String)>, String> {
    let mut found = Vec::new();
    for (name, value) in variables(system)? {
        found.extend(in_variable(&name, &value));
    }

    found.extend(in_strings(&system.text));
    for service in system.composed.builds.definitions() {
        let texts = strings::all(service);
        found.extend(texts.iter().flat_map(|text| strings::named_secrets(text)));
    }

    // A word that the test spells out, such as the password `postgres`, protects nothing, and
    // masking it would garble reports.
    let mut public = system.text.clone();
    public.extend(compose_files(&system.file).flat_map(|path| text_of(Path::new(path))));
    found.retain(|(_, secret)| !is_word(secret) || !public.contains(secret));

    // Skip values that are masked already, so that each has one name.
    let mut secrets = in_files_and_listed_values(system);
    let mut known = BTreeSet::from_iter(secrets.iter().map(|(_, secret)| secret.clone()));
    known.extend(system.passed.values().chain(system.composed.secrets.values()).cloned());

    for (name, secret) in found {
        if secret.len() >= MIN_MASKED_LEN && known.insert(secret.clone()) {
            secrets.push((name, secret));
        }
    }
    Ok(secrets)
}

/// Returns the secrets in the strings of a `tribunal.toml`.
fn in_strings(text: &str) -> Vec<(String, String)> {
    let texts = strings::all(&toml::from_str(text).unwrap_or_default());

    // A name says more than `$TOKEN`, and the first name of a value counts.
    let named = texts.iter().flat_map(|text| strings::named_secrets(text));
    named.chain(texts.iter().flat_map(|text| strings::generated_secrets(text))).collect()
}

/// Masks a part of the error about a `tribunal.toml` with this `text`.
///
/// Such a file has no test whose secrets are known, and may not even be TOML. So each of its lines
/// is searched too, which also finds `API_TOKEN = "abc123"`.
pub(crate) fn mask_error(text: &str, part: &str) -> String {
    let mut found = in_strings(text);
    for line in text.lines() {
        found.extend(strings::named_secrets(&line.replacen(" = ", "=", 1)));
        found.extend(strings::generated_secrets(line));
    }
    found.retain(|(_, secret)| secret.len() >= MIN_MASKED_LEN && !is_word(secret));

    // One secret may be part of another.
    found.sort_by_key(|(_, secret)| Reverse(secret.len()));
    let mut masked = part.to_owned();
    for (name, secret) in found {
        masked = masked.replace(&secret, &format!("${name}"));
    }
    masked
}

/// Returns the secrets among the variables of `tribunal test -- COMMAND`, and in the env files of
/// its directory. Such a test has no list of secrets, so a value that looks like a generated token
/// is masked whatever its variable is called.
pub(crate) fn of_environment(
    variables: &BTreeMap<OsString, OsString>,
) -> Result<Vec<(String, String)>, String> {
    let text = |text: &OsString| text.to_string_lossy().into_owned();
    let mut all = Vec::from_iter(variables.iter().map(|(name, value)| (text(name), text(value))));
    let paths = std::fs::read_dir(".").into_iter().flatten().flatten().map(|entry| entry.path());
    for path in BTreeSet::from_iter(paths.filter(|path| is_env_file(path))) {
        all.extend(dotenv(&text_of(&path)?));
    }

    // A path only says where a secret is, and may have a hash, as in Nix's store.
    let exists = |path: PathBuf| path.is_absolute() && path.exists();
    all.retain(|(_, value)| !std::env::split_paths(value).next().is_some_and(exists));

    let mut found = Vec::new();
    for (name, value) in all {
        found.extend(in_variable(&name, &value));

        let words = value.split(|c: char| !c.is_ascii_alphanumeric());
        found.extend(words.filter(|word| is_token(word)).map(|word| (name.clone(), word.into())));
    }
    found.dedup();
    Ok(found)
}

/// Returns the secrets in a variable. An ordinary setting whose name merely suggests a secret, such
/// as `MAX_TOKENS=100000`, is left out.
fn in_variable(name: &str, value: &str) -> Vec<(String, String)> {
    let mut found = of_variable(name, value);
    found.retain(|(_, secret)| secret != value || !is_setting(name, value));

    let passwords = connections::passwords(value).into_iter();
    found.extend(passwords.map(|password| (name.to_owned(), password)));
    found
}

fn compose_files(file: &File) -> impl Iterator<Item = &String> {
    file.compose.iter().flat_map(|paths| paths.get_ref().all())
}

/// Returns the names and values of all variables that a program may get.
fn variables(system: &System) -> Result<Vec<(String, String)>, String> {
    let mut all = Vec::from_iter(system.passed.clone());
    all.extend(system.composed.secrets.clone());

    for path in env_files(system) {
        // Loaders disagree about `$` and `\`, so a value also counts as it is written.
        let text = text_of(&path)?;
        all.extend(dotenv(&text));
        all.extend(assignments(&text).into_iter().map(|(name, value)| (name.into(), value.into())));
    }

    for (name, value) in system.file.variables().flatten() {
        all.push((name.get_ref().clone(), shell::expand(value, shell::project(), &system.passed)));
    }
    for (name, values) in &system.file.vary {
        all.extend(values.0.iter().map(|value| (name.get_ref().clone(), value.clone())));
    }
    for service in system.composed.builds.definitions() {
        for (name, value) in service["environment"].as_object().into_iter().flatten() {
            all.extend(value.as_str().map(|value| (name.clone(), value.to_owned())));
        }
    }
    Ok(all)
}

/// Returns the env files beside the file, and along each relative path that it mentions. For
/// `$TRIBUNAL_PROJECT/web/app.py`, that includes `web/.env`.
fn env_files(system: &System) -> BTreeSet<PathBuf> {
    let text = system.text.replace(['{', '}', '"'], "").replace(&format!("${PROJECT}"), ".");
    let words = text.split(|c: char| c.is_whitespace() || "'=:;,()[]".contains(c));
    let paths = words.chain(["."]).map(Path::new).filter(|path| path.is_relative());
    let directories = BTreeSet::from_iter(paths.flat_map(Path::ancestors));

    let entries = directories.into_iter().flat_map(std::fs::read_dir).flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| is_env_file(path)).collect()
}

/// Recognizes `.env`, `.env.local` and `web.env`.
fn is_env_file(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let extension = name.rsplit_once('.').unwrap_or_default().1;
    let has_name =
        extension == "env" || (name.starts_with(".env") && !SAMPLES.contains(&extension));

    has_name && path.is_file()
}
