//! Chooses the strategy for each case. Random cases have a fixed share. The other strategies divide
//! the rest, in proportion to how many of their recent cases reached new coverage.

use super::Strategy;
use node::{Dice, mix};
use world::Seed;

/// One case in this many is random.
pub(super) const RANDOM: u64 = 4;

/// Each strategy's base weight. It doubles for the strategy with the most new coverage.
const WEIGHTS: [(Strategy, u64); 4] =
    [(Strategy::Guided, 3), (Strategy::Aimed, 3), (Strategy::Lanes, 1), (Strategy::Reacting, 3)];

#[derive(Default)]
pub(super) struct Portfolio {
    /// For each strategy, a bit set of which of its last 64 cases reached new coverage.
    lately: [u64; WEIGHTS.len()],
}

impl Portfolio {
    /// Returns the strategy for the case with this index.
    pub(super) fn choose(&self, index: u64, seed: Seed) -> Strategy {
        if index.is_multiple_of(RANDOM) {
            return Strategy::Random;
        }
        let found = self.lately.map(|cases| u64::from(cases.count_ones()));
        let most = found.into_iter().fold(1, u64::max);
        let mut sum = 0;
        let bounds: [u64; WEIGHTS.len()] = std::array::from_fn(|at| {
            sum += WEIGHTS[at].1 * (most + found[at]);
            sum
        });
        let drawn = Dice::new(mix(seed.0, 7)).below(sum);
        WEIGHTS[bounds.partition_point(|bound| *bound <= drawn)].0
    }

    /// Records whether a strategy's case reached new coverage.
    pub(super) fn learn(&mut self, strategy: Strategy, is_new: bool) {
        if let Some(at) = WEIGHTS.iter().position(|(one, _)| *one == strategy) {
            self.lately[at] = self.lately[at] << 1 | u64::from(is_new);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn share(portfolio: &Portfolio, of: Strategy) -> usize {
        (0..4000).filter(|index| portfolio.choose(*index, Seed(*index)) == of).count()
    }

    #[test]
    fn a_strategy_gets_more_while_it_finds_more_and_random_keeps_its_share() {
        let mut portfolio = Portfolio::default();
        let usual = share(&portfolio, Strategy::Lanes);
        (0..64).for_each(|_| portfolio.learn(Strategy::Lanes, true));
        assert!(share(&portfolio, Strategy::Lanes) > usual * 3 / 2);
        assert!(share(&portfolio, Strategy::Aimed) > 0);
        assert_eq!(share(&portfolio, Strategy::Random), 1000);
        (0..64).for_each(|_| portfolio.learn(Strategy::Lanes, false));
        assert_eq!(share(&portfolio, Strategy::Lanes), usual, "old finds are forgotten");
    }
}
