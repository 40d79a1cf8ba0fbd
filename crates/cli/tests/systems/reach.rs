//! What the listed faults cannot reach.

use super::compose::{project, service};
use serde_json::json;

#[test]
fn each_gap_is_named_directly_under_the_verdict() {
    let volumes = json!({"volumes": [{"type": "volume", "source": "data", "target": "/data"}]});
    let (idle, job) = (service("exec sleep 1d", volumes), service("true", json!({})));
    let document = json!({"services": {"web": idle, "backup": idle, "admin": idle, "seed": job}});
    let keys = "faults = 'crash,power_loss'\n[machines]\nadmin.skip = true\nseed.job = true\n\
        backup.faults = 'crash'";
    let project = project(document, keys);
    let out = project.run("test").exits(0).out;
    let expected = [
        "HOLDS",
        "backup gets no power_loss, because it has its own list",
        "it is a job. If it should survive that, set `faults = \"early_crash\"`",
        "set `faults = \"crash,power_loss\"` in [machines.web]",
        "admin is skipped",
    ];
    assert!(out.lines().zip(expected).all(|(line, words)| line.contains(words)), "{out}");
    project.expect("test --faults power_loss", 2, &["no listed fault can reach any machine"]);
}

#[test]
fn a_job_that_lists_faults_is_killed_and_runs_again() {
    for (mkdir, code, words) in [("mkdir", 1, "job failed"), ("mkdir -p", 0, "early_crash")] {
        let job = service(&format!("{mkdir} /data/orders; sleep 1"), json!({}));
        let document = json!({"services": {"web": service("sleep 1d", json!({})), "migrate": job}});
        let keys = "faults = 'none'\nmachines.migrate = { job = true, faults = 'crash' }";
        project(document, keys).expect("test --seeds 4", code, &[words]);
    }
}
