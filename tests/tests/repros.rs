//! One test for each saved case under `tests/repros`. Cases for other engines than `heap` run in
//! `ci/check engines`, and those of planted bugs in `ci/check mutants`.

use explorer::repro;
use libtest_mimic::{Arguments, Failed, Trial};
use std::path::Path;
use std::process::ExitCode;

fn main() -> ExitCode {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("repros");
    let trials = repro::below(&root).into_iter().map(|path| {
        let name = path.strip_prefix(&root).unwrap_or(&path).with_extension("");
        let name = name.to_string_lossy().replace('\\', "/");
        let shown = format!("tests/repros/{name}.toml");
        let missing = if tests::engine_of(&path).is_some() && cfg!(not(feature = "engines")) {
            Some("engines")
        } else {
            (name.starts_with("mutants/") && !registry::COPIES).then_some("copies")
        };
        let trial = Trial::test(name, move || {
            let note = tests::stands(&registry::all(), &path).map_err(Failed::from)?;
            if let Some(note) = note {
                eprintln!("note: {shown}: {note}");
            }
            Ok(())
        });
        let Some(feature) = missing else { return trial };
        trial
            .with_kind(format!("unavailable without the feature {feature}"))
            .with_ignored_flag(true)
    });
    libtest_mimic::run(&Arguments::from_args(), trials.collect()).exit_code()
}
