//! The network between machines, and its faults.

use kernel::{Activity, Config, Id, Loss, control, now, simulate, start};
use libc::{IPPROTO_TCP, SOL_SOCKET};
use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::sync::mpsc::channel;
use std::thread::{self, sleep};
use std::time::Duration;
use world::Network;

const IP: Ipv4Addr = Ipv4Addr::new(10, 1, 0, 1);

fn run_on<T: Send + 'static>(seed: u64, network: Network, body: fn(Id) -> T) -> T {
    let deadline = Some(Duration::from_secs(120));
    let config = Config { seed, network, deadline, ..Config::default() };
    simulate(config, move || body(control::machine(IP, "server"))).unwrap_or_else(|h| panic!("{h}"))
}

/// Runs a body on the test's machine, and passes it the id of a second machine at [`IP`].
fn run(body: fn(Id)) {
    run_on(1, Network::default(), body);
}

fn faulty() -> Network {
    Network { loss: 100, delay: 100, duplicate: 100, ..Network::default() }
}

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Starts a process, and gives it time to bind its sockets.
fn serve(machine: Id, process: impl FnOnce() + Send + 'static) {
    start(machine, process);
    sleep(millis(1));
}

fn idle() {
    sleep(Duration::from_secs(100_000));
}

/// Starts a server that handles each connection on a thread, and connects to it.
fn connect(server: Id, handler: fn(TcpStream)) -> TcpStream {
    serve(server, move || {
        for stream in TcpListener::bind(("::", 80)).unwrap().incoming() {
            thread::spawn(move || handler(stream.unwrap()));
        }
    });
    TcpStream::connect((IP, 80)).unwrap()
}

fn echo(stream: TcpStream) {
    io::copy(&mut &stream, &mut &stream).ok();
}

fn read(mut stream: &TcpStream) -> Result<usize, ErrorKind> {
    stream.read(&mut [0; 100]).map_err(|error| error.kind())
}

/// Returns the result of an action, and the whole seconds that it took.
fn timed<T>(action: impl FnOnce() -> T) -> (T, u64) {
    let start = now();
    (action(), (now() - start) / 1_000_000_000)
}

fn set(socket: &impl AsRawFd, level: i32, name: i32, value: i32) {
    let (fd, value) = (socket.as_raw_fd(), (&raw const value).cast());
    // SAFETY: `value` points to four readable bytes.
    assert_eq!(unsafe { libc::setsockopt(fd, level, name, value, 4) }, 0);
}

#[isolated::test]
fn a_stream_survives_faults_and_repeats_with_its_seed() {
    let transfer = |seed| {
        run_on(seed, faulty(), |server| {
            let (stream, sent) = (connect(server, echo), b"0123456789ab\n".repeat(30_000));
            let mut received = Vec::new();
            thread::scope(|scope| {
                scope.spawn(|| (&stream).write_all(&sent).and(stream.shutdown(Shutdown::Write)));
                scope.spawn(|| {
                    for (from, to) in [(Id::TEST, server), (server, Id::TEST)].repeat(3) {
                        control::connect(from, to, false);
                        sleep(millis(300));
                        control::connect(from, to, true);
                        sleep(millis(150));
                    }
                });
                (&stream).read_to_end(&mut received).unwrap();
            });
            assert!(received == sent);
            now()
        })
    };
    let times: Vec<_> = (0..8).map(transfer).collect();
    assert_eq!(transfer(0), times[0]);
    assert!(times.iter().any(|time| *time != times[0]));
}

#[isolated::test]
fn corks_and_water_marks_lose_nothing_under_faults() {
    for seed in 0..8 {
        run_on(seed, faulty(), |server| {
            let (stream, sent) = (connect(server, echo), b"0123456789ab\n".repeat(30_000));
            set(&stream, IPPROTO_TCP, libc::TCP_CORK, 1);
            set(&stream, IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT, 5000);
            set(&stream, SOL_SOCKET, libc::SO_RCVLOWAT, 100_000);
            let mut received = Vec::new();
            thread::scope(|scope| {
                scope.spawn(|| {
                    sent.chunks(999).for_each(|chunk| (&stream).write_all(chunk).unwrap());
                    stream.shutdown(Shutdown::Write)
                });
                (&stream).read_to_end(&mut received).unwrap();
            });
            assert!(received == sent);
        });
    }
}

#[isolated::test]
fn a_cork_sends_full_segments_at_once_and_the_rest_after_200_ms() {
    run(|server| {
        let mut stream = connect(server, echo);
        set(&stream, IPPROTO_TCP, libc::TCP_CORK, 1);
        let start = now();
        stream.write_all(&[0; 1500]).unwrap();
        let fifths = [1448, 52].map(|len| {
            stream.read_exact(&mut vec![0; len]).unwrap();
            (now() - start) / 200_000_000
        });
        assert_eq!(fifths, [0, 1]);
    });
}

#[isolated::test]
fn some_writes_arrive_in_two_parts() {
    run(|server| {
        let mut stream = connect(server, echo);
        let whole = (0..100).filter(|_| {
            stream.write_all(&[1; 100]).unwrap();
            let first = read(&stream).unwrap();
            stream.read_exact(&mut vec![0; 100 - first]).unwrap();
            first == 100
        });
        assert!((50..100).contains(&whole.count()));
    });
}

