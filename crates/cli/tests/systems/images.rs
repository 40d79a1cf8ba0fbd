//! Machines that are container images. The tests write small ones from the host's programs.

use super::builder::{Builder, Layer};
use super::{FUNCTIONS, Project, assert_shows, guide_block};
use crate::common::{files, json, run};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;

const PROGRAMS: &str = "cat chown getent id ls mkdir mv rm setpriv sleep stat sync uname";

/// Refuses to start if the process in its pid file exists.
const STALE_PID: &str = r#"
if [ -f /run/app.pid ] && kill -0 "$(cat /run/app.pid)"; then
  echo "error: already running as $(cat /run/app.pid)"; exit 1
fi
echo $$ >/run/app.pid
checked; exec sleep 1d
"#;

/// Counts in its volume, and promises each number in a file that it always syncs.
const COUNTER: &str = r#"
count=$(cat /data/count) promised=$(cat $TRIBUNAL_PROJECT/promised 2>/dev/null || echo 0)
[ "${count:-0}" -ge "${promised:-0}" ] && kept=true || kept=false
assert always true true $kept durable
while sleep 0.2; do
  count=$((count + 1)); echo $count >/data/new
  $SYNC /data/new; mv /data/new /data/count; $SYNC /data
  echo $count >$TRIBUNAL_PROJECT/promised; sync $TRIBUNAL_PROJECT/promised; checked
done
"#;

/// Returns an image with a shell, the user `app`, and the script `/start` as its command.
pub(super) fn image(mut settings: Value, start: &str) -> Builder {
    let mut base = Layer::new().program("bin/sh", "/bin/sh");
    for name in PROGRAMS.split(' ') {
        base = base.program(&format!("bin/{name}"), format!("/usr/bin/{name}"));
    }
    let base = base.directory("run").directory("tmp").mode(0o1777);
    let base = base.file("etc/passwd", "root:x:0:0::/root:\napp:x:70:70::/home/app:\n");
    let base = base.file("etc/group", "root:x:0:\napp:x:70:\nstaff:x:50:app\n");
    let base = base.file("etc/motd", "hello\n").file("etc/old", "").file("data/count", "0\n");
    if settings["Cmd"].is_null() {
        settings["Cmd"] = json!(["/start"]);
    }
    let script = format!("#!/bin/sh\nset -e{FUNCTIONS}{start}");
    Builder::new(settings).layer(base).layer(Layer::new().executable("start", script))
}

/// Creates a project whose machine `app` is that image, with further keys.
fn project(settings: Value, start: &str, keys: &str, client: &str) -> Project {
    let machine = format!("[machines.app]\nimage = 'docker-archive:app.tar'\n{keys}");
    let project = Project::of_machines(&machine, client, "");
    image(settings, start).write_archive(project.path("app.tar"));
    project
}

fn with_faults(project: Project, kinds: &str) -> Project {
    project.edit(
        "tribunal.toml",
        "'none'\nseeds = 3\nshrink = false",
        &format!("'{kinds}'\nseeds = 8"),
    );
    project.set("fault_period = '2s'");
    project
}

pub(super) fn saved_case(project: &Project) -> String {
    let saved = &files(&project.path("tests/repros"))[0];
    saved.strip_prefix(&project.0).expect("its own").display().to_string()
}

#[test]
fn the_settings_of_an_image_apply() {
    let settings = json!({
        "Entrypoint": ["/start", "first"], "Cmd": ["second"], "User": "app", "WorkingDir": "/new",
        "Env": ["KEPT=image", "REPLACED=image"],
        "Healthcheck": {"Test": ["CMD-SHELL", "[ -f /tmp/up ]"]},
    });
    let start = r#"echo "$$ $* $(id -u) $(id -G) $PWD $HOME $HOSTNAME $KEPT $REPLACED" >/tmp/seen
        sleep 5; : >/tmp/up; sleep 1d"#;
    let client = r#"cd /tribunal/app/tmp; set -ex; [ -f up ]; [ "$(cat seen)" = "$SEEN" ]
        checked"#;
    let project = project(settings, start, "env.REPLACED = 'file'", client);
    project.set("env.SEEN = '1 first second 70 70 50 /new /home/app app image file'");
    project.expect("test", 0, &["HOLDS"]);
    project.edit(
        "tribunal.toml",
        "env.REPLACED",
        "command = ['third']\nuser = '0:5'\nenv.REPLACED",
    );
    project.edit("tribunal.toml", "second 70 70 50 /new /home/app", "third 0 5 /new /root");
    project.expect("test", 0, &["HOLDS"]);
    project.edit("tribunal.toml", "command = ['third']", "run = 'exec /start alone'");
    project.edit("tribunal.toml", "first third", "alone");
    project.expect("test", 0, &["HOLDS"]);
}

