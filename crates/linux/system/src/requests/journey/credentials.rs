//! Finds the credentials in requests and replies, so that reports and saved files can mask them.
//!
//! The credentials are all cookies, all `Authorization` headers, and each header or field whose
//! name suggests a password or a token. The bare name `key` does not count: it is usually an
//! idempotency key, which a report must show.

use super::Exchange;
use super::message::{Destination, Field, Request, Response, json_fields};
use super::rewrite::Replacements;
use service::driver::Transcript;
use std::collections::BTreeSet;
use wire::http::{self, Connection};
use wire::names::is_http_credential;

/// The length of the shortest credential that is masked. Shorter values also occur by chance. A
/// report still hides one that follows a name such as `password`.
const MIN_LEN: usize = 6;
/// The start of each of the [`placeholders`].
const PLACEHOLDER: &str = "$CREDENTIAL_";

/// Returns the distinct credentials of a script.
pub(crate) fn of_exchanges(exchanges: &[Exchange]) -> Vec<String> {
    let mut all = Vec::new();
    for Exchange { request, response, .. } in exchanges {
        all.extend(of_request(request));
        all.extend(of_response(response));
    }

    let mut seen = BTreeSet::new();
    all.retain(|credential| seen.insert(credential.clone()));
    all
}

pub(crate) fn of_request(request: &Request) -> Vec<String> {
    select(&request.headers.0, request.fields(), request.cookies())
}

pub(crate) fn of_response(response: &Response) -> Vec<String> {
    select(&response.headers.0, json_fields(&response.text), response.cookies())
}

/// Returns the credentials in the HTTP traffic of one connection.
pub(crate) fn of_transcript(Transcript { sent, read, .. }: &Transcript) -> Vec<String> {
    let to = Destination { machine: String::new(), port: 0 };
    let requests = Connection::default().add(sent).unwrap_or_default().into_iter();
    let responses = http::responses(sent, read).into_iter().flatten();

    let sent = requests.flat_map(|request| of_request(&Request::new(&request.frame, to.clone())));
    sent.chain(responses.flat_map(|frame| of_response(&Response::new(&frame)))).collect()
}

/// Returns the credentials in a command's output of any format, except the [`placeholders`].
pub(crate) fn of_output(text: &str) -> Vec<String> {
    let values = serial_oracle::named_values(text).into_iter();
    let fields = values.filter(|(_, value)| !value.starts_with(PLACEHOLDER));
    select(&[], fields.map(|(name, value)| Field { name, value }).collect(), std::iter::empty())
}

fn select(
    headers: &[Field],
    fields: Vec<Field>,
    cookies: impl Iterator<Item = Field>,
) -> Vec<String> {
    let mut values = Vec::from_iter(cookies.map(|cookie| cookie.value));
    let inline = Vec::from_iter(fields.iter().flat_map(|field| quoted_arguments(&field.value)));
    values.extend(fields.into_iter().chain(inline).filter(is_secret).map(|field| field.value));

    for header in headers.iter().filter(|header| is_secret(header)) {
        // A scheme such as `Bearer` is no secret.
        values.extend(header.value.rsplit(' ').next().map(str::to_owned));

        // An API key often takes the user's place, with no password.
        if let Some((user, password)) = header.basic_login().unwrap_or_default().split_once(':') {
            values.push(if password.is_empty() { user } else { password }.to_owned());
        }
    }

    values.retain(|value| value.len() >= MIN_LEN);
    values
}

/// Returns each `name: "value"` within a text, as in a GraphQL query.
fn quoted_arguments(text: &str) -> Vec<Field> {
    let argument = |&[before, quoted]: &[&str; 2]| {
        let before = before.trim_end().strip_suffix(':')?.trim_end();
        let name = before.rsplit(|c: char| !c.is_alphanumeric() && c != '_').next()?;
        Some(Field::new(name, quoted))
    };
    Vec::from_iter(text.split('"')).array_windows().filter_map(argument).collect()
}

fn is_secret(field: &Field) -> bool {
    is_http_credential(&field.name)
}

/// Returns the placeholders, such as `$CREDENTIAL_b`, that replace credentials in the outputs that
/// the oracle compares.
///
/// Each credential has its own placeholder, so that two users' tokens stay distinct. `live` maps a
/// recorded token to the one that this run got instead. The placeholder depends only on the
/// recorded token, so that runs with different seeds agree.
pub(crate) fn placeholders(recorded: &[String], live: &Replacements) -> Replacements {
    let mut names = Replacements::default();
    for (number, credential) in (1_u32..).zip(recorded) {
        // Letters, because the oracle may take a word with a number for an id.
        let digits = number.to_string().into_bytes().into_iter();
        let letters = String::from_iter(digits.map(|digit| char::from(digit - b'0' + b'a')));
        names.insert(live.apply(credential), format!("{PLACEHOLDER}{letters}"));
    }
    names
}

#[test]
fn a_password_within_a_query_is_found() {
    let query =
        Field::new("query", r#"mutation { login(name: "ann smith", password: "made up") }"#);
    assert_eq!(select(&[], vec![query], std::iter::empty()), ["made up"]);
}
