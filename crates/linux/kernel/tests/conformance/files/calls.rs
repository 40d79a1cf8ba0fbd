//! File calls and edge cases that neither `paths` nor `sequences` covers.

use super::{c, c_path, compare_transcripts, errno, see};
use crate::harness::{compare, known_gap};
use libc::*;
use std::fs::{self, File, FileTimes};
use std::io::{Read as _, Seek as _, Write as _};
use std::os::fd::{AsRawFd as _, FromRawFd as _};
use std::os::unix::fs::{DirEntryExt as _, FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::ptr::{null, null_mut};
use std::sync::mpsc;
use std::time::{Duration, UNIX_EPOCH};

pub fn create(path: impl AsRef<Path>, text: &str) -> File {
    let mut options = File::options();
    let mut file = options.read(true).write(true).create_new(true).open(path).unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file
}

pub fn contents(file: &File) -> String {
    let mut bytes = vec![0; file.metadata().unwrap().len() as usize];
    file.read_exact_at(&mut bytes, 0).unwrap();
    String::from_utf8(bytes).unwrap()
}

fn link_of(file: &File) -> String {
    format!("/proc/self/fd/{}", file.as_raw_fd())
}

#[isolated::test]
fn an_unlinked_file_stays_open() {
    let seen = compare(|root| {
        let file = create(root.join("file"), "text");
        fs::remove_file(root.join("file")).unwrap();
        file.write_all_at(b"more", 4).unwrap();
        let link = fs::read_link(link_of(&file)).unwrap();
        let reopened = fs::read_to_string(link_of(&file)).unwrap();
        (file.metadata().unwrap().nlink(), link.file_name().unwrap().to_owned(), reopened)
    });
    assert_eq!(seen, (0, "file (deleted)".into(), "textmore".into()));
}

#[isolated::test]
fn an_open_file_follows_the_name_that_it_was_opened_by() {
    let seen = compare(|root| {
        drop(create(root.join("first"), ""));
        fs::hard_link(root.join("first"), root.join("second")).unwrap();
        let files = ["first", "second"].map(|name| File::open(root.join(name)).unwrap());
        fs::rename(root.join("first"), root.join("third")).unwrap();
        files.map(|file| fs::read_link(link_of(&file)).unwrap().file_name().unwrap().to_owned())
    });
    assert_eq!(seen, ["third", "second"]);
}

#[isolated::test]
fn an_unnamed_file_can_be_linked_unless_it_is_exclusive() {
    compare_transcripts(|_| {
        // Not every file system supports `O_TMPFILE`, but tmpfs does.
        let directory = tempfile::tempdir_in("/dev/shm").unwrap();
        let mut seen = Vec::new();
        for flags in [O_TMPFILE, O_TMPFILE | O_EXCL] {
            let mut file =
                File::options().write(true).custom_flags(flags).open(&directory).unwrap();
            file.write_all(b"text").unwrap();
            let (from, to) = (c_path(link_of(&file)), directory.path().join("name"));
            let link =
                || c!(linkat(-1, from.as_ptr(), -1, c_path(&to).as_ptr(), AT_SYMLINK_FOLLOW));
            see!(seen, file.metadata().unwrap().nlink(), fs::read_dir(&directory).unwrap().count());
            see!(seen, link(), fs::read(&to).map_err(errno), fs::remove_file(&to).is_ok(), link());
        }
        seen
    });
}

#[isolated::test]
fn tempfile_persists_a_file() {
    let seen = compare(|root| {
        let mut file = tempfile::NamedTempFile::new_in(root).unwrap();
        file.write_all(b"text").unwrap();
        file.persist_noclobber(root.join("name")).unwrap();
        tempfile::tempfile_in(root).unwrap().write_all(b"gone").unwrap();
        (fs::read_dir(root).unwrap().count(), fs::read_to_string(root.join("name")).unwrap())
    });
    assert_eq!(seen, (1, "text".into()));
}

#[isolated::test]
fn a_memory_file_has_no_name() {
    compare_transcripts(|_| {
        let fd = c!(memfd_create(c"name".as_ptr(), MFD_CLOEXEC)).unwrap() as i32;
        // SAFETY: the descriptor has just been opened, and nothing else owns it.
        let (mut file, mut seen) = (unsafe { File::from_raw_fd(fd) }, Vec::new());
        see!(seen, file.write(b"text"), contents(&file), fs::read_link(link_of(&file)));
        see!(seen, c!(fcntl(fd, F_GETFD)), c!(fcntl(fd, F_GETFL)), c!(fsync(fd)));
        see!(seen, c!(memfd_create(c"name".as_ptr(), 0x100)));
        seen
    });
}

#[isolated::test]
fn holes_can_be_found() {
    compare_transcripts(|_| {
        // The granularity of holes is a page here, but not on every file system.
        let (file, mut seen) = (tempfile::tempfile_in("/dev/shm").unwrap(), Vec::new());
        const MIB: i64 = 1 << 20;
        file.write_all_at(&vec![1; 3 * MIB as usize], 4 * MIB as u64).unwrap();
        file.set_len(1 << 40).unwrap();
        let (fd, punch) = (file.as_raw_fd(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE);
        see!(seen, c!(fallocate(fd, punch, 5 * MIB, MIB)), file.metadata().unwrap().blocks());
        for offset in [-1, 0, 4 * MIB + 1, 5 * MIB, 6 * MIB, 7 * MIB, 1 << 40] {
            see!(seen, c!(lseek(fd, offset, SEEK_DATA)), c!(lseek(fd, offset, SEEK_HOLE)));
        }
        see!(seen, c!(lseek(fd, 0, 9)), c!(fallocate(fd, FALLOC_FL_PUNCH_HOLE, 0, 1)));
        seen
    });
}

#[isolated::test]
fn space_can_be_reserved_and_zeroed() {
    let seen = compare(|root| {
        let file = create(root.join("file"), "some text");
        let fd = file.as_raw_fd();
        // tmpfs cannot zero a range, so this does the same in two steps there.
        if c!(fallocate(fd, FALLOC_FL_ZERO_RANGE, 5, 6)) == Err(EOPNOTSUPP) {
            file.set_len(5).and_then(|()| file.set_len(11)).unwrap();
        }
        let zeroed = contents(&file);
        let result = c!(posix_fallocate(fd, 0, 1 << 20));
        let metadata = file.metadata().unwrap();
        (zeroed, result, metadata.len(), metadata.blocks() * 512 >= 1 << 20)
    });
    assert_eq!(seen, ("some \0\0\0\0\0\0".into(), Ok(0), 1 << 20, true));
}

#[isolated::test]
fn vectored_calls_take_flags() {
    compare_transcripts(|root| {
        let (mut file, mut seen) = (create(root.join("file"), "text"), Vec::new());
        let mut bytes = *b"ab";
        let (fd, part) =
            (file.as_raw_fd(), iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: 2 });
        for (offset, flags) in [(1, 0), (-1, RWF_DSYNC), (0, RWF_APPEND), (-2, 0), (0, 1 << 30)] {
            see!(seen, c!(pwritev2(fd, &part, 1, offset, flags)), contents(&file));
            see!(seen, file.stream_position());
        }
        see!(seen, c!(preadv2(fd, &part, 1, -1, 0)), c!(preadv2(fd, &part, 1, 0, 0)), bytes);
        see!(seen, c!(preadv(fd, &part, 2000, 0)), c!(pread(fd, null_mut(), 1, 0)));
        seen
    });
}

#[isolated::test]
fn sendfile_copies_to_files_and_sockets() {
    compare_transcripts(|root| {
        let (mut from, to) =
            (create(root.join("from"), "some text"), create(root.join("to"), "> "));
        let (sender, mut receiver) = UnixStream::pair().unwrap();
        let (mut offset, mut text, mut seen) = (2, String::new(), Vec::new());
        for target in [to.as_raw_fd(), sender.as_raw_fd()] {
            see!(seen, c!(sendfile(target, from.as_raw_fd(), &mut offset, 3)), offset);
            see!(seen, from.rewind(), c!(sendfile(target, from.as_raw_fd(), null_mut(), 99)));
            see!(seen, c!(sendfile(target, from.as_raw_fd(), null_mut(), 99)));
        }
        see!(seen, from.rewind(), std::io::copy(&mut from, &mut &sender), drop(sender));
        see!(seen, receiver.read_to_string(&mut text), text, contents(&to));
        seen
    });
}

#[isolated::test]
fn syncs_and_advice_check_their_arguments() {
    compare_transcripts(|root| {
        let (file, directory) = (create(root.join("file"), "text"), File::open(root).unwrap());
        let path = File::options().read(true).custom_flags(O_PATH).open(root).unwrap();
        let (device, socket) = (File::open("/dev/null").unwrap(), UnixStream::pair().unwrap().0);
        let mut seen = Vec::new();
        let files = [&file, &directory, &path, &device].map(File::as_raw_fd);
        for fd in files.into_iter().chain([socket.as_raw_fd(), -1]) {
            see!(seen, c!(fsync(fd)), c!(fdatasync(fd)), c!(ftruncate(fd, 9)));
            see!(seen, c!(sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE)), c!(isatty(fd)));
            see!(seen, c!(pread(fd, null_mut(), 0, 0)), c!(lseek(fd, 0, SEEK_SET)));
            see!(seen, c!(preadv(fd, &iovec { iov_base: null_mut(), iov_len: 0 }, 1, 0)));
        }
        let fd = file.as_raw_fd();
        see!(seen, c!(sync_file_range(fd, -1, 0, 0)), c!(sync_file_range(fd, 0, 0, 8)));
        see!(
            seen,
            c!(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED)),
            c!(posix_fadvise(fd, 0, 0, 99))
        );
        see!(seen, c!(readahead(fd, 0, 9)), c!(syncfs(-1)), c!(flock(fd, 0)));
        let mut unread = 0;
        see!(seen, c!(ioctl(fd, FIONREAD, &mut unread)), unread);
        seen
    });
}

