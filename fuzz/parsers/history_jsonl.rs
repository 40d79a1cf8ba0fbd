//! Reads arbitrary bytes as Tribunal's JSON lines. Neither the typed nor the untyped reader may
//! panic, both must find the same events, and a history must survive writing and reading again.
//!
//! ```console
//! $ cargo fuzz run -s none --no-default-features --features parsers history_jsonl
//! ```

#![no_main]

use history::recorded::{Format, read};
use history::{History, jsonl};
use libfuzzer_sys::fuzz_target;
use serde_json::Value;

fuzz_target!(|bytes: &[u8]| {
    let untyped = std::str::from_utf8(bytes).ok().and_then(|text| {
        let _sniffed = Format::sniff(text);
        read(Format::Jsonl, text).collect::<Result<Vec<_>, _>>().ok()
    });
    let Ok(history) = jsonl::read::<Value, Value>(bytes) else { return };
    if let Some(lines) = untyped {
        let times = lines.iter().filter(|line| line.process.is_client()).map(|line| line.time);
        assert!(times.eq(history.events.iter().map(|event| Some(event.at))));
    }
    let mut text = Vec::new();
    jsonl::write(&history, &mut text).expect("what was read has lines that can be written");
    let again: History<Value, Value> = jsonl::read(text.as_slice()).expect("what was written");
    assert_eq!(again, history);
});
