//! Tests the formats of histories.

mod jsonl;
mod readers;
mod recorded;
mod sort;
mod spellings;
