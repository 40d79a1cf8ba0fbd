//! Fuzzes the bank's scenario. The package's README has the command.

#![no_main]

use protocol::Transfers;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tribunal::fuzz(&Transfers { careful: true }, bytes));
