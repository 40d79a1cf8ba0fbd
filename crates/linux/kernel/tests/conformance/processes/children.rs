//! `fork`, `exec`, `wait`, process groups, and what a child shares with its parent.

use super::{TICK, c, pipe, read_byte, see, spawn, wait, write_byte, zeroed};
use crate::program::compare;
use kernel::{Config, Program, control};
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, ToSocketAddrs as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::ptr::null_mut;
use std::thread::{scope, sleep};

#[isolated::test]
fn a_parent_learns_how_its_children_end() {
    compare(|_| {
        let (mut seen, [reader, writer]) = (Vec::new(), pipe());
        let child = spawn(|| read_byte(reader).map_or(0, |_| 300));
        let mut info: libc::siginfo_t = zeroed();
        see!(seen, c!(waitpid(-1, null_mut(), libc::WNOHANG)), c!(waitpid(1, null_mut(), 0)));
        see!(seen, write_byte(writer), c!(waitid(libc::P_ALL, 0, &mut info, 0)));
        see!(seen, c!(waitid(libc::P_PID, child as u32, &mut info, libc::WEXITED | libc::WNOWAIT)));
        // SAFETY: `waitid` has filled in a child's fields.
        let (pid, status) = unsafe { (info.si_pid(), info.si_status()) };
        see!(seen, pid == child, status, info.si_code, c!(kill(child, 0)), wait(child));
        see!(seen, c!(kill(child, 0)), c!(waitpid(-1, null_mut(), 0)));
        see!(
            seen,
            wait(spawn(|| std::process::abort())),
            wait(spawn(|| c!(raise(9)).map_or(1, |_| 2)))
        );
        see!(seen, c!(signal(libc::SIGCHLD, libc::SIG_IGN)), spawn(|| 0) > 0, c!(wait(null_mut())));
        seen
    });
}

#[isolated::test]
fn a_fork_shares_open_files_and_copies_the_rest() {
    compare(|directory| {
        let (mut seen, mut file) = (Vec::new(), File::create(directory.join("file")).unwrap());
        let (parent, [reader, writer]) = (std::process::id(), pipe());
        c!(umask(0o027)).unwrap();
        let child = spawn(|| {
            file.write_all(b"child ").unwrap();
            c!(close(file.as_raw_fd())).unwrap();
            std::env::set_current_dir("/").unwrap();
            c!(umask(0)).unwrap() as i32 + i32::from(std::os::unix::process::parent_id() == parent)
        });
        see!(seen, c!(close(writer)), read_byte(reader), wait(child), file.write_all(b"parent"));
        see!(seen, fs::read_to_string(directory.join("file")), c!(umask(0)));
        see!(seen, std::env::current_dir().unwrap().parent().is_some());
        see!(
            seen,
            c!(close(0)),
            c!(dup(reader)),
            c!(fcntl(0, libc::F_DUPFD, 50)),
            c!(dup2(50, 51))
        );
        see!(seen, c!(fcntl(0, libc::F_DUPFD, 50)), c!(syscall(libc::SYS_close_range, 50, 51, 0)));
        see!(seen, c!(close(51)), c!(close(52)));
        seen
    });
}

#[isolated::test]
fn record_locks_belong_to_a_process_and_flocks_to_a_file() {
    compare(|directory| {
        let (mut seen, file) = (Vec::new(), File::create(directory.join("file")).unwrap());
        let (fd, kind) = (file.as_raw_fd(), libc::F_WRLCK as i16);
        let lock = |command| c!(fcntl(fd, command, &mut libc::flock { l_type: kind, ..zeroed() }));
        let in_child =
            |call: &dyn Fn() -> Result<i64, i32>| wait(spawn(|| call().err().unwrap_or(0)));
        see!(
            seen,
            in_child(&|| lock(libc::F_SETLK)),
            lock(libc::F_SETLK),
            c!(flock(fd, libc::LOCK_EX))
        );
        see!(seen, in_child(&|| lock(libc::F_SETLK)), in_child(&|| c!(close(fd))));
        see!(seen, in_child(&|| c!(flock(fd, libc::LOCK_EX | libc::LOCK_NB))));
        let waiter = spawn(|| lock(libc::F_SETLKW).map_or(1, |_| 2));
        sleep(TICK);
        see!(seen, c!(waitpid(waiter, null_mut(), libc::WNOHANG)), drop(file), wait(waiter));
        seen
    });
}

