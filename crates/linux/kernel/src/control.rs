//! The harness's controls: creating machines, running programs on them, and injecting faults.
//!
//! # Panics
//! Every function panics if the calling thread is not part of a simulation.

mod addresses;
mod damage;
mod logs;
mod sockets;
mod threads;

pub use addresses::{add_alias, ip, masquerade};
pub use damage::{resume_syncs, rot, stall_syncs};
pub use logs::{effects, exchange_records, records, take_excerpts};
pub use sockets::{
    abandoned_connections, answers, connection_count, http_links, shrink_buffers, traffic,
};
pub use threads::{
    Preempted, clear_schedule, has_deadlocked, is_idle, preemptions, set_schedule, survey,
    use_old_timing, watch_for_deadlock,
};

use crate::disk::{DiskFaults, Image, Loss, Profile, Snapshot, Unsynced};
use crate::fs::container::Container;
use crate::fs::lookups::Lookup;
use crate::fs::sharing::FileChange;
use crate::host::{settle, with_kernel};
use crate::id::{ContainerId, Id};
use crate::net::Closing;
use crate::net::dns::NameFault;
use crate::os::fingerprint::Observation;
use crate::program::{Job, Program, ProgramCall, Report};
use crate::trigger::{Action, ConnectionFault, Cue, PacketTrigger, Trigger};
use crate::watch::DiskHistory;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;
use world::{Clock, Faults, Network, Uses};

/// Adds a machine with an address and a host name.
pub fn machine(ip: Ipv4Addr, name: &str) -> Id {
    with_kernel(|kernel| kernel.add_machine(ip, name))
}

/// Moves a machine whose process is not running to another address.
pub fn set_ip(machine: Id, ip: Ipv4Addr) {
    with_kernel(|kernel| kernel.move_machine(machine, ip));
}

/// Makes programs find the other machines through a name server.
pub fn start_name_server() {
    with_kernel(|kernel| kernel.net.has_name_server = true);
}

/// Hides a machine's names from containers whenever it has no running process, as Docker does.
pub fn hide_name_while_down(machine: Id) {
    with_kernel(|kernel| kernel.net.hidden_while_down.insert(machine));
}

/// Adds a fault on lookups. [`heal_network`] ends it, unless it hits the test's machine too.
pub fn add_name_fault(fault: NameFault) {
    with_kernel(|kernel| kernel.net.name_faults.push(fault));
}

/// Ends the faults on a machine's names that hit the test's machine too.
pub fn restore_name(machine: Id) {
    with_kernel(|kernel| {
        kernel.net.name_faults.retain(|fault| fault.machine != machine || !fault.hits_test)
    });
}

/// Breaks a connection, now or when the fault's moment comes.
pub fn break_connection(fault: ConnectionFault) {
    with_kernel(|kernel| kernel.arm_connection_fault(fault));
}

/// Returns whether a machine has an established connection that it has opened to another.
pub fn has_connection(machine: Id) -> bool {
    with_kernel(|kernel| {
        !kernel.open_connections(|from, to| from == machine && to != from).is_empty()
    })
}

/// Returns the ends of connections so far, after the first `skip`.
pub fn closings(skip: usize) -> Vec<Closing> {
    with_kernel(|kernel| kernel.net.closings[skip..].to_vec())
}

/// Sets whether each end of a connection is an [`interrupt`].
pub fn watch_closings(watches: bool) {
    with_kernel(|kernel| kernel.triggers.watches_closings = watches);
}

/// Gives a machine an empty disk, and returns its mount point.
pub fn disk(machine: Id) -> PathBuf {
    with_kernel(|kernel| kernel.add_disk(machine))
}

/// Creates a container on a machine's disk, whose files it replaces. Without a machine, the jobs
/// of several machines can share the container, and no fault affects its files.
///
/// # Errors
/// If a volume cannot be mounted.
pub fn container(machine: Option<Id>, container: Container) -> Result<ContainerId, String> {
    with_kernel(|kernel| kernel.add_container(machine, container))
}

