//! Says which [call sites](crate::scenario::sites) a Rust test's faults have hit, and for how long
//! its cases have been idle.

use super::not_exercised;
use crate::evidence::Fact;
use crate::evidence::rules::Searched;
use explorer::trace::plural;
use explorer::{Field, field};
use serde_json::{Value, json};
use std::time::Duration;

/// The most sites that a report names. Its JSON has all.
const MAX_NAMED: usize = 5;

impl Searched<'_> {
    /// Iterates over the names of the sites that the sweep has found.
    fn sites(&self) -> impl Iterator<Item = &String> {
        self.totals.facts.keys().filter_map(|fact| match fact {
            Fact::Site(name) => Some(name),
            _ => None,
        })
    }

    /// Returns the sites at which no fault was aimed.
    fn missed_sites(&self) -> Vec<&str> {
        let is_missed = |name: &&String| !self.totals.has(&Fact::SiteHit((*name).clone()));
        self.sites().filter(is_missed).map(String::as_str).collect()
    }

    fn gap_count(&self) -> u64 {
        let gaps = self.totals.facts.iter().filter(|(fact, _)| matches!(fact, Fact::QuietGap(_)));
        gaps.map(|(_, count)| count.cases).sum()
    }

    /// Returns the length of the longest quiet gap in seconds, or 0 if no case had one.
    pub(super) fn longest_gap_s(&self) -> u64 {
        let lengths = self.totals.facts.keys().filter_map(|fact| match fact {
            Fact::QuietGap(seconds) => Some(*seconds),
            _ => None,
        });
        lengths.max().unwrap_or(0)
    }

    /// Returns the lines of a pass about the sites and the quiet gaps.
    pub(crate) fn reach(&self) -> Vec<Field> {
        let missed = self.missed_sites();
        let mut parts = Vec::new();
        if let found @ 1.. = self.sites().count() {
            let sites = plural(found, "call site");
            parts.push(format!("a fault at {} of {sites}", found - missed.len()));
        }
        if let seconds @ 1.. = self.longest_gap_s() {
            let length =
                humantime_serde::re::humantime::format_duration(Duration::from_secs(seconds));
            let gaps = plural(self.gap_count() as usize, "quiet gap");
            parts.push(format!("{gaps} of up to {length}"));
        }

        let mut lines = Vec::new();
        if !parts.is_empty() {
            lines.push(field!("reached", "{}", parts.join(" · ")));
        }
        if !missed.is_empty() {
            let (named, rest) = missed.split_at(MAX_NAMED.min(missed.len()));
            let more =
                if rest.is_empty() { String::new() } else { format!("; and {} more", rest.len()) };
            lines.push(not_exercised(&format!("a fault at {}{more}", named.join("; "))));
        }
        lines
    }

    /// Returns the number of sites, and the names of those without a fault, as JSON.
    pub(super) fn sites_json(&self) -> Value {
        json!({ "found": self.sites().count(), "missed": self.missed_sites() })
    }
}
