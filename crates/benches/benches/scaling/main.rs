//! Measures how the `check` command scales, for every model, checker and format.
//!
//! Each row checks two valid histories, of 10,000 and 100,000 operations, each in a process of its
//! own. Linear growth gives a ratio of at most about 10. The benchmark fails unless every history
//! holds, and every model, checker and kind of transactions has a workload.
//!
//! `cargo bench -p benches --bench scaling -- [FILTER]... [OPERATIONS]` runs the rows whose names
//! contain a filter. A number replaces the larger size.

mod formats;
#[path = "../../../checkers/tests/common/numbers.rs"]
mod numbers;
mod objects;
mod run;
mod workloads;

use anyhow::{Context as _, bail, ensure};
use check::recorded::{CHECKERS, MODELS, TXNS};
use cpu_time::ProcessTime;
use history::recorded::Format;
use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::process::Command;

/// The first argument of a child process.
const CHILD: &str = "--child";

/// What to check, and in which format.
struct Row {
    /// The flag that selects the check, and its value.
    check: (&'static str, &'static str),
    isolation: Option<&'static str>,
    format: Format,
}

impl Row {
    fn name(&self) -> String {
        let (flag, name) = self.check;
        let isolation = self.isolation.map(|level| format!(" {level}")).unwrap_or_default();
        format!("{flag} {name}{isolation}, {}", self.format.name())
    }
}

fn rows() -> Vec<Row> {
    let mut rows = Vec::new();
    for (flag, judges) in [("--model", MODELS), ("--checker", CHECKERS), ("--txn", TXNS)] {
        let checks = judges.iter().map(|judge| (flag, judge.name));
        rows.extend(checks.map(|check| Row { check, isolation: None, format: Format::Edn }));
    }
    for txn in TXNS {
        for level in ["serializable", "snapshot-isolation", "read-committed", "causal", "pram"] {
            let check = ("--txn", txn.name);
            rows.push(Row { check, isolation: Some(level), format: Format::Edn });
        }
    }
    for format in Format::ALL.into_iter().filter(|format| *format != Format::Edn) {
        let (check, isolation) = match format {
            Format::PorcupineKv => (("--model", "kv"), None),
            Format::Calls => (("--model", "queue"), None),
            Format::Sessions | Format::Plume => (("--txn", "rw-register"), Some("serializable")),
            _ => (("--model", "cas-register"), None),
        };
        rows.push(Row { check, isolation, format });
    }
    rows
}

/// Checks a generated history in a child process. Returns its CPU milliseconds and peak MiB.
fn measure(row: &Row, operations: usize, file: &Path) -> anyhow::Result<(f64, f64)> {
    let (flag, name) = row.check;
    let workload = if flag == "--model" { objects::of(name) } else { workloads::of(name) };
    let workload = workload.context("it has no workload")?;
    let lines = run::lines(workload, operations, formats::has_timeouts(row.format));
    let mut out = BufWriter::new(File::create(file)?);
    formats::write(row.format, &lines, &mut out)?;
    out.flush()?;
    drop(lines);
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(CHILD).arg(file).args([flag, name]);
    command.args(row.isolation.iter().flat_map(|level| ["--isolation", level]));
    let output = command.output()?;
    let error = String::from_utf8_lossy(&output.stderr);
    let error: String = error.chars().take(400).collect();
    ensure!(output.status.success(), "{operations} operations: {}", error.trim_end());
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// Runs the command, whose arguments follow [`CHILD`], and prints what it cost.
fn child() -> anyhow::Result<()> {
    match check::run_from(std::env::args_os().skip(1)) {
        Ok(said) => ensure!(said.code == 0, "{}", said.text),
        Err(refused) => bail!("{}", refused.message),
    }
    let milliseconds = ProcessTime::now().as_duration().as_secs_f64() * 1e3;
    let status = std::fs::read_to_string("/proc/self/status").context("this needs Linux")?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
    let kibibytes: f64 = peak.context("no peak memory is reported")?.trim().parse()?;
    println!("{}", serde_json::json!([milliseconds, kibibytes / 1024.0]));
    Ok(())
}

fn main() -> anyhow::Result<()> {
    let mut filters: Vec<String> = std::env::args().skip(1).collect();
    if filters.first().is_some_and(|first| first == CHILD) {
        return child();
    }
    let large = filters.iter().find_map(|filter| filter.parse().ok()).unwrap_or(100_000);
    filters.retain(|filter| filter != "--bench" && filter.parse::<usize>().is_err());
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("history");
    println!("{:48}{:>23}{:>23}", format!("{} and {large}", large / 10), "CPU ms", "peak MiB");
    let mut failures = 0;
    for row in rows() {
        let name = row.name();
        if !filters.is_empty() && !filters.iter().any(|filter| name.contains(filter)) {
            continue;
        }
        let small = measure(&row, large / 10, &file);
        match small.and_then(|small| Ok((small, measure(&row, large, &file)?))) {
            Ok(((time, memory), (more_time, more_memory))) => {
                let columns = |a: f64, b: f64| format!("{a:8.0}{b:8.0}{:6.1}×", b / a);
                println!("{name:48}{}{}", columns(time, more_time), columns(memory, more_memory));
            }
            Err(error) => {
                failures += 1;
                println!("{name:48}FAILED: {error:#}");
            }
        }
    }
    ensure!(failures == 0, "{failures} rows failed");
    Ok(())
}