/// Returns the path at which all programs see the test's working directory.
pub fn project() -> PathBuf {
    with_kernel(|kernel| {
        let host = kernel.fs.host_path("".as_ref());
        OsString::from_vec(kernel.fs.portable(host.as_os_str())).into()
    })
}

/// Makes all changes to a machine's disk durable.
pub fn flush(machine: Id) {
    with_kernel(|kernel| kernel.flush_disk(machine));
}

/// Starts a program as a machine's process, and restores the machine's power.
///
/// # Errors
/// If the program cannot be found or executed, or this host cannot run programs.
pub fn run(machine: Id, program: &Program) -> Result<(), String> {
    with_kernel(|kernel| kernel.start_program(machine, program))
}

/// Starts a command beside a machine's own process. Its output is also logged, unless `is_quiet`.
///
/// # Errors
/// As for [`run`].
pub fn start_job(machine: Id, program: &Program, is_quiet: bool) -> Result<Job, String> {
    with_kernel(|kernel| kernel.start_job(machine, program, is_quiet))
}

/// Takes the result of a job that has ended. A crash of its machine ends it with `SIGKILL`.
pub fn job_output(job: Job) -> Option<Output> {
    with_kernel(|kernel| kernel.programs.jobs.take_output(job))
}

/// Returns whether a job has ended or a report has come since this was last called. Each is an
/// [`interrupt`].
pub fn has_news() -> bool {
    with_kernel(|kernel| std::mem::take(&mut kernel.programs.has_news))
}

/// Creates a file below `/dev` whose lines become [`Report`]s.
pub fn add_report_file(path: &'static str) {
    with_kernel(|kernel| kernel.programs.reports.files.insert(kernel.fs.add_empty(path), path));
}

/// Creates a file below `/dev` whose reads become empty [`Report`]s, and return the [`answer`].
pub fn add_feed(path: &'static str) {
    with_kernel(|kernel| kernel.programs.reports.feeds.insert(kernel.fs.add_empty(path), path));
}

/// Creates an executable script below `/dev`.
pub fn add_script(path: &str, text: &str) {
    with_kernel(|kernel| kernel.fs.add_script(path, text));
}

/// Reports what one machine sends on its TCP connections to another, in [`TAP`](crate::TAP).
pub fn tap(from: Id, to: Id) {
    with_kernel(|kernel| kernel.programs.reports.taps.insert((from, to)));
}

/// Returns what a machine has sent and read on each TCP [stream](crate::Message::stream) since this
/// was last called for it.
pub fn take_transcript(machine: Id) -> node::Map<u64, Vec<u8>> {
    with_kernel(|kernel| std::mem::take(kernel.net.transcripts.entry(machine).or_default()))
}

/// Takes the start of what was sent on each TCP stream, if the run has programs.
pub fn take_captured() -> node::Map<u64, Vec<u8>> {
    with_kernel(|kernel| std::mem::take(&mut kernel.net.captured.0))
}

/// Holds back the packets of all open TCP connections, for this many nanoseconds.
pub fn hold_connections(time: u64) {
    with_kernel(|kernel| kernel.hold_connections(time));
}

/// Sets what the read of a feed returns once it is acknowledged.
pub fn answer(report: &Report, bytes: &[u8]) {
    with_kernel(|kernel| {
        kernel.programs.reports.answers.entry(report.machine).or_default().extend(bytes);
    });
}

/// Takes the oldest report in a file, from one machine or from any. Its writer waits for
/// [`acknowledge`].
pub fn take_report(path: &str, from: Option<Id>) -> Option<Report> {
    with_kernel(|kernel| kernel.programs.reports.take(path, from))
}

/// Lets the write of a report return.
pub fn acknowledge(report: &Report) {
    with_kernel(|kernel| kernel.acknowledge(report));
}

