//! A simulated Linux kernel, which handles the system calls of a service or a store under test.
//!
//! A program gets everything nondeterministic through system calls: time, randomness, sockets,
//! files and threads. On the threads of a simulation, this crate answers them. So tokio, hyper,
//! embedded databases and the service itself run unmodified, and no build needs a flag.
//!
//! A simulated machine runs its code in one of two forms. A *closure* is Rust code that runs on
//! threads of the test's own process. A *program* is a separate executable, which runs in a real
//! process of its own. The *harness* is the code that sets up the machines and injects faults.
//!
//! # Layers
//!
//! Each layer imports only those listed before it. Only `os` and `host` have `unsafe` code.
//!
//! 1. `errno`, `id`, `memory`, `payload`, `sources`: error numbers, ids, access to a caller's
//!    memory, and whose source a path is.
//! 2. `os`: the real files, memory and child processes that a simulation uses.
//! 3. The data structures that do not know the `Kernel`, such as `machine`, `disk`, `file`, `space`
//!    and `elf`. These modules form no cycle.
//! 4. The model: `state::Kernel` and the subsystems that call each other through it, such as `fs`,
//!    `net`, `scheduler` and `program`.
//! 5. `syscall`: the table of calls by number, and their handlers, which take typed arguments.
//! 6. `host`: intercepts this process's calls, and lets one thread run at a time.
//! 7. [`control`]: what the harness does to machines from outside.
//!
//! # Design
//!
//! - A handler never waits. It registers what it waits for and returns `Stop::Block`, and is called
//!   again when the thread wakes. So the model does not depend on how callers are parked.
//! - Closures' threads are switched in user space, where the host allows it. See `host::fibers`.
//! - A crashed process is never scheduled again. As in a real crash, no destructor runs.
//! - Each process of a closure has its own statics. See `os::statics`.
//! - A call that is not modeled ends the simulation with a [`Halt`]. It is never guessed at. A
//!   program first goes on for a while, so that the halt can list its other missing calls.
//! - Random numbers are keyed by the machine, its incarnation and their purpose.
//!
//! `tests/conformance` runs the same code on real Linux and here, and compares the results.
//!
//! A process can run many simulations in sequence. Threads that outlive their simulation stay
//! blocked until the process exits.

// The crate is empty on other platforms, where `service` refuses to start a trial.
#![cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(madsim)))]

mod aio;
mod breakpoints;
mod clock;
pub mod control;
mod credentials;
mod descriptor;
mod disk;
mod elf;
mod epoll;
mod errno;
mod eventfd;
mod excerpts;
mod file;
mod fs;
mod host;
mod id;
mod labels;
mod load;
mod log;
mod machine;
mod memory;
mod net;
mod os;
mod payload;
mod pipe;
mod program;
mod progress;
mod quotas;
mod readiness;
mod resources;
mod scheduler;
mod signal;
mod sources;
mod space;
mod state;
mod stepping;
mod syscall;
mod timerfd;
mod timers;
mod trigger;
mod watch;

pub use breakpoints::{Breakpoints, Meeting, Picker, Place, Survey};
pub use credentials::Ownership;
pub use disk::{Fate, Image, Loss, Rule, Snapshot, States, Unsynced, Writeback, spread};
pub use elf::{LoadStep, plan_executable};
pub use excerpts::{Excerpt, Excerpts};
pub use fs::StrayDoubts;
pub use fs::container::{Container, Contents, ImageEntry, ImageNode, Storage, Volume};
pub use fs::lookups::Lookup;
pub use fs::sharing::FileChange;
pub use host::{
    DroppedFuture, Forked, Halt, Paused, ThreadDescription, Unwatched, call_site, describe_threads,
    disable_aslr, end_stepping, exit, exited, fork_each, gaps, here, long_list, next_stop, now,
    offer_snapshot, on_busy_read, on_thread_start, simulate, simulate_with_snapshots, sleep_until,
    snapshot_stall, source_lines, start, start_process, start_with, static_uses, stepping_gap,
    take_dropped_futures, thread_dump, uninterrupted, watch_drops,
};
pub use id::{ContainerId, Id};
pub use load::Load;
pub use log::{Activity, Message, PacketFault, Record};
pub use machine::{CallNumber, Point, Preemption, Schedule, Traffic};
pub use net::dns::NameFault;
pub use net::{Abandoned, Answer, Closing, HttpLink, Partition};
pub use os::child::programs_are_supported;
pub use os::code::Access;
pub use os::files::{project_root, set_project_root, use_host_paths};
pub use os::fingerprint::host_fingerprint;
pub use os::hidden::hide_outputs;
pub use os::names::plain_name;
pub use os::statics::{CodeMarkers, Sharing, StaticUse, Usage, separate_statics};
pub use program::{DEFAULT_PATH, Job, Program, ProgramCall, Report, TAP};
pub use sources::is_harness_source;
pub use state::Config;
pub use syscall::check_error_name;
pub use trigger::{
    Action, ConnectionFault, Cue, Effect, Label, PacketTrigger, Response, Stall, Trigger,
};
pub use watch::{CrashPoint, DiskChange, DiskHistory};

/// Whether this crate was compiled with any optimization. Without, cases are several times slower.
pub const IS_OPTIMIZED: bool = !matches!(env!("KERNEL_OPT_LEVEL").as_bytes(), b"0");
