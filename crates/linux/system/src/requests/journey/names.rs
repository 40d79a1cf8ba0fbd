//! Names a journey's writes and reads, as in `POST /orders/*/pay #2`.
//!
//! Saved cases and `ignore` refer to these names, so they must survive an edit of the script. A
//! *title* therefore has only the method and the path, with `*` for what may change or is secret.
//! A call of JSON-RPC or GraphQL also has its *operation*, as in `POST /rpc addTag`.
//! A number distinguishes the later requests with one title. No verdict depends on a name.
//!
//! Writes with the same title, server and fields are of one *kind*, which has the name of the
//! first. Signatures use kinds, so that ten deposits with one race make one finding.

use super::message::{Request, json_fields};
use super::{Journey, Read};
use explorer::output::one_line;
use serde_json::Value;
use service::driver::masked;
use std::collections::{BTreeMap, BTreeSet};

/// The fields whose values select an operation, as in GraphQL and JSON-RPC.
const OPERATION_FIELDS: [&str; 5] = ["_method", "action", "method", "operationName", "query"];
/// The headers with which a server handles a write differently.
const CONDITIONS: [&str; 3] = ["idempotency-key", "if-match", "if-none-match"];

pub(super) struct WriteName {
    pub(super) own: String,
    pub(super) kind: String,
    /// The two without an operation, as earlier releases had them.
    pub(super) former: Option<[String; 2]>,
}

/// Gives each use of a title its number.
#[derive(Default)]
struct Numbering(BTreeMap<String, u32>);

impl Numbering {
    fn next(&mut self, title: &str) -> String {
        let count = self.0.entry(title.to_owned()).or_default();
        *count += 1;
        if *count == 1 { title.to_owned() } else { format!("{title} #{count}") }
    }
}

impl Journey {
    /// Names the writes, and then the refused requests.
    pub(super) fn named_writes(&self) -> Vec<WriteName> {
        let [current, former] = [true, false].map(|has_operation| self.names(has_operation));
        let name = |([own, kind], former): ([String; 2], [String; 2])| WriteName {
            former: (former[0] != own).then_some(former),
            own,
            kind,
        };
        current.into_iter().zip(former).map(name).collect()
    }

    /// Returns the name and the kind of each of those.
    fn names(&self, has_operation: bool) -> Vec<[String; 2]> {
        let made = self.made_by_server();
        let mut numbering = Numbering::default();
        let mut kinds = BTreeMap::new();

        let mut names = Vec::new();
        for step in self.writes.iter().chain(&self.refused) {
            let request = &self.exchange(*step).request;
            let mut title = title(request, &made);
            if self.refused.contains(step) {
                title += " (refused)";
            }

            // Each call uses up a plain number, so that no name has another request than before.
            let mut own = numbering.next(&title);
            if let Some(operation) = operation(request).filter(|_| has_operation) {
                title = format!("{title} {operation}");
                own = numbering.next(&title);
            }

            let key = (title, &request.to.machine, outline(request));
            let kind = kinds.entry(key).or_insert_with(|| own.clone()).clone();
            names.push([own, kind]);
        }
        names
    }

    /// Groups the reads that ask for the same data as the same visitor.
    pub(super) fn named_reads(&self) -> Vec<Read> {
        let made = self.made_by_server();
        let mut numbering = Numbering::default();
        let mut known = BTreeMap::new();

        let mut reads = Vec::new();
        for step in (0..self.steps.len()).filter(|step| self.exchange(*step).is_read()) {
            let request = &self.exchange(step).request;
            let key = (request.identity(), self.first_cookies(step));
            let index = *known.entry(key).or_insert(reads.len());
            if index == reads.len() {
                let name = numbering.next(&title(request, &made));
                reads.push(Read { name, steps: Vec::new() });
            }
            reads[index].steps.push(step);
        }
        reads
    }

    /// Returns the values that writes have introduced, such as a slug or a code without digits.
    fn made_by_server(&self) -> BTreeSet<String> {
        let mut made = BTreeSet::new();
        for step in self.writes.iter().map(|step| &self.steps[*step]) {
            let fields = json_fields(&step.exchange.response.text);
            // A link also introduces fixed words, such as the `orders` of `/orders/xKqP`.
            let is_made = |value: &&String| {
                value.contains(char::is_uppercase)
                    || fields.iter().any(|field| field.value == **value)
            };
            made.extend(step.introduces.iter().filter(is_made).cloned());
        }
        made
    }
}

fn title(request: &Request, made: &BTreeSet<String>) -> String {
    let is_fixed = |segment: &str| {
        !has_number(segment) && !made.contains(segment) && masked(segment) == segment
    };
    let segments = request.path().split('/');
    let path = Vec::from_iter(segments.map(|part| if is_fixed(part) { part } else { "*" }));
    one_line(&format!("{} {}", request.method, path.join("/")))
}

/// Returns the method of the first JSON-RPC call, or the name of the first GraphQL operation.
fn operation(request: &Request) -> Option<String> {
    const MAX_LEN: usize = 60;

    let body: Value = serde_json::from_slice(&request.body).ok()?;
    let call = body.get(0).unwrap_or(&body);
    let name = match call["query"].as_str() {
        Some(query) => call["operationName"].as_str().or_else(|| name_in_query(query))?,
        // A payment may have a `method` too.
        None => call.get("jsonrpc").or(call.get("params")).and(call["method"].as_str())?,
    };

    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "_-./:".contains(c));
    (is_plain && (1..=MAX_LEN).contains(&name.len()) && masked(name) == name).then(|| name.into())
}

/// Returns the name of a GraphQL document's operation, or else that of its first field.
fn name_in_query(query: &str) -> Option<&str> {
    fn first_word(text: &str) -> Option<&str> {
        let mut words = text.trim_start().split(|c: char| !c.is_alphanumeric() && c != '_');
        words.next().filter(|word| !word.is_empty())
    }

    let (head, fields) = query.trim_start().split_once('{')?;
    let named = ["mutation", "query"].iter().find_map(|keyword| head.strip_prefix(keyword));
    first_word(named.or(head.is_empty().then_some(""))?).or_else(|| first_word(fields))
}

/// Returns whether a segment of a path has a digit, and is no version such as `v2`.
fn has_number(segment: &str) -> bool {
    let is_version = segment.strip_prefix('v').is_some_and(|rest| rest.parse::<u8>().is_ok());
    !is_version && segment.contains(|c: char| c.is_ascii_digit())
}

/// Returns what a write says, apart from its data.
fn outline(request: &Request) -> BTreeSet<String> {
    let conditions = CONDITIONS.into_iter().filter(|name| request.headers.get(name).is_some());
    let mut parts: BTreeSet<String> = conditions.map(str::to_owned).collect();

    for field in request.fields() {
        if OPERATION_FIELDS.contains(&field.name.as_str()) {
            parts.insert(field.value);
        }
        parts.insert(field.name);
    }
    parts
}

#[test]
fn a_graphql_operation_has_its_own_name_or_its_first_field() {
    for (query, name) in [
        ("mutation AddTag($name: String) { add(name: $name) }", Some("AddTag")),
        (" mutation($name: String) { addTag(name: $name) }", Some("addTag")),
        ("{ tags { name } }", Some("tags")),
        ("red shoes {size 9}", None),
    ] {
        assert_eq!(name_in_query(query), name);
    }
}
