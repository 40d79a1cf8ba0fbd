//! `tribunal init`: creates a package with a first test of a protocol, a service or a store, or a
//! directory with a system of programs.

use crate::exit::{self, Failure};
use crate::resolve::systems;
use crate::terminal::paste::{self, quote};
use crate::terminal::print::{note, print_line};
use clap::Args;
use explorer::field;
use explorer::repro::write;
use process_pool::build::Source;
use std::path::{Path, PathBuf};

/// Create a first test of a Compose file, programs, a service, a store or a protocol
#[derive(Args)]
#[command(
    after_help = "Examples:\n  tribunal init my-protocol && cd my-protocol && cargo test\n  \
    tribunal init --service my-service && cd my-service && cargo test"
)]
pub(crate) struct Arguments {
    /// The directory to create, which must be empty if it exists; with --compose, a Compose file or
    /// its directory
    #[arg(value_name = "PATH", default_value = "my-protocol")]
    #[arg(
        default_value_if("programs", "true", "my-system"),
        default_value_if("compose", "true", ".")
    )]
    directory: PathBuf,
    /// Start from a tokio service instead of a state machine
    #[arg(long)]
    service: bool,
    /// Start from a storage engine, with a crash test at every system call
    #[arg(long, conflicts_with = "service")]
    store: bool,
    /// Start from a small system in Python, for `tribunal test`; this needs no Rust
    #[arg(long, conflicts_with_all = ["service", "store", "tribunal"])]
    programs: bool,
    /// Write a tribunal.toml beside a Compose file, and a client to fill in
    #[arg(long, conflicts_with_all = ["service", "store", "programs", "tribunal"])]
    compose: bool,
    /// Where the package gets Tribunal: a clone's path, a git URL or a version [default: the source
    /// of this program, which for an unchanged clone is its origin]
    #[arg(long, value_name = "SOURCE")]
    tribunal: Option<Source>,
}

/// The templates' dependency on Tribunal, in the package and in its fuzz targets. It is replaced
/// with the chosen source.
const TEMPLATE_SOURCES: [&str; 2] =
    ["path = \"../../../crates/tribunal\"", "path = \"../../../../crates/tribunal\""];

/// Files to write: each one's path in the new package, and its text.
type Files = &'static [(&'static str, &'static str)];

/// A package from `examples/` that `init` copies.
struct Template {
    /// The package's name, which is replaced with one for the new directory.
    name: &'static str,
    /// The description that `init` prints.
    about: &'static str,
    /// The text of `.gitignore`.
    ignored: &'static str,
    files: Files,
}

/// Embeds a file from `examples/`.
macro_rules! embed {
    ($directory:literal, $name:literal) => {
        include_str!(concat!(env!("TEMPLATES"), $directory, "/", $name, env!("TEMPLATE_SUFFIX")))
    };
}

macro_rules! files {
    ($template:literal: $($name:literal)*) => {
        &[$(($name, embed!($template, $name)),)*]
    };
}

const PROTOCOL: Template = Template {
    name: "own-protocol",
    about: "a protocol, its scenario, its first test and a fuzz target",
    ignored: "/target\n/fuzz/artifacts\n/fuzz/corpus\n/fuzz/coverage\n",
    files: files!("templates/own-protocol":
        "Cargo.toml" "README.md" "src/lib.rs" "src/main.rs" "tests/trial.rs"
        "fuzz/Cargo.toml" "fuzz/fuzz_targets/transfers.rs"),
};

const SERVICE: Template = Template {
    name: "own-service",
    about: "a service, and its first test",
    ignored: "/target\n",
    files: files!("templates/own-service": "Cargo.toml" "README.md" "src/lib.rs" "tests/trial.rs"),
};

const STORE: Template = Template {
    name: "own-store",
    about: "a log on disk, and its first sweep",
    ignored: "/target\n",
    files: files!("templates/own-store": "Cargo.toml" "README.md" "src/lib.rs" "tests/crashes.rs"),
};

const PROGRAMS: Files =
    files!("templates/own-programs": "README.md" "tribunal.toml" "server.py" "client.py");

/// The CI workflows of every new package. The templates are kept out of `.github`, because
/// `cargo package` omits hidden directories.
const WORKFLOWS: Files = &[
    (".github/workflows/test.yml", embed!("workflows", "test.yml")),
    (".github/workflows/nightly.yml", embed!("workflows", "nightly.yml")),
    (".github/scripts/search.sh", embed!("workflows", "search.sh")),
    (".github/scripts/file_issues.py", embed!("workflows", "file_issues.py")),
];

/// The CI workflows of a system of programs.
const SYSTEM_WORKFLOWS: Files = &[
    (".github/workflows/test.yml", embed!("workflows", "system-test.yml")),
    (".github/workflows/nightly.yml", embed!("workflows", "system-nightly.yml")),
    (".github/scripts/file_issues.py", embed!("workflows", "file_issues.py")),
];

