//! Which strategy proposes the next case. Random cases have a fixed share. The other strategies
//! divide the rest: the more of a strategy's latest cases did something new, the more it gets.

use super::Strategy;
use node::{Dice, mix};
use world::Seed;

/// One case in so many is random, whatever the others find.
pub(super) const RANDOM: u64 = 4;

/// Each strategy's weight when it finds nothing new. The one that finds most has twice its own.
const WEIGHTS: [(Strategy, u64); 4] =
    [(Strategy::Guided, 3), (Strategy::Aimed, 3), (Strategy::Lanes, 1), (Strategy::Reacting, 3)];

#[derive(Default)]
pub(super) struct Portfolio {
    /// Which of each strategy's last 64 cases did something new, a bit for each.
    lately: [u64; WEIGHTS.len()],
}

impl Portfolio {
    /// Who proposes the case of this index.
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

    /// A strategy's case did something new, or did not.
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
