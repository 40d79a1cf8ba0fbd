//! Checks the keys that describe a replicated system: `servers`, the commands that are run on them,
//! and `may_lose`.

use super::file::{File, Script, Workload};
use super::mistake::{Mistake, mistake};
use check::Check;
use serde::Deserialize;

/// The names that a report already has for other operations.
const RESERVED: [&str; 7] = ["add", "digest", "join", "leave", "read", "txn", "write"];

/// The value of `success`: a list of texts. An update has succeeded if it prints one of them.
#[derive(Deserialize)]
#[serde(try_from = "toml::Value")]
pub(crate) struct Success(pub(crate) Vec<String>);

impl TryFrom<toml::Value> for Success {
    type Error = &'static str;

    fn try_from(value: toml::Value) -> Result<Self, Self::Error> {
        let texts = match value {
            toml::Value::String(text) => vec![text],
            // A value of the wrong type becomes an empty list, which is refused below.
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

/// Checks the keys of a replicated system, and chooses the checker for a workload that has `write`,
/// `add` or transactions in place of a client program.
pub(super) fn apply(file: &mut File) -> Result<(), Mistake> {
    for group in file.machines.values() {
        if let Some(count) = &group.may_lose
            && group.may_lose() >= group.count()
        {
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

    if let Some(transactions) = &workload.transactions {
        if workload.check.is_some() {
            return mistake(&transactions.run, "`isolation` chooses the checker: remove `check`");
        }
        workload.check = Some(transactions.check()?);
    }

    check_servers(file)?;
    check_operations(file)
}

/// Returns the commands that are run on a server.
pub(super) fn commands(workload: &Workload) -> impl Iterator<Item = &Script> {
    let Workload { write, add, read, leave, join, digest, admin, transactions, .. } = workload;
    let single = [write, add, read, leave, join, digest].into_iter().flatten();
    single.chain(admin.values()).chain(transactions.iter().map(|transactions| &transactions.run))
}

/// Checks `admin`, `leave`, `join` and `digest`.
fn check_operations(file: &File) -> Result<(), Mistake> {
    let Some(workload) = &file.workload else { return Ok(()) };
    let Some(servers) = &workload.servers else {
        return commands(workload).try_for_each(|command| {
            mistake(command, "this also needs `servers`, the name of the machines to call")
        });
    };

    for name in workload.admin.keys() {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
        if name.get_ref().is_empty() || !name.get_ref().chars().all(is_plain) {
            return mistake(name, "expected a name of ASCII letters, digits, - and _");
        }
        if RESERVED.contains(&name.get_ref().as_str()) {
            let why = "this name is taken. If it is a key of [workload], move it above this table";
            return mistake(name, why);
        }
    }

    if let Some(join) = &workload.join
        && workload.leave.is_none()
    {
        return mistake(join, "`join` needs `leave`, because only a member that has left can join");
    }
    let is_alone = file.machines.get(servers).is_some_and(|group| group.count() < 2);
    match workload.leave.as_ref().or(workload.digest.as_ref()) {
        Some(command) if is_alone => {
            mistake(command, "this needs several `servers`: raise their `count`")
        }
        _ => Ok(()),
    }
}

/// Checks that `write`, `add`, `read` and transactions are used in a valid combination, and not
/// together with another source of operations, such as `run`.
fn check_commands(workload: &Workload) -> Result<(), Mistake> {
    if let Some(add) = &workload.add
        && workload.write.is_some()
    {
        return mistake(add, "`write` tests a register, and `add` a set: keep one of them");
    }

    if let Some(transactions) = &workload.transactions
        && (workload.update().is_some()
            || workload.run.is_some()
            || workload.template.is_some()
            || workload.has_requests())
    {
        let why =
            "this replaces `write`, `add`, `run`, `template`, `journey` and `state`: keep one";
        return mistake(&transactions.run, why);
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
    Ok(())
}

/// Checks that `servers` names a group, and that the workload can call it.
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
            "`servers` needs clients: `write` and `read`, `add` and `read`, transactions or `run`",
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
