//! `tribunal keys`: enables mutual TLS for a cluster of `tribunal serve`.

use super::serve;
use crate::exit::Failure;
use crate::resolve::scenarios::{Registry, find};
use clap::Args;

/// Write keys for a cluster of `serve`, so that its nodes and clients use mutual TLS
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal serve bank --data /var/tmp/bank --no-start\n  \
    tribunal keys --data /var/tmp/bank")]
pub(crate) struct Arguments {
    #[command(flatten)]
    cluster: serve::Location,
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    let file = arguments.cluster.file();
    let text = history::text::read(&file).map_err(|error| Failure::unreadable(&file, &error))?;
    let invalid = |problem: &str| Failure::bad_input(format!("{}: {problem}", file.display()));
    let table: toml::Table = toml::from_str(&text).map_err(|error| invalid(&error.to_string()))?;
    let name = table.get("scenario").and_then(toml::Value::as_str);
    let scenario = find(registry, name.ok_or_else(|| invalid("expected the key `scenario`"))?)?;
    #[cfg(all(feature = "real", not(madsim)))]
    return serve::keys::write(scenario, &file, &text, table.get("tls").and_then(|v| v.as_str()));
    #[cfg(any(not(feature = "real"), madsim))]
    crate::resolve::rebuild::reexec_with(crate::resolve::rebuild::Part::Real, &[scenario])
}
