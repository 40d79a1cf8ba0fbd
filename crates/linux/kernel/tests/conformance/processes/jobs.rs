//! Stopped processes, orphans, and other processes in `/proc`.

use super::signals::{block, handle, handled, note, set};
use super::{TICK, c, pipe, read_byte, see, spawn, wait, write_byte, zeroed};
use crate::files::c_path;
use crate::program::compare;
use libc::{SIGCHLD, SIGCONT, SIGKILL, SIGSTOP, SIGTERM, SIGTSTP, WCONTINUED, WNOHANG, WUNTRACED};
use std::fs::{self, File};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _};
use std::ptr::null;

fn status(child: i32, options: i32) -> Result<(bool, i32), i32> {
    let mut status = 0;
    c!(waitpid(child, &mut status, options)).map(|pid| (pid != 0, status))
}

/// Returns the name and the state from a process's `stat`, and the number of its fields.
fn state(stat: &File) -> (String, usize) {
    let mut bytes = [0; 1024];
    let len = stat.read_at(&mut bytes, 0).unwrap();
    let fields: Vec<_> = str::from_utf8(&bytes[..len]).unwrap().split(' ').collect();
    (fields[1..3].join(" "), fields.len())
}

/// Waits until a process sleeps.
pub(super) fn wait_for_sleep(pid: i32) {
    while !fs::read_to_string(format!("/proc/{pid}/status")).unwrap().contains("State:\tS") {
        std::thread::sleep(TICK);
    }
}

#[isolated::test]
fn a_stopped_process_waits_for_sigcont() {
    compare(|_| {
        let (mut seen, [reader, writer], mut info) =
            (Vec::new(), pipe(), zeroed::<libc::siginfo_t>());
        let child = spawn(|| read_byte(reader).and_then(|_| c!(raise(SIGSTOP))).map_or(1, |_| 7));
        block(&[SIGCHLD]);
        see!(
            seen,
            c!(kill(child, SIGSTOP)),
            c!(sigwaitinfo(&set(&[SIGCHLD]), &mut info)),
            info.si_code
        );
        see!(seen, status(child, WNOHANG), status(child, WUNTRACED), write_byte(writer));
        std::thread::sleep(TICK);
        see!(seen, status(child, WNOHANG | WUNTRACED), c!(kill(child, SIGCONT)));
        see!(seen, status(child, WUNTRACED), c!(kill(child, SIGCONT)), wait(child));
        for signal in [SIGTERM, SIGKILL] {
            let child = spawn(|| c!(pause()).map_or(1, |_| 2));
            see!(
                seen,
                c!(kill(child, SIGSTOP)),
                status(child, WUNTRACED),
                c!(kill(child, SIGCONT))
            );
            see!(
                seen,
                status(child, WCONTINUED),
                c!(kill(child, SIGSTOP)),
                status(child, WUNTRACED)
            );
            see!(seen, c!(kill(child, signal)));
            if signal == SIGTERM {
                std::thread::sleep(TICK);
                see!(seen, status(child, WNOHANG), c!(kill(child, SIGCONT)));
            }
            see!(seen, wait(child));
        }
        seen
    });
}

#[isolated::test]
fn a_stop_interrupts_epoll_and_spares_an_orphaned_group() {
    compare(|_| {
        let (mut seen, epoll) = (Vec::new(), c!(epoll_create1(0)).unwrap() as i32);
        let child = spawn(|| {
            c!(setpgid(0, 0)).and_then(|_| c!(epoll_wait(epoll, &mut zeroed(), 1, -1))).unwrap_err()
        });
        wait_for_sleep(child);
        see!(seen, c!(kill(child, SIGTSTP)), status(child, WUNTRACED), c!(kill(child, SIGCONT)));
        let orphaned = spawn(|| c!(setsid()).and_then(|_| c!(raise(SIGTSTP))).map_or(1, |_| 2));
        see!(seen, wait(child), status(orphaned, WUNTRACED));
        seen
    });
}

#[isolated::test]
fn a_subreaper_adopts_orphans_and_an_orphaned_group_is_hung_up() {
    compare(|_| {
        let (mut seen, mut flag) = (Vec::new(), 0);
        see!(seen, c!(prctl(libc::PR_SET_CHILD_SUBREAPER, 1_usize)));
        see!(seen, c!(prctl(libc::PR_GET_CHILD_SUBREAPER, &mut flag)), flag);
        let parent = spawn(|| {
            c!(setsid()).unwrap();
            let child =
                spawn(|| c!(setpgid(0, 0)).and_then(|_| c!(raise(SIGSTOP))).map_or(1, |_| 2));
            status(child, WUNTRACED).map_or(1, |_| 0)
        });
        see!(seen, wait(parent), status(-1, 0), status(-1, 0));
        seen
    });
}

#[isolated::test]
fn an_ignored_sigchld_is_never_pending() {
    compare(|_| {
        let mut pending = set(&[]);
        block(&[SIGCHLD]);
        c!(signal(SIGCHLD, libc::SIG_IGN)).unwrap();
        let result = status(spawn(|| 0), 0);
        (result, c!(sigpending(&mut pending)), c!(sigismember(&pending, SIGCHLD)))
    });
}