#[isolated::test]
fn modes_and_owners_can_be_set() {
    compare_transcripts(|root| {
        let (file, path) = (create(root.join("file"), ""), root.join("file"));
        let (name, mut seen) = (c_path(&path), Vec::new());
        let mode = || format!("{:o}", file.metadata().unwrap().mode());
        see!(seen, file.set_permissions(fs::Permissions::from_mode(0o1754)), mode());
        see!(seen, c!(chmod(name.as_ptr(), 0o640)), mode(), c!(access(name.as_ptr(), X_OK)));
        let (user, group) = (c!(geteuid()).unwrap() as u32, c!(getegid()).unwrap() as u32);
        see!(seen, c!(chown(name.as_ptr(), user, group)), c!(lchown(name.as_ptr(), !0, !0)));
        see!(seen, c!(fchown(file.as_raw_fd(), user, !0)), file.metadata().unwrap().uid() == user);
        see!(seen, c!(access(name.as_ptr(), 8)), c!(chmod(null(), 0)));
        seen
    });
}

#[isolated::test]
fn times_can_be_set_and_follow_changes() {
    compare_transcripts(|root| {
        let (file, mut seen) = (create(root.join("file"), ""), Vec::new());
        let (directory, name) = (File::open(root).unwrap(), c_path(root.join("file")));
        let past = UNIX_EPOCH + Duration::new(1_000_000, 5000);
        let times = || file.metadata().map(|m| (m.atime(), m.mtime(), m.mtime_nsec())).unwrap();
        see!(seen, file.set_times(FileTimes::new().set_accessed(past).set_modified(past)), times());
        let set = |nanos| {
            let times = [
                timespec { tv_sec: 7, tv_nsec: UTIME_OMIT },
                timespec { tv_sec: 8, tv_nsec: nanos },
            ];
            c!(utimensat(AT_FDCWD, name.as_ptr(), times.as_ptr(), 0))
        };
        see!(seen, set(0), times(), set(-1), set(1_000_000_000), set(UTIME_OMIT), times());
        let is_recent = |file: &File| {
            let age = file.metadata().unwrap().modified().unwrap().elapsed();
            age.unwrap_or_default() < Duration::from_secs(3600)
        };
        see!(seen, is_recent(&file), file.write_at(b"x", 0), is_recent(&file));
        see!(
            seen,
            set(0),
            file.set_len(0),
            is_recent(&file),
            set(0),
            set(UTIME_NOW),
            is_recent(&file)
        );
        see!(seen, directory.set_modified(past), is_recent(&directory));
        see!(seen, fs::remove_file(root.join("file")), is_recent(&directory));
        seen
    });
}

