//! Measurements: samples in virtual time, and a histogram per metric over a search.

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

/// The unit of a sample.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Unit {
    /// Nanoseconds of virtual time, or of real time on the `real` engine.
    Nanoseconds,
    /// A count per second of virtual time, or of real time on the `real` engine.
    PerSecond,
}

/// Returns the name of a unit in JSON.
pub fn unit_name(unit: Unit) -> &'static str {
    match unit {
        Unit::Nanoseconds => "ns",
        Unit::PerSecond => "per second",
    }
}

/// One measured value.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Sample {
    /// The metric's name, such as `lock_hold`.
    pub metric: Cow<'static, str>,
    /// The unit.
    pub unit: Unit,
    /// The value.
    pub value: u64,
}

impl Sample {
    /// Creates a sample of a duration.
    pub fn time(metric: &'static str, took: Duration) -> Self {
        let value = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        Self { metric: metric.into(), unit: Unit::Nanoseconds, value }
    }

    /// Creates a sample of a rate. Returns `None` if `within` is zero.
    pub fn per_second(metric: &'static str, count: u64, within: Duration) -> Option<Self> {
        let rate = (u128::from(count) * 1_000_000_000).checked_div(within.as_nanos())?;
        let value = u64::try_from(rate).unwrap_or(u64::MAX);
        Some(Self { metric: metric.into(), unit: Unit::PerSecond, value })
    }
}

/// A histogram of one metric, with two significant digits. The order of samples does not matter.
#[doc(alias = "histogram")]
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "Samples", into = "Samples")]
#[non_exhaustive]
pub struct Metric {
    /// The unit of the samples.
    pub unit: Unit,
    histogram: Histogram<u64>,
}

/// The serialized form of a metric: each value with its count.
#[derive(Serialize, Deserialize)]
struct Samples {
    unit: Unit,
    values: Vec<(u64, u64)>,
}

impl From<Metric> for Samples {
    fn from(Metric { unit, histogram }: Metric) -> Self {
        let values = histogram.iter_recorded();
        let values = values.map(|value| (value.value_iterated_to(), value.count_at_value()));
        Self { unit, values: values.collect() }
    }
}

impl From<Samples> for Metric {
    fn from(Samples { unit, values }: Samples) -> Self {
        let mut metric = Self::new(unit);
        for (value, count) in values {
            let value = value.min(MAX_VALUE);
            metric.histogram.record_n(value, count).expect("the histogram resizes automatically");
        }
        metric
    }
}

/// The largest recordable value. Larger samples are clamped to it.
const MAX_VALUE: u64 = u64::MAX / 2;

impl Metric {
    pub(crate) fn new(unit: Unit) -> Self {
        Self { unit, histogram: Histogram::new(2).expect("2 digits is a valid precision") }
    }

    pub(crate) fn record(&mut self, value: u64) {
        self.histogram.record(value.min(MAX_VALUE)).expect("the histogram resizes automatically");
    }

    pub(crate) fn append(&mut self, other: &Self) {
        self.histogram.add(&other.histogram).expect("the histogram resizes automatically");
    }

    /// Returns the number of samples.
    pub fn count(&self) -> u64 {
        self.histogram.len()
    }

    /// Returns a percentile of the samples.
    pub fn percentile(&self, percent: u8) -> u64 {
        self.histogram.value_at_percentile(percent.into())
    }

    /// Returns the buckets as upper bounds with their counts. Each bound is twice the previous one.
    pub fn buckets(&self) -> Vec<(u64, u64)> {
        let buckets = self.histogram.iter_log(1, 2.0);
        let buckets =
            buckets.map(|bucket| (bucket.value_iterated_to(), bucket.count_since_last_iteration()));
        buckets.skip_while(|(_, count)| *count == 0).collect()
    }

    /// Returns the largest sample.
    pub fn max(&self) -> u64 {
        self.histogram.max()
    }

    /// Formats a value with this metric's unit, rounded to two significant digits.
    pub fn show(&self, value: u64) -> String {
        let step = 10u64.pow(value.max(1).ilog10().saturating_sub(1));
        let rounded = value.saturating_add(step / 2) / step * step;
        match self.unit {
            Unit::Nanoseconds => format!("{:?}", Duration::from_nanos(rounded)),
            Unit::PerSecond => format!("{rounded}/s"),
        }
    }
}

impl fmt::Display for Metric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let samples = if self.count() == 1 { "sample" } else { "samples" };
        write!(f, "{} {samples}", self.count())?;
        for percent in [50, 90, 99] {
            write!(f, ", p{percent} {}", self.show(self.percentile(percent)))?;
        }
        write!(f, ", max {}", self.show(self.max()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(values: impl IntoIterator<Item = u64>) -> Metric {
        let mut metric = Metric::new(Unit::Nanoseconds);
        values.into_iter().for_each(|value| metric.record(value));
        metric
    }

    #[test]
    fn a_metric_is_the_same_in_whatever_order_its_parts_come() {
        let low = of(0..500);
        let high = of(500..1_000);
        let mut one = low.clone();
        let mut other = high.clone();
        one.append(&high);
        other.append(&low);
        let expected = "1000 samples, p50 500ns, p90 900ns, p99 990ns, max 1µs";
        assert_eq!(one.to_string(), expected);
        assert_eq!(other.to_string(), expected);
        assert_eq!(of(0..1_000).to_string(), expected);
    }

    #[test]
    fn a_metric_survives_its_file() {
        let metric = of((0..2_000).map(|n| n * n * n));
        let text = toml::to_string(&metric).expect("numbers");
        let again: Metric = toml::from_str(&text).expect("what was written");
        assert_eq!(again.to_string(), metric.to_string());
        assert_eq!(again.buckets(), metric.buckets());
    }

    #[test]
    fn no_sample_is_too_large_and_none_is_lost() {
        let metric = of([0, u64::MAX]);
        assert_eq!(metric.count(), 2);
        assert!(of([7]).to_string().starts_with("1 sample, "));
        assert!(metric.max() >= MAX_VALUE / 100 * 99);
        assert!(!metric.show(u64::MAX).is_empty());
        assert_eq!(Metric::new(Unit::PerSecond).max(), 0);
    }

    #[test]
    fn buckets_hold_every_sample() {
        let buckets = of([5, 6, 7, 9, 100]).buckets();
        assert_eq!(buckets.first(), Some(&(7, 3)));
        assert_eq!(buckets.iter().map(|(_, count)| count).sum::<u64>(), 5);
        assert_eq!(Metric::new(Unit::PerSecond).buckets(), []);
    }

    #[test]
    fn rates_are_counts_in_a_second() {
        let rate = |count, millis| {
            Sample::per_second("ops", count, Duration::from_millis(millis)).map(|s| s.value)
        };
        assert_eq!(rate(3, 500), Some(6));
        assert_eq!(rate(3, 0), None);
        assert_eq!(rate(u64::MAX, 1), Some(u64::MAX));
    }
}
