//! `tribunal init`: starts a user's first test, of a protocol or of a service.

use crate::exit::{self, Failure};
use crate::terminal::paste::quoted;
use crate::terminal::print::say;
use clap::Args;
use std::path::{Path, PathBuf};
use worker::build::Source;

/// Create a package with a first test of your own protocol or async service
#[derive(Args)]
#[command(
    after_help = "Examples:\n  tribunal init my-protocol && cd my-protocol && cargo test\n  \
    tribunal init --service my-service && cd my-service && cargo test"
)]
pub(crate) struct Arguments {
    /// The folder; it must not exist, or be empty
    #[arg(default_value = "my-protocol")]
    folder: PathBuf,
    /// Start from a tokio service instead of a state machine
    #[arg(long)]
    service: bool,
    /// Where the package gets Tribunal: a clone's path, a git URL or a version [default: the source
    /// of this program]
    #[arg(long, value_name = "SOURCE")]
    tribunal: Option<Source>,
}

/// Where the examples find Tribunal; the source that is wanted is written instead.
const PATH: &str = "path = \"../../crates/tribunal\"";

/// What is written: an example of the repository, under a name of its own.
struct Example {
    /// What it is called there; the folder's name takes its place.
    name: &'static str,
    /// What it holds, for the line that says so.
    about: &'static str,
    files: &'static [(&'static str, &'static str)],
}

macro_rules! files {
    ($example:literal: $($name:literal)*) => {
        &[
            (".gitignore", "/target\n"),
            $(($name, include_str!(concat!(
                env!("TEMPLATES"), $example, "/", $name, env!("TEMPLATE_SUFFIX")
            ))),)*
        ]
    };
}

const PROTOCOL: Example = Example {
    name: "name = \"own-protocol\"",
    about: "a protocol, its scenario and its first test",
    files: files!("own-protocol":
        "Cargo.toml" "README.md" "src/lib.rs" "src/main.rs" "tests/trial.rs"),
};

const SERVICE: Example = Example {
    name: "name = \"own-service\"",
    about: "a service, and its first test",
    files: files!("own-service": "Cargo.toml" "README.md" "src/lib.rs" "tests/trial.rs"),
};

pub(crate) fn run(arguments: &Arguments) -> Result<u8, Failure> {
    let folder = &arguments.folder;
    let shown = folder.display();
    let used = std::fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_some());
    if used || folder.is_file() {
        return Err(Failure::file(format!(
            "{shown} already exists: expected a new or empty folder"
        )));
    }
    let tribunal = arguments.tribunal.clone().map_or_else(Source::own, Ok).map_err(|gone| {
        let gone = gone.display();
        Failure::file(format!(
            "{gone}: Tribunal's sources are no longer here: give --tribunal SOURCE"
        ))
    })?;
    let example = if arguments.service { SERVICE } else { PROTOCOL };
    for (name, text) in example.files {
        let text = match *name {
            "Cargo.toml" => manifest(text, &tribunal).replace(example.name, &package(folder)),
            _ => (*text).to_owned(),
        };
        write(&folder.join(name), &text)?;
    }
    say(format!("{shown}: {}", example.about))?;
    say(format!("  next     cd {} && cargo test", quoted(&shown.to_string())))?;
    Ok(exit::HOLDS)
}

/// An example's manifest, with Tribunal from this source. In a registry its crates have a prefix.
fn manifest(example: &str, tribunal: &Source) -> String {
    let text = example.replace(PATH, &tribunal.to_string());
    match tribunal {
        Source::Version(..) => text.replace("\ncli = ", "\ntribunal-cli = "),
        Source::Path(_) | Source::Git(..) => text,
    }
}

/// What cargo takes for no package's name, or for another one's.
const TAKEN: &str = "alloc as async await become box break build const continue core crate deps do \
    dyn else enum examples extern false final fn for if impl in incremental let loop macro match \
    mod move mut override priv proc_macro pub ref return self static std struct super test trait \
    tribunal true try type typeof unsafe unsized use virtual where while yield";

/// The line with a package name made of the folder's.
fn package(folder: &Path) -> String {
    let name = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
    let name = name.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    let plain = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
    let name: String = name.chars().map(plain).collect();
    let letter = name.starts_with(|c: char| c.is_ascii_alphabetic());
    let taken = TAKEN.split(' ').any(|taken| taken == name);
    format!("name = \"{}{name}\"", if letter && !taken { "" } else { "my-" })
}

fn write(path: &Path, text: &str) -> Result<(), Failure> {
    let file = |error: std::io::Error| Failure::file(format!("{}: {error}", path.display()));
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder).map_err(file)?;
    }
    std::fs::write(path, text).map_err(file)
}
