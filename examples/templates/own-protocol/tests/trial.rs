//! Tests of the bank.

use protocol::Transfers;
use tribunal::prelude::*;

/// To see this fail, set `careful: false` below, or remove `cx.set_timer` from `src/lib.rs`.
#[test]
fn no_money_is_made_or_lost() {
    explore(&Transfers { careful: true }, Budget::seeds(2_000)).assert_holds();
}

/// A bank that does not recognize duplicates fails, with just one transfer and one fault.
#[test]
fn a_careless_bank_makes_money() {
    let trial = explore(&Transfers { careful: false }, Budget::seeds(2_000));
    let found = trial.assert_violated();
    assert_eq!(found.anomaly.class, "money made");
    assert_eq!(found.after, (1, 1), "(transfers, faults) in the shrunk case");
    println!("{}", found.story.join("\n")); // cargo test careless -- --nocapture
}

/// Shows that the first test can fail: if its log writes are dropped, the careful bank fails too.
#[test]
fn a_forgotten_write_is_noticed() {
    let narrow =
        CaseOptions { mutant: Some(MutationKind::DropForce.into()), ..CaseOptions::default() };
    let budget = Budget { narrow, ..Budget::seeds(2_000) };
    explore(&Transfers { careful: true }, budget).assert_violated();
}
