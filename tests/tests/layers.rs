//! The top-level modules of a layered crate import only the layers below them.

use std::fs;
use std::path::Path;

/// Checks every file of a crate. `layers` are its top-level modules, lowest first. `forced` lists
/// the upward imports that the public API requires, as file and layer.
fn assert_layered(name: &str, layers: &[&str], forced: &[(&str, &str)]) {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates").join(name).join("src");
    let (mut pending, mut upward) = (vec![src.clone()], Vec::new());
    while let Some(path) = pending.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            pending.extend(entries.map(|entry| entry.expect("a readable directory").path()));
        } else if path != src.join("lib.rs") {
            let file = path.strip_prefix(&src).expect("below src").to_string_lossy();
            let (file, text) = (file.replace('\\', "/"), fs::read_to_string(&path).expect("text"));
            let found = upward_imports(layers, &file, &text);
            upward.extend(found.into_iter().map(|layer| format!("{file} imports {layer}")));
        }
    }
    upward.sort();
    let forced: Vec<_> = forced.iter().map(|(file, to)| format!("{file} imports {to}")).collect();
    assert_eq!(upward, forced, "the layers of {name} are {layers:?}");
}

/// Returns what a file names under `crate::` that is not its own layer or a lower one. Re-exports
/// of the crate root count too, because they hide the layer.
fn upward_imports(layers: &[&str], file: &str, text: &str) -> Vec<String> {
    let first_word = |text: &str| -> String {
        text.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect()
    };
    let own = layers.iter().position(|layer| *layer == first_word(file));
    let allowed = &layers[..=own.unwrap_or_else(|| panic!("{file} is in no layer"))];
    let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    let imports = code.flat_map(|line| line.split("crate::").skip(1)).map(first_word);
    imports.filter(|layer| !allowed.contains(&layer.as_str())).collect()
}

#[test]
fn world_is_layered() {
    assert_layered("world", &["fault", "case", "trace", "model", "scene", "heap"], &[]);
}

#[test]
fn explorer_is_layered() {
    let layers = [
        "run",
        "case",
        "generate",
        "search",
        "shrink",
        "campaign",
        "report",
        "any",
        "page",
        "subject",
        "real",
        "simulated",
    ];
    let forced = [
        ("campaign/shard.rs", "any"),
        ("case/erased.rs", "real"),
        ("case/erased.rs", "simulated"),
        ("generate/mod.rs", "search"),
        ("run/engine.rs", "any"),
    ];
    assert_layered("explorer", &layers, &forced);
}

#[test]
fn upward_imports_are_found() {
    let text = "/// [`crate::top`]\nuse crate::low::A;\nuse crate::top::B;\nuse crate::Root;\n";
    assert_eq!(upward_imports(&["low", "mid", "top"], "mid/file.rs", text), ["top", "Root"]);
}
