//! The table `[vary]`: variables whose values differ from case to case.

use super::file::File;
use super::mistake::{Mistake, mistake};
use crate::shell;
use serde::Deserialize;
use service::driver::Driver;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The values of one variable. The first is the usual one.
#[derive(Deserialize)]
#[serde(try_from = "toml::Value")]
pub(crate) struct Values {
    all: Vec<String>,
    /// The index of this run's. A process has only one run, or forks that share their values.
    chosen: AtomicUsize,
}

impl TryFrom<toml::Value> for Values {
    type Error = &'static str;

    fn try_from(list: toml::Value) -> Result<Self, Self::Error> {
        let text = |value: &toml::Value| match value {
            toml::Value::String(text) => Some(text.clone()).filter(|text| !text.contains('\0')),
            toml::Value::Array(_) | toml::Value::Table(_) => None,
            scalar => Some(scalar.to_string()),
        };

        let all = list.as_array().and_then(|values| Option::from_iter(values.iter().map(text)));
        let all = all.filter(|all: &Vec<String>| !all.is_empty());
        let all =
            all.ok_or("expected a list of values with the usual one first, as in [5000, 5]")?;
        Ok(Self { all, chosen: AtomicUsize::new(0) })
    }
}

impl Values {
    pub(crate) fn chosen(&self) -> &str {
        &self.all[self.chosen.load(Ordering::Relaxed)]
    }
}

/// Takes the values of a run from its case.
pub(crate) fn choose(file: &File, driver: &Driver) {
    for (name, values) in &file.vary {
        let index = driver.preparation().vary(name.get_ref(), &values.all);
        values.chosen.store(index, Ordering::Relaxed);
    }
}

/// Refuses a variable that could not vary, although the report would count its values.
pub(super) fn check(file: &File) -> Result<(), Mistake> {
    for key in file.vary.keys() {
        let name = key.get_ref().as_str();
        if !shell::references(&format!("${name}")).eq([name]) {
            return mistake(key, "expected the name of a variable, such as SNAPSHOT_EVERY");
        }
        let is_reserved = shell::RESERVED.iter().any(|(reserved, _)| *reserved == name);
        if is_reserved || name.starts_with("TRIBUNAL_") {
            return mistake(key, format!("Tribunal sets {name} itself"));
        }

        // A machine's steps run for each value, but a whole system is prepared only once.
        let setups = file.machines.values().flat_map(|group| &group.setup);
        let mut setups = setups.filter(|_| file.prepare);
        let uses_it = |text: &str| shell::references(text).any(|used| used == name);
        if let Some(setup) = setups.find(|setup| uses_it(setup.get_ref())) {
            let why = format!(
                "with `prepare`, `setup` runs once for all cases, so use ${name} only in `run`"
            );
            return mistake(setup, why);
        }

        // Only a shell expands a variable, and none sees the values of `env`.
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

/// Returns the warning about a variable of which the prepared disks have only the first value.
pub(crate) fn warning(file: &File, name: &str) -> String {
    let remedy = if file.prepare { "remove `prepare`" } else { "list fewer values in [vary]" };
    format!(
        "the disks are prepared only with the first value of {name}. If a `setup` or a first start \
         reads it, {remedy}"
    )
}
