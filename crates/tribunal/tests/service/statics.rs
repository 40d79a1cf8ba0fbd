//! Each process of an in-process node has its own statics, and a test cannot pass by watching one.

use super::green::{once, reports};
use super::restarts::numbers_are_unique;
use super::{Ask, asks, count, counted};
use std::future::pending;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::{LazyLock, Mutex, OnceLock, mpsc};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::time::sleep;
use tribunal::prelude::Verdict;
use tribunal::{Client, Failure, Trial};

/// Answers each connection with the result of `next`.
async fn give(
    address: SocketAddr,
    next: impl Fn() -> u32 + Copy + Send + 'static,
) -> std::io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        tokio::spawn(async move {
            stream.read_u8().await?;
            stream.write_u32(next()).await
        });
    }
}

static NEXT: AtomicU32 = AtomicU32::new(1);

async fn counts_in_a_static(trial: Trial, machines: u16) -> Verdict {
    for machine in trial.nodes("server", machines..=machines) {
        machine.serve(|address| give(address, || NEXT.fetch_add(1, SeqCst)));
    }
    numbers_are_unique(trial).await
}

reports!(a_crash_resets_a_static, {faults: "crash"}, {},
    |trial| counts_in_a_static(trial, 1), ["VIOLATED", "incarnation 2"]);

reports!(two_nodes_share_no_static, {faults: "none"}, {},
    |trial| counts_in_a_static(trial, 2), ["VIOLATED", "0 faults"]);

reports!(a_listed_static_is_shared_and_survives, {faults: "crash"}, {shared_statics: &["statics::NEXT"]},
    |trial| counts_in_a_static(trial, 2), ["HOLDS"]);

reports!(an_unknown_listed_static_is_refused, {seeds: 1}, {shared_statics: &["NXT"]},
    |trial| counts_in_a_static(trial, 1), ["`shared_statics` names \"NXT\""]);

reports!(an_ambiguous_listed_static_is_refused, {seeds: 1}, {shared_statics: &["NEXT"]},
    |trial| counts_in_a_static(trial, 1), ["service::statics::NEXT or ", "more of its path"]);

reports!(each_process_sets_its_globals_once, {seeds: 20, faults: "crash,restart"}, {},
    |trial| once(trial, async || {
        static SETTINGS: OnceLock<String> = OnceLock::new();
        static LOCK: Mutex<()> = Mutex::new(());
        static WORKER: LazyLock<mpsc::SyncSender<()>> = LazyLock::new(|| {
            let (sender, jobs) = mpsc::sync_channel(0);
            std::thread::spawn(move || jobs.iter().count());
            sender
        });

        tracing_subscriber::fmt().init();
        SETTINGS.set("fast".into()).expect("a process starts once");
        WORKER.send(()).expect("its worker runs");
        std::mem::forget(LOCK.try_lock().expect("no crashed thread has the lock"));
    }),
    ["HOLDS"]);

// Its pages are moved and not copied, and both of its ends share a page with other statics.
reports!(a_large_static_is_separate_too, {seeds: 20, faults: "crash,restart"}, {},
    |trial| once(trial, async || {
        const LEN: usize = 1 << 20;
        static TABLE: Mutex<[u8; LEN]> = Mutex::new([7; LEN]);
        static ZEROS: Mutex<[u8; LEN]> = Mutex::new([0; LEN]);

        for (table, first) in [(&TABLE, 7), (&ZEROS, 0)] {
            for at in [0, LEN / 2, LEN - 1] {
                let swap = |new| std::mem::replace(&mut table.lock().expect("no panic")[at], new);
                assert_eq!(swap(1), first);
                sleep(Duration::from_millis(10)).await;
                assert_eq!(swap(2), 1);
            }
        }
    }),
    ["HOLDS"]);

// An unlock that woke the other node's waiter would leave its own waiting.
reports!(each_copy_of_a_lock_has_its_own_waiters, {seeds: 10, faults: "none"}, {},
    async |trial: Trial| {
        static LOCK: Mutex<()> = Mutex::new(());
        let contend = |millis| {
            let held = LOCK.lock();
            let waiter = std::thread::spawn(|| drop(LOCK.lock()));
            std::thread::sleep(Duration::from_millis(millis));
            drop(held);
            waiter.join().expect("no panic");
        };

        let [slow, fast] = ["slow", "fast"].map(|name| trial.node(name));
        for machine in [&slow, &fast] {
            machine.serve(|_| pending::<()>());
        }
        let later = async {
            sleep(Duration::from_millis(5)).await;
            fast.call(async move || contend(10)).await
        };
        let results = tokio::join!(slow.call(async move || contend(50)), later);
        assert_eq!(results, (Ok(()), Ok(())));
        Verdict::Holds
    },
    ["HOLDS"]);

