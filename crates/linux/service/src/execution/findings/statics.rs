//! Gives in-process nodes their own statics, and notices a test that expects to share one.
//!
//! A test that watches a node through a static sees only its own copy, and could pass wrongly. One
//! run cannot always tell that from a cache that each side fills for itself, so a pass is judged
//! with the whole search: see [`evidence::statics`](crate::evidence::statics).

use crate::evidence::Fact;
use crate::evidence::statics::{NAME, StaticRole, describe};
use crate::execution::state::findings::Findings;
use crate::test::Test;
use crate::workload::{CLIENT_MARKER, NODE_MARKER};
use checkers::Verdict;
use kernel::{CodeMarkers, Sharing, StaticUse, Usage};
use serde::Deserialize;
use std::path::Path;

/// The dependencies whose statics exist for a test to read or to set: metrics and failpoints.
const WATCHED_DEPENDENCIES: [&str; 2] = ["prometheus", "fail"];
/// The packages that depend on the rest of the harness.
const HARNESS_ROOTS: [&str; 2] = ["service", "test-runner"];

/// The parts of a `Cargo.lock` that show which packages are local.
#[derive(Deserialize)]
struct Lock {
    package: Vec<LockedPackage>,
}

#[derive(Deserialize)]
struct LockedPackage {
    name: String,
    version: String,
    source: Option<String>,
    /// Each entry is a name, followed by a version if the name is ambiguous.
    #[serde(default)]
    dependencies: Vec<String>,
}

impl Lock {
    /// Returns the names of the packages that come from no registry, except Tribunal's own, which
    /// are among those if a test depends on a clone. Searching their code would delay every test.
    fn user_packages(mut self) -> Vec<String> {
        self.package.retain(|package| package.source.is_none());

        let mut pending = Vec::from(HARNESS_ROOTS.map(str::to_owned));
        while let Some(entry) = pending.pop() {
            let name = entry.split(' ').next().unwrap_or_default();
            let is_named = |package: &mut LockedPackage| {
                package.name == name && package.version == env!("CARGO_PKG_VERSION")
            };
            let removed = self.package.extract_if(.., is_named);
            pending.extend(removed.flat_map(|package| package.dependencies));
        }
        self.package.into_iter().map(|package| package.name).collect()
    }
}

/// Tells the kernel which statics to share in a test whose body these functions run.
///
/// # Errors
/// If the package's lock file cannot be read.
pub(in crate::execution) fn separate(
    test: &Test,
    package: &Path,
    body: &[*const ()],
) -> Result<(), String> {
    let is_checked = !test.rules.allows(NAME);
    let code = CodeMarkers { body, clients: CLIENT_MARKER, nodes: NODE_MARKER };

    kernel::separate_statics(&Sharing {
        harness: &[
            crate::recording::current as *const (),
            tokio::runtime::Runtime::new as *const (),
            probe::install as *const (),
            explorer::verbosity::enable as *const (),
        ],
        listed: test.rust().map_or(&[], |rust| rust.shared_statics),
        crates: &user_crates(&test.name, package)?,
        code: is_checked.then_some(code),
    });
    Ok(())
}

/// Returns the names of the crates whose statics a test may expect to share: its own, the packages
/// that come from no registry, and the [`WATCHED_DEPENDENCIES`].
fn user_crates(test: &str, package: &Path) -> Result<Vec<String>, String> {
    let mut names = Vec::from(WATCHED_DEPENDENCIES.map(str::to_owned));
    names.extend(test.split("::").next().map(str::to_owned));

    // A test program that runs away from its sources has no lock file.
    let mut locks = package.ancestors().map(|directory| directory.join("Cargo.lock"));
    if let Some(path) = locks.find(|path| path.exists()) {
        let unreadable = |why: String| format!("{}: {why}", path.display());
        let text = std::fs::read_to_string(&path).map_err(|error| unreadable(error.to_string()))?;
        let lock: Lock = toml::from_str(&text).map_err(|error| unreadable(error.to_string()))?;

        names.extend(lock.user_packages().iter().map(|name| name.replace('-', "_")));
    }
    Ok(names)
}

/// Describes a static that only one side has changed, if the test's body may be waiting for one.
pub(in crate::execution) fn awaited() -> Option<String> {
    let mut uses = kernel::static_uses().into_iter();
    let awaited = uses.find(|used| used.is_in_body && used.usage == Usage::OneSide)?;
    Some(format!("the test has not started its clients in time: {}", describe(&awaited.path)))
}

/// Records how the run has used the statics that both the test and its nodes can reach. A violation
/// becomes unknown if the test's body has missed a node's change, or a node has missed the body's.
pub(in crate::execution) fn check(test: &Test, findings: &mut Findings, verdict: &mut Verdict) {
    if !test.policy().hosts_closures {
        return;
    }
    for StaticUse { path, usage, is_in_body } in kernel::static_uses() {
        let role = match usage {
            Usage::OneSide => StaticRole::OneSided,
            Usage::Unlike if is_in_body => StaticRole::Divergent,
            Usage::Unlike | Usage::Alike => StaticRole::Separate,
        };

        if let Verdict::Violated(anomaly) = verdict
            && role != StaticRole::Separate
        {
            let why = describe(&path);
            if is_in_body {
                *verdict = Verdict::Unknown(format!(
                    "{why}. If they need no common value, set `allow_unchecked = [{NAME:?}]` (the \
                     failure was `{anomaly}`)"
                ));
            } else {
                anomaly.message += &checkers::field!("note", "{why}").below();
            }
        }
        findings.add(Fact::Static { path, role });
    }
}
