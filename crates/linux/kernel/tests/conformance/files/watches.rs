//! inotify, named pipes, seals and splicing.

use super::{c, c_path};
use crate::harness::{compare, see};
use libc::*;
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::os::fd::{AsRawFd as _, FromRawFd as _};
use std::os::unix::fs::{FileExt as _, FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::ptr::null_mut;

fn own(fd: Result<i64, i32>) -> File {
    // SAFETY: the callers pass descriptors that they have just opened.
    unsafe { File::from_raw_fd(fd.unwrap() as i32) }
}

fn watch(instance: &File, path: &Path, mask: u32) -> Result<i64, i32> {
    c!(inotify_add_watch(instance.as_raw_fd(), c_path(path).as_ptr(), mask))
}

/// Returns each unread event's watch, mask and name, and whether it has a cookie.
fn events(mut instance: &File) -> Vec<String> {
    let (mut bytes, mut seen) = ([0; 4096], Vec::new());
    let len = instance.read(&mut bytes).unwrap_or(0);
    let mut rest = &bytes[..len];
    while !rest.is_empty() {
        let word = |at: usize| u32::from_ne_bytes(rest[4 * at..][..4].try_into().unwrap());
        let (name, next) = rest[16..].split_at(word(3) as usize);
        let name = str::from_utf8(name).unwrap().trim_end_matches('\0');
        seen.push(format!("{} {:#x} {name} {} {}", word(0), word(1), word(2) != 0, word(3)));
        rest = next;
    }
    seen
}

fn readiness(file: &File) -> i16 {
    let mut entry = pollfd { fd: file.as_raw_fd(), events: POLLIN | POLLOUT, revents: 0 };
    c!(poll(&mut entry, 1, 0)).unwrap();
    entry.revents
}

#[isolated::test]
fn inotify_reports_changes_in_order() {
    compare(|root| {
        let (mut seen, queue) = (Vec::new(), &own(c!(inotify_init1(IN_NONBLOCK))));
        let [a, b, c, d] = &["a", "b", "c", "d"].map(|name| root.join(name));
        see!(seen, watch(queue, root, IN_ALL_EVENTS), readiness(queue));
        see!(seen, fs::write(a, "text"), readiness(queue), events(queue));
        see!(seen, watch(queue, a, IN_ALL_EVENTS), fs::read(a), events(queue));
        see!(seen, c!(chmod(c_path(a).as_ptr(), 0o600)), events(queue));
        see!(seen, fs::hard_link(a, b), fs::remove_file(b), fs::rename(a, c), events(queue));
        see!(seen, fs::write(b, "new"), fs::rename(b, c), events(queue));
        see!(seen, fs::create_dir(d), watch(queue, d, IN_ALL_EVENTS), fs::remove_dir(d));
        see!(seen, events(queue), watch(queue, c, IN_MODIFY | IN_DELETE_SELF));
        let mut file = File::options().write(true).open(c).unwrap();
        see!(seen, watch(queue, root, IN_DELETE), fs::remove_file(c), events(queue));
        see!(seen, file.write(b"1"), file.write(b"2"), drop(file), events(queue));
        seen
    });
}

#[isolated::test]
fn inotify_checks_its_arguments() {
    compare(|root| {
        let (mut seen, mut queue) = (Vec::new(), &own(c!(inotify_init1(IN_NONBLOCK))));
        let (fd, file, mut unread) = (queue.as_raw_fd(), &root.join("file"), 0);
        see!(seen, c!(inotify_init1(1)), watch(queue, file, IN_OPEN), watch(queue, root, 0));
        see!(seen, watch(queue, root, IN_CREATE | IN_ONESHOT), fs::write(file, ""));
        see!(seen, c!(ioctl(fd, FIONREAD, &mut unread)), unread, queue.read(&mut [0; 16]));
        see!(seen, events(queue), queue.write(b"1"), watch(queue, file, IN_OPEN | IN_ONLYDIR));
        see!(seen, watch(queue, file, IN_OPEN), watch(queue, file, IN_OPEN | IN_MASK_CREATE));
        see!(seen, watch(queue, file, IN_CLOSE | IN_MASK_ADD), fs::read(file));
        see!(seen, c!(inotify_rm_watch(fd, 2)), c!(inotify_rm_watch(fd, 2)), events(queue));
        see!(seen, watch(&File::open(file).unwrap(), root, IN_OPEN));
        seen
    });
}

#[isolated::test]
fn a_named_pipe_connects_its_readers_and_writers() {
    compare(|root| {
        let (mut seen, path, mut bytes) = (Vec::new(), root.join("pipe"), [0; 4]);
        let open = |read, write| {
            File::options().read(read).write(write).custom_flags(O_NONBLOCK).open(&path)
        };
        see!(seen, c!(mkfifo(c_path(&path).as_ptr(), 0o600)), open(false, true).map(drop));
        let mut reader = open(true, false).unwrap();
        let status = reader.metadata().unwrap();
        see!(seen, status.file_type().is_fifo(), status.ino() == path.metadata().unwrap().ino());
        see!(seen, readiness(&reader), reader.read(&mut bytes));
        let [mut first, mut second] = [(); 2].map(|()| open(false, true).unwrap());
        see!(seen, reader.read(&mut bytes), first.write(b"a"), second.write(b"b"), drop(first));
        see!(seen, readiness(&reader), drop(second), readiness(&reader), reader.read(&mut bytes));
        let mut both = open(true, true).unwrap();
        see!(seen, bytes, both.write(b"lost"), readiness(&both), drop((both, reader)));
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| fs::write(&path, "text"));
            see!(seen, fs::read_to_string(&path), writer.join().unwrap());
        });
        seen
    });
}