#[isolated::test]
fn all_forms_of_stat_agree() {
    let seen = compare(|root| {
        let (file, other) = (create(root.join("file"), "text"), create(root.join("other"), ""));
        fs::hard_link(root.join("file"), root.join("twin")).unwrap();
        let (new, old) = (file.metadata().unwrap(), rustix::fs::stat(root.join("twin")).unwrap());
        let mut entries = fs::read_dir(root).unwrap().map(Result::unwrap);
        let entry = entries.find(|entry| entry.file_name() == "twin").unwrap();
        let space = rustix::fs::fstatvfs(&file).unwrap();
        [
            (new.dev(), new.ino(), new.mode()) == (old.st_dev, old.st_ino, old.st_mode),
            (new.mtime(), new.ctime(), new.len())
                == (old.st_mtime, old.st_ctime, old.st_size as u64),
            rustix::fs::fstat(&file).unwrap().st_nlink == 2,
            entry.ino() == new.ino() && other.metadata().unwrap().ino() != new.ino(),
            space.f_bavail > 0 && space.f_namemax == rustix::fs::statvfs(root).unwrap().f_namemax,
            rustix::fs::fstat(UnixStream::pair().unwrap().0).unwrap().st_mode & S_IFMT == S_IFSOCK,
        ]
    });
    assert_eq!(seen, [true; 6]);
}

