//! Turns the flags and a history's text into a check, and runs it.

use crate::labels::Labels;
use crate::recorded::{self, EventOrder, Finding, Judge, Pass, Setup, Source};
use crate::{Against, Refused};
use checkers::conservation::Bank;
use checkers::isolation::{Criterion, Order};
use checkers::{SearchLimit, Verdict};
use history::recorded::{Assumptions, Format, Misread};
use history::value::Scalar;
use std::borrow::Cow;

/// A description of the check, for the report.
pub(crate) struct Checked {
    pub(crate) file: String,
    pub(crate) format: Format,
    /// Whether the format was detected rather than given with `--format`.
    pub(crate) sniffed: bool,
    /// The flags that name the checked property.
    pub(crate) against: String,
    /// See [`Against::settings`].
    pub(crate) settings: String,
    /// The assumptions that were made to read the history.
    pub(crate) assumptions: Vec<String>,
    /// The flags that had no effect.
    pub(crate) ignored: Vec<&'static str>,
    pub(crate) labels: Labels,
}

/// A check, and its result.
pub(crate) type Judged = (Checked, Finding);

/// Returns a usage error if the flags are invalid regardless of the file's contents.
pub(crate) fn usage(arguments: &Against) -> Option<Refused> {
    // The session formats imply `--txn rw-register`, so `--isolation` alone may be enough. That can
    // only be decided once the file's format is known.
    let decided = arguments.isolation.is_none() && !arguments.format.is_some_and(of_transactions);
    against(arguments, None).err().filter(|_| decided)
}

/// Checks a history's text. An owned text is freed as soon as it has been parsed.
pub(crate) fn check(
    file: String,
    text: Cow<'_, str>,
    arguments: &Against,
    assumed: Vec<String>,
) -> Result<Judged, Refused> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    judge(file.clone(), text, arguments, assumed, threads, &Pass::default())?
        .map_err(|misread| Refused::bad_input(format!("{file}: {misread}")))
}

/// Like [`check`], on this many threads. The inner error is an invalid line.
pub(crate) fn judge(
    file: String,
    text: Cow<'_, str>,
    arguments: &Against,
    assumed: Vec<String>,
    threads: usize,
    pass: &Pass,
) -> Result<Result<Judged, Misread>, Refused> {
    let format = arguments.format.map_or_else(|| detect_format(&file, &text), Ok)?;
    let (flag, judge) = against(arguments, Some(format)).map_err(|refused| {
        let named = arguments.is_named() || arguments.isolation.is_some();
        if named { refused } else { unnamed(format, &text).unwrap_or(refused) }
    })?;
    let bank = Bank { total: arguments.total, floor: (!arguments.negative_balances).then_some(0) };
    if judge.name != "bank" && (bank != Bank::default() || !arguments.accounts.is_empty()) {
        return Err(Refused::usage(
            "--total, --accounts and --negative-balances need --checker bank",
        ));
    }
    let mut setup = setup_of(arguments, format);
    setup.options.threads = threads;
    let criterion = criterion(arguments, &setup, format)?;
    let mut ignored = Vec::new();
    match arguments.initial.as_ref().map(|value| initial(judge, value, format, &text)) {
        Some(Some(initial)) => {
            setup.dialect.initial = initial?;
            setup.dialect.has_chosen_initial = true;
        }
        Some(None) => ignored.push("--initial"),
        None => {}
    }
    ignored.extend(arguments.steps.filter(|_| flag == "--checker").map(|_| "--steps"));
    let assumptions = Assumptions::default();
    assumed.into_iter().for_each(|note| assumptions.note(note));
    setup.labels = Labels::of(&text);
    let run = |text: Cow<'_, str>, notes: &Assumptions, order| {
        let source = Source::text(format, text, notes, order, pass);
        match (flag, judge.name) {
            ("--txn", _) => judge.isolation(criterion, &setup, source),
            (_, "bank") => recorded::check_bank(&setup, source, &bank, &arguments.accounts),
            _ => judge.run(&setup, source),
        }
    };
    let mut finding = match run(text, &assumptions, arguments.order) {
        Ok(finding) => finding,
        Err(misread) => return Ok(Err(misread)),
    };
    // If the history is invalid in the other order, the first one stands.
    if let Some((order, text)) = pass.other_order.take()
        && let Ok(other) = run(text.into(), &Assumptions::default(), Some(order))
    {
        finding = across_orders(finding, &other.verdict, order);
    }
    if arguments.order == Some(EventOrder::Time) && !pass.timed.get() {
        assumptions.note("in the order of the entries, because they have no times");
    }
    let level = if flag == "--txn" { format!(" --isolation {criterion}") } else { String::new() };
    if let (Verdict::Unknown(reason), Some(limit)) = (&mut finding.verdict, finding.limit) {
        reason.push_str(match limit {
            SearchLimit::Steps => "; --steps N raises the limit",
            SearchLimit::Memory => "; --memory MIB raises the limit to half of MIB",
        });
    }
    if flag == "--model" && finding.verdict.holds() && finding.constrained == 0 {
        assumptions.note("updates alone are linearizable, as in Knossos: no result was checked");
    }
    let checked = Checked {
        file,
        labels: setup.labels,
        format,
        sniffed: arguments.format.is_none(),
        against: format!("{flag} {}{level}", judge.name),
        settings: arguments.settings(),
        assumptions: assumptions.take(),
        ignored,
    };
    Ok(Ok((checked, finding)))
}

