//! The lines of a report about the settings that vary, and about invariants.
//!
//! A test may `vary` a setting of its system, and each case then draws one of its values. An
//! invariant compares the *claims* that machines make, so it checks nothing in a case with only
//! one.

use super::not_exercised;
use crate::evidence::rules::Searched;
use crate::evidence::{Fact, Variation};
use crate::scenario::vary::Varied;
use explorer::output::one_line;
use explorer::{Field, field};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

impl Searched<'_> {
    /// Returns each value of a setting once, with the number of its cases.
    fn value_counts<'a>(&self, Varied { name, values }: &'a Varied) -> Vec<(&'a str, u64)> {
        let mut seen = BTreeSet::new();
        let count = |value: &'a String| {
            let fact = Fact::Varied { name: name.clone(), value: value.clone() };
            (value.as_str(), self.totals.cases(&fact))
        };
        values.iter().filter(|value| seen.insert(*value)).map(count).collect()
    }

    /// Returns the number of cases with each variation that any has had.
    pub(super) fn variations(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let count = |one: Variation| (one.name(), self.totals.cases(&Fact::Variation(one)));
        Variation::ALL.into_iter().map(count).filter(|(_, cases)| *cases > 0)
    }

    /// Returns a line for the variations, and one for each setting.
    pub(crate) fn settings(&self) -> impl Iterator<Item = Field> {
        let counts = Vec::from_iter(self.variations().map(|(name, n)| format!("{name} in {n}")));
        let variations =
            (!counts.is_empty()).then(|| field!("varied", "(cases): {}", counts.join(", ")));

        variations.into_iter().chain(self.varied.iter().map(|setting| {
            let counts = self.value_counts(setting).into_iter();
            let counts = Vec::from_iter(counts.map(|(value, cases)| format!("{value} in {cases}")));
            let text = one_line(&format!("{} (cases): {}", setting.name, counts.join(", ")));
            field!("varied", "{text}")
        }))
    }

    pub(super) fn settings_json(&self) -> Value {
        let entry =
            |setting: &Varied| (setting.name.clone(), Value::from_iter(self.value_counts(setting)));
        self.varied.iter().map(entry).collect()
    }

    /// Returns a warning for each setting that the first run did not declare. No case varies those.
    pub(crate) fn undeclared_settings(&self) -> impl Iterator<Item = String> {
        self.totals.facts.keys().filter_map(|fact| match fact {
            Fact::Varied { name, .. } if self.varied.iter().all(|known| known.name != *name) => {
                Some(format!(
                    "{name:?} always had its first value: call `vary` at the start of the test, \
                     and under no condition"
                ))
            }
            _ => None,
        })
    }

    /// Returns the number of cases that have compared two claims, for each invariant.
    pub(super) fn compared(&self) -> BTreeMap<&str, u64> {
        let mut compared = BTreeMap::new();
        for (fact, count) in &self.totals.facts {
            if let Fact::Invariant { name, is_compared } = fact {
                let cases = compared.entry(name.as_str()).or_insert(0);
                if *is_compared {
                    *cases += count.cases;
                }
            }
        }
        compared
    }

    /// Suggests invariants to a passing Rust test whose in-process replicas state none.
    pub(crate) fn invariant_hint(&self) -> Option<Field> {
        let has_replicas = self.totals.facts.keys().any(|fact| matches!(fact, Fact::Replicates(_)));
        let is_own_code = self.test.policy().hosts_closures && self.totals.has(&Fact::Closure);
        let has_passed = self.report.cases > 1 && self.report.verdict().holds();

        let hint = "replicas can diverge unseen: call `probe::agree` for each term's leader and \
            each applied entry";
        (has_replicas && is_own_code && has_passed && self.compared().is_empty())
            .then(|| field!("hint", "{hint}"))
    }

    /// Returns the line about the invariants, if there are any.
    pub(crate) fn invariants(&self) -> Option<Field> {
        let compared = self.compared().into_iter();
        let counts = Vec::from_iter(compared.map(|(name, cases)| format!("{name:?} {cases}")));
        (!counts.is_empty())
            .then(|| field!("invariants", "compared (cases): {}", counts.join(", ")))
    }

    /// Returns a line for each value that no case had, and each invariant that checked nothing.
    pub(crate) fn untested_probes(&self) -> impl Iterator<Item = Field> {
        let mut untested = Vec::new();
        for setting in &self.varied {
            for (value, _) in
                self.value_counts(setting).into_iter().filter(|(_, cases)| *cases == 0)
            {
                untested.push(one_line(&format!("{} = {value}: no case had it", setting.name)));
            }
        }
        for (name, _) in self.compared().into_iter().filter(|(_, cases)| *cases == 0) {
            untested.push(format!("the invariant {name:?}: no call had another to compare with"));
        }
        untested.into_iter().map(|what| not_exercised(&what))
    }
}