#[cfg(target_arch = "x86_64")]
#[isolated::test]
fn the_older_calls_work() {
    compare_transcripts(|root| {
        let [a, b, d] = ["a", "b", "d"].map(|name| c_path(root.join(name)));
        let ([a, b, d], mut seen) = ([a.as_ptr(), b.as_ptr(), d.as_ptr()], Vec::new());
        let (mut status, mut text) = ([0_u64; 18], [0_u8; 9]);
        let close = |fd: i64| c!(close(fd as i32));
        see!(seen, c!(syscall(SYS_creat, a, 0o600)).map(close), c!(syscall(SYS_link, a, b)));
        see!(seen, c!(syscall(SYS_unlink, b)), c!(syscall(SYS_symlink, c"a".as_ptr(), b)));
        see!(seen, c!(syscall(SYS_open, b, O_RDWR)).map(close), c!(syscall(SYS_access, b, W_OK)));
        see!(seen, c!(syscall(SYS_readlink, b, text.as_mut_ptr(), 9)), text);
        see!(seen, c!(syscall(SYS_lstat, b, status.as_mut_ptr())), status[6]);
        for (call, times) in [(SYS_utime, [1_i64, 2, 0, 0]), (SYS_utimes, [3, 4, 5, 6])] {
            see!(seen, c!(syscall(call, b, times.as_ptr())));
            see!(seen, c!(syscall(SYS_stat, b, status.as_mut_ptr())), &status[9..13]);
        }
        see!(seen, c!(syscall(SYS_mkdir, d, 0o700)), c!(syscall(SYS_rename, a, d)));
        see!(seen, c!(syscall(SYS_rmdir, d)), c!(syscall(SYS_mknod, d, S_IFSOCK | 0o600, 0)));
        see!(seen, c!(syscall(SYS_open, d, O_RDWR)));
        seen
    });
}

#[isolated::test]
fn a_listing_survives_the_removal_of_its_entries() {
    let seen = compare(|root| {
        // This takes several calls of `getdents64`.
        (0..600).for_each(|n| drop(create(root.join(format!("{n:0100}")), "")));
        let directory = File::open(root).unwrap();
        let small = c!(syscall(SYS_getdents64, directory.as_raw_fd(), [0_u8; 8].as_mut_ptr(), 8));
        let remove = |entry: fs::DirEntry| fs::remove_file(entry.path()).unwrap();
        let removed = fs::read_dir(root).unwrap().map(Result::unwrap).map(remove).count();
        (small, removed, fs::read_dir(root).unwrap().count())
    });
    assert_eq!(seen, (Err(EINVAL), 600, 0));
}

fn record_lock(file: &File, command: i32, kind: i32, start: i64, len: i64) -> Result<flock, i32> {
    let mut lock = flock { l_type: kind as i16, l_whence: 0, l_start: start, l_len: len, l_pid: 0 };
    c!(fcntl(file.as_raw_fd(), command, &raw mut lock)).map(|_| lock)
}

