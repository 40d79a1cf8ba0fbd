//! Checks the house rules automatically: layering, module docs, columns, leftovers, file
//! lengths, printing, lints, the public boundary. Each rule is a function from text to a list of
//! violations, so it can also be tested on a bad sample. crates/README.md gives the reasons.

use std::fs;
use std::path::Path;
use toml::{Table, Value};

/// The crate layers, lowest first. A crate may depend only on earlier rows.
const ROWS: [&[&str]; 12] = [
    &["clocks", "codec", "history", "image", "node", "html-report", "placement", "probe"],
    &["macros", "wire"],
    &["checkers", "protocols", "world"],
    &["check", "kernel", "mutants", "serial-oracle", "node-runtime"],
    &["explorer", "observe"],
    &["scenarios", "process-pool"],
    &["registry-base"],
    &["registry", "test-runner"],
    &["engine-madsim", "service", "store"],
    &["system"],
    &["benches", "cli", "tour"],
    &["tribunal"],
];

/// Crates with a stricter allowlist: checkers and the oracle do not depend on the simulator, nor do
/// protocols and their mutants, and the explorer depends on no protocol.
const ONLY: [(&str, &[&str]); 6] = [
    ("checkers", &["history"]),
    ("explorer", &["checkers", "codec", "history", "node", "html-report", "node-runtime", "world"]),
    ("mutants", &["clocks", "node", "protocols"]),
    ("serial-oracle", &["checkers", "history", "node"]),
    ("protocols", &["clocks", "node"]),
    ("node-runtime", &["codec", "node"]),
];

/// The built-in protocols and their tests. No harness library may depend on them.
const CATALOG: [&str; 5] = ["registry-base", "mutants", "protocols", "registry", "scenarios"];
/// Packages that may use the catalog freely.
const CATALOG_USERS: [&str; 5] = ["benches", "fuzz", "tests", "tour", "typecheck"];
/// Packages whose binary runs the catalog. The dependency must be optional or for one `cfg`, so
/// that their library does not have it. One trial of `observe` runs the 2PC coordinator.
const CATALOG_BINARIES: [&str; 3] = ["cli", "engine-madsim", "observe"];

/// Third-party simulators. Only the crates in [`PEERS_NAMED_BY`] may depend on them.
const PEERS: [&str; 2] = ["madsim", "turmoil"];
const PEERS_NAMED_BY: [&str; 4] = ["benches", "explorer", "node-runtime", "three-way"];

/// The crates that may print: the command lines, the benchmarks, and the library that reports
/// results in a user's test.
const PRINTERS: [&str; 7] =
    ["check", "cli", "benches", "observe", "test-runner", "tour", "tribunal"];

/// Packages that stand for users' code. They are kept as their authors wrote them, because an edit
/// could hide the incompatibility or the bug that they exist to show.
const FROZEN: [&str; 2] = ["tests/conformance/like-linux/", "tests/benchmarks/search/caspaxos/"];

const COLUMNS: usize = 100;
const LINES: usize = 600;

/// Forbidden leftovers, with advice. The patterns are split so that this file does not match them.
const LEFTOVERS: [(&str, &str); 8] = [
    (concat!("dbg", "!("), "print with the debugger or not at all"),
    (concat!("todo", "!("), "finish it"),
    (concat!("unimplemented", "!("), "finish it"),
    (concat!("TO", "DO"), "finish it, or say what is missing and why"),
    (concat!("FIX", "ME"), "mend it"),
    (concat!("XX", "X"), "mend it"),
    (concat!("#[ig", "nore]"), "mend the test or delete it, or mark it as slow"),
    (concat!("[al", "low("), "take #[expect(…, reason = \"…\")]: it goes when its cause does"),
];

/// Words that the code uses in a sense of its own. Users would not know them, so no message may
/// contain one.
const PRIVATE_WORDS: [&str; 6] = ["aftershock", "brief", "exhibit", "narrow", "stage", "vacuous"];

