//! Finds the machines and volumes that a listed kind of fault cannot reach, and says why.

use crate::compose::table_name;
use crate::file::{File, Group};
use service::Service;
use service::scenario::SHARED_KINDS;
use world::parts::ServiceKind;
use world::{FaultKind, Faults};

/// The kinds of faults that hit a disk.
const DISK: Faults = Faults::of(&[
    FaultKind::PowerLoss,
    FaultKind::Reboot,
    FaultKind::FailedSync,
    FaultKind::FullDisk,
    FaultKind::SlowSync,
]);

/// Returns a line for each gap. `listed` are the kinds of the whole test.
pub(crate) fn gaps(file: &File, service: &Service, listed: Faults) -> Vec<String> {
    let listed = listed.without(SHARED_KINDS.with(ServiceKind::Upgrade));
    let machines = file
        .machines
        .iter()
        .filter(|it| !(file.prepare && it.1.is_job()))
        .map(|(name, group)| (name.get_ref(), group));
    let mut gaps: Vec<_> =
        machines.filter_map(|(name, it)| of_machine(name, it, listed, service)).collect();
    let disk = service.faults.only(DISK);
    for (volume, writers) in file.composed.diskless.iter().filter(|_| !disk.is_empty()) {
        gaps.push(format!(
            "the volume {volume} gets no {}, because several servers may write it ({writers}): \
             mount it with `:ro` in all but one",
            disk.list(", ")
        ));
    }
    gaps.extend(file.composed.skipped.iter().map(|name| {
        format!("{name} is skipped: remove `skip = true` from [machines.{}]", table_name(name))
    }));
    gaps.extend(file.composed.unread.iter().map(|path| {
        format!(
            "{} is not read, although `docker compose` would: list it in `compose`",
            path.display()
        )
    }));
    let prepared = "the first starts, the jobs and the workload's setup get no faults, because \
                    they are prepared: remove `prepare = true` from the top of the file";
    gaps.extend(file.prepare.then(|| prepared.to_owned()));
    gaps
}

fn of_machine(name: &str, group: &Group, listed: Faults, service: &Service) -> Option<String> {
    let (reached, is_task) = (
        service.faults_on(group.host(name)),
        service.is_spared(group.host(name)) && group.managed.rules.may_finish,
    );
    let (missing, mut wanted) =
        (listed.without(reached), listed.and(reached).without(SHARED_KINDS));
    let fixed = Faults::NONE.with(ServiceKind::NewAddress);
    let why = match group.faults {
        _ if group.managed.has_fixed_address && missing == fixed => {
            return Some(format!("{name} gets no new_address, because it has an `ipv4_address`"));
        }
        None if is_task && !group.is_job() && !missing.is_empty() => {
            return Some(format!(
                "{name} gets no faults, because it is a one-off task. To interrupt it, set \
                 `job = true` and `faults = \"early_crash\"` in [machines.{}]",
                table_name(name)
            ));
        }
        // An early crash is the only fault that a job can get.
        _ if group.is_job() && !reached.is_empty() => return None,
        _ if group.is_job() => {
            wanted = Faults::NONE.with(ServiceKind::EarlyCrash);
            "it is a job"
        }
        Some(_) => "it has its own list",
        None if group.is_stock && missing.without(crate::machines::HARSH.and(fixed)).is_empty() => {
            "it has no `build:`"
        }
        None => "it has the template's commands",
    };
    let (kinds, wanted, table) = (missing.list(", "), wanted.list(","), table_name(name));
    (!missing.is_empty()).then(|| {
        format!(
            "{name} gets no {kinds}, because {why}. If it should survive that, set \
             `faults = {wanted:?}` in [machines.{table}]"
        )
    })
}