#[isolated::test]
fn transfers_are_logged_with_their_peer() {
    run(|server| {
        let mut stream = connect(server, echo);
        stream.write_all(b"x").and(stream.read_exact(&mut [0])).unwrap();
        let records = control::records();
        let log: Vec<_> =
            records.iter().map(|r| (r.machine, r.activity, r.peer, &*r.text)).collect();
        let expected = [
            (Id::TEST, Activity::Send, Some(server), "\"x\""),
            (server, Activity::Receive, Some(Id::TEST), "\"x\""),
            (server, Activity::Send, Some(Id::TEST), "\"x\""),
            (Id::TEST, Activity::Receive, Some(server), "\"x\""),
        ];
        assert_eq!(log, expected);
    });
}

#[isolated::test]
fn a_crash_closes_connections_and_resets_those_with_unread_data() {
    run(|server| {
        let quiet = connect(server, |_stream| idle());
        let mut unread = TcpStream::connect((IP, 80)).unwrap();
        unread.write_all(b"x").unwrap();
        sleep(millis(50));
        control::crash(server);
        assert_eq!((read(&quiet), read(&unread)), (Ok(0), Err(ErrorKind::ConnectionReset)));
        assert_eq!(TcpStream::connect((IP, 80)).unwrap_err().kind(), ErrorKind::ConnectionRefused);
        // The port is in use by the closed connection, but std sets `SO_REUSEADDR`.
        connect(server, echo);
    });
}

#[isolated::test]
fn a_paused_process_still_has_its_connections_accepted() {
    run(|server| {
        connect(server, echo);
        control::pause(server, true);
        let mut stream = TcpStream::connect((IP, 80)).unwrap();
        stream.set_read_timeout(Some(millis(2000))).and(stream.write_all(b"x")).unwrap();
        assert_eq!(timed(|| read(&stream)), (Err(ErrorKind::WouldBlock), 2));
        control::pause(server, false);
        assert_eq!(read(&stream), Ok(1));
    });
}

#[isolated::test]
fn a_cut_delays_and_a_power_loss_is_silent() {
    run(|server| {
        let mut stream = connect(server, echo);
        stream.set_read_timeout(Some(millis(2000))).unwrap();
        control::connect(Id::TEST, server, false);
        stream.write_all(b"x").unwrap();
        assert_eq!(read(&stream), Err(ErrorKind::WouldBlock));
        control::connect(Id::TEST, server, true);
        assert_eq!(read(&stream), Ok(1));
        // Let the last ACK arrive now. The restarted machine would answer it with a reset.
        sleep(millis(50));
        control::lose_power(server, &Loss::Everything);
        serve(server, idle);
        assert_eq!(read(&stream), Err(ErrorKind::WouldBlock));
        stream.write_all(b"x").unwrap();
        assert_eq!(read(&stream), Err(ErrorKind::ConnectionReset));
    });
}

#[isolated::test]
fn a_slow_link_adds_latency() {
    run(|server| {
        let mut stream = connect(server, echo);
        control::set_slow_links([((server, Id::TEST), 3_000_000_000)].into());
        stream.write_all(b"x").unwrap();
        assert_eq!(timed(|| read(&stream)), (Ok(1), 3));
    });
}

/// The times are those of `tcp(7)` and of the kernel's documentation of `tcp_retries2`.
#[isolated::test]
fn an_unreachable_peer_times_out() {
    run(|server| {
        let [mut patient, mut hasty] =
            [connect(server, echo), TcpStream::connect((IP, 80)).unwrap()];
        control::connect(server, Id::TEST, false);
        for ip in [IP, Ipv4Addr::new(10, 1, 0, 99)] {
            let attempt = || TcpStream::connect((ip, 80)).unwrap_err().kind();
            assert_eq!(timed(attempt), (ErrorKind::TimedOut, 127));
        }
        set(&hasty, IPPROTO_TCP, libc::TCP_USER_TIMEOUT, 5000);
        hasty.write_all(b"x").unwrap();
        assert!(matches!(timed(|| read(&hasty)), (Err(ErrorKind::TimedOut), 4..=5)));
        patient.write_all(b"x").unwrap();
        assert_eq!(timed(|| read(&patient)), (Err(ErrorKind::TimedOut), 924));
    });
}

#[isolated::test]
fn keepalive_finds_a_dead_peer_and_spares_a_live_one() {
    run(|server| {
        let streams = [connect(server, echo), TcpStream::connect((IP, 80)).unwrap()];
        for (stream, count) in streams.iter().zip([2, 100]) {
            set(stream, SOL_SOCKET, libc::SO_KEEPALIVE, 1);
            set(stream, IPPROTO_TCP, libc::TCP_KEEPIDLE, 10);
            set(stream, IPPROTO_TCP, libc::TCP_KEEPINTVL, 3);
            set(stream, IPPROTO_TCP, libc::TCP_KEEPCNT, count);
        }
        sleep(millis(100_500));
        control::lose_power(server, &Loss::Everything);
        assert_eq!(timed(|| read(&streams[0])), (Err(ErrorKind::TimedOut), 15));
        serve(server, idle);
        assert!(matches!(timed(|| read(&streams[1])), (Err(ErrorKind::ConnectionReset), ..=3)));
    });
}

