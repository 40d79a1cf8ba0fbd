//! Migrates saved cases after a configuration or operation type has gained a field. The field gets
//! the smallest value that the scenario generates for it.

use super::erased::test_runner;
use super::space::CaseSpace;
use toml::{Table, Value};

/// How many clusters and operations to sample for the field's values.
const SAMPLES: usize = 256;

/// Adds `field` to a saved case's node configurations and operations, wherever freshly generated
/// ones have that field. Returns the value added, or `None` if nothing lacked the field.
pub(super) fn fill(scenario: &dyn CaseSpace, case: &mut Value, field: &str) -> Option<Value> {
    let (mut runner, shape, draw) = (test_runner(0), scenario.shape(), scenario.op());
    let clusters = (0..SAMPLES).flat_map(|_| scenario.cluster(&shape, &mut runner));
    let nodes: Vec<Value> = clusters.flatten().flat_map(|node| node.to_value()).collect();
    let ops: Vec<Value> = (0..SAMPLES)
        .flat_map(|_| draw(&mut runner))
        .flat_map(|op| op.current().to_value())
        .collect();
    let calls = ops.into_iter().map(|op| Value::Table(Table::from_iter([("op".into(), op)])));
    let parts = [("nodes", nodes), ("calls", calls.collect())];
    let drawn = Table::from_iter(parts.map(|(name, all)| (name.into(), Value::Array(all))));
    let mut filled = None;
    // A case without these keys is damaged, not outdated.
    if !["nodes", "calls"].iter().all(|part| case.get(part).is_some())
        || case["calls"].as_array()?.iter().any(|call| call.get("op").is_none())
    {
        return None;
    }
    fill_in(case, &[&Value::Table(drawn)], field, &mut filled);
    filled
}

/// Adds `field` to the tables nested in `value` that should have it. `drawn` holds the values found
/// at the same path in the generated samples.
fn fill_in(value: &mut Value, drawn: &[&Value], field: &str, filled: &mut Option<Value>) {
    let at = |key: &str| drawn.iter().filter_map(|one| one.get(key)).collect::<Vec<_>>();
    match value {
        Value::Table(table) => {
            for (key, inner) in table.iter_mut() {
                fill_in(inner, &at(key), field, filled);
            }
            // A key that only some samples have is optional, or is the name of a variant.
            let values = at(field);
            if !table.contains_key(field)
                && values.len() == drawn.len()
                && let Some(smallest) = values.into_iter().min_by_key(|value| size(value))
            {
                table.insert(field.into(), filled.insert(smallest.clone()).clone());
            }
        }
        Value::Array(items) => {
            let drawn: Vec<_> = drawn.iter().filter_map(|one| one.as_array()).flatten().collect();
            items.iter_mut().for_each(|item| fill_in(item, &drawn, field, filled));
        }
        _ => {}
    }
}

fn size(value: &Value) -> u64 {
    match value {
        Value::Integer(number) => number.unsigned_abs(),
        Value::Boolean(is) => u64::from(*is),
        other => other.to_string().len() as u64,
    }
}
