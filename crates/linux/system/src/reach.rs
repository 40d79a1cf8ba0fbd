//! Finds the machines that a listed kind of fault cannot reach, and says why.
//!
//! A user who lists `power_loss` and sees the test hold will believe that the database survives a
//! power loss. But defaults and settings can exempt a machine from a fault. Each such exemption is
//! a *gap*, and gets a line in the report, with the edit that closes it if there is one. This
//! module only describes gaps: `machines` decides which faults each machine gets.
//!
//! A *group* is the machines of one `[machines.NAME]` table or Compose service. A *job* runs to
//! completion, as a migration does. A *stock* server is a Compose service without `build:`, such as
//! `postgres`, and so is not the user's own code.

use crate::config::compose::table_name;
use crate::config::{Group, System};
use crate::machines::HARSH;
use service::scenario::SHARED_KINDS;
use service::{DESTRUCTIVE, Service};
use world::parts::{DEPENDENCY_ERRORS, fault_words, lists_error_reply};
use world::{FaultKind, Faults};

const NEW_ADDRESS: Faults = Faults::of(&[FaultKind::NewAddress]);
const EARLY_CRASH: Faults = Faults::of(&[FaultKind::EarlyCrash]);

/// Returns a line for each gap. `listed` are the kinds of the whole test.
pub(crate) fn gaps(system: &System, service: &Service, listed: Faults) -> Vec<String> {
    // Leave out the kinds that no machine is expected to get. The shared kinds hit packets or calls
    // instead of machines. Upgrades, replacements and losses of data apply only where the file
    // declares them, as with `upgrade` or `may_lose`.
    let declared = DESTRUCTIVE.with(FaultKind::Upgrade).with(FaultKind::Replace);
    let listed = without_default_errors(listed).without(SHARED_KINDS.and(declared));

    let mut gaps = Vec::new();
    for group in system.groups() {
        // The line about `prepare` below covers all jobs.
        if system.file.prepare && group.is_job() {
            continue;
        }
        if let Some(gap) = of_machine(group, listed, service) {
            gaps.push(gap);
        }
    }

    // These parts of a Compose project are not simulated at all.
    for name in &system.composed.skipped {
        let table = table_name(name);
        gaps.push(format!("{name} is skipped: remove `skip = true` from [machines.{table}]"));
    }
    if let Some(path) = &system.composed.unread {
        gaps.push(format!(
            "{} is not read, although `docker compose` would: list it in `compose`",
            path.display()
        ));
    }

    // Prepared steps run once, before any case, and the cases start from the resulting disks.
    if system.file.prepare {
        let gap = "the first starts, the jobs and the workload's setup get no faults, because \
                   they are prepared: remove `prepare = true` from the top of the file";
        gaps.push(gap.to_owned());
    }
    gaps
}

/// Removes a default `error_reply`, which concerns only the machines that call a dependency. To
/// name it in a machine's list would extend it to all calls.
fn without_default_errors(kinds: Faults) -> Faults {
    if lists_error_reply(kinds) { kinds } else { kinds.without(DEPENDENCY_ERRORS) }
}

/// Describes the listed kinds that a group does not get, if that is a gap.
fn of_machine(group: Group<'_>, listed: Faults, service: &Service) -> Option<String> {
    let name = group.name();
    let reached = without_default_errors(service.faults_on(group.host()));
    let missing = listed.without(reached);
    if missing.is_empty() {
        return None;
    }

    // The address cannot change in production either, so there is no edit to suggest.
    if group.managed.has_fixed_address && missing == NEW_ADDRESS {
        return Some(format!("{name} gets no new_address, because it has an `ipv4_address`"));
    }

    // A task is a service that finishes by itself without being declared a job, such as one that
    // creates a bucket. Listing faults does not interrupt it: it must also be declared a job.
    let table = table_name(name);
    let is_task = service.is_spared(group.host()) && group.managed.rules.may_finish;
    if is_task && group.table.faults.is_none() && !group.is_job() {
        return Some(format!(
            "{name} gets no faults, because it is a one-off task. To interrupt it, set \
             `job = true` and `faults = \"early_crash\"` in [machines.{table}]"
        ));
    }

    // An early crash is the only fault that a job can get, so a job that gets any misses nothing.
    if group.is_job() && !reached.is_empty() {
        return None;
    }

    // A group's list replaces its defaults, so suggest the union with what it already gets.
    let suggested =
        if group.is_job() { EARLY_CRASH } else { listed.and(reached).without(SHARED_KINDS) };
    let suggested = fault_words(suggested, ",");
    let kinds = fault_words(missing, ", ");
    let why = reason(group, missing);
    Some(format!(
        "{name} gets no {kinds}, because {why}. If it should survive that, set \
         `faults = {suggested:?}` in [machines.{table}]"
    ))
}

/// Returns why a group does not get the `missing` kinds.
fn reason(group: Group<'_>, missing: Faults) -> &'static str {
    if group.is_job() {
        "it is a job"
    } else if group.table.faults.is_some() {
        "it has its own list"
    } else if group.managed.is_stock && missing.without(HARSH.and(NEW_ADDRESS)).is_empty() {
        // A stock server is spared the kinds that it is not expected to survive, like `power_loss`.
        "it has no `build:`"
    } else {
        // A machine that runs the commands of an Antithesis test template gets only network faults.
        "it has the template's commands"
    }
}
