//! Reads the header of every patch and writes `mutants.rs`, which describes each bug. With the
//! feature `copies` it also applies the patches.

#[cfg(feature = "copies")]
mod bodies;
#[cfg(feature = "copies")]
mod copies;
#[cfg(feature = "copies")]
mod patch;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

/// A protocol that has patches.
#[cfg_attr(not(feature = "copies"), expect(dead_code, reason = "only copies need the types"))]
struct Protocol {
    /// Its directory in `protocols/src` and in `patches`.
    name: &'static str,
    /// The path of its node type in `protocols`.
    node: &'static str,
    /// The module that defines the protocol's operations and configuration. Empty if they are in
    /// the protocol's own `shared.rs`.
    shared: &'static str,
}

const fn protocol(name: &'static str, node: &'static str, shared: &'static str) -> Protocol {
    Protocol { name, node, shared }
}

const PROTOCOLS: &[Protocol] = &[
    protocol("two_phase_commit", "two_phase_commit::TwoPhaseCommit", "commit"),
    protocol("three_phase_commit", "three_phase_commit::ThreePhaseCommit", "commit"),
    protocol("paxos_commit", "paxos_commit::PaxosCommit", "commit"),
    protocol("lease_lock", "LeaseLock", ""),
    protocol("register", "QuorumRegister", ""),
    protocol("raft", "Raft<replicated::Registers>", "replicated"),
    protocol("idempotency", "IdempotencyKey", ""),
    protocol("queue", "DurableQueue", ""),
    protocol("orders_saga", "Saga", "orders"),
    protocol("optimistic", "Optimistic", "stock"),
    protocol("watch", "Watch", "stock"),
    protocol("orders_lock", "OrdersLock", "orders"),
    protocol("row_lock", "RowLock", "stock"),
    protocol("conditional_requests", "ConditionalRequests", ""),
    protocol("product_page", "VersionedCache", ""),
    protocol("redlock", "Redlock", ""),
    protocol("data_sync", "AntiEntropy", ""),
    protocol("login", "Sessions", ""),
    protocol("orders_tcc", "TryConfirmCancel", "orders"),
    protocol("percolator", "Percolator", "transactions"),
    protocol("sharded_kv", "Shards", ""),
    protocol("coordination", "ZooKeeper", ""),
    protocol("pipeline", "PartitionedLog", ""),
];

/// The header fields that follow a patch's first line, `<id>: <what it does>`. The field `also` is
/// optional.
const KEYS: [&str; 6] = ["schedule", "expected", "also", "class", "scenario", "source"];
const CLASSES: [(&str, &str); 5] =
    [("E", "E"), ("M", "M"), ("H", "H"), ("V", "V"), ("control", "Control")];

/// A patch file.
#[cfg_attr(not(feature = "copies"), expect(dead_code, reason = "only copies need the diff"))]
struct Patch {
    /// The path to show in messages.
    shown: String,
    id: String,
    scenario: String,
    /// The code of the `Bug` constant that describes it.
    constant: String,
    diff: String,
}

fn main() {
    println!("cargo::rerun-if-changed=patches");
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it"));
    match generate(&out) {
        Ok(code) => fs::write(out.join("mutants.rs"), code).expect("OUT_DIR is writable"),
        Err(error) => println!("cargo::error={error}"),
    }
}

#[cfg_attr(not(feature = "copies"), expect(unused_variables, reason = "only copies are files"))]
fn generate(out: &Path) -> Result<String, String> {
    let (mut code, mut constants) = (String::new(), Vec::new());
    for protocol in PROTOCOLS {
        let mut read = Vec::new();
        for path in patches(&Path::new("patches").join(protocol.name)) {
            let shown = format!("crates/catalog/mutants/{}", path.display());
            let patch = read_patch(protocol, &path, &shown).map_err(|e| format!("{shown}: {e}"))?;
            if constants.contains(&patch.id.to_uppercase()) {
                return Err(format!("{shown}: another patch has the id {}", patch.id));
            }
            constants.push(patch.id.to_uppercase());
            code += &patch.constant;
            read.push(patch);
        }
        #[cfg(feature = "copies")]
        code.push_str(&copies::write_all(protocol, &read, out)?);
    }
    let (count, all) = (constants.len(), constants.join(", "));
    let _ = writeln!(code, "/// Every planted bug.\npub static ALL: [Bug; {count}] = [{all}];");
    Ok(code)
}

/// Lists the patches in a directory in natural order: A2 before A10.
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

fn stem(path: &Path) -> String {
    path.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

fn read_patch(protocol: &Protocol, path: &Path, shown: &str) -> Result<Patch, String> {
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
    let constant = format!(
        "/// {what}.\npub const {constant}: Bug = Bug {{ id: {id:?}, protocol: {name:?}, \
         scenario: {scenario:?}, what: {what:?}, schedule: {schedule:?}, expected: &{expected:?}, \
         also: &{also:?}, class: Class::{class}, source: {source:?} }};\n",
    );
    let (shown, scenario, diff) = (shown.to_owned(), scenario.clone(), diff.to_owned());
    Ok(Patch { shown, id, scenario, constant, diff })
}

/// Splits a comma-separated list. A dash is the empty list.
fn signatures(list: &str) -> Vec<&str> {
    list.split(',').map(str::trim).filter(|one| !one.is_empty() && *one != "-").collect()
}

/// Parses a patch header into its summary and fields. An indented line continues the previous one.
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
