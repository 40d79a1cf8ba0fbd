//! Decides which names suggest a secret: those of variables, of keys in messages, and of the
//! headers and fields in a journey.
//!
//! Some words are *ambiguous*. The variable `STRIPE_KEY` is a secret, but in a message `key=a` or
//! `token=7` is usually an idempotency key or a fencing token, which a trace must show. So
//! variables, messages and journeys each have their own rule, and all three include
//! [`is_credential`].

/// Words that name a credential anywhere in a name.
const PARTS: [&str; 6] = ["PASSW", "PASSPHRASE", "SECRET", "CREDENTIAL", "_PASS_", "PWD"];
/// Words that name a credential only at the end of a name, so that `passenger` does not count.
const ENDS: [&str; 2] = ["PASS", "_PW"];
/// The ambiguous words that count anywhere in a name.
const AMBIGUOUS_PARTS: [&str; 2] = ["TOKEN", "KEY_"];
/// The ambiguous words that count at the end of a name: `MAIL_KEY` is a secret, but `KEYCLOAK_URL`
/// is not.
const AMBIGUOUS_ENDS: [&str; 5] = ["KEY", "KEYS", "SALT", "AUTH", "PEPPER"];
/// Words that make a following `KEY` or `TOKEN` a credential, as in `api-key` and `accessToken`.
const QUALIFIERS: [&str; 7] = ["API", "ACCESS", "ACCOUNT", "AUTH", "PRIVATE", "REFRESH", "SIGNING"];
/// Endings that count in a journey, where they belong to a login. A name's separators are ignored.
const HTTP_ENDS: [&str; 10] = [
    "auth",
    "authorization",
    "csrf",
    "jwt",
    "nonce",
    "pw",
    "session",
    "sessionid",
    "signature",
    "token",
];
/// Endings of names that only say where a secret is, such as `TOKEN_FILE`.
const LOCATION_ENDS: [&str; 2] = ["_FILE", "_PATH"];

/// Returns whether a name stands for a credential wherever it occurs, even in a message.
pub fn is_credential(name: &str) -> bool {
    let joined = name.to_uppercase().replace(['-', '_'], "");
    let start = joined.strip_suffix("KEY").or(joined.strip_suffix("TOKEN")).unwrap_or_default();

    QUALIFIERS.iter().any(|word| start.ends_with(word)) || has_word(name, &PARTS, &ENDS)
}

/// Returns whether the name of a variable or a setting suggests that its value is secret.
pub fn suggests_secret(name: &str) -> bool {
    is_credential(name) || has_word(name, &AMBIGUOUS_PARTS, &AMBIGUOUS_ENDS)
}

/// Returns whether a header or a field of a journey holds a credential, as `X-Session-Id` does.
pub fn is_http_credential(name: &str) -> bool {
    // A form may nest its names, as in `user[token]`.
    let joined = name.to_lowercase().replace(['-', '_', ']'], "");
    // Postman sends a random `Postman-Token` with each request.
    let is_token = HTTP_ENDS.iter().any(|end| joined.ends_with(end)) && joined != "postmantoken";
    is_token || is_credential(name)
}

fn has_word(name: &str, parts: &[&str], ends: &[&str]) -> bool {
    let name = name.to_uppercase().replace('-', "_");
    if LOCATION_ENDS.iter().any(|end| name.ends_with(end)) {
        return false;
    }

    parts.iter().any(|part| name.contains(part)) || ends.iter().any(|end| name.ends_with(end))
}
