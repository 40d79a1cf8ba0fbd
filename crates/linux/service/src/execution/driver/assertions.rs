//! Reads the records that the Antithesis SDKs write when they run outside Antithesis, and the
//! claims of invariants, which share their file.

use super::{Actor, Driver, Event, Fact, SDK_FILE, Shape};
use checkers::Verdict;
use explorer::output::one_line;
use node::NodeId;
use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::pin::pin;

/// One line. Other keys are versions, hints for a search, and the user's events.
#[derive(Deserialize)]
#[serde(expecting = "a JSON object")]
struct Record {
    antithesis_assert: Option<Assertion>,
    antithesis_setup: Option<Value>,
    antithesis_error: Option<Value>,
    tribunal_agree: Option<Agreement>,
    tribunal_never_decreases: Option<Counter>,
    #[serde(flatten)]
    others: BTreeMap<String, IgnoredAny>,
}

/// A claim of `probe::agree`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Agreement {
    name: String,
    #[serde(deserialize_with = "text")]
    key: String,
    #[serde(deserialize_with = "text")]
    value: String,
    /// Its file and line.
    #[serde(default)]
    at: String,
}

/// A claim of `probe::never_decreases`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Counter {
    name: String,
    value: Numbers,
    #[serde(default)]
    at: String,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "`value` must be a whole number from 0, or a list of them")]
enum Numbers {
    One(u64),
    Several(Vec<u64>),
}

/// Reads any JSON as a text that does not depend on the order of its keys.
fn text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let mut value = Value::deserialize(deserializer)?;
    if has_rounded_number(&value) {
        return Err(D::Error::custom("a number beyond 64 bits must be written as a string"));
    }

    value.sort_all_objects();
    Ok(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}

/// Returns whether parsing may have made two different integers equal.
fn has_rounded_number(value: &Value) -> bool {
    match value {
        Value::Number(number) if number.is_f64() => {
            number.as_f64().is_some_and(|number| number.abs() >= i64::MAX as f64)
        }
        Value::Array(items) => items.iter().any(has_rounded_number),
        Value::Object(fields) => fields.values().any(has_rounded_number),
        _ => false,
    }
}

#[derive(Deserialize)]
struct Assertion {
    id: String,
    assert_type: Type,
    must_hit: bool,
    /// Whether it was evaluated. Otherwise the record only declares it.
    hit: bool,
    /// Python's SDK passes on whatever the program has given it.
    condition: Value,
    #[serde(default)]
    location: Value,
    #[serde(default)]
    details: Value,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
enum Type {
    Always,
    Sometimes,
    Reachability,
}

/// What the programs of one run have reported.
#[derive(Default)]
pub struct Assertions {
    /// The machines and incarnations that have called `setup_complete`.
    complete: RefCell<BTreeSet<(NodeId, u32)>>,
}

impl Assertions {
    /// Runs a Rust test's body, and meanwhile judges the records of all machines.
    pub(crate) async fn beside(driver: &Driver, body: impl Future<Output = Verdict>) -> Verdict {
        let assertions = Self::default();
        let (mut body, mut watch) = (pin!(body), pin!(assertions.watch(driver)));
        poll_fn(|cx| {
            // The body goes first, so that its own last records are judged too.
            let verdict = body.as_mut().poll(cx);
            _ = watch.as_mut().poll(cx);
            verdict
        })
        .await
    }

    /// Returns whether this process of a machine has called `setup_complete`.
    pub fn is_set_up(&self, node: NodeId, incarnation: u32) -> bool {
        self.complete.borrow().contains(&(node, incarnation))
    }

    /// Returns whether any process has called `setup_complete`.
    pub fn is_any_set_up(&self) -> bool {
        !self.complete.borrow().is_empty()
    }

    /// Forgets the calls of `setup_complete` so far.
    pub fn forget_setups(&self) {
        self.complete.take();
    }