#[isolated::test]
fn exec_runs_programs_and_scripts() {
    compare(|directory| {
        let (mut seen, script) = (Vec::new(), directory.join("script"));
        let run = |command: &mut Command| {
            let output = command.current_dir(directory).output().map_err(|error| error.kind())?;
            Ok::<_, std::io::ErrorKind>((output.status.code(), String::from_utf8(output.stdout)))
        };
        fs::write(&script, "#!/bin/sh -e\necho \"$1 $WORD\" | tr a-z A-Z > out\ncat out; exit 3")
            .unwrap();
        see!(seen, run(&mut Command::new(&script)), run(&mut Command::new("/no/such/program")));
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
        see!(seen, run(Command::new(&script).arg("one").env("WORD", "two")));
        see!(seen, run(Command::new("cat").arg0("other").arg("/proc/self/cmdline")));
        see!(seen, run(Command::new("sh").args(["-c", "timeout 0.05 sleep 100; echo $?"])));
        see!(seen, run(&mut Command::new(directory)));
        // This one is linked statically.
        see!(seen, run(Command::new("/sbin/ldconfig").arg("--version")));
        let reopening = "(echo a > /dev/stderr) 2>&1 | cat /dev/stdin";
        see!(seen, run(Command::new("sh").args(["-c", reopening])));
        let [kept, closed] =
            [c!(fcntl(2, libc::F_DUPFD, 8)), c!(fcntl(2, libc::F_DUPFD_CLOEXEC, 9))];
        let probe = "for fd in 8 9; do [ -e /proc/self/fd/$fd ] && echo $fd; done";
        see!(seen, kept, closed, run(Command::new("sh").args(["-c", probe])));
        let from_a_thread = || Command::new("sh").args(["-c", "exit 7"]).exec();
        see!(
            seen,
            wait(spawn(|| scope(|threads| threads.spawn(from_a_thread).join().map_or(1, |_| 2))))
        );
        seen
    });
}

#[isolated::test]
fn a_process_lives_until_its_last_thread_exits() {
    compare(|_| {
        let (mut reader, mut writer) = std::io::pipe().unwrap();
        let child = spawn(|| {
            scope(|scope| {
                scope.spawn(|| {
                    (sleep(TICK), writer.write_all(b"alive"), c!(syscall(libc::SYS_exit, 0)))
                });
                c!(syscall(libc::SYS_exit, 0)).map_or(1, |_| 2)
            })
        });
        drop(writer);
        let mut text = String::new();
        (reader.read_to_string(&mut text).ok(), text, wait(child))
    });
}

#[isolated::test]
fn groups_sessions_and_orphans() {
    compare(|_| {
        let (mut seen, own) = (Vec::new(), i64::from(std::process::id()));
        see!(
            seen,
            c!(setsid()) == Ok(own),
            c!(setsid()),
            c!(getsid(0)) == Ok(own),
            c!(setpgid(0, 0))
        );
        let [first, second] = [(); 2].map(|()| spawn(|| c!(pause()).map_or(1, |_| 2)));
        see!(seen, c!(setpgid(second, first)), c!(setpgid(first, 0)), c!(setpgid(second, first)));
        see!(seen, c!(getpgid(second)) == Ok(first.into()), c!(getpgrp()) == Ok(own));
        see!(
            seen,
            c!(kill(-first, libc::SIGTERM)),
            wait(-first),
            wait(-first),
            c!(kill(-first, 0))
        );
        let ([ready, is_ready], [reader, writer]) = (pipe(), pipe());
        let parent = spawn(|| {
            spawn(|| {
                (c!(prctl(libc::PR_SET_PDEATHSIG, 9)), write_byte(is_ready), c!(pause()), 0).3
            });
            read_byte(ready).map_or(1, |_| 0)
        });
        see!(seen, c!(close(writer)), wait(parent), read_byte(reader));
        seen
    });
}

