//! Tests recipes and the corpus. `ci/check search` measures how well they find bugs.

use super::*;
use crate::generate::CaseOptions;
use crate::run::shape::Shape;
use crate::search::scheduler::Remaining;
use crate::search::scheduler::tests::Agreement;
use features::Class;

#[test]
fn a_branch_repeats_its_run_up_to_its_step_and_is_an_ordinary_case() {
    let (scenario, narrow) = (Agreement { shape: Shape::default() }, CaseOptions::default());
    let Search { runner, space, mut pool, .. } = Search::new(&scenario, &narrow);
    let pool = pool.get(&space, 0);
    for seed in 0..8 {
        let mut recipe = Recipe { seed: Seed(seed), branches: Vec::new() };
        let (parent, first, reached) = recipe.run(&runner, &space, pool).expect("valid");
        let Reached { step, remaining, .. } = reached[reached.len() / 2];
        let restyles = seed % 2 == 0;
        recipe.branches.push(Branch { step, key: 1, restyles, shuffled: remaining.calls });
        let (child, second, later) = recipe.run(&runner, &space, pool).expect("valid");

        let prefix = |case| runner.with_step_limit(step.into()).judge(case).digest;
        assert_eq!(prefix(&parent), prefix(&child));
        assert_ne!(first.digest, second.digest);
        assert_eq!((child.check(), runner.judge(&child).digest), (Ok(()), second.digest));
        assert!(later.iter().all(|feature| feature.step > step));
    }
}

/// Adds a run that has reached these features, with `score` left.
fn add_run(corpus: &mut Corpus, seed: u64, features: std::ops::Range<u64>, score: u64) {
    let remaining = Remaining { calls: 0, score };
    let reached = |feature| Reached { class: Class::Pair, feature, step: 1, remaining };
    let recipe = Arc::new(Recipe { seed: Seed(seed), branches: Vec::new() });
    corpus.runs += 1;
    corpus.learn(&recipe, features.map(reached).collect());
}

#[test]
fn the_rarest_feature_is_continued_in_the_run_that_has_the_most_left() {
    let (mut corpus, mut rng) = (Corpus::default(), Rng::new(0));
    for _ in 0..FIRST_RUNS {
        add_run(&mut corpus, 0, 0..1, 9);
    }
    for (seed, score) in [(1, 2), (2, 5), (3, 1)] {
        add_run(&mut corpus, seed, 0..2, score);
    }
    let mut seeds: Vec<_> = (0..200).filter_map(|_| Some(corpus.branch(&mut rng)?.seed)).collect();
    seeds.dedup();
    assert_eq!(seeds, [Seed(2)]);
}

#[test]
fn a_corpus_is_bounded_and_starts_again() {
    let size = |corpus: &Corpus| corpus.classes[Class::Pair as usize].by_feature.len();
    let mut corpus = Corpus { runs: MAX_RUNS - 1, ..Corpus::default() };
    add_run(&mut corpus, 0, 0..MAX_FEATURES as u64 + 9, 0);
    assert_eq!(size(&corpus), MAX_FEATURES);

    let (scenario, narrow) = (Agreement { shape: Shape::default() }, CaseOptions::default());
    corpus.run(&mut Search::new(&scenario, &narrow), &mut Rng::new(0));
    assert!((1..1000).contains(&size(&corpus)));
}