/// The attribute that hides an item, split so that this file does not match it.
const HIDDEN: &str = concat!("doc(", "hidden)");
/// The only file that may hide an item: the module that the attribute's expansion calls. Users can
/// still call a hidden item, so any other would blur what is stable.
const MAY_HIDE: &str = "crates/tribunal/src/lib.rs";
/// The other projects' crates that `tribunal` re-exports whole.
const REEXPORTED: [&str; 2] = ["proptest", "serde"];

/// Returns the complaints about a file.
type Rule = fn(&File) -> Vec<String>;

const SOURCE_RULES: [Rule; 8] =
    [module_doc, columns, leftovers, printing, private_words, isolation, excuses, length];

struct File {
    /// The path from the workspace root, with forward slashes.
    path: String,
    text: String,
}

impl File {
    fn new(path: &str, text: &str) -> Self {
        Self { path: path.to_owned(), text: text.to_owned() }
    }

    /// Returns the name of the harness's crate whose `src` has this file.
    fn harness_crate(&self) -> Option<&str> {
        let (directory, _) = self.path.strip_prefix("crates/")?.split_once("/src/")?;
        directory.rsplit('/').next().filter(|name| !CATALOG.contains(name))
    }
}

fn module_doc(file: &File) -> Vec<String> {
    if file.text.starts_with("//!") {
        return Vec::new();
    }
    vec![format!("{}: its first line is no `//!` that says what it is", file.path)]
}

/// Checks line widths. Table rows in comments, and test lines with a string literal, are exempt.
fn columns(file: &File) -> Vec<String> {
    let test = file.path.contains("/tests/");
    let long = (1..).zip(file.text.lines()).filter(|(_, line)| {
        let words = line.trim_start();
        let row = words.starts_with("//") && words.contains(" | ") && words.ends_with('|');
        line.chars().count() > COLUMNS && !row && !(test && line.contains('"'))
    });
    long.map(|(n, _)| format!("{}:{n}: more than {COLUMNS} columns", file.path)).collect()
}

fn leftovers(file: &File) -> Vec<String> {
    // Each test binary uses a different subset of the shared helpers, so `expect` cannot be used.
    let shared = |line: &str| file.path.contains("/tests/common/") && line.contains("dead_code");
    // Nor can it be used for a lint that only some of the supported compilers have.
    let is_new = |line: &str| line.starts_with("#![") && file.text.contains(" unknown_lints,");
    let lines = (1..).zip(file.text.lines()).filter(|(_, line)| !shared(line) && !is_new(line));
    let pairs = lines.flat_map(|line| LEFTOVERS.map(|leftover| (line, leftover)));
    let found = pairs.filter(|((_, line), (word, _))| line.contains(word));
    found.map(|((n, _), (word, instead))| format!("{}:{n}: {word}: {instead}", file.path)).collect()
}

fn printing(file: &File) -> Vec<String> {
    // Loading an image can take minutes, in a process that has no other way to show progress.
    if file.path == "crates/linux/service/src/execution/images.rs"
        || file.harness_crate().is_none_or(|name| PRINTERS.contains(&name))
    {
        return Vec::new();
    }
    let lines = (1..).zip(file.text.lines().map(str::trim_start));
    // `print!(` is part of `eprint!(`, and `println!(` of `eprintln!(`.
    let prints = lines.filter(|(_, line)| {
        !line.starts_with("//") && (line.contains("print!(") || line.contains("println!("))
    });
    prints.map(|(n, _)| format!("{}:{n}: only the command line prints", file.path)).collect()
}

/// Looks for private words in the harness's strings. Paths, placeholders and JSON keys are exempt.
fn private_words(file: &File) -> Vec<String> {
    if file.harness_crate().is_none() {
        return Vec::new();
    }
    let mut found = Vec::new();
    let mut is_continued = false;
    for (n, line) in (1..).zip(file.text.lines()) {
        if line.trim_start().starts_with("//") {
            continue;
        }
        let line = line.replace("\\\"", "").replace("\"vacuous\":", "");
        let strings = line.split('"').skip(usize::from(!is_continued)).step_by(2);
        let words = strings.flat_map(|text| text.split(' '));
        for word in words.map(|word| word.trim_end_matches([':', ',', '.', ';'])) {
            if PRIVATE_WORDS.contains(&word) {
                found.push(format!("{}:{n}: users do not know the word {word:?}", file.path));
            }
        }
        is_continued = line.ends_with('\\');
    }
    found
}

