//! Checks a history that a simulation holds in memory, as `tribunal test` does.

use crate::recorded::{Finding, NEVER_DRAINED, Pass, Shown};
use crate::{Against, Refused, html, page, plan};
use checkers::Verdict;
use clap::Parser;
use history::recorded::{Format, Kind, Misread, Recorded, read};
use history::value::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The verdict on a history, and a record of what was checked. Function names are in lower case.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Judgement {
    /// The verdict. It is `Holds` also if nothing could be checked.
    pub verdict: Verdict,
    /// The line (from 1) of the latest invocation whose result could have been wrong, or else the
    /// reason why nothing was checked.
    pub checked: Result<usize, String>,
    /// The lines whose functions (`f`) the checker uses, by their numbers.
    pub operations: BTreeMap<usize, UsedLine>,
    /// The functions that the checker skipped although they completed with `ok` and a non-null
    /// value other than their argument.
    pub unjudged: BTreeSet<String>,
    /// The notes that `tribunal check` prints as "assumed".
    pub assumptions: Vec<String>,
    /// For a violation, the lines of the invocations and completions that its message cites, in
    /// ascending order. Otherwise empty.
    pub cited: Vec<usize>,
}

/// An invocation or a completion that a checker has used.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UsedLine {
    /// The kind of its operation: usually its function.
    pub kind: String,
    /// Whether the checker took its result as a success or an observation.
    pub is_success: bool,
}

/// A check of histories in JSON lines.
#[derive(Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
pub struct Check {
    #[command(flatten)]
    against: Against,
    /// The flags that it was made from, quoted for a shell.
    #[arg(skip)]
    pub flags: String,
}

impl Check {
    /// Parses the flags of `tribunal check`.
    ///
    /// # Errors
    /// If they are invalid, or name nothing to check.
    pub fn new(flags: &str) -> Result<Self, String> {
        let words = shell_words::split(flags).map_err(|error| error.to_string())?;
        let mut check = Self::try_parse_from(&words).map_err(|error| {
            let text = error.to_string();
            text.lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned()
        })?;
        if check.against.format.replace(Format::Json).is_some_and(|given| given != Format::Json) {
            return Err("--format: the history is always JSON".into());
        }
        check.flags = shell_words::join(words);
        // Some flags are validated only when they are used.
        let _empty = check.run("", &Pass::default()).map_err(|refused| refused.message)?;
        Ok(check)
    }

    fn run(&self, text: &str, pass: &Pass) -> Result<Result<plan::Judged, Misread>, Refused> {
        plan::judge(String::new(), text.into(), &self.against, Vec::new(), 1, pass)
    }

    /// Checks a history.
    ///
    /// Keys that never repeat may be request ids, or the objects of a history that shrinking has
    /// cut short. A violation must then exist under both readings.
    ///
    /// # Errors
    /// The first line that the checker cannot read.
    pub fn judge(&self, text: &str) -> Result<Judgement, Misread> {
        let pass = Pass { embedded: true, ..Pass::default() };
        let mut judgement = self.judge_once(text, &pass)?;
        if !pass.dropped_keys.get() {
            return Ok(judgement);
        }
        // These workloads rarely have several objects, and often have request ids. The `place`
        // changes the signature, so that shrinking cannot cross from one reading to the other.
        if self.against.checker.is_some_and(|checker| matches!(checker.name, "bank" | "unique-ids"))
        {
            if let Verdict::Violated(anomaly) = &mut judgement.verdict {
                anomaly.place = "keys as request ids".into();
                anomaly.message += "\n  No key repeats, so the keys were read as request ids.";
            }
            return Ok(judgement);
        }
        let pass = Pass { embedded: true, keys_are_objects: true, ..Pass::default() };
        Ok(match self.judge_once(text, &pass) {
            Ok(as_objects) => combine(as_objects, judgement),
            // The keys cannot name objects, for example because some operations have none.
            Err(_) => judgement,
        })
    }

