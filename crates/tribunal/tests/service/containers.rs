//! Machines that are container images.

#[path = "../../../linux/image/tests/common/mod.rs"]
mod builder;

use crate::{forget, named};
use builder::{Builder, Layer};
use std::process::Command;
use tribunal::__private::Attribute;
use tribunal::prelude::Verdict;
use tribunal::service::{Container, Mount};
use tribunal::{Failure, Trial};

const ARCHIVE: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/container.tar");

#[test]
fn a_container_is_prepared_once_and_runs_commands() {
    let name = "service::containers::a_container_is_prepared_once_and_runs_commands";
    if std::env::var_os("TRIBUNAL_ROLE").is_none() {
        let layer =
            Layer::new().program("bin/sh", "/bin/sh").program("bin/sleep", "/usr/bin/sleep");
        let script = "trap exit TERM; echo $$ $0 $WORD >>/data/starts; : >/run/up; \
                      while :; do sleep 1; done";
        let settings = serde_json::json!({"Entrypoint": ["sh", "-c", script], "Cmd": ["image"]});
        Builder::new(settings).layer(layer).write_archive(ARCHIVE);
    }
    let test = Attribute { seeds: 3, faults: "none", ..named(name) };
    forget(&test);
    let body = async |trial: Trial| {
        let container = Container::new(format!("docker-archive:{ARCHIVE}"))
            .command(["own"])
            .env("WORD", "set")
            .mount(Mount::volume("/data"))
            .mount(Mount::tmpfs("/run"))
            .health_check(["sh", "-c", "[ -e /run/up ]"]);
        let app = trial.node("app");
        app.use_container(&container);
        app.prepare().await;
        app.run_entrypoint();
        app.wait_until_healthy().await;
        trial
            .clients(1, || proptest::strategy::Just(0), async |_, _: u8| Ok::<_, Failure>(()))
            .await;
        let starts = std::fs::read_to_string(app.folder().join("data/starts")).expect("a file");
        assert_eq!(starts, "1 own set\n".repeat(2));
        let inside =
            app.exec(Command::new("sh").args(["-c", "[ $$ != 1 ] && [ ! -e /usr/bin ]"])).await;
        assert!(inside.expect("it is up").status.success());
        Verdict::Holds
    };
    tribunal::__private::run_trial(&test, body).unwrap_or_else(|report| panic!("{report}"));
}