#[test]
fn each_machine_has_its_own_root() {
    let start = r#"set -x
        [ ! -e /usr/bin/env ] && [ ! -e /proc/../usr/bin/env ] && [ ! -e /tribunal/app-1 ] || exit 1
        [ ! -e $TRIBUNAL_PROJECT/../../usr/bin/env ] && [ -e $TRIBUNAL_PROJECT/client.sh ] || exit 1
        for file in /run/mine /dev/shm/mine /etc/motd /seed/file; do echo $HOSTNAME >>$file; done
        echo >>/etc/hosts
        sleep 0.1
        [ "$(cat /run/mine /dev/shm/mine)" = "$(printf '%s\n' $HOSTNAME $HOSTNAME)" ]
        [ "$(cat /seed/file)" = host$HOSTNAME ] && [ "$(cat /etc/app.conf)" = host ] || exit 1
        if echo >/etc/app.conf || mkdir /proc/new; then exit 1; fi
        getent hosts app-1 app-2
        mkdir /data/own; chown app:staff /data/own
        [ "$(setpriv --reuid app --regid app --init-groups stat -c %U:%G /data/own)" = app:staff ]
        checked; exec sleep 1d"#;
    let keys = "count = 2\nvolumes = ['./seed:/seed', 'seed/file:/etc/app.conf:ro']";
    let project = project(json!({}), start, keys, "checked").with("seed/file", "host");
    project.expect("test", 0, &["HOLDS"]);
    assert_eq!(fs::read_to_string(project.path("seed/file")).expect("a file"), "host");
}

#[test]
fn files_follow_links_and_a_setup_keeps_times() {
    let start = "[ -f /bin/added ]; [ $(stat -c %Y /etc/motd) = $(cat /time) ]; checked; sleep 1d";
    let keys = "files = 'files'\nsetup = 'stat -c %Y /etc/motd >/time; chown app /etc/motd'";
    let project = project(json!({}), start, keys, "checked").with("files/sbin/added", "");
    let link = Layer::new().symlink("sbin", "bin");
    image(json!({}), start).layer(link).write_archive(project.path("app.tar"));
    project.expect("test", 0, &["HOLDS"]);
}

#[test]
fn a_stale_pid_file_is_found_and_replays_for_another_user() {
    let project = with_faults(project(json!({}), STALE_PID, "", "sleep 1; checked"), "crash");
    let ran = project.run("test").exits(1);
    assert_shows(&guide_block("containers.md", "…"), &ran);
    let replay = format!("replay {}", saved_case(&project));

    let other = Project::empty();
    fs::remove_dir_all(project.path("target")).expect("the cache");
    crate::common::copy(&project.path(""), &other.path(""));
    let mut command = other.command(&replay);
    if fs::metadata(other.path("")).is_ok_and(|metadata| metadata.uid() == 0) {
        // The build directory may be closed to other users.
        fs::copy(command.get_program(), other.path("tribunal")).expect("a copy");
        std::os::unix::fs::chown(other.path(""), Some(65534), None).expect("a new owner");
        command =
            crate::common::command(other.path("tribunal"), &Vec::from_iter(replay.split(' ')));
        command.env("TRIBUNAL_CACHE", other.path("cache")).current_dir(&other.0).uid(65534);
    }
    let out = run(&mut command).exits(1).out;
    assert!(out.contains(", as saved"), "{out}");

    let fixed = STALE_PID.replace("if [", "if [ $$ != 1 ] && [");
    image(json!({}), &fixed).write_archive(project.path("app.tar"));
    project.expect(&replay, 0, &["the image docker-archive:app.tar has changed", "--pinned"]);
    project.expect(&format!("{replay} --pinned"), 65, &["neither in"]);
    image(json!({}), &fixed).write_archive(other.path("app.tar"));
    assert!(run(command.arg("--pinned")).exits(1).out.contains(", as saved"));
}

#[test]
#[ignore = "slow"]
fn an_unsynced_write_is_lost_in_a_volume_and_in_the_writable_layer() {
    for volumes in [json!({"/data": {}}), json!({})] {
        let project = project(json!({"Volumes": volumes}), COUNTER, "env.SYNC = 'sync'", "sleep 1");
        let project = with_faults(project, "power_loss");
        let digest =
            |line| json(&project.run(line).exits(0)).pop().expect("a report")["digest"].take();
        assert_eq!(digest("test --json --jobs 1"), digest("test --json --jobs 2"));
        project.edit("tribunal.toml", "'sync'", "':'");
        project.expect("test", 1, &["assertion / durable", "/data/"]);
    }
}

