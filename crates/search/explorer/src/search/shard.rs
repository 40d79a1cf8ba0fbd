//! Divides a search among machines. Each runs one shard, and the merged report equals that of a
//! single machine.

use super::budget::{Budget, Progress};
use super::execute::{BLOCK, Executed, Part, execute};
use super::results::Report;
use super::stats::Stats;
use crate::case::simulator::Simulator;
use crate::case::upgrade;
use crate::strategies::Strategy;
use node::mix;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// One of several parts of a search, written `2/7`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Shard {
    number: u16,
    of: u16,
}

impl Shard {
    /// The whole search.
    const WHOLE: Self = Self { number: 1, of: 1 };

    /// Creates shard `number` out of `of`, counted from 1. Returns `None` if it is out of range.
    pub fn new(number: u16, of: u16) -> Option<Self> {
        (1..=of).contains(&number).then_some(Self { number, of })
    }

    /// Returns the number of shards.
    pub fn of(self) -> u16 {
        self.of
    }

    /// Iterates over all shards of the search, including this one.
    pub fn all(self) -> impl Iterator<Item = Self> {
        (1..=self.of).map(move |number| Self { number, ..self })
    }

    /// Returns the range of case indices that this shard runs in a search of `cases` cases. The
    /// range is not yet aligned to block boundaries.
    fn case_range(self, cases: u64) -> (u64, u64) {
        let part = |number: u16| u128::from(cases) * u128::from(number) / u128::from(self.of);
        (part(self.number - 1) as u64, part(self.number) as u64)
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.of)
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let numbers = text.split_once('/');
        let numbers = numbers.and_then(|(n, of)| Some((n.parse().ok()?, of.parse().ok()?)));
        let shard = numbers.and_then(|(number, of)| Self::new(number, of));
        shard.ok_or_else(|| {
            "expected I/N, such as 2/7, with I from 1 to N and N at most 65,535".to_owned()
        })
    }
}

impl TryFrom<String> for Shard {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Shard> for String {
    fn from(shard: Shard) -> Self {
        shard.to_string()
    }
}

/// A shard's result, which can be saved. It is the same whichever machine runs the shard.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Share {
    /// The shard.
    pub shard: Shard,
    /// Whether the shard was interrupted, in which case [`merge`] rejects it.
    pub interrupted: bool,
    /// The digest of the search's first random cases, on the heap engine. Two shards with
    /// different fingerprints ran different code.
    pub fingerprint: Option<u64>,
    /// The digest of each block, in order.
    digests: Vec<u64>,
    stats: Stats,
}

/// Runs one shard of a search. Its report leaves out what only the whole search can show, such
/// as a mark that was never reached.
pub fn explore_shard(
    simulator: &dyn Simulator,
    budget: &Budget,
    shard: Shard,
    progress: &Progress,
) -> (Share, Report) {
    let Executed { merged, elapsed, interrupted } =
        execute(simulator, budget, progress, Part::Shard(&|cases| shard.case_range(cases)));
    let (stats, digests) = (merged.total, merged.digests.unwrap_or_default());
    let mut report = stats.clone().report(simulator.space(), budget, elapsed, interrupted);
    report.vacuous.clear();
    report.late.clear();
    report.swept = None;
    let fingerprint = simulator.properties().engine.is_none().then(|| {
        let few = Budget { seeds: BLOCK, strategy: Strategy::Random, time: None, ..budget.clone() };
        execute(simulator, &few, &Progress::default(), Part::From(0)).merged.total.digest
    });
    (Share { shard, interrupted, fingerprint, digests, stats }, report)
}

/// Combines the results of all shards. The report equals that of a single machine, except that
/// [`Report::elapsed`] is zero.
///
/// # Errors
/// Returns the shards that are missing or were interrupted.
pub fn merge(
    simulator: &dyn Simulator,
    budget: &Budget,
    shares: &[Share],
) -> Result<Report, Vec<Shard>> {
    let of = shares.first().map_or(Shard::WHOLE, |share| share.shard);
    let whole = |shard| shares.iter().find(|share| share.shard == shard && !share.interrupted);
    let missing: Vec<Shard> = of.all().filter(|shard| whole(*shard).is_none()).collect();
    if !missing.is_empty() {
        return Err(missing);
    }
    let (mut total, mut digest, mut cut_short) = (Stats::default(), None, Vec::new());
    for share in of.all().filter_map(whole) {
        // A shard that stopped at its first violation ends the search.
        if total.last {
            break;
        }
        let later = share.digests.iter().copied();
        digest = digest.into_iter().chain(later).reduce(mix);
        let mut stats = share.stats.clone();
        for finding in stats.findings.values_mut() {
            upgrade::message::add_details(&mut finding.anomaly);
        }
        total.append(stats);
        // An earlier release may have stopped at a failure that this one ignores.
        if total.last && !total.has_failure(budget) {
            total.last = false;
            let shard = share.shard;
            cut_short.push(format!("shard {shard} stopped at an ignored failure: run it again"));
        }
    }
    total.digest = digest.unwrap_or_default();
    let mut report = total.report(simulator.space(), budget, Duration::ZERO, false);
    report.vacuous.splice(..0, cut_short);

    for finding in report.findings.iter_mut().chain(&mut report.known) {
        if let Some(case) = upgrade::case_text(&finding.case, simulator.space().format().upgrade) {
            finding.case = case;
        }
    }
    Ok(report)
}
