//! Tests the features that have no counterpart on real Linux: virtual time, chosen schedules,
//! faults and halts.
//!
//! A *halt* ends a simulation that cannot go on, for example at a deadlock or an unsupported call.

#![cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(madsim)))]
#![expect(unsafe_code, reason = "the tests make system calls directly")]
#![expect(clippy::disallowed_methods, reason = "the clocks and threads are simulated")]

mod durability;
#[path = "../common/isolation.rs"]
mod isolation;
mod network;
mod switching;

use kernel::{CallNumber, Config, Halt, Id, Point, Preemption, Schedule, control};
use std::net::Ipv4Addr;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::ptr::null_mut;
use std::sync::{Mutex, mpsc};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

const HOUR: Duration = Duration::from_secs(3600);

fn seeded(seed: u64) -> Config {
    Config { seed, ..Config::default() }
}

fn server() -> Id {
    control::machine(Ipv4Addr::new(10, 1, 0, 0), "server")
}

fn run_on<T: Send + 'static>(machine: Id, body: impl FnOnce() -> T + Send + 'static) -> T {
    let (sender, receiver) = mpsc::channel();
    kernel::start(machine, move || drop(sender.send(body())));
    receiver.recv().unwrap()
}

/// Runs a body that must halt the simulation, and returns the reason.
fn halted(body: fn()) -> Halt {
    kernel::simulate(Config::default(), || run_on(server(), body))
        .expect_err("the simulation halts")
}

#[isolated::test]
fn the_date_outlasts_a_change_of_clocks() {
    const DATE: u64 = 2_000_000_000;
    let read = || std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let dates = kernel::simulate(Config { date: Some(DATE), ..Config::default() }, || {
        let machine = server();
        control::set_clock(machine, world::Clock::default());
        [read(), run_on(machine, read)]
    });
    assert_eq!(dates, Ok([DATE; 2]));
}

#[isolated::test]
fn a_long_list_gets_the_same_pages_inside_a_simulation() {
    // Returns Linux's flags for the map that has the middle of a list.
    let flags_of = |list: &Vec<u8>| {
        let middle = list.as_ptr().addr() + list.capacity() / 2;
        let has_middle = |line: &str| {
            let (start, end) = line.split(' ').next()?.split_once('-')?;
            let [start, end] = [start, end].map(|hex| usize::from_str_radix(hex, 16).ok());
            Some((start?..end?).contains(&middle))
        };
        let maps = std::fs::read_to_string("/proc/self/smaps").unwrap();
        let mut lines = maps.lines().skip_while(|line| has_middle(line) != Some(true));
        lines.find(|line| line.starts_with("VmFlags:")).unwrap().to_owned()
    };

    let inside = kernel::simulate(Config::default(), kernel::long_list).unwrap();
    assert_eq!(flags_of(&inside), flags_of(&kernel::long_list()));
}

#[isolated::test]
fn too_much_memory_halts_the_simulation() {
    const LIMIT: usize = 128 << 20;
    let deadline = Some(Duration::from_secs(60));
    let config = Config { max_memory: Some(LIMIT as u64), deadline, ..Config::default() };

    let halt = kernel::simulate(config, || {
        run_on(server(), || {
            let _kept = std::hint::black_box(vec![1_u8; LIMIT]);
            loop {
                sleep(Duration::from_millis(1));
            }
        })
    });

    let summary = halt.expect_err("the simulation halts").summary;
    assert!(summary.starts_with("server uses the most of more than 0.125 GiB"), "{summary}");
}

#[isolated::test]
fn time_is_virtual() {
    let took = kernel::simulate(seeded(0), || {
        let start = Instant::now();
        sleep(HOUR);
        start.elapsed().as_secs()
    });
    assert_eq!(took, Ok(3600));
}

#[cfg(target_arch = "x86_64")]
fn read_counter() -> u64 {
    // SAFETY: `rdtsc` has no preconditions.
    unsafe { std::arch::x86_64::_rdtsc() }
}

#[cfg(target_arch = "aarch64")]
fn read_counter() -> u64 {
    let ticks;
    // SAFETY: Linux lets every process read this register.
    unsafe { std::arch::asm!("mrs {}, cntvct_el0", out(reg) ticks) };
    ticks
}

