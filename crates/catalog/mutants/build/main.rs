//! Reads the head of every patch and writes `mutants.rs`: what is known of each bug. With the
//! feature `copies` it applies them, too: a module for each copy, and for each protocol one with a
//! node for all of its copies. `TRIBUNAL_ONLY` lists the scenarios whose copies are wanted, if not
//! all are.

mod bodies;

use bodies::Bodies;
use diffy::patch_set::{ParseOptions, PatchSet};
use std::env;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// A protocol that patches are for.
struct Protocol {
    /// Its folder below `protocols/src`, and the folder of its patches.
    name: &'static str,
    /// Its node, as the crate `protocols` and as a copy's module name it.
    node: &'static str,
    /// The node's module in `protocols`, if that is not the crate itself.
    module: &'static str,
    /// What it shares with clients and checks, if that is not its own `shared.rs`: `super::commit`.
    shared: &'static str,
}

const PROTOCOLS: &[Protocol] = &[
    Protocol {
        name: "two_phase_commit",
        node: "TwoPhaseCommit",
        module: "two_phase_commit::",
        shared: "commit",
    },
    Protocol {
        name: "three_phase_commit",
        node: "ThreePhaseCommit",
        module: "three_phase_commit::",
        shared: "commit",
    },
    Protocol {
        name: "paxos_commit",
        node: "PaxosCommit",
        module: "paxos_commit::",
        shared: "commit",
    },
    Protocol { name: "lease_lock", node: "LeaseLock", module: "", shared: "" },
    Protocol { name: "register", node: "QuorumRegister", module: "", shared: "" },
    Protocol {
        name: "raft",
        node: "Raft<replicated::Registers>",
        module: "",
        shared: "replicated",
    },
    Protocol { name: "idempotency", node: "IdempotencyKey", module: "", shared: "" },
    Protocol { name: "queue", node: "DurableQueue", module: "", shared: "" },
    Protocol { name: "orders_saga", node: "Saga", module: "", shared: "orders" },
    Protocol { name: "optimistic", node: "Optimistic", module: "", shared: "stock" },
    Protocol { name: "watch", node: "Watch", module: "", shared: "stock" },
    Protocol { name: "orders_lock", node: "OrdersLock", module: "", shared: "orders" },
    Protocol { name: "row_lock", node: "RowLock", module: "", shared: "stock" },
    Protocol { name: "conditional_requests", node: "ConditionalRequests", module: "", shared: "" },
    Protocol { name: "product_page", node: "VersionedCache", module: "", shared: "" },
    Protocol { name: "redlock", node: "Redlock", module: "", shared: "" },
    Protocol { name: "data_sync", node: "AntiEntropy", module: "", shared: "" },
    Protocol { name: "login", node: "Sessions", module: "", shared: "" },
    Protocol { name: "orders_tcc", node: "TryConfirmCancel", module: "", shared: "orders" },
    Protocol { name: "percolator", node: "Percolator", module: "", shared: "transactions" },
    Protocol { name: "sharded_kv", node: "Shards", module: "", shared: "" },
    Protocol { name: "coordination", node: "ZooKeeper", module: "", shared: "" },
    Protocol { name: "pipeline", node: "PartitionedLog", module: "", shared: "" },
];

/// What the head of a patch must say, after its first line: `<id>: <what it does>`.
/// `also` may be left out.
const KEYS: [&str; 6] = ["schedule", "expected", "also", "class", "scenario", "source"];
const CLASSES: [(&str, &str); 5] =
    [("E", "E"), ("M", "M"), ("H", "H"), ("V", "V"), ("control", "Control")];

/// Names the scenarios that a build is for, with commas between them.
const ONLY: &str = "TRIBUNAL_ONLY";

/// Which copies are made.
struct Wanted {
    copies: bool,
    only: Option<Vec<String>>,
}

impl Wanted {
    /// Whether that of a bug under this scenario is.
    fn has(&self, scenario: &str) -> bool {
        self.copies
            && self.only.as_ref().is_none_or(|only| only.iter().any(|name| name == scenario))
    }
}

