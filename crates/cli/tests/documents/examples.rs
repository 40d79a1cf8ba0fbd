//! Tests that a check covers every code block of the guides. A block must be one of these:
//!
//! - a `console` block, whose commands `commands.rs` covers;
//! - a quote of a file that a check builds or runs, or of a tutorial's output;
//! - a `tribunal.toml`, or a part of one, that `tribunal test` accepts;
//! - a block that a script in `ci/` or a test of systems reads with `guide_block`.

use crate::blocks::{blocks, guide_block};
use crate::commands::scripts;
use crate::names::walk;
use crate::{documents, root};
use std::fs::{self, OpenOptions};
use std::os::unix::fs::OpenOptionsExt as _;
use std::process::Command;

/// The pages, and the directories of pages, that count as guides.
const GUIDES: [&str; 5] = [
    "docs/guides",
    "docs/reference/faults.md",
    "examples/crates",
    "examples/job-queues",
    "examples/recipes",
];

/// The paths that a guide can quote. Checks build or run all of their code.
const QUOTABLE: [&str; 5] = [
    "crates/tribunal/src",
    "crates/tribunal/tests",
    "docs/tutorials",
    "examples",
    "tests/systems/programs",
];

/// Returns the texts of the files that are at or below these paths, and have this extension.
fn read_all(paths: &[&str], extension: &str) -> Vec<String> {
    let mut files = Vec::new();
    for path in paths.iter().map(|path| root().join(path)) {
        if path.is_dir() { walk(&path, &mut files) } else { files.push(path.display().to_string()) }
    }
    files.retain(|file| file.ends_with(extension));
    files.iter().map(|file| fs::read_to_string(file).expect("a text")).collect()
}

/// Removes indentation, blank lines, comments and the prefix of doctests. The result has a newline
/// before and after each line.
fn code(text: &str, comment: &str) -> String {
    let lines = text.lines().map(|line| format!(" {} ", line.trim_start_matches("//!")));
    let lines = lines.map(|line| line.split(comment).next().unwrap_or_default().trim().to_owned());
    lines.filter(|line| !line.is_empty()).fold("\n".into(), |all, line| all + &line + "\n")
}

/// Returns whether `source` has the code of `block`, in which `…` stands for any text.
fn quotes(block: &str, source: &str, comment: &str) -> bool {
    let source = code(source, comment);
    let mut rest = source.as_str();
    let mut find = |part| rest.split_once(part).map(|(_, after)| rest = after).is_some();
    code(block, comment).split('…').all(&mut find)
}

/// Returns a block as a doctest has it, without the function around its final test.
fn as_doctest(block: &str) -> Option<String> {
    let (items, test) = block.split_once("#[test]\nfn ")?;
    Some(items.to_owned() + test.split_once("() {\n")?.1.strip_suffix("}\n")?)
}

/// Returns whether a block quotes a file in `QUOTABLE`, or a tutorial if its language is `text`.
fn is_quote(language: &str, block: &str) -> bool {
    let (paths, extension, comment) = match language {
        "rust" | "rust,ignore" => (&QUOTABLE[..], ".rs", " //"),
        "python" => (&QUOTABLE[..], ".py", " # "),
        "toml" => (&QUOTABLE[..], ".toml", " # "),
        "text" => (&["docs/tutorials"][..], ".md", " # "),
        _ => return false,
    };
    let forms = [Some(block.to_owned()), as_doctest(block)];
    let is_in = |source: &String| forms.iter().flatten().any(|form| quotes(form, source, comment));
    let without_tiers = |source: &String| source.replace("#[ignore = \"slow\"]\n", "");
    read_all(paths, extension).iter().any(|source| is_in(&without_tiers(source)))
}

/// Validates a `tribunal.toml`, after adding the tables and the programs that it lacks.
fn validate(block: &str) -> Result<(), String> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    // A machine stands in for a Compose file, which only Compose can read.
    let mut file = block.replace("compose = \"compose.yaml\"\n", "");
    for (key, table) in [("[machines.", "[machines.db]"), ("[workload]", "[workload]")] {
        if !block.contains(key) && !block.contains("[maelstrom]") {
            file += &format!("{table}\nrun = 'true'\n");
        }
    }
    fs::write(dir.path().join("tribunal.toml"), file).expect("a file");
    let words = block.split([' ', '"', '/']);
    for name in words.filter(|word| [".py", ".rb", ".sh"].iter().any(|end| word.ends_with(end))) {
        let path = dir.path().join(name);
        OpenOptions::new().create(true).append(true).mode(0o755).open(path).expect("a program");
    }
    // `reorder` is refused with exit code 64, after the file is validated and before anything
    // starts. So that code means that the file is valid.
    let mut test = Command::new(env!("CARGO_BIN_EXE_tribunal"));
    let output = test.args(["test", "--faults", "reorder"]).current_dir(&dir).output();
    let output = output.expect("the binary runs");
    let error = String::from_utf8_lossy(&output.stderr).into_owned();
    if output.status.code() == Some(64) { Ok(()) } else { Err(error) }
}

/// Returns the blocks that scripts and tests read with `guide_block` and two quoted arguments.
fn blocks_read_by_checks() -> Vec<String> {
    let tests = ["crates/cli/tests/systems", "tests/systems/async-services/tests"];
    let checks = scripts() + &read_all(&tests, ".rs").concat();
    let calls = ["guide_block '", "guide_block(\""].map(|call| checks.split(call).skip(1));
    let read = |call: &str| {
        let parts: Vec<_> = call.splitn(4, ['"', '\'']).collect();
        guide_block(parts[0], parts[2])
    };
    calls.into_iter().flatten().map(read).collect()
}

#[test]
fn a_check_covers_every_block_of_the_guides() {
    let mut pages = documents();
    pages.retain(|(path, _)| GUIDES.iter().any(|guide| path.starts_with(root().join(guide))));
    let guides =
        pages.iter().flat_map(|(path, text)| blocks(text).map(|block| (path.clone(), block)));
    let read = blocks_read_by_checks();
    let mut wrong = Vec::new();
    for (path, (language, block)) in guides {
        let result = match language {
            "console" if block.starts_with("$ ") => Ok(()),
            _ if read.iter().any(|known| known == block) || is_quote(language, block) => Ok(()),
            "toml" => validate(block),
            _ => Err(String::new()),
        };
        wrong.extend(result.err().map(|why| format!("{}:\n{block}{why}", path.display())));
    }
    assert!(wrong.is_empty(), "no check covers these; see {}:\n\n{}", file!(), wrong.join("\n"));
}

#[test]
fn wrong_examples_are_refused() {
    let source = "//! a();\n//!\n//!     b(1); // why\n//! c();\n// d();";
    assert!(
        ["a(); // first\nb(1);", "b(…);\nc();"].iter().all(|quote| quotes(quote, source, " //"))
    );
    for block in ["a();\nc();", "b(2);", "c();\nd();", "(1);", "c(…);\na();"] {
        assert!(!quotes(block, source, " //"), "{block}");
    }
    assert!(validate("seeds = 1\n").is_ok() && validate("seed = 1\n").is_err());
    assert!(validate("[workload]\nrun = 'true'\ncheck = '--checker bnak'\n").is_err());
}
