//! Checks the keys that describe a replicated system: `servers`, `write`, `add`, `read`,
//! `success` and `may_lose`.

use super::file::{File, Workload};
use super::mistake::{Mistake, mistake};
use check::Check;
use serde::Deserialize;

/// The value of `success`: the texts of which a successful update prints at least one.
#[derive(Deserialize)]
#[serde(try_from = "toml::Value")]
pub(crate) struct Success(pub(crate) Vec<String>);

impl TryFrom<toml::Value> for Success {
    type Error = &'static str;

    fn try_from(value: toml::Value) -> Result<Self, Self::Error> {
        let texts = match value {
            toml::Value::String(text) => vec![text],
            list => list.try_into().unwrap_or_default(),
        };

        // Every output contains the empty text.
        if texts.is_empty() || texts.iter().any(|text| text.trim().is_empty()) {
            return Err(
                "expected a text that only a successful update prints, or a list of them. \
                None may be empty",
            );
        }
        Ok(Self(texts))
    }
}

/// Checks those keys, and gives the commands that replace a client their checker.
pub(super) fn apply(file: &mut File) -> Result<(), Mistake> {
    for group in file.machines.values() {
        if let Some(count) = group.may_lose.as_ref().filter(|_| group.may_lose() >= group.count()) {
            return mistake(
                count,
                "at least one machine must be left: lower this, or raise `count`",
            );
        }
    }

    let Some(workload) = &mut file.workload else { return Ok(()) };
    check_commands(workload)?;
    if workload.update().is_some() && workload.check.is_none() {
        // Without `--initial`, the checker would skip each read of nil, and so miss a lost key.
        let register = "--model cas-register --initial nil";
        let flags = if workload.write.is_some() { register } else { "--checker set" };
        workload.check = Some(Check::new(flags).expect("these are valid flags"));
    }

    check_servers(file)
}

fn check_commands(workload: &Workload) -> Result<(), Mistake> {
    if let Some(add) = workload.add.as_ref().filter(|_| workload.write.is_some()) {
        return mistake(add, "`write` tests a register, and `add` a set: keep one of them");
    }

    let Some(update) = workload.update() else {
        return match (&workload.read, &workload.success) {
            (Some(read), _) => mistake(read, "`read` needs `write` or `add`"),
            (_, Some(success)) => mistake(success, "`success` needs `write` or `add`"),
            _ => Ok(()),
        };
    };
    if workload.read.is_none() {
        return mistake(update, "this also needs `read`, a command that prints the data");
    }
    if workload.run.is_some() || workload.template.is_some() || workload.has_requests() {
        return mistake(update, "this replaces `run`, `template`, `journey` and `state`: keep one");
    }
    if workload.servers.is_none() {
        return mistake(update, "this also needs `servers`, the name of the machines to call");
    }
    Ok(())
}

fn check_servers(file: &File) -> Result<(), Mistake> {
    let Some(workload) = &file.workload else { return Ok(()) };
    let Some(servers) = &workload.servers else { return Ok(()) };

    match file.machines.get(servers) {
        None => return mistake(servers, format!("there is no [machines.{}]", servers.get_ref())),
        Some(group) if group.is_job() => return mistake(servers, "a job serves no clients"),
        Some(_) => {}
    }
    if !workload.has_clients() || workload.template.is_some() {
        return mistake(
            servers,
            "`servers` needs clients: `write` and `read`, `add` and `read`, or `run`",
        );
    }
    if workload.check.is_none() {
        let why =
            "`servers` needs `check`, because only a history shows when a server answers again";
        return mistake(servers, why);
    }
    if workload.pace == Some(false) {
        return mistake(
            servers,
            "`servers` makes clients wait for a failover: remove `pace = false`",
        );
    }
    Ok(())
}

/// Returns the name of the machines that clients call, if the file says which.
pub(crate) fn servers(file: &File) -> Option<&str> {
    let table = file.workload.as_ref()?.servers.as_ref()?;
    Some(file.machines.get(table)?.host(table.get_ref()))
}