#[isolated::test]
fn a_blocked_writer_waits_for_a_live_peer_and_is_reset_by_a_restarted_one() {
    run(|server| {
        let mut stream = connect(server, |_stream| idle());
        let writer = thread::spawn(move || stream.write_all(&vec![0; 1 << 20]).unwrap_err().kind());
        sleep(Duration::from_secs(5000));
        assert!(!writer.is_finished());
        control::lose_power(server, &Loss::Everything);
        serve(server, idle);
        assert_eq!(writer.join().unwrap(), ErrorKind::ConnectionReset);
    });
}

#[isolated::test]
fn loopback_and_unix_names_are_private_to_a_machine() {
    run(|server| {
        let name = || SocketAddr::from_abstract_name("name").unwrap();
        serve(server, move || {
            let _tcp = TcpListener::bind("127.0.0.1:80").unwrap();
            let _unix = UnixListener::bind_addr(&name()).unwrap();
            idle();
        });
        for ip in [IP, Ipv4Addr::LOCALHOST] {
            let error = TcpStream::connect((ip, 80)).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::ConnectionRefused);
        }
        assert_eq!(
            UnixStream::connect_addr(&name()).unwrap_err().kind(),
            ErrorKind::ConnectionRefused
        );
        assert_eq!(TcpListener::bind((IP, 80)).unwrap_err().kind(), ErrorKind::AddrNotAvailable);
        TcpListener::bind("127.0.0.1:80").unwrap();
    });
}

/// Tokio's signal handling shares one socket pair among all runtimes.
#[isolated::test]
fn a_duplicate_on_another_machine_ends_with_its_process() {
    run(|server| {
        let (mut ours, theirs) = UnixStream::pair().unwrap();
        let theirs = std::sync::Arc::new(theirs);
        let shared = theirs.clone();
        serve(server, move || {
            let mut copy = shared.try_clone().unwrap();
            drop(shared);
            copy.write_all(b"x").map(|()| idle()).unwrap();
        });
        drop(theirs);
        control::crash(server);
        assert_eq!(io::read_to_string(&mut ours).unwrap(), "x");
    });
}

#[isolated::test]
fn datagrams_are_lost_duplicated_and_reordered() {
    let received = run_on(1, faulty(), |server| {
        let (sender, receiver) = channel();
        serve(server, move || {
            let (socket, mut byte) = (UdpSocket::bind((IP, 53)).unwrap(), [0]);
            while socket.recv(&mut byte).is_ok() && sender.send(byte[0]).is_ok() {}
        });
        let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
        (0..100).for_each(|byte| assert_eq!(socket.send_to(&[byte], (IP, 53)).unwrap(), 1));
        sleep(millis(1000));
        receiver.try_iter().collect::<Vec<_>>()
    });
    let distinct = BTreeSet::from_iter(&received).len();
    assert!((70..100).contains(&distinct) && received.len() > distinct, "{received:?}");
    assert!(!received.is_sorted());
}

#[isolated::test]
fn datagram_errors_cross_the_network() {
    run(|_| {
        let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
        socket.connect((IP, 53)).and(socket.send(&[0; 2000])).unwrap();
        assert_eq!(socket.local_addr().unwrap().ip(), Ipv4Addr::new(10, 1, 255, 255));
        assert_eq!(socket.recv(&mut [0]).unwrap_err().kind(), ErrorKind::ConnectionRefused);
        set(&socket, libc::IPPROTO_IP, libc::IP_MTU_DISCOVER, libc::IP_PMTUDISC_PROBE);
        assert_eq!(socket.send(&[0; 1473]).unwrap_err().raw_os_error(), Some(libc::EMSGSIZE));
        assert_eq!(socket.send(&[0; 1472]).unwrap(), 1472);
    });
}

#[isolated::test]
fn multicast_reaches_members_and_broadcast_reaches_all() {
    run(|server| {
        const GROUP: Ipv4Addr = Ipv4Addr::new(239, 1, 1, 1);
        serve(server, || {
            let (socket, mut byte) = (UdpSocket::bind("0.0.0.0:53").unwrap(), [0]);
            socket.join_multicast_v4(&GROUP, &Ipv4Addr::UNSPECIFIED).unwrap();
            while let Ok((_, from)) = socket.recv_from(&mut byte) {
                socket.send_to(&byte, from).unwrap();
            }
        });
        let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
        socket.set_broadcast(true).and(socket.set_read_timeout(Some(millis(100)))).unwrap();
        let answered = [GROUP, Ipv4Addr::new(239, 2, 2, 2), Ipv4Addr::BROADCAST].map(|ip| {
            socket.send_to(b"x", (ip, 53)).unwrap();
            socket.recv(&mut [0]).is_ok()
        });
        assert_eq!(answered, [true, false, true]);
    });
}
