//! JSON that keeps every number exact.

use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use serde_json::Value;
use serial_oracle::json::{parse, show};

/// Generates JSON in the layout of [`show`].
fn json() -> impl Strategy<Value = String> {
    let string = "[ -~\n\0é]{0,8}".prop_map(|text| Value::from(text).to_string());
    let leaf = prop_oneof!["null|true|-?[1-9][0-9]{0,40}(\\.[0-9]{0,3}[1-9])?", string.clone()];
    leaf.prop_recursive(3, 20, 4, move |inner| {
        let list = prop::collection::vec(inner.clone(), 0..4);
        prop_oneof![
            list.prop_map(|items| format!("[{}]", items.join(", "))),
            (string.clone(), inner).prop_map(|(name, value)| format!("{{{name}: {value}}}")),
        ]
    })
}

#[test]
fn values_are_shown_as_they_were_recorded() {
    let runner = &mut TestRunner::deterministic();
    let strategy = json();
    for _ in 0..2000 {
        let recorded = strategy.new_tree(runner).expect("a value").current();
        assert_eq!(show(&parse(&recorded).expect("it is JSON")), recorded);
    }
}
