//! The table `[vary]`: variables whose values differ from case to case.

use super::System;
use super::file::File;
use super::mistake::{Mistake, mistake};
use crate::shell;
use serde::Deserialize;
use service::driver::Driver;

/// The values of one variable. The first is the usual one.
#[derive(Deserialize)]
#[serde(try_from = "toml::Value")]
pub(crate) struct Values(pub(super) Vec<String>);

impl TryFrom<toml::Value> for Values {
    type Error = &'static str;

    fn try_from(list: toml::Value) -> Result<Self, Self::Error> {
        let text = |value: &toml::Value| match value {
            toml::Value::String(text) => Some(text.clone()).filter(|text| !text.contains('\0')),
            toml::Value::Array(_) | toml::Value::Table(_) => None,
            scalar => Some(scalar.to_string()),
        };

        let all: Option<Vec<String>> =
            list.as_array().and_then(|values| values.iter().map(text).collect());
        match all {
            Some(all) if !all.is_empty() => Ok(Self(all)),
            _ => Err("expected a list of values with the usual one first, as in [5000, 5]"),
        }
    }
}

/// Takes the values of a run from its case.
pub(crate) fn choose(system: &System, driver: &Driver) {
    for (name, Values(values)) in &system.file.vary {
        let index = driver.preparation().vary(name.get_ref(), values);
        system.running.choose(name.get_ref(), index);
    }
}

/// Iterates over the variables' names, and their values in this run.
pub(crate) fn chosen(system: &System) -> impl Iterator<Item = (&String, &String)> {
    system.file.vary.iter().map(|(name, Values(values))| {
        (name.get_ref(), &values[system.running.chosen(name.get_ref())])
    })
}

/// Refuses a variable whose values would have no effect, although the report would list them as
/// tested.
pub(super) fn check(file: &File) -> Result<(), Mistake> {
    for key in file.vary.keys() {
        let name = key.get_ref().as_str();
        if !shell::is_variable_name(name) {
            return mistake(key, "expected the name of a variable, such as SNAPSHOT_EVERY");
        }
        let is_reserved = shell::RESERVED.iter().any(|(reserved, _)| *reserved == name);
        if is_reserved || name.starts_with("TRIBUNAL_") {
            return mistake(key, format!("Tribunal sets {name} itself"));
        }

        // With `prepare`, the system is set up only once, so `setup` would see only one value.
        let mut setups = file.machines.values().flat_map(|group| &group.setup);
        let uses_it = |text: &str| shell::references(text).any(|used| used == name);
        if file.prepare
            && let Some(setup) = setups.find(|setup| uses_it(setup.get_ref()))
        {
            let why = format!(
                "with `prepare`, `setup` runs once for all cases, so use ${name} only in `run`"
            );
            return mistake(setup, why);
        }

        // No shell expands the values of `env`, so a reference there would stay literal text.
        let mut variables = file.variables().flatten();
        if let Some((user, _)) = variables.find(|(_, value)| uses_it(value)) {
            return mistake(
                user,
                format!("`env` cannot refer to ${name}: vary this variable instead"),
            );
        }
    }
    Ok(())
}

/// Returns the warning that the disks were prepared with only the first value of a variable.
pub(crate) fn warning(file: &File, name: &str) -> String {
    let remedy = if file.prepare { "remove `prepare`" } else { "list fewer values in [vary]" };
    format!(
        "the disks are prepared only with the first value of {name}. If a `setup` or a first start \
         reads it, {remedy}"
    )
}