/// Replaces the network and the time of a sync that the simulation has started with.
pub fn set_conditions(network: Network, sync: Duration) {
    with_kernel(|kernel| (kernel.config.network, kernel.config.sync) = (network, sync));
}

/// Kills what is left of a job.
pub fn kill_job(job: Job) {
    with_kernel(|kernel| kernel.kill_job(job));
}

/// Returns the TCP addresses on which a machine listens.
pub fn listeners(machine: Id) -> Vec<SocketAddr> {
    with_kernel(|kernel| kernel.tcp_listeners(machine))
}

/// Returns the first machine and port that refused another machine's connection although it had a
/// listener, on a different address such as 127.0.0.1.
pub fn unreachable_listener() -> Option<(Id, u16)> {
    with_kernel(|kernel| kernel.net.unreachable_listener)
}

/// Returns the calls that have failed with `ENOSYS` because programs can do without them.
pub fn fallbacks() -> Vec<&'static str> {
    with_kernel(|kernel| kernel.programs.fallbacks.iter().copied().collect())
}

/// Returns whether any process has installed a seccomp filter. No filter is enforced.
pub fn has_seccomp_filter() -> bool {
    with_kernel(|kernel| kernel.programs.has_seccomp_filter)
}

/// Returns the calls that [`Config::unsimulated`](crate::Config) has failed, with their errors.
pub fn assumptions() -> Vec<(String, &'static str)> {
    with_kernel(|kernel| kernel.assumptions.iter().cloned().collect())
}

/// Keeps the missing calls so far from halting the simulation. This is for a run that gives no
/// verdict, and that a longer one will repeat.
pub fn forget_missing_calls() {
    with_kernel(|kernel| kernel.programs.missing = Default::default());
}

/// Resumes a machine's program if it is paused, and sends it a signal that asks it to stop. With
/// `passes_shell`, the commands of an `sh -c` get the signal instead of that shell.
pub fn terminate(machine: Id, signal: i32, passes_shell: bool) {
    with_kernel(|kernel| {
        kernel.machines[machine.0].paused = false;
        kernel.request_stop(machine, signal, passes_shell);
    });
}

/// Returns the last few lines that a machine's latest program has printed.
pub fn last_output(machine: Id) -> Vec<String> {
    with_kernel(|kernel| kernel.programs.last_lines.get(&machine).cloned().unwrap_or_default())
}

/// Takes the system calls that programs have completed since this was last called.
pub fn program_calls() -> Vec<ProgramCall> {
    with_kernel(|kernel| std::mem::take(&mut kernel.programs.calls))
}

/// Returns the host files that programs have executed or opened, keyed by their simulated paths.
pub fn program_inputs() -> BTreeMap<String, PathBuf> {
    with_kernel(|kernel| kernel.fs.inputs.clone())
}

/// Kills a machine's process. Its connections are closed, and its unsynced writes are kept.
///
/// If it is called from a thread of that process, this does not return.
pub fn crash(machine: Id) {
    settle(machine);
    with_kernel(|kernel| kernel.crash(machine));
}

/// Cuts a machine's power until its next process starts, and returns the fate of each unsynced
/// write. The machine's network peers are not notified.
pub fn lose_power(machine: Id, loss: &Loss) -> Vec<Unsynced> {
    settle(machine);
    with_kernel(|kernel| kernel.lose_power(machine, loss))
}

/// Takes each machine's first lookup of each of its files after each of its power losses. They are
/// recorded only with [`Config::backtraces`](crate::Config::backtraces).
pub fn lookups() -> Vec<Lookup> {
    with_kernel(|kernel| std::mem::take(&mut kernel.fs.lookups.list))
}

/// Pauses or resumes a machine's process. Its clocks keep running.
pub fn pause(machine: Id, paused: bool) {
    with_kernel(|kernel| kernel.machines[machine.0].paused = paused);
}

