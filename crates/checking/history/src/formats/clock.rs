//! Converts the timestamps of one file to nanoseconds, preserving their order exactly. A file is
//! rejected if its timestamps are ambiguous and the possible interpretations order them
//! differently.

use super::moment::{Convention, DateOrder, Moment, Notation, Zone, parse};
use super::operation::unexpected;
use crate::recorded::{Assumptions, Misread, start_of};
use crate::value::Value;

/// A time as it was written.
pub(crate) struct Stamp<'a> {
    pub(crate) line: usize,
    pub(crate) value: Value<'a>,
    /// Whether the line belongs to a client. The times of other lines are only displayed, so they
    /// never cause an error.
    pub(crate) of_client: bool,
}

impl Stamp<'_> {
    fn refuse(&self, expected: &'static str) -> Misread {
        Misread { line: self.line, problem: unexpected(&self.value, expected) }
    }
}

/// Returns `time` if it is a non-negative integer, which needs no conversion.
pub(crate) fn whole(time: &Value<'_>) -> Option<u64> {
    u64::try_from(time.int()?).ok()
}

/// The times of a file, parsed under one choice of decimal mark and date order.
struct Reading {
    convention: Convention,
    notation: Notation,
    /// The time of each stamp.
    moments: Vec<Option<Moment>>,
    /// The indices of the stamps that have a time, earliest first.
    order: Vec<usize>,
}