/// Checks that the kernel's tests use `#[isolated::test]`, which a simulation needs.
fn isolation(file: &File) -> Vec<String> {
    if file.path.starts_with("crates/linux/kernel/tests/") && file.text.contains("#[test]") {
        return vec![format!("{}: a simulation needs #[isolated::test]", file.path)];
    }
    Vec::new()
}

/// Looks for a test that prints an excuse and returns. It would count as passed.
fn excuses(file: &File) -> Vec<String> {
    const EXCUSES: [&str; 2] = ["println!(\"skip", "println!(\"[unavailable]"];

    let lines = (1..).zip(file.text.lines());
    let found = lines.filter(|(_, line)| EXCUSES.iter().any(|excuse| line.contains(excuse)));
    found
        .map(|(n, _)| format!("{}:{n}: use #[ignore = \"needs …\"], and fail", file.path))
        .collect()
}

fn length(file: &File) -> Vec<String> {
    match file.text.lines().count() {
        ..=LINES => Vec::new(),
        lines => vec![format!("{}: {lines} lines, at most {LINES}: split it", file.path)],
    }
}

/// Looks for deprecated items. A name is either stable or deleted.
fn deprecations(file: &File) -> Vec<String> {
    let lines = (1..).zip(file.text.lines());
    let found = lines.filter(|(_, line)| line.contains(concat!("#[", "deprecated")));
    found.map(|(n, _)| format!("{}:{n}: delete it, with an upgrade step", file.path)).collect()
}

fn hidden_items(sources: &[File]) -> Vec<String> {
    let hides = |file: &&File| file.path != MAY_HIDE && file.text.contains(HIDDEN);
    sources.iter().filter(hides).map(|file| format!("{}: hides an item", file.path)).collect()
}

/// Returns the paths that a file's `pub use` declarations export, such as `a::B` and `a::*`.
fn exports(file: &File) -> Vec<String> {
    let code: Vec<_> = file.text.lines().filter(|line| !line.trim().starts_with("//")).collect();
    let code = code.join(" ");

    let mut paths = Vec::new();
    for declaration in code.split("pub use ").skip(1) {
        let mut prefixes = vec![String::new()];
        for piece in declaration.split_inclusive(['{', '}', ',', ';']) {
            let (name, delimiter) = piece.split_at(piece.len() - 1);
            let name = name.split_whitespace().next().unwrap_or_default().trim_start_matches("::");
            let path = format!("{}{name}", prefixes.last().expect("the braces are balanced"));
            if delimiter == "{" {
                prefixes.push(path);
            } else if !name.is_empty() {
                paths.push(path.trim_end_matches("::self").to_owned());
            }
            match delimiter {
                "}" => drop(prefixes.pop()),
                ";" => break,
                _ => {}
            }
        }
    }
    paths
}

/// Looks for globs, crates and modules among the exports of `tribunal`. Any item that is later
/// added to one would become stable by accident.
fn wholesale_exports(sources: &[File]) -> Vec<String> {
    let mut modules = Vec::new();
    for file in sources {
        let Some(name) = file.harness_crate().filter(|name| *name != "tribunal") else { continue };
        for line in file.text.lines() {
            let Some(rest) = line.trim().strip_prefix("pub mod ") else { continue };
            modules.push((name.replace('-', "_"), rest.trim_end_matches([';', '{', ' '])));
        }
    }

    let mut complaints = Vec::new();
    for file in sources.iter().filter(|file| file.harness_crate() == Some("tribunal")) {
        for path in exports(file) {
            let first = path.split("::").next().unwrap_or_default();
            let last = path.rsplit("::").next().unwrap_or_default();
            let is_module = modules.iter().any(|(name, module)| name == first && *module == last);
            if (last == "*" || path == first || is_module) && !REEXPORTED.contains(&last) {
                complaints.push(format!("{}: {path}: list the items by name", file.path));
            }
        }
    }
    complaints
}