#[isolated::test]
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
fn raw_calls_the_vdso_and_the_counter_depend_only_on_the_seed() {
    // The processor's counter is left out on a host that needs a newer kernel to simulate it.
    let has_counter = !kernel::gaps().iter().any(|gap| gap.contains("Linux 6.12"));
    let observe = |seed| {
        kernel::simulate(seeded(seed), || {
            let mut random = [0_u8; 16];
            rustix::rand::getrandom(&mut random, rustix::rand::GetRandomFlags::empty()).unwrap();
            let time = rustix::time::clock_gettime(rustix::time::ClockId::Realtime);
            (random, time, has_counter.then(read_counter), rustix::thread::gettid())
        })
    };
    // The first run also initializes rustix's statics.
    observe(0).unwrap();
    assert_eq!(observe(1), observe(1));
    assert_ne!(observe(1), observe(2));
}

/// Runs two threads that each increment a counter 20 times, releasing its lock between the read and
/// the write. Returns the final count and the preemptions.
fn racy_count(seed: u64, schedule: Schedule) -> (u32, Vec<Preemption>) {
    let count = || {
        let count = Mutex::new(0);
        let add = || {
            for _ in 0..20 {
                let read = *count.lock().unwrap();
                // Reading the clock is a call at which the thread can be preempted.
                let _ = Instant::now();
                *count.lock().unwrap() = read + 1;
            }
        };
        scope(|scope| drop([scope.spawn(add), scope.spawn(add)]));
        count.into_inner().unwrap()
    };
    let result = kernel::simulate(seeded(seed), || {
        let machine = server();
        control::set_schedule(machine, schedule);
        let count = run_on(machine, count);
        (count, control::preemptions().into_iter().map(|own| own.preemption).collect())
    });
    result.unwrap()
}

#[isolated::test]
fn preemption_finds_a_race_and_its_list_repeats_it() {
    let mut found = 0;
    for seed in 0..20 {
        assert_eq!(racy_count(seed, Schedule::default()), (40, Vec::new()));
        let (count, preemptions) = racy_count(seed, Schedule { one_in: 4, ..Schedule::default() });
        let listed = Schedule { preemptions: preemptions.clone(), ..Schedule::default() };
        assert_eq!(racy_count(seed, listed), (count, preemptions));
        found += u32::from(count < 40);
    }
    assert!(found >= 10, "{found} of 20 seeds lose an update");
}

#[isolated::test]
fn every_incarnation_can_exit() {
    let exits = kernel::simulate(seeded(0), || {
        let machine = server();
        // SAFETY: the simulation replaces all three. std's own `exit` would block this test
        // program's real exit, so the test calls the underlying C functions directly.
        let ends: [fn(); 3] = unsafe { [|| libc::exit(3), || _ = libc::pause(), || libc::abort()] };
        ends.map(|end| {
            kernel::start(machine, end);
            kernel::exited(None).unwrap().1
        })
    });
    // 134 is 128 + `SIGABRT`.
    assert_eq!(exits, Ok([Some(3), None, Some(134)]));
}

#[isolated::test]
fn a_crash_or_a_pause_does_not_strand_a_lock_in_a_preempted_thread() {
    static LOCK: Mutex<()> = Mutex::new(());
    let faults: [fn(Id); 2] = [control::crash, |machine| control::pause(machine, true)];
    for fault in faults {
        let is_free = kernel::simulate(seeded(0), || {
            let machine = server();
            let delay = Duration::from_millis(10);
            let at = |call| Preemption {
                incarnation: 0,
                thread: 0,
                point: Point::Call(CallNumber { children: 0, calls: call }),
                after: true,
                delay,
                successor: None,
            };
            let preemptions = (1..20).map(at).collect();
            control::set_schedule(machine, Schedule { preemptions, ..Schedule::default() });
            kernel::start(machine, || drop((LOCK.lock(), [(); 20].map(|()| Instant::now()))));
            while LOCK.try_lock().is_ok() {
                sleep(Duration::from_millis(1));
            }
            fault(machine);
            sleep(HOUR);
            LOCK.try_lock().is_ok()
        });
        assert_eq!(is_free, Ok(true));
    }
}