pub(crate) fn run(arguments: &Arguments) -> Result<u8, Failure> {
    let directory = &arguments.directory;
    if arguments.compose {
        return from_compose(directory);
    }
    let shown = directory.display();
    let occupied = std::fs::read_dir(directory).is_ok_and(|mut entries| entries.next().is_some());
    if occupied || directory.is_file() {
        return Err(Failure::file(format!(
            "{shown} already exists: expected a new or empty directory"
        )));
    }
    if arguments.programs {
        for (name, text) in
            PROGRAMS.iter().chain(SYSTEM_WORKFLOWS).chain(&[(".gitignore", "/target\n")])
        {
            write(&directory.join(name), text)?;
        }
        print_line(format!("{shown}: a server with a bug, its client, and their tribunal.toml"))?;
        print_line(field!(
            "ci",
            ".github/workflows: set the repository's variable TRIBUNAL_WHEEL"
        ))?;
        print_line(field!("next", "{}", paste::line(&["test", &shown.to_string()])))?;
        return Ok(exit::HOLDS);
    }
    let own = || Source::own().map(|own| own.upstream().unwrap_or(own));
    let tribunal = arguments.tribunal.clone().map_or_else(own, Ok).map_err(|missing| {
        let missing = missing.display();
        Failure::file(format!(
            "{missing}: Tribunal's sources are no longer here: pass --tribunal SOURCE"
        ))
    })?;
    let template = match (arguments.service, arguments.store) {
        (true, _) => SERVICE,
        (_, true) => STORE,
        _ => PROTOCOL,
    };
    write(&directory.join(".gitignore"), template.ignored)?;
    let names = [template.name, &package_name(directory)].map(|name| format!("\"{name}\""));
    for (name, text) in template.files.iter().chain(WORKFLOWS) {
        let text = match name.ends_with("Cargo.toml") {
            true => manifest(&text.replace(&names[0], &names[1]), &tribunal),
            false => (*text).to_owned(),
        };
        write(&directory.join(name), &text)?;
    }
    print_line(format!("{shown}: {}", template.about))?;
    print_line(field!(
        "ci",
        ".github/workflows: tests on every pull request, and a nightly search"
    ))?;
    print_line(field!("next", "cd {} && cargo test", quote(&shown.to_string())))?;
    if tribunal.is_local() {
        let portable = tribunal.upstream().map(|upstream| upstream.to_string());
        note!(
            "warning: Cargo.toml gets Tribunal from a local path, so the workflows and other \
             machines cannot build this package. Before you push it, replace `{tribunal}` with \
             `{}`, or run `init` with --tribunal URL#COMMIT",
            portable.as_deref().unwrap_or("git = \"URL\", rev = \"COMMIT\"")
        );
    }
    Ok(exit::HOLDS)
}

/// Writes a test of the services in a Compose file.
#[cfg(systems)]
fn from_compose(path: &Path) -> Result<u8, Failure> {
    let draft = system::draft(path)?;
    if let Some((taken, _)) = draft.files.iter().find(|(path, _)| path.symlink_metadata().is_ok()) {
        return Err(Failure::file(format!("{} already exists", taken.display())));
    }
    draft.files.iter().try_for_each(|(path, text)| write(path, text).map(drop))?;
    let file = draft.files[0].0.to_string_lossy();
    print_line(format!("{file}: a test of {}", explorer::printable(&draft.services.join(", "))))?;
    for (service, why) in &draft.skipped {
        print_line(field!("skipped", "{service}: {why}"))?;
    }
    print_line(field!("edit", "to check results, name a short script as `journey` in {file}"))?;
    let [test, client] =
        [0, 1].map(|index| draft.files[index].0.file_name().unwrap_or_default().display());
    print_line(field!("ignore", "list target in .gitignore"))?;
    print_line(format!(
        "           list target, tests/repros, {test} and {client} in .dockerignore"
    ))?;
    let words = ["test", &file];
    print_line(field!(
        "next",
        "{}",
        paste::line(&words[..2 - usize::from(file == systems::FILE)])
    ))?;
    Ok(exit::HOLDS)
}

#[cfg(not(systems))]
fn from_compose(path: &Path) -> Result<u8, Failure> {
    systems::open(path).map(|_| exit::HOLDS)
}

/// Rewrites a template's manifest to get Tribunal's crates from the source given as `tribunal`. If
/// that is a registry, also adds the prefix `tribunal-` that the crates are published under.
fn manifest(template: &str, tribunal: &Source) -> String {
    let source = tribunal.to_string();
    let text =
        TEMPLATE_SOURCES.iter().fold(template.to_owned(), |text, old| text.replace(old, &source));
    match tribunal {
        Source::Version(..) => {
            ["cli", "kernel", "service", "store"].iter().fold(text, |text, name| {
                text.replace(&format!("\n{name} = "), &format!("\ntribunal-{name} = "))
            })
        }
        Source::Path(_) | Source::Git(..) => text,
    }
}

/// Package names that cargo rejects, or that would clash with a dependency.
const RESERVED: &str = "alloc as async await become box break build const continue core crate deps \
    do dyn else enum examples extern false final fn for fuzz if impl in incremental let loop macro \
    match mod move mut override priv proc_macro pub ref return self static std struct super test \
    trait tribunal true try type typeof unsafe unsized use virtual where while yield";

/// Returns a valid package name, derived from the directory.
fn package_name(directory: &Path) -> String {
    let name = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
    let name = name.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    let sanitize = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
    let name: String = name.chars().map(sanitize).collect();
    let starts_with_letter = name.starts_with(|c: char| c.is_ascii_alphabetic());
    let reserved = RESERVED.split(' ').any(|reserved| reserved == name);
    format!("{}{name}", if starts_with_letter && !reserved { "" } else { "my-" })
}
