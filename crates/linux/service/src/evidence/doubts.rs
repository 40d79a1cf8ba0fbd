//! Decides what follows from an observation that may be wrong, and that no check could judge.
//!
//! Such an observation is a *doubt*. A case with one has not failed, but it could hide a violation.
//! So the verdict is unknown, unless the search *settles* the doubt or `allow_unchecked` names it.
//! A single seed is a search too, and the same rule applies to it.
//!
//! [`Fact::doubt`] has no wildcard, so a new fact does not compile until it says whether it is one.

use super::rules::{Reason, Searched};
use super::statics::{self, StaticRole};
use super::{Count, Evidence, Fact, recovery, strays};
use crate::test::Rules;
use explorer::trace::plural;
use serde::{Deserialize, Serialize};

/// One way in which an operation fails with a reply, which may be healthy, such as "sold out".
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Refusal {
    /// The kind of the operation.
    pub(crate) function: String,
    /// The [`fingerprint`](recovery::fingerprint) of its error.
    pub(crate) error: u64,
}

/// An observation that no check has judged.
struct Doubt {
    /// The name with which `allow_unchecked` accepts it.
    name: String,
    /// Says what was seen, and what would let a check judge it.
    text: String,
    settlement: Settlement,
}

/// How a search can show that a doubt hides no violation.
enum Settlement {
    /// It cannot.
    Never,
    /// The same check has decided in enough other cases. Chance selects the undecided ones, so they
    /// only make the search shorter.
    ByOtherCases,
    /// Some case has this fact, which shows that the observation is normal.
    By(Fact),
}

impl Fact {
    /// Returns a doubt that no other case can settle. `allow_unchecked` accepts it by `name`.
    pub fn doubtful(name: &str, text: &str) -> Self {
        Self::Doubtful { name: name.to_owned(), text: text.to_owned() }
    }

    fn doubt(&self) -> Option<Doubt> {
        use Fact::*;
        use Settlement::{By, ByOtherCases, Never};

        let (name, settlement, text) = match self {
            Doubtful { name, text } => (name.as_str(), Never, text.clone()),
            UnjudgedHistory => (
                "history",
                Never,
                "[workload] has no `check` for the history: name a checker there".to_owned(),
            ),
            Unjudged(function) => (
                function.as_str(),
                Never,
                format!(
                    "the checker does not know {function:?}, and skipped its results: use the \
                     names of its functions, or mark the operation as \"admin\""
                ),
            ),
            Unreplaced(last) => (
                "replace",
                Never,
                format!(
                    "a change of the members still fails long after the faults, and nothing shows \
                     that it works without them: {last}"
                ),
            ),
            UnreachedFile(path) => (path.as_str(), Never, strays::describe_unreached(path)),
            Static { path, role: StaticRole::Divergent } => {
                (statics::NAME, Never, statics::describe(path))
            }
            Static { path, role: StaticRole::OneSided } => {
                let separate = Static { path: path.clone(), role: StaticRole::Separate };
                (statics::NAME, By(separate), statics::describe(path))
            }
            UnexplainedRefusal(refusal @ Refusal { function, .. }) => (
                function.as_str(),
                By(CalmRefusal(refusal.clone())),
                format!(
                    "{function:?} keeps failing after the faults, with an error that no run \
                     without faults has had. {}",
                    recovery::MARK_ADVICE
                ),
            ),
            UnexplainedError(refusal @ Refusal { function, .. }) => (
                recovery::NAME,
                By(CalmRefusal(refusal.clone())),
                format!(
                    "{function} keeps failing after the faults, with an error that no run without \
                     faults has had. {OK_ADVICE}"
                ),
            ),
            LastingRefusal(function) => (
                function.as_str(),
                By(CalmLastingRefusal(function.clone())),
                format!(
                    "{function:?} is only refused after the faults, even {:?} later and without \
                     a rival, but succeeds without them. Look for something that a fault leaks, \
                     such as a lock",
                    recovery::LIMIT
                ),
            ),
            UnclearFailure(function) => (
                function.as_str(),
                ByOtherCases,
                format!(
                    "{function:?} failed, and the runs without faults do not show whether that is \
                     a refusal or no recovery. {}",
                    recovery::MARK_ADVICE
                ),
            ),
            MayWait(op) => (
                recovery::NAME,
                ByOtherCases,
                format!(
                    "a server may be stuck: {op} goes unanswered even without faults, and no \
                     other operation was seen to end its wait"
                ),
            ),
            MayNeedLost(shape) => (
                recovery::NAME,
                ByOtherCases,
                format!("{shape} works on no server once a machine is lost or has left"),
            ),
            MayRefuse => (
                recovery::NAME,
                ByOtherCases,
                format!(
                    "the service ends with only errors, which it also gives without faults. That \
                     may be a leak, or a stock that has run out. {OK_ADVICE}"
                ),
            ),
            Unanswered => (
                recovery::NAME,
                ByOtherCases,
                "a machine never answered `call_each`, so lost data would go unnoticed. Call \
                 `trial.heal()` first, and check that the machine recovers"
                    .to_owned(),
            ),
            SkippedProbe => (
                recovery::NAME,
                ByOtherCases,
                "the client has left out operations after the faults: make it record one for each \
                 line of $TRIBUNAL_PLAN, until that ends"
                    .to_owned(),
            ),
            Digests { are_compared: false } => {
                ("digest", ByOtherCases, "`digest` worked on fewer than two servers".to_owned())
            }

            // These have checked nothing, or have no verdict. `rules` counts such cases.
            Unchecked(_) | Ignored | Matched { .. } | Skipped | Undecided | UnaskedRecovery
            | DamagedNote(_) | HardHistory
            // The outcome of these operations counts as unknown, which the checker judges. What
            // they leave behind is read after the heal, where a read must get an answer.
            | Uncounted(_) | UnfamiliarReply { .. } | FailedRequest { .. }
            // A check has accepted these, by a rule or a setting that the report names.
            | SlowRecovery | SlowState | RepliesDiffer { .. } | Lost { .. } | KeepsExiting(_)
            | Assumed(_) | Unsimulated(..) | Fallback(_) | SerialMask(_) | Masked(_)
            | Static { role: StaticRole::Separate, .. } | Digests { are_compared: true }
            // These advise on the test, and judge no result.
            | Warning(_) | Note(_) | Suspect(_) | Unreachable(_)
            // These say what the case has covered.
            | Serial(_) | NoSerialMask | Swept(_) | Required(_) | Duplicated(_) | Effect | Drawn(_)
            | Hit(_) | Available | ScriptedFault | Buggify(_) | IoError | Traffic
            | Program | Closure | Canceled | LateReading | Preempted | LongPreemption | Stepped
            | SingleStepped | Breakpoints { .. } | Planned | BreakpointsRanOut | OpaqueCode
            | Scene(_) | Sent { .. } | Failover(_) | Replaced | Removed | CalmRuns { .. }
            | CalmRefusal(_) | Replicates(_) | Varied { .. } | Variation(_) | Invariant { .. }
            | CalmLastingRefusal(_) | Http(_) | Site(_) | SiteHit(_) | QuietGap(_) => return None,
        };
        Some(Doubt { name: name.to_owned(), text, settlement })
    }
}

