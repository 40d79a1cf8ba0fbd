//! Behavior that cannot be compared with real Linux: the fixed views, the unprivileged user, and
//! the state that all tests of a real process would share.

use super::{c, c_path, errno};
use crate::harness;
use libc::{EACCES, EBUSY, ENOENT, EOPNOTSUPP, EPERM, EXDEV};
use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;

#[track_caller]
fn simulate(body: fn(&Path)) {
    harness::simulated(body).unwrap_or_else(|halt| panic!("{halt}"));
}

#[isolated::test]
fn permissions_are_enforced() {
    simulate(|root| {
        let set_mode = |path: &Path, mode| fs::set_permissions(path, Permissions::from_mode(mode));
        let file = root.join("file");
        fs::write(&file, "text").and_then(|()| set_mode(&file, 0o400)).unwrap();
        assert_eq!(fs::write(&file, "").map_err(errno), Err(EACCES));
        assert_eq!(chown(&file, Some(0), None).map_err(errno), Err(EPERM));
        set_mode(root, 0o500).unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"text");
        assert_eq!(fs::remove_file(&file).map_err(errno), Err(EACCES));
        set_mode(root, 0o600).unwrap();
        assert_eq!(fs::read(&file).map_err(errno), Err(EACCES));
    });
}

#[isolated::test]
fn a_process_has_a_working_directory_and_a_umask() {
    let before = std::env::current_dir().unwrap();
    simulate(|root| {
        std::env::set_current_dir(root).unwrap();
        assert_eq!(c!(umask(0o077)), Ok(0o022));
        fs::create_dir("private").unwrap();
        assert_eq!(fs::metadata(root.join("private")).unwrap().mode() & 0o777, 0o700);
        c!(fchdir(File::open("private").unwrap().as_raw_fd())).unwrap();
        fs::rename("../private", "../moved").unwrap();
        assert_eq!(std::env::current_dir().unwrap(), root.join("moved"));
        assert_eq!(fs::read_link("/proc/self/cwd").unwrap(), root.join("moved"));
        fs::remove_dir("../moved").unwrap();
        assert_eq!(std::env::current_dir().map_err(errno), Err(ENOENT));
    });
    assert_eq!(std::env::current_dir().unwrap(), before);
}

#[isolated::test]
fn the_host_is_never_changed() {
    let host = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let (directory, moved) = (host.path().join("directory"), host.path().join("moved"));
    fs::create_dir(&directory).unwrap();
    for name in ["changed", "removed"] {
        fs::write(directory.join(name), "text").unwrap();
    }
    let original = directory.clone();
    let seen = harness::simulated(move |_| {
        let mut file = File::options().append(true).open(directory.join("changed"))?;
        file.write_all(b" and more")?;
        fs::rename(&directory, &moved)?;
        fs::remove_file(moved.join("removed"))?;
        let text = fs::read_to_string(moved.join("changed"))?;
        io::Result::Ok((text, fs::read_dir(&moved)?.count(), directory.exists()))
    });
    assert_eq!(seen.ok().and_then(Result::ok), Some(("text and more".into(), 1, false)));
    for name in ["changed", "removed"] {
        assert_eq!(fs::read(original.join(name)).unwrap(), b"text");
    }
}

#[isolated::test]
fn the_temporary_directory_hides_that_of_the_host() {
    let real = tempfile::NamedTempFile::new().unwrap();
    let path = real.path().to_owned();
    assert_eq!(harness::simulated(move |_| path.exists()).ok(), Some(false));
}

#[isolated::test]
fn a_disk_is_a_mount_of_its_own() {
    simulate(|root| {
        assert_eq!(root, Path::new("/tribunal/server"));
        fs::write("/tmp/file", "text").unwrap();
        assert_eq!(fs::rename("/tmp/file", root.join("file")).map_err(errno), Err(EXDEV));
        assert_eq!(fs::hard_link("/tmp/file", root.join("file")).map_err(errno), Err(EXDEV));
        assert_eq!(fs::remove_dir(root).map_err(errno), Err(EBUSY));
        assert_eq!(fs::copy("/tmp/file", root.join("file")).unwrap(), 4);
        let attributes = c!(listxattr(c_path(root).as_ptr(), std::ptr::null_mut(), 0));
        assert_eq!(attributes, Err(EOPNOTSUPP));
    });
}

#[isolated::test]
fn the_machine_has_two_cores() {
    simulate(|root| {
        assert_eq!(std::thread::available_parallelism().unwrap().get(), 2);
        assert_eq!(c!(sysconf(libc::_SC_NPROCESSORS_ONLN)), Ok(2));
        assert_eq!(c!(sysconf(libc::_SC_NPROCESSORS_CONF)), Ok(2));
        assert_eq!(fs::read_to_string("/proc/cpuinfo").unwrap().matches("processor").count(), 2);
        assert_eq!(fs::read("/proc/no-such-file").map_err(errno), Err(ENOENT));
        assert_eq!(fs::write("/proc/meminfo", "").map_err(errno), Err(EACCES));
        let own = format!("/proc/{}/fd", std::process::id());
        let (before, _open) = (fs::read_dir(&own).unwrap().count(), File::open(root).unwrap());
        assert_eq!(fs::read_dir(&own).unwrap().count(), before + 1);
    });
}
