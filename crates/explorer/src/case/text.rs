//! Converts cases to and from TOML. Operations and configurations pass through `toml::Value`, so no
//! scenario needs its own parser.

use super::erased::{AnyCase, Erased, with};
use super::migrate;
use super::value::{self, Error, Step};
use serde::{Serialize, de::DeserializeOwned};
use toml::de::{DeTable, DeValue};
use toml::{Table, Value};
use world::{Call, Case};

/// A case as a file has it: nodes that have nothing to configure are a number there.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum Written {
    Configured(Case<Value, Value>),
    Plain(Case<Value, ()>),
}

impl Written {
    /// # Errors
    /// Says what does not fit.
    pub(crate) fn new(case: &AnyCase) -> Result<Self, String> {
        let ops = case.calls.iter().map(|call| call.op.data());
        let ops = ops.collect::<Result<Vec<_>, _>>().map_err(cannot)?;
        if case.nodes.iter().all(|node| node.is_plain()) {
            return Ok(Self::Plain(with(case, vec![(); case.nodes.len()], ops)));
        }
        let nodes = case.nodes.iter().map(|node| node.data());
        let nodes = nodes.collect::<Result<_, _>>().map_err(cannot)?;
        Ok(Self::Configured(with(case, nodes, ops)))
    }
}

/// The text of a case.
///
/// # Errors
/// Says what does not fit.
pub(crate) fn of(case: &AnyCase) -> Result<String, String> {
    toml::to_string(&Written::new(case)?).map_err(cannot)
}

/// Why a value of the user's does not fit, and what to write instead.
pub(crate) fn cannot(error: toml::ser::Error) -> String {
    let error = error.to_string();
    let instead = match error.starts_with("unsupported ") {
        true => "; TOML knows no unit and no `None`: take a variant of an enum",
        false => "",
    };
    format!("cannot be written: {error}{instead}")
}

/// What is wrong with a text, and where it is known.
pub(crate) struct Wrong {
    pub(crate) message: String,
    at: Option<usize>,
}

impl From<toml::de::Error> for Wrong {
    fn from(error: toml::de::Error) -> Self {
        let at = error.span().map(|span| span.start);
        Self { message: error.message().replace('\n', "; "), at }
    }
}

impl Wrong {
    /// In one line: where, and what was expected.
    pub(crate) fn in_line(&self, text: &str) -> String {
        let Some(before) = self.at.and_then(|at| text.get(..at)) else {
            return self.message.clone();
        };
        format!("line {}: {}", before.matches('\n').count() + 1, self.message)
    }
}

/// What a text says, if it says what is wanted.
pub(crate) fn read<T: DeserializeOwned>(text: &str) -> Result<T, Wrong> {
    read_with(text, value::read)
}

pub(super) fn read_with<T>(
    text: &str,
    read: impl FnOnce(Value) -> Result<T, Error>,
) -> Result<T, Wrong> {
    let table: Table = text.parse()?;
    read(Value::Table(table)).map_err(|Error { message, place }| {
        let at = find(text, place.iter().rev());
        Wrong { message: message.replace('\n', "; "), at }
    })
}

/// Where a place in a text's value begins, or what is around it.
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

/// A text's case.
pub(crate) fn case(scenario: &dyn Erased, text: &str) -> Result<AnyCase, Wrong> {
    read_with(text, |value| case_of(scenario, value))
}

/// Parses a saved case, and fills in the fields that the scenario has gained since. `new` receives
/// each such field with its value.
pub(super) fn parse_saved(
    scenario: &dyn Erased,
    mut case: Value,
    new: &mut Vec<String>,
) -> Result<AnyCase, Error> {
    // There was nothing to configure, and now there is.
    if scenario.plain_nodes(0).is_none()
        && let Some(nodes) = case.get_mut("nodes")
        && let Ok(count) = value::read::<u8>(nodes.clone())
    {
        *nodes = Value::Array(vec![Value::Table(Table::new()); count.into()]);
    }
    loop {
        let error = match case_of(scenario, case.clone()) {
            Ok(case) => return Ok(case),
            Err(error) => error,
        };
        let field = error.message.strip_prefix("missing field `").and_then(|f| f.strip_suffix('`'));
        let fill =
            |field| Some(format!("{field} = {}", migrate::fill(scenario, &mut case, field)?));
        new.push(field.and_then(fill).ok_or(error)?);
    }
}

fn case_of(scenario: &dyn Erased, mut case: Value) -> Result<AnyCase, Error> {
    // A file only says how many there are where there is nothing to configure.
    if scenario.plain_nodes(0).is_some()
        && let Some(nodes) = case.get_mut("nodes")
    {
        let count = value::read::<u16>(nodes.clone()).map_err(|error| error.within("nodes"))?;
        *nodes = Value::Array(vec![Value::Boolean(true); count.into()]);
    }
    let case: Case<Value, Value> = value::read(case)?;
    let nodes = scenario.plain_nodes(case.nodes.len()).map_or_else(
        || {
            let wrong = |(at, error): (usize, Error)| error.within(Step::Item(at)).within("nodes");
            scenario.read_nodes(case.nodes.clone()).map_err(wrong)
        },
        Ok,
    )?;
    let op = |(at, call): (usize, &Call<Value>)| {
        let wrong = |error: Error| error.within("op").within(Step::Item(at)).within("calls");
        scenario.read_op(call.op.clone()).map_err(wrong)
    };
    let ops = case.calls.iter().enumerate().map(op).collect::<Result<_, _>>()?;
    Ok(with(&case, nodes, ops))
}

/// The text of a case that is the same after its way through a file.
///
/// # Errors
/// Names the field that is not.
pub(crate) fn survives(scenario: &dyn Erased, here: &AnyCase) -> Result<String, String> {
    let text = of(here)?;
    let there =
        case(scenario, &text).map_err(|wrong| format!("cannot be read back: {}", wrong.message))?;
    differs(here, &there).map(|()| text)
}

/// # Errors
/// Names the first field in which two cases differ.
pub(super) fn differs<Op, Config>(
    case: &Case<Op, Config>,
    back: &Case<Op, Config>,
) -> Result<(), String>
where
    Op: PartialEq + std::fmt::Debug,
    Config: PartialEq + std::fmt::Debug,
{
    for (here, there) in case.calls.iter().zip(&back.calls) {
        if here != there {
            let (id, was, is) = (here.id, &here.op, &there.op);
            return Err(format!("calls: id {id}: op {was:?} comes back as {is:?}"));
        }
    }
    for (node, (here, there)) in case.nodes.iter().zip(&back.nodes).enumerate() {
        if here != there {
            return Err(format!("nodes: number {node}: {here:?} comes back as {there:?}"));
        }
    }
    for (here, there) in case.faults.iter().zip(&back.faults) {
        if here != there {
            return Err(format!("faults: id {}: {here:?} comes back as {there:?}", here.id));
        }
    }
    if case == back { Ok(()) } else { Err("the case comes back different".into()) }
}
