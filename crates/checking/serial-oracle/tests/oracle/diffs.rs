//! A report's diff shows the difference that it is about.

use crate::common::{System, log, pick};
use node::Rng;
use serde_json::{Value, json};
use serial_oracle::Finding;

/// Returns a document of nested lists and objects. Its texts may be longer than a line of a diff.
fn document(rng: &mut Rng, depth: u32) -> Value {
    let len = 1 + rng.below(4);
    match if depth == 0 { 0 } else { rng.below(4) } {
        0 => json!("word ".repeat(pick(rng, &[0, 1, 90])) + pick(rng, &["red", "green", "blue"])),
        1 => (0..len).map(|key| (format!("key{key}"), document(rng, depth - 1))).collect(),
        _ => (0..len).map(|_| document(rng, depth - 1)).collect(),
    }
}

/// Changes, removes or moves one value.
fn damage(rng: &mut Rng, value: &mut Value) {
    let mut children = match value {
        Value::Array(items) if items.len() > 1 && rng.below(3) == 0 => {
            let moved = items.remove(0);
            return items[0].as_array_mut().into_iter().for_each(|list| list.push(moved.clone()));
        }
        Value::Array(items) => Vec::from_iter(items),
        Value::Object(fields) => Vec::from_iter(fields.values_mut()),
        _ => return *value = json!(format!("{} more", value.as_str().unwrap_or_default())),
    };
    let index = rng.below(children.len() as u64) as usize;
    damage(rng, children[index]);
}

#[test]
fn the_removed_and_the_added_lines_are_never_the_same() {
    let mut report_count = 0;
    for seed in 0..400 {
        let rng = &mut Rng::new(seed);
        let serial = json!({"rows": document(rng, 4)});
        let mut actual = serial.clone();
        damage(rng, &mut actual);

        let system = System::new(&["{}", &serial.to_string()]);
        let Finding::Differs { anomaly, .. } = system.judge(&log(&[""], &actual.to_string()))
        else {
            continue;
        };

        let [removed, added] = ["    - ", "    + "].map(|sign| {
            let lines = anomaly.message.lines().filter_map(|line| line.strip_prefix(sign));
            let mut lines = Vec::from_iter(lines);
            lines.sort_unstable();
            lines
        });
        assert_ne!(removed, added, "{serial}\n{actual}\n{}", anomaly.message);
        report_count += 1;
    }
    assert!(report_count > 350, "{report_count}");
}

#[test]
fn the_keys_for_ignore_tell_the_lines_of_a_page_apart() {
    let page = |comments, credits| {
        format!("<html>\n<p>{comments} comments</p>\n<div>{credits} credits left</div>\n</html>")
    };
    let system = System::new(&[&page(1, 90), &page(2, 80)]);
    let keys = |state: String| match system.judge(&log(&[""], &state)) {
        Finding::Differs { anomaly, .. } => {
            checkers::difference::all_keys(&anomaly).map(<[_]>::to_vec)
        }
        other => panic!("{other:?}"),
    };

    assert_eq!(keys(page(3, 80)).expect("keys"), ["<p comments p>"]);
    assert_eq!(keys(page(3, 70)).expect("keys"), ["<div credits left div>", "<p comments p>"]);
}
