//! Parses the operations of counters and bank accounts.

use super::parse::{Parsed, Reading, parse};
use super::rules::{checked, each, rule_parsed};
use super::source::Source;
use super::unnamed::{Unnamed, insert};
use super::{Dialect, Finding, Recording, Setup, int};
use checkers::Verdict;
use checkers::conservation::{Bank, BankOp, BankRet, counter_citing};
use checkers::models::{CounterOp, CounterRet, FetchAndAddOp, Fetched};
use history::recorded::{Kind, Misread, Problem, Recorded};
use history::value::{Scalar, Value};
use history::{Answer, What};
use rustc_hash::FxHashSet;

/// Checks that each read of a counter lies between the lowest and the highest value that the
/// additions so far allow.
pub(super) fn counter(setup: &Setup, source: Source<'_>) -> Result<Finding, Misread> {
    let pass = source.pass;
    let Parsed { told, unnamed, mut doubts } =
        parse::<CounterOp>(&setup.dialect, source, Reading::WORKLOAD)?;
    let stray = unnamed.iter().find(|one| one.object.is_none());
    doubts.omitted = doubts.omitted.or(stray.map(Unnamed::describe));
    // An addition of unknown amount makes later reads unbounded in one direction. The amount is
    // assumed to be positive unless the history has negative additions.
    let subtracts = told.history.events.iter().any(
        |event| matches!(&event.what, What::Invoke(of) if matches!(of.op, CounterOp::Add(..0))),
    );
    if !subtracts && !unnamed.is_empty() {
        pass.guess.set(Some("unknown amounts as positive"));
    }
    let mut seen = FxHashSet::default();
    let amounts = unnamed.iter().map(|one| match !seen.insert(&one.object) && subtracts {
        true => Some(CounterOp::Add(-i64::MAX)),
        false => Some(CounterOp::Add(i64::MAX)),
    });
    let told = insert(told, &unnamed, amounts.collect());
    Ok(each(told, &doubts, |told| {
        let check = |told: &_| {
            checked(setup, told, "conservation", |history, cite| {
                counter_citing(setup.number(), history, cite)
            })
        };
        let finding = check(told);
        if !finding.verdict.is_violated() || !subtracts || unnamed.is_empty() {
            return finding;
        }
        for event in &mut told.history.events {
            if let What::Invoke(CounterOp::Add(amount)) = &mut event.what
                && amount.unsigned_abs() == i64::MAX.unsigned_abs()
            {
                *amount = -*amount;
            }
        }
        Some(check(told)).filter(|flipped| flipped.verdict.holds()).unwrap_or(finding)
    }))
}

/// Checks a bank's reads. If `accounts` is empty, the accounts are taken from the reads.
pub(crate) fn bank(
    setup: &Setup,
    source: Source<'_>,
    bank: &Bank,
    accounts: &[Scalar],
) -> Result<Finding, Misread> {
    if bank.total.is_none() {
        source.assumptions.note("the total is that of the first read; --total sets it");
    }
    let accounts: Vec<Scalar> = accounts.iter().cloned().map(account).collect();
    let mut parsed = parse::<BankOp<Scalar>>(&setup.dialect, source, Reading::WORKLOAD)?;
    // The checker ignores transfers.
    parsed.unnamed.clear();
    Ok(rule_parsed(setup, parsed, "conservation", |history, cite| {
        let found = history.events.iter().any(
            |event| matches!(&event.what, What::Ok(BankRet::Balances(all)) if !all.is_empty()),
        );
        let accounts = Some(&accounts[..]).filter(|accounts| !accounts.is_empty());
        match bank.check_citing(accounts, history, cite) {
            Verdict::Holds if !found && bank.total.is_none() => {
                Verdict::Unknown("conservation: no read found an account".to_owned())
            }
            verdict => verdict,
        }
    }))
}

/// Returns the canonical form of an account's name, which may be a keyword, a string or a number.
fn account(name: Scalar) -> Scalar {
    match name {
        Scalar::Word(name) | Scalar::Text(name) => {
            name.parse().map_or(Scalar::Text(name), Scalar::Int)
        }
        name => name,
    }
}

impl Recording for CounterOp {
    type Ret = CounterRet;

    const NIL: &'static str = "a total of 0";

    fn is_keyed(_: &Recorded<'_>) -> bool {
        true
    }