fn main() -> ExitCode {
    let here = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("cargo says it"));
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo says it"));
    let sources =
        env::var_os("DEP_PROTOCOLS_SOURCES").expect("the build script of `protocols` says it");
    let sources = PathBuf::from(sources);
    println!("cargo::rerun-if-changed=patches");
    println!("cargo::rerun-if-env-changed={ONLY}");
    let wanted = Wanted { copies: env::var_os("CARGO_FEATURE_COPIES").is_some(), only: only() };
    let mut generated = String::from("// Written by the build script.\n");
    let mut errors = Vec::new();
    let mut ids: Vec<String> = Vec::new();
    for protocol in PROTOCOLS {
        let mut sources = match Sources::read(protocol, &sources, &out) {
            Ok(sources) => sources,
            Err(why) => {
                errors.push(why);
                continue;
            }
        };
        for path in patches(&here.join("patches").join(protocol.name)) {
            match plant(protocol, &mut sources, &path, &wanted) {
                Ok((id, _)) if ids.contains(&id) => {
                    errors.push(format!("{}: {id} is there twice", shown(&path)));
                }
                Ok((id, code)) => {
                    generated += &code;
                    ids.push(id);
                }
                Err(why) => errors.push(format!("{}: {why}", shown(&path))),
            }
        }
        if wanted.copies {
            match sources.write_bodies() {
                Ok(module) => generated += &module,
                Err(why) => errors.push(why),
            }
            generated += &one_node(protocol, &sources.planted);
        }
    }
    let all: Vec<String> = ids.iter().map(|id| id.to_uppercase()).collect();
    let _ = write!(
        generated,
        "/// Every planted bug.\npub static ALL: [Bug; {}] = [{}];\n",
        all.len(),
        all.join(", ")
    );
    fs::write(out.join("mutants.rs"), generated).expect("cargo's own folder");
    for error in &errors {
        println!("cargo::error={error}");
    }
    if errors.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// What `TRIBUNAL_ONLY` lists; nothing if it is not set.
#[expect(clippy::disallowed_methods, reason = "a build script has no other arguments")]
fn only() -> Option<Vec<String>> {
    let list = env::var(ONLY).ok()?;
    Some(list.split(',').map(str::to_owned).collect())
}

/// The patches of a folder, in the order in which people count: A2 before A10.
fn patches(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut found: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    found.retain(|path| path.extension().is_some_and(|extension| extension == "patch"));
    found.sort_by_key(|path| {
        let stem = stem(path);
        let digits: String = stem.chars().filter(char::is_ascii_digit).collect();
        let letters: String = stem.chars().take_while(|c| !c.is_ascii_digit()).collect();
        (letters.len() > 1, letters, digits.parse().unwrap_or(0u32), stem)
    });
    found
}

/// The sources of a protocol, with `mod.rs` first. Tests and what is shared are not copied.
fn files(sources: &Path, name: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut folders = vec![name.to_owned()];
    while let Some(folder) = folders.pop() {
        let mut entries: Vec<PathBuf> = match fs::read_dir(sources.join(&folder)) {
            Ok(entries) => entries.flatten().map(|entry| entry.path()).collect(),
            Err(_) => continue,
        };
        entries.sort();
        for entry in entries {
            let below = format!("{folder}/{}", stem(&entry));
            match entry.is_dir() {
                true => folders.push(below),
                false if ["tests", "shared"].contains(&&*stem(&entry)) => {}
                false => found.push(format!("{below}.rs")),
            }
        }
    }
    found.sort_by_key(|file| (*file != format!("{name}/mod.rs"), file.clone()));
    found
}

