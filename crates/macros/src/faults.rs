//! Checks the option `faults`. This crate is below `service`, so it has its own list of names. The
//! tests of `tribunal` compare the two.

const NAMES: &str = "delay, loss, cut, slow_link, crash, restart, crash_loop, pause, power_loss, \
    failed_sync, full_disk, slow_sync, wall_offset, wall_drift, wall_jump, rate, retry, \
    duplicate_request, client_crash, reboot, reset, half_open, dns, new_address, early_crash, \
    upgrade, clock_step";

/// Checks that a service supports each fault of a list such as `crash,cut`.
pub(crate) fn check(list: &str) -> Result<(), String> {
    let is_valid = |name: &&str| {
        ["", "default", "partition"].contains(name) || NAMES.split(", ").any(|it| it == *name)
    };
    match list.split(',').map(str::trim).find(|name| !is_valid(name)) {
        Some(name) if list.trim() != "none" => {
            Err(format!("a service has no fault {name:?}: expected \"none\", or some of {NAMES}"))
        }
        _ => Ok(()),
    }
}
