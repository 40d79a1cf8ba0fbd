//! Tests that timestamps in every notation are either read in the correct order or rejected.

use super::{assert_noted, assert_refused, read};
use proptest::prelude::*;

fn json(times: &[impl std::fmt::Display]) -> String {
    let line = |time| format!("{{\"process\":0,\"type\":\"ok\",\"f\":\"read\",\"time\":{time}}}\n");
    times.iter().map(line).collect()
}

fn table(separator: char, times: &[&str]) -> String {
    let row = |cells: [&str; 4]| cells.join(&separator.to_string()) + "\n";
    let rows = times.iter().map(|time| row(["0", "ok", "read", &format!("\"{time}\"")]));
    row(["process", "type", "f", "time"]) + &rows.collect::<String>()
}

#[track_caller]
fn nanoseconds(text: &str) -> Vec<u64> {
    let (all, _) = read(text).unwrap_or_else(|error| panic!("{error}:\n{text}"));
    all.iter().map(|entry| entry.recorded.time.expect("a time")).collect()
}

#[test]
fn ascending_numbers_stay_ascending() {
    for times in [
        "0.0 0.1 0.6 1 1.5 10",
        "12 13.5 13.75 14",
        "1770000000000.25 1770000000000.5 1770000000005",
        "1770000000000000000.1 1770000000000000000.2 1770000000000000001",
        "1e-12 1.1e-12 1e-5 2.5E-1 1e0 1.2e3",
        "-10 -2.5 -2.25 -1 -1e-20 0 3",
        "-3 -2 -1 0",
        "0.1234567891 0.1234567892 0.12345678920000000000000000001",
        "1 18446744073709551615 18446744073709551616 99999999999999999999999999",
        "9 \"10\" 11",
    ] {
        let times: Vec<&str> = times.split(' ').collect();
        let bare: Vec<&str> = times.iter().map(|time| time.trim_matches('"')).collect();
        let edn = times.iter().map(|time| format!("{{:process 0 :type :ok :f :r :time {time}}}\n"));
        for text in [json(&times), edn.collect(), table(',', &bare)] {
            assert!(nanoseconds(&text).is_sorted_by(|a, b| a < b), "{text}");
        }
    }
    assert_eq!(nanoseconds(&json(&["1", "2.5", "1.0"])), [1e9, 2.5e9, 1e9].map(|t| t as u64));
    assert_eq!(nanoseconds(&json(&["7", "5"])), [7, 5]);
    assert_eq!(nanoseconds(&json(&["1770000000000.25"])), [1_770_000_000_000_250_000]);
    assert_eq!(nanoseconds("{:type :ok :f :r :time 1/4}"), [250_000_000]);
}

#[test]
fn one_instant_in_many_notations() {
    const INSTANT: u64 = 1_774_000_800_000_000_000;
    for time in [
        "2026-03-20T10:00:00Z",
        "2026-03-20t10:00:00.000z",
        "2026-03-20T12:00:00+02:00",
        "2026-03-20T11:00+01:00[Europe/Paris]",
        "2026-03-19 23:30:00,000-1030",
        "2026-03-20 12:00:00 +0200 EET m=+0.001",
        "2026-03-20 10:00:00,000{GMT}",
        "20260320T100000Z",
        "2026/03/20 10:00:00",
        "20.03.2026 10:00",
        "20/03/2026 10:00:00",
        "3/20/26 10:00 AM",
        "20-Mar-2026 10:00:00",
        "March 20, 2026, 10:00:00 am",
        "Fri, 20 Mar 2026 10:00:00 GMT",
        "Fri Mar 20 10:00:00 UTC 2026",
        "Fri Mar 20 2026 12:00:00 GMT+0200 (Eastern European Time)",
    ] {
        assert_eq!(nanoseconds(&json(&[format!("{time:?}")])), [INSTANT], "{time}");
        assert_eq!(nanoseconds(&table(',', &[time])), [INSTANT], "{time}");
    }
    let tagged = "{:type :ok, :f :r, :time #inst \"2026-03-20T10:00:00.000-00:00\"}";
    assert_eq!(nanoseconds(tagged), [INSTANT]);
}

