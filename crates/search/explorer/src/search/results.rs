//! The results of a search.

use crate::case::repro::Repro;
use crate::run::measure::Metric;
use crate::run::shape::Expected;
use crate::strategies::{Strategy, Swept};
use checkers::{Anomaly, Verdict};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;
use world::{Faults, Seed};

/// How often a kind of fault was generated, and how often it had an effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Tally {
    /// The number of cases that contained it.
    pub drawn: u64,
    /// The number of cases in which it had an effect.
    pub effective: u64,
}

/// The first case that failed with one signature.
#[doc(alias = "failure")]
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Finding {
    /// The case's index in the search.
    pub index: u64,
    /// The case's seed. To rerun the case, use [`Report::token`].
    pub seed: Seed,
    /// The digest of its run.
    pub digest: u64,
    /// The violation.
    pub anomaly: Anomaly,
    /// The number of cases with this signature.
    pub count: u64,
    /// The case, as TOML.
    pub case: String,
}

impl Finding {
    /// Returns the text of the file that saves this finding's case, which is not shrunk.
    ///
    /// # Errors
    /// If the case was not kept.
    pub fn repro(&self, engine: Option<&str>) -> Result<String, String> {
        let case: toml::Table = self.case.parse().map_err(|error| format!("its case: {error}"))?;
        Repro::open(&self.anomaly, self.digest, case).on(engine).to_text()
    }
}

/// A defect of the scenario that makes its cases impossible to replay.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Broken {
    /// Two runs of one case differ.
    Nondeterminism {
        /// The seed of the case.
        seed: Seed,
        /// The first event that differs.
        event: String,
    },
    /// A case, or a message, record or reply in its run, cannot be saved and read back unchanged.
    File {
        /// The seed of the case.
        seed: Seed,
        /// What changed, or why it cannot be saved.
        reason: String,
    },
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nondeterminism { seed, event } => write!(
                f,
                "seed {seed} runs differently when run again: {event}; use BTreeMap instead of \
                 HashMap, and take time and random numbers from `cx`"
            ),
            Self::File { seed, reason } => {
                write!(f, "seed {seed}: a value cannot be saved and read back unchanged: {reason}")
            }
        }
    }
}

/// The result of a search.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    /// The scenario's name.
    pub scenario: String,
    /// The mutant, if any.
    pub mutant: Option<String>,
    /// The number from which all seeds derive.
    pub campaign: u64,
    /// How its cases were proposed.
    pub strategy: Strategy,
    /// The number of cases run.
    pub cases: u64,
    /// A hash of all cases' digests, in seed order. With a single case, that case's digest.
    pub digest: u64,
    /// The total number of engine steps.
    pub steps: u64,
    /// The total number of messages delivered.
    pub deliveries: u64,
    /// The number of operations started, and the number that succeeded.
    pub operations: (u64, u64),
    /// The counts for each kind of fault that was generated, by name.
    pub faults: BTreeMap<&'static str, Tally>,
    /// The number of cases that reached each mark. Marks that the scenario's shape declares are
    /// listed even if no case reached them.
    pub marks: BTreeMap<String, u64>,
    /// The marks that were first reached in the last tenth of the cases. They suggest that a longer
    /// search would reach further marks. Empty if fewer than 100 cases ran.
    pub late: Vec<String>,
    /// The size of the systematic search, if the strategy was [`Strategy::Sweep`].
    pub swept: Option<Swept>,
    /// The measurements, by name.
    pub metrics: BTreeMap<Cow<'static, str>, Metric>,
    /// The number of cases whose verdict is unknown.
    pub unknown: u64,
    /// The reason for one of the unknown verdicts.
    pub reason: Option<String>,
    /// One finding for each signature, in the order of their first cases. For a system with a
    /// `[requests]` table, findings are sorted by the kind of failure first.
    pub findings: Vec<Finding>,
    /// The findings that [`Budget::except`](crate::Budget::except) ignored.
    pub known: Vec<Finding>,
    /// The reasons why the search proves nothing, if any.
    pub vacuous: Vec<String>,
    /// The defect that aborted the search, if any.
    pub broken: Option<Broken>,
    /// Whether the search was interrupted.
    pub interrupted: bool,
    /// The elapsed wall-clock time. No other field depends on this value.
    pub elapsed: Duration,
    /// The expected verdict. With a mutant, a violation is expected, unless the mutant's change is
    /// a harmless one that serves as a control.
    pub expected: Expected,
}

