//! Systems from Compose files, and the test templates of Antithesis. The files are in the canonical
//! form that `docker compose config` prints, and a stub stands for `docker`.

use super::builder::Layer;
use super::images::{image, saved_case};
use super::{FUNCTIONS, Project, guide_block};
use crate::common::{Ran, files, run};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

const IMAGE: &str = "docker-archive:app.tar";

/// Answers as Docker's documentation says, and logs its arguments.
const DOCKER: &str = r#"#!/bin/sh
PATH=/usr/bin:/bin
cd "$(dirname "$0")/.." && echo "$* ${SHELL_ONLY:-}" >>target/docker.log
case "$1 $2" in
'compose --file') cat compose.json ;;
'compose version' | 'version ') ;;
*) exit 1 ;;
esac
"#;

/// Returns a service whose command is a script.
pub(super) fn service(script: &str, mut keys: Value) -> Value {
    keys["image"] = IMAGE.into();
    keys["command"] = json!([script.replace('$', "$$")]);
    keys
}

pub(super) fn project(document: Value, keys: &str) -> Project {
    let file = format!("compose = 'compose.json'\nseeds = 2\nshrink = false\n{keys}");
    let project = Project::new(&file).with("compose.json", document.to_string());
    let settings = json!({"Entrypoint": ["/start"], "Cmd": ["exec sleep 1d"]});
    image(settings, "eval \"$1\"").write_archive(project.path("app.tar"));
    project
}

#[test]
fn the_keys_of_services_apply() {
    let volume = json!([{"type": "volume", "source": "notes", "target": "/notes"}]);
    let web = r#"set -x
        [ "$(cat /notes/migrated)" = once ]
        [ "$(cat /run/secrets/token /etc/app.conf)" = hunter22setting ]
        [ "$$ $PPID $(id -u) $PWD $GREETING" = '2 1 70 /work $HOME' ]
        getent hosts db | { read address _; [ $address = 10.20.0.5 ]; }
        getent hosts store primary database legacy
        if echo >/tmp/file; then exit 1; fi
        : >/scratch/file; sleep 2; getent hosts web | { read _ && read _; }
        checked; exec sleep 1d"#;
    let document = json!({
        "services": {
            "db": service("[ $(uname -n) = primary ]; sleep 3; : >/tmp/up; exec sleep 1d", json!({
                "hostname": "primary", "container_name": "Store",
                "networks": {"default": {"aliases": ["database"], "ipv4_address": "10.20.0.5"}},
                "healthcheck": {"test": ["CMD-SHELL", "[ -f /tmp/up ]"]},
            })),
            "client": service("sleep 1; echo once >>/notes/migrated", json!({
                "depends_on": {"db": {"condition": "service_healthy"}}, "volumes": volume,
                "hostname": "localhost", "networks": {"default": {"aliases": ["database"]}},
            })),
            "web": service(web, json!({
                "depends_on": {"client": {"condition": "service_completed_successfully"}},
                "deploy": {"replicas": 2, "resources": {}}, "links": ["db:legacy"], "init": true,
                "environment": {"GREETING": "$$HOME", "UNSET": null}, "user": "app",
                "working_dir": "/work", "secrets": [{"source": "token"}],
                "read_only": true, "tmpfs": ["/scratch:size=1m"], "volumes": volume, "ports": [],
                "configs": [{"source": "app", "target": "/etc/app.conf"}],
            })),
            "proxy": {"image": "traefik", "privileged": true},
        },
        "secrets": {"token": {"file": "token.txt"}}, "configs": {"app": {"content": "setting"}},
    });
    let project = project(document, "faults = 'none'").with("token.txt", "hunter22");
    project.expect("test", 65, &["the service proxy cannot run", "`privileged`", "skip = true"]);
    project.edit(
        "tribunal.toml",
        "'none'",
        "'none'\nmachines.proxy.skip = true\nworkload.script = 'sleep 3'",
    );
    let Ran { out, err, .. } = project.run("test").exits(0);
    assert!(out.contains("no effect: tmpfs options, variables without a value\n"), "{out}");
    assert!(!err.contains("tmpfs"), "{out}{err}");
}

