//! Finds scenarios by name.

use crate::exit::Failure;
use crate::terminal::paste;
use explorer::AnyScenario;
use html_report::hints::suggestion;

/// The scenarios that commands can name.
pub type Registry = Vec<Box<dyn AnyScenario>>;

/// Returns the scenario with this name.
pub(crate) fn find<'a>(registry: &'a Registry, name: &str) -> Result<&'a dyn AnyScenario, Failure> {
    let found = registry.iter().find(|scenario| scenario.name() == name);
    found.map(|scenario| &**scenario).ok_or_else(|| {
        let nearest = suggestion(registry.iter().map(|scenario| scenario.name()), name);
        Failure::usage(format!(
            "no scenario {name:?}{nearest}; `{}` shows all",
            paste::line(&["list"])
        ))
    })
}
