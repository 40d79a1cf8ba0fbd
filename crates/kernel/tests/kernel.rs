//! Programs that know nothing of a simulation: what they see, and that it is the same each time.

#![cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(madsim)))]
#![expect(clippy::disallowed_methods, reason = "what is simulated is called as programs call it")]

use kernel::{Config, control, now, simulate, start};
use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::channel;
use std::time::Duration;
use world::Network;

fn config(seed: u64) -> Config {
    Config { seed, network: Network::default(), sync: Duration::from_millis(1), sources: None }
}

/// A machine with that number.
fn machine(number: u8) -> (kernel::Id, Ipv4Addr) {
    let ip = Ipv4Addr::new(10, 1, 0, number);
    (control::machine(ip, &format!("m{number}"), None), ip)
}

#[test]
fn threads_and_clocks() {
    let run = |seed| {
        simulate(config(seed), || {
            let (send, receive) = channel();
            for number in 0..3u64 {
                let send = send.clone();
                std::thread::spawn(move || {
                    std::thread::sleep(Duration::from_secs(10 - number));
                    send.send(number).expect("somebody listens");
                });
            }
            drop(send);
            let began = std::time::Instant::now();
            let order: Vec<u64> = receive.iter().collect();
            (order, began.elapsed(), now())
        })
    };
    let (order, took, _) = run(1);
    assert_eq!(order, [2, 1, 0]);
    assert!((10..11).contains(&took.as_secs()), "{took:?}");
    assert_eq!(run(1), run(1), "each run is the same");
}

/// SQLite asks this file, and others name files by their process.
#[test]
fn random_bytes_and_process_ids_are_the_same_each_time() {
    let run = |seed| {
        simulate(config(seed), || {
            let mut bytes = [0; 16];
            let random =
                File::open("/dev/urandom").and_then(|mut file| file.read_exact(&mut bytes));
            random.expect("there are always more");
            (bytes, std::process::id())
        })
    };
    assert_eq!(run(1), run(1));
    assert_ne!(run(1).0, run(2).0);
}

#[test]
fn blocking_sockets() {
    let run = |seed| {
        simulate(config(seed), || {
            let (server, ip) = machine(1);
            start(server, move || {
                let listener = TcpListener::bind((ip, 80)).expect("the port is free");
                for stream in listener.incoming() {
                    let mut stream = stream.expect("somebody comes");
                    // Half of the connection ends, and the other half answers.
                    let mut all = String::new();
                    stream.read_to_string(&mut all).expect("it ends");
                    stream.write_all(all.to_uppercase().as_bytes()).expect("it is read");
                }
            });
            std::thread::sleep(Duration::from_millis(1));
            let mut stream = TcpStream::connect("m1:80").expect("it listens");
            stream.write_all(b"hello").expect("there is room");
            stream.shutdown(std::net::Shutdown::Write).expect("it is open");
            let mut answer = String::new();
            stream.read_to_string(&mut answer).expect("it answers");
            let refused = TcpStream::connect((ip, 81)).expect_err("nobody is there").kind();
            assert_eq!(refused, io::ErrorKind::ConnectionRefused);
            control::crash(server);
            let gone = TcpStream::connect((ip, 80)).expect_err("nobody is there").kind();
            assert_eq!(gone, io::ErrorKind::ConnectionRefused);
            (answer, now())
        })
    };
    assert_eq!(run(1).0, "HELLO");
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}

#[test]
fn a_cut_delays_and_a_machine_without_power_says_nothing() {
    simulate(config(1), || {
        let ((server, ip), test) = (machine(1), kernel::Id(0));
        start(server, move || {
            let listener = TcpListener::bind((ip, 80)).expect("the port is free");
            let (mut stream, _) = listener.accept().expect("somebody comes");
            io::copy(&mut stream.try_clone().expect("it is open"), &mut stream)
                .expect("it goes on");
        });
        std::thread::sleep(Duration::from_millis(1));
        let mut stream = TcpStream::connect((ip, 80)).expect("it listens");
        let patience = Some(Duration::from_secs(2));
        stream.set_read_timeout(patience).expect("it is a time");
        control::connect(test, server, false);
        stream.write_all(b"x").expect("there is room");
        let mut byte = [0];
        let silence = stream.read(&mut byte).expect_err("nothing comes").kind();
        assert_eq!(silence, io::ErrorKind::WouldBlock);
        control::connect(test, server, true);
        assert_eq!(stream.read(&mut byte).expect("it comes late"), 1);
        control::lose_power(server, kernel::Loss::Everything);
        let silence = stream.read(&mut byte).expect_err("nothing comes").kind();
        assert_eq!(silence, io::ErrorKind::WouldBlock);
        start(server, || {});
        stream.write_all(b"x").expect("there is room");
        let reset = stream.read(&mut byte).expect_err("nobody knows the connection").kind();
        assert_eq!(reset, io::ErrorKind::ConnectionReset);
    });
}

