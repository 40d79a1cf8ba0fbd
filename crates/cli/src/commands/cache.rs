//! `tribunal cache`: shows and empties the cache of container images and prepared disks.

use crate::exit::{self, Failure};
use crate::terminal::print::print_line;
use clap::Args;
use explorer::output::one_line;
use explorer::trace::plural;
use image::{Cache, Listing};

/// List the cached container images and prepared disks, or remove them
#[derive(Args)]
pub(crate) struct Arguments {
    /// Remove them all; a test that needs one makes it again
    #[arg(long)]
    clear: bool,
}

pub(crate) fn run(arguments: &Arguments) -> Result<u8, Failure> {
    let failure = |error: image::Error| Failure::file(error.to_string());
    let cache = Cache::user().map_err(failure)?;
    let path = cache.path().display();
    if arguments.clear {
        let disks =
            cache.disks().clear().map_err(|error| Failure::file(format!("{path}: {error}")))?;
        print_line(format!("{path}: freed {}", size(disks + cache.clear().map_err(failure)?)))?;
        return Ok(exit::HOLDS);
    }
    let images = cache.list().map_err(failure)?;
    print_line(format!("{path}: {}", plural(images.len(), "image")))?;
    for Listing { id, names, bytes } in images {
        print_line(format!("  {id:.19} {:>10}  {}", size(bytes), one_line(&names.join(", "))))?;
    }
    for (test, bytes) in cache.disks().list() {
        print_line(format!("  {:19} {:>10}  {}", "prepared disks", size(bytes), one_line(&test)))?;
    }
    Ok(exit::HOLDS)
}

fn size(bytes: u64) -> String {
    format!("{:.1} MB", bytes as f64 / 1e6)
}
