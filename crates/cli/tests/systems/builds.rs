//! Building the images of a Compose file. A stub stands for the builder.

use super::Project;
use super::images::{image, saved_case};
use crate::common::{Ran, run};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;

/// Logs the arguments and the input of each build, whose result is always `app.tar`.
const BUILDER: &str = r#"#!/bin/sh
PATH=/usr/bin:/bin
cd "$(dirname "$0")/.." || exit
case "$*" in
*' config '*) cat compose.json ;;
*version) [ ! -e target/down ] ;;
*'build '*)
  echo "$* [$DOCKER_DEFAULT_PLATFORM $DOCKER_CONTEXT $TOKEN] $(cat)" >>target/builds
  cp app.tar target/built.tar ;;
'image inspect '*)
  id=$(md5sum <target/built.tar) || exit
  echo '[{"Id":"sha256:'"${id%% *}"'","Os":"linux","Architecture":"amd64"}]' ;;
'save '*) cat target/built.tar ;;
*) exit 1 ;;
esac
"#;

fn project(tool: &str, services: Value, keys: &str) -> Project {
    let secrets = json!({"key": {"file": "/key"}, "token": {"environment": "TOKEN"}});
    let document = json!({"name": "shop", "services": services, "secrets": secrets});
    let file = format!(
        "compose = 'compose.yaml'\nfaults = 'none'\nseeds = 1\nshrink = false\n\
        workload.script = 'sleep 3'\n{keys}"
    );
    let tool = format!("bin/{tool}");
    let project = Project::new(&file)
        .with("compose.json", document.to_string())
        .with("compose.yaml", "")
        .with(&tool, BUILDER)
        .with("target/builds", "");
    fs::set_permissions(project.path(&tool), fs::Permissions::from_mode(0o755)).expect("a mode");
    write_source(&project, true);
    project
}

fn write_source(project: &Project, holds: bool) {
    let script = format!("assert always true true {holds} correct; exec sleep 1d");
    image(json!({"Entrypoint": ["/start"]}), &script).write_archive(project.path("app.tar"));
}

fn tribunal(project: &Project, line: &str) -> Ran {
    let shell = [("DOCKER_CONTEXT", "mine"), ("TOKEN", "from-the-shell")];
    run(project.command(line).env("PATH", project.path("bin")).envs(shell))
}

/// Checks that there was one build for each list, and that it had those texts.
fn assert_builds(project: &Project, expected: &[&[&str]]) {
    let log = fs::read_to_string(project.path("target/builds")).expect("a file");
    assert_eq!(log.lines().count(), expected.len(), "{log}");
    for (line, texts) in log.lines().zip(expected) {
        assert!(texts.iter().all(|text| line.contains(text)), "{texts:?}\n{log}");
    }
}

#[test]
fn compose_builds_bases_first() {
    let started = json!({"condition": "service_started"});
    let services = json!({
        "app": {"image": "shared"},
        "base": {"build": {"context": ".", "ssh": ["default"], "args": {"A": "$$B"}}},
        "between": {"build": {"context": "unused"}, "depends_on": {"base": started}},
        "maker": {"image": "shared", "build": {"context": "."}, "depends_on": {"between": started}},
    });
    let keys = "machines = { base.skip = true, between.skip = true, maker.skip = true }";
    let project = project("docker", services, keys).with("Dockerfile", "FROM shop-base");
    tribunal(&project, "test --no-build").exits(65).mentions(&["it has not been built"]);
    tribunal(&project, "test").exits(0).mentions(&["shop-base with docker compose"]);
    assert_builds(&project, &[&["build -- base [linux/amd64 mine ]", "$$B", "ssh"], &["-- maker"]]);
}

#[test]
fn podman_builds_directly() {
    let secrets = json!([{"source": "key", "target": "npm"}, {"source": "token"}]);
    let build = json!({"dockerfile_inline": "FROM x", "args": {"A": "b c"}, "secrets": secrets});
    let services = json!({"web": {"build": build}, "worker": {"build": build}});
    let project = project("podman", services, "").with(".env", "TOKEN=made-up");
    tribunal(&project, "test").exits(0);
    let expected = [
        "build --platform linux/amd64 --tag shop-web --tag shop-worker",
        "--secret=id=npm,src=/key --secret=id=token,env=TOKEN",
        "--build-arg=A=b c",
        "--file=-",
        "made-up] FROM x",
    ];
    assert_builds(&project, &[&expected]);
    project.edit("compose.json", "args", "ssh");
    tribunal(&project, "test").exits(65).mentions(&["web: `build.ssh` needs Docker"]);
}

#[test]
#[ignore = "slow"]
fn saved_cases_run_the_current_code() {
    let project = project("docker", json!({"web": {"build": {"context": "."}}}), "");
    write_source(&project, false);
    tribunal(&project, "test").exits(1);
    let case = saved_case(&project);
    let on_case = |command| tribunal(&project, &format!("{command} {case}"));
    write_source(&project, true);
    for command in ["replay --no-build", "replay --pinned", "mark-fixed --no-build"] {
        on_case(command).exits(1);
    }
    assert_builds(&project, &[&[]]);
    on_case("replay --once").exits(0);
    write_source(&project, false);
    on_case("mark-fixed").exits(1);

    fs::remove_file(project.path("app.tar")).expect("a file");
    on_case("replay").exits(65).mentions(&["`docker compose build` failed"]);
    fs::write(project.path("target/down"), "").expect("a file");
    on_case("replay").exits(1).mentions(&["warning: the images may be out of date"]);
    tribunal(&project, "test").exits(65).mentions(&["install one"]);
}
