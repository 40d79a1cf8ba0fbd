//! Compares the isolation checker with brute force on small histories. One in a hundred is longer,
//! and is checked as lists, as registers and with a recorded order.

use crate::{compare, settings, txn};

#[test]
fn transactions() {
    let (histories, seed) = settings();
    let mut tally = compare::Tally::default();
    for number in 0..histories {
        let txns = txn::small(&mut txn::Dice(seed.wrapping_mul(1 << 40) + number));
        if let Err(disagreement) = tally.compare(&txns) {
            panic!("history {number}: {disagreement}\n{}", txn::show(&txns));
        }
        if number % 100 == 0 {
            let txns = txn::medium(&mut txn::Dice(!number ^ seed));
            if let Err(disagreement) = compare::registers_like_lists(&txns) {
                panic!("long history {number}: {disagreement}\n{}", txn::show(&txns));
            }
        }
    }
    println!("no disagreement: {tally:?}");
}
