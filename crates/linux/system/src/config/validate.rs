//! Reads a `tribunal.toml`, and finds the mistakes that show without running anything.

use super::file::{Duplicate, File, Maelstrom, Ready, Script, Variables, Workload, is_reserved};
use super::mistake::{Mistake, mistake};
use super::{compose, containers, replicas, secrets, vary};
use crate::maelstrom::Kind;
use crate::requests::declared;
use crate::requests::script_files;
use crate::shell::{self, PROJECT};
use explorer::subject::Error;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::num::NonZero;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use toml::Spanned;
use world::Faults;
use world::case::MAX_NODES;
use world::parts::{STOPPING, ServiceKind};

/// The answer to a Compose file.
const COMPOSE: &str =
    "this is a Compose file: `tribunal init --compose` writes a tribunal.toml for it";

/// Reads a file in the current directory.
pub(crate) fn read(name: &str) -> Result<File, Error> {
    let bytes = std::fs::read(name).map_err(|error| Error::File(format!("{name}: {error}")))?;
    if [".yml", ".yaml"].iter().any(|extension| name.ends_with(extension)) {
        return Err(Error::Invalid(format!("{name}: {COMPOSE}")));
    }

    let mut file = parse(name, bytes, compose::apply)?;
    file.found_secrets = secrets::search(&file);
    Ok(file)
}

/// Returns the warnings about a `tribunal.toml`, but starts no program to read its Compose file.
/// This is the entry point of the fuzz target `tribunal_toml`.
///
/// # Errors
/// If the file has a mistake.
pub fn lint(bytes: &[u8]) -> Result<Vec<String>, Error> {
    let compose = |file: &mut File| match &file.compose {
        Some(key) => mistake(key, "the Compose file was not read"),
        None => compose::apply(file),
    };
    parse("tribunal.toml", bytes.to_vec(), compose).map(|file| warnings(&file))
}

fn parse(
    name: &str,
    bytes: Vec<u8>,
    compose: fn(&mut File) -> Result<(), Mistake>,
) -> Result<File, Error> {
    // A carriage return would become part of a multi-line command.
    let text = history::text::decode(bytes).replace("\r\n", "\n");
    let text = text.trim_start_matches('\u{feff}');
    let parsed = toml::from_str(text).map_err(|error: toml::de::Error| {
        let message = error.message().trim_end().replacen(" field `", " key `", 1);
        Mistake(error.span().map(|span| span.start), message)
    });
    let checked = declared::check_misplaced(text).and(parsed).and_then(|mut file: File| {
        file.text = text.to_owned();
        pass_variables(&mut file)?;
        compose(&mut file)?;
        containers::describe(&mut file)?;
        limit_jobs(&mut file)?;
        replicas::apply(&mut file)?;
        declared::apply(&mut file)?;
        if file.workload.is_none() && file.maelstrom.is_none() && file.compose.is_some() {
            file.workload = Some(Workload::default());
        }
        check(&file).map(|()| file)
    });
    checked.map_err(|Mistake(offset, message)| {
        let Some(offset) = offset else { return Error::Invalid(format!("{name}: {message}")) };
        let index = text.bytes().take(offset).filter(|byte| *byte == b'\n').count();
        let line = text.lines().nth(index).unwrap_or_default();
        Error::Invalid(format!("{name}:{}: {message}\n    │ {line:.200}", index + 1))
    })
}

/// A job ends before the other faults begin, so each kind that stops it means an early crash.
fn limit_jobs(file: &mut File) -> Result<(), Mistake> {
    for (name, group) in file.machines.iter_mut().filter(|(_, group)| group.is_job()) {
        match group.faults.filter(|kinds| !kinds.is_empty()) {
            Some(kinds) if kinds.only(STOPPING).is_empty() => {
                return mistake(name, "a job can only be killed: write `faults = \"early_crash\"`");
            }
            Some(_) => group.faults = Some(Faults::NONE.with(ServiceKind::EarlyCrash)),
            None => {}
        }
    }
    Ok(())
}

/// Reads the shell's variables that the file passes on.
fn pass_variables(file: &mut File) -> Result<(), Mistake> {
    for name in &file.pass_env {
        let is_name =
            shell::references(&format!("${}", name.get_ref())).eq([name.get_ref().as_str()]);
        let value = is_name.then(|| std::env::var_os(name.get_ref())).flatten();
        match value.map(OsString::into_string) {
            Some(Ok(value)) => _ = file.passed.insert(name.get_ref().clone(), value),
            Some(Err(_)) => return mistake(name, "this variable's value is not UTF-8"),
            None => {
                return mistake(
                    name,
                    format!("`pass_env`: {} is not set in this shell", name.get_ref()),
                );
            }
        }
    }
    Ok(())
}