/// Makes a machine pause when a program first tries to reach another, or else lets it go on.
pub fn gate(machine: Id, is_closed: bool) {
    with_kernel(|kernel| {
        let machine = &mut kernel.machines[machine.0];
        (machine.is_gated, machine.paused) = (is_closed, false);
    });
}

/// Returns whether a machine has stopped at its [`gate`], or has a report that has not been taken.
pub fn awaits_harness(machine: Id) -> bool {
    with_kernel(|kernel| kernel.awaits_harness(machine))
}

/// Returns whether a machine's programs have started several threads, of which one has ended.
pub fn has_finished_worker(machine: Id) -> bool {
    with_kernel(|kernel| kernel.has_finished_worker(machine))
}

/// Sets whether packets from one machine reach another.
pub fn connect(from: Id, to: Id, open: bool) {
    with_kernel(|kernel| match open {
        true => kernel.net.cut.remove(&(from, to)),
        false => kernel.net.cut.insert((from, to)),
    });
}

/// Starts to hold the packets from one machine to another, or delivers the held ones in order.
pub fn hold(from: Id, to: Id, is_held: bool) {
    with_kernel(|kernel| kernel.hold_link((from, to), is_held));
}

/// Makes the log count each link's packets from 1 again.
pub fn restart_packet_counts() {
    with_kernel(|kernel| kernel.net.packets.clear());
}

/// Returns whether a machine has sent a packet since this was last called for it.
pub fn take_has_sent(machine: Id) -> bool {
    with_kernel(|kernel| std::mem::take(&mut kernel.machines[machine.0].has_sent))
}

/// Returns the number of connections that programs have opened and not closed, dead or alive.
pub fn held_connections() -> usize {
    with_kernel(|kernel| kernel.held_connections())
}

/// Takes the other machines' changes to files that a machine without a disk has seen.
pub fn take_sightings(machine: Id) -> Vec<FileChange> {
    with_kernel(|kernel| kernel.fs.take_sightings(machine))
}

/// Makes the latency and the fate of each later packet to or from a machine depend only on the
/// seed, `key`, and its position in its connection since this call.
pub fn rekey_links(machine: Id, key: u64) {
    with_kernel(|kernel| kernel.rekey_links(machine, key));
}

/// Replaces the seed of all later random choices.
pub fn reseed(seed: u64) {
    with_kernel(|kernel| kernel.config.seed = seed);
}

/// Sets the latency that one link has in addition to the case's, or else all other links.
pub fn set_latency(link: Option<(Id, Id)>, nanos: u64) {
    with_kernel(|kernel| match link {
        Some(link) => _ = kernel.net.base_latency.1.insert(link, nanos),
        None => kernel.net.base_latency.0 = nanos,
    });
}

/// Sets the extra latency from one machine to another.
pub fn slow_link(from: Id, to: Id, nanos: u64) {
    with_kernel(|kernel| kernel.net.extra_latency.insert((from, to), nanos));
}

/// Makes every UDP socket queue any number of datagrams.
pub fn lift_udp_buffer_limit() {
    with_kernel(|kernel| kernel.net.has_unbounded_udp = true);
}

/// Sets whether TCP segments are split at random, which shortens reads. At first they are.
pub fn split_writes(splits: bool) {
    with_kernel(|kernel| kernel.net.keeps_writes_whole = !splits);
}

/// Ends the random delay, loss and duplication of packets.
pub fn heal_network() {
    with_kernel(|kernel| kernel.heal_network());
}

/// Returns the time of the next arrival or retransmission that was pending at [`heal_network`].
/// Until there is none, a connection may still be stalled by an earlier fault.
pub fn network_backlog() -> Option<u64> {
    with_kernel(|kernel| kernel.network_backlog())
}

/// Returns whether a fault waits for a caller to give up: a [stall](crate::Response::Stall), or an
/// error that repeats.
pub fn is_outlasting_caller() -> bool {
    with_kernel(|kernel| kernel.is_stalling() || kernel.is_repeating_error())
}