#[test]
fn datagrams() {
    simulate(config(1), || {
        let (server, ip) = machine(1);
        start(server, move || {
            let socket = UdpSocket::bind((ip, 53)).expect("the port is free");
            let mut buffer = [0; 10];
            let (count, from) = socket.recv_from(&mut buffer).expect("somebody asks");
            socket.send_to(&buffer[..count], from).expect("it is sent");
        });
        let socket = UdpSocket::bind("0.0.0.0:0").expect("a port is free");
        socket.send_to(b"who", (ip, 53)).expect("it is sent");
        let mut buffer = [0; 10];
        assert_eq!(socket.recv_from(&mut buffer).expect("it answers"), (3, (ip, 53).into()));
    });
}

/// As C allows it, and a slice does not.
#[test]
#[expect(unsafe_code, reason = "nobody else hands on a null pointer")]
fn nothing_may_be_nowhere() {
    simulate(config(1), || {
        let (server, ip) = machine(1);
        start(server, move || {
            let socket = UdpSocket::bind((ip, 53)).expect("the port is free");
            let (count, from) = socket.recv_from(&mut [0; 10]).expect("somebody asks");
            socket.send_to(&[count as u8], from).expect("it is sent");
        });
        let socket = UdpSocket::bind("0.0.0.0:0").expect("a port is free");
        socket.connect((ip, 53)).expect("it is only noted");
        // SAFETY: no byte is read there.
        let sent = unsafe { libc::send(socket.as_raw_fd(), std::ptr::null(), 0, 0) };
        assert_eq!(sent, 0);
        let mut answer = [9];
        socket.recv(&mut answer).expect("it answers");
        assert_eq!(answer, [0]);

        let began = now();
        // SAFETY: it looks at none.
        assert_eq!(unsafe { libc::poll(std::ptr::null_mut(), 0, 3_600_000) }, 0);
        let waited = Duration::from_nanos(now() - began);
        assert!((3590..3610).contains(&waited.as_secs()), "an hour of the simulation: {waited:?}");
    });
}

fn folder(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("kernel").join(name);
    let _gone = std::fs::remove_dir_all(&folder);
    std::fs::create_dir_all(folder.join("disk")).expect("there is room");
    folder.join("disk")
}

#[test]
fn a_power_loss_takes_what_was_not_synced() {
    let disk = folder("power");
    let log = disk.join("log");
    simulate(config(1), || {
        let server = control::machine(Ipv4Addr::new(10, 1, 0, 1), "server", Some(&disk));
        for synced in [true, false] {
            let path = log.clone();
            start(server, move || {
                let mut file =
                    OpenOptions::new().create(true).append(true).open(path).expect("it opens");
                file.write_all(b"line\n").expect("there is room");
                if synced {
                    file.sync_data().expect("the disk works");
                }
                std::thread::sleep(Duration::from_secs(1000));
            });
            std::thread::sleep(Duration::from_secs(1));
            let expected = if synced { "line\n" } else { "line\nline\n" };
            assert_eq!(std::fs::read_to_string(&log).expect("it is there"), expected);
            control::crash(server);
            assert_eq!(std::fs::read_to_string(&log).expect("it is there"), expected);
            control::lose_power(server, kernel::Loss::Everything);
            assert_eq!(std::fs::read_to_string(&log).expect("it is there"), "line\n");
        }
    });
}

#[test]
fn disks_fill_up_and_fail() {
    let disk = folder("full");
    let path = disk.join("log");
    simulate(config(1), || {
        let server = control::machine(Ipv4Addr::new(10, 1, 0, 1), "server", Some(&disk));
        let (send, receive) = channel();
        control::fill(server, true);
        control::fail_sync(server);
        start(server, move || {
            let mut file = File::create(path).expect("it opens");
            let full = file.write_all(b"x").expect_err("there is no room").kind();
            let failed = file.sync_all().expect_err("it fails once").raw_os_error();
            send.send((full, failed, file.sync_all().is_ok())).expect("somebody listens");
        });
        let told = receive.recv().expect("it tells");
        assert_eq!(told, (io::ErrorKind::StorageFull, Some(5), true));
    });
}

mod tokio_as_it_is {
    use super::{config, machine, simulate, start};
    use kernel::{control, now};
    use std::time::Duration;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::runtime::Builder;
    use tokio::time::{sleep, timeout};

    fn block_on<T>(run: impl Future<Output = T>) -> T {
        Builder::new_current_thread().enable_all().build().expect("there is room").block_on(run)
    }

