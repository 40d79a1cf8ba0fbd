//! Tribunal's engine beside its peers: `cargo bench -p benches --bench peers [-- --rounds N]`.
//!
//! Every contestant runs the workload of [`benches`], in one run of this program and in
//! interleaved rounds, so that noise affects all of them equally. The table has minimum, median
//! and maximum over the rounds, and ratios of the medians.
//!
//! | contestant | what it is |
//! |---|---|
//! | bare loop | a minimal event loop over the same nodes, as a baseline |
//! | heap engine | Tribunal's own, configured as in a search |
//! | madsim | an async executor under `--cfg madsim`: datagrams, calls and streams |
//! | our network | Tribunal's network, on madsim's executor |
//! | the shell | the madsim engine: the shell's servers on our network, without checkers |
//! | turmoil | a tokio runtime per host, advanced in ticks: datagrams and streams |
//!
//! Tribunal's contestants pass typed messages and the peers carry 33 bytes, as their interfaces
//! require. Tribunal's are built with overflow checks, and the peers with cargo's default release
//! profile.

mod bare;
mod heap;
mod worker;

use anyhow::Context;
use benches::{MESSAGES, measure};
use worker::Worker;

/// The baseline of the table's ratios.
const ENGINE: &str = "heap engine";

/// The row for Tribunal's network on madsim's executor.
const OURS: &str = "our network";
const THEIRS: &str = "madsim RPC";

/// A row's name, and a function that measures its deliveries per second.
type Contestant<'a> = (&'a str, &'a dyn Fn() -> anyhow::Result<f64>);

fn main() -> anyhow::Result<()> {
    let rounds = rounds()?;
    let madsim = Worker::build("madsim", &["--cfg", "madsim"])?;
    let turmoil = Worker::build("turmoil", &[])?;
    let contestants: [Contestant<'_>; 9] = [
        ("bare loop", &|| Ok(measure(bare::run))),
        (ENGINE, &|| Ok(measure(heap::runner()))),
        ("madsim Endpoint", &|| madsim.measure("endpoint")),
        (THEIRS, &|| madsim.measure("rpc")),
        ("madsim TCP", &|| madsim.measure("tcp")),
        (OURS, &|| madsim.measure("network")),
        ("the shell", &|| madsim.measure("shell")),
        ("turmoil UDP", &|| turmoil.measure("udp")),
        ("turmoil TCP", &|| turmoil.measure("tcp")),
    ];
    let mut rows = contestants.map(|(name, _)| (name, Vec::new()));
    for round in 1..=rounds {
        eprintln!("round {round} of {rounds}");
        for ((name, measure), (_, rates)) in contestants.iter().zip(&mut rows) {
            rates.push(measure().with_context(|| format!("cannot measure {name}"))?);
        }
    }
    table(rounds, &rows);
    Ok(())
}

/// Prints the table. The last column is the heap engine's speed-up.
fn table(rounds: usize, rows: &[(&str, Vec<f64>)]) {
    println!("\n{MESSAGES} messages a run, {rounds} rounds, deliveries/s of processor time");
    println!("{:<16} {:>11} {:>11} {:>11} {:>8}", "", "min", "median", "max", "engine ×");
    let rows: Vec<_> = rows.iter().map(|(name, rates)| (*name, spread(rates))).collect();
    let median = |of| rows.iter().find(|(name, _)| *name == of).map_or(0.0, |(_, [_, m, _])| *m);
    for (name, [min, median_of_it, max]) in &rows {
        let times = median(ENGINE) / median_of_it;
        println!("{name:<16} {min:>11.0} {median_of_it:>11.0} {max:>11.0} {times:>8.2}");
    }
    println!("{OURS} / {THEIRS} = {:.2}", median(OURS) / median(THEIRS));
}

/// Minimum, median and maximum.
fn spread(rates: &[f64]) -> [f64; 3] {
    let mut sorted = rates.to_vec();
    sorted.sort_by(f64::total_cmp);
    [sorted[0], sorted[sorted.len() / 2], sorted[sorted.len() - 1]]
}

/// Parses `--rounds`, which defaults to seven. Cargo also passes `--bench`.
fn rounds() -> anyhow::Result<usize> {
    let args: Vec<String> = std::env::args().skip(1).filter(|arg| arg != "--bench").collect();
    match args.as_slice() {
        [] => Ok(7),
        [flag, count] if flag == "--rounds" => {
            let count = count.parse().context("--rounds takes a number")?;
            anyhow::ensure!(count > 0, "no rounds, no figures");
            Ok(count)
        }
        _ => anyhow::bail!("expected nothing or --rounds N, got {args:?}"),
    }
}