static CONSTRUCTED: Mutex<Vec<u32>> = Mutex::new(Vec::new());

#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "this is how C++ and the crate `ctor` run code before `main`")]
#[unsafe(link_section = ".init_array")]
#[used]
static CONSTRUCTOR: extern "C" fn() = {
    extern "C" fn construct() {
        CONSTRUCTED.lock().expect("no panic").push(1);
    }
    construct
};

reports!(each_process_runs_the_constructors, {seeds: 20, faults: "crash,restart"}, {},
    |trial| once(trial, async || {
        assert_eq!(std::mem::take(&mut *CONSTRUCTED.lock().expect("no panic")), [1]);
    }),
    ["HOLDS"]);

#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "std cannot send a signal")]
fn raise_signal() {
    // SAFETY: the call takes no pointer, and tokio's handler is installed.
    unsafe { libc::raise(libc::SIGUSR1) };
}

#[cfg(target_os = "linux")]
reports!(tokio_keeps_a_signal_in_its_process, {seeds: 5, faults: "none"}, {},
    async |trial: Trial| {
        use tokio::signal::unix::{SignalKind, signal};
        let gets_signal = |raises: bool| async move || {
            let mut signals = signal(SignalKind::user_defined1()).expect("a handler");
            sleep(Duration::from_millis(10)).await;
            if raises {
                raise_signal();
            }
            tokio::time::timeout(Duration::from_secs(1), signals.recv()).await.is_ok()
        };

        let [one, other] = ["one", "other"].map(|name| trial.node(name));
        for machine in [&one, &other] {
            machine.serve(|_| pending::<()>());
        }
        for _ in 0..2 {
            let got = tokio::join!(one.call(gets_signal(true)), other.call(gets_signal(false)));
            assert_eq!(got, (Ok(true), Ok(false)));
            one.crash();
            one.restart();
        }
        Verdict::Holds
    },
    ["HOLDS"]);

static IS_BROKEN: AtomicBool = AtomicBool::new(false);

fn is_broken() -> bool {
    IS_BROKEN.load(SeqCst)
}

fn start_broken_server(trial: &Trial) {
    trial.node("server").serve(|address| give(address, || IS_BROKEN.swap(true, SeqCst).into()));
}

async fn watches_a_flag(trial: Trial) -> Verdict {
    start_broken_server(&trial);
    trial.clients(1, asks, counted).await;
    if is_broken() {
        Verdict::violated("test", "broken", "the flag is set")
    } else {
        Verdict::Holds
    }
}

reports!(a_body_that_watches_a_static_is_unknown, {seeds: 5, faults: "none"}, {}, watches_a_flag,
    ["UNKNOWN", "`service::statics::IS_BROKEN`", "`shared_statics = [\"IS_BROKEN\"]`"]);

reports!(a_body_can_watch_a_listed_static, {seeds: 5, faults: "none"}, {shared_statics: &["IS_BROKEN"]},
    watches_a_flag, ["VIOLATED   broken"]);

reports!(separate_copies_can_be_accepted, {seeds: 5, faults: "none"}, {allow_unchecked: &["statics"]},
    watches_a_flag, ["HOLDS"]);

reports!(a_client_that_watches_a_static_is_unknown, {seeds: 5, faults: "none"}, {},
    async |trial: Trial| {
        start_broken_server(&trial);
        let ask = async |client: Client, op: Ask| {
            assert!(!is_broken());
            counted(client, op).await
        };
        trial.clients(1, asks, ask).await;
        Verdict::Holds
    },
    ["UNKNOWN", "IS_BROKEN"]);

reports!(a_body_that_waits_for_a_static_before_its_clients_names_it, {seeds: 1, deadline_s: 30}, {},
    async |trial: Trial| {
        static IS_READY: AtomicBool = AtomicBool::new(false);
        trial.node("server").serve(|address| {
            IS_READY.store(true, SeqCst);
            count(address)
        });
        while !IS_READY.load(SeqCst) {
            sleep(Duration::from_secs(1)).await;
        }
        numbers_are_unique(trial).await
    },
    ["`shared_statics = [\"IS_READY\"]`"]);

reports!(a_body_that_configures_a_static_is_unknown, {seeds: 5, faults: "none"}, {},
    async |trial: Trial| {
        static PLANTS_BUG: AtomicBool = AtomicBool::new(false);
        PLANTS_BUG.store(true, SeqCst);
        let next = || if PLANTS_BUG.load(SeqCst) { 0 } else { NEXT.fetch_add(1, SeqCst) };
        trial.node("server").serve(move |address| give(address, next));
        numbers_are_unique(trial).await
    },
    ["UNKNOWN", "PLANTS_BUG"]);

