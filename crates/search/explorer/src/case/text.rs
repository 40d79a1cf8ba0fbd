//! Converts cases to and from TOML. Operations and configurations pass through `toml::Value`, so no
//! scenario needs its own parser.

use super::erased::{AnyCase, AnyConfig, AnyOp, with_values};
use super::migrate;
use super::space::{CaseSpace, Format};
use super::value::{self, Error, Lossy, Step};
use serde::{Serialize, de::DeserializeOwned};
use std::fmt::Debug;
use toml::de::{DeTable, DeValue};
use toml::{Table, Value};
use world::{Call, Case};

/// A case in its serialized form. Nodes with an empty configuration are written as a count.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum CaseFile {
    Configured(Case<Value, Value>),
    Unit(Case<Value, ()>),
}

impl CaseFile {
    /// Converts a case.
    ///
    /// # Errors
    /// If the `Serialize` of an operation or a configuration fails.
    pub(crate) fn new(case: &AnyCase) -> Result<Self, String> {
        let ops = case.calls.iter().map(|call| call.op.to_value());
        let ops = ops.collect::<Result<Vec<_>, _>>()?;
        let nodes = case.nodes.iter().filter(|node| !node.is_unit()).map(|node| node.to_value());
        let nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        Ok(match nodes.is_empty() {
            true => Self::Unit(with_values(case, vec![(); case.nodes.len()], ops)),
            false => Self::Configured(with_values(case, nodes, ops)),
        })
    }
}

/// Serializes a case as TOML.
///
/// # Errors
/// If the `Serialize` of an operation or a configuration fails.
pub fn to_toml(case: &AnyCase) -> Result<String, String> {
    toml::to_string(&CaseFile::new(case)?).map_err(write_error)
}

fn write_error(error: toml::ser::Error) -> String {
    format!("cannot be written: {error}")
}

/// A parse error, with its byte offset if known.
pub(crate) struct ParseError {
    pub(crate) message: String,
    at: Option<usize>,
}

impl From<toml::de::Error> for ParseError {
    fn from(error: toml::de::Error) -> Self {
        let at = error.span().map(|span| span.start);
        Self { message: error.message().replace('\n', "; "), at }
    }
}

impl ParseError {
    /// Formats the error with its line number in `text`.
    pub(crate) fn with_line(&self, text: &str) -> String {
        let Some(before) = self.at.and_then(|at| text.get(..at)) else {
            return self.message.clone();
        };
        format!("line {}: {}", before.matches('\n').count() + 1, self.message)
    }
}

/// Parses a TOML document.
pub(crate) fn read<T: DeserializeOwned>(text: &str) -> Result<T, ParseError> {
    read_with(text, value::read)
}

pub(super) fn read_with<T>(
    text: &str,
    read: impl FnOnce(Value) -> Result<T, Error>,
) -> Result<T, ParseError> {
    let table: Table = text.parse()?;
    read(Value::Table(table)).map_err(|Error { message, place }| {
        let at = find(text, place.iter().rev());
        ParseError { message: message.replace('\n', "; "), at }
    })
}

/// Returns the offset of the value at a path, or of its nearest existing parent.
fn find<'a>(text: &str, place: impl Iterator<Item = &'a Step>) -> Option<usize> {
    let root = DeTable::parse(text).ok()?;
    let mut at = root.span().start;
    let root = DeValue::Table(root.into_inner());
    let mut here = &root;
    for step in place {
        let inner = match (step, here) {
            (Step::Key(key), DeValue::Table(table)) => table.get(key.as_str()),
            (Step::Item(nth), DeValue::Array(items)) => items.get(*nth),
            _ => None,
        };
        let Some(inner) = inner else { break };
        (at, here) = (inner.span().start, inner.get_ref());
    }
    Some(at)
}

/// Parses a case of this scenario.
pub(crate) fn parse_case(scenario: &dyn CaseSpace, text: &str) -> Result<AnyCase, ParseError> {
    read_with(text, |case| upgraded(scenario.format(), case))
}

/// Reads a case that any release may have written.
pub(super) fn upgraded(format: Format, mut case: Value) -> Result<AnyCase, Error> {
    (format.upgrade)(&mut case)?;
    from_value(format, case)
}