#[isolated::test]
fn an_unmodeled_call_is_named_with_its_caller() {
    /// Not inlined, so that its name is in the halt's stack trace.
    #[inline(never)]
    fn set_up_ring() {
        // SAFETY: the simulation never makes this call.
        std::hint::black_box(unsafe { libc::syscall(libc::SYS_io_uring_setup, 0, 0) });
    }
    let halt = halted(set_up_ring);
    assert_eq!(halt.summary, "not simulated: io_uring_setup");
    assert!(halt.stacks.contains("set_up_ring"), "{halt}");
}

#[isolated::test]
#[cfg(target_arch = "x86_64")]
fn raw_calls_are_still_trapped_after_a_program_has_started() {
    let parent = kernel::simulate(Config::default(), || {
        let machine = server();
        let program = kernel::Program::new(&std::process::Command::new("true"), "/".as_ref());
        control::run(machine, &program).unwrap();
        let mut parent = libc::SYS_getppid;
        // SAFETY: the call has no arguments, and the registers that it overwrites are declared.
        unsafe { std::arch::asm!("syscall", inout("rax") parent, out("rcx") _, out("r11") _) };
        parent
    });
    // 1 is the simulation's answer. An untrapped call would return the real parent's id.
    assert_eq!(parent, Ok(1));
}

/// Returns the lowest address of this thread's stack.
fn end_of_stack() -> usize {
    // SAFETY: the first call initializes the attributes, and the others write only to locals.
    unsafe {
        let mut attributes = std::mem::zeroed();
        let mut address = null_mut();
        let mut size = 0;
        assert_eq!(libc::pthread_getattr_np(libc::pthread_self(), &raw mut attributes), 0);
        libc::pthread_attr_getstack(&raw const attributes, &raw mut address, &raw mut size);
        libc::pthread_attr_destroy(&raw mut attributes);
        address.addr()
    }
}

/// A raw system call is trapped with a signal, whose frame does not fit on a full stack. The
/// process must then die, instead of continuing as if the call had returned.
#[isolated::test]
fn a_raw_call_on_a_full_stack_kills_the_process() {
    /// Enough for the call itself, but less than any signal frame.
    const FREE_BYTES: usize = 900;
    fn call_near(end: usize) {
        let local = 0_u8;
        if (&raw const local).addr() - end > FREE_BYTES {
            call_near(end);
        } else {
            let _ = rustix::thread::gettid();
        }
        std::hint::black_box(&local);
    }
    // SAFETY: the only other thread is libtest's, which is idle and holds no lock.
    let child = unsafe { libc::fork() };
    if child == 0 {
        // SAFETY: this only turns off core dumps.
        unsafe { libc::setrlimit(libc::RLIMIT_CORE, &libc::rlimit { rlim_cur: 0, rlim_max: 0 }) };
        let _ = kernel::simulate(seeded(0), || run_on(server(), || call_near(end_of_stack())));
        kernel::exit(0);
    }
    let mut status = 0;
    // SAFETY: the pointer is to a local.
    assert_eq!(unsafe { libc::waitpid(child, &raw mut status, 0) }, child);
    assert_eq!(ExitStatus::from_raw(status).signal(), Some(libc::SIGSEGV));
}

#[isolated::test]
fn a_call_without_a_handler_gets_its_error_on_any_architecture() {
    let errors = kernel::simulate(seeded(0), || {
        [libc::SYS_kcmp, libc::SYS_userfaultfd, libc::SYS_pidfd_getfd].map(|number| {
            // SAFETY: none of these calls takes a pointer.
            unsafe { libc::syscall(number, -1, -1, -1) };
            std::io::Error::last_os_error().raw_os_error()
        })
    });
    assert_eq!(errors, Ok([libc::ENOSYS, libc::EPERM, libc::ENOSYS].map(Some)));
}

