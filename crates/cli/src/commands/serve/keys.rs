//! Writes a cluster's TLS keys, and adds their directory to its configuration.

use crate::exit::{self, Failure};
use crate::terminal::print::print_line;
use explorer::AnyScenario;
use node_runtime::tcp::Tls;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

/// The default directory for the keys, relative to the configuration file.
const KEYS: &str = "keys";

/// Writes the keys of the cluster configured in `file`. `text` is the file's content, and `tls` is
/// the key directory that it names, if any.
pub(crate) fn write(
    scenario: &dyn AnyScenario,
    file: &Path,
    text: &str,
    tls: Option<&str>,
) -> Result<u8, Failure> {
    // This also validates the rest of the configuration.
    explorer::engines::real::example(scenario, file)?;
    let nodes = super::cluster::Cluster::read(file).nodes();
    let directory = file.parent().unwrap_or(file).join(tls.unwrap_or(KEYS));
    let shown = directory.display();
    if directory.exists() {
        return Err(Failure::file(format!(
            "{shown} exists, and was not changed: to replace all keys, remove it first"
        )));
    }
    write_keys(&directory, nodes).map_err(|error| Failure::file(format!("{shown}: {error}")))?;
    if tls.is_none() {
        let text = format!("tls = \"{KEYS}\"\n{text}");
        explorer::repro::write(file, &text)?;
    }
    print_line(format!(
        "wrote the keys of {nodes} nodes and their clients to {shown}\n\
         Each machine needs {}, ca.pem and its own key: n0.pem and so on, or client.pem.\n\
         Nodes that are running use TLS after a restart.",
        file.display()
    ))?;
    Ok(exit::HOLDS)
}

/// Creates the directory with all its files or not at all. Only the owner can read them.
fn write_keys(directory: &Path, nodes: u16) -> io::Result<()> {
    let directory = std::path::absolute(directory)?;
    let parent = directory.parent().unwrap_or(&directory);
    let mut builder = tempfile::Builder::new();
    let temporary = builder.permissions(fs::Permissions::from_mode(0o700)).tempdir_in(parent)?;
    for (name, content) in Tls::generate(nodes)? {
        let path = temporary.path().join(name);
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
        file.write_all(content.as_bytes())?;
        file.sync_all()?;
    }
    File::open(temporary.path())?.sync_all()?;
    fs::rename(temporary.path(), &directory)?;
    File::open(parent)?.sync_all()
}