#[isolated::test]
fn a_group_can_own_a_file_and_choose_its_signal() {
    compare(|_| {
        const F_SETSIG: i32 = 10;
        let (mut seen, [reader, writer], own) = (Vec::new(), pipe(), std::process::id() as i32);
        handle(libc::SIGUSR1, note, libc::SA_RESTART);
        see!(seen, c!(setpgid(0, 0)), c!(fcntl(reader, libc::F_SETOWN, -own)));
        see!(seen, c!(fcntl(reader, libc::F_GETOWN)) == Ok(-i64::from(own)));
        see!(seen, c!(fcntl(reader, F_SETSIG, libc::SIGUSR1)));
        see!(seen, c!(fcntl(reader, libc::F_SETFL, libc::O_ASYNC)), write_byte(writer));
        std::thread::sleep(TICK);
        (seen, handled())
    });
}

#[isolated::test]
fn other_processes_are_in_proc() {
    compare(|directory| {
        let (mut seen, [reader, writer], own) = (Vec::new(), pipe(), std::process::id());
        let child = spawn(|| {
            c!(prctl(libc::PR_SET_NAME, c"child".as_ptr())).unwrap();
            std::env::set_current_dir(directory).unwrap();
            read_byte(reader).map_or(1, |_| 0)
        });
        let path = |name: &str| format!("/proc/{child}/{name}");
        let read = |name| fs::read_to_string(path(name)).unwrap();
        let stat = File::open(path("stat")).unwrap();
        wait_for_sleep(child);
        see!(seen, state(&stat), read("comm"), read("status").contains(&format!("PPid:\t{own}\n")));
        see!(seen, fs::read_link("/proc/self").unwrap().to_str() == Some(&own.to_string()));
        see!(
            seen,
            fs::read_dir("/proc")
                .unwrap()
                .any(|entry| entry.unwrap().file_name() == *child.to_string())
        );
        see!(
            seen,
            fs::read_link(path("cwd")).unwrap() == directory,
            fs::read_dir(path("task")).unwrap().count()
        );
        see!(seen, read("cmdline") == fs::read_to_string("/proc/thread-self/cmdline").unwrap());
        see!(
            seen,
            read("limits").lines().map(|line| (&line[..26], line.len())).collect::<Vec<_>>()
        );
        let end = path(&format!("fd/{reader}"));
        let name = format!("pipe:[{}]", fs::metadata(&end).unwrap().ino());
        see!(seen, fs::read_link(&end).unwrap().to_str() == Some(&name));
        see!(seen, fs::read_link(format!("/dev/fd/{writer}")).unwrap().to_str() == Some(&name));
        see!(
            seen,
            fs::read_to_string(path(&format!("fdinfo/{writer}")))
                .unwrap()
                .lines()
                .take(2)
                .collect::<Vec<_>>()
        );
        see!(seen, c!(kill(child, SIGSTOP)), status(child, WUNTRACED), state(&stat));
        see!(seen, c!(kill(child, SIGCONT)), fs::write(&end, "1"));
        see!(
            seen,
            c!(waitid(libc::P_PID, child as u32, &mut zeroed(), libc::WEXITED | libc::WNOWAIT))
        );
        see!(seen, state(&stat), read("cmdline"), wait(child), fs::exists(path("stat")));
        seen
    });
}

#[isolated::test]
fn the_machine_is_described_in_proc() {
    compare(|_| {
        let (mut seen, read) = (Vec::new(), |path| fs::read_to_string(path).unwrap());
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let (boot, random) = ("/proc/sys/kernel/random/boot_id", "/proc/sys/kernel/random/uuid");
        see!(
            seen,
            read("/proc/net/tcp").contains(&format!("0100007F:{port:04X} 00000000:0000 0A"))
        );
        see!(
            seen,
            read("/proc/mounts").contains(" /proc proc "),
            read("/proc/net/dev").lines().nth(1)
        );
        see!(
            seen,
            read("/proc/self/mountinfo").contains(" / /proc "),
            read("/proc/filesystems").contains("nodev\tproc\n")
        );
        see!(seen, read(boot) == read(boot), read(random) == read(random), read(boot).len());
        see!(seen, read("/sys/class/net/lo/mtu"), read("/proc/vmstat").contains("\npswpin "));
        for table in ["/proc/net/snmp", "/proc/net/netstat"] {
            let widths: Vec<_> = read(table).lines().map(|line| line.split(' ').count()).collect();
            see!(seen, widths.chunks(2).all(|pair| pair[0] == pair[1]));
        }
        see!(seen, read("/proc/net/route").lines().next().map(str::trim_end));
        seen
    });
}

#[isolated::test]
fn execveat_runs_a_descriptor_or_a_relative_path() {
    compare(|directory| {
        let script = directory.join("script");
        fs::write(&script, "#!/bin/sh\nexit 5\n").unwrap();
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
        std::os::unix::fs::symlink("script", directory.join("link")).unwrap();
        let (binary, closing) = (File::open("/bin/false").unwrap(), File::open(&script).unwrap());
        let kept = c!(open(c_path(directory).as_ptr(), libc::O_PATH)).unwrap() as i32;
        let cases = [
            (binary.as_raw_fd(), c"", libc::AT_EMPTY_PATH),
            (binary.as_raw_fd(), c"", 0),
            (closing.as_raw_fd(), c"", libc::AT_EMPTY_PATH),
            (kept, c"link", 0),
            (kept, c"link", libc::AT_SYMLINK_NOFOLLOW),
            (kept, c"link", 1),
        ];
        cases.map(|(fd, path, flags)| {
            let list = [c"name".as_ptr(), null()];
            let run = || c!(syscall(libc::SYS_execveat, fd, path.as_ptr(), &list, 0_usize, flags));
            wait(spawn(|| 100 + run().unwrap_err())) >> 8
        })
    });
}