/// Sets a machine's clocks. Waits and timers for a time on its wall clock follow the change.
pub fn set_clock(machine: Id, clock: Clock) {
    with_kernel(|kernel| kernel.set_clock(machine, clock));
}

fn with_disk<T: Default>(machine: Id, action: impl FnOnce(&mut DiskFaults) -> T) -> T {
    with_kernel(|kernel| kernel.fs.faults(machine).map(action).unwrap_or_default())
}

/// Sets whether a machine's disk is full.
pub fn fill(machine: Id, full: bool) {
    with_disk(machine, |disk| disk.full = full);
}

/// Makes a machine's next sync fail. The data that the sync covers never reaches the disk.
pub fn fail_sync(machine: Id) {
    with_disk(machine, |disk| disk.fail_next_sync = true);
}

/// Sets whether the pages of a machine's failed syncs leave the cache at once, as they may when
/// memory is short. Reads then return what is on the disk.
pub fn evict_failed_pages(machine: Id, evicts: bool) {
    with_disk(machine, |disk| disk.evicts = evicts);
}

/// Stops a disk's ongoing injected I/O errors, and cancels a [`fail_sync`] that is still pending.
pub fn repair_disk(machine: Id) {
    with_disk(machine, |disk| {
        (disk.fail_next_sync, disk.failing_calls, disk.failing_writes) = (false, 0, 0);
    });
}

/// Returns which of the faults [`fill`] and [`slow_sync`] have affected a machine's calls.
pub fn disk_effects(machine: Id) -> Faults {
    with_disk(machine, |disk| disk.effects)
}

/// Sets the guarantees of a machine's disk.
pub fn set_profile(machine: Id, profile: Profile) {
    with_kernel(|kernel| kernel.fs.set_profile(machine, profile));
}

/// Arms a fault that fires at one of a machine's future system calls. The trigger keeps counting
/// calls when the machine restarts.
pub fn arm(machine: Id, trigger: Trigger) {
    with_kernel(|kernel| kernel.triggers.armed.push((machine, trigger)));
}

/// Arms a cue. It keeps counting when its machine restarts.
pub fn arm_cue(cue: Cue) {
    with_kernel(|kernel| kernel.triggers.cues.push(cue));
}

/// Arms a fault on a future packet.
pub fn arm_packet(trigger: PacketTrigger) {
    with_kernel(|kernel| kernel.triggers.packets.push(trigger));
}

/// Removes all triggers that have not fired, except for those that may hit the test's machine.
pub fn disarm() {
    with_kernel(|kernel| {
        (kernel.triggers.armed, kernel.triggers.packets) = Default::default();
        kernel.triggers.cues.retain(|cue| !cue.is_fault);
        kernel.triggers.connections.retain(|fault| fault.hits_test);
        kernel.end_repeated_errors();
    });
}

/// Removes the faults on connections that have not fired and may hit the test's machine.
pub fn disarm_scripted() {
    with_kernel(|kernel| kernel.triggers.connections.retain(|fault| !fault.hits_test));
}

/// Removes the trigger whose [`Action::Stop`] has this number. Returns whether it was still armed.
pub fn disarm_stop(number: usize) -> bool {
    let is_match = |(_, trigger): &mut (Id, Trigger)| match trigger.action {
        Action::Stop(_, armed) => armed == number,
        _ => false,
    };
    with_kernel(|kernel| kernel.triggers.armed.extract_if(.., is_match).count() > 0)
}

/// Makes the current or next call of [`next_stop`](crate::next_stop) return. This takes no virtual
/// time.
pub fn interrupt() {
    with_kernel(|kernel| kernel.interrupt_harness());
}

/// Makes each later line of a program's output an [`interrupt`].
pub fn watch_output() {
    with_kernel(|kernel| kernel.triggers.watches_output = true);
}

