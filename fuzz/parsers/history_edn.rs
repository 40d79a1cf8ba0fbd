//! Reads arbitrary bytes as a recorded history, in every format, through decoding and format
//! detection. No reader may panic or overflow the stack, and every entry or error must name a line
//! of the file. The lines of the input are also read as the times and cells of a table.
//!
//! ```console
//! $ cargo fuzz run -s none --no-default-features --features parsers history_edn
//! ```

#![no_main]

use history::recorded::{Format, Kind, read};
use history::{Answer, History};
use libfuzzer_sys::{Corpus, fuzz_target};

/// Longer inputs reach no more code.
const MAX_BYTES: usize = 16 << 10;

fn check_lines(format: Format, text: &str) {
    let last = text.bytes().filter(|byte| *byte == b'\n').count() + 1;
    let told = History::told(
        read(format, text),
        |recorded| Ok(recorded.value.canonical()),
        |_, recorded| {
            let value = recorded.value.to_string();
            Ok(if recorded.kind == Kind::Fail { Answer::Fail } else { Answer::Ok(value) })
        },
    );
    match told {
        Ok(told) => {
            assert_eq!(told.lines.len(), told.history.events.len());
            assert!(told.lines.iter().all(|line| (1..=last).contains(&(*line as usize))));
            assert!(told.history.operations().len() <= told.lines.len());
        }
        Err(misread) => assert!((1..=last + 1).contains(&misread.line), "{misread}"),
    }
}

/// Returns a table with one row per cell, which it has in `column`.
fn table(column: &str, separator: char, cells: &[&str]) -> String {
    let row =
        |cell: &&str| format!("ok{separator}read{separator}\"{}\"\n", cell.replace('"', "\"\""));
    format!("type{separator}f{separator}{column}\n{}", cells.iter().map(row).collect::<String>())
}

/// Checks that the converted times have the order of the numbers that were written.
fn check_times(cells: &[&str], separator: char) {
    let text = table("time", separator, cells);
    let times = read(Format::Csv, &text).map(|line| line.map(|line| line.time));
    let Ok(times) = times.collect::<Result<Vec<_>, _>>() else { return };
    assert_eq!(times.len(), cells.len());
    // With another cell or separator, a point may separate thousands.
    let numbers: Result<Vec<f64>, _> = cells.iter().map(|cell| cell.parse()).collect();
    let (Ok(numbers), ',') = (numbers, separator) else { return };
    let pairs = || numbers.iter().zip(&times).filter(|(_, time)| time.is_some());
    for ((a, time_a), (b, time_b)) in pairs().zip(pairs().skip(1)) {
        assert!(a >= b || time_a < time_b, "{text}");
        assert!(a <= b || time_a > time_b, "{text}");
    }
}

fuzz_target!(|bytes: &[u8]| -> Corpus {
    if bytes.len() > MAX_BYTES {
        return Corpus::Reject;
    }
    let Ok(text) = history::text::from_bytes(bytes.to_vec()) else { return Corpus::Keep };
    let text = history::terminal::plain(text);
    let _sniffed = Format::sniff(&text);
    for format in Format::ALL {
        check_lines(format, &text);
    }
    let cells: Vec<&str> = text.lines().take(8).collect();
    for separator in [',', ';'] {
        check_times(&cells, separator);
    }
    if let Some(cell) = cells.first() {
        check_lines(Format::Csv, &table("value", ';', &[cell]));
    }
    Corpus::Keep
});
