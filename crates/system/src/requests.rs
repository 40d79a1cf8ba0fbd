//! The keys `[requests]` and `state`, and their mistakes.

use crate::file::{File, Script, Workload};
use crate::validate::{Mistake, mistake};
use serde::Deserialize;
use service::REPEATS;
use service::requests::{self, Requests, STATE};
use std::time::Duration;
use toml::Spanned;

/// The most requests of a test. The sweep pairs each with every other.
const MAX_REQUESTS: usize = 8;
/// The time in which the state settles, unless the file has a `recovery_time`.
const WAIT: Duration = Duration::from_secs(2);

#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "expected a command, or { run = \"COMMAND\", retry = true, reply = false }")]
pub(crate) enum Request {
    Command(String),
    Table { run: String, retry: Option<bool>, reply: Option<bool> },
}

#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "expected a command, or { run = \"COMMAND\", machine = \"db\" }")]
pub(crate) enum State {
    Command(String),
    Table { run: String, machine: Option<String> },
}

impl State {
    /// Returns its script, and the machine on which that runs.
    pub(crate) fn parts(&self) -> (&str, Option<&str>) {
        match self {
            Self::Command(run) => (run, None),
            Self::Table { run, machine } => (run, machine.as_deref()),
        }
    }
}

impl Request {
    fn named(&self, name: &str) -> requests::Request {
        let (run, retry, reply) = match self {
            Self::Command(run) => (run.clone(), false, true),
            Self::Table { run, retry, reply } => {
                (run.clone(), *retry == Some(true), *reply != Some(false))
            }
        };
        requests::Request { name: name.to_owned(), run, retry, reply }
    }
}

/// Returns the requests of a file, if it has any.
pub(crate) fn of(file: &File) -> Option<Requests> {
    let Workload { mask, exact, recovery_time, .. } =
        file.workload.as_ref().filter(|it| it.state.is_some())?;
    let mut all = Vec::from_iter(&file.requests);
    all.sort_by_key(|(name, _)| name.span().start);
    let list = all.iter().map(|(name, it)| it.named(name.get_ref())).collect();
    let wait = recovery_time.map_or(WAIT, |time| time.0);
    Some(Requests { list, mask: mask.clone(), exact: exact.clone(), wait })
}

/// Returns the scripts of the requests, and that of the state unless it runs on a machine.
pub(crate) fn scripts(file: &File) -> Vec<Script> {
    let requests =
        file.requests.iter().map(|(name, it)| Spanned::new(name.span(), it.named("").run));
    let state =
        file.workload.iter().flat_map(|it| &it.state).filter(|it| it.get_ref().parts().1.is_none());
    requests
        .chain(state.map(|it| Spanned::new(it.span(), it.get_ref().parts().0.to_owned())))
        .collect()
}

/// Checks these keys, and removes those that they replace.
pub(crate) fn apply(file: &mut File) -> Result<(), Mistake> {
    let workload = file.workload.as_ref();
    let (workload, state) = match (
        file.requests.keys().next(),
        workload.and_then(|it| Some((it, it.state.as_ref()?))),
    ) {
        (Some(_), Some(both)) => both,
        (Some(name), None) => {
            return mistake(
                name,
                "[requests] needs a command that prints their effects: add `state` to [workload]",
            );
        }
        (None, Some((_, state))) => {
            return mistake(state, "`state` needs a [requests] table with a request");
        }
        (None, None) if workload.is_some_and(|it| it.mask.len() + it.exact.len() > 0) => {
            return Err(Mistake(None, "`mask` and `exact` need [requests] and `state`".into()));
        }
        (None, None) => return Ok(()),
    };
    let keys = [
        ("run", workload.run.is_some()),
        ("script", workload.script.is_some()),
        ("check", workload.check.is_some()),
        ("template", workload.template.is_some()),
        ("clients", workload.clients.is_some()),
        ("operations", workload.operations.is_some()),
        ("pace", workload.pace.is_some()),
        ("calls", file.calls.is_some()),
    ];
    if let Some((key, _)) = keys.iter().find(|(_, is_set)| *is_set) {
        return Err(Mistake(
            None,
            format!("[requests] replaces the clients and their check: remove `{key}`"),
        ));
    }
    if let Some(key) = workload.mask.iter().find(|key| workload.exact.contains(key)) {
        return Err(Mistake(None, format!("{key:?} cannot be in both `mask` and `exact`")));
    }
    check_names(file)?;
    if let (run, Some(name)) = state.get_ref().parts() {
        let servers = file.machines.iter().filter(|(_, group)| !group.is_job());
        let names = Vec::from_iter(servers.map(|(name, _)| name.get_ref().as_str()));
        if !names.contains(&name) {
            return mistake(
                state,
                format!("`state` cannot run on {name:?}: expected one of {}", names.join(", ")),
            );
        } else if run.trim().is_empty() || run.contains('\0') {
            return mistake(state, "expected a command");
        }
    }
    file.faults = file.faults.map(|kinds| kinds.without(REPEATS));
    for (name, group) in &mut file.machines {
        if group.duplicate.take().is_some() {
            let warning =
                format!("{name} needs no `duplicate`: each of the [requests] is also sent twice");
            file.composed.warnings.push(warning);
        }
    }
    Ok(())
}

fn check_names(file: &File) -> Result<(), Mistake> {
    if file.requests.len() > MAX_REQUESTS {
        let why = format!(
            "too many requests: [requests] has {}, and at most {MAX_REQUESTS} are allowed, because \
             each is paired with every other. Keep those that share data, and move the rest to \
             another file",
            file.requests.len()
        );
        return Err(Mistake(None, why));
    }
    for key in file.requests.keys() {
        let name = key.get_ref();
        if name == STATE {
            return mistake(key, "`state` belongs in [workload]");
        } else if name.is_empty() || name.contains(char::is_control) {
            return mistake(key, "expected a name, such as `pay`");
        }
    }
    Ok(())
}