    /// Handles all records as they come.
    pub async fn watch(&self, driver: &Driver) -> ! {
        loop {
            let written = driver.reports().read(SDK_FILE).await;
            // Threads that write a record and its newline separately can share a line.
            let mut records = serde_json::Deserializer::from_str(&written.text).into_iter();
            let handled = records.try_for_each(|record: serde_json::Result<Record>| {
                self.handle(driver, written.node, record.map_err(|error| error.to_string())?)
            });
            if let Err(why) = handled {
                let (name, text) = (driver.name(written.node), written.text.trim());
                driver
                    .refuse(format!(
                        "{name} wrote an invalid assertion: {why}\n    │ {}",
                        one_line(text)
                    ))
                    .await
            }
        }
    }

    fn handle(&self, driver: &Driver, node: NodeId, record: Record) -> Result<(), String> {
        // A mistyped invariant would check nothing.
        let is_mistyped = |key: &&String| {
            key.starts_with("tribunal_") || ["agree", "never_decreases"].contains(&key.as_str())
        };
        if let Some(key) = record.others.keys().find(is_mistyped) {
            let known = "`tribunal_agree` or `tribunal_never_decreases`";
            return Err(format!("unknown key {key:?}, expected {known}"));
        }
        if record.antithesis_error.is_some() {
            // The assertion itself follows, without them.
            let why = format!(
                "an SDK on {} could not serialize an assertion's details",
                driver.name(node)
            );
            driver.evidence().add_fact(Fact::Warning(why));
        }
        if record.antithesis_setup.is_some_and(|setup| setup["status"] == "complete") {
            self.complete.borrow_mut().insert((node, driver.machines().incarnation(node)));
        }
        if let Some(Agreement { name, key, value, at }) = &record.tribunal_agree {
            claim(driver, node, name, Shape::Agree { key, value }, at);
        }
        if let Some(Counter { name, value, at }) = &record.tribunal_never_decreases {
            let parts = match value {
                Numbers::One(number) => std::slice::from_ref(number),
                Numbers::Several(numbers) => numbers,
            };
            claim(driver, node, name, Shape::NeverDecreases(parts), at);
        }
        record
            .antithesis_assert
            .into_iter()
            .for_each(|assertion| self.judge(driver, node, assertion));
        Ok(())
    }

    fn judge(&self, driver: &Driver, node: NodeId, assertion: Assertion) {
        let Assertion { id, assert_type, must_hit, hit, condition, location, details } = assertion;
        let (id, condition) = (one_line(&id), is_true(&condition));
        if must_hit {
            driver.evidence().add_fact(Fact::Required(id.clone()));
        }
        if hit && assert_type == Type::Always {
            let (by, incarnation) =
                (driver.evidence().actor(node), driver.machines().incarnation(node));
            driver.evidence().report(Event::Assertion { by, id: id.clone(), incarnation });
        }
        let failure = match assert_type {
            _ if !hit => return,
            Type::Always if !condition => "is false",
            Type::Reachability if !must_hit => "was reached",
            Type::Sometimes if !condition => return,
            _ => return driver.trace().mark(id),
        };
        driver.trace().note(node, &format!("ASSERTION {id:?} {failure}"));
        let mut message = match driver.evidence().actor(node) {
            Actor::Machine(_) => format!("this assertion {failure} on {}", driver.name(node)),
            Actor::Command(command) => {
                format!("this assertion {failure} in {}", command.describe())
            }
        };
        if let Some(file) = location["file"].as_str().filter(|file| !file.is_empty()) {
            let file = one_line(file.trim_start_matches("/tribunal/.package/"));
            message += &format!(", at {file}:{}", location["begin_line"]);
        }
        if !details.is_null() && details.as_object().is_none_or(|fields| !fields.is_empty()) {
            let details = details.to_string();
            let more = if details.chars().count() > 1000 { "…" } else { "" };
            message += &format!(", with {details:.1000}{more}");
        }
        driver.evidence().violate(Verdict::violated("assertion", id, message));
    }
}

/// Checks a claim. As evidence, it counts like an `always` assertion.
fn claim(driver: &Driver, node: NodeId, name: &str, shape: Shape<'_>, source: &str) {
    let evidence = driver.evidence();
    let incarnation = driver.machines().incarnation(node);
    evidence.report(Event::Assertion { by: evidence.actor(node), id: one_line(name), incarnation });
    evidence.claim(node, name, shape, one_line(source.trim_start_matches("/tribunal/.package/")));
}

/// Returns whether Python would take a value as true.
fn is_true(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(value) => *value,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    }
}
