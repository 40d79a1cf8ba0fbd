//! Measures how the `check` command scales, for every model, checker and format.
//!
//! Each row checks two valid histories, of 10,000 and 100,000 operations, each in a process of its
//! own. Linear growth gives a ratio of at most about 10. The benchmark fails unless every history
//! holds, and every model, checker and kind of transactions has a workload.
//!
//! `cargo bench -p check --bench scaling -- [violated] [FILTER]... [OPERATIONS]` runs the rows
//! whose names contain a filter. A number replaces the larger size.
//!
//! With `violated`, each row instead plants one anomaly at a time in the larger history. It fails
//! if a check then takes more than three times as long plus a second, evidence and page included.
//! It also fails if none is a violation, or if an exact check gives up. A history still holds if
//! its level allows the anomaly, or if concurrency or a timeout explains it. A level that is only
//! decided through a stronger and a weaker one is unknown in between: those anomalies are listed.

mod anomalies;
mod formats;
#[path = "../../../checkers/tests/common/numbers.rs"]
mod numbers;
mod objects;
mod run;
mod workloads;

use anyhow::{Context as _, anyhow, ensure};
use check::recorded::{CHECKERS, MODELS, TXNS};
use checkers::isolation::{Criterion, lookup};
use cpu_time::ProcessTime;
use history::recorded::Format;
use run::Line;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::process::Command;

/// The first argument of a child process.
const CHILD: &str = "--child";

/// The CPU seconds after which the check of a valid history is stopped.
const TIMEOUT: u64 = 600;

/// The levels at which transactions are checked, besides the default.
const LEVELS: [&str; 12] = [
    "strong-session-serializable",
    "serializable",
    "strong-snapshot-isolation",
    "strong-session-snapshot-isolation",
    "snapshot-isolation",
    "repeatable-read",
    "read-committed",
    "read-uncommitted",
    "causal",
    "read-atomic",
    "pram",
    "consistent-view",
];

/// What to check, and in which format.
struct Row {
    /// The flag that selects the check, and its value.
    check: (&'static str, &'static str),
    isolation: Option<&'static str>,
    format: Format,
}