#[isolated::test]
fn record_locks_split_and_merge() {
    compare_transcripts(|root| {
        let (holder, mut seen) = (create(root.join("file"), ""), Vec::new());
        let other = File::open(root.join("file")).unwrap();
        let holder_of = |byte| {
            let lock = record_lock(&other, F_OFD_GETLK, F_WRLCK, byte, 1).unwrap();
            (lock.l_type, lock.l_start, lock.l_len, lock.l_pid == std::process::id() as i32)
        };
        let changes = [(F_WRLCK, 0, 4), (F_WRLCK, 4, 0), (F_RDLCK, 2, 3), (F_UNLCK, 3, 1)];
        for (kind, start, len) in
            changes.into_iter().chain([(F_RDLCK, 4, -1), (F_RDLCK, i64::MAX, 2)])
        {
            see!(
                seen,
                record_lock(&holder, F_SETLK, kind, start, len).err(),
                [0, 2, 3, 9].map(holder_of)
            );
        }
        // Closing any descriptor of the file releases the process's locks.
        see!(seen, fs::read(root.join("file")), holder_of(0));
        seen
    });
}

#[isolated::test]
fn a_lock_waits_for_its_holder() {
    let seen = compare(|root| {
        let flock = |file: &File| c!(flock(file.as_raw_fd(), LOCK_EX)).is_ok();
        let record = |file: &File| record_lock(file, F_OFD_SETLKW, F_WRLCK, 0, 0).is_ok();
        [flock as fn(&File) -> bool, record].map(|lock| {
            let [first, second] = [(); 2].map(|()| File::create(root.join("lock")).unwrap());
            let (sender, receiver) = mpsc::channel();
            assert!(lock(&first));
            std::thread::scope(|scope| {
                scope.spawn(|| sender.send(lock(&second)));
                let early = receiver.recv_timeout(Duration::from_millis(20)).ok();
                drop(first);
                (early, receiver.recv().unwrap())
            })
        })
    });
    assert_eq!(seen, [(None, true); 2]);
}

#[isolated::test]
fn devices_behave() {
    compare_transcripts(|_| {
        let mut seen = Vec::new();
        for name in ["/dev/null", "/dev/zero", "/dev/full", "/dev/urandom"] {
            let mut device = File::options().read(true).write(true).open(name).unwrap();
            let (mut bytes, metadata) = ([1; 16], device.metadata().unwrap());
            see!(seen, metadata.file_type().is_char_device(), metadata.rdev());
            see!(seen, device.read(&mut bytes), bytes == [0; 16], bytes == [1; 16]);
            see!(seen, device.write(&[]).map_err(errno), device.stream_position());
        }
        seen
    });
}

#[isolated::test]
fn the_files_of_the_host_can_be_read() {
    let seen = compare(|_| {
        let names = fs::read_dir("src/fs").unwrap().map(|entry| entry.unwrap().file_name());
        let mut names: Vec<_> = names.collect();
        names.sort();
        let places = [std::env::current_dir(), std::env::current_exe(), fs::canonicalize("src/..")];
        // A program sees the package and its build at fixed paths.
        let [directory, binary, parent] = places.map(Result::unwrap);
        let places = (directory == parent, binary.file_name().map(ToOwned::to_owned));
        (fs::read_to_string("Cargo.toml").unwrap(), names, places)
    });
    assert!(seen.0.contains("kernel") && !seen.1.is_empty());
}

#[isolated::test]
fn known_gaps() {
    known_gap("an existing map of a host file does not show later writes", |_| {
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("mapped-host-file");
        if kernel::here().is_none() {
            fs::write(&path, "a").unwrap();
        }
        let file = File::open(&path).unwrap();
        // SAFETY: the map is new, and its first byte is within the file when it is read.
        unsafe {
            let map = mmap(null_mut(), 1, PROT_READ, MAP_SHARED, file.as_raw_fd(), 0).cast::<u8>();
            let before = map.read_volatile();
            File::options().write(true).open(&path).unwrap().write_all(&[before + 1]).unwrap();
            map.read_volatile() - before
        }
    });
    known_gap("a closure lacks most of /proc", |_| Path::new("/proc/self/maps").exists());
    known_gap("splice refuses sockets, so that callers fall back to read and write", |_| {
        let (_reader, writer) = std::io::pipe().unwrap();
        let (socket, mut peer) = UnixStream::pair().unwrap();
        peer.write_all(b"text").unwrap();
        c!(splice(socket.as_raw_fd(), null_mut(), writer.as_raw_fd(), null_mut(), 4, 0))
    });
}
