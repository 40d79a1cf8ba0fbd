//! Finds the secrets in a string of `tribunal.toml` or of a Compose file.
//!
//! Every string is searched, whatever its key, so a new key cannot leak. A string may be a command,
//! a URL, a query or a plain text, so only the characters around a value show that it is secret:
//!
//! | string | secret |
//! |---|---|
//! | `curl web/set?token=abc123` | `$QUERY_TOKEN` |
//! | `TOKEN=abc123 db`, `db --token abc123`, `{"token": "abc123"}` | `$TOKEN` |
//! | `curl -H 'Authorization: Bearer abc123'` | `$AUTHORIZATION` |
//! | `curl -u app:abc123`, and those of [`connections`] | `$PASSWORD` |

use super::{connections, is_setting, is_token};
use serde_json::Value;
use std::path::Path;
use wire::names::{is_credential, is_http_credential, suggests_secret};

/// The words that precede a credential in the header `Authorization`.
const SCHEMES: [&str; 3] = ["bearer ", "basic ", "token "];
/// The characters that end a value: those of a URL, of JSON, and of the shell's syntax.
const VALUE_ENDS: &str = "\"'`$\\#;|<>()&,{}";

/// Returns every string in a document. The strings of a list are also returned as one line, because
/// they may be a command's words, as in `["--token", "abc123"]`.
pub(super) fn all(document: &Value) -> Vec<String> {
    match document {
        Value::String(text) => vec![text.clone()],
        Value::Object(fields) => fields.values().flat_map(all).collect(),
        Value::Array(items) => {
            let words = Vec::from_iter(items.iter().filter_map(Value::as_str));
            items.iter().flat_map(all).chain([words.join(" ")]).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the values in a string whose names or positions suggest a secret.
pub(super) fn named_secrets(text: &str) -> Vec<(String, String)> {
    // In a command, `$PASSWORD` or `$(cat file)` only says where the password is.
    let passwords = connections::passwords(text).into_iter();
    let literals = passwords.filter(|password| !password.starts_with(['$', '`']));
    let mut found = Vec::from_iter(literals.map(|password| ("PASSWORD".to_owned(), password)));

    for (at, separator) in text.match_indices(['=', ':', ' ']) {
        let key_end = text[..at].trim_end_matches(['"', '\'', '\\']);
        let before = key_end.trim_end_matches(|c: char| c.is_alphanumeric() || "_-".contains(c));
        let key = &key_end[before.len()..];
        let after = &text[at + 1..];

        let is_assigned = match separator {
            // `auth:8000` is an address, and not a header.
            ":" => after.starts_with([' ', '"', '\'', '\\']) || is_header(before),
            " " => key.starts_with('-') && !after.starts_with('-'),
            _ => true,
        };
        if !is_assigned {
            continue;
        }

        let value = first_value(after);
        if let ("-u" | "--user", Some((_user, password))) = (key, value.split_once(':')) {
            found.push(("PASSWORD".to_owned(), password.to_owned()));
        } else if is_secret(key, value) {
            let prefix = if before.ends_with(['?', '&']) { "QUERY_" } else { "" };
            let name = key.trim_start_matches('-').to_uppercase().replace('-', "_");
            found.push((format!("{prefix}{name}"), value.to_owned()));
        }
    }
    found
}

/// Returns the words in a string that look generated, as `ghp_16C7e42F292c6912E7710c838347` does.
/// Such a word needs no name: `db-cli login WORD` does not say what it is.
pub(super) fn generated_secrets(text: &str) -> Vec<(String, String)> {
    // An image's digest is public, and so is the hash in a path, as in Nix's store.
    let is_public = |part: &&str| {
        part.contains("sha256:") || (part.starts_with('/') && Path::new(part).exists())
    };
    let parts = text.split_whitespace().filter(|part| !is_public(part));
    let words = parts.flat_map(|part| part.split(|c: char| !c.is_ascii_alphanumeric()));
    words.filter(|word| is_token(word)).map(|word| ("TOKEN".to_owned(), word.to_owned())).collect()
}

/// Returns the value at the start of a text, without its quotes and its scheme.
fn first_value(text: &str) -> &str {
    let mut text = text.trim_start_matches([' ', '"', '\'', '\\']);
    for scheme in SCHEMES {
        if let Some((start, rest)) = text.split_at_checked(scheme.len())
            && start.eq_ignore_ascii_case(scheme)
        {
            text = rest;
        }
    }
    text.split(|c: char| c.is_whitespace() || VALUE_ENDS.contains(c)).next().unwrap_or_default()
}

/// Returns whether a text ends with curl's option for a header.
fn is_header(before: &str) -> bool {
    let option = before.trim_end_matches([' ', '"', '\'']);
    option.ends_with(" -H") || option.ends_with("--header")
}

fn is_secret(key: &str, value: &str) -> bool {
    // In `?key=user-17`, the key is data that a report must show.
    let is_data = key.to_uppercase().contains("KEY") && !is_credential(key) && !is_token(value);
    let has_name = suggests_secret(key) || is_http_credential(key);
    has_name && !is_data && !is_setting(key, value) && !value.is_empty()
}

#[test]
fn a_value_is_found_by_the_characters_around_it() {
    for (text, name) in [
        ("curl \"web/set?a=1&token=made-up-42\" | cat", "QUERY_TOKEN"),
        ("TOKEN=made-up-42 db", "TOKEN"),
        ("db --admin-token made-up-42 --port 1", "ADMIN_TOKEN"),
        ("curl -d token='made-up-42' web", "TOKEN"),
        (r#"curl -d "{\"token\":\"made-up-42\"}" web"#, "TOKEN"),
        ("curl -H 'Authorization: Bearer made-up-42' web", "AUTHORIZATION"),
        ("curl -H 'X-Api-Key:made-up-42' web", "X_API_KEY"),
        ("curl -b session=made-up-42 web", "SESSION"),
        ("curl -u app:made-up-42 web", "PASSWORD"),
    ] {
        assert_eq!(named_secrets(text), [(name.into(), "made-up-42".into())], "{text}");
    }
}

#[test]
fn ordinary_values_are_no_secrets() {
    let text = "curl 'auth:8000/login?key=user-17&max_tokens=100000&page=second-1' --token $TOKEN \
                --token-file secrets/web -H 'Idempotency-Key: order-17' \
                db@sha256:0123456789abcdef0123";
    assert_eq!([named_secrets(text), generated_secrets(text)].concat(), []);
}
