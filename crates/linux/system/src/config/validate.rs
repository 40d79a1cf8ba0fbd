//! Finds the mistakes in a `tribunal.toml` that show without running anything.
//!
//! Most would otherwise appear as a timeout or as a failed command, and so look like a bug of the
//! system. The keys for clusters and for requests have their own checks, in `replicas` and in
//! `requests::declared`.

use super::file::{Duplicate, File, Maelstrom, Ready, Script, Workload, is_reserved};
use super::mistake::{Mistake, general_mistake, mistake};
use super::{Group, System, replicas, vary};
use crate::maelstrom::Kind;
use crate::requests::declared;
use crate::shell::{self, PROJECT};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::num::NonZero;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use toml::Spanned;
use world::Faults;
use world::case::MAX_NODES;

/// The longest name of a group. A label of DNS has 63 bytes, and a machine's number needs three.
pub(super) const MAX_GROUP_NAME: usize = 60;
/// The longest name in DNS.
const MAX_HOST_NAME: usize = 253;

/// The working directory in which a script starts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Directory {
    /// A machine's new disk, on which no relative path exists.
    Empty,
    HasFiles,
}

/// Returns the first mistake of a system.
pub(super) fn check(system: &System) -> Result<(), Mistake> {
    let file = &system.file;
    check_settings(file)?;
    vary::check(file)?;

    let kinds = file.default_faults().and(file.all_faults().only(Faults::SERVICE));
    file.supports(kinds).or_else(general_mistake)?;

    if let Some(maelstrom) = &file.maelstrom {
        return check_maelstrom(file, maelstrom);
    }
    if let Some(workload) = &file.workload
        && !file.machines.is_empty()
    {
        return check_machines_and_workload(system, workload);
    }
    match file.plain_command() {
        Some(command) => check_plain(&system.text, command),
        None => general_mistake("expected [machines.NAME] and [workload], or [maelstrom]"),
    }
}

/// Checks the keys that every kind of test can have.
fn check_settings(file: &File) -> Result<(), Mistake> {
    if let Some(root) = &file.root
        && shell::root(root.get_ref()).is_none()
    {
        return mistake(root, "expected a parent directory other than /, such as \"../..\"");
    }

    for signature in file.ignore.iter().map(|known| &known.signature) {
        if !signature.get_ref().contains(" / ") {
            return mistake(signature, "expected a signature, as a failure's report prints it");
        }
    }

    for error in file.unsimulated.values() {
        service::driver::check_error_name(error.get_ref()).or_else(|why| mistake(error, why))?;
    }

    for (key, value) in file.variables().flatten() {
        let name = key.get_ref();
        if name.is_empty() || name.contains(['=', '\0']) || value.contains('\0') {
            return mistake(key, "this is not a valid environment variable");
        }
    }
    Ok(())
}