#[test]
#[ignore = "slow"]
fn a_service_reaches_the_guides_stub_over_https() {
    let script = r#"sleep 2; reply=$(curl -sS https://api.example.com/charges -d amount=1)
        [ "$reply" = '{"status": "paid"}' ]; checked; exec sleep 1d"#;
    let keys = json!({
        "environment": {"SSL_CERT_FILE": "/stub.pem"},
        "volumes": [{"type": "bind", "source": "./stub.pem", "target": "/stub.pem"}],
    });
    let tomorrow = run(Command::new("date").args(["-ud", "tomorrow", "+%F"])).exits(0).out;
    let stub = guide_block("containers.md", "date =").replace("2027-03-01", tomorrow.trim());
    let file = format!(
        "faults = 'none'\nworkload.script = 'sleep 3'\n{stub}[machines.web]\nafter = ['stub']"
    );
    let project = project(json!({"services": {"web": service(script, keys)}}), &file)
        .with("stub.py", guide_block("containers.md", "import os, ssl"));
    image(json!({"Entrypoint": ["/start"]}), "eval \"$1\"")
        .layer(Layer::new().program("bin/curl", "/usr/bin/curl"))
        .write_archive(project.path("app.tar"));
    let certify = guide_block("containers.md", "openssl req");
    run(Command::new("sh").args(["-c", &certify]).current_dir(project.path(""))).exits(0);
    project.expect("test", 0, &["assertions in 2"]);

    project.edit("tribunal.toml", tomorrow.trim(), "2020-01-01");
    project.expect("test", 1, &["curl: (60)"]);
}

