//! The harness's controls: creating machines, running programs on them, and injecting faults.
//!
//! The *harness* is the code that drives a simulation from outside its machines. This file has the
//! controls of whole machines and of the simulation, and each submodule has those of one subsystem.
//!
//! # Panics
//! Every function panics if the calling thread is not part of a simulation.

mod addresses;
mod damage;
mod disks;
mod files;
mod logs;
mod network;
mod programs;
mod reports;
mod sockets;
mod threads;
mod triggers;

pub use addresses::{
    add_alias, add_name_fault, hide_name_while_down, ip, masquerade, name, restore_name, set_ip,
    start_name_server,
};
pub use damage::{resume_syncs, rot, stall_syncs};
pub use disks::{
    disk, disk_effects, disk_history, evict_failed_pages, fail_sync, fill, flush,
    has_dropped_pages, has_failed, image, lookups, lose_power, omitted_volumes, repair_disk,
    restore, restore_and_watch, set_disk_model, slow_sync, was_refused,
};
pub use files::{
    cover_strays, exempt_strays, host_reads, import, program_inputs, project, restore_shared_files,
    shared_files, stray_doubts, stray_file, stray_writes, take_sightings,
};
pub use logs::{effects, exchange_records, records, take_excerpts};
pub use network::{
    break_connection, closings, connect, has_connection, heal_network, held_connections, hold,
    hold_connections, hold_incoming, lift_udp_buffer_limit, listeners, network_backlog,
    rekey_links, restart_packet_counts, set_latency, set_partitions, set_slow_links, split_writes,
    take_captured, take_has_sent, take_transcript, unreachable_listener, watch_closings,
};
pub use programs::{
    add_script, assumptions, container, fallbacks, forget_missing_calls, has_finished_worker,
    has_news, has_seccomp_filter, job_output, kill_job, last_output, program_calls, run, start_job,
    terminate, watch_output,
};
pub use reports::{acknowledge, add_feed, add_report_file, answer, take_report, tap};
pub use sockets::{
    abandoned_connections, answers, connection_count, http_links, set_dependencies, shrink_buffers,
    traffic,
};
pub use threads::{
    Preempted, clear_schedule, has_deadlocked, is_idle, preemptions, set_schedule, survey,
    system_calls, watch_for_deadlock,
};
pub use triggers::{
    arm, arm_cue, arm_packet, disarm, disarm_scripted, disarm_stop, is_outlasting_caller,
};

use crate::host::{settle, with_kernel};
use crate::id::Id;
use std::net::Ipv4Addr;
use std::time::Duration;
use world::{Clock, Network, Uses};

/// Adds a machine with an address and a host name.
pub fn machine(ip: Ipv4Addr, name: &str) -> Id {
    with_kernel(|kernel| kernel.add_machine(ip, name))
}

/// Adds the machine of a client. A container with one of its names hides it from DNS.
pub fn client(ip: Ipv4Addr, name: &str) -> Id {
    let id = machine(ip, name);
    with_kernel(|kernel| kernel.machines[id.0].is_client = true);
    id
}

/// Replaces the network's settings and the duration of a disk sync.
pub fn set_conditions(network: Network, sync: Duration) {
    with_kernel(|kernel| {
        kernel.config.network = network;
        kernel.config.sync = sync;
    });
}

/// Kills a machine's process. Its connections are closed, and its unsynced writes are kept.
///
/// If it is called from a thread of that process, this does not return.
pub fn crash(machine: Id) {
    settle(machine);
    with_kernel(|kernel| kernel.crash(machine));
}

/// Pauses or resumes a machine's process. Its clocks keep running.
pub fn pause(machine: Id, paused: bool) {
    with_kernel(|kernel| kernel.machines[machine.0].paused = paused);
}

/// Closes or opens a machine's *gate*, and resumes the machine. While the gate is closed, the
/// machine pauses as soon as one of its programs tries to reach another machine. A client can thus
/// start up without sending a request yet.
pub fn gate(machine: Id, is_closed: bool) {
    with_kernel(|kernel| {
        let machine = &mut kernel.machines[machine.0];
        machine.is_gated = is_closed;
        machine.paused = false;
    });
}

/// Returns whether a machine has stopped at its [`gate`], or has a report that has not been taken.
pub fn awaits_harness(machine: Id) -> bool {
    with_kernel(|kernel| kernel.awaits_harness(machine))
}

/// Replaces the seed of all later random choices.
pub fn reseed(seed: u64) {
    with_kernel(|kernel| kernel.config.seed = seed);
}

/// Sets a machine's clocks. Waits and timers for an absolute wall-clock time are rescheduled to
/// match the new clock.
pub fn set_clock(machine: Id, clock: Clock) {
    with_kernel(|kernel| kernel.set_clock(machine, clock));
}

/// Makes the current or next call of [`next_stop`](crate::next_stop) return. This takes no virtual
/// time.
pub fn interrupt() {
    with_kernel(|kernel| kernel.interrupt_harness());
}

/// Ends the calling thread's process, as `exit` does. This does not return.
pub fn end_process(machine: Id) {
    with_kernel(|kernel| kernel.exit(machine, Some(0)));
}

/// Returns which resources the machines have used so far.
pub fn uses() -> Uses {
    with_kernel(|kernel| kernel.uses)
}
