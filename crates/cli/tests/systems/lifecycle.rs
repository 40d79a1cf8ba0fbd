//! The verdicts on a Compose service's life. `tests/conformance/like-docker` checks what the
//! service observes.

use super::Project;
use super::compose::{project, service};
use super::images::saved_case;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;

const RESTART: &str = "faults = 'none'\nworkload.script = 'fault restart app; sleep 1'";

fn beside_db(app: Value, keys: &str) -> Project {
    project(json!({"services": {"app": app, "db": service("exec sleep 1d", json!({}))}}), keys)
}

#[test]
#[ignore = "slow"]
fn a_grace_period_leaves_some_kills() {
    let script = "mkdir /data/dirty; trap 'rm -r /data/dirty; exit' TERM; sleep 1d & wait";
    let app = service(script, json!({"stop_grace_period": "5s"}));
    beside_db(app.clone(), RESTART).expect("test --seeds 6", 1, &["app exited unexpectedly"]);
    beside_db(app, &format!("{RESTART}\nmachines.app.stop_grace = '5s'")).expect(
        "test --seeds 6",
        0,
        &[],
    );
}

#[test]
fn a_service_may_end_only_if_it_does_without_faults() {
    beside_db(service("sleep 5", json!({})), RESTART).expect("test", 0, &["as a one-off task"]);
    let worker = service("mkdir /data/lock || exit 0; exec sleep 1d", json!({}));
    beside_db(worker, RESTART).expect("test", 1, &["app exited unexpectedly: with status 0"]);
}

#[test]
fn a_service_that_reaches_its_limit_stays_down() {
    let worker = service("mkdir /data/lock; exec sleep 1d", json!({"restart": "on-failure:3"}));
    beside_db(worker, RESTART).expect("test", 1, &["stays down after its 3 restarts"]);
}

#[test]
fn some_cases_do_not_wait_for_a_plain_dependency() {
    let (flag, volumes) =
        ("/shared/up", json!([{"type": "volume", "source": "v", "target": "/shared"}]));
    let document = json!({"services": {
        "db": service(&format!("sleep 0.5; : >{flag}; sleep 1d"), json!({"volumes": volumes})),
        "app": service(&format!("cat {flag}; sleep 1d"), json!({"volumes": volumes, "depends_on": {"db": {}}})),
    }});
    project(document.clone(), "faults = 'none'").expect(
        "test --seeds 10",
        1,
        &["set `after = [\"db\"]`"],
    );
    project(document, "faults = 'none'\nmachines.app.after = ['db']").expect(
        "test --seeds 10",
        0,
        &[],
    );
}

#[test]
fn a_port_must_open_and_a_failed_start_leaves_whole_logs() {
    let script = "echo the cause; for n in $(ls /bin /etc /dev); do echo $n; done; exec sleep 1d";
    let project = beside_db(service(script, json!({"expose": ["8000"], "shm_size": "1g"})), "");
    project.expect("test", 2, &["does not listen on port 8000", "no effect: shm_size", "  logs  "]);
    let log = fs::read_to_string(project.path("target/tribunal/start/tribunal.toml/app.log"));
    assert!(log.expect("a log").starts_with("the cause\n"));
}

#[test]
#[ignore = "slow"]
fn a_health_check_has_its_times_after_a_restart() {
    let script = "mkdir /data/used || { : >/data/slow; sleep 700; rm /data/slow; }; exec sleep 1d";
    for (start_period, code) in [("0s", 1), ("12m", 0)] {
        let test = ["CMD-SHELL", "[ ! -e /data/slow ] || exec sleep 9"];
        let check = json!({"test": test, "timeout": "8s", "start_period": start_period});
        beside_db(service(script, json!({"healthcheck": check})), RESTART).expect(
            "test --seeds 1",
            code,
            &[],
        );
    }
}

#[test]
fn a_job_fills_a_wiped_volume_again() {
    let volumes = json!([{"type": "volume", "source": "v", "target": "/shared"}]);
    let after = json!({"seed": {"condition": "service_completed_successfully"}});
    let document = json!({"services": {
        "seed": service("mkdir /shared/schema", json!({"volumes": volumes})),
        "app": service("ls /shared/schema; sleep 1d", json!({"volumes": volumes, "depends_on": after})),
    }});
    project(document, &RESTART.replace("restart", "early-crash")).expect("test", 0, &[]);
}

#[test]
fn an_unread_override_and_a_fixed_address_are_reported() {
    let app = service("sleep 1d", json!({"networks": {"default": {"ipv4_address": "172.28.0.5"}}}));
    let project = beside_db(app, "faults = 'new_address'").with("compose.override.yaml", "");
    project.expect("test", 0, &["app gets no new_address", "compose.override.yaml is not read"]);
}

#[test]
fn a_client_on_the_host_reaches_each_running_replica() {
    let script =
        "set -e; [ $(for n in 1 2; do getent hosts app | head -n 1; done | sort -u | wc -l) = 2 ]
        fault dns app-1 vanish; fault crash app-1; getent hosts app";
    let keys = format!("faults = 'none'\nworkload.script = {script:?}");
    beside_db(service("exec sleep 1d", json!({"scale": 2})), &keys).expect(
        "test --seeds 1",
        0,
        &[],
    );
}

#[test]
#[ignore = "slow"]
fn a_template_runs_each_first_command_and_can_ask_for_quiet() {
    let ready = r#"echo '{"antithesis_setup":{"status":"complete"}}' >$ANTITHESIS_SDK_LOCAL_OUTPUT; sleep 1d"#;
    let volumes =
        json!([{"type": "bind", "source": "main", "target": "/opt/antithesis/test/v1/main"}]);
    let keys = "faults = 'crash'\nworkload = { template = 'main', clients = 1 }";
    let mut project = beside_db(service(ready, json!({"volumes": volumes})), keys);
    let driver = ". $TRIBUNAL_PROJECT/functions.sh; $ANTITHESIS_STOP_FAULTS 9; sleep 0.1; getent hosts db; checked";
    for (name, script) in [("first_a", ""), ("first_b", ""), ("serial_driver_c", driver)] {
        let path = format!("main/{name}");
        project = project.with(&path, format!("#!/bin/sh\nset -e\n{script}"));
        fs::set_permissions(project.path(&path), fs::Permissions::from_mode(0o755))
            .expect("a mode");
    }
    project.expect("test --seeds 8", 0, &["\"first_a runs\"", "\"first_b runs\""]);
}

#[test]
fn a_saved_case_keeps_its_date() {
    let project = Project::of_client("date +%F; exit 1", "");
    project.set("date = 2031-05-06");
    project.expect("test", 1, &["2031-05-06"]);
    project.edit("tribunal.toml", "2031-05-06", "'2032-01-01T10:00:00Z'");
    project.expect(&format!("replay {}", saved_case(&project)), 1, &["2031-05-06"]);
    project.edit("tribunal.toml", "2032", "1932");
    project.expect("test", 65, &["expected a date"]);
}

#[test]
fn a_seccomp_filter_is_accepted_and_reported() {
    let script = r#"python3 -S -c 'import ctypes, struct
allow = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0x7FFF0000))
prctl, program = ctypes.CDLL(None).prctl, struct.pack("HP", 1, ctypes.addressof(allow))
assert prctl(38, 1, None, None, None) == prctl(22, 2, program, None, None) == 0' && checked"#;
    Project::of_client(script, "").expect("test --seeds 1", 0, &["is not enforced"]);
}
