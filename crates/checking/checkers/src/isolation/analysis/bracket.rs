//! Decides a [`Bracketed`] model through the criteria above and below it.

use super::{Analysis, Judgement};
use crate::isolation::facts::Flaw;
use crate::isolation::table::{Fate, NONE};
use crate::isolation::txn::Access;
use crate::isolation::witness::{Witness, of_flaw};
use crate::isolation::{Bracketed, Criterion, Level, Phenomenon};
use crate::{Cite, Verdict, by_call};
use std::fmt::Debug;
use std::hash::Hash;

impl<K: Eq + Hash + Debug, V: Eq + Hash + Debug> Analysis<'_, K, V> {
    /// Checks the history against a level, a guarantee or any other of Elle's models.
    pub fn satisfies(&self, criterion: Criterion) -> Verdict {
        self.satisfies_citing(criterion, &by_call)
    }

    /// Like [`satisfies`](Self::satisfies), but names transactions with `cite`.
    pub fn satisfies_citing(&self, criterion: Criterion, cite: Cite<'_>) -> Verdict {
        match criterion {
            Criterion::Level(level) => self.check_citing(level, cite),
            Criterion::Guarantee(guarantee) => self.guarantees_citing(guarantee, cite),
            Criterion::Bracketed(model) => self.bracket(model, cite),
        }
    }

    fn bracket(&self, model: Bracketed, cite: Cite<'_>) -> Verdict {
        let single = self.table.txns.iter().all(|txn| txn.mops.len() <= 1);
        let weaker = model.0.on_single_operations.filter(|_| single).or(model.0.weaker);
        if let Some(Judgement::Violated(witnesses)) = weaker.map(|level| self.judge(level)) {
            return self.violation(model, &witnesses[0], cite);
        }
        if let Some(witness) = self.proscribed(model.0.proscribes) {
            return self.violation(model, &witness, cite);
        }
        let mut reasons = Vec::new();
        for &stronger in model.0.stronger {
            reasons.push(match self.satisfies(stronger) {
                Verdict::Holds => return Verdict::Holds,
                Verdict::Unknown(reason) => reason,
                Verdict::Violated(anomaly) => format!("{stronger} is violated ({})", anomaly.class),
            });
        }
        Verdict::Unknown(format!(
            "{model} is not decided exactly: no anomaly that it proscribes was found, but no \
             stronger level was shown to hold: {}",
            reasons.join("; ")
        ))
    }

    /// Finds one of `phenomena`, or a value that no model allows a read to return. Only certain
    /// dependencies count, because an inferred version order presumes a level.
    fn proscribed(&self, phenomena: &[Phenomenon]) -> Option<Witness> {
        let wanted = |phenomenon: Phenomenon| {
            matches!(phenomenon, Phenomenon::Phantom | Phenomenon::Duplicate)
                || phenomena.contains(&phenomenon)
        };
        if let Some(flaw) = self.facts.flaws.iter().find(|flaw| wanted(flaw.phenomenon)) {
            return Some(of_flaw(&self.table, flaw));
        }
        if wanted(Phenomenon::Internal)
            && let Some(flaw) = self.non_repeatable_read()
        {
            return Some(of_flaw(&self.table, &flaw));
        }
        if !phenomena.iter().any(|phenomenon| matches!(phenomenon, Phenomenon::GSingle(_))) {
            return None;
        }
        let cycles = self.cycles(Level::SNAPSHOT_ISOLATION, &[]);
        cycles.into_iter().find(|witness| wanted(witness.phenomenon))
    }

    /// Finds two reads of a key in one transaction that differ by more than its own writes. Elle
    /// calls this an internal anomaly. The isolation levels see it as a cycle.
    fn non_repeatable_read(&self) -> Option<Flaw> {
        // By key: the last transaction to read it, what it read, and its writes since then.
        let mut last = vec![(NONE, Access::ReadValue(None), 0); self.table.keys.len()];
        let committed = (0..).zip(&self.table.txns).filter(|(_, txn)| txn.fate == Fate::Committed);
        for (txn, _) in committed {
            for mop in self.table.mops_of(txn) {
                let (reader, read, writes) = &mut last[mop.key as usize];
                let repeats = match (*read, mop.access) {
                    (_, Access::Write(_)) => {
                        *writes += 1;
                        continue;
                    }
                    (Access::ReadList(old), Access::ReadList(new)) => {
                        new.len() == old.len() + *writes && new.starts_with(old)
                    }
                    (Access::ReadValue(old), Access::ReadValue(new)) => *writes > 0 || old == new,
                    _ => true,
                };
                if *reader == txn && !repeats {
                    let key = self.table.keys[mop.key as usize];
                    let message = format!("T1 read {key:?} twice, and it changed in between");
                    return Some(Flaw {
                        phenomenon: Phenomenon::Internal,
                        txns: vec![txn],
                        message,
                    });
                }
                (*reader, *read, *writes) = (txn, mop.access, 0);
            }
        }
        None
    }
}
