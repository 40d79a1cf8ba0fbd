//! Settings of the system under test that vary by case, such as the threshold for a snapshot.
//!
//! The first run declares each setting with its values, of which the first is the *usual* one. A
//! case stores only its unusual values, as text rather than by index, so that it keeps its meaning
//! when the list changes. Machines read their settings as they start, so the cases that share a
//! start also share their values. A system's setup may read them too, so `engine::prepare` makes
//! further disks for the values that change a disk.

use super::{Service, ServiceCase, starts};
pub(crate) use crate::test::Varied;
use node::{Rng, mix};

/// The salt that makes this module's random choices independent of other uses of a seed.
const KEY: u64 = u64::from_be_bytes(*b"settings");

impl Varied {
    /// Returns the index of this setting's value in a case. A value that is missing or no longer
    /// listed counts as the usual one, at index 0.
    pub(crate) fn index_in(&self, case: &ServiceCase) -> usize {
        let saved = case.settings.vary.get(&self.name);
        self.values.iter().position(|value| Some(value) == saved).unwrap_or(0)
    }

    /// Returns the name of a prepared disk's variant for one value.
    pub(crate) fn disk_name(&self, disk: &str, index: usize) -> String {
        format!("{disk}, with {} = {:?}", self.name, self.values[index])
    }
}

/// Draws the values of a new case, each with equal odds.
pub(super) fn draw(case: &mut ServiceCase, service: &Service) {
    let start = starts::of(case).and_then(|start| start.seed);
    // The sweep has the usual values, and its snapshot serves the other cases of its start.
    let sweep = starts::usual(service).and_then(|start| start.seed);
    if service.sweep.is_some() && start.is_some() && start == sweep {
        return;
    }

    let seed = start.unwrap_or(case.seed.0);
    let unusual = service.varied.iter().filter_map(|Varied { name, values }| {
        let key = name.bytes().fold(seed ^ KEY, |key, byte| mix(key, byte.into()));
        let value = &values[Rng::new(key).below(values.len() as u64) as usize];
        (*value != values[0]).then(|| (name.clone(), value.clone()))
    });
    case.settings.vary = unusual.collect();
}

/// Returns a case with the usual value for one setting.
pub(super) fn reset(case: &ServiceCase, name: &str) -> ServiceCase {
    let mut case = case.clone();
    case.settings.vary.remove(name);
    case
}

/// Returns the line of a failure's message that lists its unusual values, or nothing.
pub(crate) fn describe(case: &ServiceCase) -> String {
    let all =
        Vec::from_iter(case.settings.vary.iter().map(|(name, value)| format!("{name} = {value}")));
    if all.is_empty() {
        String::new()
    } else {
        checkers::field!("settings", "{}", all.join(", ")).below()
    }
}

/// Describes each value of a case that its run could not use, given the run's settings.
pub(crate) fn drift(case: &ServiceCase, declared: &[Varied]) -> Vec<String> {
    let is_listed = |name: &String, value| {
        declared.iter().any(|setting| setting.name == *name && setting.values.contains(value))
    };
    let lost = case.settings.vary.iter().filter(|(name, value)| !is_listed(name, value));
    lost.map(|(name, value)| format!("the test no longer has the setting {name} = {value}"))
        .collect()
}
