//! Arms and disarms the faults that fire at a future system call or packet.

use crate::host::with_kernel;
use crate::id::Id;
use crate::trigger::{Action, Cue, PacketTrigger, Trigger};

/// Arms a fault that fires at one of a machine's future system calls. The trigger keeps counting
/// calls when the machine restarts.
pub fn arm(machine: Id, trigger: Trigger) {
    with_kernel(|kernel| kernel.triggers.armed.push((machine, trigger)));
}

/// Arms a cue, which waits for a system call with a given label. The cue keeps counting when its
/// machine restarts.
pub fn arm_cue(cue: Cue) {
    with_kernel(|kernel| kernel.triggers.cues.push(cue));
}

/// Arms a fault on a future packet.
pub fn arm_packet(trigger: PacketTrigger) {
    with_kernel(|kernel| kernel.triggers.packets.push(trigger));
}

/// Removes all faults that have not fired, and ends repeating HTTP errors. Keeps the cues that are
/// not faults, and the connection faults that may affect the test's own machine.
pub fn disarm() {
    with_kernel(|kernel| {
        kernel.triggers.armed = Vec::new();
        kernel.triggers.packets = Vec::new();
        kernel.triggers.cues.retain(|cue| !cue.is_fault);
        kernel.triggers.connections.retain(|fault| fault.hits_test);
        kernel.end_repeated_errors();
    });
}

/// Removes the pending connection faults that [`disarm`] keeps: those that may affect the test's
/// own machine.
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

/// Returns whether a fault is active that is meant to last until a caller gives up: a
/// [stall](crate::Response::Stall), or an HTTP error that repeats for each retry.
pub fn is_outlasting_caller() -> bool {
    with_kernel(|kernel| kernel.is_stalling() || kernel.is_repeating_error())
}
