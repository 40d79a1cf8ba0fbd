//! Fuzzes the bank's scenario:
//! `cargo fuzz run -O --sanitizer none --no-trace-compares transfers -- -len_control=0 -entropic=0`.

#![no_main]

use protocol::Transfers;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tribunal::fuzz(&Transfers { careful: true }, bytes));
