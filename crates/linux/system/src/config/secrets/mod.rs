//! Finds the values to mask that the file does not list: by their names, and in URLs.
//!
//! Reports and saved cases end up in CI logs and in repositories, so `service` *masks* each secret:
//! it replaces the value by the name of its variable. A test *lists* some secrets, in `pass_env`
//! and in Compose's `secrets`. Others are among ordinary settings, as in `.env`, and masking all of
//! those would make a report unreadable. So three heuristics choose:
//!
//! | rule | variable | secret |
//! |---|---|---|
//! | the name suggests a secret | `API_KEY=abc123` | `abc123` |
//! | a URL has a password | `DB=postgres://app:hunter22@db` | `hunter22` |
//! | an option's name suggests a secret | `DB=host=db password=hunter22` | `hunter22` |
//!
//! [`search`] applies them to a test's whole configuration, and [`strings`] has the rules for a
//! command or any other string.
//!
//! Variables and secrets are `(name, value)` pairs, as in `std::env::vars`.

mod connections;
mod sources;
mod strings;

use crate::shell;
use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;
use std::path::Path;
use wire::names::{is_credential, suggests_secret};

pub(crate) use sources::{mask_error, of_environment, search};

/// The length of the shortest value that `service` masks. Shorter ones also occur by chance.
const MIN_MASKED_LEN: usize = 6;
/// The length of the longest word or number that may be an ordinary value.
const MAX_ORDINARY_LEN: usize = 11;
/// The length from which a mix of letters and digits looks like a generated token.
const MIN_TOKEN_LEN: usize = 20;
/// Endings of names that describe a secret, as in `TOKEN_URL` and `KEY_PREFIX`.
const SETTING_ENDS: [&str; 7] =
    ["_URL", "_URI", "_ENDPOINT", "_PREFIX", "_HEADER", "_TTL", "_TIMEOUT"];

/// Returns the text of a file, which is empty if the file cannot be read.
///
/// # Errors
/// If it is not text. A program might still read its secrets, and they would not be masked.
pub(crate) fn text_of(path: &Path) -> Result<String, String> {
    history::text::from_bytes(std::fs::read(path).unwrap_or_default())
        .map_err(|error| format!("{}: {error}", path.display()))
}

/// Returns the variables of an env file, with their escapes and references replaced. A line that
/// dotenvy rejects, such as `A=two words`, counts as it is written.
pub(crate) fn dotenv(text: &str) -> BTreeMap<String, String> {
    let written = assignments(text).into_iter().map(|(name, value)| (name.into(), value.into()));
    let parsed = dotenvy::from_read_iter(text.as_bytes());
    written.chain(parsed.flatten()).collect()
}

/// Returns the names and values in a text of the form of `.env`.
///
/// The parser is lenient, because it also reads secret files of unknown format. It accepts
/// `NAME=value`, `export NAME = 'value'` and `"name": "value"`, and skips comments.
pub(crate) fn assignments(mut text: &str) -> Vec<(&str, &str)> {
    let mut found = Vec::new();
    while let Some((before, after)) = text.split_once(['=', ':']) {
        let line_start = before.rsplit('\n').next().unwrap_or_default().trim();
        text = after.trim_start_matches([' ', '\t']);

        // A quote in a comment opens no value, so it must not swallow the next lines.
        if line_start.starts_with('#') {
            take_line(&mut text);
            continue;
        }

        let last_word = line_start.rsplit(' ').next().unwrap_or_default();
        let name = last_word.trim_matches(|c: char| !c.is_alphanumeric());
        found.push((name, take_value(&mut text)));
    }
    found
}

/// Removes a value from the start of `text`. One in quotes may span lines. Any other ends with its
/// line, or at a comment: `a#b #c` has the value `a#b`.
fn take_value<'a>(text: &mut &'a str) -> &'a str {
    for quote in ['"', '\''] {
        if let Some(opened) = text.strip_prefix(quote)
            && let Some((value, rest)) = opened.split_once(quote)
        {
            *text = rest;
            return value;
        }
    }

    take_line(text).split(" #").next().unwrap_or_default().trim()
}

/// Removes the first line from `text`, and returns it without its newline.
fn take_line<'a>(text: &mut &'a str) -> &'a str {
    let (line, rest) = text.split_once('\n').unwrap_or((*text, ""));
    *text = rest;
    line
}

/// Returns the texts to mask for each `://user:password@` in a value.
fn url_passwords(value: &str) -> Vec<String> {
    let mut found = Vec::new();
    for after_scheme in value.split("://").skip(1) {
        let Some(url) = after_scheme.split_whitespace().next() else { continue };
        let Some((login, _host)) = url.rsplit_once('@') else { continue };
        let Some((user, password)) = login.split_once(':') else { continue };
        // In `http://web/a:b@c`, the colon belongs to the path.
        if user.contains('/') || password.is_empty() {
            continue;
        }

        if password.len() < MIN_MASKED_LEN {
            // A short password could occur by chance, so it is masked only with its surroundings.
            found.push(format!("://{user}:{password}@"));
        } else {
            // A program may print the URL as it is, or send the decoded password.
            found.push(password.to_owned());
            found.push(percent_decode_str(password).decode_utf8_lossy().into_owned());
        }
    }
    found
}

/// Returns the secrets in a variable, each with the name that replaces it.
pub(crate) fn of_variable(name: &str, value: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    if suggests_secret(name) {
        found.push(value.to_owned());
    }

    found.extend(url_passwords(value));

    // These characters separate the options of a URL's query, or of a connection string.
    for option in value.split(['?', '&', ';', ' ']) {
        if let Some((key, setting)) = option.split_once('=')
            && suggests_secret(key)
        {
            found.push(setting.to_owned());
        }
    }

    found.dedup();
    found.into_iter().map(|secret| (name.to_owned(), secret)).collect()
}

/// Returns whether a word looks generated: long, with both letters and digits.
fn is_token(word: &str) -> bool {
    word.len() >= MIN_TOKEN_LEN
        && word.contains(char::is_numeric)
        && word.contains(char::is_alphabetic)
}

/// Returns whether a value looks like an ordinary word, such as `postgres`.
fn is_word(value: &str) -> bool {
    value.len() <= MAX_ORDINARY_LEN && value.chars().all(|c| c.is_ascii_alphabetic() || c == '_')
}

/// Returns whether a variable is ordinary despite its name, as `MAX_TOKENS=100000` is.
fn is_setting(name: &str, value: &str) -> bool {
    let is_number = value.len() <= MAX_ORDINARY_LEN && value.parse::<f64>().is_ok();

    (is_number && !is_credential(name))
        || SETTING_ENDS.iter().any(|end| name.to_uppercase().replace('-', "_").ends_with(end))
        || Path::new(value).starts_with(shell::project())
}

#[test]
fn secrets_are_found_by_their_names_and_in_urls() {
    let text = "# OLD_TOKEN='unused\nHOST=example.com\nexport API_KEY = \"two\nlines\" # a note\n\
        DB=postgres://app:p%40ss-word@db:5432/shop\r\nCACHE=redis://:abc@cache\n\
        WEB=http://web:80/\n\
        JDBC=jdbc:mysql://db/shop?user=app&password=hunter22\n\
        TOKEN_FILE=/run/token\nDB_PASS=a#b #c";
    let found = assignments(text).into_iter().flat_map(|(name, value)| of_variable(name, value));
    let expected = ["two\nlines", "p%40ss-word", "p@ss-word", "://:abc@", "hunter22", "a#b"];
    assert_eq!(found.map(|(_, value)| value).collect::<Vec<_>>(), expected);
}
