//! Orders findings by the harm that they show, so that a stale reply cannot bury lost money.
//!
//! Only the comparison of `[requests]` with serial runs tells kinds of harm apart. A failure of any
//! other checker ranks with the worst, so those keep the order of their discovery.

use checkers::Anomaly;

/// A finding's position in a report. The worst is the least.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Rank {
    /// A wrong state, or a failure of another checker.
    Worst,
    /// A failed request has left a part of its effect.
    HalfDone,
    /// The class `repeat`.
    Repeat,
    /// The class `retry`.
    Retry,
    /// Every state has matched, and only successful replies differ.
    Reply,
}

impl Rank {
    /// Returns the rank of a failure.
    pub fn of(anomaly: &Anomaly) -> Self {
        Self::of_signature(&anomaly.signature())
    }

    /// Returns the rank of the failures with this signature.
    pub fn of_signature(signature: &str) -> Self {
        let Some(rest) = signature.strip_prefix("serial / ") else { return Self::Worst };

        match rest.split(" / ").next() {
            Some("half done") => Self::HalfDone,
            Some("repeat") => Self::Repeat,
            Some("retry") => Self::Retry,
            Some("reply") => Self::Reply,
            _ => Self::Worst,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_checkers_rank_with_a_wrong_state_and_replies_come_last() {
        let classes = ["wrong state", "half done", "repeat", "retry", "reply"];
        let ranks =
            classes.map(|class| Rank::of_signature(&format!("serial / {class} / a / race")));

        assert!(ranks.is_sorted_by(|worse, milder| worse < milder));
        assert_eq!(Rank::of_signature("assertion / reply"), ranks[0]);
    }
}
