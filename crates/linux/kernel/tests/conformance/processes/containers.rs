//! What the processes of a container see: users, permissions, PID 1 and their root.

use super::{c, pipe, read_byte, see, spawn, wait, write_byte, zeroed};
use crate::container::compare;
use std::fs::{self, File, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::Command;
use std::ptr::{null, null_mut};

fn errno<T>(result: io::Result<T>) -> Option<i32> {
    result.err().and_then(|error| error.raw_os_error())
}

/// Returns a file's mode and owner.
fn status(path: &str) -> Option<String> {
    let status = fs::symlink_metadata(path).ok()?;
    Some(format!("{:o} {}:{}", status.mode(), status.uid(), status.gid()))
}

fn chmod(path: &str, mode: u32) -> Option<i32> {
    errno(fs::set_permissions(path, Permissions::from_mode(mode)))
}

/// Returns the lines of `/proc/self/status` that start with any of these texts.
fn own(starts: &[&str]) -> Vec<String> {
    let text = fs::read_to_string("/proc/self/status").unwrap();
    text.lines()
        .filter(|line| starts.iter().any(|start| line.starts_with(start)))
        .map(Into::into)
        .collect()
}

fn credentials() -> Vec<String> {
    own(&["Uid", "Gid", "Groups", "Cap"])
}

/// Adds what `body` sees in a child process.
fn in_child(seen: &mut Vec<String>, body: impl FnOnce(&mut Vec<String>)) {
    let ((mut reader, mut writer), mut text) = (io::pipe().unwrap(), String::new());
    let child = spawn(move || {
        let mut seen = Vec::new();
        body(&mut seen);
        writer.write_all(seen.join("\n").as_bytes()).map_or(1, |()| 0)
    });
    reader.read_to_string(&mut text).unwrap();
    seen.push(text);
    assert_eq!(wait(child), 0);
}

fn become_user(user: u32, groups: &[u32]) {
    c!(setgroups(groups.len(), groups.as_ptr())).unwrap();
    c!(setgid(user)).and_then(|_| c!(setuid(user))).unwrap();
}

#[isolated::test]
#[ignore = "needs root, and the right to mount"]
fn users_change_as_on_linux() {
    compare(|seen| {
        see!(seen, credentials());
        in_child(seen, |seen| {
            see!(
                seen,
                c!(setgroups(2, [9, 8].as_ptr())),
                c!(setegid(5)),
                c!(seteuid(6)),
                credentials()
            );
            see!(seen, c!(setgroups(0, null())), c!(setuid(7)), c!(setuid(0)), credentials());
            see!(seen, c!(setfsuid(4)), credentials(), c!(setfsuid(0)), c!(setreuid(3, !0)));
            see!(seen, credentials(), c!(setresuid(1, 2, 3)), credentials(), c!(setreuid(3, 1)));
            see!(seen, c!(setreuid(2, 1)), c!(setuid(0)), c!(getgroups(1, &mut 0)), credentials());
        });
        // This is how `setpriv` drops to a user with an ambient capability.
        in_child(seen, |seen| {
            let prctl = |option, a: usize, b: usize| c!(prctl(option, a, b, 0_usize, 0_usize));
            let capset =
                |sets: [u32; 6]| c!(syscall(libc::SYS_capset, &mut [0x2008_0522_u32, 0], &sets));
            see!(seen, prctl(libc::PR_CAPBSET_DROP, 0, 0), prctl(libc::PR_CAPBSET_READ, 0, 0));
            see!(seen, prctl(libc::PR_SET_KEEPCAPS, 1, 0), c!(setuid(70)), credentials());
            see!(seen, capset([1 << 21; 6]), prctl(libc::PR_CAP_AMBIENT, 2, 10));
            see!(seen, capset([0x400, 0x440, 0x400, 0, 0, 0]), prctl(libc::PR_CAP_AMBIENT, 2, 10));
            see!(seen, credentials(), c!(setgid(70)), prctl(libc::PR_CAPBSET_DROP, 1, 0));
        });
        // Every thread follows a change.
        in_child(seen, |seen| {
            std::thread::scope(|scope| {
                let [reader, writer] = pipe();
                let other = scope.spawn(move || read_byte(reader).and_then(|_| c!(getuid())));
                become_user(70, &[]);
                write_byte(writer).unwrap();
                see!(seen, other.join().unwrap());
            });
        });
        in_child(seen, |seen| {
            become_user(80, &[]);
            let id = || String::from_utf8(Command::new("/bin/setuid-id").output().unwrap().stdout);
            see!(
                seen,
                id(),
                c!(prctl(libc::PR_SET_NO_NEW_PRIVS, 1_usize, 0_usize, 0_usize, 0_usize)),
                id()
            );
        });
    });
}

#[isolated::test]
#[ignore = "needs root, and the right to mount"]
fn permissions_are_enforced() {
    compare(|seen| {
        see!(seen, ["/", "/tmp", "/data", "/home/app", "/etc/secret", "/dev/shm"].map(status));
        see!(seen, errno(fs::write("/home/app/root", "")), status("/home/app/root"));
        see!(seen, errno(fs::write("/tmp/root", "")), errno(fs::create_dir("/tmp/group")));
        see!(seen, errno(chown("/tmp/group", None, Some(71))), chmod("/tmp/group", 0o2777));
        see!(seen, c!(access(c"/etc/motd".as_ptr(), libc::X_OK)), chmod("/home/app/own", 0));
        see!(seen, errno(fs::read("/home/app/own")), errno(Command::new("/etc/motd").output()));
        for (user, groups) in [(70, &[][..]), (80, &[70, 71])] {
            in_child(seen, |seen| {
                become_user(user, groups);
                let (new, inner) = (&format!("/tmp/{user}"), &format!("/tmp/group/{user}"));
                see!(seen, errno(fs::read("/etc/secret")), errno(fs::write("/etc/motd", "")));
                see!(seen, errno(fs::read_dir("/home/app")), errno(fs::write("/home/app/new", "")));
                see!(
                    seen,
                    errno(fs::remove_file("/home/app/root")),
                    errno(fs::remove_file("/tmp/root"))
                );
                see!(
                    seen,
                    errno(fs::write(new, "")),
                    status(new),
                    errno(fs::rename(new, "/tmp/root"))
                );
                see!(seen, errno(chown(new, Some(0), None)), errno(chown(new, None, Some(71))));
                see!(
                    seen,
                    errno(chown("/tmp/root", None, None)),
                    errno(chown("/tmp/root", Some(0), None))
                );
                see!(seen, chmod("/tmp/root", 0o777), chmod(new, 0o6755), status(new));
                see!(
                    seen,
                    errno(fs::create_dir(inner)),
                    status(inner),
                    chmod(inner, 0o2700),
                    status(inner)
                );
                for path in [c"/etc/motd", c"/tmp/group"] {
                    see!(seen, c!(utimes(path.as_ptr(), null())));
                    see!(seen, c!(utimes(path.as_ptr(), zeroed::<[libc::timeval; 2]>().as_ptr())));
                }
            });
        }
        see!(seen, errno(chown("/tmp/80", Some(1), Some(2))), status("/tmp/80"));
        in_child(seen, |seen| {
            c!(setreuid(70, 0)).unwrap();
            see!(
                seen,
                c!(access(c"/etc/motd".as_ptr(), libc::W_OK)),
                errno(fs::write("/etc/motd", ""))
            );
        });
    });
}

#[isolated::test]
#[ignore = "needs root, and the right to mount"]
fn processes_count_from_one() {
    compare(|seen| {
        see!(
            seen,
            c!(getpid()),
            c!(getppid()),
            c!(getpgrp()),
            c!(getsid(0)),
            own(&["Pid", "PPid"])
        );
        see!(seen, fs::read_link("/proc/self").unwrap(), fs::read_link("/proc/1/exe").unwrap());
        for signal in [libc::SIGTERM, libc::SIGKILL, libc::SIGSTOP] {
            see!(seen, wait(spawn(|| c!(kill(1, signal)).map_or(1, |_| 0))));
        }
        // On Linux, the commands that have set up the container have used some ids.
        let (first, second) = (spawn(|| 0), spawn(|| c!(pause()).map_or(0, |_| 0)));
        see!(seen, first < 100, second - first, wait(first), c!(kill(first, 0)));
        see!(seen, c!(setpgid(second, second)), c!(getpgid(second)) == Ok(second.into()));
        in_child(seen, |seen| {
            become_user(70, &[]);
            see!(
                seen,
                c!(getppid()),
                c!(kill(1, 0)),
                c!(kill(second, libc::SIGTERM)),
                status("/proc/1")
            );
        });
        see!(
            seen,
            c!(kill(-second, libc::SIGTERM)),
            c!(waitpid(-second, null_mut(), 0)) == Ok(second.into())
        );

        let [reader, writer] = pipe();
        let parent = spawn(|| {
            spawn(|| (read_byte(reader), c!(getppid()).unwrap() as i32).1);
            0
        });
        let mut info = zeroed::<libc::siginfo_t>();
        see!(seen, wait(parent), write_byte(writer));
        see!(seen, c!(waitid(libc::P_ALL, 0, &mut info, libc::WEXITED)));
        // SAFETY: `waitid` has described a child, so these fields are set.
        let (orphan, its_parent) = unsafe { (info.si_pid(), info.si_status()) };
        see!(seen, orphan - parent, its_parent);
    });
}

#[isolated::test]
#[ignore = "needs root, and the right to mount"]
fn sockets_and_locks_show_their_process() {
    compare(|seen| {
        let (listener, file) =
            (UnixListener::bind("/run/socket").unwrap(), File::create("/run/lock").unwrap());
        let mut lock = libc::flock { l_type: libc::F_WRLCK as i16, ..zeroed() };
        c!(fcntl(file.as_raw_fd(), libc::F_SETLK, &lock)).unwrap();
        in_child(seen, |seen| {
            become_user(70, &[]);
            see!(seen, c!(fcntl(file.as_raw_fd(), libc::F_GETLK, &mut lock)), lock.l_pid);
            see!(seen, errno(UnixStream::connect("/run/socket")));
        });
        chmod("/run/socket", 0o777);
        let child =
            spawn(|| (become_user(70, &[]), UnixStream::connect("/run/socket").map_or(1, |_| 0)).1);
        let (mut peer, mut len, stream) =
            (zeroed::<libc::ucred>(), 12, listener.accept().unwrap().0);
        let (fd, to) = (stream.as_raw_fd(), (&raw mut peer).cast());
        see!(seen, c!(getsockopt(fd, libc::SOL_SOCKET, libc::SO_PEERCRED, to, &mut len)));
        see!(seen, peer.pid == child, peer.uid, peer.gid, wait(child));
        let (mut head, mut len) = (0_usize, 0_usize);
        see!(seen, c!(syscall(libc::SYS_get_robust_list, 1, &mut head, &mut len)), head != 0, len);
    });
}

#[isolated::test]
#[ignore = "needs root, and the right to mount"]
fn the_root_confines_and_mounts_divide() {
    compare(|seen| {
        let real = |path: &str| fs::canonicalize(path).ok();
        see!(
            seen,
            ["/..", "/proc/../..", "/dev/shm/../../etc", "/var/run", "/var/up/motd"].map(real)
        );
        for path in ["/../../bin/sh", "/proc/../bin/sh", "/proc/self/root/bin/sh", "/dev/../bin/sh"]
        {
            see!(seen, errno(File::open(path)));
        }
        see!(seen, errno(symlink("/bin/sh", "/tmp/out")), errno(File::open("/tmp/out")));
        for directory in ["/data/old", "/proc/self", "/dev/shm", "/"] {
            see!(
                seen,
                errno(std::env::set_current_dir(directory)),
                errno(std::env::set_current_dir(".."))
            );
            see!(seen, std::env::current_dir().unwrap());
        }
        see!(
            seen,
            fs::metadata("/etc/motd").unwrap().mtime(),
            errno(fs::write("/etc/motd", "new"))
        );
        see!(
            seen,
            fs::read_to_string("/etc/motd.link").unwrap(),
            fs::read_to_string("/data/old/file").unwrap()
        );
        for to in ["/data/motd", "/dev/shm/motd", "/etc/hosts", "/run/motd"] {
            see!(seen, errno(fs::hard_link("/etc/secret", to)), errno(fs::rename("/etc/motd", to)));
        }
        see!(seen, errno(fs::remove_dir("/data")), errno(fs::rename("/data", "/moved")));
        see!(seen, errno(fs::remove_file("/etc/hosts")), errno(fs::write("/etc/hosts", "")));
        see!(
            seen,
            errno(fs::write("/ro/file", "")),
            errno(fs::write("/ro/new", "")),
            chmod("/ro/file", 0)
        );
        see!(seen, errno(fs::remove_file("/ro/file")), errno(chown("/ro", Some(1), None)));
        see!(
            seen,
            errno(fs::remove_dir("/home")),
            errno(fs::remove_dir_all("/home")),
            status("/home")
        );
    });
}
