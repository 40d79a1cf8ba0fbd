//! Makes the assertions that its argument selects. `asserts.py` does the same.

use antithesis_sdk::prelude::*;
use serde_json::json;

fn main() {
    antithesis_init();
    let mode = std::env::args().nth(1).unwrap_or_default();
    if mode == "server" {
        lifecycle::setup_complete(&json!({}));
        std::thread::sleep(std::time::Duration::from_secs(86_400));
    }
    assert_always!(mode != "always", "always", &json!({}));
    assert_sometimes!(mode != "sometimes", "sometimes", &json!({}));
    if mode != "reachable" {
        assert_reachable!("reachable", &json!({}));
    }
    if mode == "unreachable" {
        assert_unreachable!("unreachable", &json!({}));
    }
}
