//! Simulates one process of a store, and records its disk after every change.

use super::case::{Op, Process};
use super::protocol::{Request, StepResult, Want};
use super::values::{identify, value};
use crate::Sweep;
use crate::adapter::{Open, Result, Subject};
use kernel::{Action, Config, DiskHistory, Halt, Id, Image, Snapshot, Trigger, control};
use std::net::Ipv4Addr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use world::parts::nanos;

/// How long a sync takes. Background threads run meanwhile.
const SYNC_TIME: Duration = Duration::from_millis(1);
/// How long a step can wait before a lasting I/O error ends.
const ERROR_TIME: Duration = Duration::from_secs(10);
/// After this many times [`ERROR_TIME`], a step hangs.
const HANG_PERIODS: u32 = 6;
/// The wall-clock time between the starts of two processes.
const DOWNTIME: Duration = Duration::from_secs(60 * 60);

/// A run of one process.
#[derive(Default)]
pub(super) struct Recording {
    pub(super) steps: Vec<Recorded>,
    pub(super) stacks: String,
    /// Whether the store's own thread has ended the process.
    is_complete: bool,
    /// The first panic of any thread: its step, location and message.
    panic: Option<(usize, String, String)>,
}

/// A step that has ended.
pub(super) struct Recorded {
    pub(super) outcome: StepResult,
    pub(super) at: u64,
    pub(super) history: DiskHistory,
    /// The disk afterwards.
    pub(super) disk: Snapshot,
}

/// A process runs only once, and the panic hook needs this too.
static RECORDING: Mutex<Option<Recording>> = Mutex::new(None);

fn with_recording<T>(action: impl FnOnce(&mut Recording) -> T) -> T {
    let mut guard: MutexGuard<'_, _> = RECORDING.lock().unwrap_or_else(PoisonError::into_inner);
    action(guard.get_or_insert_default())
}

/// Runs a process on an image.
pub(super) fn record(
    sweep: &Sweep,
    request: &Request,
    image: &Image,
) -> std::result::Result<Recording, Halt> {
    std::panic::set_hook(Box::new(|info| {
        let location = info.location().map(|at| {
            format!("{}:{}", at.file().rsplit('/').next().unwrap_or_default(), at.line())
        });
        let text = info.payload().downcast_ref::<&str>().copied();
        let text = text.or(info.payload().downcast_ref::<String>().map(String::as_str));
        let (location, text) = (location.unwrap_or_default(), text.unwrap_or("a panic").to_owned());
        with_recording(|recording| {
            _ = recording.panic.get_or_insert((recording.steps.len(), location, text))
        });
    }));
    let backtraces = request.want == Want::Trace;
    // Resolving the stacks of a hang takes time.
    let deadline = Some(sweep.deadline.saturating_mul(if backtraces { 4 } else { 1 }));
    let seed = node::mix(request.seed, request.depth as u64);
    let config = Config { seed, sync: SYNC_TIME, deadline, backtraces, ..Config::default() };
    kernel::simulate(config, || {
        let machine = boot(request, image);
        let (open, directory, process) =
            (sweep.open, control::disk(machine), request.process.clone());
        kernel::start(machine, move || {
            drive(open, &directory, &process, machine);
            with_recording(|recording| recording.is_complete = true);
            control::end_process(machine);
        });
        supervise(machine, backtraces);
    })?;
    let mut recording = with_recording(std::mem::take);
    // A panic in the background is a finding too, unless an I/O error explains it.
    if let Some((step, location, text)) = recording.panic.take()
        && let Some(steps) = recording.steps.get_mut(..=step)
        && steps.iter().all(|step| step.history.error.is_none())
    {
        steps[step].outcome = StepResult::Panic(location, text);
        recording.steps.truncate(step + 1);
    }
    Ok(recording)
}

/// Creates the store's machine.
fn boot(request: &Request, image: &Image) -> Id {
    let address = |last: usize| Ipv4Addr::new(10, 1, 0, last as u8);
    // A machine's number decides its process id, which a store may have left in a lock file.
    for earlier in 0..request.depth {
        control::machine(address(earlier + 1), "earlier");
    }
    let machine = control::machine(address(0), "store");
    control::disk(machine);
    control::set_disk_model(machine, request.disk);
    control::evict_failed_pages(machine, request.process.error.is_some_and(|error| error.evict));
    let wall_offset_nanos = nanos(DOWNTIME) as i64 * request.depth as i64;
    control::set_clock(machine, world::Clock { wall_offset_nanos, ..Default::default() });
    control::restore_and_watch(machine, image);
    machine
}

