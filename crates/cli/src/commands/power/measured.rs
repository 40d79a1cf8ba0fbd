//! Statistics of the searches against one planted bug.

use explorer::Expected;
use std::time::Duration;

/// The searches of one strategy against one bug.
pub(super) struct Measured {
    /// The number of cases that each successful search ran to find the bug, in ascending order.
    pub(super) found: Vec<u64>,
    pub(super) campaigns: u32,
    /// The CPU time of all searches together.
    pub(super) time: Duration,
    /// The verdict that each search should reach.
    pub(super) expected: Expected,
    /// Whether every search ran to its end without finding a violation.
    pub(super) holds: bool,
}

/// A strategy's speed-up over random search, in the CPU time needed to find the bug.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum SpeedUp {
    Times(f64),
    /// Only the strategy found the bug.
    Gained,
    /// Only random search found the bug.
    Lost,
}

impl SpeedUp {
    pub(super) fn text(self) -> String {
        match self {
            Self::Times(times) => format!("{times:.2}×"),
            Self::Gained => "gained".to_owned(),
            Self::Lost => "lost".to_owned(),
        }
    }
}

impl Measured {
    /// Returns the median number of cases needed to find the bug, or `None` if most searches
    /// missed it.
    pub(super) fn median(&self) -> Option<u64> {
        self.found.get((self.campaigns as usize - 1) / 2).copied()
    }

    /// Returns the CPU seconds of all searches, divided by the number that found the bug.
    fn cost(&self) -> Option<f64> {
        (!self.found.is_empty())
            .then(|| self.time.as_secs_f64().max(1e-6) / self.found.len() as f64)
    }

    /// Compares this result with random search. Returns `None` if there is no bug, or neither found
    /// it.
    pub(super) fn speed_up(&self, random: &Self) -> Option<SpeedUp> {
        match (self.cost(), random.cost()) {
            _ if self.expected == Expected::Holds => None,
            (Some(own), Some(random)) => Some(SpeedUp::Times(random / own)),
            (Some(_), None) => Some(SpeedUp::Gained),
            (None, Some(_)) => Some(SpeedUp::Lost),
            (None, None) => None,
        }
    }

    /// Returns the 95 % Wilson interval of the share of searches that find the bug, in percent.
    pub(super) fn interval(&self) -> (f64, f64) {
        const Z: f64 = 1.96;
        let total = f64::from(self.campaigns);
        let share = self.found.len() as f64 / total;
        let middle = share + Z * Z / (2.0 * total);
        let margin = Z * (share * (1.0 - share) / total + Z * Z / (4.0 * total * total)).sqrt();
        let scale = 100.0 / (1.0 + Z * Z / total);
        ((scale * (middle - margin)).max(0.0), (scale * (middle + margin)).min(100.0))
    }

    /// Returns the CPU seconds per failure found, or in total if there was none.
    pub(super) fn seconds(&self) -> f64 {
        self.cost().unwrap_or(self.time.as_secs_f64())
    }

    /// Describes the outcome of the searches.
    pub(super) fn result(&self) -> &'static str {
        match (self.expected, self.found.first(), self.median()) {
            (Expected::Holds, None, _) if self.holds => "holds, as expected",
            (Expected::Holds, None, _) => "nothing proved",
            (Expected::Holds, Some(_), _) => "FALSE ALARM",
            (Expected::Violated, None, _) => "not found",
            (Expected::Violated, Some(_), None) => "mostly not found",
            (Expected::Violated, Some(_), Some(_)) => "found",
        }
    }

    /// Formats the table cells: the searches that found the bug, the cases, and the CPU time.
    pub(super) fn cells(&self) -> [String; 3] {
        let what = match (self.expected, self.median()) {
            (Expected::Violated, Some(1)) => "after 1 case".to_owned(),
            (Expected::Violated, Some(cases)) => format!("after {cases} cases"),
            _ => self.result().to_owned(),
        };
        let (low, high) = self.interval();
        let share = format!("{} of {} ({low:.0}–{high:.0} %)", self.found.len(), self.campaigns);
        [share, what, format!("{:.3} s", self.seconds())]
    }
}

