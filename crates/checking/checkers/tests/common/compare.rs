//! Compares the isolation checker's verdicts with brute force and with each other, and replays its
//! certificates.
#![allow(dead_code)]

use crate::replay::{brute_force, serial, snapshots};
use crate::txn::{Mop, Txn, lists, registers};
use checkers::isolation::{
    Analysis, Certificate, Isolation, Judgement, Level, list_append, rw_register,
};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;

/// The count of each verdict.
#[derive(Default, Debug)]
pub struct Tally {
    pub holds: u64,
    pub violated: u64,
    pub unknown: u64,
}

impl Tally {
    /// Checks the history at every level, as lists and as registers.
    pub fn compare(&mut self, txns: &[Txn]) -> Result<(), String> {
        self.compare_one(txns, &list_append(&lists(txns)), true)?;
        self.compare_one(txns, &rw_register(&registers(txns)), false)
    }

    fn compare_one<K: Eq + Hash + Debug, V: Eq + Hash + Debug>(
        &mut self,
        txns: &[Txn],
        analysis: &Analysis<'_, K, V>,
        of_lists: bool,
    ) -> Result<(), String> {
        let mut truths: Vec<(Level, bool)> = Vec::new();
        let mut levels: Vec<Level> = Level::all().collect();
        levels.sort_by_key(|level| (level.order, level.isolation));
        for level in levels.into_iter().rev() {
            let truth = truth(txns, level, of_lists, &mut truths);
            let judgement = analysis.judge(level);
            let fail = |what: &str| {
                Err(format!("lists {of_lists}, {level}: {what}: {judgement:?}, truth {truth:?}"))
            };
            match &judgement {
                Judgement::Holds(certificate) => {
                    self.holds += 1;
                    if !replays(txns, certificate, level, of_lists) {
                        return fail("the certificate does not replay");
                    }
                    if truth == Some(false) {
                        return fail("holds");
                    }
                }
                Judgement::Unknown(_) => {
                    self.unknown += 1;
                    // Unknown means that there was nothing to check, so there is no violation.
                    if truth == Some(false) {
                        return fail("unknown");
                    }
                }
                Judgement::Violated(_) => {
                    self.violated += 1;
                    if truth == Some(true) {
                        return fail("violated");
                    }
                }
            }
        }
        Ok(())
    }
}

/// Returns whether the level holds, by implication from a stronger level or else by brute force.
/// `None` if brute force cannot decide, as for read uncommitted.
fn truth(
    txns: &[Txn],
    level: Level,
    of_lists: bool,
    truths: &mut Vec<(Level, bool)>,
) -> Option<bool> {
    if truths.iter().any(|(other, holds)| *holds && other.implies(level)) {
        return Some(true);
    }
    let serial = Level { isolation: Isolation::Serializable, ..level };
    let known = truths.iter().find(|(other, _)| *other == serial);
    let truth = match (level.isolation, known) {
        // Without predicates these levels differ only in reads of own writes.
        (Isolation::RepeatableRead, Some((_, true))) => Some(true),
        _ => brute_force(txns, level, of_lists),
    };
    truths.extend(truth.map(|holds| (level, holds)));
    truth
}

/// Returns whether a certificate explains the history.
fn replays(txns: &[Txn], certificate: &Certificate, level: Level, of_lists: bool) -> bool {
    match certificate {
        Certificate::Serial(order) => serial(txns, order, level.order, of_lists),
        Certificate::Snapshots(moments) => snapshots(txns, moments, level.order, of_lists),
        Certificate::Absence => true,
    }
}

/// Checks that a level that holds for lists also holds for registers, which show only the last
/// element. A recorded order must not change a verdict, every certificate must replay, and no
/// search may reach its limit.
pub fn registers_like_lists(txns: &[Txn]) -> Result<(), String> {
    let (lists, registers) = (lists(txns), registers(txns));
    let (of_lists, of_registers) = (list_append(&lists), rw_register(&registers));
    let orders = orders(txns);
    let recorded = orders.iter().map(|(key, values)| (key, values.as_slice()));
    let with_orders = rw_register(&registers).with_recorded_orders(recorded);
    for level in Level::all() {
        let [list, register, hinted] =
            [of_lists.judge(level), of_registers.judge(level), with_orders.judge(level)];
        let violated = |judgement: &Judgement| matches!(judgement, Judgement::Violated(_));
        let fits = |judgement: &Judgement, of_lists: bool| match judgement {
            Judgement::Holds(certificate) => replays(txns, certificate, level, of_lists),
            Judgement::Unknown(reason) => !reason.contains("reached its"),
            Judgement::Violated(_) => true,
        };
        if matches!(list, Judgement::Holds(_)) && violated(&register)
            || violated(&register) != violated(&hinted)
            || !fits(&list, true)
            || !fits(&register, false)
            || !fits(&hinted, false)
        {
            return Err(format!(
                "{level}: lists {list:?}, registers {register:?}, with a recorded order {hinted:?}"
            ));
        }
    }
    Ok(())
}

/// Returns the longest read of each key, which is its version order in a valid history.
fn orders(txns: &[Txn]) -> BTreeMap<char, Vec<u32>> {
    let mut orders: BTreeMap<char, Vec<u32>> = BTreeMap::new();
    for mop in txns.iter().flat_map(|txn| &txn.mops) {
        if let Mop::Read(key, values) = mop {
            let order = orders.entry(*key).or_default();
            if values.len() > order.len() {
                order.clone_from(values);
            }
        }
    }
    orders
}