impl Report {
    /// Returns the verdict on the scenario. One failing case makes it a violation, even in an
    /// incomplete search. It holds only if the search was complete and decided every case.
    pub fn verdict(&self) -> Verdict {
        if let Some(finding) = self.findings.first() {
            return Verdict::Violated(finding.anomaly.clone());
        }
        if let Some(broken) = &self.broken {
            return Verdict::Unknown(broken.to_string());
        }
        if let Some(why) = self.vacuous.first() {
            return Verdict::Unknown(why.clone());
        }
        match &self.reason {
            Some(reason) => Verdict::Unknown(reason.clone()),
            None if self.interrupted => {
                Verdict::Unknown(format!("interrupted after {} cases", self.cases))
            }
            None if self.cases == 0 => Verdict::Unknown("no case was tried".into()),
            None => Verdict::Holds,
        }
    }

    /// Returns whether the verdict is the expected one.
    pub fn is_expected(&self) -> bool {
        match self.expected {
            Expected::Holds => self.verdict().holds(),
            Expected::Violated => self.verdict().is_violated(),
        }
    }

    /// Returns `n` such that fewer than 1 in `n` random cases fail, at 95 % confidence. Only random
    /// cases count. Returns `None` if a case failed or had an unknown verdict, or if fewer than 30
    /// random cases ran.
    pub fn bound(&self) -> Option<u64> {
        // The rule of three: at a failure rate of 3 in `n`, all `n` cases pass only 5 % of the
        // time.
        let drawn = self.strategy.drawn_at_random(self.cases);
        (self.is_clean() && drawn >= 30).then_some(drawn / 3)
    }

    /// Returns the marks that fewer than 1 case in 1,000 reached. The code behind them is barely
    /// tested.
    pub fn rare(&self) -> Vec<String> {
        let rare =
            self.marks.iter().filter(|(_, cases)| (1..self.cases.div_ceil(1000)).contains(cases));
        rare.map(|(mark, _)| mark.clone()).collect()
    }

    /// Returns the kinds of faults among `expected` that took effect in no case, whether or not
    /// they were drawn. A pass says nothing about them.
    pub fn not_exercised(&self, expected: Faults) -> Faults {
        let mut kinds = Faults::NONE;
        for kind in expected.iter() {
            if self.faults.get(kind.name()).is_none_or(|tally| tally.effective == 0) {
                kinds.add(kind);
            }
        }
        kinds
    }

    /// Summarizes a systematic search in one sentence. Returns `None` if a case failed or had an
    /// unknown verdict.
    pub fn shown_by_sweep(&self) -> Option<String> {
        let swept = self.swept?;
        self.is_clean().then(|| swept.shown(self.cases))
    }

    /// Returns whether the scenario holds, without even an ignored failure.
    fn is_clean(&self) -> bool {
        self.verdict().holds() && self.known.is_empty()
    }

    /// Returns the cases per second of wall-clock time, or 0 if the time is unknown.
    pub fn cases_per_second(&self) -> u64 {
        let cases = u128::from(self.cases) * 1_000_000;
        cases.checked_div(self.elapsed.as_micros()).unwrap_or_default() as u64
    }

    /// Asserts that the scenario holds.
    ///
    /// # Panics
    /// On any other verdict. The message lists the findings.
    pub fn assert_holds(&self) {
        let verdict = self.verdict();
        assert!(verdict.holds(), "{}: {verdict}", self.scenario);
    }
}

/// Returns the report of a search that has run no case.
pub fn empty_report(scenario: &str) -> Report {
    Report {
        scenario: scenario.to_owned(),
        mutant: None,
        campaign: 0,
        strategy: Strategy::default(),
        cases: 0,
        digest: 0,
        steps: 0,
        deliveries: 0,
        operations: (0, 0),
        faults: BTreeMap::new(),
        marks: BTreeMap::new(),
        late: Vec::new(),
        swept: None,
        metrics: BTreeMap::new(),
        unknown: 0,
        reason: None,
        findings: Vec::new(),
        known: Vec::new(),
        vacuous: Vec::new(),
        broken: None,
        interrupted: false,
        elapsed: Duration::ZERO,
        expected: Expected::Holds,
    }
}