    #[test]
    fn an_echo() {
        let run = |seed| {
            simulate(config(seed), || {
                let (server, ip) = machine(1);
                start(server, move || {
                    block_on(async move {
                        let listener = TcpListener::bind((ip, 80)).await.expect("the port is free");
                        loop {
                            let (stream, _) = listener.accept().await.expect("somebody comes");
                            tokio::spawn(async move {
                                let (mut input, mut output) = stream.into_split();
                                let mut all = Vec::new();
                                input.read_to_end(&mut all).await.expect("it ends");
                                output.write_all(&all).await.expect("it is read");
                            });
                        }
                    });
                });
                block_on(async move {
                    sleep(Duration::from_millis(10)).await;
                    let mut all = Vec::new();
                    for client in 0..3u8 {
                        let mut stream = TcpStream::connect("m1:80").await.expect("it listens");
                        all.push(tokio::spawn(async move {
                            stream.write_all(&[client; 10_000]).await.expect("there is room");
                            stream.shutdown().await.expect("it is open");
                            let mut answer = Vec::new();
                            stream.read_to_end(&mut answer).await.expect("it answers");
                            (answer.len(), now())
                        }));
                    }
                    let mut answers = Vec::new();
                    for one in all {
                        answers.push(one.await.expect("no panic"));
                    }
                    control::pause(server, true);
                    let paused = async {
                        let mut stream =
                            TcpStream::connect((ip, 80)).await.expect("the kernel answers");
                        stream.shutdown().await.expect("it is open");
                        stream.read_u8().await
                    };
                    assert!(timeout(Duration::from_secs(5), paused).await.is_err());
                    answers
                })
            })
        };
        let answers = run(7);
        assert!(answers.iter().all(|(count, _)| *count == 10_000), "{answers:?}");
        assert_eq!(run(7), answers);
        assert_ne!(run(8), answers);
    }

    #[test]
    fn files() {
        let path = super::folder("tokio").join("file");
        let run = || {
            simulate(config(3), || {
                block_on(async {
                    tokio::fs::write(&path, b"text").await.expect("there is room");
                    let text = tokio::fs::read_to_string(&path).await.expect("it is there");
                    (text, now())
                })
            })
        };
        let seen = run();
        assert_eq!(seen.0, "text");
        assert_eq!(run(), seen);
    }
}

/// Runs `program` on a machine, cuts its power, and returns the machine's directory.
fn after_power_loss(name: &str, program: fn(&Path) -> io::Result<()>) -> PathBuf {
    let disk = folder(name);
    simulate(config(1), || {
        let server = control::machine(Ipv4Addr::new(10, 1, 0, 1), "server", Some(&disk));
        let ((send, receive), root) = (channel(), disk.clone());
        start(server, move || send.send(program(&root)).expect("the test is waiting"));
        receive.recv().expect("the program ends").expect("the program succeeds");
        control::lose_power(server, kernel::Loss::Everything);
    });
    disk
}

fn write_synced(path: &Path, text: &str) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

/// Replaces `state` in `directory` by a rename, without syncing any directory.
fn replace_state(directory: &Path) -> io::Result<()> {
    write_synced(&directory.join("state"), "old")?;
    write_synced(&directory.join("new"), "new")?;
    std::fs::rename(directory.join("new"), directory.join("state"))
}

fn contents(path: PathBuf) -> Option<String> {
    std::fs::read_to_string(path).ok()
}

#[test]
fn syncing_a_subdirectory_makes_its_renames_durable() {
    let disk = after_power_loss("subdirectory", |root| {
        std::fs::create_dir(root.join("data"))?;
        replace_state(&root.join("data"))?;
        File::open(root.join("data"))?.sync_all()
    });
    assert_eq!(contents(disk.join("data/state")).as_deref(), Some("new"));
}

#[test]
fn syncing_another_directory_does_not() {
    let disk = after_power_loss("wrong-directory", |root| {
        std::fs::create_dir(root.join("data"))?;
        replace_state(root)?;
        File::open(root.join("data"))?.sync_all()
    });
    assert_eq!(contents(disk.join("state")).as_deref(), Some("old"));
}

#[test]
fn a_synced_file_survives_under_a_name_that_was_unlinked() {
    let disk = after_power_loss("unlinked-name", |root| {
        write_synced(&root.join("log"), "first")?;
        std::fs::remove_file(root.join("log"))?;
        write_synced(&root.join("log"), "second")?;
        File::open(root)?.sync_all()
    });
    assert_eq!(contents(disk.join("log")).as_deref(), Some("second"));
}

#[test]
fn both_files_survive_a_log_rotation() {
    let disk = after_power_loss("rotation", |root| {
        write_synced(&root.join("log"), "first")?;
        std::fs::rename(root.join("log"), root.join("log.1"))?;
        write_synced(&root.join("log"), "second")
    });
    assert_eq!(contents(disk.join("log.1")).as_deref(), Some("first"));
    assert_eq!(contents(disk.join("log")).as_deref(), Some("second"));
}

#[test]
fn files_stay_in_a_directory_whose_rename_is_lost() {
    let disk = after_power_loss("renamed-directory", |root| {
        std::fs::create_dir(root.join("staging"))?;
        File::open(root)?.sync_all()?;
        std::fs::rename(root.join("staging"), root.join("live"))?;
        write_synced(&root.join("live/file"), "text")
    });
    assert_eq!(contents(disk.join("staging/file")).as_deref(), Some("text"));
    assert!(!disk.join("live").exists());
}
