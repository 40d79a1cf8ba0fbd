//! Tests that each top-level module of a layered crate imports only its own layer and lower ones.

use std::fs;
use std::path::Path;

/// Checks every file of a crate. `layers` are its top-level modules, lowest first; modules that
/// share a layer are separated by spaces. `forced` lists the upward imports that the public API
/// requires, as file and module. `name` is the crate's directory below `crates`, and may go on to
/// one module, as in `linux/service::execution`.
fn assert_layered(name: &str, layers: &[&str], forced: &[(&str, &str)]) {
    let (package, module) = name.split_once("::").unwrap_or((name, ""));
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates").join(package).join("src");
    let src = src.join(module);
    let mut pending = vec![src.clone()];
    let mut upward = Vec::new();
    while let Some(path) = pending.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            pending.extend(entries.map(|entry| entry.expect("a readable directory").path()));
        } else if path != src.join("lib.rs") && path != src.join("mod.rs") {
            let file = path.strip_prefix(&src).expect("below src").to_string_lossy();
            let (file, text) = (file.replace('\\', "/"), fs::read_to_string(&path).expect("text"));
            let found = upward_imports(layers, &file, &rooted_at(module, &text));
            upward.extend(found.into_iter().map(|layer| format!("{file} imports {layer}")));
        }
    }
    upward.sort();
    let forced: Vec<_> = forced.iter().map(|(file, to)| format!("{file} imports {to}")).collect();
    assert_eq!(upward, forced, "the layers of {name} are {layers:?}");
}

/// Rewrites a file's paths as if `module` were the whole crate: `crate::module::a` becomes
/// `crate::a`, and other paths lose their `crate::`. An empty `module` changes nothing.
fn rooted_at(module: &str, text: &str) -> String {
    if module.is_empty() {
        return text.to_owned();
    }

    let inside = format!("crate::{module}::");
    let pieces = text.split(&inside).map(|text| text.replace("crate::", ""));
    pieces.collect::<Vec<_>>().join("crate::")
}

/// Returns the names that a file imports from the crate root, through `crate::` or `super::`, and
/// that are not in its own layer or a lower one. A re-export, a glob or a group such as `crate::{a,
/// b}` always counts as upward, because its path does not show the layer.
fn upward_imports(layers: &[&str], file: &str, text: &str) -> Vec<String> {
    let first_word = |text: &str| -> String {
        text.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect()
    };
    let layer = |module: &str| {
        layers.iter().position(|layer| layer.split(' ').any(|listed| listed == module))
    };
    let own = layer(&first_word(file)).unwrap_or_else(|| panic!("{file} is in no layer"));
    let depth = file.trim_end_matches("/mod.rs").split('/').count();
    // The closing lines of the enclosing inline modules, as rustfmt indents them.
    let mut closers = Vec::new();
    let mut imports = Vec::new();
    for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
        let to_root = "super::".repeat(depth + closers.len());
        imports.extend(line.replace(&to_root, "crate::").split("crate::").skip(1).map(first_word));
        closers.pop_if(|closer| closer == line);
        if let [.., "mod", _, "{"] = line.split(' ').collect::<Vec<_>>()[..] {
            closers.push(line.replace(line.trim_start(), "}"));
        }
    }
    imports.retain(|module| layer(module).is_none_or(|layer| layer > own));
    imports
}

#[test]
fn kernel_is_layered() {
    let base =
        ["errno", "id", "memory", "payload", "sources", "os", "excerpts", "credentials", "load"];
    let machines = [
        "breakpoints",
        "stepping",
        "log",
        "readiness",
        "eventfd",
        "resources",
        "machine",
        "signal",
        "timers",
        "trigger",
    ];
    let storage = ["disk", "watch", "file", "space", "aio", "progress", "elf"];
    let model = "clock descriptor epoll fs labels net pipe program quotas scheduler state \
        timerfd transcript";
    let layers = [&base[..], &machines, &storage, &[model, "syscall", "host", "control"]].concat();
    assert_layered("linux/kernel", &layers, &[]);
}

#[test]
fn service_is_layered() {
    let base = [
        "narration",
        "kinds",
        "lifecycle",
        "recording",
        "test",
        "sequence",
        "container",
        "workload",
        "connections",
    ];
    let cases = ["evidence", "scenario", "protocol", "job", "execution nowhere"];
    let api = [
        "machine",
        "trial",
        "scripted",
        "real_servers",
        "driver",
        "engine",
        "report",
        "advice",
        "subject",
    ];
    assert_layered("linux/service", &[&base[..], &cases, &api].concat(), &[]);
}

#[test]
fn the_execution_of_a_service_is_layered() {
    let base = ["images", "secrets", "state", "findings"];
    let jobs = ["machines", "calls", "scheduler", "faults", "planning", "trace"];
    let entrances = ["driver", "final_checks", "solo", "run", "first_run"];
    assert_layered("linux/service::execution", &[&base[..], &jobs, &entrances].concat(), &[]);
}

/// The serial oracle gets its logs as arguments, so it must not use the simulator or do I/O.
/// `tidy.rs` checks the dependencies in its manifest.
#[test]
fn the_oracle_is_pure() {
    let impure =
        ["explorer::", "kernel::", "service::", "std::fs", "std::env", "std::process", "std::net"];
    let mut pending =
        vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates/checking/serial-oracle/src")];

    while let Some(path) = pending.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            pending.extend(entries.map(|entry| entry.expect("a readable directory").path()));
            continue;
        }

        let text = fs::read_to_string(&path).expect("text");

        for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
            assert!(!impure.iter().any(|name| line.contains(name)), "{}: {line}", path.display());
        }
    }
}

#[test]
fn world_is_layered() {
    assert_layered(
        "protocol/world",
        &["fault", "case", "trace", "model", "cluster_view", "heap"],
        &[],
    );
}

#[test]
fn explorer_is_layered() {
    let layers = [
        "run",
        "case",
        "generate",
        "strategies",
        "shrink",
        "search",
        "report",
        "triage",
        "any",
        "page",
        "subject",
        "engines",
        "erasure",
    ];
    let forced = [("case/protocol.rs", "engines"), ("generate/mod.rs", "strategies")];
    assert_layered("search/explorer", &layers, &forced);
}

#[test]
fn upward_imports_are_found() {
    let text = "/// [`crate::top`]\nuse crate::low::A;\nuse crate::top::B;\nuse crate::Root;\n";
    assert_eq!(upward_imports(&["low", "mid", "top"], "mid/file.rs", text), ["top", "Root"]);
    let text = "mod tests {\n    use super::A;\n    super::super::top::f();\n}\nuse super::peer;";
    assert_eq!(upward_imports(&["low", "peer", "top"], "low/mod.rs", text), ["top", "peer"]);
    assert_eq!(upward_imports(&["low peer", "top"], "low.rs", text), ["top"]);
}