/// Waits for the process to end, and records the last step if the process cannot.
fn supervise(machine: Id, wants_stacks: bool) {
    let (mut steps, mut periods) = (0, 0);
    while kernel::exited(Some(kernel::now() + nanos(ERROR_TIME))).is_none() {
        control::repair_disk(machine);
        let before =
            std::mem::replace(&mut steps, with_recording(|recording| recording.steps.len()));
        periods = if steps == before { periods + 1 } else { 0 };
        if periods == HANG_PERIODS {
            end_step(StepResult::Hang);
            let stacks = if wants_stacks { kernel::thread_dump() } else { String::new() };
            return with_recording(|recording| recording.stacks = stacks);
        }
    }
    if !with_recording(|recording| recording.is_complete) {
        end_step(StepResult::Exit);
    }
}

fn end_step(outcome: StepResult) {
    control::disarm();
    let Some((history, disk)) = control::disk_history() else { return };
    let at = kernel::now();
    with_recording(|recording| recording.steps.push(Recorded { outcome, at, history, disk }));
}

/// Performs the steps, until one leaves the store unusable.
fn drive(open: Open, directory: &Path, process: &Process, machine: Id) {
    let mut store: Option<Box<dyn Subject>> = None;
    for step in 0..=process.ops.len() {
        if let Some(error) = process.error.filter(|error| error.step == step) {
            let (calls, action) = (vec![error.syscall], Action::Fail(error.error));
            control::arm(machine, Trigger { calls, nth: error.nth, action });
        }
        let result = catch_unwind(AssertUnwindSafe(|| match process.op(step) {
            None => Ok(identify(&store.insert(open(directory)?).read_all()?)),
            Some(op) => perform(op, &mut store),
        }));
        let outcome = match result {
            Ok(result) => result.unwrap_or_else(|error| StepResult::Error(error.to_string())),
            Err(_) => {
                let (_, location, text) =
                    with_recording(|recording| recording.panic.clone()).unwrap_or_default();
                StepResult::Panic(location, text)
            }
        };
        let outcome = match (process.op(step), outcome) {
            (Some(Op::Sync), StepResult::Ok) => check_directory(directory),
            (_, outcome) => outcome,
        };
        let is_fatal = match outcome {
            StepResult::Error(_) => step == 0,
            StepResult::Panic(..) => true,
            _ => false,
        };
        end_step(outcome);
        if is_fatal {
            break;
        }
    }
    // As in a crash, no destructor runs.
    std::mem::forget(store);
}

/// Checks that the store uses its directory. Files elsewhere are not passed to the next process,
/// so a correct store would seem to lose its data.
fn check_directory(directory: &Path) -> StepResult {
    let is_empty = || directory.read_dir().is_ok_and(|mut entries| entries.next().is_none());
    match control::stray_writes().first() {
        Some((_, path)) if is_empty() => StepResult::Unknown(format!(
            "the store wrote {path:?}, but nothing in the directory that `open` was given: only \
             that directory is kept across restarts"
        )),
        _ => StepResult::Ok,
    }
}

fn perform(op: &Op, slot: &mut Option<Box<dyn Subject>>) -> Result<StepResult> {
    let store = slot.as_mut().ok_or("the store is closed")?;
    match op {
        Op::Apply { batch, entries } => {
            let entry =
                |&(key, size): &(u8, u32)| (key, (size > 0).then(|| value(*batch, key, size)));
            store.write(entries.iter().map(entry).collect())?;
        }
        Op::Sync => store.sync()?,
        Op::Read => return Ok(identify(&store.read_all()?)),
        Op::Idle => std::thread::sleep(Duration::from_secs(1)),
        Op::Wait => std::thread::sleep(Duration::from_secs(45)),
        Op::Close => slot.take().map_or(Ok(()), Subject::close)?,
    }
    Ok(StepResult::Ok)
}
