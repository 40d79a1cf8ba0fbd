//! Tests the `check` command and its library.

#[path = "../../benches/scaling/anomalies.rs"]
mod anomalies;
#[path = "../common/mod.rs"]
mod common;
#[path = "../../benches/scaling/formats.rs"]
#[expect(dead_code, reason = "only EDN is written here")]
mod formats;
#[path = "../../../checkers/tests/common/numbers.rs"]
mod numbers;
#[path = "../../benches/scaling/objects.rs"]
mod objects;
#[path = "../../benches/scaling/run.rs"]
mod run;
#[path = "../../benches/scaling/workloads.rs"]
mod workloads;

mod assumptions;
mod command;
mod embedded;
mod evidence;
mod kafka;
mod labels;
mod recorded;
mod settled;
mod spellings;
mod unnamed;