fn check_machines_and_workload(system: &System, workload: &Workload) -> Result<(), Mistake> {
    let file = &system.file;
    if let Some(timeout) = &file.call_timeout
        && !workload.has_commands()
    {
        return mistake(timeout, "client programs set their own timeouts");
    }
    check_machines(system)?;

    // Only a Compose file is a test without a workload, and then there is no history to check.
    if workload.is_idle() && (file.compose.is_none() || workload.check.is_some()) {
        return general_mistake(
            "[workload] needs the key `run`, a `journey`, a `script`, `write` and `read`, or \
             [requests] and `state`",
        );
    }
    if let Some(name) = &workload.template {
        check_template(name, workload)?;
    }

    let own = [&workload.setup, &workload.run, &workload.script, &workload.r#final];
    let requests = declared::scripts(file);
    for script in own.into_iter().flatten().chain(replicas::commands(workload)).chain(&requests) {
        match system.workload_container {
            Some(_) => check_script(script, Directory::HasFiles)?,
            None => check_client(script)?,
        }
    }
    Ok(())
}

/// Checks a file without machines, whose `run` is the whole test. Keys that such a test would
/// ignore, such as `final`, are refused, so that it cannot pass without running them.
fn check_plain(text: &str, command: &Script) -> Result<(), Mistake> {
    const NEED_MACHINES: [&str; 7] = [
        "available_during",
        "call_timeout",
        "calls",
        "fault_period",
        "prepare",
        "requests",
        "startup_time",
    ];

    let table: toml::Table = text.parse().unwrap_or_default();
    let workload = table.get("workload").and_then(toml::Value::as_table);
    let inner = workload.into_iter().flat_map(toml::Table::keys);
    let inner = inner.filter(|key| !["run", "env"].contains(&key.as_str()));
    let outer = table.keys().filter(|key| NEED_MACHINES.contains(&key.as_str()));

    if let Some(key) = inner.chain(outer).next() {
        return mistake(
            command,
            format!("`{key}` needs [machines.NAME]: without, `run` is the whole test"),
        );
    }
    check_client(command)
}

fn check_template(name: &Spanned<String>, workload: &Workload) -> Result<(), Mistake> {
    if workload.has_clients() || workload.check.is_some() {
        return mistake(
            name,
            "a template brings its own clients and assertions: remove `run`, `image` and `check`",
        );
    }
    if name.get_ref().is_empty() || name.get_ref().contains('/') {
        return mistake(name, "expected the name of a directory in /opt/antithesis/test/v1");
    }
    Ok(())
}

fn check_machines(system: &System) -> Result<(), Mistake> {
    // The names that are taken, in lower case, because DNS ignores the case.
    let mut hosts = BTreeSet::new();
    for group in system.groups() {
        check_name(group)?;
        if group.is_job() && (group.table.ready.is_some() || group.table.prepare.is_some()) {
            let why = "a job runs once, to its end: it has no `ready` or `prepare`";
            return mistake(group.key, why);
        }

        for host in (1..=group.count()).map(|number| group.machine_name(number)) {
            if !hosts.insert(host.to_ascii_lowercase()) {
                return mistake(group.key, format!("two machines are called {host:?}"));
            }
            if hosts.len() > MAX_NODES {
                return mistake(group.key, format!("expected at most {MAX_NODES} machines in all"));
            }
        }
        check_start(&system.file, group)?;
    }

    check_aliases(system, hosts)?;
    check_start_order(&system.file)
}

fn check_name(group: Group<'_>) -> Result<(), Mistake> {
    // Compose also allows dots, and any first character.
    let is_service = group.managed.is_service;
    let is_allowed =
        |c: char| c.is_ascii_alphanumeric() || "-_".contains(c) || (c == '.' && is_service);

    let name = group.host();
    let starts_well = is_service || name.starts_with(char::is_alphabetic);
    if !name.chars().all(is_allowed) || !starts_well {
        let why = "expected a host name: an ASCII letter, then letters, digits, - or _";
        return mistake(group.key, why);
    }
    if name.len() > MAX_GROUP_NAME {
        let why = format!("expected a host name of at most {MAX_GROUP_NAME} characters");
        return mistake(group.key, why);
    }
    if is_reserved(name, group.table.count.is_some()) {
        return mistake(group.key, format!("the host name {name:?} is reserved"));
    }
    Ok(())
}

/// Checks the keys with which a group's machines start.
fn check_start(file: &File, group: Group<'_>) -> Result<(), Mistake> {
    let table = group.table;
    if let Some(ready) = &table.ready {
        check_ready(ready)?;
    }
    if let Some(duplicate) = &table.duplicate {
        check_duplicate(duplicate)?;
    }

    if let Some(other) = table.after.iter().find(|other| !file.machines.contains_key(*other)) {
        return mistake(other, format!("there is no [machines.{}]", other.get_ref()));
    }
    if let Some(files) = &table.files
        && !Path::new(files.get_ref()).is_dir()
    {
        return mistake(files, format!("{:?} is not a directory", files.get_ref()));
    }
    if table.run.is_none() && group.container.is_none() {
        return mistake(group.key, "this machine needs the key `run`, or an `image`");
    }

    let has_files = table.files.is_some() || group.container.is_some();
    let mut directory = if has_files { Directory::HasFiles } else { Directory::Empty };
    for script in table.setup.iter().chain(&table.run).chain(&table.upgrade) {
        check_script(script, directory)?;
        // That script may have written files.
        directory = Directory::HasFiles;
    }
    Ok(())
}

/// Checks that each alias is a host name, and is not among the `hosts` that are taken.
fn check_aliases(system: &System, mut hosts: BTreeSet<String>) -> Result<(), Mistake> {
    let mut of_services = BTreeSet::new();
    for group in system.groups() {
        for alias in &group.table.aliases {
            let name = alias.get_ref();
            if !is_host_name(name) {
                let why = "expected a host name in lower case, such as \"api.example.com\"";
                return mistake(alias, format!("{why}, not {name:?}"));
            }

            // Services may share an alias, as replicas share their name.
            let is_shared = group.managed.is_service && !of_services.insert(name);
            if !hosts.insert(name.clone()) && !is_shared {
                let why = format!("two machines are called {name:?}: give each its own alias");
                return mistake(alias, why);
            }
        }
    }
    Ok(())
}

fn is_host_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_".contains(c);
    let is_label = |label: &str| !label.is_empty() && label.chars().all(is_allowed);

    name.split('.').all(is_label)
        && name.len() <= MAX_HOST_NAME
        && name.parse::<Ipv4Addr>().is_err()
        && name != "localhost"
}

/// Refuses a cycle in `after`. Groups with no remaining dependency are removed one by one, as in a
/// topological sort, and any that are left depend on a cycle.
fn check_start_order(file: &File) -> Result<(), Mistake> {
    let mut waiting: Vec<_> = file.machines.iter().collect();
    while let Some(&(first, _)) = waiting.first() {
        let is_waiting = |name| waiting.iter().any(|(other, _)| *other == name);
        match waiting.iter().position(|(_, table)| !table.after.iter().any(is_waiting)) {
            Some(next) => _ = waiting.remove(next),
            None => return mistake(first, "this machine would never start: `after` has a cycle"),
        }
    }
    Ok(())
}

