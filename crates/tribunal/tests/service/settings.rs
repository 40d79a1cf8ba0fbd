//! Tests `Trial::vary`: it reaches the code that production settings keep from a short case.

use super::green::reports;
use super::{asks, count, counted};
use tribunal::Trial;
use tribunal::prelude::Verdict;

/// The compaction has a bug, but begins only after `compact_every` operations.
async fn compacts(trial: Trial, thresholds: &[usize]) -> Verdict {
    let compact_every = trial.vary("compact_every", thresholds.iter().copied());
    trial.vary("mode", ["fast", "safe", "slow"]);
    trial.node("server").serve(count);

    let history = trial.clients(1, asks, counted).await;
    assert!(history.operations().len() < compact_every, "compaction has lost an entry");
    Verdict::Holds
}

reports!(a_failure_keeps_only_the_value_that_it_needs, {faults: "none", shrink: true}, {},
    async |trial| compacts(trial, &[5000, 3]).await,
    ["compaction has lost an entry\n  settings compact_every = 3\n", "shrunk to 1 node, 3 ops",
     "             the setting compact_every = 3\n"]);

reports!(a_pass_counts_each_value, {faults: "none", seeds: 2}, {},
    async |trial| compacts(trial, &[5000]).await,
    ["HOLDS", "  varied   compact_every (cases): 5000 in 2\n", "  varied   mode (cases): \"fast\" in",
     "\": no case had it"]);

reports!(a_setting_that_comes_too_late_has_a_warning, {faults: "none", seeds: 2}, {},
    async |trial: Trial| {
        trial.node("server").serve(count);
        trial.clients(1, asks, counted).await;
        assert_eq!(trial.vary("late", [1, 2]), 1);
        Verdict::Holds
    },
    ["HOLDS", "  warning  \"late\" always had its first value"]);
