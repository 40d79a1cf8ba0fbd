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
use std::mem::discriminant;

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
    let plan = Plan::new(arguments, format, &text, threads)?;

    let assumptions = Assumptions::default();
    for note in assumed {
        assumptions.note(note);
    }
    let mut finding = match plan.run(text, &assumptions, pass) {
        Ok(finding) => finding,
        Err(misread) => return Ok(Err(misread)),
    };

    add_remedy(&mut finding);
    plan.note_caveats(&finding, pass, &assumptions);
    Ok(Ok((plan.into_checked(file, assumptions.take()), finding)))
}

/// A flag that selects what to check.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flag {
    Model,
    Txn,
    Checker,
}

impl Flag {
    /// Returns the flag as it is typed on the command line.
    fn spelling(self) -> &'static str {
        match self {
            Self::Model => "--model",
            Self::Txn => "--txn",
            Self::Checker => "--checker",
        }
    }
}

/// A model or checker, and the flag that selects it.
struct Selection {
    flag: Flag,
    judge: &'static Judge,
}

/// A check whose flags are valid for its history.
struct Plan<'a> {
    arguments: &'a Against,
    format: Format,
    flag: Flag,
    judge: &'static Judge,
    setup: Setup,
    /// What `--checker bank` requires.
    bank: Bank,
    /// What `--txn` requires.
    criterion: Criterion,
    /// The flags that have no effect.
    ignored: Vec<&'static str>,
}

impl<'a> Plan<'a> {
    /// Validates the flags, and configures the check of `text` from them.
    fn new(
        arguments: &'a Against,
        format: Format,
        text: &str,
        threads: usize,
    ) -> Result<Self, Refused> {
        let Selection { flag, judge } = against(arguments, Some(format)).map_err(|refused| {
            let named = arguments.is_named() || arguments.isolation.is_some();
            if named { refused } else { unnamed(format, text).unwrap_or(refused) }
        })?;
        let bank = bank_of(arguments, judge)?;

        let mut setup = setup_of(arguments, format);
        setup.options.threads = threads;
        let criterion = criterion(arguments, &setup, format)?;

        let mut ignored = Vec::new();
        if let Some(value) = &arguments.initial {
            if let Some(initial) = initial(judge, value, format, text)? {
                setup.dialect.initial = initial;
                setup.dialect.has_chosen_initial = true;
            } else {
                ignored.push("--initial");
            }
        }
        if arguments.steps.is_some() && flag == Flag::Checker {
            ignored.push("--steps");
        }

        setup.labels = Labels::of(text);
        Ok(Self { arguments, format, flag, judge, setup, bank, criterion, ignored })
    }

    /// Checks the history. If its times contradict the order of its entries, checks both orders.
    fn run(
        &self,
        text: Cow<'_, str>,
        assumptions: &Assumptions,
        pass: &Pass,
    ) -> Result<Finding, Misread> {
        let source = Source::text(self.format, text, assumptions, self.arguments.order, pass);
        let finding = self.run_once(source)?;

        let Some((order, text)) = pass.other_order.take() else { return Ok(finding) };
        let unreported = Assumptions::default();
        let source = Source::text(self.format, text.into(), &unreported, Some(order), pass);
        match self.run_once(source) {
            Ok(other) => Ok(across_orders(finding, &other.verdict, order)),
            // If the history cannot be read in the other order, the first one stands.
            Err(_) => Ok(finding),
        }
    }

    /// Checks the history in the order in which `source` reads it.
    fn run_once(&self, source: Source<'_>) -> Result<Finding, Misread> {
        if self.flag == Flag::Txn {
            self.judge.isolation(self.criterion, &self.setup, source)
        } else if self.judge.name == "bank" {
            recorded::check_bank(&self.setup, source, &self.bank, &self.arguments.accounts)
        } else {
            self.judge.run(&self.setup, source)
        }
    }

    /// Notes where the check has done less than its flags suggest.
    fn note_caveats(&self, finding: &Finding, pass: &Pass, assumptions: &Assumptions) {
        if self.arguments.order == Some(EventOrder::Time) && !pass.timed.get() {
            assumptions.note("in the order of the entries, because they have no times");
        }
        if self.flag == Flag::Model && finding.verdict.holds() && finding.constrained == 0 {
            assumptions
                .note("updates alone are linearizable, as in Knossos: no result was checked");
        }
    }