/// Makes the verdict unknown if it differs from `other`, the verdict in the other `order`.
fn across_orders(finding: Finding, other: &Verdict, order: EventOrder) -> Finding {
    let describe = |verdict: &Verdict| match verdict {
        Verdict::Holds => "valid",
        Verdict::Unknown(_) => "undecided",
        Verdict::Violated(_) => "invalid",
    };
    let (by_entries, by_time) = match order {
        EventOrder::Entries => (describe(other), describe(&finding.verdict)),
        EventOrder::Time => (describe(&finding.verdict), describe(other)),
    };
    if by_entries == by_time {
        return finding;
    }
    let verdict = Verdict::Unknown(format!(
        "the history is {by_entries} in the order of its entries and {by_time} in the order of \
         :time, and has no :index; choose with --order entries or --order time"
    ));
    Finding { verdict, evidence: None, limit: None, vacuous: false, ..finding }
}

/// Returns the criterion that transactions must satisfy.
fn criterion(arguments: &Against, setup: &Setup, format: Format) -> Result<Criterion, Refused> {
    match arguments.isolation {
        Some(criterion) if of_transactions(format) && criterion.uses_real_time() => {
            Err(Refused::usage(format!(
                "{criterion} needs times, and this format has none: use serializable, or another \
                 level that ignores real time"
            )))
        }
        Some(Criterion::Level(_)) | None => Ok(Criterion::Level(setup.level)),
        Some(other) => Ok(other),
    }
}

/// Converts the value of `--initial` to the form that the history uses for it. Returns `None` if
/// the check does not use an initial value.
fn initial(
    judge: &Judge,
    value: &Scalar,
    format: Format,
    text: &str,
) -> Option<Result<Scalar, Refused>> {
    match (judge.name, value) {
        (_, Scalar::Nil) | ("rw-register", Scalar::Int(0)) if of_transactions(format) => {
            Some(Ok(Scalar::Nil))
        }
        _ if of_transactions(format) => None,
        ("counter" | "fetch-and-add" | "g-counter" | "pn-counter", value) => Some(match value {
            Scalar::Nil | Scalar::Int(_) => Ok(value.clone()),
            _ => Err(Refused::usage(format!("--initial {value}: a counter starts at an integer"))),
        }),
        ("cas-register" | "multi-register" | "kv" | "rw-register", value) => {
            Some(Ok(match value {
                // The shell strips quotes, so a bare word may have been meant as a string.
                Scalar::Word(word)
                    if word.starts_with(char::is_alphabetic)
                        && (!text.contains(&format!(":{word}")) || format == Format::Json) =>
                {
                    Scalar::Text(word.clone())
                }
                value => value.clone(),
            }))
        }
        _ => None,
    }
}

/// Detects the format from the first operation.
fn detect_format(name: &str, text: &str) -> Result<Format, Refused> {
    let formats =
        Format::ALL.map(|format| format!("\n  {:<13}{}", format.name(), format.example()));
    Format::sniff(text).ok_or_else(|| match text.trim() {
        "" => Refused::bad_input(format!(
            "{name}: line 1: an empty file: expected a history, or --format for one without \
             operations"
        )),
        _ => Refused::bad_input(format!(
            "{name}: line 1: expected the first operation of a history:{}",
            formats.concat()
        )),
    })
}

/// Builds the usage error for a command line that names no check: it lists the flags that fit this
/// history. Returns `None` if no model or checker can parse the history.
fn unnamed(format: Format, text: &str) -> Option<Refused> {
    let flags = recorded::readers(format, text).join(", ");
    (!flags.is_empty()).then(|| {
        Refused::usage(format!(
            "say what to check. These flags fit the history's operations: {flags}."
        ))
    })
}

/// Returns whether a format holds only register transactions.
fn of_transactions(format: Format) -> bool {
    matches!(format, Format::Sessions | Format::Plume)
}

/// Returns the model or checker that the arguments select, with its flag: `--model`, `--txn` or
/// `--checker`.
fn against(
    arguments: &Against,
    format: Option<Format>,
) -> Result<(&'static str, &'static Judge), Refused> {
    let Against { model, txn, checker, isolation, .. } = arguments;
    let implied = format.filter(|format| of_transactions(*format));
    let txn = txn.or_else(|| {
        implied.filter(|_| model.or(*checker).is_none()).and_then(|_| recorded::txn("rw-register"))
    });
    if isolation.is_some() && txn.is_none() {
        return Err(Refused::usage("--isolation applies to transactions: add --txn"));
    }
    let flags = [("--model", *model), ("--txn", txn), ("--checker", *checker)];
    let named = flags.into_iter().find_map(|(flag, judge)| Some((flag, judge?)));
    named
        .ok_or_else(|| Refused::usage("say what to check: --model, --txn or --checker, see --help"))
}

fn setup_of(arguments: &Against, format: Format) -> Setup {
    let mut setup = Setup::default();
    if let Some(Criterion::Level(level)) = arguments.isolation {
        setup.level = level;
    }
    if of_transactions(format) {
        // Session files record the order within each session, but no times.
        setup.level.order = Order::Session;
    }
    if let Some(steps) = arguments.steps {
        setup.options.budget.steps = Some(steps);
    }
    if let Some(mebibytes) = arguments.memory {
        // One search gets half of `--memory`. The rest is for the history and for searches on other
        // cores.
        setup.options.budget.memory = mebibytes.saturating_mul(1 << 19);
    }
    setup
}
