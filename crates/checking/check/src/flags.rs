//! The command line of `check`.

use crate::quoted;
use crate::recorded::{self, CHECKERS, EventOrder, Judge, MODELS, TXNS};
use checkers::isolation::{Criterion, lookup};
use clap::{ArgGroup, Args};
use history::recorded::Format;
use history::value::Scalar;
use std::convert::Infallible;
use std::path::PathBuf;

/// Check a recorded history
#[derive(Args, Clone)]
#[command(after_help = "Examples:\n  \
    tribunal check store/latest --model cas-register\n  \
    tribunal check history.edn --txn list-append --isolation serializable")]
pub struct Arguments {
    /// A file, a run's directory in a Jepsen or Maelstrom store, or - for standard input
    pub(crate) file: String,
    #[command(flatten)]
    pub(crate) against: Against,
    /// Print the verdict as a line of JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Also write an HTML report that shows the history
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
}

/// The flags that select the property to check and the way to read the history.
#[derive(Args, Clone)]
#[command(group = ArgGroup::new("against").args(["model", "txn", "checker"]))]
pub struct Against {
    /// The file's format [default: detected from the first operation]
    #[arg(long, value_parser = format)]
    pub(crate) format: Option<Format>,
    /// Check linearizability against this model, such as cas-register
    #[arg(long, value_parser = model)]
    pub(crate) model: Option<&'static Judge>,
    /// Check the isolation of transactions: list-append or rw-register
    #[arg(long, value_parser = txn)]
    pub(crate) txn: Option<&'static Judge>,
    /// The isolation level to check [default: strict-serializable]
    #[arg(long, value_name = "LEVEL", value_parser = level)]
    pub(crate) isolation: Option<Criterion>,
    /// Check the rule of a workload, such as bank or set
    #[arg(long, value_name = "NAME", value_parser = checker)]
    pub(crate) checker: Option<&'static Judge>,
    /// The initial value of registers, counters and keys
    #[arg(long, value_name = "VALUE", value_parser = initial)]
    pub(crate) initial: Option<Scalar>,
    /// Whether the order of the entries or their times give the order of events
    #[arg(long, value_enum)]
    pub(crate) order: Option<EventOrder>,
    /// For --checker bank: the sum of all accounts [default: the sum in the first read]
    #[arg(long, value_name = "SUM", allow_negative_numbers = true)]
    pub(crate) total: Option<i64>,
    /// For --checker bank: all accounts, such as 0,1,2 [default: the accounts that are read]
    #[arg(long, value_name = "A,B", value_delimiter = ',', value_parser = account)]
    pub(crate) accounts: Vec<Scalar>,
    /// For --checker bank: allow balances below 0
    #[arg(long)]
    pub(crate) negative_balances: bool,
    /// How many steps a search may take [default: 10 million, or 2 billion for --txn]
    #[arg(long, allow_negative_numbers = true, value_name = "N")]
    pub(crate) steps: Option<u64>,
    /// How much memory the check may use [default: what is free, and 256 per search]
    #[arg(long, allow_negative_numbers = true, value_name = "MIB")]
    pub(crate) memory: Option<usize>,
}

impl Against {
    /// Returns whether `--model`, `--txn` or `--checker` was given.
    pub fn is_named(&self) -> bool {
        self.model.is_some() || self.txn.is_some() || self.checker.is_some()
    }

    /// Formats the flags that tune a check, such as `--initial` and `--steps`, quoted for a shell.
    pub(crate) fn settings(&self) -> String {
        let accounts: Vec<String> = self.accounts.iter().map(ToString::to_string).collect();
        let flags = [
            self.initial
                .as_ref()
                .map(|initial| format!("--initial={}", quoted(&initial.to_string()))),
            self.order.map(|order| match order {
                EventOrder::Entries => "--order=entries".to_owned(),
                EventOrder::Time => "--order=time".to_owned(),
            }),
            self.total.map(|total| format!("--total={total}")),
            (!accounts.is_empty()).then(|| format!("--accounts={}", quoted(&accounts.join(",")))),
            self.negative_balances.then(|| "--negative-balances".to_owned()),
            self.steps.map(|steps| format!("--steps={steps}")),
            self.memory.map(|memory| format!("--memory={memory}")),
        ];
        flags.iter().flatten().map(|flag| format!(" {flag}")).collect()
    }
}

fn format(name: &str) -> Result<Format, String> {
    let found = Format::ALL.into_iter().find(|format| format.name() == name);
    found.ok_or_else(|| unknown_name("format", name, Format::ALL.map(Format::name)))
}

fn model(name: &str) -> Result<&'static Judge, String> {
    recorded::model(name)
        .ok_or_else(|| unknown_name("model", name, MODELS.iter().map(|model| model.name)))
}

fn checker(name: &str) -> Result<&'static Judge, String> {
    recorded::checker(name)
        .ok_or_else(|| unknown_name("checker", name, CHECKERS.iter().map(|checker| checker.name)))
}

fn txn(name: &str) -> Result<&'static Judge, String> {
    recorded::txn(name)
        .ok_or_else(|| unknown_name("kind of transaction", name, TXNS.iter().map(|txn| txn.name)))
}

pub(crate) fn level(name: &str) -> Result<Criterion, String> {
    // IsoVista's name for this level.
    let name = if name == "snapshot" { "snapshot-isolation" } else { name };
    let names: Vec<String> = Criterion::all().map(|criterion| criterion.to_string()).collect();
    lookup(name).ok_or_else(|| unknown_name("level", name, names.iter().map(String::as_str)))
}

/// Parses `--initial` as an EDN value.
fn initial(text: &str) -> Result<Scalar, String> {
    let value = history::edn::value(text, 1);
    let value = value.map_err(|_| "expected one value, such as 0, nil or \"a\"")?;
    Ok(match value.canonical() {
        Scalar::Word(word) if &*word == "null" => Scalar::Nil,
        value => value,
    })
}

/// Parses an account's name. It needs no quotes, even if it has spaces.
fn account(text: &str) -> Result<Scalar, Infallible> {
    Ok(initial(text).unwrap_or_else(|_| Scalar::Text(text.into())))
}

/// Returns the error message for an unknown name, with the closest match.
fn unknown_name<'a>(what: &str, name: &str, all: impl IntoIterator<Item = &'a str>) -> String {
    let all: Vec<&str> = all.into_iter().collect();
    let nearest = html_report::hints::suggestion(&all, name);
    format!("no {what} of that name{nearest}; choose from {}", all.join(", "))
}