    /// Describes the check for the report.
    fn into_checked(self, file: String, assumptions: Vec<String>) -> Checked {
        let mut against = format!("{} {}", self.flag.spelling(), self.judge.name);
        if self.flag == Flag::Txn {
            against += &format!(" --isolation {}", self.criterion);
        }

        Checked {
            file,
            labels: self.setup.labels,
            format: self.format,
            sniffed: self.arguments.format.is_none(),
            against,
            settings: self.arguments.settings(),
            assumptions,
            ignored: self.ignored,
        }
    }
}

/// If a limit has left the verdict unknown, adds the flag that raises it to the reason.
fn add_remedy(finding: &mut Finding) {
    if let Verdict::Unknown(reason) = &mut finding.verdict
        && let Some(limit) = finding.limit
    {
        reason.push_str(match limit {
            SearchLimit::Steps => "; --steps N raises the limit",
            SearchLimit::Memory => "; --memory MIB raises the limit to half of MIB",
        });
    }
}

/// Makes the verdict unknown if its kind differs from that of `other`, the verdict in the other
/// `order`. Two violations agree even if their anomalies differ: the history is invalid either way.
fn across_orders(finding: Finding, other: &Verdict, order: EventOrder) -> Finding {
    if discriminant(&finding.verdict) == discriminant(other) {
        return finding;
    }

    let describe_in = |wanted: EventOrder| {
        let verdict = if wanted == order { other } else { &finding.verdict };
        match verdict {
            Verdict::Holds => "valid",
            Verdict::Unknown(_) => "undecided",
            Verdict::Violated(_) => "invalid",
        }
    };
    let by_entries = describe_in(EventOrder::Entries);
    let by_time = describe_in(EventOrder::Time);
    let verdict = Verdict::Unknown(format!(
        "the history is {by_entries} in the order of its entries and {by_time} in the order of \
         :time, and has no :index; choose with --order entries or --order time"
    ));
    Finding { verdict, evidence: None, limit: None, vacuous: false, ..finding }
}

/// Returns the bank that the flags describe. Refuses those flags if `judge` is another checker.
fn bank_of(arguments: &Against, judge: &Judge) -> Result<Bank, Refused> {
    let bank = Bank { total: arguments.total, floor: (!arguments.negative_balances).then_some(0) };
    if judge.name != "bank" && (bank != Bank::default() || !arguments.accounts.is_empty()) {
        return Err(Refused::usage(
            "--total, --accounts and --negative-balances need --checker bank",
        ));
    }
    Ok(bank)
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
) -> Result<Option<Scalar>, Refused> {
    match (judge.name, value) {
        (_, Scalar::Nil) | ("rw-register", Scalar::Int(0)) if of_transactions(format) => {
            Ok(Some(Scalar::Nil))
        }
        _ if of_transactions(format) => Ok(None),
        ("counter" | "fetch-and-add" | "g-counter" | "pn-counter", value) => match value {
            Scalar::Nil | Scalar::Int(_) => Ok(Some(value.clone())),
            _ => Err(Refused::usage(format!("--initial {value}: a counter starts at an integer"))),
        },
        ("cas-register" | "multi-register" | "kv" | "rw-register", value) => match value {
            // The shell strips quotes, so a bare word may have been meant as a string.
            Scalar::Word(word)
                if word.starts_with(char::is_alphabetic)
                    && (!text.contains(&format!(":{word}")) || format == Format::Json) =>
            {
                Ok(Some(Scalar::Text(word.clone())))
            }
            _ => Ok(Some(value.clone())),
        },
        _ => Ok(None),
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

/// Returns the model or checker that the arguments select.
fn against(arguments: &Against, format: Option<Format>) -> Result<Selection, Refused> {
    let Against { model, txn, checker, isolation, .. } = arguments;
    let implied = format.filter(|format| of_transactions(*format));
    let txn = txn.or_else(|| {
        implied.filter(|_| model.or(*checker).is_none()).and_then(|_| recorded::txn("rw-register"))
    });
    if isolation.is_some() && txn.is_none() {
        return Err(Refused::usage("--isolation applies to transactions: add --txn"));
    }

    for (flag, judge) in [(Flag::Model, *model), (Flag::Txn, txn), (Flag::Checker, *checker)] {
        if let Some(judge) = judge {
            return Ok(Selection { flag, judge });
        }
    }
    Err(Refused::usage("say what to check: --model, --txn or --checker, see --help"))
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
