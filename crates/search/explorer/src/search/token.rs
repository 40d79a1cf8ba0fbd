//! Seed tokens: the seeds that failures print, which rerun one case of a search.

use super::results::{Finding, Report};
use crate::generate::CaseOptions;
use crate::generate::seeds::campaign_of;
use crate::strategies::Strategy;
use std::fmt;
use std::str::FromStr;
use world::Seed;
use world::parts::fault_words;

/// Identifies one case of a scenario. This is the "seed" that a failure prints, and that `--seed`
/// and `TRIBUNAL_SEED` accept. A token yields the same case as long as the code and the
/// [`CaseOptions`] are unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum SeedToken {
    /// A random or scheduled case, written like `0x29`.
    Seed(Seed),
    /// A case of a systematic search, written like `sweep-417` or `sweep-417-0x7`.
    #[non_exhaustive]
    Swept {
        /// The case's index in the search.
        index: u64,
        /// The number from which the search's seeds derive, or `None` for the scenario's default.
        campaign: Option<u64>,
    },
}

impl SeedToken {
    pub(crate) fn of(finding: &Finding, scenario: &str, campaign: u64, strategy: Strategy) -> Self {
        if strategy != Strategy::Sweep {
            return Self::Seed(finding.seed);
        }
        let campaign = Some(campaign).filter(|campaign| *campaign != campaign_of(scenario));
        Self::Swept { index: finding.index, campaign }
    }

    /// Returns the flags of `explore` that run this case, for a search with this `narrow`.
    pub fn flags(self, narrow: &CaseOptions) -> Vec<String> {
        let kinds = narrow.faults.map(|kinds| fault_words(kinds, ","));
        let flags = [
            ("--seed", Some(self.to_string())),
            ("--mutant", narrow.mutant.as_ref().map(ToString::to_string)),
            ("--faults", kinds),
            ("--max-faults", narrow.max_faults.map(|most| most.to_string())),
            ("--max-calls", narrow.max_calls.map(|most| most.to_string())),
            ("--engine", narrow.engine.as_ref().map(|engine| engine.name().to_owned())),
        ];
        let given = flags.into_iter().filter_map(|(flag, value)| Some([flag.to_owned(), value?]));
        given.flatten().collect()
    }
}

impl Report {
    /// Returns the token that reruns a finding of this search. Unless the search was systematic,
    /// the token is just the finding's `seed`.
    pub fn token(&self, finding: &Finding) -> SeedToken {
        SeedToken::of(finding, &self.scenario, self.campaign, self.strategy)
    }
}

impl From<Seed> for SeedToken {
    fn from(seed: Seed) -> Self {
        Self::Seed(seed)
    }
}

impl fmt::Display for SeedToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Seed(seed) => seed.fmt(f),
            Self::Swept { index, campaign } => {
                write!(f, "sweep-{index}")?;
                campaign.map_or(Ok(()), |campaign| write!(f, "-{}", Seed(campaign)))
            }
        }
    }
}

impl FromStr for SeedToken {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some(rest) = text.strip_prefix("sweep-") else {
            let hint = |error| format!("{error}, or a sweep's case such as sweep-417");
            return text.parse().map(Self::Seed).map_err(hint);
        };
        let mut parts = rest.splitn(2, '-');
        let invalid = || format!("seed {text:?}: expected sweep-CASE or sweep-CASE-CAMPAIGN");
        let index = parts.next().and_then(|index| index.parse().ok()).ok_or_else(invalid)?;
        let campaign = parts.next().map(str::parse::<Seed>).transpose().map_err(|_| invalid())?;
        Ok(Self::Swept { index, campaign: campaign.map(|campaign| campaign.0) })
    }
}

#[test]
fn tokens_parse_as_they_print() {
    for text in ["0x29", "sweep-417", "sweep-2051-0x7", "sweep-0-0xffffffffffffffff"] {
        assert_eq!(text.parse::<SeedToken>().map(|token| token.to_string()).as_deref(), Ok(text));
    }
    for text in ["", "-1", "sweep", "sweep-", "sweep-x", "sweep-1-", "sweep-1-2-3", "swep-1"] {
        assert!(text.parse::<SeedToken>().is_err(), "{text}");
    }
}