#[test]
fn spreadsheets() {
    for times in [
        &["0,25", "0,5", "1", "10,125"][..],
        &["999,5", "1.000,25", "1.000.000"],
        &["999", "1 000", "1 200"],
        &["46085,4166782407", "46085,4166898148"],
        &["9:59:59.5", "10:00:00", "1:00:00 PM"],
        &["3/4/2026 11:59:59 AM", "3/4/2026 12:00:00 PM", "3/5/2026 12:00:00 AM"],
        &["12/03/2026 23:59", "13/03/2026 00:00", "01/04/2026 00:00"],
        &["1969-12-31 23:59:59.5", "1970-01-01"],
    ] {
        let text = table(';', times);
        assert!(nanoseconds(&text).is_sorted_by(|a, b| a < b), "{text}");
    }
    let two_columns = "date,time,process,type,f\n2026-03-04,23:59:59,0,ok,r\n\
                       2026-03-05,00:00:01,0,ok,r\n";
    let [before, after] = nanoseconds(two_columns)[..] else { panic!("two rows") };
    assert_eq!(after - before, 2_000_000_000);
    assert_noted(two_columns, "one time zone");
}

#[test]
fn ambiguous_times_are_refused() {
    for (times, reason) in [
        (["03/04/2026 10:00", "04/03/2026 10:00"], "the day or the month"),
        (["999", "1,200"], "thousands separators"),
        (["999", "1.200"], "thousands separators"),
        (["2026-03-04T10:00:00Z", "2026-03-04T10:00:01"], "with a zone offset"),
        (["2026-03-04 10:00 CET", "2026-03-04 10:00 EST"], "the same zone"),
        (["1200", "2026-03-04T10:00:01"], "a number"),
        (["23:59:59", "00:00:01"], "midnight"),
        (["1", "noon"], "expected a time"),
        (["2026-02-28", "2026-02-30"], "expected a time"),
        (["1", "1e99"], "expected a time"),
    ] {
        assert_refused(&table(';', &times), 3, reason);
    }
    assert_refused(&json(&["1", "[2]"]), 2, "expected a time");
    assert_refused(&(json(&["1"]) + &json(&["2"]).replace("time", "ts")), 2, "one field");
    assert_refused(&(json(&["1"]) + &json(&["2.5"]).replace("time", "Time")), 2, "a whole number");
}

#[test]
fn a_nemesis_may_have_any_time() {
    let nemesis = "{\"process\":\"nemesis\",\"type\":\"info\",\"time\":\"soon\"}\n";
    assert_eq!(nanoseconds(&format!("{nemesis}{}", json(&["1", "2"]))), [1, 2]);
    assert_eq!(nanoseconds(&format!("{nemesis}{}", json(&["0.5"]))), [500_000_000]);
}

#[test]
fn jepsens_placeholder_is_no_time() {
    let text = json(&["-1", "5", "-1"]);
    let (all, _) = read(&text).expect("a history");
    let times: Vec<_> = all.iter().map(|entry| entry.recorded.time).collect();
    assert_eq!(times, [None, Some(5), None]);
}

proptest! {
    #[test]
    fn any_two_numbers_compare_as_written(
        numbers in prop::collection::vec((-99_999_i128..99_999, 0..20_u32), 2..8),
        shift in -30..3_i64,
    ) {
        let written = |&(digits, zeros): &(i128, u32)| {
            format!("{digits}e{}", i64::from(zeros) + shift)
        };
        let times = nanoseconds(&json(&numbers.iter().map(written).collect::<Vec<_>>()));
        let exact: Vec<i128> = numbers.iter().map(|(n, zeros)| n * 10_i128.pow(*zeros)).collect();
        for (a, b) in (0..times.len()).flat_map(|a| (0..a).map(move |b| (a, b))) {
            prop_assert_eq!(times[a].cmp(&times[b]), exact[a].cmp(&exact[b]));
        }
    }
}