#[isolated::test]
fn names_limits_and_users() {
    compare(|_| {
        let (mut seen, mut name, mut limit) = (Vec::new(), [0_u8; 16], zeroed::<libc::rlimit>());
        see!(seen, c!(prctl(libc::PR_SET_NAME, c"a name that is too long".as_ptr())));
        see!(seen, c!(prctl(libc::PR_GET_NAME, name.as_mut_ptr())), name);
        see!(seen, c!(syscall(libc::SYS_getrlimit, libc::RLIMIT_NOFILE, &mut limit)));
        see!(seen, c!(syscall(libc::SYS_setrlimit, libc::RLIMIT_NOFILE, &limit)));
        see!(seen, c!(setuid(libc::getuid())), c!(setresgid(u32::MAX, libc::getegid(), u32::MAX)));
        see!(
            seen,
            c!(prctl(libc::PR_CAPBSET_READ, 0)).is_ok(),
            c!(prctl(libc::PR_CAPBSET_READ, 99))
        );
        let mut header = [0_u32; 2];
        see!(seen, c!(syscall(libc::SYS_capget, header.as_mut_ptr(), 0_usize)), header);
        see!(seen, c!(syscall(libc::SYS_capget, header.as_mut_ptr(), [0_u32; 6].as_mut_ptr())));
        let localhost = "localhost:80".to_socket_addrs().unwrap().find(|address| address.is_ipv4());
        see!(
            seen,
            localhost,
            std::env::current_exe().unwrap().file_name(),
            c!(getauxval(libc::AT_PAGESZ))
        );
        seen
    });
}

#[isolated::test]
fn sockets_and_writes_do_not_reach_the_host() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("written-by-a-program");
    let mut bash = Command::new("bash");
    bash.args(["-c", r#"echo a > "$0" && echo a > /dev/tcp/127.0.0.1/$1"#]);
    bash.arg(&file).arg(listener.local_addr().unwrap().port().to_string());
    let output = kernel::simulate(Config::default(), || {
        let machine = control::machine([10, 1, 0, 0].into(), "server");
        control::run(machine, &Program::new(&bash, &control::disk(machine))).unwrap();
        kernel::exited(None);
        control::last_output(machine).concat()
    });
    assert!(output.as_ref().is_ok_and(|text| text.contains("Connection refused")), "{output:?}");
    assert!(listener.accept().is_err() && !file.exists());
}

#[isolated::test]
fn a_file_is_not_written_and_executed_at_once() {
    compare(|directory| {
        let (mut seen, path) = (Vec::new(), directory.join("cat"));
        let start = || Command::new(&path).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let open = || File::options().write(true).open(&path);
        fs::copy("/bin/cat", &path).unwrap();
        let writer = open().unwrap();
        see!(seen, start().map(drop), drop(writer));
        let mut child = start().unwrap();
        // On Linux, `spawn` can return before `execve` has finished. An echo shows that it has.
        child.stdin.as_mut().unwrap().write_all(b"a").unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let name = std::ffi::CString::new(path.to_str().unwrap()).unwrap();
        see!(seen, open().map(drop), c!(truncate(name.as_ptr(), 0)));
        see!(seen, c!(setpgid(child.id() as i32, 0)), child.wait(), open().map(drop));
        seen
    });
}

#[isolated::test]
fn wait_checks_its_options() {
    compare(|_| {
        let (mut seen, child, mut info) = (Vec::new(), spawn(|| 0), zeroed());
        see!(seen, c!(waitpid(child, &mut 0, 0x100)), c!(waitpid(child, &mut 0, libc::__WCLONE)));
        see!(seen, c!(waitid(libc::P_PID, 0, &mut info, libc::WEXITED)));
        see!(seen, c!(waitid(libc::P_ALL, 0, &mut info, libc::WSTOPPED)), wait(child));
        seen
    });
}

#[isolated::test]
fn standard_output_can_be_polled_and_a_map_name_is_checked() {
    compare(|_| {
        let (mut seen, epoll) = (Vec::new(), c!(epoll_create1(0)).unwrap() as i32);
        let mut event =
            libc::epoll_event { events: (libc::EPOLLIN | libc::EPOLLOUT) as u32, u64: 0 };
        see!(seen, c!(epoll_ctl(epoll, libc::EPOLL_CTL_ADD, 1, &mut event)));
        see!(seen, c!(epoll_wait(epoll, &mut event, 1, 0)), { event.events });
        see!(seen, c!(prctl(libc::PR_SET_VMA, 0_usize, 0_usize, 0_usize, c"[name]".as_ptr())));
        seen
    });
}