fn lints(file: &File) -> Vec<String> {
    let manifest: Table = file.text.parse().expect("cargo has read it");
    let lints = manifest.get("lints").and_then(|lints| lints.get("workspace"));
    if lints.and_then(Value::as_bool) == Some(true) {
        return Vec::new();
    }
    vec![format!("{}: no `[lints] workspace = true`", file.path)]
}

/// Returns all of a manifest's dependencies, including dev, build and target-specific ones.
fn dependencies(manifest: &Table) -> Vec<String> {
    let mut found = Vec::new();
    for (key, value) in manifest {
        let Some(table) = value.as_table() else { continue };
        if key.ends_with("dependencies") {
            for (name, value) in table {
                let renamed = value.get("package").and_then(Value::as_str);
                found.push(renamed.unwrap_or(name).to_owned());
            }
        } else if key == "workspace" || key == "target" {
            found.extend(dependencies(table));
            found.extend(table.values().filter_map(Value::as_table).flat_map(dependencies));
        }
    }
    found
}

/// Returns whether the package `name` may depend on `used`, which is a crate of the catalog.
fn may_use_catalog(name: &str, used: &str, manifest: &Table) -> bool {
    let plain = manifest.get("dependencies").and_then(|dependencies| dependencies.get(used));
    let optional = plain.is_none_or(|plain| plain.get("optional") == Some(&Value::Boolean(true)));
    // The workspace's own manifest has no name.
    name.is_empty()
        || CATALOG.contains(&name)
        || CATALOG_USERS.contains(&name)
        || CATALOG_BINARIES.contains(&name) && optional
}

/// Checks a manifest's directory name and its dependencies against the tables above.
fn layering(file: &File) -> Vec<String> {
    let manifest: Table = file.text.parse().expect("cargo has read it");
    let package = manifest.get("package").and_then(|package| package.get("name"));
    let name = package.and_then(Value::as_str).unwrap_or_default();
    let row_of = |name: &str| ROWS.iter().position(|row| row.contains(&name));
    let row = row_of(name);
    let mut complaints = Vec::new();
    if file.path.starts_with("crates/") && row.is_none() {
        complaints.push(format!("{name}: give it a row in tests/tests/tidy.rs"));
    }
    if file.path.starts_with("crates/") && !file.path.ends_with(&format!("/{name}/Cargo.toml")) {
        complaints.push(format!("{}: give the directory its package's name", file.path));
    }
    for used in dependencies(&manifest) {
        if PEERS.iter().any(|peer| used.starts_with(peer)) && !PEERS_NAMED_BY.contains(&name) {
            let who = PEERS_NAMED_BY.join(" and ");
            complaints.push(format!("{name} → {used}: only {who} may name other simulators"));
        }
        if CATALOG.contains(&used.as_str()) && !may_use_catalog(name, &used, &manifest) {
            complaints.push(format!("{name} → {used}: the harness must not depend on the catalog"));
            continue;
        }
        let (Some(row), Some(row_used)) = (row, row_of(&used)) else { continue };
        let only = ONLY.iter().find(|(one, _)| *one == name);
        if row_used >= row || only.is_some_and(|(_, may)| !may.contains(&used.as_str())) {
            complaints.push(format!("{name} → {used}: against the layering (ARCHITECTURE.md)"));
        }
    }
    complaints
}

/// Returns the workspace's files whose names end in `ending`, skipping generated directories.
fn files(ending: &str) -> Vec<File> {
    fn walk(root: &Path, dir: &Path, ending: &str, found: &mut Vec<File>) {
        let entries = fs::read_dir(dir).expect("the tree can be read");
        for entry in entries.map(|entry| entry.expect("the tree can be read")) {
            let path = entry.path();
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                let generated = ["target", "artifacts", "node_modules"].contains(&&*name);
                if !name.starts_with('.') && !generated {
                    walk(root, &path, ending, found);
                }
            } else if name.ends_with(ending) {
                let text = fs::read_to_string(&path).expect("a text file of ours");
                let path = path.strip_prefix(root).expect("below the root").to_string_lossy();
                found.push(File::new(&path.replace('\\', "/"), &text));
            }
        }
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace");
    let mut found = Vec::new();
    walk(root, root, ending, &mut found);
    assert!(!found.is_empty(), "no {ending} anywhere: the walk is broken");
    found
}

