//! Finds what is probably a mistake in a `tribunal.toml`, although its test can run.

use super::System;
use super::file::{File, Variables, Workload};
use crate::requests::script_files;
use crate::shell::{self, PROJECT};
use std::collections::BTreeSet;
use toml::Spanned;
use world::FaultKind;

/// Returns the warnings about a system.
pub(crate) fn all(system: &System) -> Vec<String> {
    let file = &system.file;
    let mut warnings = system.warnings.clone();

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

    if let Some(journey) = file.workload.iter().find_map(|workload| workload.journey.as_ref()) {
        warnings.extend(script_files::flaws(journey.get_ref()));
    }
    for name in unused_upgrades(file) {
        warnings.push(format!("{name} never runs its `upgrade`: add `upgrade` to `faults`"));
    }

    if file.root.is_none() && mentions_parent_directory(file) {
        warnings.push("set `root = \"..\"`, so that programs can use files above this one".into());
    }

    for name in unexpanded_variables(system) {
        warnings.push(format!(
            "`env` passes on the text ${name}. For the shell's value, add `pass_env = [{name:?}]`"
        ));
    }
    warnings
}

/// Describes each script that ignores the status of a check. A pass would say nothing about that.
pub(crate) fn ignored_checks(workload: &Workload) -> Vec<String> {
    let mut doubts = Vec::new();
    for (key, script) in [("script", &workload.script), ("final", &workload.r#final)] {
        if let Some(line) = script.as_ref().and_then(|script| ignored_check(script.get_ref())) {
            doubts.push(format!("`{key}` goes on if `{line}` fails: start it with `set -e`"));
        }
    }
    doubts
}

/// Returns a line that looks like a check, although the shell ignores its exit status.
fn ignored_check(script: &str) -> Option<&str> {
    const CHECKS: [&str; 10] =
        ["[", "test", "grep", "curl", "diff", "python", "node", "bash", "sh ", "./"];

    if script.contains("set -e") || script.contains("$?") {
        return None;
    }

    // The last line's status is that of the script.
    let mut lines = script.trim().lines().map(str::trim);
    lines.next_back();

    lines.find(|line| {
        let is_check = CHECKS.iter().any(|check| line.starts_with(check));
        let may_continue = line.contains("<<") || line.ends_with(['&', '|', '\\', '"', '\'']);
        is_check && !line.contains("||") && !line.contains("&&") && !may_continue
    })
}

/// Returns the groups that have a new version, although nothing would deploy it.
fn unused_upgrades(file: &File) -> Vec<&str> {
    // A script can upgrade a machine by itself.
    if file.workload.iter().any(|workload| workload.script.is_some()) {
        return Vec::new();
    }

    let mut names = Vec::new();
    for (name, table) in &file.machines {
        let kinds = table.faults.unwrap_or(file.default_faults());
        if table.upgrade.is_some() && !kinds.has(FaultKind::Upgrade) {
            names.push(name.get_ref().as_str());
        }
    }
    names
}

fn mentions_parent_directory(file: &File) -> bool {
    let values = file.variables().flat_map(Variables::values);
    let commands = file.machines.values().flat_map(|table| &table.run).map(Spanned::get_ref);
    values.chain(commands).any(|text| text.contains("$TRIBUNAL_PROJECT/.."))
}

/// Returns the variables that a value of `env` refers to, but that stay unexpanded: all except
/// `$TRIBUNAL_PROJECT` and those in `pass_env`.
fn unexpanded_variables(system: &System) -> BTreeSet<&str> {
    let values = system.file.variables().flat_map(Variables::values);
    let names = values.flat_map(|value| shell::references(value));
    names.filter(|name| *name != PROJECT && !system.passed.contains_key(*name)).collect()
}