fn stem(path: &Path) -> String {
    path.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

/// A path as a person would name it.
fn shown(path: &Path) -> String {
    let parts: Vec<_> = path.iter().rev().take(3).map(|part| part.to_string_lossy()).collect();
    let parts: Vec<_> = parts.into_iter().rev().collect();
    format!("crates/catalog/mutants/{}", parts.join("/"))
}

/// The module with the node that is any copy of a protocol.
fn one_node(protocol: &Protocol, planted: &[Copy]) -> String {
    let Protocol { name, node, module, shared } = protocol;
    let right = format!("protocols::{module}{node}");
    let parameter =
        if node.contains('<') { format!("use protocols::{shared};\n    ") } else { String::new() };
    let (mut variants, mut makers) = (format!("Right 0 {right}"), String::new());
    for Copy { id, module, on } in planted {
        let (variant, bug) = (camel(id), id.to_uppercase());
        let _ = write!(variants, ", {variant} {on} super::{module}::Node");
        let _ = write!(
            makers,
            "(super::{bug}, |id, config| {{\n        put_on({on});\n        \
             Node::{variant}(super::{module}::Node::new(id, config))\n    }}), "
        );
    }
    let count = planted.len();
    format!(
        "/// The copies of `{name}` as one node.\npub mod {name} {{\n    \
         use super::{{Bug, copies::{{hand_over, put_on}}}};\n    \
         use node::{{Cx, Node as _, NodeId, Observe, RequestId}};\n    {parameter}\
         any_of!({right}: {variants});\n    \
         /// Makes a node, as `Node::new` does.\n    \
         pub type Make = fn(NodeId, &<{right} as node::Node>::Config) -> Node;\n    \
         /// Every copy, and what makes a node of it.\n    \
         pub const COPIES: [(Bug, Make); {count}] \
         = [{makers}];\n}}\n"
    )
}

/// The name of an id's variant: `latest_done` is `LatestDone`.
fn camel(id: &str) -> String {
    let parts = id.split('_').map(|part| {
        let (first, rest) = part.split_at(part.len().min(1));
        first.to_uppercase() + rest
    });
    parts.collect()
}

/// Applies a patch, if its copy is wanted: the bug's id, and what describes and mounts it.
fn plant(
    protocol: &Protocol,
    sources: &mut Sources<'_>,
    path: &Path,
    wanted: &Wanted,
) -> Result<(String, String), String> {
    let text = fs::read_to_string(path).map_err(|error| error.to_string())?;
    let at = text.find("\n--- ").ok_or("no diff: expected a line that begins with `--- a/`")?;
    let (head, diff) = text.split_at(at + 1);
    let id = stem(path);
    let (what, fields) = read_head(&id, head)?;

    let [schedule, expected, also, class, scenario, source] = &fields;
    let (expected, also) = (signatures(expected), signatures(also));
    let class = CLASSES.iter().find(|(name, _)| name == class);
    let (_, class) = class.ok_or("class: expected E, M, H, V or control")?;
    let (name, constant) = (protocol.name, id.to_uppercase());
    let mut code = format!(
        "/// {what}.\npub const {constant}: Bug = Bug {{ id: {id:?}, protocol: {name:?}, \
         scenario: {scenario:?}, what: {what:?}, schedule: {schedule:?}, expected: &{expected:?}, \
         also: &{also:?}, class: Class::{class}, source: {source:?} }};\n",
    );
    if wanted.has(scenario) {
        code += &sources.plant(&id, diff)?;
    }
    Ok((id, code))
}

/// A bug that can be run.
struct Copy {
    id: String,
    /// The module with its node.
    module: String,
    /// Its number in a module that it shares with others; 0 in one of its own.
    on: usize,
}

/// The sources of one protocol, and the bugs that are planted in them.
struct Sources<'a> {
    protocol: &'a Protocol,
    out: &'a Path,
    /// Each file's name and text, that of its module first.
    files: Vec<(String, String)>,
    /// The same files, for bugs that change nothing but bodies of functions.
    bodies: Vec<Bodies>,
    planted: Vec<Copy>,
}

impl<'a> Sources<'a> {
    fn read(protocol: &'a Protocol, sources: &Path, out: &'a Path) -> Result<Self, String> {
        let mut read = Vec::new();
        for file in files(sources, protocol.name) {
            let source = sources.join(&file);
            println!("cargo::rerun-if-changed={}", source.display());
            let text = fs::read_to_string(&source).map_err(|error| format!("{file}: {error}"))?;
            read.push((file, text));
        }
        let bodies = read.iter().map(|(_, text)| Bodies::new(own(text))).collect();
        Ok(Self { protocol, out, files: read, bodies, planted: Vec::new() })
    }

    /// Plants the bug that a diff makes. What mounts its copy, if it needs one of its own.
    fn plant(&mut self, id: &str, diff: &str) -> Result<String, String> {
        if let Some(name) =
            names(diff).iter().find(|&name| !self.files.iter().any(|file| file.0 == *name))
        {
            let files: Vec<_> = self.files.iter().map(|(name, _)| name.as_str()).collect();
            let files = files.join(", ");
            return Err(format!("{name} is no file of {}: expected {files}", self.protocol.name));
        }
        let mut copies = Vec::new();
        for (file, text) in &self.files {
            copies.push(own(&patched(text, file, diff)?));
        }
        let (module, on, code);
        if self.bodies.iter().zip(&copies).all(|(bodies, copy)| bodies.fits(copy)) {
            (module, on, code) = (self.shared_module(), self.planted.len() + 1, String::new());
            for (bodies, copy) in self.bodies.iter_mut().zip(&copies) {
                bodies.plant(on, copy);
            }
        } else {
            (module, on) = (id.to_lowercase(), 0);
            code = self.mount(&module, &copies)?;
        }
        self.planted.push(Copy { id: id.to_owned(), module, on });
        Ok(code)
    }