/// Fails the test if there are complaints, and lists them all.
fn hold(complaints: impl IntoIterator<Item = String>) {
    let complaints: Vec<String> = complaints.into_iter().collect();
    assert!(complaints.is_empty(), "\n{}", complaints.join("\n"));
}

#[test]
fn sources_are_tidy() {
    let mut sources = files(".rs");
    sources.retain(|file| !FROZEN.iter().any(|package| file.path.starts_with(package)));
    hold(sources.iter().flat_map(|file| SOURCE_RULES.iter().flat_map(move |rule| rule(file))));
}

#[test]
fn the_public_boundary_is_drawn_by_hand() {
    let sources = files(".rs");
    hold(sources.iter().flat_map(deprecations));
    hold(hidden_items(&sources));
    hold(wholesale_exports(&sources));
}

#[test]
fn crates_keep_to_their_layer_and_lints() {
    let manifests = files("Cargo.toml");
    hold(manifests.iter().flat_map(layering));
    let ours = |file: &&File| file.path.starts_with("crates/") || file.path == "tests/Cargo.toml";
    hold(manifests.iter().filter(ours).flat_map(lints));
}

#[test]
fn the_index_lists_every_directory_of_tests() {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    let index = fs::read_to_string(tests.join("README.md")).expect("the index");
    let groups = ["benchmarks/", "conformance/", "support/", "systems/"];

    let mut complaints = Vec::new();
    for group in [""].into_iter().chain(groups) {
        for entry in fs::read_dir(tests.join(group)).expect("the tree can be read") {
            let entry = entry.expect("the tree can be read");
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_generated = name.starts_with('.') || name == "target" || name == "__pycache__";
            let is_group = groups.contains(&&*format!("{name}/"));
            let is_listed = index.contains(&format!("\n| [`{name}`]({group}{name})"));
            if entry.path().is_dir() && !is_generated && !is_group && !is_listed {
                complaints.push(format!("tests/{group}{name}: give it a row in tests/README.md"));
            }
        }
    }
    hold(complaints);
}

/// Each source rule reports its bad sample exactly once, and accepts a good one.
#[test]
fn bad_sources_are_caught() {
    let bad = |rule: Rule, path: &str, text: &str| {
        assert_eq!(rule(&File::new(path, text)).len(), 1, "{path}: {text}");
    };
    bad(module_doc, "crates/protocol/node/src/a.rs", "use std::fs;\n//! Too late.\n");
    bad(columns, "crates/protocol/node/src/a.rs", &format!("//! {}\n", "é".repeat(COLUMNS)));
    bad(printing, "crates/protocol/world/src/a.rs", "//! A.\nfn f() { eprintln!(\"!\"); }\n");
    bad(printing, "crates/protocol/world/src/a.rs", "//! A.\nfn f() { print!(\"!\"); }\n");
    bad(private_words, "crates/protocol/node/src/a.rs", "let stage = \"vacuous: {stage}\";");
    bad(private_words, "crates/protocol/node/src/a.rs", "f(\"it is \\\n an exhibit\", exhibit );");
    bad(isolation, "crates/linux/kernel/tests/a.rs", "#[test]\nfn f() {}\n");
    bad(excuses, "crates/cli/tests/a.rs", "return eprintln!(\"skipped: needs Redis\");");
    bad(length, "crates/protocol/node/src/a.rs", &"//\n".repeat(LINES + 1));
    for (word, _) in LEFTOVERS {
        bad(leftovers, "crates/protocol/node/src/a.rs", &format!("//! A.\n{word}\n"));
    }
    let text = format!("//! {}\n/// println!(\"in a comment\")\n", "é".repeat(COLUMNS - 4));
    let good = File::new("crates/protocol/node/src/a.rs", &text);
    let wide = format!("//! | a | {} |\nlet expected = \"{}\";\n", "é".repeat(99), "é".repeat(99));
    hold(columns(&File::new("crates/protocol/node/tests/a.rs", &wide)));
    assert_eq!(columns(&File::new("crates/protocol/node/src/a.rs", &wide)).len(), 1);
    let printer = File::new("crates/cli/src/a.rs", "//! A.\nfn f() { println!(\"!\"); }\n");
    for rule in SOURCE_RULES {
        hold(rule(&good).into_iter().chain(rule(&printer)));
    }
}

