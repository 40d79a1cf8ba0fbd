//! Translates a system's file into the settings of a service's [`Test`].

use crate::config::System;
use crate::config::compose::Condition;
use crate::config::file::File;
use crate::{maelstrom, requests};
use service::{DiskModel, Environment, Machines, Programs, Rules, Test, Times, WorkloadKind};
use toml::Spanned;

/// Returns the test of the system whose file has this name.
pub(crate) fn of(name: &str, system: &System) -> Test {
    let mut test = Test::new(name, workload(system));
    test.times = times(&system.file);
    test.machines = machines(system);
    test.rules = rules(&system.file);
    test.environment = environment(system);
    test.notes = system.composed.notes.clone();
    test
}

fn times(file: &File) -> Times {
    let call_timeout = file.call_timeout.as_ref().map(|timeout| timeout.get_ref().0);
    Times {
        fault_period: file.fault_period.map(|time| time.0),
        call_timeout: Some(call_timeout.unwrap_or(maelstrom::TIMEOUT)),
        finish_timeout: file.finish_timeout.map(|time| time.0),
        startup_time: file.startup_time.map(|time| time.0),
        adapts_deadline: file.deadline_s.is_none(),
    }
}

fn machines(system: &System) -> Machines {
    let file = &system.file;
    let mut conditions = system.groups().flat_map(|group| group.managed.conditions.values());
    Machines {
        disk: if file.posix { DiskModel::Posix } else { file.disk },
        io_errors: file.io_errors,
        name_server: file.has_name_server(),
        unsimulated: pairs(file.unsimulated.iter().map(|(call, error)| (call, error.get_ref()))),
        date: file.date,
        prepares_system: file.prepare,
        has_plain_dependency: conditions.any(|condition| *condition == Condition::Started),
    }
}

fn rules(file: &File) -> Rules {
    let ignore = file.ignore.iter().map(|known| (known.signature.get_ref(), known.condition()));
    Rules {
        allow_unchecked: file.allow_unchecked.clone(),
        ignore: pairs(ignore),
        available_during: file.available_during.map_or_default(|kinds| kinds.list(",")),
        shrink_runs: file.shrink_runs.map(u64::from),
        ..Rules::default()
    }
}

fn environment(system: &System) -> Environment {
    let machines = &system.file.machines;
    let aliases = machines.values().flat_map(|table| &table.aliases);
    Environment {
        variables: pairs(system.passed.iter().chain(&system.composed.secrets)),
        secrets: pairs(system.found_secrets.clone()),
        hashed: pairs(&system.composed.hashed),
        hosts: machines.keys().chain(aliases).map(Spanned::get_ref).cloned().collect(),
    }
}

fn workload(system: &System) -> WorkloadKind {
    let file = &system.file;
    if file.plain_command().is_some() {
        return WorkloadKind::Command { has_flags: false };
    }
    let Some(workload) = &file.workload else { return WorkloadKind::Maelstrom };

    // The sweep must decide when each call starts, and a script has faults of its own.
    let may_pace = workload.pace.unwrap_or(true);
    let can_sweep_clients = workload.has_clients() && may_pace && workload.script.is_none();
    let requests = requests::declared::of(file);
    let unswept = system.groups().filter(|group| group.table.sweep_disk == Some(false));

    WorkloadKind::Programs(Box::new(Programs {
        operations: workload.operations(file),
        has_history: workload.check.is_some() || workload.has_requests(),
        may_pace,
        has_script: workload.script.is_some(),
        has_final: workload.has_final(),
        is_idle: workload.is_idle(),
        has_transactions: workload.transactions.is_some(),
        has_sweep: requests.is_some() || can_sweep_clients,
        unswept_disks: unswept.map(|group| group.host().to_owned()).collect(),
        requests,
        servers: system.servers().map(|group| group.host().to_owned()),
        admin: workload.admin.keys().map(Spanned::get_ref).cloned().collect(),
    }))
}

fn pairs(
    pairs: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>,
) -> Vec<(String, String)> {
    pairs.into_iter().map(|(name, value)| (name.into(), value.into())).collect()
}