    /// The module of the bugs that need none of their own.
    fn shared_module(&self) -> String {
        format!("{}_bodies", self.protocol.name)
    }

    /// Writes the copy with the bodies of many bugs, and mounts it.
    fn write_bodies(&self) -> Result<String, String> {
        if self.planted.iter().all(|copy| copy.on == 0) {
            return Ok(String::new());
        }
        let texts: Vec<String> = self.bodies.iter().map(Bodies::text).collect();
        self.mount(&self.shared_module(), &texts)
    }

    /// Writes a copy of the files, and the module that has them.
    fn mount(&self, module: &str, texts: &[String]) -> Result<String, String> {
        let folder = self.out.join(module);
        for ((file, _), text) in self.files.iter().zip(texts) {
            write(&folder.join(file), text)?;
        }
        let Protocol { name, node, shared, .. } = self.protocol;
        let shared = if shared.is_empty() {
            let text = format!("pub use protocols::{name}::shared::*;\n");
            write(&folder.join(name).join("shared.rs"), &text)?;
            String::new()
        } else {
            format!("use protocols::{shared};")
        };
        let entry = folder.join(&self.files[0].0);
        Ok(format!(
            "/// A copy of `{name}` with planted bugs.\npub mod {module} {{\n    \
             {shared}\n    #[path = {entry:?}]\n    mod {name};\n    \
             /// Its node.\n    pub type Node = {name}::{node};\n}}\n"
        ))
    }
}

/// A protocol's text as that of a copy: its unit tests are not the copy's, which is meant to fail
/// them, and what is shared is the protocols' own.
fn own(text: &str) -> String {
    text.replace("#[cfg(test)]", "#[cfg(any())]").replace("crate::", "protocols::")
}

/// What stands between commas; a dash is nothing.
fn signatures(list: &str) -> Vec<&str> {
    list.split(',').map(str::trim).filter(|one| !one.is_empty() && *one != "-").collect()
}

/// The first line, and what stands behind each key. A line that is indented continues the one
/// before.
fn read_head(id: &str, head: &str) -> Result<(String, [String; 6]), String> {
    let mut lines: Vec<String> = Vec::new();
    for line in head.lines().filter(|line| !line.trim().is_empty()) {
        match lines.last_mut() {
            Some(last) if line.starts_with(' ') => {
                last.push(' ');
                last.push_str(line.trim());
            }
            _ => lines.push(line.trim_end().to_owned()),
        }
    }
    let value = |key: &str| {
        let found = lines.iter().find_map(|line| line.strip_prefix(key)?.strip_prefix(':'));
        found.map(|value| value.trim().to_owned())
    };
    let what = value(id).ok_or_else(|| format!("expected `{id}: what it does` at the top"))?;
    let mut fields: [String; 6] = Default::default();
    for (field, key) in fields.iter_mut().zip(KEYS) {
        *field = match value(key) {
            Some(value) => value,
            None if key == "also" => String::new(),
            None => return Err(format!("its head has no `{key}:`")),
        };
    }
    Ok((what, fields))
}

/// The files that a diff names.
fn names(diff: &str) -> Vec<String> {
    let names = diff.lines().filter_map(|line| line.strip_prefix("--- a/"));
    names.map(|name| name.trim().to_owned()).collect()
}

/// A file's text with its part of the diff applied, if the diff has one for it.
fn patched(text: &str, file: &str, diff: &str) -> Result<String, String> {
    let mut text = text.to_owned();
    for part in PatchSet::parse(diff, ParseOptions::unidiff()) {
        let part = part.map_err(|error| error.to_string())?;
        let Some(patch) = part.patch().as_text() else { continue };
        if patch.original().and_then(|name| name.strip_prefix("a/")) != Some(file) {
            continue;
        }
        text = diffy::apply(&text, patch).map_err(|error| {
            format!("no longer applies to crates/catalog/protocols/src/{file}: {error}")
        })?;
    }
    Ok(text)
}

/// Leaves a file that has not changed as it is.
fn write(path: &Path, text: &str) -> Result<(), String> {
    if fs::read_to_string(path).is_ok_and(|there| there == text) {
        return Ok(());
    }
    let parent = path.parent().unwrap_or(Path::new(""));
    let written = fs::create_dir_all(parent).and_then(|()| fs::write(path, text));
    written.map_err(|error| format!("{}: {error}", path.display()))
}
