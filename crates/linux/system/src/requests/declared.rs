//! Reads and validates `[requests]`, `journey` and `state`, which describe a test without a client.
//!
//! ```toml
//! [requests]
//! pay = { run = "curl web:8000/pay -d key=a", retry = true }
//!
//! [workload]
//! state = "curl web:8000/orders"
//! ```
//!
//! Each *request* is a command, and `state` is a command that prints their effects. The *sweep*
//! runs the requests in pairs and under faults. The *oracle* then compares the replies and the
//! state with those of serial runs. That replaces the user's own clients and check, so a file that
//! has both is refused: one of them would silently be ignored.

use super::keys::{Request, State};
use super::pasted;
use crate::config::System;
use crate::config::file::{File, Script, Workload};
use crate::config::mistake::{Mistake, general_mistake, mistake};
use history::requests::{Requests, STATE};
use serde::Deserialize;
use service::REPEATS;
use std::collections::BTreeMap;
use std::time::Duration;
use toml::{Spanned, Value};

/// The most requests of a test. The sweep pairs each with every other.
const MAX_REQUESTS: usize = 8;
/// The time in which the state settles, unless the file has a `recovery_time`.
const WAIT: Duration = Duration::from_secs(2);
/// The time from the heal to the late reading of the state, besides `recovery_time`. Queues often
/// deliver an unacknowledged job again after 30 to 120 seconds.
const LATE_WAIT: Duration = Duration::from_secs(180);

/// Returns the requests of a file, if it has any.
pub(crate) fn of(file: &File) -> Option<Requests> {
    // `apply` has checked that a file has requests exactly if it has a `state` and no journey.
    let workload = file.workload.as_ref().filter(|workload| workload.has_requests())?;

    // The map is sorted by name, but requests are numbered in the order of the file.
    let mut entries = Vec::from_iter(&file.requests);
    entries.sort_by_key(|(name, _)| name.span().start);

    Some(Requests {
        list: entries.iter().map(|(name, request)| request.resolve(name.get_ref())).collect(),
        state: workload.state.iter().map(|state| state.get_ref().script()).collect(),
        is_journey: workload.journey.is_some(),
        warns_of_replies: workload.journey.is_some() && workload.replies != Some(true),
        canceled: workload.canceled.iter().flat_map(|canceled| canceled.0.clone()).collect(),
        mask: workload.mask.clone(),
        exact: workload.exact.clone(),
        wait: workload.recovery_time.map_or(WAIT, |time| time.0),
        late_wait: LATE_WAIT + workload.recovery_time.map_or(Duration::ZERO, |time| time.0),
    })
}

/// Returns the scripts of the requests or the journey, and that of a state that names no machine.
pub(crate) fn scripts(file: &File) -> Vec<Script> {
    let mut scripts =
        Vec::from_iter(file.workload.as_ref().and_then(|workload| workload.journey.clone()));
    for (name, request) in &file.requests {
        scripts.push(Spanned::new(name.span(), request.script().to_owned()));
    }

    if let Some(workload) = &file.workload
        && let Some(state) = &workload.state
        && state.get_ref().machine().is_none()
    {
        scripts.push(Spanned::new(state.span(), state.get_ref().script().to_owned()));
    }
    scripts
}

/// Validates `[requests]`, `journey` and `state`. Removes the settings that they make redundant,
/// and adapts their commands.
pub(crate) fn apply(system: &mut System) -> Result<(), Mistake> {
    let System { file, warnings, .. } = system;
    let Some(workload) = &file.workload else { return check_without_state(file) };
    check_journey(file, workload)?;
    if !workload.has_requests() {
        return check_without_state(file);
    }
    if let Some(state) = &workload.state
        && workload.journey.is_none()
        && file.requests.is_empty()
    {
        return mistake(state, "`state` needs a [requests] table with a request, or a `journey`");
    }

    check_conflicts(file, workload)?;
    check_names(file)?;
    if let Some(state) = &workload.state {
        check_state(file, state)?;
    }

    remove_repeats(file, warnings);
    adapt_commands(file, warnings)
}

/// Checks the keys that only a journey has.
fn check_journey(file: &File, workload: &Workload) -> Result<(), Mistake> {
    match &workload.journey {
        Some(journey) if !file.requests.is_empty() => {
            mistake(journey, "a `journey` replaces [requests]: move one to another file")
        }
        Some(journey) if !workload.pending.is_empty() && workload.canceled.is_none() => {
            mistake(journey, "`pending` needs `canceled`, which describes a canceled row")
        }
        None if !workload.retry.is_empty() => general_mistake(
            "`retry` in [workload] needs a `journey`: in [requests], set `retry = true`",
        ),
        None if workload.replies.is_some() || !workload.pending.is_empty() => {
            general_mistake("`replies` and `pending` in [workload] need a `journey`")
        }
        _ => Ok(()),
    }
}

