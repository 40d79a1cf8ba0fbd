//! Finds the passwords in connection strings and command lines, in the dialects of common drivers.
//!
//! The dialect is not known, so the punctuation around a key decides where its value ends.

use wire::names::is_credential;

/// The length from which a URL's user without a password is a token, as in Sentry's DSN.
const MIN_TOKEN_LEN: usize = 16;

/// Returns the passwords in a text.
pub(super) fn passwords(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    for word in text.split_whitespace() {
        found.extend(in_logins(word).into_iter().map(str::to_owned));
    }

    for (at, separator) in text.match_indices(['=', ':', ' ']) {
        let key_end = text[..at].trim_end_matches([' ', '"']);
        let before = key_end.trim_end_matches(|c: char| c.is_alphanumeric() || "_-".contains(c));
        let key = &key_end[before.len()..];
        let value = text[at + 1..].trim_start_matches(' ');

        // Besides `key=value`, there are JSON's `"key": "value"` and a command's `--key value`.
        let is_assigned = match separator {
            ":" => before.ends_with('"') && value.starts_with('"'),
            " " => key.starts_with("--") && !value.starts_with('-'),
            _ => true,
        };
        if is_assigned && is_credential(key) {
            found.push(first_value(before, value).to_owned());
        }
    }
    found
}

/// Returns the passwords that stand before an `@`.
fn in_logins(word: &str) -> Vec<&str> {
    let mut found = Vec::new();
    for url in word.split("://").skip(1) {
        // The query may have an `@` of its own.
        let authority = url.split(['/', '?']).next().unwrap_or_default();
        let Some((login, _host)) = authority.rsplit_once('@') else { continue };
        match login.split_once(':') {
            Some((_user, password)) if !password.is_empty() => found.push(password),
            _ if login.len() >= MIN_TOKEN_LEN => found.push(login.trim_end_matches(':')),
            _ => {}
        }
    }

    // Go's MySQL driver has `app:password@tcp(db)/shop`, and Oracle's `thin:app/password@db`.
    if let Some((login, host)) = word.rsplit_once('@') {
        if ["tcp(", "unix(", "(", "/"].iter().any(|start| host.starts_with(start)) {
            let password = login.split_once(':').map(|(_user, password)| password);
            found.extend(password.filter(|_| !login.contains("://") && !login.contains("jdbc:")));
        }
        if login.contains("jdbc:oracle:") {
            found.extend(login.split_once('/').map(|(_user, password)| password));
        }
    }
    found
}

/// Returns the value at the start of `text`. `before` is the text before its key.
fn first_value<'a>(before: &str, text: &'a str) -> &'a str {
    // libpq has single quotes, .NET has both kinds, and ODBC has braces.
    for (open, close) in [('\'', '\''), ('"', '"'), ('{', '}')] {
        let Some(inner) = text.strip_prefix(open) else { continue };
        let mut characters = inner.char_indices();
        while let Some((at, character)) = characters.next() {
            if character == '\\' || (character == close && inner[at + 1..].starts_with(close)) {
                characters.next();
            } else if character == close {
                return &inner[..at];
            }
        }
    }

    let ends: &[char] = match before.trim_end().chars().next_back() {
        Some(';') => &[';', '\n'],
        None if text.contains(';') => &[';', '\n'],
        Some(',') => &[',', '\n'],
        Some('?' | '&') => &['&', ' ', '\n'],
        _ => &[' ', '\t', '\n'],
    };
    text.split(ends).next().unwrap_or_default().trim_end_matches([' ', '"', '\'', ';'])
}

#[test]
fn passwords_are_found_in_each_dialect() {
    for (text, password) in [
        ("host=db password = 'a b\\'c' user=app", "a b\\'c"),
        ("host=db password=a&b;c user=app", "a&b;c"),
        ("Server=db; Password=a b&c;User Id=app", "a b&c"),
        ("Driver={SQL};PWD={a;b};UID=app", "a;b"),
        ("cache:6379,password=abc,ssl=false", "abc"),
        ("s3://files?secret-key=abc&region=eu", "abc"),
        ("smtp://app:abc@mail?from=a@b", "abc"),
        ("https://0123456789abcdef@sentry/1", "0123456789abcdef"),
        ("app:a:b@c@tcp(db:3306)/shop", "a:b@c"),
        ("jdbc:oracle:thin:app/abc@//db/shop", "abc"),
        (r#"{"user": "app", "password": "abc"}"#, "abc"),
        ("redis-server --requirepass abc --port 1", "abc"),
    ] {
        assert_eq!(passwords(text), [password], "{text}");
    }
    assert!(passwords("postgres://app@db/shop?sslmode=disable mailto:ann@example.com").is_empty());
}