#[test]
fn a_saved_case_has_neither_secrets_nor_variables() {
    let keys = json!({"secrets": [{"source": "token"}], "environment": {"KEY": "plain-value"}});
    let script = "sleep 1.1; echo error: $(cat /run/secrets/token); exit 3";
    let secrets = json!({"token": {"environment": "TOKEN"}});
    let document = json!({"services": {"app": service(script, keys)}, "secrets": secrets});
    let project = project(document, "faults = 'none'\nworkload.script = 'sleep 1'");
    project.expect("test", 65, &["pass_env = [\"TOKEN\"]"]);
    project.edit("compose.json", r#""environment":"TOKEN""#, r#""file":"token""#);
    let project = project.with("token", "hunter22\n");
    project.expect("test", 1, &["error: $token"]);
    for file in files(&project.path("tests"))
        .into_iter()
        .chain(files(&project.path("target/tribunal/view")))
    {
        let text = fs::read_to_string(&file).expect("a text");
        assert!(!text.contains("hunter22") && !text.contains("plain-value"), "{file:?}");
    }
    project.edit("compose.json", "plain-value", "other");
    project.expect(
        &format!("replay {}", saved_case(&project)),
        1,
        &["the variable KEY of app has changed"],
    );
}

#[test]
#[ignore = "slow"]
fn a_stock_service_gets_only_the_faults_that_it_survives() {
    // It cannot recover from a crash while it starts, nor from a power loss.
    let script = "[ ! -e /data/starting ]; [ ! -e /data/count.new ] || [ -s /data/count.new ]
        : >/data/starting; sleep 0.5; rm /data/starting
        while sleep 0.1; do echo 1 >/data/next; mv /data/next /data/count.new; done";
    let project = project(
        json!({"services": {"db": service(script, json!({}))}}),
        "faults = 'crash,power_loss'\nfault_period = '2s'\nworkload.recovery_time = '1s'",
    );
    project.expect("test --seeds 20", 0, &["only recovery in", "db gets no", "[machines.db]"]);
    project.edit(
        "tribunal.toml",
        "seeds = 2",
        "seeds = 60\nmachines.db.faults = 'crash,power_loss'",
    );
    project.expect("test", 1, &["db exited unexpectedly"]);
}

#[test]
fn a_service_that_is_not_healthy_again_fails_without_a_workload() {
    let keys = json!({"healthcheck": {"test": ["CMD", "ls", "/dev/shm/up"]}});
    let script = "[ -e /data/seen ] || : >/dev/shm/up; : >/data/seen; exec sleep 1d";
    let project = project(json!({"services": {"app": service(script, keys)}}), "faults = 'crash'");
    project.expect("test --seeds 8", 1, &["app is not ready"]);
    project.edit("compose.json", "[ -e /data/seen ] || ", "");
    fs::remove_dir_all(project.path("tests")).expect("a saved case");
    project.expect("test --seeds 4", 0, &["HOLDS", "only recovery in 4 cases"]);
}

#[test]
fn a_volume_is_on_the_disk_of_its_only_writer() {
    let mount = |read_only| {
        let volume =
            json!({"type": "volume", "source": "v", "target": "/data", "read_only": read_only});
        json!({"volumes": [volume]})
    };
    let writer = "trap exit TERM; : >/data/kept; while :; do sleep 0.1; done";
    let document = json!({"services": {
        "reader": service("sleep 1.5; [ -e /data/kept ]; exec sleep 1d", mount(true)),
        "writer": service(writer, mount(false)),
    }});
    let keys = "faults = 'none'\nmachines.writer.prepare = true\n\
                [workload]\nimage.service = 'reader'\n\
                clients = 1\nrun = '[ -e /data/kept ] && sleep 1 && exit 7'";
    let project = project(document, keys);
    project.expect("test", 1, &["status: 7"]);
    project.expect(&format!("export {} out --machine writer", saved_case(&project)), 0, &[]);
    assert!(project.path("out/data/kept").exists());
}

#[test]
fn a_mount_inside_a_shared_directory_belongs_to_one_service() {
    let bind = |source: &str, target| json!({"type": "bind", "source": source, "target": target});
    let app = |name: &str| {
        let script = r#"set -x; [ "$(cat /etc/motd) $(cat /data/conf)" = "shared $NAME" ]
            [ "$(cat /data/own/count)" = 0 ]; echo $NAME >/data/own/count; : >/data/$NAME
            sleep 0.5; [ "$(cat /data/own/count)" = $NAME ]; cd /data/own/..
            [ "$(echo *)" = 'a b conf own' ]; checked; exec sleep 1d"#;
        let inner = json!({"type": "volume", "target": "/data/own"});
        let (outer, motd) = (bind("src", "/data"), bind("src/conf", "/etc/motd"));
        let volumes = [inner, outer, motd, bind(name, "/data/conf")];
        service(script, json!({"volumes": volumes, "environment": {"NAME": name}}))
    };
    let document = json!({"services": {"a": app("a"), "b": app("b")}});
    let keys = "faults = 'none'\npass_env = ['NAME']\nworkload.script = 'sleep 1'";
    let project = project(document, keys).with("src/conf", "shared").with("a", "a").with("b", "b");
    let own = Layer::new().file("data/own/count", "0");
    let image = image(json!({"Entrypoint": ["/start"]}), "eval \"$1\"");
    image.layer(own).write_archive(project.path("app.tar"));
    run(project.command("test").env("NAME", "of the shell")).exits(0);

    project.edit("tribunal.toml", "faults", "machines.a.setup = ': >/data/new'\nfaults");
    run(project.command("test").env("NAME", "")).exits(2).mentions(&["writes to /data,"]);
}

#[test]
fn an_empty_volume_gets_the_files_of_any_service() {
    let mount = |target| json!({"type": "volume", "source": "v", "target": target});
    let read_only = json!({"type": "volume", "source": "v", "target": "/ro", "read_only": true});
    let server = "[ -f /srv/count ]; : >/srv/new; [ -f /ro/new ]; checked; exec sleep 1d";
    let document = json!({"services": {
        "assets": service("true", json!({"volumes": [mount("/data")]})),
        "server": service(server, json!({"volumes": [mount("/srv"), read_only]})),
    }});
    let keys = "faults = 'none'\nmachines.assets.job = true\nworkload.script = 'sleep 1'";
    project(document, keys).expect("test", 0, &["HOLDS"]);
}

#[test]
fn a_service_that_fails_late_is_found_without_a_workload() {
    let script = "if [ -e /data/seen ]; then sleep 5; exit 1; fi; : >/data/seen; exec sleep 1d";
    for (restart, status, words) in
        [("no", 1, "app exited unexpectedly"), ("always", 1, "app keeps exiting")]
    {
        let document = json!({"services": {"app": service(script, json!({"restart": restart}))}});
        project(document, "faults = 'crash'").expect("test --seeds 6", status, &[words]);
    }
    let once = service("true", json!({"restart": "on-failure"}));
    project(json!({"services": {"app": once}}), "").expect("test", 2, &["job = true"]);
}

#[test]
#[ignore = "slow"]
fn secrets_from_dotenv_reach_no_output() {
    let keys = json!({
        "environment": {"DATABASE": "postgres://shop:made-up-1@db/shop", "API_KEY": "made-up-2"},
        "healthcheck": {"test": ["CMD-SHELL", "[ ! -e /data/broken ] # made-up-3"]},
        "secrets": [{"source": "login"}],
    });
    let script = ". /run/secrets/login; echo $DATABASE $API_KEY and $PASSWORD here
        mkdir /data/lock || : >/data/broken; exec sleep 1d";
    let secrets = json!({"login": {"file": "login"}});
    let document = json!({"services": {"web": service(script, keys)}, "secrets": secrets});
    let project = project(document, "faults = 'crash'").with("login", "PASSWORD=made-up-4\n");
    let project =
        project.with("compose.yaml", "").with("bin/docker", DOCKER).with("target/docker.log", "");
    fs::set_permissions(project.path("bin/docker"), fs::Permissions::from_mode(0o755))
        .expect("a mode");
    project.edit("tribunal.toml", "compose.json", "compose.yaml");
    let Ran { out, err, .. } =
        run(project.command("test").env("PATH", project.path("bin"))).exits(1);
    assert!(out.contains("shop:$DATABASE@db/shop $API_KEY and $"), "{out}");
    let saved = ["tests", "target/tribunal/view"]
        .into_iter()
        .flat_map(|folder| files(&project.path(folder)));
    for text in saved.map(|path| fs::read_to_string(path).expect("a text")).chain([out, err]) {
        assert!(!text.contains("made-up"), "{text}");
    }
}

#[test]
fn init_writes_a_test() {
    let socket = json!({"type": "bind", "source": "/var/run/docker.sock", "target": "/s"});
    let document = json!({"name": "shop", "services": {
        "web": {"build": {"context": ".", "args": {"A": "b c"}}, "ports": [{"target": 3000}]},
        "proxy": {"image": "traefik", "volumes": [socket]},
    }});
    let project = project(document, "")
        .with("compose.yaml", "")
        .with("bin/docker", DOCKER)
        .with("target/docker.log", "");
    fs::set_permissions(project.path("bin/docker"), fs::Permissions::from_mode(0o755))
        .expect("a mode");
    let with_docker = |line: &str| run(project.command(line).env("PATH", project.path("bin")));
    project.expect("init --compose", 65, &["docker-compose", ".json"]);
    with_docker("init --compose").exits(74).complains(&["tribunal.toml already exists"]);
    fs::remove_file(project.path("tribunal.toml")).expect("a file");
    let out = with_docker("init --compose").exits(0).out;
    assert!(out.contains("a test of web") && out.contains("skipped  proxy"), "{out}");
    let text = |name| fs::read_to_string(project.path(name)).expect("a file");
    assert!(text("tribunal_client.py").contains("http://web:3000"));
    assert!(text("tribunal.toml").contains("curl -fsS web:3000/"));
    assert!(text("tribunal.toml").contains("# [workload]\n# journey = "));

    assert!(text("tribunal.toml").contains("\ndate = \"20"));
    with_docker("test --no-build").exits(65).complains(&["it has not been built"]);

    fs::remove_file(project.path("tribunal.toml")).expect("a file");
    fs::remove_file(project.path("tribunal_client.py")).expect("a file");
    project.edit(
        "compose.json",
        r#""services":{"#,
        r#""services":{"db":{"image":"bitnami/postgresql:16"},"#,
    );
    run(project
        .command("init --compose")
        .env("PATH", project.path("bin"))
        .env("SHELL_ONLY", "leak"))
    .exits(0);
    assert!(text("tribunal.toml").contains("[machines.db]\nprepare = true"));
    assert!(!text("target/docker.log").contains("leak"));
}

#[test]
fn mistakes_with_compose_are_explained() {
    for (keys, toml, words) in [
        (json!({"network_mode": "host"}), "", "a network and processes of its own"),
        (json!({"volumes_from": ["x"]}), "", "`volumes_from`: this key is not supported"),
        (json!({"volumes": ["./a:/a"]}), "", "not in the form"),
        (json!({"platform": "linux/arm64"}), "", "only linux/amd64"),
        (json!({"platform": "windows/amd64"}), "", "only linux/amd64"),
        (json!({"healthcheck": "true"}), "", "not in the form"),
        (json!({"scale": 2, "networks": {"a": {"ipv4_address": "10.9.0.2"}}}), "", "another"),
        (json!({"scale": 1000}), "", "the replicas of app"),
        (json!({}), "machines.apq.prepare = true", "no such service: expected one of app"),
        (json!({}), "workload.image.service = 'x'", "no such service"),
        (json!({}), "machines.app = { job = true, ready = 80 }", "a job runs once"),
        (json!({}), "workload = { template = 'x', run = 'true' }", "its own clients"),
    ] {
        project(json!({"services": {"app": service("true", keys)}}), toml).expect(
            "test",
            65,
            &[words],
        );
    }
    project(json!({"services": {"app": service("true", json!({}))}}), "").expect(
        "test",
        2,
        &["job = true"],
    );
    project(json!([]), "").expect("test", 65, &["has no services"]);
    Project::of_machines("[machines.a]\nrun = 'true'\nskip = true", "", "").expect(
        "test",
        65,
        &["`skip` is for"],
    );
    let guide = Project::new(&guide_block("containers.md", "compose")).with("compose.yaml", "");
    guide.expect("test", 65, &["needs `docker compose`"]);
}

#[test]
#[ignore = "slow"]
fn a_template_runs_in_its_phases_and_shrinks() {
    let commands = [
        ("first_seed", "[ -e /tmp/ready ]; : >/tmp/seeded"),
        ("parallel_driver_add", "[ -e /tmp/seeded ]; : >/tmp/busy.$$; sleep 0.1; rm /tmp/busy.$$"),
        ("serial_driver_alone", "sleep 0.05; if ls /tmp/busy.*; then exit 1; fi; : >/tmp/serial"),
        ("singleton_driver_once", "mkdir /tmp/once; [ ! -e /tmp/serial ]; checked"),
        ("anytime_note", r#"echo '{"antithesis_error":{}}' >$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"#),
        (
            "finally_check",
            "[ -e /tmp/serial ] && ok=$OK || ok=true; assert always true true $ok final",
        ),
        ("helper_unused", "exit 1"),
    ];
    let start = r#"sleep 3; : >/tmp/ready
        echo '{"antithesis_setup":{"status":"complete"}}' >$ANTITHESIS_OUTPUT_DIR/sdk.jsonl
        exec sleep 1d"#;
    let db = json!({"image": "docker-archive:db.tar"});
    let document = json!({"services": {"client": service(start, json!({})), "db": db}});
    let project =
        project(document, "faults = 'crash'\nenv.OK = 'true'\n[workload]\ntemplate = 'main'");
    fs::rename(project.path("app.tar"), project.path("db.tar")).expect("an image");
    let template = commands.iter().fold(Layer::new(), |layer, (name, script)| {
        let path = format!("opt/antithesis/test/v1/main/{name}");
        layer.executable(&path, format!("#!/bin/sh\nset -e{FUNCTIONS}{script}"))
    });
    image(json!({"Entrypoint": ["/start"]}), "eval \"$1\"")
        .layer(template)
        .write_archive(project.path("app.tar"));
    project.expect("test --seeds 12", 0, &["assertions in", "could not serialize"]);

    project.edit("tribunal.toml", "shrink = false", "");
    project.edit("tribunal.toml", "'true'", "'false'");
    project.expect(
        "test --seeds 12",
        1,
        &["assertion / final", "0 faults", "serial_driver_alone", " 1 op,"],
    );
    project.edit("tribunal.toml", "'main'", "'other'");
    project.expect("test", 2, &["no machine has a driver in /opt/antithesis/test/v1/other"]);
}

#[test]
fn containers_share_a_socket_in_a_volume_and_a_template_checks_by_exit_status() {
    const PERL: &str = r#"socket S, 1, 1, 0; $name = pack "S Z108", 1, "/data/socket";"#;
    const TCP: &str = r#"socket T, 2, 1, 0; $port = pack "S n a4 x8", 2, 80,"#;
    let perl = |code: String| format!("perl -e '{code}'");
    let volumes = json!({"volumes": [{"type": "volume", "source": "v", "target": "/data"}]});
    let server = perl(format!(
        r#"{PERL} bind S, $name; listen S, 1; accept C, S or die;
        {TCP} "\0\0\0\0"; bind T, $port; listen T, 5; syswrite C, 1 while accept C, T"#
    ));
    let start = perl(format!("{PERL} sleep 1; connect S, $name or die"))
        + r#"
        echo '{"antithesis_setup":{"status":"complete"}}' >$ANTITHESIS_OUTPUT_DIR/sdk.jsonl
        exec sleep 1d"#;
    let read = perl(format!(
        r#"{TCP} scalar gethostbyname "db"; connect T, $port; sysread T, $_, 1; exit($_ != 1)"#
    ));
    let services =
        json!({"db": service(&server, volumes.clone()), "app": service(&start, volumes)});
    let project =
        project(json!({"services": services}), "faults = 'none'\nworkload.template = 't'");
    let base = image(json!({"Entrypoint": ["/start"]}), "eval \"$1\"");
    let base = base.layer(Layer::new().program("bin/perl", "/usr/bin/perl"));
    let script = format!("#!/bin/sh\n[ $HOSTNAME = db ] || {read}");
    let template = Layer::new().executable("opt/antithesis/test/v1/t/parallel_driver_read", script);
    let template = template.file("opt/antithesis/test/v1/t/parallel_driver_read.md", "");
    base.layer(template).write_archive(project.path("app.tar"));
    project.expect("test", 0, &["HOLDS"]);
}

/// The SDKs report to this library if they can open it, but a program may need it to start.
#[test]
fn only_a_starting_program_sees_the_library_of_antithesis() {
    let project = project(
        json!({"services": {"app": {"image": IMAGE}}}),
        "faults = 'none'\nworkload.script = 'sleep 1'",
    );
    let library = Layer::new().executable(
        "usr/lib/libvoidstar.so",
        fs::read("/lib/x86_64-linux-gnu/libm.so.6").expect("libm"),
    );
    let script = "export LD_PRELOAD=/usr/lib/libvoidstar.so
        [ -z \"$(id -u 2>&1 >/dev/null)\" ]; [ ! -e $LD_PRELOAD ]
        sleep 1.5; checked; exec sleep 1d";
    image(json!({}), script).layer(library).write_archive(project.path("app.tar"));
    project.expect("test", 0, &["HOLDS"]);
}
