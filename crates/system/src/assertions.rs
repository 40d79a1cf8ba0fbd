//! Reads the records that the Antithesis SDKs write when they run outside Antithesis.

use explorer::Verdict;
use node::NodeId;
use serde::Deserialize;
use serde_json::Value;
use service::driver::{Check, Driver, Fact, Role, one_line};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(crate) const DIRECTORY: &str = "/dev/tribunal";
pub(crate) const FILE: &str = "/dev/tribunal/sdk.jsonl";

/// One line. Other keys are versions, hints for a search, and the user's events.
#[derive(Deserialize)]
#[serde(expecting = "a JSON object")]
struct Record {
    antithesis_assert: Option<Assertion>,
    antithesis_setup: Option<Value>,
    antithesis_error: Option<Value>,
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
pub(crate) struct Assertions {
    /// The machines and incarnations that have called `setup_complete`.
    complete: RefCell<BTreeSet<(NodeId, u32)>>,
    /// When the clients have started. An earlier assertion says nothing about the workload.
    pub(crate) clients_began: Cell<Option<Duration>>,
    /// The assertions that machines have evaluated before that, and the latest incarnation of each
    /// machine to evaluate them.
    at_start: RefCell<BTreeMap<(NodeId, String), u32>>,
}

impl Assertions {
    pub(crate) fn is_set_up(&self, node: NodeId, incarnation: u32) -> bool {
        self.complete.borrow().contains(&(node, incarnation))
    }

    /// Handles all records as they come.
    pub(crate) async fn watch(&self, driver: &Driver) -> ! {
        loop {
            let written = driver.read(FILE).await;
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
        if record.antithesis_error.is_some() {
            return Err("the SDK could not serialize it".into());
        }
        if record.antithesis_setup.is_some_and(|setup| setup["status"] == "complete") {
            self.complete.borrow_mut().insert((node, driver.incarnation(node)));
        }
        record.antithesis_assert.into_iter().for_each(|it| self.judge(driver, node, it));
        Ok(())
    }

    fn judge(&self, driver: &Driver, node: NodeId, assertion: Assertion) {
        let Assertion { id, assert_type, must_hit, hit, condition, location, details } = assertion;
        let (id, condition) = (one_line(&id), is_true(&condition));
        if must_hit {
            driver.add_fact(Fact::Required(id.clone()));
        }
        if hit && assert_type == Type::Always {
            self.count(driver, node, &id);
        }
        let failure = match assert_type {
            _ if !hit => return,
            Type::Always if !condition => "is false",
            Type::Reachability if !must_hit => "was reached",
            Type::Sometimes if !condition => return,
            _ => return driver.mark(id),
        };
        driver.note(node, &format!("ASSERTION {id:?} {failure}"));
        let mut message = format!("this assertion {failure} on {}", driver.name(node));
        if let Some(file) = location["file"].as_str().filter(|file| !file.is_empty()) {
            let file = one_line(file.trim_start_matches("/tribunal/.package/"));
            message += &format!(", at {file}:{}", location["begin_line"]);
        }
        if !details.is_null() && details.as_object().is_none_or(|fields| !fields.is_empty()) {
            message += &format!(", with {:.1000}", details.to_string());
        }
        driver.violate(Verdict::violated("assertion", id, message));
    }

    /// Counts an evaluated `always` as evidence, unless it only belongs to a program's start.
    fn count(&self, driver: &Driver, node: NodeId, id: &str) {
        let (key, incarnation) = ((node, id.to_owned()), driver.incarnation(node));
        let at_start = &mut *self.at_start.borrow_mut();
        let Some(began) = self.clients_began.get() else {
            at_start.insert(key, incarnation);
            return;
        };
        let (role, at) = match driver.client_on(node) {
            Some(client) => match driver.last_reply(client, began) {
                Some(at) => (Some(client.map_or(Role::Final, |_| Role::Client)), at),
                // It has asserted something about a reply that never came.
                None if driver.has_sent(client) => return,
                None => (None, driver.now()),
            },
            None => {
                let previous = at_start.get_mut(&key).map(|it| std::mem::replace(it, incarnation));
                // A restart has something to recover only if a machine has served a client.
                if previous.is_some_and(|it| it != incarnation) && !driver.has_served(began)
                    || driver.are_clients_lost()
                {
                    return;
                }
                (None, driver.now())
            }
        };
        driver.checked(Check::Assertion(role), at, at);
    }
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
