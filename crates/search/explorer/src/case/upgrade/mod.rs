//! Converts what earlier releases have stored to today's format. No other module knows their keys,
//! labels or signatures.
//!
//! A case is converted as a TOML value, between parsing and deserializing, so its file is never
//! rewritten. Whatever is malformed stays as it is, for the deserializer to report.
//!
//! | written | conversion |
//! |---|---|
//! | any case of version 1 | it has no [markers](value), so what looks like one is escaped |
//! | a service's case with its settings in a machine | see [`service`] |
//! | a store's case with `posix` | that becomes its `disk` |
//! | an anomaly without details | see [`message`] |
//! | an engine's name | see [`engines`] |
//! | a signature | see [`signature`] |

pub(super) mod engines;
mod keyed;
pub(crate) mod message;
mod service;
pub(super) mod signature;
#[cfg(test)]
mod tests;

use super::value::{self, Error};
use toml::{Table, Value};
use world::case::CASE_VERSION;

/// Converts a case, or fails if this release does not know its version.
pub(crate) type Upgrade = fn(&mut Value) -> Result<(), Error>;

/// Converts the case of a protocol.
pub(super) fn protocol_case(case: &mut Value) -> Result<(), Error> {
    raise_version(case, |_| {})
}

/// Converts the case of a service.
pub(super) fn service_case(case: &mut Value) -> Result<(), Error> {
    raise_version(case, service::mark_wide_integers)?;

    // The version does not show where a service's settings are: before they had a table of their
    // own, a case with markers already had version 2.
    let case = case.as_table_mut().filter(|case| case.contains_key("version"));
    case.map_or(Ok(()), service::convert)
}

/// Brings a case to today's version, and passes each operation of version 1 to `convert_op`.
fn raise_version(case: &mut Value, convert_op: fn(&mut Value)) -> Result<(), Error> {
    let Some(case) = case.as_table_mut() else { return Ok(()) };
    let Some(version) = case.get("version") else { return Ok(()) };

    match value::read(version.clone()).map_err(|error| error.within("version"))? {
        1 => {
            case.insert("version".to_owned(), CASE_VERSION.into());
            case.get_mut("nodes").into_iter().for_each(value::escape);
            for op in tables(case, "calls").filter_map(|call| call.get_mut("op")) {
                value::escape(op);
                convert_op(op);
            }
            Ok(())
        }
        CASE_VERSION => Ok(()),
        other => Err(Error::new(unknown_version(other, CASE_VERSION)).within("version")),
    }
}

/// Converts the text of a case in a shard's result. Returns `None` if it needs no change, or is no
/// case that can be converted.
pub(crate) fn case_text(text: &str, upgrade: Upgrade) -> Option<String> {
    let old = Value::Table(text.parse().ok()?);
    let mut new = old.clone();
    upgrade(&mut new).ok()?;
    toml::to_string(&new).ok().filter(|_| new != old)
}

/// Converts the case of a store.
pub(super) fn store_case(case: &mut Value) {
    case.as_table_mut().into_iter().for_each(name_disk_model);
}

/// Describes a version that is not one of those from 1 to `latest`.
pub(super) fn unknown_version(found: u32, latest: u32) -> String {
    let known = Vec::from_iter((1..=latest).map(|version| version.to_string())).join(" or ");
    let advice = if found > latest { "; upgrade Tribunal to read this newer file" } else { "" };
    format!("version {found}: expected {known}{advice}")
}

/// Replaces the flag `posix` by a disk model. A table that names its model has ignored the flag.
fn name_disk_model(table: &mut Table) {
    let Some(is_posix) = table.get("posix").and_then(Value::as_bool) else { return };
    table.remove("posix");
    if is_posix {
        table.entry("disk").or_insert("posix".into());
    }
}

/// Iterates over the tables in the array with this key.
fn tables<'a>(table: &'a mut Table, key: &str) -> impl Iterator<Item = &'a mut Table> + use<'a> {
    let items = table.get_mut(key).and_then(Value::as_array_mut);
    items.into_iter().flatten().filter_map(Value::as_table_mut)
}
