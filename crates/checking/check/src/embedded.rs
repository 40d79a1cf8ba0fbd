//! Checks a history that a simulation holds in memory, as `tribunal test` does.
//!
//! `tribunal check` judges one history. A test judges many short histories, which faults and
//! shrinking can cut off anywhere, so a history that proves nothing must not fail its case. Such a
//! history is *unchecked*: its verdict is `Holds`, and [`Judgement::checked`] has the reason. If
//! too few cases were checked, the test reports that reason as an unknown verdict.
//!
//! A history can have several *readings*, or interpretations. If no key repeats, for example, each
//! key may name an object or be the id of a request. Removing operations can change which reading
//! the parser picks. A guessed reading is therefore recorded in the anomaly's `place`. That makes
//! it part of the signature, which shrinking preserves.

mod usage;

use crate::recorded::{Finding, NEVER_DRAINED, Pass, Shown};
use crate::{Against, Refused, html, page, plan};
use checkers::Verdict;
use clap::Parser;
use history::recorded::{Format, Kind, Misread, Recorded, read};
use std::collections::{BTreeMap, BTreeSet};
use usage::Usage;

/// The reason why a history is unchecked, if the checker gives none.
const NOTHING_DEPENDS: &str = "no operation returned a result that depends on another: read the \
                               state at the end, and retry on errors";

/// The verdict on a history, and a record of what was checked. Function names are in lower case.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Judgement {
    /// The verdict. It is `Holds` also if nothing could be checked.
    pub verdict: Verdict,
    /// The line (from 1) of the latest invocation whose result could have been wrong, or else the
    /// reason why nothing was checked.
    pub checked: Result<usize, String>,
    /// The lines whose functions (`f`) the checker uses, keyed by line number.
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
        let _empty = check.run("", Pass::default()).map_err(|refused| refused.message)?;
        Ok(check)
    }

    /// Runs the checker once, with the choices in `pass`. Fails if the flags are invalid.
    fn run(&self, text: &str, pass: Pass) -> Result<Run, Refused> {
        const THREADS: usize = 1;

        let result =
            plan::judge(String::new(), text.into(), &self.against, Vec::new(), THREADS, &pass)?;

        // The parser has left its notes in the cells of `pass`.
        Ok(Run {
            result,
            dropped_keys: pass.dropped_keys.get(),
            guess: pass.guess.get(),
            skipped_functions: pass.skipped.take(),
            result_lines: pass.results.take(),
        })
    }

    /// Like [`Self::run`], once [`Self::new`] has accepted the flags.
    fn run_validated(&self, text: &str, pass: Pass) -> Run {
        self.run(text, pass)
            .unwrap_or_else(|refused| unreachable!("`new` accepted the flags: {}", refused.message))
    }

    /// Checks a history.
    ///
    /// If no key repeats, the keys may be request ids, or may name objects in a history that
    /// shrinking has cut short. A violation is then reported only if both readings have one. The
    /// checkers `bank` and `unique-ids` are exceptions: they read such keys only as request ids.
    ///
    /// # Errors
    /// The first line that the checker cannot read.
    pub fn judge(&self, text: &str) -> Result<Judgement, Misread> {
        let run = self.run_validated(text, Pass { embedded: true, ..Pass::default() });
        let dropped_keys = run.dropped_keys;
        let mut judgement = run.into_judgement(text)?;
        if !dropped_keys {
            return Ok(judgement);
        }

        // These workloads rarely have several objects and often have request ids, so the keys are
        // read only as request ids.
        if self.against.checker.is_some_and(|checker| matches!(checker.name, "bank" | "unique-ids"))
        {
            if let Verdict::Violated(anomaly) = &mut judgement.verdict {
                anomaly.place = "keys as request ids".into();
                anomaly.message += "\n  No key repeats, so the keys were read as request ids.";
            }
            return Ok(judgement);
        }

        let pass = Pass { embedded: true, keys_are_objects: true, ..Pass::default() };
        Ok(match self.run_validated(text, pass).into_judgement(text) {
            Ok(as_objects) => combine(as_objects, judgement),
            // The keys cannot name objects, for example because some operations have none.
            Err(_) => judgement,
        })
    }

    /// Returns whether this is a set checker, which requires only the history's last read to
    /// contain every added element.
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

    /// Returns whether the model requires that the last operation, a call of `function`, is
    /// refused.
    ///
    /// `text` is the history with that operation recorded as a success, although it was refused. If
    /// the success is a violation, the refusal was correct, as for a `cas` that expects a value
    /// nobody wrote. Always returns `false` for a function such as `dequeue`, because the caller
    /// cannot know what a successful call would have returned.
    pub fn must_refuse(&self, function: &str, text: &str) -> bool {
        self.may_refuse(function)
            && matches!(function, "cas" | "acquire" | "release")
            && self.judge(text).is_ok_and(|finding| finding.verdict.is_violated())
    }
}

