//! Stores each repeated event text once per page. Timers and retries repeat a lot.

use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The positions of an event's strings: its origin, its text and its source line.
const TEXTS: [usize; 3] = [6, 7, 8];

/// Moves each repeated string into a `texts` array, and replaces it by its index.
pub(crate) fn pack(data: &Value) -> Value {
    let mut packed = data.clone();
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    each(&mut packed, &mut |text| {
        if let Value::String(text) = text {
            *seen.entry(text.clone()).or_default() += 1;
        }
    });
    // An index saves nothing for a short string.
    seen.retain(|text, times| *times > 1 && text.len() > 4);
    if seen.is_empty() {
        return packed;
    }
    for (number, place) in seen.values_mut().enumerate() {
        *place = number;
    }
    each(&mut packed, &mut |text| {
        if let Some(number) = text.as_str().and_then(|text| seen.get(text)) {
            *text = json!(number);
        }
    });
    packed["texts"] = seen.into_keys().collect();
    packed
}

/// Visits every string in the events of the run, and of the nearest passing run.
fn each(data: &mut Value, what: &mut impl FnMut(&mut Value)) {
    for place in ["/events", "/why/nearest/events"] {
        let events = data.pointer_mut(place).and_then(Value::as_array_mut);
        for event in events.into_iter().flatten().filter_map(Value::as_array_mut) {
            for at in TEXTS {
                event.get_mut(at).into_iter().for_each(&mut *what);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_strings_are_stored_once() {
        let event = |text: &str| json!([1, 0, 1, "send", 1, 0, "call 1", text, ""]);
        let data = json!({
            "events": [event("Append"), event("Append"), event("once")],
            "why": { "nearest": { "events": [event("Append")] } },
        });
        let packed = pack(&data);
        assert_eq!(packed["texts"], json!(["Append", "call 1"]));
        assert_eq!(packed["events"][0], json!([1, 0, 1, "send", 1, 0, 1, 0, ""]));
        assert_eq!(packed["events"][2][7], "once");
        assert_eq!(packed["why"]["nearest"]["events"][0][7], 0);
    }
}