/// Converts all times of a file. If `points_may_group`, `1.000` may mean one thousand.
pub(crate) fn convert(
    stamps: &[Stamp<'_>],
    points_may_group: bool,
    assumptions: &Assumptions,
) -> Result<Vec<Option<u64>>, Misread> {
    let mut best: Option<Reading> = None;
    let mut furthest: Option<Misread> = None;
    for convention in conventions(stamps, points_may_group) {
        match (Reading::new(stamps, convention), &best) {
            (Ok(reading), None) => best = Some(reading),
            (Ok(reading), Some(best)) => best.check_same_order(&reading, stamps)?,
            (Err(error), _) => {
                furthest = furthest.filter(|other| other.line >= error.line).or(Some(error));
            }
        }
    }
    let Some(mut reading) = best else { return furthest.map_or(Ok(Vec::new()), Err) };
    reading.drop_placeholders(assumptions);
    reading.check_midnight(stamps)?;
    let has_points = |text: &str| text.find('.').is_some_and(|at| at <= 2);
    if matches!(reading.notation, Notation::Date(_))
        && stamps.iter().any(|stamp| stamp.value.word().is_some_and(has_points))
    {
        assumptions.note("in a date with points, the day comes first");
    }
    Ok(reading.nanoseconds(assumptions))
}

/// Returns the conventions under which the times may have been written.
fn conventions(stamps: &[Stamp<'_>], points_may_group: bool) -> Vec<Convention> {
    let texts = || stamps.iter().filter(|stamp| stamp.of_client).filter_map(|s| s.value.word());
    let plain = Convention { decimal_comma: false, dates: DateOrder::Dmy };
    let with_comma = Convention { decimal_comma: true, ..plain };
    let first = stamps.iter().find(|stamp| stamp.of_client);
    let mut readings = [plain, with_comma].into_iter().filter_map(|c| parse(&first?.value, c));
    if readings.any(|(notation, _)| notation == Notation::Number) {
        let comma = points_may_group
            || texts().any(|text| text.contains(',') || text.matches('.').count() > 1);
        return if comma { vec![plain, with_comma] } else { vec![plain] };
    }
    let starts_with_year = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count() >= 4;
    if texts().all(starts_with_year) {
        return vec![plain];
    }
    let orders = [DateOrder::Dmy, DateOrder::Mdy, DateOrder::Ymd];
    orders.map(|dates| Convention { dates, ..plain }).into()
}

impl Reading {
    fn new(stamps: &[Stamp<'_>], convention: Convention) -> Result<Self, Misread> {
        let first = stamps.iter().find(|stamp| stamp.of_client);
        let first = first.and_then(|stamp| parse(&stamp.value, convention));
        let notation = first.map_or(Notation::Number, |(notation, _)| notation);
        let mut moments = Vec::with_capacity(stamps.len());
        for stamp in stamps {
            moments.push(match parse(&stamp.value, convention) {
                Some((own, moment)) if own == notation => Some(moment),
                _ if !stamp.of_client => None,
                Some(_) => return Err(stamp.refuse(notation.like_the_first())),
                None => {
                    return Err(stamp.refuse(
                        "a time, such as 1200, 1.25 or 2026-03-04T10:00:00.250Z, written like \
                         the others",
                    ));
                }
            });
        }
        let mut order: Vec<usize> = (0..stamps.len()).filter(|&i| moments[i].is_some()).collect();
        order.sort_by_key(|&index| &moments[index]);
        Ok(Self { convention, notation, moments, order })
    }

    /// Refuses the file if `other` puts any two client lines in a different order.
    fn check_same_order(&self, other: &Self, stamps: &[Stamp<'_>]) -> Result<(), Misread> {
        let clients = || self.order.iter().copied().filter(|&index| stamps[index].of_client);
        for (a, b) in clients().zip(clients().skip(1)) {
            if self.moments[a].cmp(&self.moments[b]) != other.moments[a].cmp(&other.moments[b]) {
                return Err(stamps[a.max(b)].refuse(match self.notation {
                    Notation::Number => {
                        "times without thousands separators, because their order depends on \
                         which mark is the decimal one"
                    }
                    _ => {
                        "dates such as 2026-03-04, because their order depends on whether the \
                         day or the month comes first"
                    }
                }));
            }
        }
        Ok(())
    }

    /// Treats the time -1 as missing, if it occurs more than once and no time is lower. Jepsen
    /// writes -1 as a placeholder.
    fn drop_placeholders(&mut self, assumptions: &Assumptions) {
        let placeholder = Some(Moment { whole: -1, fraction: String::new() });
        let count = self.order.iter().take_while(|&&i| self.moments[i] == placeholder).count();
        let mut moments = self.moments.iter().flatten();
        if count > 1 && moments.all(|moment| moment.fraction.is_empty()) {
            assumptions.note("a time of -1 means that the line has no time");
            self.order.drain(..count);
        }
    }

    /// Refuses times of day that span more than 12 hours, because they may cross midnight.
    fn check_midnight(&self, stamps: &[Stamp<'_>]) -> Result<(), Misread> {
        const HALF_A_DAY: i128 = 12 * 60 * 60;
        let mut clients = self.order.iter().copied().filter(|&index| stamps[index].of_client);
        let seconds = |index: usize| self.moments[index].as_ref().map_or(0, |time| time.whole);
        match (&self.notation, clients.next(), clients.next_back()) {
            (Notation::TimeOfDay(_), Some(first), Some(last))
                if seconds(last) - seconds(first) > HALF_A_DAY =>
            {
                let expected = "times with dates, because these may cross midnight";
                Err(stamps[first.max(last)].refuse(expected))
            }
            _ => Ok(()),
        }
    }

    /// Returns the power of ten that converts the file's unit to nanoseconds, such as 9 for
    /// seconds.
    fn places(&self, assumptions: &Assumptions) -> u32 {
        let mut moments = self.moments.iter().flatten();
        match &self.notation {
            Notation::Number if moments.clone().all(|moment| moment.fraction.is_empty()) => 0,
            Notation::Number => {
                // Infer the unit of a Unix timestamp from its magnitude.
                let (places, unit) = match moments.next().map_or(0, |moment| moment.whole) {
                    100_000_000_000_000_000.. => (0, "nanoseconds"),
                    100_000_000_000_000.. => (3, "microseconds"),
                    100_000_000_000.. => (6, "milliseconds"),
                    _ => (9, "seconds"),
                };
                assumptions.note(format!("all times have one unit, shown as {unit}"));
                places
            }
            Notation::Date(zone) | Notation::TimeOfDay(zone) => {
                if let Notation::TimeOfDay(_) = self.notation {
                    assumptions.note("all times are on one day");
                }
                match zone {
                    Zone::Offset => {}
                    Zone::Missing => assumptions.note("all times are in one time zone"),
                    Zone::Named(name) => {
                        assumptions.note(format!("`{}` is one time zone", start_of(name)));
                    }
                }
                9
            }
        }
    }

    /// Returns the time of each stamp in nanoseconds. Distinct times less than 1 ns apart are moved
    /// apart, and times that do not fit in a `u64` are shifted or scaled.
    fn nanoseconds(&self, assumptions: &Assumptions) -> Vec<Option<u64>> {
        /// The largest scaled time. It is below `u64::MAX`, to leave room for moving times apart.
        const LIMIT: i128 = (u64::MAX - u32::MAX as u64) as i128;
        let mut times = vec![None; self.moments.len()];
        let sorted = || self.order.iter().filter_map(|&i| Some((i, self.moments[i].as_ref()?)));
        let (Some((_, first)), Some((_, last))) = (sorted().next(), sorted().next_back()) else {
            return times;
        };
        if self.convention.decimal_comma {
            assumptions.note("times have a decimal comma");
        }
        let places = self.places(assumptions);
        let (low, high) = (first.scaled(places), last.scaled(places));
        let origin = if low < 0 || high > LIMIT { low } else { 0 };
        let divisor = (high - origin) / LIMIT + 1;
        let mut previous: Option<(&Moment, u64)> = None;
        for (index, moment) in sorted() {
            let scaled = ((moment.scaled(places) - origin) / divisor) as u64;
            let time = match previous {
                Some((same, time)) if same == moment => time,
                Some((_, time)) => scaled.max(time + 1),
                None => scaled,
            };
            previous = Some((moment, time));
            times[index] = Some(time);
        }
        times
    }
}