/// One run of the checker, with the parser's notes on how it read the history.
struct Run {
    /// The checker's result, or the first line that it cannot read.
    result: Result<plan::Judged, Misread>,
    /// Whether the keys were read as request ids, because none repeats.
    dropped_keys: bool,
    /// The name of another guess that the reading rests on, such as [`NEVER_DRAINED`].
    guess: Option<&'static str>,
    /// The functions that the checker ignores.
    skipped_functions: BTreeSet<String>,
    /// The completions that the checker took as a success or an observation.
    result_lines: BTreeSet<usize>,
}

impl Run {
    /// Converts the checker's result for the history in `text` to the verdict of a case.
    fn into_judgement(self, text: &str) -> Result<Judgement, Misread> {
        let (plan::Checked { assumptions, labels, .. }, finding) = match self.result {
            Ok(judged) => judged,
            // The parser refuses a drain with an unknown outcome, but any fault can cause one.
            Err(misread) if is_unfinished_drain(text, misread.line) => {
                return Ok(unchecked("a drain has no result, so it may have taken anything"));
            }
            Err(misread) => return Err(misread),
        };

        let cited = cited_lines(&finding);
        let Finding { mut verdict, evidence, vacuous, latest, .. } = finding;
        let mut checked = match (latest, &verdict) {
            (Some(line), _) => Ok(line as usize),
            (None, Verdict::Unknown(reason)) => Err(reason.clone()),
            (None, _) => Err(NOTHING_DEPENDS.to_owned()),
        };

        match &mut verdict {
            // There was nothing to check, as when a partition has failed every read. Other cases
            // may do better, so this one must not make the whole test unknown.
            Verdict::Unknown(_) if vacuous => verdict = Verdict::Holds,

            // The checker reports an element as lost although the queue was never seen empty. After
            // `enqueue 1` and a drain that fails, the element may still be in the queue.
            Verdict::Violated(_) if self.guess == Some(NEVER_DRAINED) && drain_failed(text) => {
                verdict = Verdict::Holds;
                checked = Err("the last drain failed".to_owned());
            }

            Verdict::Violated(anomaly) => {
                // A violation shows that something was checked, even if the checker names no line.
                if checked.is_err() {
                    checked = Ok(cited.first().copied().unwrap_or(1));
                }
                if let Some(guess) = self.guess {
                    anomaly.place = guess.into();
                }
                if let Some(evidence) = &evidence {
                    let details = page::details(evidence, &labels);
                    anomaly.message += &format!("\n{}", details.trim_end());
                }
            }

            Verdict::Holds | Verdict::Unknown(_) => {}
        }

        let Usage { operations, unjudged } =
            Usage::of(text, &self.skipped_functions, &self.result_lines)?;
        Ok(Judgement { verdict, checked, operations, unjudged, assumptions, cited })
    }
}

/// Returns the judgement of a history that the checker could not use at all.
fn unchecked(reason: &str) -> Judgement {
    Judgement {
        verdict: Verdict::Holds,
        checked: Err(reason.to_owned()),
        operations: BTreeMap::new(),
        unjudged: BTreeSet::new(),
        assumptions: Vec::new(),
        cited: Vec::new(),
    }
}

/// Returns whether a line belongs to a drain. Like the parser, this ignores letter case.
fn is_drain(line: &Recorded<'_>) -> bool {
    line.f.eq_ignore_ascii_case("drain")
}

/// Returns whether a line ends a drain with an unknown outcome.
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
        // The history is wrong whatever its keys mean.
        (Verdict::Violated(anomaly), Verdict::Violated(other)) => {
            anomaly.message += &format!("\n  If the keys are request ids instead: {other}");
            objects.cited.extend(ids.cited);
            objects.cited.sort_unstable();
            objects.cited.dedup();
            return objects;
        }

        // A pass counts as checked only if both readings have checked something.
        (Verdict::Holds, Verdict::Holds) => objects.checked = ids.checked.and(objects.checked),

        // The reading with the unknown verdict may be the correct one, so the result is unknown.
        (Verdict::Unknown(_), _) => {}
        (_, unknown @ Verdict::Unknown(_)) => objects.verdict = unknown,

        // The readings disagree, so the history is unchecked. If 1 is written with the key `a` and
        // a read with the key `b` returns 1, that is correct for one register but not for two.
        (Verdict::Holds, Verdict::Violated(_)) | (Verdict::Violated(_), Verdict::Holds) => {
            let reason = "the verdict depends on whether keys name objects or requests, so the \
                 check needs keys that repeat: use fewer keys";
            objects.verdict = Verdict::Holds;
            objects.checked = Err(reason.to_owned());
        }
    }
    Judgement { cited: Vec::new(), ..objects }
}

/// Returns [`Judgement::cited`].
fn cited_lines(finding: &Finding) -> Vec<usize> {
    if !finding.verdict.is_violated() {
        return Vec::new();
    }

    let mut lines: BTreeSet<_> = finding.cited.iter().map(|line| *line as usize).collect();
    if let Some(evidence) = &finding.evidence {
        lines.extend(html::evidence_lines(evidence));
        // The message then also says "At line N the state could only be …".
        if let Shown::NoOrder(explanation) = &evidence.shown
            && explanation.core.len() > 1
            && explanation.core_from > 0
        {
            lines.insert(evidence.line(explanation.core_from as u32) as usize);
        }
    }
    lines.into_iter().collect()
}
