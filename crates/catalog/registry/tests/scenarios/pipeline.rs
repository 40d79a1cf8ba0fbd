//! Tests the pipeline: the cost of fault-free runs, a small search, and bugs that must be found.

use crate::{breaks, calm_case, costs, ms, paid, run_ok};
use node::NodeId;
use protocols::pipeline::{Config, Offsets, Op, Role};
use scenarios::pipeline::{offsets_apart, transactional, unfenced};
use world::Call;

/// The transaction writes an output to one partition and the consumer's offset to another, which
/// takes 12 messages and 6 forced writes. Starting the worker takes 4 messages and 1 forced write.
#[test]
fn cost_of_a_fault_free_transaction() {
    let nodes = [Role::Coordinator, Role::Broker, Role::Worker { partition: 0 }];
    let config = |role| Config {
        role,
        brokers: 1,
        batch: 1,
        trouble: 0,
        resend: ms(50),
        timeout: ms(1_000),
        patience: ms(500),
        fencing: true,
        offsets: Offsets::Inside,
    };
    let op = Op::Add { partition: 0, value: 7 };
    let call = Call { id: 0, at: ms(100), client: 0, to: NodeId(1), op };
    let case = calm_case("pipeline", nodes.map(config).to_vec(), vec![call]);
    let (outcome, record) = run_ok(&transactional(), &case);
    assert_eq!(outcome.operations, (1, 1));
    let mut all = paid(record.events.iter());
    // Ignore fetches, because the worker polls for input throughout the run.
    all.retain(|what, _| !what.starts_with("send Fetch") || what.ends_with("Offset"));
    let expected = [
        ("send InitProducerId", 1),
        ("send FetchOffset", 1),
        ("send Offset", 1),
        ("send AddPartitions", 1),
        ("send Added", 1),
        ("send Produce", 2),
        ("send Produced", 2),
        ("send EndTxn", 1),
        ("send WriteMarker", 2),
        ("send Marked", 2),
        ("send Ready", 2),
        ("force Transaction", 3),
        ("persist Transaction", 1),
        ("force Appended", 5),
    ];
    assert_eq!(all, costs(&expected));
}

small_campaigns!(transactional());

/// Two workers consume the same inputs, and both write outputs.
#[test]
#[ignore = "slow"]
fn a_zombie_that_nobody_fences_writes_again() {
    breaks(&unfenced(), 1_000, &["delivery / duplicate"], (2, 2));
}

/// The outputs are committed without their offset, so the next worker processes the inputs again.
#[test]
#[ignore = "slow"]
fn offsets_behind_the_transaction_double_outputs() {
    breaks(&offsets_apart(), 1_000, &["delivery / duplicate"], (2, 2));
}
