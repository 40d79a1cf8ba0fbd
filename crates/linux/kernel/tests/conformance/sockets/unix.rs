//! Unix domain sockets.

use super::sys::{Fd, Name, own, pipe, socket, socketpair};
use super::{compare, see};
use libc::*;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::thread::scope;

#[isolated::test]
fn a_path_outlives_its_socket() {
    compare(|log, directory| {
        let (path, moved) = (directory.join("socket"), directory.join("moved"));
        let (name, new) = (Name::unix(&path), || socket(AF_UNIX, SOCK_STREAM).unwrap());
        let (listener, client) = (new(), new());
        see!(log: client.connect(&name), listener.bind(&name), client.connect(&name));
        see!(log: path.metadata().unwrap().file_type().is_socket(), new().bind(&name));
        see!(log: listener.listen(1), client.connect(&name), client.peer(), client.local());
        see!(log: listener.accept(0).map(|(fd, peer)| (fd.local(), peer)));
        see!(log: socket(AF_UNIX, SOCK_DGRAM).unwrap().connect(&name));
        std::fs::rename(&path, &moved).unwrap();
        let moved = Name::unix(&moved);
        see!(log: new().connect(&name), new().connect(&moved), drop(listener));
        see!(log: new().connect(&moved), new().bind(&moved), new().bind(&name));
        see!(log: new().connect(&Name::unix(directory)));
    });
}

fn set_mode(fd: &Fd, mode: u32) -> i32 {
    // SAFETY: the call takes no pointer.
    unsafe { fchmod(fd.raw(), mode) }
}

fn mode_of(fd: &Fd) -> (i32, u32) {
    // SAFETY: all zeros is a valid `stat`, which is all that the call writes.
    unsafe {
        let mut status: stat = std::mem::zeroed();
        (fstat(fd.raw(), &raw mut status), status.st_mode)
    }
}

#[isolated::test]
fn a_name_gets_the_mode_that_its_socket_has_at_bind() {
    compare(|log, directory| {
        let path = directory.join("socket");
        let listener = socket(AF_UNIX, SOCK_STREAM).unwrap();
        see!(log: mode_of(&listener), set_mode(&listener, 0o500), mode_of(&listener));
        see!(log: listener.bind(&Name::unix(&path)), set_mode(&listener, 0o700));
        see!(log: mode_of(&listener), path.metadata().unwrap().mode());
    });
}

#[isolated::test]
fn the_ends_of_a_pipe_share_their_mode_and_those_of_a_socket_pair_do_not() {
    compare(|log, _| {
        for [one, other] in [pipe(0), socketpair(SOCK_STREAM)] {
            see!(log: mode_of(&one), set_mode(&one, 0o640), mode_of(&one), mode_of(&other));
        }
    });
}

#[isolated::test]
fn a_full_backlog_blocks_a_connect() {
    compare(|log, directory| {
        let name = Name::unix(&directory.join("socket"));
        let new = |flags| socket(AF_UNIX, SOCK_STREAM | flags).unwrap();
        let listener = new(0);
        see!(log: listener.bind(&name), listener.listen(0), new(0).connect(&name));
        see!(log: new(SOCK_NONBLOCK).connect(&name));
        scope(|scope| {
            let blocked = scope.spawn(|| new(0).connect(&name));
            see!(log: super::pause(10), listener.accept(0), blocked.join().unwrap());
        });
    });
}

#[isolated::test]
fn a_writer_waits_for_the_reader() {
    compare(|log, _| {
        for kind in [SOCK_STREAM, SOCK_DGRAM, SOCK_SEQPACKET] {
            let [a, b] = socketpair(kind);
            scope(|scope| {
                scope
                    .spawn(|| (0..20).map(|byte| a.write(&[byte; 50_000]).unwrap()).sum::<usize>());
                for _ in 0..20 {
                    see!(log: b.recv(50_000, MSG_WAITALL).map(|got| (got.len, got.bytes[49_999])));
                }
            });
        }
    });
}

#[isolated::test]
fn credentials_name_the_peer() {
    compare(|log, _| {
        let [a, _b] = socketpair(SOCK_STREAM);
        let (uid, gid) = (rustix::process::getuid().as_raw(), rustix::process::getgid().as_raw());
        let own = [std::process::id(), uid, gid].map(|id| id as i32);
        see!(log: a.get_words(SOL_SOCKET, SO_PEERCRED).unwrap() == own);
        see!(log: socket(AF_UNIX, SOCK_STREAM).unwrap().get_words(SOL_SOCKET, SO_PEERCRED));
    });
}

#[isolated::test]
fn descriptors_can_be_passed() {
    compare(|log, _| {
        for (kind, room) in [(SOCK_STREAM, 64), (SOCK_DGRAM, 64), (SOCK_STREAM, 0)] {
            let ([a, b], [reader, writer]) = (socketpair(kind), pipe(O_NONBLOCK));
            let rights = [(SOL_SOCKET, SCM_RIGHTS, writer.raw().to_ne_bytes().to_vec())];
            see!(log: a.send(b"with", None, &rights), a.write(b"without"), drop(writer));
            see!(log: reader.read(1));
            let mut message = b.recv_control(99, MSG_CMSG_CLOEXEC, room).unwrap();
            for (_, _, data) in message.control.drain(..) {
                let passed = own(i32::from_ne_bytes(data.try_into().unwrap()) as usize);
                see!(log: passed.write(b"x"), passed.fcntl(F_GETFD, 0));
            }
            see!(log: message, reader.read(1), reader.read(1));
        }
    });
}