/// Applies the rules for [`pasted`] commands to the requests, `state`, `setup` and `final`.
fn adapt_commands(file: &mut File, warnings: &mut Vec<String>) -> Result<(), Mistake> {
    let servers = file.machines.iter().filter(|(_, group)| !group.is_job());
    let servers = Vec::from_iter(servers.map(|(name, _)| name.get_ref().as_str())).join(", ");
    let mut adapt = |name: &str, offset, script: &mut String, servers| {
        *script = pasted::with_plain_quotes(script);
        let named = |why| format!("`{name}` {why}");
        let doubts = pasted::check(script, servers)
            .map_err(|why| Mistake { offset: Some(offset), message: named(why) })?;
        warnings.extend(doubts.into_iter().map(named));
        Ok(())
    };

    for (name, Request::Command(run) | Request::Table { run, .. }) in &mut file.requests {
        adapt(name.get_ref(), name.span().start, run, Some(servers.as_str()))?;
    }

    let Some(workload) = &mut file.workload else { return Ok(()) };
    for (name, script) in [("setup", &mut workload.setup), ("final", &mut workload.r#final)] {
        if let Some(script) = script {
            adapt(name, script.span().start, script.get_mut(), Some(servers.as_str()))?;
        }
    }

    let Some(state) = &mut workload.state else { return Ok(()) };
    let offset = state.span().start;
    let servers = state.get_ref().machine().is_none().then_some(servers.as_str());
    let (State::Command(run) | State::Table { run, .. }) = state.get_mut();
    adapt(STATE, offset, run, servers)
}

/// Refuses a setting that was written below `[requests]` by mistake, such as `faults = "crash"`. A
/// request may share a setting's name, so a line is refused only if it is also a valid setting.
pub(crate) fn check_misplaced(text: &str) -> Result<(), Mistake> {
    #[derive(Deserialize)]
    struct Outline {
        requests: BTreeMap<Spanned<String>, Value>,
    }

    // A file without `[requests]` has nothing to check, and the full parse reports syntax errors.
    let Ok(Outline { requests }) = toml::from_str(text) else { return Ok(()) };
    for (key, value) in requests.iter().filter(|(_, value)| value.get("run").is_none()) {
        let name = key.get_ref();
        // A setting such as `setup` accepts any string, so a string under its name may be a
        // request.
        let is_text = value.is_str() && home_of(&format!("{name} = 'any text'")).is_some();
        if !is_text && let Some(home) = home_of(&format!("{name} = {value}")) {
            return mistake(key, format!("`{name}` is a setting, not a request: move it {home}"));
        }
    }
    Ok(())
}

/// Returns where in the file a line would be a valid setting.
fn home_of(line: &str) -> Option<&'static str> {
    if toml::from_str::<File>(line).is_ok() {
        return Some("to the top of the file, above the first table");
    }
    toml::from_str::<Workload>(line).is_ok().then_some("to [workload]")
}

/// Checks that a file without `state` has none of the keys that need it.
fn check_without_state(file: &File) -> Result<(), Mistake> {
    // Replies alone would not show an update that was acknowledged and then lost.
    if let Some(name) = file.requests.keys().next() {
        return mistake(
            name,
            "[requests] needs a command that prints their effects: add `state` to [workload]",
        );
    }

    if let Some(workload) = &file.workload
        && (!workload.mask.is_empty() || !workload.exact.is_empty())
    {
        return general_mistake("`mask` and `exact` need [requests] and `state`");
    }
    if file.workload.as_ref().is_some_and(|workload| workload.canceled.is_some()) {
        return general_mistake("`canceled` needs [requests] and `state`");
    }
    Ok(())
}

/// Refuses the keys of a test with clients, and settings that contradict each other.
fn check_conflicts(file: &File, workload: &Workload) -> Result<(), Mistake> {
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
        let requests = if workload.journey.is_some() { "a `journey`" } else { "[requests]" };
        return general_mistake(format!(
            "{requests} replaces the clients and their check: remove `{key}`"
        ));
    }

    for (name, request) in &file.requests {
        if request.resolve(name.get_ref()).pending && workload.canceled.is_none() {
            return mistake(
                name,
                "`pending` needs `canceled` in [workload], which describes a canceled row",
            );
        }
    }

    // `mask` leaves a value out of the comparison, and `exact` insists on comparing it.
    if let Some(key) = workload.mask.iter().find(|key| workload.exact.contains(key)) {
        return general_mistake(format!("{key:?} cannot be in both `mask` and `exact`"));
    }
    Ok(())
}

/// Checks a `state` that names a machine. One without a machine is checked among the [`scripts`].
fn check_state(file: &File, state: &Spanned<State>) -> Result<(), Mistake> {
    let Some(name) = state.get_ref().machine() else { return Ok(()) };

    // A job, such as a migration, has ended by the time the state is read.
    let servers = file.machines.iter().filter(|(_, group)| !group.is_job());
    let names = Vec::from_iter(servers.map(|(name, _)| name.get_ref().as_str()));
    if !names.contains(&name) {
        return mistake(
            state,
            format!("`state` cannot run on {name:?}: expected one of {}", names.join(", ")),
        );
    }

    let script = state.get_ref().script();
    if script.trim().is_empty() || script.contains('\0') {
        return mistake(state, "expected a command");
    }
    Ok(())
}

/// Turns off the faults that deliver a request again. Each request is sent twice anyway, and the
/// oracle must know of every copy.
fn remove_repeats(file: &mut File, warnings: &mut Vec<String>) {
    file.faults = file.faults.map(|kinds| kinds.without(REPEATS));

    for (name, group) in &mut file.machines {
        if group.duplicate.take().is_some() {
            let warning =
                format!("{name} needs no `duplicate`: each of the [requests] is also sent twice");
            warnings.push(warning);
        }
    }
}

/// Checks the number of requests, and that a report can show each name.
fn check_names(file: &File) -> Result<(), Mistake> {
    if file.requests.len() > MAX_REQUESTS {
        let why = format!(
            "too many requests: [requests] has {}, and at most {MAX_REQUESTS} are allowed, because \
             each is paired with every other. Keep those that share data, and move the rest to \
             another file",
            file.requests.len()
        );
        return general_mistake(why);
    }

    for key in file.requests.keys() {
        let name = key.get_ref();
        // This is probably a line in the wrong table, and reports use that name for the state.
        if name == STATE {
            return mistake(key, "`state` belongs in [workload]");
        }
        if name.is_empty() || name.contains(char::is_control) {
            return mistake(key, "expected a name, such as `pay`");
        }
    }
    Ok(())
}