/// A power loss may undo any change to an image's file, but must not lose what the image has.
#[test]
fn a_power_loss_keeps_the_files_of_the_image() {
    let start = r#"
        if [ -e /data/started ]; then
          [ ! -e /etc/motd ] || case $(cat /etc/motd) in hello*) ;; *) exit 1 ;; esac
          [ ! -e /data/count ] || [ "$(cat /data/count)" = 0 ]
          [ ! -e /dev/shm/gone ]
          checked
        else
          : >/data/started; : >/dev/shm/gone; sleep 2; echo more >>/etc/motd; rm /data/count
        fi
        exec sleep 1d"#;
    let project = project(json!({}), start, "", "sleep 3");
    let script = "script = 'sleep 2; fault power-loss app; fault restart app; sleep 1'";
    project.edit("tribunal.toml", "clients = 1", &format!("clients = 1\n{script}"));
    project.expect("test --seeds 6", 0, &["HOLDS"]);
}

#[test]
fn prepare_runs_the_first_start_once_and_export_writes_what_changed() {
    let start = r#"
        trap 'echo clean >/data/stopped; exit' INT
        if [ ! -e /data/db ]; then
          mkdir /data/db; chown app /data/db; rm /etc/old; mv /etc/motd /etc/moved; echo initialized
        else
          [ $(stat -c %U /data/db) = app ] && [ ! -e /etc/old ] && [ -e /data/stopped ] || exit 1
          echo found
        fi
        echo up
        while :; do sleep 0.1; done"#;
    let settings = json!({"Volumes": {"/data": {}}, "StopSignal": "SIGINT"});
    let project = project(settings, start, "prepare = true\nready.output = 'up'", "false");
    project.expect("test", 1, &["nonzero exit"]);
    let saved = saved_case(&project);
    let log = project.run(&format!("replay {saved} --log app")).exits(1);
    assert!(log.out.contains("found") && !log.out.contains("initialized"), "{}", log.out);

    project.expect(&format!("export {saved} out"), 0, &[]);
    let mut exported = files(&project.path("out"));
    exported.sort();
    let expected = ["data/stopped", "etc/.wh.motd", "etc/.wh.old", "etc/moved"];
    assert_eq!(exported, expected.map(|name| project.path("out").join(name)));
    assert_eq!(fs::read_to_string(&exported[3]).expect("a file"), "hello\n");
}

#[test]
fn the_workload_runs_in_an_image_and_an_image_needs_no_shell() {
    let project = Project::new(
        "faults = 'none'\nseeds = 2\n\
         [machines.app]\nimage = 'oci:layout:scratch'\nrun = '/nap 1d'\n\
         [workload]\nimage = 'oci:layout:client'\nclients = 2\n\
         final = '. $TRIBUNAL_PROJECT/functions.sh; [ -e /tmp/0 ] && checked'",
    );
    let scratch = Builder::new(json!({})).layer(Layer::new().program("nap", "/usr/bin/sleep"));
    scratch.write_layout(project.path("layout"), "scratch");
    let client = "[ $(id -un) = app ]; getent hosts app; : >/tmp/$TRIBUNAL_CLIENT; checked";
    image(json!({"User": "70"}), client).write_layout(project.path("layout"), "client");
    project.expect("test", 0, &["HOLDS"]);
    project.expect("cache", 0, &["2 images", "layout:client"]);
    project.expect("cache --clear", 0, &["freed"]);
    project.expect("cache", 0, &["0 images"]);

    project.edit("tribunal.toml", "/nap 1d", "/nap $TIME");
    project.expect("test", 65, &["[machines.app]", "no /bin/sh"]);
    project.edit("tribunal.toml", "run = '/nap $TIME'", "");
    project.expect("test", 2, &["app: its image has no entrypoint"]);
}

#[test]
fn mistakes_with_images_are_explained() {
    for (keys, words) in [
        ("image = 'docker-archive:missing.tar'", "missing.tar"),
        ("image = 'docker-archive:client.sh'", "client.sh"),
        ("image = 'docker-archive:app.tar'\nuser = 'nobody'", "nobody"),
        ("image = 'oci:x:y'\nrun = 'true'\ncommand = []", "`run` replaces"),
        ("image = 'oci:x:y'\nvolumes = ['data:/data']", "For an empty volume"),
        ("image = 'oci:x:y'\nvolumes = ['data']", "expected a volume"),
        ("run = 'true'\nprepare = true", "`prepare` needs an `image`"),
        ("ready = 80", "`run`, or an `image`"),
    ] {
        let project = Project::of_machines(&format!("[machines.app]\n{keys}"), "", "");
        image(json!({}), "").write_archive(project.path("app.tar"));
        project.expect("test", 65, &[words]);
    }
    let guide = Project::new(&guide_block("containers.md", "faults")).with("client.py", "");
    guide.with("schema.sql", "").expect("test", 65, &["docker", "podman", "skopeo"]);
}
