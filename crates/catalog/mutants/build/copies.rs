//! Generates the patched copies of a protocol, and one node type that wraps any of those copies.

use crate::bodies::Split;
use crate::{Patch, Protocol, patch, stem};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

/// A runnable planted bug.
struct Copy {
    id: String,
    /// The module that contains its node.
    module: String,
    /// The number that selects this bug in a shared module, or 0 if the bug has its own module.
    on: usize,
}

/// A source file of a protocol.
struct File {
    /// The path below `protocols/src`.
    name: String,
    original: Split,
    /// The patched versions of this file in the shared module, each with its bug's number.
    patched: Vec<(usize, Split)>,
}

/// Writes the copies below `out`, and returns the code of their modules.
pub fn write_all(protocol: &Protocol, patches: &[Patch], out: &Path) -> Result<String, String> {
    let sources = env::var_os("DEP_PROTOCOLS_SOURCES").expect("`protocols` has a build script");
    let sources = PathBuf::from(sources);
    let mut files = Vec::new();
    for name in file_names(&sources, protocol.name) {
        let path = sources.join(&name);
        println!("cargo::rerun-if-changed={}", path.display());
        let text = fs::read_to_string(&path).map_err(|error| format!("{name}: {error}"))?;
        let original = Split::new(&as_copy(&text)).map_err(|error| format!("{name}: {error}"))?;
        files.push(File { name, original, patched: Vec::new() });
    }
    let shared_module = format!("{}_bodies", protocol.name);
    let (mut code, mut copies) = (String::new(), Vec::new());
    for patch in patches.iter().filter(|patch| is_wanted(&patch.scenario)) {
        let changed = changed_files(&sources, &files, &patch.diff)
            .map_err(|error| format!("{}: {error}", patch.shown))?;
        let id = patch.id.clone();
        if changed.iter().all(|(index, file)| files[*index].original.has_outline_of(file)) {
            let on = copies.len() + 1;
            for (index, file) in changed {
                files[index].patched.push((on, file));
            }
            copies.push(Copy { id, module: shared_module.clone(), on });
        } else {
            let texts = files.iter().enumerate().map(|(index, file)| {
                let patched = changed.iter().find(|(changed, _)| *changed == index);
                (&*file.name, patched.map_or(&file.original, |(_, file)| file).merge(&[]))
            });
            let module = id.to_lowercase();
            code += &mount(protocol, &module, texts, out)?;
            copies.push(Copy { id, module, on: 0 });
        }
    }
    if copies.iter().any(|copy| copy.on != 0) {
        let texts = files.iter().map(|file| (&*file.name, file.original.merge(&file.patched)));
        code += &mount(protocol, &shared_module, texts, out)?;
    }
    Ok(code + &one_node(protocol, &copies))
}

/// Returns whether this build includes the scenario. See the feature `subset` of `registry`.
#[expect(clippy::disallowed_methods, reason = "a build script has no other arguments")]
fn is_wanted(scenario: &str) -> bool {
    if !cfg!(feature = "subset") {
        return true;
    }
    println!("cargo::rerun-if-env-changed=TRIBUNAL_ONLY");
    env::var("TRIBUNAL_ONLY").map_or(true, |only| only.split(',').any(|name| name == scenario))
}

/// Applies a diff. Returns the changed files, each with its index in `files`.
fn changed_files(
    sources: &Path,
    files: &[File],
    diff: &str,
) -> Result<Vec<(usize, Split)>, String> {
    let changed = patch::apply(sources, diff)?.into_iter().map(|(name, text)| {
        let index = files.iter().position(|file| file.name == name);
        let index =
            index.ok_or_else(|| format!("{name} is not among the files that are copied"))?;
        Ok((index, Split::new(&as_copy(&text)).map_err(|error| format!("{name}: {error}"))?))
    });
    changed.collect()
}

/// Lists the source files of a protocol, without its tests and its `shared.rs`.
fn file_names(sources: &Path, name: &str) -> Vec<String> {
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
    found
}

/// Turns a protocol's source into that of a copy, which has no unit tests and takes shared types
/// from `protocols`.
fn as_copy(text: &str) -> String {
    text.replace("#[cfg(test)]", "#[cfg(any())]").replace("crate::", "protocols::")
}

/// Writes the files of a copy, and returns the code of its module.
fn mount<'a>(
    protocol: &Protocol,
    module: &str,
    files: impl Iterator<Item = (&'a str, String)>,
    out: &Path,
) -> Result<String, String> {
    let Protocol { name, shared, .. } = protocol;
    let directory = out.join(module);
    for (file, text) in files {
        write(&directory.join(file), &text)?;
    }
    let import = if shared.is_empty() {
        let text = format!("pub use protocols::{name}::shared::*;\n");
        write(&directory.join(name).join("shared.rs"), &text)?;
        String::new()
    } else {
        format!("use protocols::{shared};")
    };
    let entry = directory.join(name).join("mod.rs");
    let node = protocol.node.trim_start_matches(&format!("{name}::"));
    Ok(format!(
        "/// A copy of `{name}` with planted bugs.\npub mod {module} {{\n    \
         {import}\n    #[path = {entry:?}]\n    mod {name};\n    \
         /// Its node.\n    pub type Node = {name}::{node};\n}}\n"
    ))
}

/// Generates the module with the enum of all copies of a protocol.
fn one_node(protocol: &Protocol, planted: &[Copy]) -> String {
    let Protocol { name, node, shared } = protocol;
    let right = format!("protocols::{node}");
    let parameter =
        if node.contains('<') { format!("use protocols::{shared};\n    ") } else { String::new() };
    let (mut variants, mut makers) = (format!("Right 0 {right}"), String::new());
    for Copy { id, module, on } in planted {
        let (variant, bug) = (camel(id), id.to_uppercase());
        let _ = write!(variants, ", {variant} {on} super::{module}::Node");
        let _ = write!(
            makers,
            "(super::{bug}, |id, config| {{\n        put_on({on});\n        \
             Node::{variant}(node::Node::new(id, config))\n    }}), "
        );
    }
    let count = planted.len();
    // With the feature `subset`, the enum may have only the correct protocol.
    let lint = if count == 0 { "#[expect(unreachable_patterns)]\n" } else { "" };
    format!(
        "/// The copies of `{name}` as one node.\n{lint}pub mod {name} {{\n    \
         use super::{{Bug, copies::{{hand_over, put_on}}}};\n    \
         use node::{{Cx, NodeId, Observe, RequestId}};\n    {parameter}\
         any_of!(Right {right}: {variants});\n    \
         /// Makes a node, as `Node::new` does.\n    \
         pub type Make = fn(NodeId, &<{right} as node::Node>::Config) -> Node;\n    \
         /// Every copy, and what makes a node of it.\n    \
         pub const COPIES: [(Bug, Make); {count}] \
         = [{makers}];\n}}\n"
    )
}

/// Converts a bug's id to an enum variant name: `latest_done` becomes `LatestDone`.
fn camel(id: &str) -> String {
    let parts = id.split('_').map(|part| {
        let (first, rest) = part.split_at(part.len().min(1));
        first.to_uppercase() + rest
    });
    parts.collect()
}

/// Writes a file unless it already has this content, to avoid rebuilds.
fn write(path: &Path, text: &str) -> Result<(), String> {
    if fs::read_to_string(path).is_ok_and(|there| there == text) {
        return Ok(());
    }
    let parent = path.parent().unwrap_or(Path::new(""));
    let written = fs::create_dir_all(parent).and_then(|()| fs::write(path, text));
    written.map_err(|error| format!("{}: {error}", path.display()))
}
