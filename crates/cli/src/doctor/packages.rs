//! Finds dependencies that bypass the simulated kernel.

use super::Finding;
use crate::exit::Failure;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

/// A package, whether a trial fails of it, and what to do.
type Known = (&'static str, bool, &'static str);

const RING: &str = "it uses io_uring, which is not simulated: use tokio's files and sockets";
const RUSTIX: &str =
    "it makes system calls through rustix: build with RUSTFLAGS=\"--cfg rustix_use_libc\"";
const MAP: &str = "writes through a memory map reach the disk at the file's next sync";
const SIMULATOR: &str = "trials run the real tokio: depend on it directly, without cfg(madsim)";

const KNOWN: [Known; 8] = [
    ("io-uring", true, RING),
    ("glommio", true, RING),
    ("monoio", true, RING),
    ("compio", true, RING),
    ("polling", true, RUSTIX),
    ("memmap2", false, MAP),
    ("memmap", false, MAP),
    ("madsim-tokio", false, SIMULATOR),
];

const VERSION: &str = "use the same version: run `cargo run -p cli -- doctor` in its clone";

/// Looks at a package.
pub(super) fn look(manifest: &Path) -> Result<Vec<Finding>, Failure> {
    let graph = Graph::of(manifest)?;
    let mut findings = Vec::new();
    for id in graph.reached() {
        let name = graph.text(id, "name");
        let place = || format!("{name} {}", graph.text(id, "version"));
        if let Some((_, breaks, advice)) = KNOWN.into_iter().find(|(known, ..)| *known == name) {
            let what = format!("needed by {}", graph.asked_by(id));
            findings.push(Finding { breaks, place: place(), what, advice });
        }
        if name == "tribunal" && graph.text(id, "version") != env!("CARGO_PKG_VERSION") {
            let what = format!("this program has version {}", env!("CARGO_PKG_VERSION"));
            findings.push(Finding { breaks: false, place: place(), what, advice: VERSION });
        }
    }
    Ok(findings)
}

/// The packages as cargo resolves them on this machine.
struct Graph {
    root: String,
    packages: BTreeMap<String, Value>,
    nodes: BTreeMap<String, Value>,
}

impl Graph {
    fn of(manifest: &Path) -> Result<Self, Failure> {
        let text = metadata(manifest)?;
        let told: Value = serde_json::from_slice(&text)
            .map_err(|error| Failure::ours(format!("cargo metadata: {error}")))?;
        let by_id = |list: &Value| -> BTreeMap<String, Value> {
            let list = list.as_array().into_iter().flatten();
            list.filter_map(|one| Some((one["id"].as_str()?.to_owned(), one.clone()))).collect()
        };
        let (packages, nodes) = (by_id(&told["packages"]), by_id(&told["resolve"]["nodes"]));
        let Some(root) = told["resolve"]["root"].as_str() else {
            let shown = manifest.display();
            return Err(Failure::bad_input(format!("{shown}: no package: expected [package]")));
        };
        Ok(Self { root: root.to_owned(), packages, nodes })
    }

    fn text(&self, id: &str, field: &str) -> &str {
        self.packages.get(id).and_then(|package| package[field].as_str()).unwrap_or_default()
    }

    /// What a package runs with: what only builds it is left out.
    fn dependencies(&self, id: &str) -> Vec<&str> {
        let list = self.nodes.get(id).and_then(|node| node["deps"].as_array());
        let runs = |dep: &&Value| {
            let kinds = dep["dep_kinds"].as_array();
            kinds.is_some_and(|kinds| kinds.iter().any(|kind| kind["kind"] != "build"))
        };
        list.into_iter().flatten().filter(runs).filter_map(|dep| dep["pkg"].as_str()).collect()
    }

    /// What the package is built from, but not what only Tribunal is.
    fn reached(&self) -> BTreeSet<&str> {
        let mut reached = BTreeSet::new();
        let mut waiting = vec![self.root.as_str()];
        while let Some(id) = waiting.pop() {
            if reached.insert(id) && self.text(id, "name") != "tribunal" {
                waiting.extend(self.dependencies(id));
            }
        }
        reached
    }

    /// The first package that depends on another one.
    fn asked_by(&self, id: &str) -> &str {
        let asks = |other: &&str| self.dependencies(other).contains(&id);
        self.reached().into_iter().find(asks).map_or("", |other| self.text(other, "name"))
    }
}

/// What cargo says of a package on this machine.
fn metadata(manifest: &Path) -> Result<Vec<u8>, Failure> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command.args(["metadata", "--format-version", "1", "--filter-platform", &host()?]);
    output(command.arg("--manifest-path").arg(manifest))
}

fn host() -> Result<String, Failure> {
    let said = output(Command::new("rustc").arg("-vV"))?;
    let said = String::from_utf8_lossy(&said);
    let host = said.lines().find_map(|line| line.strip_prefix("host: "));
    host.map(str::to_owned).ok_or_else(|| Failure::ours("`rustc -vV` names no host"))
}

fn output(command: &mut Command) -> Result<Vec<u8>, Failure> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output =
        command.output().map_err(|error| Failure::file(format!("cannot run {name}: {error}")))?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        let words: Vec<&str> = said.split_whitespace().collect();
        return Err(Failure::bad_input(words.join(" ")));
    }
    Ok(output.stdout)
}
