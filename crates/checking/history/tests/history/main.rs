//! Tests the formats of histories.

mod jsonl;
#[path = "../../src/formats/number.rs"]
#[expect(dead_code, reason = "only its unit tests run here")]
mod number;
mod readers;
mod recorded;
mod spellings;
mod text;

// For `number`.
use history::value;
