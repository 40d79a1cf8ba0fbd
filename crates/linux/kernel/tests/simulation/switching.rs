//! Tests that fibers, which are simulated threads that take turns on one real thread, behave as
//! real threads do.

use crate::{isolation, run_on, server};
use kernel::{Config, Schedule, control};
use std::cell::RefCell;
use std::hint::black_box;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::{scope, sleep};
use std::time::Duration;

/// The environment variable that makes this test's child process run the simulation: on real
/// threads if it is `1`, and on fibers if it is `0`.
const REAL_THREADS: &str = "REAL_THREADS";

fn config(real_threads: bool) -> Config {
    Config { seed: 7, real_threads, ..Config::default() }
}

/// Runs two generations of racing threads. Returns their times, order and addresses, and the log.
fn race() -> String {
    let machine = server();
    control::set_schedule(machine, Schedule { one_in: 4, ..Schedule::default() });

    let seen = run_on(machine, || {
        let listener = TcpListener::bind("0.0.0.0:7000").unwrap();
        let seen = Mutex::new(Vec::new());
        let work = |id: u8| {
            TcpStream::connect("127.0.0.1:7000").unwrap().write_all(&[id]).unwrap();
            let mut received = [0];
            listener.accept().unwrap().0.read_exact(&mut received).unwrap();

            let heap = black_box(Box::new(id));
            let addresses = [&raw const *heap, received.as_ptr()].map(<*const u8>::addr);
            seen.lock().unwrap().push((id, received, kernel::now(), addresses));
        };

        for _ in 0..2 {
            scope(|scope| (0..4).for_each(|id| drop(scope.spawn(move || work(id)))));
            sleep(Duration::from_secs(1));
        }
        seen.into_inner().unwrap()
    });
    format!("{seen:?} {:?}", control::records())
}

#[isolated::test]
fn fibers_and_real_threads_make_the_same_run_with_the_same_addresses() {
    if let Some(real_threads) = std::env::var_os(REAL_THREADS) {
        return println!("run: {}", kernel::simulate(config(real_threads == "1"), race).unwrap());
    }

    let [fibers, real] = ["0", "1"].map(|real_threads| {
        let mut command = isolation::command(&std::env::current_exe().unwrap());
        kernel::disable_aslr(command.env(REAL_THREADS, real_threads));
        let output = String::from_utf8(command.output().unwrap().stdout).unwrap();
        output.lines().find_map(|line| Some(line.split_once("run: ")?.1.to_owned())).expect(&output)
    });
    assert!(fibers.contains("Preempt"), "{fibers}");
    if !kernel::gaps().iter().any(|gap| gap.contains("ASLR")) {
        assert_eq!(fibers, real);
    }
}

#[isolated::test]
fn each_thread_has_its_own_locals_errno_and_panic() {
    static DROPPED: AtomicU32 = AtomicU32::new(0);
    struct Local(u32);
    impl Drop for Local {
        fn drop(&mut self) {
            // A destructor may still block.
            sleep(Duration::from_millis(1));
            DROPPED.fetch_add(self.0, Relaxed);
        }
    }
    thread_local!(static LOCAL: RefCell<Option<Local>> = const { RefCell::new(None) });

    let work = |id: u32| {
        LOCAL.set(Some(Local(id)));
        // SAFETY: the pointer is to this thread's `errno`.
        unsafe { *libc::__errno_location() = id as i32 };
        std::thread::yield_now();

        let errno = std::io::Error::last_os_error().raw_os_error();
        assert_ne!(id, 2, "this thread panics");
        (LOCAL.with_borrow(|local| local.as_ref().unwrap().0), errno, std::thread::panicking())
    };

    for real_threads in [false, true] {
        let results = kernel::simulate(config(real_threads), || {
            let threads = [1, 2, 4].map(|id| std::thread::spawn(move || work(id)));
            threads.map(|thread| thread.join().ok())
        });
        assert_eq!(results.unwrap(), [Some((1, Some(1), false)), None, Some((4, Some(4), false))]);
        // 1 + 2 + 4: each thread has dropped its local, including the one that panicked.
        assert_eq!(DROPPED.swap(0, Relaxed), 7);
    }
}

#[isolated::test]
fn a_thread_stays_alone_after_the_creation_of_another_is_refused() {
    let preemptions = |stack_size, real_threads| {
        let run = || {
            let machine = server();
            control::set_schedule(machine, Schedule { one_in: 2, ..Schedule::default() });
            run_on(machine, move || {
                _ = std::thread::Builder::new().stack_size(stack_size).spawn(|| {});
                (0..100).for_each(|_| drop(TcpListener::bind("0.0.0.0:7000").unwrap()));
            });
            control::preemptions().len()
        };
        kernel::simulate(config(real_threads), run).unwrap()
    };
    for real_threads in [false, true] {
        assert_eq!(preemptions(usize::MAX, real_threads), 0);
        assert_ne!(preemptions(1 << 20, real_threads), 0);
    }
}
