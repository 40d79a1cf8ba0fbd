//! Runs a test's body as PID 1 of a container: in the simulation, and on Linux through `unshare`
//! and `chroot`. The root holds this test binary, its libraries and the files of [`LAYOUT`].

use crate::program::assert_same;
use kernel::{
    Config, Container, ImageEntry, ImageNode, Ownership, Program, Storage, Volume, control,
};
use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// The environment variable that tells the test that it runs in the container.
const INSIDE: &str = "CONFORMANCE_CONTAINER";

/// Creates the image's files in the current directory. `$0` is the test binary.
const LAYOUT: &str = r#"
mkdir -p bin data/old dev/shm etc home/app proc ro run var
cp "$0" test
for library in $(ldd test | grep -o '/[^ ]*'); do install -D "$library" ".$library"; done
install -m 4755 -o 70 -g 71 /usr/bin/id bin/setuid-id
for library in $(ldd /usr/bin/id | grep -o '/[^ ]*'); do install -D "$library" ".$library"; done
mkdir -m 1777 tmp
touch dev/null etc/hosts
echo image | tee etc/motd ro/file data/old/file home/app/own >etc/secret
ln etc/motd etc/motd.link
ln -s /run var/run
ln -s ../../../../etc var/up
chmod 640 etc/secret && chgrp 71 etc/secret
chown -R 70:70 home/app data && chmod 750 home/app
touch -d @1700000000 etc/motd
"#;

/// Mounts what the simulated container has, and runs `$@` with Docker's default capabilities.
const ENTER: &str = r#"
mount -t proc proc proc
mount -t tmpfs -o mode=1777 tmpfs dev/shm
mount --bind /dev/null dev/null
mount --bind etc/hosts etc/hosts
mount --bind data data
mount --bind ro ro && mount -o remount,bind,ro ro
kept=+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap,+net_bind_service
kept=$kept,+net_raw,+sys_chroot,+mknod,+audit_write,+setfcap
exec setpriv --clear-groups --inh-caps=-all --bounding-set=-all,$kept setsid chroot . "$@"
"#;

/// Adds a host's file or directory to an image, and returns its index.
fn add(path: &Path, nodes: &mut Vec<ImageNode>, inodes: &mut BTreeMap<u64, usize>) -> usize {
    let status = fs::symlink_metadata(path).expect("a file");
    let index = *inodes.entry(status.ino()).or_insert(nodes.len());
    if index < nodes.len() {
        return index;
    }
    let owner = Ownership { user: status.uid(), group: status.gid() };
    let entry = ImageEntry::File { path: path.to_owned(), len: status.len() };
    nodes.push(ImageNode { mode: status.mode() & 0o7777, owner, modified: status.mtime(), entry });
    if let Ok(target) = fs::read_link(path) {
        nodes[index].entry = ImageEntry::Symlink(target.into_os_string().into_vec());
    } else if let Ok(entries) = fs::read_dir(path) {
        let children = entries
            .flatten()
            .map(|entry| (entry.file_name().into_vec(), add(&entry.path(), nodes, inodes)));
        nodes[index].entry = ImageEntry::Directory(children.collect());
    }
    index
}

fn simulated(root: &Path, command: &Command) -> String {
    let mut nodes = Vec::new();
    add(root, &mut nodes, &mut BTreeMap::new());
    let volumes = [("/data", false), ("/ro", true)].map(|(path, is_read_only)| Volume {
        path: path.to_owned(),
        storage: Storage::Disk,
        contents: kernel::Contents::Image,
        access: None,
        is_read_only,
    });
    let container = Container {
        files: nodes.leak(),
        volumes: volumes.into(),
        directory: "/".into(),
        hostname: "server".into(),
        is_read_only: false,
        has_init: false,
        hosts: Vec::new(),
        keeps_stdin_open: false,
    };
    let deadline = Some(Duration::from_secs(120));
    let seen = kernel::simulate(Config { deadline, ..Config::default() }, || {
        let machine = control::machine(Ipv4Addr::new(10, 1, 0, 0), "server");
        let root = control::disk(machine);
        let id = control::container(Some(machine), container)?;
        let program = Program::new(command, "/".as_ref());
        control::run(machine, &program.in_container(id, Ownership::default(), &[]))?;
        kernel::exited(None);
        fs::read_to_string(root.join("tmp/result"))
            .or(Err(control::last_output(machine).join("\n")))
    });
    seen.unwrap_or_else(|halt| panic!("{halt}")).unwrap_or_else(|why| panic!("{why}"))
}

/// Asserts that a body sees the same in both containers.
#[track_caller]
pub fn compare(body: fn(&mut Vec<String>)) {
    if std::env::var_os(INSIDE).is_some() {
        let mut seen = Vec::new();
        body(&mut seen);
        fs::write("/tmp/result", seen.join("\n")).expect("the result is written");
        std::process::exit(0);
    }
    let can_mount = Command::new("unshare").args(["-mpf", "--mount-proc", "true"]).output();
    let can_mount = can_mount.is_ok_and(|output| output.status.success());
    assert!(can_mount, "this comparison needs root, and the right to mount");

    // A temporary directory may be mounted `nosuid` or `noexec`.
    let root = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a temporary directory");
    let mut create = Command::new("sh");
    create.args(["-ec", &format!("umask 022; chmod 755 .{LAYOUT}")]).current_dir(&root);
    assert!(create.arg(std::env::current_exe().expect("this binary")).status().unwrap().success());

    let mut command = crate::isolation::command("/test".as_ref());
    command.arg("--test-threads=2").env(INSIDE, "1");
    let simulated = simulated(root.path(), &command);

    let mut real = Command::new("unshare");
    real.args(["-mpf", "sh", "-ec", &format!("umask 022{ENTER}"), "sh", "/test"]);
    let output =
        real.args(command.get_args()).env(INSIDE, "1").current_dir(&root).output().unwrap();
    let error = |_| panic!("{}", String::from_utf8_lossy(&output.stderr));
    assert_same(
        &simulated,
        &fs::read_to_string(root.path().join("tmp/result")).unwrap_or_else(error),
    );
}
