//! Checks that each scenario reports its expected metrics.

use crate::{campaign, scenario};
use explorer::CaseOptions;

/// Each scenario, with the metrics that it must report for pending work.
const WATCHED: [(&str, &[&str]); 16] = [
    ("two_phase_commit", &["in_doubt"]),
    ("presumed_commit", &["in_doubt"]),
    ("paxos_commit", &["in_doubt"]),
    ("bank", &["in_doubt"]),
    ("orders_2pc", &["in_doubt"]),
    ("percolator", &["orphan_lock"]),
    ("patients", &["orphan_lock"]),
    ("lease_lock", &["lease_loss", "orphan_lock"]),
    ("redlock", &["lease_loss", "orphan_lock"]),
    ("row_lock", &["orphan_lock"]),
    ("coordination", &["orphan_lock"]),
    ("queue", &["redelivery"]),
    ("pipeline", &["open_transaction"]),
    ("orders_saga", &["open_order"]),
    ("orders_tcc", &["open_order"]),
    ("orders_lock", &["open_order"]),
];

#[test]
#[ignore = "slow"]
fn what_should_end_soon_is_measured() {
    for (name, metrics) in WATCHED {
        let report = campaign(&*scenario(name), 400, CaseOptions::default());
        report.assert_holds();
        for metric in metrics {
            assert!(report.metrics.contains_key(*metric), "{name} measures no {metric}");
        }
    }
}