fn check_duplicate(duplicate: &Spanned<Duplicate>) -> Result<(), Mistake> {
    let Duplicate { paths, header } = duplicate.get_ref();
    if (paths.is_empty() && header.is_none()) || paths.iter().any(|path| !path.starts_with('/')) {
        let example = r#"{ paths = ["/charge"] } or { header = "Idempotency-Key" }"#;
        return mistake(
            duplicate,
            format!("expected paths that start with `/`, or a header: {example}"),
        );
    }
    if header.as_ref().is_some_and(|name| name.is_empty() || name.contains([':', ' '])) {
        return mistake(duplicate, "expected a header's name, without a value");
    }
    Ok(())
}

/// Refuses an address or a URL, which would run as a command that never succeeds.
fn check_ready(ready: &Spanned<Ready>) -> Result<(), Mistake> {
    let (Ready::Command(text) | Ready::Output { output: text }) = ready.get_ref() else {
        return Ok(());
    };
    if text.trim().is_empty() {
        return mistake(ready, "expected a port, a command or a text that the machine prints");
    }

    let word = text.trim();
    if !matches!(ready.get_ref(), Ready::Command(_)) || word.contains(char::is_whitespace) {
        return Ok(());
    }

    let is_number = |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_digit());
    if word.contains("://") || word.rsplit_once(':').is_some_and(|(_, port)| is_number(port)) {
        let advice =
            "write the port alone, as in `ready = 8000`, or a command such as `curl -f URL`";
        return mistake(ready, format!("this is an address: {advice}"));
    }
    if is_number(word) && word.parse::<NonZero<u16>>().is_err() {
        return mistake(ready, "expected a port from 1 to 65535");
    }
    Ok(())
}

fn check_maelstrom(file: &File, maelstrom: &Maelstrom) -> Result<(), Mistake> {
    if file.workload.is_some() || !file.machines.is_empty() {
        return mistake(&maelstrom.workload, "[maelstrom] replaces [machines] and [workload]");
    }
    if file.prepare {
        return mistake(&maelstrom.workload, "Maelstrom's nodes have nothing to `prepare`");
    }

    let is_txn = matches!(maelstrom.workload.get_ref(), Kind::TxnListAppend | Kind::TxnRwRegister);
    if let Some(level) = &maelstrom.isolation {
        if !is_txn {
            let why = "only the workloads txn-list-append and txn-rw-register have a level";
            return mistake(level, why);
        }
        maelstrom.check().or_else(|why| mistake(level, why))?;
    }

    match (&maelstrom.bin, &maelstrom.run) {
        (None, Some(script)) => check_script(script, Directory::Empty),
        (Some(bin), None) => match std::fs::metadata(shell::in_project(bin.get_ref())) {
            Ok(file) if file.is_file() && file.permissions().mode() & 0o111 != 0 => Ok(()),
            Ok(_) => mistake(bin, "this is not an executable file: use `chmod +x`, or `run`"),
            Err(error) => mistake(bin, format!("{}: {error}", bin.get_ref())),
        },
        _ => mistake(&maelstrom.workload, "[maelstrom] needs either `bin` or `run`"),
    }
}

/// Checks a command of the workload. `python3 client.py` fails if that file is missing, and that
/// would look like a client that has found a bug.
fn check_client(script: &Script) -> Result<(), Mistake> {
    const INTERPRETERS: [&str; 8] =
        ["bash", "node", "perl", "php", "python", "python3", "ruby", "sh"];

    if let [program, path, ..] = &shell_words::split(script.get_ref()).unwrap_or_default()[..]
        && INTERPRETERS.iter().any(|interpreter| Path::new(program).ends_with(interpreter))
        && path.contains('.')
        && !path.starts_with(['-', '/'])
        && is_plain(path)
        && !Path::new(path).exists()
    {
        return mistake(script, format!("there is no {path} beside this file"));
    }
    check_script(script, Directory::HasFiles)
}

/// Returns whether a shell leaves a word as it is.
fn is_plain(word: &str) -> bool {
    word.chars().all(|c| c.is_alphanumeric() || "./_- ".contains(c))
}

/// Checks the first two words of a script: usually a program, or an interpreter and its file.
fn check_script(script: &Script, directory: Directory) -> Result<(), Mistake> {
    if script.get_ref().trim().is_empty() || script.get_ref().contains('\0') {
        return mistake(script, "expected a command");
    }

    let words = shell_words::split(script.get_ref()).unwrap_or_default();
    for word in words.iter().take(2) {
        let path = word.strip_prefix(&format!("${PROJECT}/")).filter(|path| is_plain(path));
        if let Some(path) = path.filter(|path| !Path::new(".").join(path).exists()) {
            return mistake(script, format!("there is no {path} beside this file"));
        }

        // The file exists in the project, but the machine would look for it on its own empty disk.
        let is_relative_path = Path::new(word).is_relative() && word.contains(['.', '/']);
        if directory == Directory::Empty && is_relative_path && Path::new(word).is_file() {
            let path = word.trim_start_matches("./");
            return mistake(
                script,
                format!("a machine starts on an empty disk: write ${PROJECT}/{path}"),
            );
        }
    }
    Ok(())
}