/// Parses a saved case, and fills in the fields that the scenario has gained since. `new` receives
/// each such field with its value.
pub(super) fn parse_saved(
    scenario: &dyn CaseSpace,
    mut case: Value,
    new: &mut Vec<String>,
) -> Result<AnyCase, Error> {
    let format = scenario.format();
    (format.upgrade)(&mut case)?;

    // The configuration type was empty when the case was saved, and has fields now.
    if (format.unit_nodes)(0).is_none()
        && let Some(nodes) = case.get_mut("nodes")
        && let Ok(count) = value::read::<u16>(nodes.clone())
    {
        *nodes = Value::Array(vec![Value::Table(Table::new()); count.into()]);
    }
    loop {
        let error = match from_value(format, case.clone()) {
            Ok(case) => return Ok(case),
            Err(error) => error,
        };
        let field = error.message.strip_circumfix("missing field `", '`');
        let fill =
            |field| Some(format!("{field} = {}", migrate::fill(scenario, &mut case, field)?));
        new.push(field.and_then(fill).ok_or(error)?);
    }
}

fn from_value(format: Format, mut case: Value) -> Result<AnyCase, Error> {
    // Nodes with an empty configuration are stored as a count.
    if (format.unit_nodes)(0).is_some()
        && let Some(nodes) = case.get_mut("nodes")
    {
        let count = value::read::<u16>(nodes.clone()).map_err(|error| error.within("nodes"))?;
        *nodes = Value::Array(vec![Value::Boolean(true); count.into()]);
    }
    let case: Case<Value, Value> = value::read(case)?;
    let error_at = |(at, error): (usize, Error)| error.within(Step::Item(at)).within("nodes");
    let nodes = match (format.unit_nodes)(case.nodes.len()) {
        Some(nodes) => nodes,
        None => (format.read_nodes)(case.nodes.clone()).map_err(error_at)?,
    };
    let op = |(at, call): (usize, &Call<Value>)| {
        let error_at = |error: Error| error.within("op").within(Step::Item(at)).within("calls");
        (format.read_op)(call.op.clone()).map_err(error_at)
    };
    let ops = case.calls.iter().enumerate().map(op).collect::<Result<_, _>>()?;
    Ok(with_values(&case, nodes, ops))
}

/// Serializes a case, and checks that parsing the text gives the same case.
///
/// # Errors
/// If it does not. The message names the field that changed, and its type.
pub(crate) fn round_trip(scenario: &dyn CaseSpace, case: &AnyCase) -> Result<String, String> {
    let text = to_toml(case).and_then(|text| {
        let back = parse_case(scenario, &text)
            .map_err(|error| format!("cannot be read back: {}", error.message))?;
        compare(case, &back).map(|()| text)
    });
    text.map_err(|reason| {
        check_values(case, AnyOp::encode, AnyConfig::encode).err().unwrap_or(reason)
    })
}

/// Like [`round_trip`], for a typed case.
pub(super) fn survives<Op, Config>(case: &Case<Op, Config>) -> Result<(), String>
where
    Op: Serialize + DeserializeOwned + PartialEq + Debug,
    Config: Serialize + DeserializeOwned + PartialEq + Debug,
{
    check_values(case, value::encode, value::encode)?;
    let rest = with_values(case, vec![0_u8; case.nodes.len()], vec![0_u8; case.calls.len()]);
    let back = read(&toml::to_string(&rest).map_err(write_error)?);
    compare(&rest, &back.map_err(|error| format!("cannot be read back: {}", error.message))?)
}

/// Checks that every operation and configuration can be written without loss.
fn check_values<Op, Config>(
    case: &Case<Op, Config>,
    encode_op: fn(&Op) -> Result<Value, Lossy>,
    encode_node: fn(&Config) -> Result<Value, Lossy>,
) -> Result<(), String> {
    for Call { id, op, .. } in &case.calls {
        encode_op(op).map_err(|lossy| format!("calls: id {id}: {}", lossy.reason))?;
    }
    for (index, node) in case.nodes.iter().enumerate() {
        encode_node(node).map_err(|lossy| format!("nodes: number {index}: {}", lossy.reason))?;
    }
    Ok(())
}

/// Compares a case with the result of its round trip.
fn compare<Op: PartialEq, Config: PartialEq>(
    case: &Case<Op, Config>,
    back: &Case<Op, Config>,
) -> Result<(), String> {
    for (here, there) in case.faults.iter().zip(&back.faults) {
        if here != there {
            return Err(format!("faults: id {}: {here:?} is read back as {there:?}", here.id));
        }
    }
    if case == back { Ok(()) } else { Err("the case is read back differently".into()) }
}