#[isolated::test]
fn the_auxiliary_vector_is_readable_on_any_kernel() {
    const PR_GET_AUXV: i32 = 0x4155_5856;
    let mut vector = [0_u8; 1024];
    // SAFETY: the call writes at most the given length.
    let read = || unsafe { libc::prctl(PR_GET_AUXV, vector.as_mut_ptr(), vector.len(), 0, 0) };
    let len = kernel::simulate(seeded(0), read).unwrap();
    assert_eq!(vector[..len as usize], std::fs::read("/proc/self/auxv").unwrap());
}

#[isolated::test]
fn the_caller_can_start_processes_after_a_simulation() {
    kernel::simulate(seeded(0), || run_on(server(), rustix::thread::gettid)).unwrap();
    assert!(std::process::Command::new("true").status().unwrap().success());
}

#[isolated::test]
fn a_thread_that_bypasses_pthread_create_is_refused() {
    extern "C" fn start(_: *mut libc::c_void) -> i32 {
        0
    }
    let halt = halted(|| {
        let stack = vec![0_u128; 4096].leak().as_mut_ptr_range().end.cast();
        let flags = libc::CLONE_VM | libc::CLONE_SIGHAND | libc::CLONE_THREAD;
        // SAFETY: the thread would have a stack of its own, and would only exit.
        unsafe { libc::clone(start, stack, flags, null_mut()) };
    });
    assert_eq!(halt.summary, "not simulated: clone");
}

#[isolated::test]
fn a_missing_part_of_proc_is_not_reported_as_absent() {
    let halt = halted(|| {
        assert!(std::fs::read_to_string("/proc/self/status").unwrap().contains("VmRSS"));
        assert!(!std::fs::exists("/proc/no-such-file").unwrap());
        drop(std::fs::read_dir("/proc/self/task"));
    });
    assert_eq!(halt.summary, "not simulated: `task` in /proc");
}

/// The two inner functions are not inlined, so that their names are in the stack traces.
#[isolated::test]
#[ignore = "slow"]
fn a_deadlock_and_a_spin_are_told_apart() {
    #[inline(never)]
    fn lock_twice() {
        let lock = Mutex::new(());
        drop((lock.lock(), lock.lock()));
    }
    #[inline(never)]
    fn spin_forever() {
        // A function's first instruction resolves to the function before it, so loop after that.
        std::hint::black_box(0);
        loop {
            std::hint::spin_loop();
        }
    }
    let halt = halted(lock_twice);
    assert!(halt.summary.starts_with("deadlock"), "{halt}");
    assert!(halt.stacks.contains("server, thread 0, waits in futex, without a timeout"), "{halt}");
    assert!(halt.stacks.contains("lock_twice"), "{halt}");
    let config = Config { deadline: Some(Duration::from_secs(2)), ..Config::default() };
    let halt = kernel::simulate(config, || run_on(server(), spin_forever)).unwrap_err();
    assert!(halt.summary.contains("spins") && halt.stacks.contains("spin_forever"), "{halt}");
}

#[isolated::test]
fn a_first_thread_that_never_exits_halts_at_the_deadline() {
    struct Blocks;
    impl Drop for Blocks {
        fn drop(&mut self) {
            sleep(HOUR);
        }
    }
    thread_local!(static LOCAL: Blocks = const { Blocks });

    let config = Config { deadline: Some(Duration::from_secs(2)), ..Config::default() };
    let halt = kernel::simulate(config, || LOCAL.with(|_| ())).unwrap_err();
    assert!(halt.summary.contains("has not exited"), "{halt}");
}

/// With `interpose_only`, only calls of the C library are intercepted, as on a host that cannot
/// trap raw system calls.
#[isolated::test]
fn files_work_without_traps() {
    let config = Config { interpose_only: true, ..Config::default() };
    let listed = kernel::simulate(config, || {
        let machine = server();
        let disk = control::disk(machine);
        run_on(machine, move || {
            std::fs::create_dir_all(disk.join("a/b"))?;
            std::fs::write(disk.join("a/b/../file"), "text")?;
            std::fs::copy(disk.join("a/file"), disk.join("copy"))?;
            std::fs::remove_dir_all(disk.join("a"))?;
            let paths = std::fs::read_dir(&disk)?.map(|entry| entry?.path().canonicalize());
            paths.collect::<std::io::Result<Vec<_>>>()
        })
    });
    assert_eq!(listed.unwrap().unwrap(), [std::path::Path::new("/tribunal/server/copy")]);
}