/// The most doubts that a report describes. Each of a thousand shared files may be one.
const MAX_REASONS: usize = 5;

const OK_ADVICE: &str = "If a healthy service may answer so, return that as an `Ok` value";

impl Searched<'_> {
    /// Iterates over the doubts that no fact has settled, each with its cases.
    fn doubts(&self) -> impl Iterator<Item = (Doubt, Count)> {
        self.totals.facts.iter().filter_map(|(fact, count)| match fact.doubt()? {
            Doubt { settlement: Settlement::By(fact), .. } if self.totals.has(&fact) => None,
            doubt => Some((doubt, *count)),
        })
    }

    fn describe(&self, doubt: &Doubt, count: Count) -> String {
        let all = plural(self.report.cases as usize, "case");
        format!("in {} of {all}, {}", count.cases, doubt.text)
    }

    /// Returns a reason for each doubt that the search has not settled.
    pub(crate) fn unsettled_doubts(&self) -> Vec<Reason> {
        let all = self.report.cases;
        let mut reasons = Vec::new();
        for (doubt, count) in self.doubts() {
            let is_rare = count.cases < all && !self.is_most(count.cases, all);
            if is_rare && matches!(doubt.settlement, Settlement::ByOtherCases) {
                continue;
            }
            let text = self.describe(&doubt, count);
            reasons.extend(self.unless_intended(&doubt.name, count.seed, text));
        }

        if reasons.len() > MAX_REASONS {
            let others = plural(reasons.split_off(MAX_REASONS).len(), "further observation");
            reasons.push(Reason::from(format!("{others} could not be judged either")));
        }
        reasons
    }

    /// Describes each doubt that a pass leaves open in some of its cases.
    pub(crate) fn open_doubts(&self) -> impl Iterator<Item = String> {
        self.doubts().map(|(doubt, count)| self.describe(&doubt, count))
    }
}

impl Evidence {
    /// Describes a doubt of this case that the case itself does not settle, unless it is `allowed`.
    pub(crate) fn unsettled_doubt(&self, rules: &Rules) -> Option<String> {
        let is_open = |doubt: &Doubt| match &doubt.settlement {
            Settlement::By(fact) => !self.facts.contains(fact),
            Settlement::Never | Settlement::ByOtherCases => true,
        };
        let mut doubts = self.facts.iter().filter_map(Fact::doubt).filter(is_open);
        doubts.find(|doubt| !rules.allows(&doubt.name)).map(|doubt| doubt.text)
    }
}