    /// Returns whether only the last read must have all the elements that were added.
    pub fn judges_last_read(&self) -> bool {
        let names = ["set", "set-full", "broadcast", "g-set"];
        self.against.checker.is_some_and(|checker| names.contains(&checker.name))
    }

    /// Returns whether the model has states in which a healthy system refuses a function.
    pub fn may_refuse(&self, function: &str) -> bool {
        let judge = self.against.model.or(self.against.checker);
        let conditional: &[&str] = match judge.map_or("", |judge| judge.name) {
            "cas-register" => &["cas"],
            "queue" | "total-queue" => &["dequeue", "deq", "remove"],
            "stack" => &["pop", "remove"],
            "set" => &["remove"],
            "bank" => &["transfer"],
            name if name.ends_with("mutex") => &["acquire", "release"],
            _ => &[],
        };
        conditional.contains(&function)
    }

    /// Returns whether the model requires a refusal of the last operation, which has this function.
    /// In `text`, that operation succeeds. Only one without a result can be asked about that way.
    pub fn must_refuse(&self, function: &str, text: &str) -> bool {
        self.may_refuse(function)
            && matches!(function, "cas" | "acquire" | "release")
            && self.judge(text).is_ok_and(|finding| finding.verdict.is_violated())
    }

    /// Checks a history under one reading of its keys.
    fn judge_once(&self, text: &str, pass: &Pass) -> Result<Judgement, Misread> {
        let (plan::Checked { assumptions, labels, .. }, finding) = match self.run(text, pass) {
            Ok(Err(misread)) if is_unfinished_drain(text, misread.line) => {
                let checked =
                    Err("a drain has no result, so it may have taken anything".to_owned());
                let (operations, unjudged, assumptions, cited) = Default::default();
                return Ok(Judgement {
                    verdict: Verdict::Holds,
                    checked,
                    operations,
                    unjudged,
                    assumptions,
                    cited,
                });
            }
            Ok(judged) => judged?,
            Err(refused) => unreachable!("`new` accepted the flags: {}", refused.message),
        };
        let cited = cited(&finding);
        let Finding { mut verdict, evidence, vacuous, latest, .. } = finding;
        let mut checked = latest.map(|line| line as usize).ok_or_else(|| match &verdict {
            Verdict::Unknown(reason) => reason.clone(),
            _ => "no operation returned a result that depends on another: read the state at the \
                 end, and retry on errors"
                .to_owned(),
        });
        match &mut verdict {
            Verdict::Unknown(_) if vacuous => verdict = Verdict::Holds,
            Verdict::Violated(_)
                if pass.guess.get() == Some(NEVER_DRAINED) && drain_failed(text) =>
            {
                (verdict, checked) = (Verdict::Holds, Err("the last drain failed".to_owned()));
            }
            Verdict::Violated(anomaly) => {
                checked = checked.or(Ok(cited.first().copied().unwrap_or(1)));
                if let Some(guess) = pass.guess.get() {
                    anomaly.place = guess.into();
                }
                if let Some(evidence) = &evidence {
                    let details = page::details(evidence, &labels);
                    anomaly.message += &format!("\n{}", details.trim_end());
                }
            }
            _ => {}
        }
        let (operations, unjudged) = functions(text, pass)?;
        Ok(Judgement { verdict, checked, operations, unjudged, assumptions, cited })
    }
}

/// Returns whether a line belongs to a drain. Like the parser, this ignores letter case.
fn is_drain(line: &Recorded<'_>) -> bool {
    line.f.eq_ignore_ascii_case("drain")
}

/// Returns whether a line ends a drain with an unknown outcome, which any fault can cause.
fn is_unfinished_drain(text: &str, number: usize) -> bool {
    let line = read(Format::Json, text).flatten().find(|line| line.line == number);
    line.is_some_and(|line| is_drain(&line) && line.kind == Kind::Info)
}