fn rows() -> Vec<Row> {
    let mut rows = Vec::new();
    for (flag, judges) in [("--model", MODELS), ("--checker", CHECKERS), ("--txn", TXNS)] {
        let checks = judges.iter().map(|judge| (flag, judge.name));
        rows.extend(checks.map(|check| Row { check, isolation: None, format: Format::Edn }));
    }
    let check = ("--model", objects::FEW_VALUES);
    rows.push(Row { check, isolation: None, format: Format::Edn });
    for txn in TXNS {
        for level in LEVELS {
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

impl Row {
    fn name(&self) -> String {
        let (flag, name) = self.check;
        let isolation = self.isolation.map_or_default(|level| format!(" {level}"));
        format!("{flag} {name}{isolation}, {}", self.format.name())
    }

    /// Generates a valid history.
    fn lines(&self, operations: usize) -> anyhow::Result<Vec<Line>> {
        let (flag, name) = self.check;
        let workload = if flag == "--model" { objects::of(name) } else { workloads::of(name) };
        let workload = workload.context("it has no workload")?;
        Ok(run::lines(workload, operations, formats::has_timeouts(self.format)))
    }

    /// Checks a file in a child process, which may take `seconds` of CPU time.
    fn measure(&self, file: &Path, more: &[&OsStr], seconds: u64) -> anyhow::Result<Cost> {
        let (flag, name) = self.check;
        let name = if name == objects::FEW_VALUES { "cas-register" } else { name };
        let mut command = Command::new("sh");
        command.args(["-c", &format!("ulimit -t {seconds} && exec \"$@\""), "sh"]);
        command.arg(std::env::current_exe()?).arg(CHILD).arg(file).args([flag, name]).args(more);
        command.args(self.isolation.iter().flat_map(|level| ["--isolation", level]));
        let output = command.output()?;
        ensure!(output.status.code().is_some(), "no verdict within {seconds} CPU seconds");
        let error: String = String::from_utf8_lossy(&output.stderr).chars().take(400).collect();
        ensure!(output.status.success(), "{}", error.trim_end());
        let (code, milliseconds, mebibytes) = serde_json::from_slice(&output.stdout)?;
        Ok(Cost { code, milliseconds, mebibytes })
    }
}

/// The exit code of a check, its CPU time and its peak memory.
struct Cost {
    code: u8,
    milliseconds: f64,
    mebibytes: f64,
}

/// Runs the command, whose arguments follow [`CHILD`], and prints its [`Cost`].
fn child() -> anyhow::Result<()> {
    let said =
        check::run_from(std::env::args_os().skip(1)).map_err(|error| anyhow!(error.message))?;
    let milliseconds = ProcessTime::now().as_duration().as_secs_f64() * 1e3;
    let status = std::fs::read_to_string("/proc/self/status").context("this needs Linux")?;
    let peak = status.lines().find_map(|line| line.strip_circumfix("VmHWM:", "kB"));
    let kibibytes: f64 = peak.context("no peak memory is reported")?.trim().parse()?;
    println!("{}", serde_json::json!([said.code, milliseconds, kibibytes / 1024.0]));
    Ok(())
}

/// Prints how the cost of a valid history grows up to `large` operations.
fn valid(row: &Row, large: usize, file: &Path) -> anyhow::Result<()> {
    let measure = |operations| {
        let mut out = BufWriter::new(File::create(file)?);
        formats::write(row.format, &row.lines(operations)?, &mut out)?;
        out.flush()?;
        let cost = row.measure(file, &[], TIMEOUT)?;
        ensure!(cost.code == check::HOLDS, "{operations} operations: exit code {}", cost.code);
        Ok(cost)
    };
    let (small, large) = (measure(large / 10)?, measure(large)?);
    let columns = |a: f64, b: f64| format!("{a:8.0}{b:8.0}{:6.1}×", b / a);
    let time = columns(small.milliseconds, large.milliseconds);
    println!("{:56}{time}{}", row.name(), columns(small.mebibytes, large.mebibytes));
    Ok(())
}

/// Prints the cost of a history with each anomaly in turn, page included.
fn violated(row: &Row, operations: usize, file: &Path) -> anyhow::Result<()> {
    let lines = row.lines(operations)?;
    let history = anomalies::Valid::new(&lines);
    let page = file.with_extension("html");
    let measure = |text: &str, seconds| {
        std::fs::write(file, text)?;
        row.measure(file, &["--html".as_ref(), page.as_ref()], seconds)
    };
    let valid = measure(&history.text(), TIMEOUT)?;
    ensure!(valid.code == check::HOLDS, "the valid history has exit code {}", valid.code);
    let limit = 3.0 * valid.milliseconds + 1000.0;
    let (mut counts, mut slowest, mut misses) = ([0; 3], 0.0_f64, Vec::new());
    let exact = !matches!(row.isolation.and_then(lookup), Some(Criterion::Bracketed(_)));
    let mut undecided = String::new();
    for (name, text) in history.with_anomalies(row.check.0 == "--txn") {
        match measure(&text, (limit / 500.0).ceil() as u64) {
            Ok(Cost { code, milliseconds, .. }) => {
                counts[usize::from(code)] += 1;
                slowest = slowest.max(milliseconds);
                if milliseconds > limit {
                    misses.push(format!("{name}: {milliseconds:.0} ms"));
                }
                if code == check::UNKNOWN {
                    undecided += &format!("  {name}: unknown\n");
                }
            }
            Err(error) => misses.push(format!("{name}: {error}")),
        }
    }
    let ([holds, violated, unknown], valid) = (counts, valid.milliseconds);
    println!("{:56}{valid:8.0}{slowest:8.0}{violated:9}{holds:8}{unknown:8}", row.name());
    print!("{undecided}");
    ensure!(misses.is_empty(), "over {limit:.0} ms:\n  {}", misses.join("\n  "));
    ensure!(unknown == 0 || !exact, "an exact check gave up");
    ensure!(violated > 0, "no anomaly is a violation");
    Ok(())
}

fn main() -> anyhow::Result<()> {
    let mut filters: Vec<String> = std::env::args().skip(1).collect();
    if filters.first().is_some_and(|first| first == CHILD) {
        return child();
    }
    let size = filters.iter().find_map(|filter| filter.parse().ok()).unwrap_or(100_000);
    let planted = filters.iter().any(|filter| filter == "violated");
    filters.retain(|filter| {
        filter != "--bench" && filter != "violated" && filter.parse::<usize>().is_err()
    });
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("history");
    if planted {
        println!("{:56}   valid slowest violated   holds unknown", format!("{size}, CPU ms"));
    } else {
        println!("{:56}{:>23}{:>23}", format!("{} and {size}", size / 10), "CPU ms", "peak MiB");
    }
    let mut failures = 0;
    for row in rows().iter().filter(|row| !planted || row.format == Format::Edn) {
        let name = row.name();
        if !filters.is_empty() && !filters.iter().any(|filter| name.contains(filter)) {
            continue;
        }
        let run = if planted { violated } else { valid };
        if let Err(error) = run(row, size, &file) {
            failures += 1;
            println!("{name:56}FAILED: {error:#}");
        }
    }
    ensure!(failures == 0, "{failures} rows failed");
    Ok(())
}