reports!(a_failure_that_a_missing_value_explains_is_unknown, {seeds: 5, faults: "none"}, {},
    async |trial: Trial| {
        static LEDGER: LazyLock<Mutex<Vec<u32>>> = LazyLock::new(Mutex::default);
        let record = || {
            LEDGER.lock().expect("no panic").push(1);
            0
        };
        trial.node("server").serve(move |address| give(address, record));
        trial.clients(1, asks, counted).await;
        assert!(!LEDGER.lock().expect("no panic").is_empty());
        Verdict::Holds
    },
    ["UNKNOWN", "LEDGER", "the failure was"]);

reports!(a_cache_that_clients_and_nodes_both_fill_is_no_problem, {faults: "crash"}, {},
    async |trial: Trial| {
        static GREETING: LazyLock<String> = LazyLock::new(|| "hello".repeat(2));
        static CALLS: AtomicU32 = AtomicU32::new(0);
        trial.node("server").serve(|address| give(address, || GREETING.len() as u32));
        let ask = async |client: Client, op: Ask| {
            CALLS.fetch_add(1, SeqCst);
            let len = counted(client, op).await?;
            assert_eq!(len as usize, GREETING.len());
            Ok::<_, Failure>(len)
        };
        trial.clients(2, asks, ask).await;
        assert!(CALLS.load(SeqCst) > 0);
        Verdict::Holds
    },
    ["HOLDS"]);

reports!(a_call_sees_its_node_and_ends_with_it, {seeds: 10, faults: "none"}, {},
    async |trial: Trial| {
        static STARTS: AtomicU32 = AtomicU32::new(0);
        let machine = trial.node("library");
        machine.serve(|address| {
            STARTS.fetch_add(1, SeqCst);
            count(address)
        });
        assert_eq!(machine.call(async || STARTS.fetch_add(1, SeqCst)).await, Ok(1));

        let crash = async {
            sleep(Duration::from_secs(1)).await;
            machine.crash();
        };
        let slow = machine.call(async || sleep(Duration::from_secs(2)).await);
        let (slow, ()) = tokio::join!(slow, crash);
        assert_eq!(slow, Err(Failure::Info("library has stopped".into())));
        assert_eq!(machine.call(async || ()).await, Err(Failure::Fail("library is down".into())));

        machine.restart();
        assert_eq!(machine.call(async || STARTS.load(SeqCst)).await, Ok(1));
        Verdict::Holds
    },
    ["HOLDS"]);

// A restart can come while the node's first thread is preempted.
reports!(a_restarted_node_takes_calls_again, {seeds: 150, calls: Some(24), faults: "restart,crash_loop"}, {},
    async |trial: Trial| {
        // Only the node uses this, although a client passes it the code.
        static HANDLED: AtomicU32 = AtomicU32::new(0);
        let machine = trial.node("library");
        machine.serve(|_| pending::<()>());
        let call = move |_, _| {
            let machine = machine.clone();
            async move { machine.call(async || HANDLED.fetch_add(1, SeqCst)).await }
        };
        trial.clients(3, asks, call).await;
        Verdict::Holds
    },
    ["HOLDS"]);

#[tribunal::test(shared_statics = ["TOTAL"])]
async fn the_attribute_lists_a_static(trial: Trial) {
    static TOTAL: AtomicU32 = AtomicU32::new(0);
    let machine = trial.node("server");
    machine.serve(|_| pending::<()>());
    assert_eq!(machine.call(async || TOTAL.fetch_add(1, SeqCst)).await, Ok(0));
    assert_eq!(TOTAL.load(SeqCst), 1);
}

/// A library without a port.
struct Queue(PathBuf);

impl Queue {
    fn open(folder: &Path) -> Self {
        Self(folder.to_owned())
    }

    async fn len(&self) -> usize {
        self.0.read_dir().map_or(0, Iterator::count)
    }
}

#[tribunal::test(seeds = 5)]
async fn a_library_keeps_its_handle_in_a_static(trial: Trial) -> Result<(), Failure> {
    static QUEUE: OnceLock<Queue> = OnceLock::new();
    let machine = trial.node("queue");
    let folder = machine.folder();
    machine.serve(move |_| {
        QUEUE.get_or_init(|| Queue::open(&folder));
        pending::<()>()
    });
    let len = machine.call(async || QUEUE.wait().len().await).await?;
    assert_eq!(len, 0);
    Ok(())
}
