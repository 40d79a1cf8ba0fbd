//! Finds the values to mask that the file does not list: by their names, and in URLs.

use crate::file::File;

/// Parts of the names of secrets, and their last words.
const PARTS: [&str; 7] = ["PASSW", "PASSPHRASE", "SECRET", "TOKEN", "CREDENTIAL", "KEY_", "_PASS_"];
const ENDS: [&str; 8] = ["KEY", "KEYS", "PASS", "PWD", "_PW", "SALT", "AUTH", "PEPPER"];

/// Returns the names and values in a text of the form of `.env`.
pub(crate) fn assignments(mut text: &str) -> Vec<(&str, &str)> {
    let mut all = Vec::new();
    while let Some((before, rest)) = text.split_once(['=', ':']) {
        let line = before.rsplit('\n').next().unwrap_or_default().trim();
        let rest = rest.trim_start_matches([' ', '\t']);
        let quote = rest.chars().next().filter(|c| "\"'".contains(*c) && !line.starts_with('#'));
        let (plain, later) = rest.split_once('\n').unwrap_or((rest, ""));
        let plain = (plain.split(" #").next().unwrap_or_default().trim(), later);
        let (value, later) = quote.and_then(|quote| rest[1..].split_once(quote)).unwrap_or(plain);
        let name = line
            .rsplit(' ')
            .next()
            .unwrap_or_default()
            .trim_matches(|c: char| !c.is_alphanumeric());
        all.extend((!line.starts_with('#')).then_some((name, value)));
        text = later;
    }
    all
}

fn suggests_secret(name: &str) -> bool {
    let name = name.to_uppercase();
    (PARTS.iter().any(|it| name.contains(it)) || ENDS.iter().any(|it| name.ends_with(it)))
        && !["_FILE", "_PATH"].iter().any(|it| name.ends_with(it))
}

fn percent_decoded(text: &str) -> String {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let byte = part.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok());
        bytes.push(byte.unwrap_or(b'%'));
        bytes.extend(part.bytes().skip(if byte.is_some() { 2 } else { 0 }));
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Returns the secrets in a variable, each with the name that replaces it.
pub(crate) fn of_variable(name: &str, value: &str) -> Vec<(String, String)> {
    let mut found = Vec::from_iter(suggests_secret(name).then(|| value.to_owned()));
    for url in value.split("://").skip(1).filter_map(|rest| rest.split_whitespace().next()) {
        let login = url.rsplit_once('@').and_then(|(login, _)| login.split_once(':'));
        match login.filter(|(user, password)| !user.contains('/') && !password.is_empty()) {
            // A short password is only recognized in its place.
            Some((user, password)) if password.len() < 6 => {
                found.push(format!("://{user}:{password}@"))
            }
            Some((_, password)) => found.extend([password.to_owned(), percent_decoded(password)]),
            None => {}
        }
    }
    let options = value.split(['?', '&', ';', ' ']).filter_map(|option| option.split_once('='));
    found.extend(options.filter(|it| suggests_secret(it.0)).map(|it| it.1.to_owned()));
    found.dedup();
    found.into_iter().map(|secret| (name.to_owned(), secret)).collect()
}

/// Returns the secrets from `.env` and `env_file`, and those inside the values that a file lists.
pub(crate) fn unlisted(file: &File) -> Vec<(String, String)> {
    let mut all = file.composed.private.clone();
    for (name, text) in file.passed.iter().chain(&file.composed.secrets) {
        let variables = assignments(text).into_iter().chain([(&**name, &**text)]);
        let found = variables.flat_map(|(name, value)| of_variable(name, value));
        all.extend(found.filter(|(_, secret)| secret != text));
    }
    all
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