/// Returns the files on a machine's disk, synced or not.
pub fn image(machine: Id) -> Image {
    with_kernel(|kernel| kernel.image(machine).unwrap_or_default())
}

/// Returns the paths of those volumes of a machine that [`image`] omits, each with a number that
/// changes whenever its files do.
pub fn omitted_volumes(machine: Id) -> Vec<(String, u64)> {
    with_kernel(|kernel| kernel.fs.omitted_volumes(machine))
}

/// Returns the changed files that no machine's [`image`] has, except those of a `tmpfs`.
pub fn shared_files() -> Image {
    with_kernel(|kernel| kernel.shared_files())
}

/// Applies the [`shared_files`] of a run that has created the same containers in the same order.
/// Call this after each [`restore`], and before any program starts.
pub fn restore_shared_files(image: &Image) {
    with_kernel(|kernel| kernel.restore_shared_files(image));
}

/// Returns what the run has learned from the host's files, except those of container images, as
/// arguments for [`host_fingerprint`](crate::host_fingerprint).
pub fn host_reads() -> Vec<(PathBuf, u8)> {
    with_kernel(|kernel| kernel.fs.host_reads())
}

/// Reads a directory of the host.
///
/// # Errors
/// If it or one of its files cannot be read.
pub fn import(directory: &Path) -> io::Result<Image> {
    with_kernel(|kernel| {
        let path = kernel.fs.host_path(directory);
        kernel.fs.observe_path(&path, Observation::Tree);
        Image::import(&path)
    })
}

/// Replaces the contents of a machine's disk with an image. All of it is durable.
pub fn restore(machine: Id, image: &Image) {
    with_kernel(|kernel| kernel.restore(machine, image));
}

/// Fills a machine's empty disk with an image, and starts to record the disk's history.
pub fn restore_and_watch(machine: Id, image: &Image) {
    with_kernel(|kernel| {
        kernel.restore(machine, image);
        kernel.watch.machine = Some(machine);
    });
}

/// Takes the history recorded since the last call for the disk given to `restore_and_watch`.
/// Returns that history and a snapshot of the disk as it is now.
pub fn disk_history() -> Option<(DiskHistory, Snapshot)> {
    with_kernel(|kernel| {
        let machine = kernel.watch.machine?;
        kernel.collect_disk_stores(machine);
        kernel.add_crash_point();
        Some((std::mem::take(&mut kernel.watch.history), kernel.fs.snapshot(machine)?))
    })
}

/// Ends the calling thread's process, as `exit` does. This does not return.
pub fn end_process(machine: Id) {
    with_kernel(|kernel| kernel.exit(machine, Some(0)));
}

/// Returns whether `fail_sync` has made a machine's sync fail since this was last called.
pub fn has_failed(machine: Id) -> bool {
    with_disk(machine, |disk| std::mem::take(&mut disk.sync_failed))
}

/// Returns whether a machine's current or last process was given an injected disk error.
pub fn was_refused(machine: Id) -> bool {
    with_disk(machine, |disk| disk.returned_error)
}

/// Sets the extra time that a machine's syncs take.
pub fn slow_sync(machine: Id, nanos: u64) {
    with_disk(machine, |disk| disk.sync_delay = nanos);
}

/// Returns the paths that each machine has changed outside its own disk, where no fault strikes.
pub fn stray_writes() -> Vec<(Id, PathBuf)> {
    with_kernel(|kernel| kernel.fs.stray_writes())
}

/// Returns at most the last `limit` bytes of one of those, if it is still a regular file.
pub fn stray_file(machine: Id, path: &Path, limit: u64) -> Option<Vec<u8>> {
    with_kernel(|kernel| kernel.tail(machine, path, limit))
}

/// Returns which resources the machines have used so far.
pub fn uses() -> Uses {
    with_kernel(|kernel| kernel.uses)
}