#[isolated::test]
fn seals_forbid_changes_to_a_memory_file() {
    compare(|_| {
        let [plain, file] =
            [0, MFD_ALLOW_SEALING].map(|flags| own(c!(memfd_create(c"a".as_ptr(), flags))));
        let (mut seen, fd) = (Vec::new(), file.as_raw_fd());
        let seal = |seals: i32| c!(fcntl(fd, F_ADD_SEALS, seals));
        let map = || {
            // SAFETY: the map is new, and is never accessed.
            unsafe { mmap(null_mut(), 1, PROT_WRITE, MAP_SHARED, fd, 0) }
        };
        see!(seen, c!(fcntl(plain.as_raw_fd(), F_ADD_SEALS, F_SEAL_GROW)), file.set_len(8));
        see!(seen, seal(F_SEAL_GROW), file.set_len(9), file.write_at(b"1", 8), file.set_len(4));
        see!(seen, seal(F_SEAL_SHRINK), file.set_len(3), file.write_at(b"1", 0));
        let address = map();
        see!(seen, seal(F_SEAL_WRITE), c!(munmap(address, 1)), seal(F_SEAL_WRITE | F_SEAL_SEAL));
        see!(seen, file.write_at(b"1", 0), map() == MAP_FAILED, seal(F_SEAL_FUTURE_WRITE));
        see!(seen, c!(fcntl(fd, F_GET_SEALS)));
        seen
    });
}

#[isolated::test]
fn data_is_spliced_through_pipes() {
    compare(|root| {
        let (mut seen, path, mut offset) = (Vec::new(), root.join("file"), 1);
        let [(a_reader, a_writer), (b_reader, b_writer)] =
            [(); 2].map(|()| std::io::pipe().unwrap());
        let (a, b) = (
            [a_reader.as_raw_fd(), a_writer.as_raw_fd()],
            [b_reader.as_raw_fd(), b_writer.as_raw_fd()],
        );
        let file = File::create_new(&path).unwrap();
        let (fd, none) = (file.as_raw_fd(), null_mut());
        let part = iovec { iov_base: c"!".as_ptr().cast_mut().cast(), iov_len: 1 };
        see!(seen, (&file).write(b"text"), c!(splice(a[0], none, fd, none, 9, SPLICE_F_NONBLOCK)));
        see!(
            seen,
            c!(splice(fd, &mut offset, a[1], none, 9, 0)),
            offset,
            c!(tee(a[0], b[1], 2, 0))
        );
        see!(seen, c!(vmsplice(b[1], &part, 1, 0)), c!(splice(a[0], none, b[1], none, 9, 0)));
        see!(seen, c!(splice(b[0], &mut 0, fd, none, 9, 0)), c!(splice(fd, none, fd, none, 1, 0)));
        see!(seen, c!(splice(b[0], none, fd, none, 9, 0)), fs::read_to_string(&path));
        seen
    });
}

#[isolated::test]
fn rare_commands_have_answers() {
    compare(|root| {
        const F_SETSIG: i32 = 10;
        const F_GETSIG: i32 = 11;
        const F_GET_RW_HINT: i32 = 1035;
        const F_SET_RW_HINT: i32 = 1036;
        let (file, (pipe, _)) =
            (File::create(root.join("file")).unwrap(), std::io::pipe().unwrap());
        let (socket, counter) = (own(c!(socket(AF_UNIX, SOCK_STREAM, 0))), own(c!(eventfd(0, 0))));
        let (mut seen, fd, mut hint) = (Vec::new(), file.as_raw_fd(), 0_u64);
        see!(seen, c!(fcntl(fd, F_SET_RW_HINT, &3_u64)), c!(fcntl(fd, F_SET_RW_HINT, &9_u64)));
        see!(seen, c!(fcntl(fd, F_GET_RW_HINT, &mut hint)), hint, c!(fcntl(fd, 999)));
        for fd in [fd, pipe.as_raw_fd(), socket.as_raw_fd(), counter.as_raw_fd()] {
            see!(seen, c!(fcntl(fd, F_SETSIG, 99)), c!(fcntl(fd, F_SETSIG, SIGUSR1)));
            see!(seen, c!(fcntl(fd, F_GETSIG)), c!(fcntl(fd, F_GETOWN)), c!(fcntl(fd, F_GETLEASE)));
            for request in [TIOCGPGRP, TCSETS, TIOCSWINSZ, TIOCGSID] {
                see!(seen, c!(ioctl(fd, request, [0_u8; 64].as_mut_ptr())));
            }
        }
        seen
    });
}