#[test]
fn a_blurred_boundary_is_caught() {
    let node = |text: &str| File::new("crates/protocol/node/src/lib.rs", text);
    assert_eq!(deprecations(&node(concat!("#[", "deprecated]\npub fn f() {}\n"))).len(), 1);

    assert_eq!(hidden_items(&[node(&format!("#[{HIDDEN}]\n"))]).len(), 1);

    let export = |text| {
        let facade = File::new("crates/tribunal/src/a.rs", text);
        wholesale_exports(&[node("pub mod testing;\n"), facade])
    };
    hold(export("pub use {::node::{Cx, testing::sent}, proptest};\n// pub use node::*;\n"));
    for bad in [
        "pub use ::node::*;",
        "pub use node::{\n    Cx, testing,\n};",
        "pub use node::testing::{self, sent};",
        "pub use {node as nodes, node::Cx};",
    ] {
        assert_eq!(export(bad).len(), 1, "{bad}");
    }
}

#[test]
fn bad_manifests_are_caught() {
    let complaints = |name: &str, rest: &str| {
        let text = format!("[package]\nname = \"{name}\"\n{rest}");
        layering(&File::new(&format!("crates/{name}/Cargo.toml"), &text)).len()
    };
    assert_eq!(complaints("world", "[dependencies]\nnode.workspace = true"), 0);
    assert_eq!(complaints("world", "[dependencies]\nexplorer.workspace = true"), 1);
    assert_eq!(complaints("world", "[dependencies]\ncheckers.workspace = true"), 1, "one row");
    assert_eq!(complaints("world", "[dev-dependencies]\nscenarios.workspace = true"), 1);
    assert_eq!(complaints("world", "[dependencies]\nw = { package = \"cli\", path = \"\" }"), 1);
    assert_eq!(complaints("checkers", "[dependencies]\ncodec.workspace = true"), 1);
    assert_eq!(complaints("protocols", "[dependencies]\nhistory.workspace = true"), 1);
    assert_eq!(complaints("explorer", "[dependencies]\nprotocols.workspace = true"), 1);
    assert_eq!(complaints("serial-oracle", "[dependencies]\ncheckers.workspace = true"), 0);
    for simulator in ["explorer", "kernel", "service", "world"] {
        assert_ne!(complaints("serial-oracle", &format!("[dependencies]\n{simulator} = '1'")), 0);
    }
    assert_eq!(complaints("service", "[dev-dependencies]\nprotocols.workspace = true"), 1);
    assert_eq!(complaints("cli", "[dependencies]\nregistry.workspace = true"), 1);
    assert_eq!(complaints("cli", "[dependencies]\nregistry = { optional = true }"), 0);
    assert_eq!(complaints("newcomer", ""), 1);
    assert_eq!(complaints("world", "[target.'cfg(madsim)'.dependencies]\nmadsim = \"0.2\""), 1);
    assert_eq!(complaints("benches", "[dependencies]\nturmoil = \"0.7\""), 0);
    let misplaced = File::new("crates/linux/os/Cargo.toml", "[package]\nname = \"kernel\"\n");
    assert_eq!(layering(&misplaced).len(), 1);
    let root = File::new("Cargo.toml", "[workspace.dependencies]\nmadsim-tokio = \"0.2\"\n");
    assert_eq!(layering(&root).len(), 1);
    let bare = |text: &str| lints(&File::new("crates/a/Cargo.toml", text)).len();
    assert_eq!((bare(""), bare("[lints]\nworkspace = true")), (1, 0));
}
