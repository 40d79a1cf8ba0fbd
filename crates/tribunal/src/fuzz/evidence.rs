//! Fails a fuzz target that checks nothing. It would otherwise run for hours, and exit with 0.

use explorer::{CaseOptions, Outcome, Shape, Verdict};
use std::borrow::Cow;
use std::collections::BTreeSet;
use world::{FaultKind, Faults};

/// How many cases in a row may check nothing.
const MAX_VACUOUS: u32 = 20_000;
/// How many cases a scenario gets to reach its marks.
const MAX_UNMARKED: u64 = 500_000;
/// How many cases run before the kinds of faults without any effect are reported.
pub(super) const FAULTS_DUE: u64 = 10_000;

/// What the cases of one scenario have shown.
#[derive(Default)]
pub(super) struct Evidence {
    cases: u64,
    /// The number of cases since the last that has checked something.
    vacuous: u32,
    marks: BTreeSet<Cow<'static, str>>,
    /// The kinds of faults that have taken effect in any case.
    exercised: Faults,
}

/// Returns the kinds of faults of which one must take effect, and the marks that must be reached.
pub(super) fn required(shape: &Shape, options: &CaseOptions) -> (Faults, &'static [&'static str]) {
    let allowed = options.faults.map_or(shape.faults, |kinds| kinds.only(shape.faults));
    let allowed = if options.max_faults == Some(0) { Faults::NONE } else { allowed };
    let is_narrowed = options.faults.is_some() || options.max_faults.is_some();
    (allowed, if is_narrowed { &[] } else { shape.marks })
}

impl Evidence {
    /// Counts a case. Returns the reason as an error if evidence is missing.
    pub(super) fn add(
        &mut self,
        outcome: &Outcome,
        allowed: Faults,
        marks: &[&str],
    ) -> Result<(), String> {
        // A client's crash only hides an answer.
        let needed = allowed.without(Faults::of(&[FaultKind::ClientCrash]));
        let gap = match &outcome.verdict {
            Verdict::Unknown(why) => Some(why.as_str()),
            Verdict::Violated(_) => Some("it has an ignored failure"),
            Verdict::Holds if outcome.operations.1 == 0 => Some("no operation succeeded"),
            Verdict::Holds if !needed.is_empty() && outcome.effective.only(needed).is_empty() => {
                Some("no fault took effect")
            }
            Verdict::Holds => None,
        };
        self.cases += 1;
        self.exercised = self.exercised.and(outcome.effective);
        self.vacuous = gap.map_or(0, |_| self.vacuous + 1);
        self.marks.extend(outcome.marks.iter().map(|(mark, _)| mark.clone()));
        if let Some(why) = gap.filter(|_| self.vacuous == MAX_VACUOUS) {
            return Err(format!(
                "{MAX_VACUOUS} cases in a row checked nothing. In the last, {why}"
            ));
        }
        match marks.iter().find(|mark| !self.marks.contains(**mark)) {
            Some(mark) if self.cases == MAX_UNMARKED => {
                Err(format!("mark {mark:?} was never reached in {MAX_UNMARKED} cases"))
            }
            _ => Ok(()),
        }
    }

    /// Returns the kinds among `expected` that have had no effect, if it is time to report them. A
    /// fuzz target has no final report, so that is once, after [`FAULTS_DUE`] cases.
    pub(super) fn not_exercised(&self, expected: Faults) -> Option<Faults> {
        let missed = expected.without(self.exercised);
        (self.cases == FAULTS_DUE && !missed.is_empty()).then_some(missed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passing() -> Outcome {
        let (verdict, effective) = (Verdict::Holds, Faults::of(&[FaultKind::Crash]));
        Outcome { verdict, effective, operations: (1, 1), ..Outcome::unknown(String::new()) }
    }

    /// Returns the error that one good case and then many like this one give.
    fn error(outcome: &Outcome, allowed: Faults, marks: &[&str]) -> Option<String> {
        let (mut evidence, first) = (Evidence::default(), passing());
        let mut cases =
            [&first].into_iter().chain(std::iter::repeat_n(outcome, MAX_UNMARKED as usize));
        cases.find_map(|outcome| evidence.add(outcome, allowed, marks).err())
    }

    #[test]
    fn a_kind_without_effect_is_reported_once() {
        let expected = Faults::of(&[FaultKind::Crash, FaultKind::Reboot]);
        let mut evidence = Evidence::default();

        let mut reported = Vec::new();
        for _ in 0..2 * FAULTS_DUE {
            assert_eq!(evidence.add(&passing(), expected, &[]), Ok(()));
            reported.extend(evidence.not_exercised(expected));
        }

        assert_eq!(reported, [Faults::of(&[FaultKind::Reboot])]);
    }

    #[test]
    fn one_good_case_is_not_enough() {
        let calm = Outcome { effective: Faults::of(&[FaultKind::ClientCrash]), ..passing() };
        for (outcome, marks, words) in [
            (Outcome::unknown("too slow".into()), &[][..], "too slow"),
            (Outcome::violated("a", "b", "c"), &[], "an ignored failure"),
            (Outcome { operations: (3, 0), ..passing() }, &[], "no operation succeeded"),
            (calm.clone(), &[], "no fault took effect"),
            (passing(), &["rare"], "mark \"rare\" was never reached"),
        ] {
            let error = error(&outcome, Faults::ALL, marks);
            assert!(error.as_ref().is_some_and(|error| error.contains(words)), "{error:?}");
        }
        assert_eq!(error(&calm, Faults::NONE, &[]), None);
        let marked = Outcome { marks: vec![("rare".into(), 1)], ..passing() };
        assert_eq!(error(&marked, Faults::ALL, &["rare"]), None);
    }
}
