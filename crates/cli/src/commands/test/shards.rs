//! The result files of `tribunal test --shard`.

use crate::exit::Failure;
use crate::report::json::JSON_VERSION;
use crate::terminal::paste;
use explorer::{Shard, repro};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::path::{Path, PathBuf};

const KIND: &str = "system share";

/// The JSON line with one shard's result.
#[derive(Serialize, Deserialize)]
pub(crate) struct Line {
    version: u32,
    kind: String,
    /// The arguments of `test` that affect the result.
    #[serde(rename = "asked")]
    pub(super) arguments: Vec<String>,
    /// The version of Tribunal that has written it.
    #[serde(default = "first_release")]
    tribunal: String,
    /// A hash of the system's file.
    pub(super) fingerprint: String,
    shard: Shard,
    is_interrupted: bool,
    pub(super) result: String,
    checksum: String,
}

fn first_release() -> String {
    "0.1.0".to_owned()
}

/// Returns the fingerprint of a system's file.
pub(super) fn fingerprint(file: &Path) -> String {
    let text = std::fs::read(file).unwrap_or_default();
    // The prefix is part of the format.
    repro::id(&(first_release() + &String::from_utf8_lossy(&text)))
}

pub(super) fn line(
    arguments: Vec<String>,
    file: &Path,
    shard: Shard,
    result: String,
    is_interrupted: bool,
) -> Value {
    let (kind, fingerprint, checksum) = (KIND.to_owned(), fingerprint(file), repro::id(&result));
    let line = Line {
        version: JSON_VERSION,
        kind,
        tribunal: env!("CARGO_PKG_VERSION").to_owned(),
        arguments,
        fingerprint,
        shard,
        is_interrupted,
        result,
        checksum,
    };
    serde_json::to_value(line).unwrap_or_default()
}

/// Reads the results of all shards of a system. Returns none if the files are of another kind.
pub(crate) fn read(files: &[PathBuf]) -> Result<Vec<Line>, Failure> {
    let (mut lines, mut other) = (Vec::<Line>::new(), None);
    for path in files {
        let bad = |why: &str| Failure::bad_input(format!("{}: {why}", path.display()));
        let text = match std::fs::read_to_string(path) {
            Ok(text) => text,
            Err(error) => {
                other = Some(Failure::unreadable(path, &error));
                continue;
            }
        };
        let mut found = text.trim_start_matches('\u{feff}').lines().flat_map(serde_json::from_str);
        let Some(line) = found.find(|line: &Line| line.kind == KIND) else {
            other = Some(bad("expected a file from `test --shard I/N --out FILE`"));
            continue;
        };
        let key = |it: &Line| (it.arguments.clone(), it.fingerprint.clone(), it.shard.of());
        if line.checksum != repro::id(&line.result) {
            return Err(bad("changed since the shard wrote it"));
        } else if let Some(first) = lines.first().filter(|it| it.tribunal != line.tribunal) {
            return Err(bad(&crate::report::shards::mixture(&line.tribunal, &first.tribunal)));
        } else if lines.first().is_some_and(|first| key(first) != key(&line)) {
            return Err(bad("this shard ran with another file or command line"));
        }
        lines.push(line);
    }
    let Some(first) = lines.first() else { return Ok(lines) };
    other.map_or(Ok(()), Err)?;
    let is_missing =
        |shard: &Shard| !lines.iter().any(|it| it.shard == *shard && !it.is_interrupted);
    if let Some(shard) = first.shard.all().find(is_missing) {
        let words: Vec<_> =
            ["test"].into_iter().chain(first.arguments.iter().map(String::as_str)).collect();
        let rerun = format!("{} --shard {shard} --out FILE", paste::line(&words));
        return Err(Failure::bad_input(format!(
            "no complete result of shard {shard}: run `{rerun}`"
        )));
    }
    Ok(lines)
}