#[isolated::test]
fn a_closure_is_held_to_its_limits_until_it_restarts() {
    use rustix::process::{Resource, Rlimit, setrlimit};
    let seen = kernel::simulate(seeded(0), || {
        let machine = server();
        let file = control::disk(machine).join("file");
        let open =
            || (0..64).map_while(|_| std::fs::File::open("/dev/null").ok()).collect::<Vec<_>>();
        let limited = run_on(machine, move || {
            let limit = |value| Rlimit { current: Some(value), maximum: Some(value) };
            setrlimit(Resource::Nofile, limit(32))
                .and(setrlimit(Resource::Fsize, limit(3)))
                .unwrap();
            // SAFETY: ignoring a signal runs no code.
            unsafe { libc::signal(libc::SIGXFSZ, libc::SIG_IGN) };
            let error = std::fs::write(&file, "too long").unwrap_err().raw_os_error();
            (error, std::fs::read_to_string(&file).unwrap(), open().len())
        });
        control::crash(machine);
        (limited, run_on(machine, move || open().len()))
    });
    // The three standard streams leave 29 of the 32 descriptors.
    assert_eq!(seen, Ok(((Some(libc::EFBIG), "too".to_owned(), 29), 64)));
}

#[isolated::test]
fn what_cannot_be_enforced_is_named() {
    fn lower(resource: u32) {
        // SAFETY: the pointer is to a live value.
        unsafe {
            libc::setrlimit(resource, &libc::rlimit { rlim_cur: 1 << 20, rlim_max: 1 << 20 })
        };
    }
    let summary = |body| halted(body).summary;
    assert!(summary(|| lower(libc::RLIMIT_AS)).contains("setrlimit(RLIMIT_AS)"));
    assert!(summary(|| lower(libc::RLIMIT_RTTIME)).contains("setrlimit(RLIMIT_RTTIME)"));
    let misaligned = || {
        use std::{io::Write as _, os::unix::fs::OpenOptionsExt as _};
        let mut options = std::fs::File::options();
        let file = options.write(true).create(true).custom_flags(libc::O_DIRECT).open("/tmp/file");
        file.unwrap().write_all(b"short").unwrap();
    };
    assert!(summary(misaligned).contains("O_DIRECT"));
}

#[isolated::test]
fn a_closure_that_restores_sigpipe_dies_of_it() {
    let exit = kernel::simulate(seeded(0), || {
        kernel::start(server(), || {
            // SAFETY: the default action runs no code.
            unsafe { libc::signal(libc::SIGPIPE, libc::SIG_DFL) };
            let (_, mut writer) = std::io::pipe().unwrap();
            drop(std::io::Write::write(&mut writer, b"a"));
        });
        kernel::exited(Some(1_000_000_000)).and_then(|(_, status)| status)
    });
    assert_eq!(exit, Ok(Some(128 + libc::SIGPIPE)));
}

#[isolated::test]
fn a_disk_image_keeps_a_named_pipe() {
    use std::os::unix::fs::FileTypeExt as _;
    let is_fifo =
        |disk: &std::path::Path| disk.join("pipe").metadata().unwrap().file_type().is_fifo();
    let image = kernel::simulate(seeded(0), || {
        let machine = server();
        let path = std::ffi::CString::new(format!("{}/pipe", control::disk(machine).display()));
        // SAFETY: the path is alive, and ends with a NUL.
        run_on(machine, move || unsafe { libc::mkfifo(path.unwrap().as_ptr(), 0o600) });
        control::image(machine)
    });
    let image = &kernel::Image::decode(&kernel::Image::encode(&[image.unwrap()])).unwrap()[0];
    let restored = kernel::simulate(seeded(0), || {
        let machine = server();
        let disk = control::disk(machine);
        control::restore(machine, image);
        is_fifo(&disk)
    });
    assert_eq!(restored, Ok(true));
    let exported = tempfile::tempdir().unwrap();
    image.export(exported.path()).unwrap();
    assert!(is_fifo(exported.path()));
}