/// Returns what is probably a mistake, although the test can run.
pub(crate) fn warnings(file: &File) -> Vec<String> {
    let mut warnings = file.composed.warnings.clone();
    for path in file.path.iter().filter(|path| !shell::in_project(path).is_dir()) {
        warnings.push(format!(
            "`path` has {path:?}, which is not a directory: the system's programs run instead"
        ));
    }
    for name in file.variables().flat_map(Variables::keys).map(Spanned::get_ref) {
        if shell::RESERVED.iter().any(|(reserved, _)| reserved == name) {
            warnings.push(format!("`env` cannot set {name}: assertions would not be seen"));
        }
    }
    let commands = file
        .workload
        .iter()
        .flat_map(|workload| [("script", &workload.script), ("final", &workload.r#final)]);
    for (key, script) in commands {
        if let Some(line) = script.as_ref().and_then(|script| ignored_check(script.get_ref())) {
            warnings.push(format!("`{key}` goes on if `{line}` fails: start it with `set -e`"));
        }
    }
    let journeys = file.workload.iter().flat_map(|workload| &workload.journey);
    warnings.extend(journeys.flat_map(|command| script_files::flaws(command.get_ref())));
    let has_script = file.workload.iter().any(|workload| workload.script.is_some());
    for (name, group) in
        file.machines.iter().filter(|(_, group)| group.upgrade.is_some() && !has_script)
    {
        if !group.faults.unwrap_or(file.default_faults()).includes(ServiceKind::Upgrade) {
            warnings.push(format!("{name} never runs its `upgrade`: add `upgrade` to `faults`"));
        }
    }
    let values = file.variables().flat_map(Variables::values);
    let commands = file
        .machines
        .values()
        .flat_map(|group| &group.run)
        .map(|command| command.get_ref().as_str());
    let mut texts =
        file.variables().flat_map(Variables::values).map(String::as_str).chain(commands);
    if file.root.is_none() && texts.any(|text| text.contains("$TRIBUNAL_PROJECT/..")) {
        warnings.push("set `root = \"..\"`, so that programs can use files above this one".into());
    }
    let names: BTreeSet<_> = values.flat_map(|value| shell::references(value)).collect();
    for name in
        names.into_iter().filter(|name| *name != PROJECT && !file.passed.contains_key(*name))
    {
        warnings.push(format!(
            "`env` passes on the text ${name}. For the shell's value, add `pass_env = [{name:?}]`"
        ));
    }
    warnings
}

/// Returns a line that looks like a check, although the shell ignores its exit status.
fn ignored_check(script: &str) -> Option<&str> {
    const CHECKS: [&str; 10] =
        ["[", "test", "grep", "curl", "diff", "python", "node", "bash", "sh ", "./"];
    let mut lines = script.trim().lines().map(str::trim);
    lines.next_back().filter(|_| !script.contains("set -e") && !script.contains("$?"))?;
    lines.find(|line| {
        CHECKS.iter().any(|check| line.starts_with(check))
            && !line.contains("||")
            && !line.contains("<<")
            && !line.ends_with(['&', '|', '\\', '"', '\''])
    })
}

fn check(file: &File) -> Result<(), Mistake> {
    if let Some(root) = file.root.as_ref().filter(|root| shell::root(root.get_ref()).is_none()) {
        return mistake(root, "expected a parent directory other than /, such as \"../..\"");
    }
    if let Some(known) = file.ignore.iter().find(|known| !known.signature.get_ref().contains(" / "))
    {
        return mistake(&known.signature, "expected a signature, as a failure's report prints it");
    }
    for error in file.unsimulated.values() {
        service::driver::check_error_name(error.get_ref()).or_else(|why| mistake(error, why))?;
    }
    for (name, value) in file.variables().flatten() {
        if name.get_ref().is_empty() || name.get_ref().contains(['=', '\0']) || value.contains('\0')
        {
            return mistake(name, "this is not a valid environment variable");
        }
    }
    vary::check(file)?;
    file.supports(file.default_faults().and(file.all_faults().only(Faults::SERVICE)))
        .map_err(|why| Mistake(None, why))?;
    match (&file.workload, &file.maelstrom, file.machines.is_empty()) {
        (None, Some(maelstrom), true) if file.prepare => {
            mistake(&maelstrom.workload, "Maelstrom's nodes have nothing to `prepare`")
        }
        (None, Some(maelstrom), true) => check_maelstrom(maelstrom),
        (_, Some(maelstrom), _) => {
            mistake(&maelstrom.workload, "[maelstrom] replaces [machines] and [workload]")
        }
        (Some(workload), None, false) => {
            if let Some(timeout) = file.call_timeout.as_ref().filter(|_| !workload.has_commands()) {
                return mistake(timeout, "client programs set their own timeouts");
            }
            check_machines(file)?;
            if workload.is_idle() && (file.compose.is_none() || workload.check.is_some()) {
                return Err(Mistake(
                    None,
                    "[workload] needs the key `run`, a `journey`, a `script`, `write` and `read`, \
                     or [requests] and `state`"
                        .into(),
                ));
            }
            workload.template.iter().try_for_each(|name| check_template(name, workload))?;
            let scripts = [&workload.setup, &workload.run, &workload.script, &workload.r#final];
            let scripts = scripts.into_iter().flatten().chain(replicas::commands(workload));
            scripts.chain(&declared::scripts(file)).try_for_each(|script| {
                match workload.container {
                    Some(_) => check_script(script, false),
                    None => check_client(script),
                }
            })
        }
        _ => match file.plain_command() {
            Some(command) => check_plain(file, command),
            None => {
                Err(Mistake(None, "expected [machines.NAME] and [workload], or [maelstrom]".into()))
            }
        },
    }
}

/// Checks a file without machines. It must not pass if a part of it, such as `final`, never runs.
fn check_plain(file: &File, command: &Script) -> Result<(), Mistake> {
    const NEED_MACHINES: [&str; 7] = [
        "available_during",
        "call_timeout",
        "calls",
        "fault_period",
        "prepare",
        "requests",
        "startup_time",
    ];

    let table: toml::Table = file.text.parse().unwrap_or_default();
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
    match name.get_ref().is_empty() || name.get_ref().contains('/') {
        true => mistake(name, "expected the name of a directory in /opt/antithesis/test/v1"),
        false => Ok(()),
    }
}

fn check_machines(file: &File) -> Result<(), Mistake> {
    let mut hosts = BTreeSet::new();
    for (key, group) in &file.machines {
        let name = &group.host(key.get_ref()).to_owned();
        let is_allowed =
            |c: char| c.is_ascii_alphanumeric() || "-_".contains(c) || c == '.' && group.is_service;
        let is_valid = name.chars().all(is_allowed)
            && (group.is_service || name.starts_with(char::is_alphabetic));
        if !is_valid || name.len() > 60 {
            return mistake(
                key,
                "expected a host name: an ASCII letter, then letters, digits or -",
            );
        }
        if is_reserved(name, group.count.is_some()) {
            return mistake(key, format!("the host name {name:?} is reserved"));
        }
        if group.is_job() && (group.ready.is_some() || group.prepare.is_some()) {
            return mistake(key, "a job runs once, to its end: it has no `ready` or `prepare`");
        }
        for number in 1..=group.count() {
            let host = if group.count() == 1 { name.clone() } else { format!("{name}-{number}") };
            if !hosts.insert(host.to_ascii_lowercase()) {
                return mistake(key, format!("two machines are called {host:?}"));
            } else if hosts.len() > MAX_NODES {
                return mistake(key, format!("expected at most {MAX_NODES} machines in all"));
            }
        }
        group.ready.iter().try_for_each(check_ready)?;
        group.duplicate.iter().try_for_each(check_duplicate)?;
        if let Some(other) = group.after.iter().find(|other| !file.machines.contains_key(*other)) {
            return mistake(other, format!("there is no [machines.{}]", other.get_ref()));
        }
        if let Some(files) =
            group.files.as_ref().filter(|files| !Path::new(files.get_ref()).is_dir())
        {
            return mistake(files, format!("{:?} is not a directory", files.get_ref()));
        }
        if group.run.is_none() && group.container.is_none() {
            return mistake(key, "this machine needs the key `run`, or an `image`");
        }
        let is_empty = group.files.is_none() && group.container.is_none();
        for (index, script) in
            group.setup.iter().chain(&group.run).chain(&group.upgrade).enumerate()
        {
            check_script(script, index == 0 && is_empty)?;
        }
    }
    let mut pools = BTreeSet::new();
    let groups = file.machines.values();
    for (group, alias) in
        groups.flat_map(|group| group.aliases.iter().map(move |alias| (group, alias)))
    {
        let name = alias.get_ref();
        let is_allowed =
            |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_.".contains(c);
        let is_valid = name.chars().all(is_allowed) && !name.split('.').any(str::is_empty);
        if !is_valid || name.len() > 253 || name.parse::<Ipv4Addr>().is_ok() || name == "localhost"
        {
            return mistake(
                alias,
                format!(
                    "expected a host name in lower case, such as \"api.example.com\", not {name:?}"
                ),
            );
        }
        // Services may share an alias, as replicas share their name.
        let is_pooled = group.is_service && !pools.insert(name);
        if !hosts.insert(name.clone()) && !is_pooled {
            return mistake(
                alias,
                format!("two machines are called {name:?}: give each its own alias"),
            );
        }
    }
    let mut waiting: Vec<_> = file.machines.iter().collect();
    while let Some(&(first, _)) = waiting.first() {
        let is_waiting = |name| waiting.iter().any(|(other, _)| *other == name);
        match waiting.iter().position(|(_, group)| !group.after.iter().any(is_waiting)) {
            Some(next) => _ = waiting.remove(next),
            None => return mistake(first, "this machine would never start: `after` has a cycle"),
        }
    }
    Ok(())
}

fn check_duplicate(duplicate: &Spanned<Duplicate>) -> Result<(), Mistake> {
    let Duplicate { paths, header } = duplicate.get_ref();
    if paths.is_empty() && header.is_none() || paths.iter().any(|path| !path.starts_with('/')) {
        let example = r#"{ paths = ["/charge"] } or { header = "Idempotency-Key" }"#;
        return mistake(
            duplicate,
            format!("expected paths that start with `/`, or a header: {example}"),
        );
    }
    match header.as_ref().is_some_and(|name| name.is_empty() || name.contains([':', ' '])) {
        true => mistake(duplicate, "expected a header's name, without a value"),
        false => Ok(()),
    }
}

/// Refuses an address or a URL, which would run as a command that never succeeds.
fn check_ready(ready: &Spanned<Ready>) -> Result<(), Mistake> {
    let (Ready::Command(text) | Ready::Output { output: text }) = ready.get_ref() else {
        return Ok(());
    };
    if text.trim().is_empty() {
        return mistake(ready, "expected a port, a command or a text that the machine prints");
    }
    let is_number = |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_digit());
    let word = Some(text.trim()).filter(|word| !word.contains(char::is_whitespace));
    let word = word.filter(|_| matches!(ready.get_ref(), Ready::Command(_))).unwrap_or_default();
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

fn check_maelstrom(maelstrom: &Maelstrom) -> Result<(), Mistake> {
    let is_txn = matches!(maelstrom.workload.get_ref(), Kind::TxnListAppend | Kind::TxnRwRegister);
    if let Some(level) = maelstrom.isolation.as_ref().filter(|_| !is_txn) {
        return mistake(
            level,
            "only the workloads txn-list-append and txn-rw-register have a level",
        );
    }
    if let Some((level, why)) = maelstrom.isolation.as_ref().zip(maelstrom.check().err()) {
        return mistake(level, why);
    }
    match (&maelstrom.bin, &maelstrom.run) {
        (None, Some(script)) => check_script(script, true),
        (Some(bin), None) => match std::fs::metadata(shell::in_project(bin.get_ref())) {
            Ok(file) if file.is_file() && file.permissions().mode() & 0o111 != 0 => Ok(()),
            Ok(_) => mistake(bin, "this is not an executable file: use `chmod +x`, or `run`"),
            Err(error) => mistake(bin, format!("{}: {error}", bin.get_ref())),
        },
        _ => mistake(&maelstrom.workload, "[maelstrom] needs either `bin` or `run`"),
    }
}

/// Checks a command of the workload. An interpreter that lacks its file would fail as a client that
/// has found a bug does.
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
    check_script(script, false)
}

/// Returns whether a shell leaves a word as it is.
fn is_plain(word: &str) -> bool {
    word.chars().all(|c| c.is_alphanumeric() || "./_- ".contains(c))
}

/// Checks the first two words of a script: usually a program, or an interpreter and its file.
fn check_script(script: &Script, starts_on_empty_disk: bool) -> Result<(), Mistake> {
    if script.get_ref().trim().is_empty() || script.get_ref().contains('\0') {
        return mistake(script, "expected a command");
    }
    let words = shell_words::split(script.get_ref()).unwrap_or_default();
    for word in words.iter().take(2) {
        let path = word.strip_prefix(&format!("${PROJECT}/")).filter(|path| is_plain(path));
        if let Some(path) = path.filter(|path| !Path::new(".").join(path).exists()) {
            return mistake(script, format!("there is no {path} beside this file"));
        }
        let is_own = Path::new(word).is_relative() && word.contains(['.', '/']);
        if starts_on_empty_disk && is_own && Path::new(word).is_file() {
            let path = word.trim_start_matches("./");
            return mistake(
                script,
                format!("a machine starts on an empty disk: write ${PROJECT}/{path}"),
            );
        }
    }
    Ok(())
}