/// Counts the bugs that a strategy found. Returns `None` unless there are several.
pub(super) fn total<'a>(
    strategy: &str,
    results: impl Iterator<Item = &'a Measured>,
) -> Option<String> {
    let bugs: Vec<_> = results.filter(|result| result.expected == Expected::Violated).collect();
    let once = bugs.iter().filter(|bug| !bug.found.is_empty()).count();
    let always = bugs.iter().filter(|bug| bug.found.len() == bug.campaigns as usize).count();
    let count = bugs.len();
    (count > 1)
        .then(|| format!("{strategy} finds {once} of {count} bugs, {always} in every campaign"))
}

/// Compares a strategy with random search over all bugs, and names each bug on which the strategy
/// does worse. Returns `None` if no bug was found.
pub(super) fn summary(strategy: &str, bugs: &[(&str, SpeedUp)]) -> Option<String> {
    let logs = bugs.iter().filter_map(|(_, speed)| match speed {
        SpeedUp::Times(times) => Some(times.ln()),
        SpeedUp::Gained | SpeedUp::Lost => None,
    });
    let (both, sum) = (logs.clone().count(), logs.sum::<f64>());
    let mean = (sum / both as f64).exp();
    let mut parts = Vec::from_iter(
        (both > 0).then(|| format!("{mean:.2}× as fast (geometric mean of {both})")),
    );
    let mut list = |head: &str, wanted: fn(SpeedUp) -> bool| {
        let some: Vec<&str> = bugs.iter().filter(|bug| wanted(bug.1)).map(|bug| bug.0).collect();
        parts.extend((!some.is_empty()).then(|| format!("{head} {}", some.join(", "))));
    };
    list("random misses", |speed| speed == SpeedUp::Gained);
    list("only random finds", |speed| speed == SpeedUp::Lost);
    list("slower for", |speed| matches!(speed, SpeedUp::Times(times) if times < 1.0));
    (!parts.is_empty()).then(|| format!("{strategy} vs. random: {}", parts.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_three(found: &[u64], seconds: u64) -> Measured {
        let (found, time) = (found.to_vec(), Duration::from_secs(seconds));
        Measured { found, campaigns: 3, time, expected: Expected::Violated, holds: false }
    }

    #[test]
    fn few_campaigns_give_wide_intervals() {
        assert_eq!(of_three(&[], 1).cells()[0], "0 of 3 (0–56 %)");
        assert_eq!(of_three(&[1, 2, 3], 1).cells()[0], "3 of 3 (44–100 %)");
        let half = Measured { campaigns: 30, ..of_three(&[1; 15], 1) };
        assert_eq!(half.cells()[0], "15 of 30 (33–67 %)");
    }

    #[test]
    fn campaigns_without_a_find_count() {
        assert_eq!(of_three(&[5], 1).median(), None);
        assert_eq!(of_three(&[5, 9], 1).median(), Some(9));
        assert_eq!(of_three(&[1, 2, 3], 6).speed_up(&of_three(&[1], 6)), Some(SpeedUp::Times(3.0)));
        assert_eq!(of_three(&[], 6).speed_up(&of_three(&[1], 6)), Some(SpeedUp::Lost));
    }

    #[test]
    fn the_total_counts_only_bugs() {
        let correct = Measured { expected: Expected::Holds, ..of_three(&[], 1) };
        let results = [correct, of_three(&[1, 2, 3], 1), of_three(&[4], 1), of_three(&[], 1)];
        let text = "aimed finds 2 of 3 bugs, 1 in every campaign";
        assert_eq!(total("aimed", results.iter()).as_deref(), Some(text));
        assert_eq!(total("aimed", results[..2].iter()), None);
    }

    #[test]
    fn every_loss_is_named() {
        let bugs = [("a", SpeedUp::Times(8.0)), ("b", SpeedUp::Times(0.5)), ("c", SpeedUp::Lost)];
        let text = "aimed vs. random: 2.00× as fast (geometric mean of 2); only random finds c; \
             slower for b";
        assert_eq!(summary("aimed", &bugs).as_deref(), Some(text));
    }
}