    fn takes_value(f: &str) -> bool {
        !matches!(f, "read" | "final-read")
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        match &*recorded.f {
            "read" | "final-read" => Ok(Self::Read),
            "add" => Ok(Self::Add(int(recorded, value)?)),
            _ => Err(Problem::function(recorded, "add or read")),
        }
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<CounterRet>, Problem> {
        Ok(match (self, recorded.kind, value) {
            (_, Kind::Fail, _) => Answer::Fail,
            (Self::Add(_), _, Value::Bool(false)) => Answer::Fail,
            (Self::Add(_), ..) => Answer::Ok(CounterRet::Done),
            (Self::Read, _, Value::Nil) => Answer::Ok(CounterRet::Total(0)),
            (Self::Read, ..) => Answer::Ok(CounterRet::Total(int(recorded, value)?)),
        })
    }

    fn constrained_by(&self, _: &CounterRet) -> bool {
        matches!(self, Self::Read)
    }
}

impl Recording for FetchAndAddOp {
    type Ret = Fetched;

    const ECHOES: bool = false;
    const NIL: &'static str = CounterOp::NIL;

    fn is_keyed(_: &Recorded<'_>) -> bool {
        true
    }

    fn takes_value(f: &str) -> bool {
        !matches!(f, "read" | "final-read")
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        match &*recorded.f {
            "read" | "final-read" => Ok(Self::Read),
            "fetch-and-add" | "add" => Ok(Self::FetchAndAdd(int(recorded, value)?)),
            _ => Err(Problem::function(recorded, "fetch-and-add or read")),
        }
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<Fetched>, Problem> {
        Ok(match (recorded.kind, value) {
            (Kind::Fail, _) => Answer::Fail,
            (_, Value::Nil) if *self == Self::Read => Answer::Ok(Fetched(0)),
            (_, Value::Nil) => Answer::Nothing,
            _ => Answer::Ok(Fetched(int(recorded, value)?)),
        })
    }
}

const TRANSFER: &str = "{:from a, :to b, :amount n}, where n is an integer of at most 64 bits";
const BALANCES: &str =
    "every account with its balance as an integer of at most 64 bits, {0 100, 1 20} or [100 20]";

impl Recording for BankOp<Scalar> {
    type Ret = BankRet<Scalar>;

    const NIL: &'static str = "that there are no accounts";

    /// A pair of numbers is the balances of two accounts, not `[key value]`.
    fn is_keyed(recorded: &Recorded<'_>) -> bool {
        !matches!(recorded.value.pair(), Some((_, Value::Int(_))))
    }

    fn takes_value(f: &str) -> bool {
        f == "transfer"
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        let wrong = || Problem::shape(recorded, TRANSFER);
        match &*recorded.f {
            "read" | "final-read" => Ok(Self::Read),
            "transfer" => {
                let of = |name| value.get(name).ok_or_else(wrong);
                let account = |name| of(name).map(|name| account(name.canonical()));
                let amount = of("amount")?.int().ok_or_else(wrong)?;
                Ok(Self::Transfer { from: account("from")?, to: account("to")?, amount })
            }
            _ => Err(Problem::function(recorded, "transfer or read")),
        }
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<BankRet<Scalar>>, Problem> {
        let wrong = || Problem::shape(recorded, BALANCES);
        let balance = |name: Scalar, balance: &Value<'_>| match balance {
            Value::Nil => Ok((account(name), None)),
            balance => Ok((account(name), Some(balance.int().ok_or_else(wrong)?))),
        };
        let balances: Result<Vec<_>, Problem> = match (self, recorded.kind, value) {
            (_, Kind::Fail, _) => return Ok(Answer::Fail),
            (Self::Transfer { .. }, ..) => return Ok(Answer::Ok(BankRet::Done)),
            (Self::Read, _, Value::Nil) => Ok(Vec::new()),
            (Self::Read, _, Value::Map(all)) => {
                all.iter().map(|(name, amount)| balance(name.canonical(), amount)).collect()
            }
            (Self::Read, _, Value::List(all)) => {
                let row = |(index, row): (i64, &Value<'_>)| match row.pair() {
                    Some((name, amount)) => balance(name.canonical(), amount),
                    None => balance(index.into(), row),
                };
                (0..).zip(all).map(row).collect()
            }
            (Self::Read, ..) => Err(wrong()),
        };
        let balances = balances?;
        let mut names = FxHashSet::default();
        if !balances.iter().all(|(name, _)| names.insert(name)) {
            return Err(Problem::shape(recorded, "each account once"));
        }
        Ok(Answer::Ok(BankRet::Balances(balances)))
    }

    fn constrained_by(&self, _: &BankRet<Scalar>) -> bool {
        matches!(self, Self::Read)
    }
}
