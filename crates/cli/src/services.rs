//! Saved cases of async services. Only the package's test program can run them, so this process
//! hands the command over to that program.

use crate::exit::Failure;
use crate::{Registry, Verb, find, repros};
use explorer::repro;
use serde_json::Value;
use std::convert::Infallible;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The engine's name in their repros.
const ENGINE: &str = "service";

/// Goes on as a test program, if what a verb is about is a case that only that one knows.
///
/// # Errors
/// When there is no such program, or it cannot be started.
pub(crate) fn demand(registry: &Registry, verb: &Verb) -> Result<(), Failure> {
    let Some(path) = verb.repro().and_then(|repro| repros::resolve(repro).ok()) else {
        return Ok(());
    };
    // Whatever is wrong with the file is told by the verb.
    let header = repro::read(&path).and_then(|text| repro::header(&path, &text));
    match header {
        Ok(header) if header.engine.as_deref() == Some(ENGINE) => {
            let name = &header.case.scenario;
            if find(registry, name).is_err() {
                go_on(&path, name)?;
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

fn go_on(repro: &Path, scenario: &str) -> Result<Infallible, Failure> {
    let shown = repro.display();
    let place = repro.canonicalize().map_err(|e| Failure::file(format!("{shown}: {e}")))?;
    let package = place.ancestors().find(|folder| folder.join("Cargo.toml").is_file());
    let package = package.ok_or_else(|| {
        Failure::file(format!(
            "{shown}: {scenario} is a service's test: move the file into that service's package"
        ))
    })?;
    let (program, test) = scenario.split_once("::").unwrap_or((scenario, ""));
    let built = crate::watch::building("the service's tests", || built(package, program))?;
    let here = std::env::current_dir().map_err(|e| Failure::file(format!("this folder: {e}")))?;
    let words: Vec<String> = std::env::args().collect();
    let (words, here) = (Value::from(words), Value::from(here.to_string_lossy()));
    let ours = |error: std::io::Error| Failure::ours(format!("{}: {error}", built.display()));
    // What libtest says is no part of the answer: the test program answers where this one would.
    let output = std::io::stdout();
    let output = std::os::fd::AsFd::as_fd(&output).try_clone_to_owned().map_err(ours)?;
    let mut command = Command::new(&built);
    // Lines to paste name the program that was called.
    command
        .arg0(std::env::args_os().next().unwrap_or_default())
        .args([test, "--exact", "--nocapture"])
        .current_dir(package)
        .env("TRIBUNAL_ROLE", "command")
        .env("TRIBUNAL_ARGUMENTS", serde_json::json!({ "words": words, "here": here }).to_string())
        .env_remove("CARGO_MANIFEST_DIR")
        .stdin(Stdio::from(output))
        .stdout(Stdio::null());
    Err(ours(command.exec()))
}

/// The test program of that name, built if it must be.
fn built(package: &Path, name: &str) -> Result<PathBuf, Failure> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command.args(["test", "--no-run", "--quiet", "--message-format=json-render-diagnostics"]);
    let output = command.current_dir(package).stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| Failure::file(format!("cannot run cargo: {error}")))?;
    if !output.status.success() {
        let shown = package.display();
        return Err(Failure::bad_input(format!("{shown}: its tests do not build, see above")));
    }
    let messages = output.stdout.split(|byte| *byte == b'\n').flat_map(serde_json::from_slice);
    let program =
        messages.filter(|message: &Value| message["profile"]["test"] == true).find_map(|message| {
            let target = message["target"]["name"].as_str()?.replace('-', "_");
            message["executable"].as_str().filter(|_| target == name).map(PathBuf::from)
        });
    program.ok_or_else(|| {
        Failure::bad_input(format!("{}: no test program {name:?}", package.display()))
    })
}