/// Returns whether a history's last drain did not complete.
fn drain_failed(text: &str) -> bool {
    let drains = read(Format::Json, text).flatten().filter(is_drain);
    drains.last().is_some_and(|line| line.kind != Kind::Ok)
}

/// Combines the judgements under the two readings of keys that never repeat.
fn combine(mut objects: Judgement, ids: Judgement) -> Judgement {
    objects.assumptions.retain(|note| ids.assumptions.contains(note));
    objects.assumptions.push("no key repeats, so keys may name objects or requests".to_owned());
    match (&mut objects.verdict, ids.verdict) {
        (Verdict::Violated(anomaly), Verdict::Violated(other)) => {
            anomaly.message += &format!("\n  If the keys are request ids instead: {other}");
            objects.cited.extend(ids.cited);
            objects.cited.sort_unstable();
            objects.cited.dedup();
            return objects;
        }
        (Verdict::Holds, Verdict::Holds) => objects.checked = ids.checked.and(objects.checked),
        (Verdict::Unknown(_), _) => {}
        (_, unknown @ Verdict::Unknown(_)) => objects.verdict = unknown,
        _ => {
            let reason = "the verdict depends on whether keys name objects or requests, so the \
                 check needs keys that repeat: use fewer keys";
            (objects.verdict, objects.checked) = (Verdict::Holds, Err(reason.to_owned()));
        }
    }
    Judgement { cited: Vec::new(), ..objects }
}

/// Returns [`Judgement::cited`].
fn cited(finding: &Finding) -> Vec<usize> {
    if !finding.verdict.is_violated() {
        return Vec::new();
    }
    let mut lines: BTreeSet<_> = finding.cited.iter().map(|line| *line as usize).collect();
    if let Some(evidence) = &finding.evidence {
        lines.extend(html::evidence_lines(evidence));
        if let Shown::NoOrder(explanation) = &evidence.shown
            && explanation.core.len() > 1
            && explanation.core_from > 0
        {
            lines.insert(evidence.line(explanation.core_from as u32) as usize);
        }
    }
    lines.into_iter().collect()
}

type Operations = BTreeMap<usize, UsedLine>;

/// Returns [`Judgement::operations`] and [`Judgement::unjudged`]. They come from the original
/// lines, because the parser drops some operations and expands others.
fn functions(text: &str, pass: &Pass) -> Result<(Operations, BTreeSet<String>), Misread> {
    let (skipped, results) = (pass.skipped.borrow(), pass.results.borrow());
    let (mut operations, mut unjudged) = (Operations::new(), BTreeSet::new());
    let mut arguments = BTreeMap::new();
    for line in read(Format::Json, text) {
        let line = line?;
        if !line.process.is_client() {
            continue;
        }
        let (f, invoked) = (line.f.to_ascii_lowercase(), line.kind == Kind::Invoke);
        if !skipped.contains(&f) {
            // Reads alone do not show that a transaction can commit.
            let is_read = |step: &Value<'_>| match step {
                Value::List(step) => step
                    .first()
                    .and_then(Value::name)
                    .is_some_and(|name| name.trim_start_matches(':').starts_with('r')),
                _ => false,
            };
            let only_reads = matches!(&line.value, Value::List(steps) if steps.iter().all(is_read));
            let f = if f == "txn" && only_reads { "read-only txn".to_owned() } else { f };
            // A refused `cas` is an observation, but does not show that one can succeed.
            let result = line.value.pair().map_or(&line.value, |(_, result)| result);
            let is_refused = f == "cas" && *result == Value::Bool(false);
            let is_success = results.contains(&line.line) && !is_refused;
            operations.insert(line.line, UsedLine { kind: f, is_success });
        } else if invoked {
            arguments.insert(line.process, line.value.canonical());
        } else if line.kind == Kind::Ok
            && line.value != Value::Nil
            && arguments.get(&line.process) != Some(&line.value.canonical())
        {
            unjudged.insert(f);
        }
    }
    Ok((operations, unjudged))
}
