//! Makes sure that each request's effect is *visible*: that a case which loses it would fail.
//!
//! The test for that is the comparison itself. If the state before a request passes for the state
//! after it, then the request is invisible. It may be a read, which is fine. But if it reorders
//! a list, as when a card moves to another column, that list's order must be compared.

use crate::Oracle;
use crate::comparison::Comparison;
use crate::learning::{Context, VARIANTS};
use crate::model::followed_by;
use checkers::Verdict;
use history::requests::Outcome;

impl Oracle<'_> {
    /// Finds an order in which a request succeeds and changes the state. Failing that, returns the
    /// first in which it is canceled, or in which it succeeds as a read does, or the request alone.
    pub(crate) fn find_context(&mut self, request: usize) -> Result<Context, Verdict> {
        // Try it alone, after all that the user has listed before it, and after each other request.
        let mut prefixes: Vec<Vec<usize>> = vec![Vec::new(), (0..request).collect()];
        for other in 0..self.requests.list.len() {
            if other != request {
                prefixes.push(vec![other]);
            }
        }
        self.find_context_after(prefixes, request)
    }

    /// Like [`Self::find_context`], but tries the request only after each of these orders.
    pub(crate) fn find_context_after(
        &mut self,
        prefixes: Vec<Vec<usize>>,
        request: usize,
    ) -> Result<Context, Verdict> {
        let mut first_canceled = None;
        let mut first_success = None;
        for prefix in prefixes {
            let order = followed_by(&prefix, request);
            let outcome = self.reply_at(&self.reply_after(&prefix, request))?.outcome;
            if outcome != Outcome::Unknown
                && self.canceled_rows(&order)? > self.canceled_rows(&prefix)?
            {
                first_canceled.get_or_insert(order);
                continue;
            }
            if outcome != Outcome::Acknowledged {
                continue;
            }

            self.keep_order_of_moved_lists(&order)?;
            let effect = self.effect_of(&order)?;
            if effect.differs() {
                self.note_replaced_names(&effect);
                return Ok(Context { order, changes_state: true, is_canceled: false });
            }
            first_success.get_or_insert(order);
        }

        let is_canceled = first_canceled.is_some();
        let order = first_canceled.or(first_success).unwrap_or_else(|| vec![request]);
        Ok(Context { order, changes_state: is_canceled, is_canceled })
    }

    fn canceled_rows(&self, order: &[usize]) -> Result<usize, Verdict> {
        Ok(self.reading_at(&self.state_after(order))?.output.canceled)
    }

    /// Fails if what has been learned since the survey hides all that a request changes.
    pub(crate) fn check_effects_stay_visible(&self) -> Result<(), Verdict> {
        for Context { order, changes_state, .. } in &self.learned.contexts {
            if *changes_state && !self.effect_of(order)?.differs() {
                let name = self.requests.describe(&order[order.len() - 1..]);
                return Err(Verdict::Unknown(format!(
                    "serial runs disagree about all that `{name}` changes, so its loss would go \
                     unnoticed. Make `state` also print an effect that does not depend on the seed"
                )));
            }
        }
        Ok(())
    }

    /// Compares the state after an order with a run that has lost its last request.
    pub(crate) fn effect_of(&self, order: &[usize]) -> Result<Comparison, Verdict> {
        self.compare_serial(&self.state_after(order), &self.state_after(&order[..order.len() - 1]))
    }

    /// Compares the order of each list that the last request reorders, if all variants agree.
    fn keep_order_of_moved_lists(&mut self, order: &[usize]) -> Result<(), Verdict> {
        let effect = self.effect_of(order)?;
        let moves = effect.alignment.moves.iter();
        let only_moved = moves.filter(|moved| moved.moves_unchanged_row || !effect.differs());
        let mut lists: Vec<u64> = only_moved.map(|moved| moved.list.slot).collect();

        let before = self.state_after(&order[..order.len() - 1]);
        for variant in VARIANTS {
            for state in [&effect.position, &before] {
                if !lists.is_empty() {
                    let other = self.compare_with_variant(state, variant)?.alignment;
                    lists.retain(|list| other.moves.iter().all(|moved| moved.list.slot != *list));
                }
            }
        }
        self.learned.slots.ordered.extend(lists);
        Ok(())
    }

    fn note_replaced_names(&mut self, effect: &Comparison) {
        let before = &effect.actual.output;
        let words = effect.wrong.iter().flat_map(|change| before.words_of(&change.actual));
        self.learned
            .replaced
            .extend(words.filter(|word| word.form.is_unique()).map(|word| word.hash));
    }
}
