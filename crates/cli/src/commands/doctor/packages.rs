//! Finds dependencies that bypass the simulated kernel.

use super::Finding;
use crate::exit::Failure;
use cargo_metadata::{DependencyKind, Metadata, MetadataCommand, PackageId};
use process_pool::build::cargo;
use std::collections::BTreeMap;
use std::path::Path;

/// A known problematic package: its name, whether using it makes a trial fail, and the advice to
/// print.
type Known = (&'static str, bool, &'static str);

const RING: &str =
    "io_uring is not simulated, so the verdict is unknown: use tokio's files and sockets";
const RDRAND: &str = "RDRAND is not simulated, so runs that use it differ: use getrandom";
const POOL: &str = "its global pool does not survive a simulated crash: build a ThreadPool";
const SIMULATOR: &str = "service tests run the real tokio: depend on it directly, without \
     cfg(madsim)";

const KNOWN: [Known; 7] = [
    ("io-uring", true, RING),
    ("glommio", true, RING),
    ("monoio", true, RING),
    ("compio", true, RING),
    ("rdrand", false, RDRAND),
    ("rayon-core", false, POOL),
    ("madsim-tokio", false, SIMULATOR),
];

const VERSION: &str = "use the same version: run `cargo run -p cli -- doctor` in its clone";

/// Checks the dependencies of the package with this manifest.
pub(super) fn look(manifest: &Path) -> Result<Vec<Finding>, Failure> {
    let metadata = metadata(manifest)?;
    let Some(root) = metadata.root_package() else {
        let shown = manifest.display();
        return Err(Failure::bad_input(format!("{shown}: no package: expected [package]")));
    };
    let mut findings = Vec::new();
    for (id, parent) in dependencies(&metadata, &root.id) {
        let (name, version) = (metadata[id].name.as_str(), metadata[id].version.to_string());
        let place = || format!("{name} {version}");
        if let Some((_, breaks, advice)) = KNOWN.into_iter().find(|(known, ..)| *known == name) {
            let what = format!("needed by {}", metadata[parent].name);
            findings.push(Finding { breaks, place: place(), what, advice });
        }
        if name == "tribunal" && version != env!("CARGO_PKG_VERSION") {
            let what = format!("this program has version {}", env!("CARGO_PKG_VERSION"));
            findings.push(Finding { breaks: false, place: place(), what, advice: VERSION });
        }
    }
    Ok(findings)
}

/// Maps each run-time dependency of `root` to a package that needs it. Does not follow the
/// dependencies of `tribunal`.
fn dependencies<'a>(
    metadata: &'a Metadata,
    root: &'a PackageId,
) -> BTreeMap<&'a PackageId, &'a PackageId> {
    let (mut found, mut queue) = (BTreeMap::new(), vec![root]);
    let Some(resolve) = &metadata.resolve else { return found };
    while let Some(id) = queue.pop() {
        for dependency in &resolve[id].deps {
            let runs = dependency.dep_kinds.iter().any(|one| one.kind != DependencyKind::Build);
            if runs && !found.contains_key(&dependency.pkg) {
                found.insert(&dependency.pkg, id);
                if metadata[&dependency.pkg].name != "tribunal" {
                    queue.push(&dependency.pkg);
                }
            }
        }
    }
    found
}

fn metadata(manifest: &Path) -> Result<Metadata, Failure> {
    let host = cargo::host().map_err(|error| Failure::file(error.to_string()))?;
    let mut command = MetadataCommand::new();
    command.cargo_path("cargo").manifest_path(manifest);
    command.other_options([format!("--filter-platform={host}")]);
    command.exec().map_err(|error| match error {
        cargo_metadata::Error::CargoMetadata { stderr } => {
            Failure::bad_input(stderr.split_whitespace().collect::<Vec<_>>().join(" "))
        }
        _ => Failure::file(format!("cannot run cargo: {error}")),
    })
}
