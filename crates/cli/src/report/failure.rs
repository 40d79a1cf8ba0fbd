//! A failure, with the commands of this program that the user can run next.

use crate::resolve::repros;
use crate::terminal::paste;
use explorer::trace::{size, system_title, title};
use explorer::verbosity::{details, is_verbose};
use explorer::{Counterexample, Field, counterexample, field, repro, unclaimed};
use std::path::Path;
use test_runner::report::{Failure, Saved, Section};

/// Describes a failure. `system` is its `tribunal.toml`.
pub(crate) fn describe<'a>(
    case: &'a Counterexample,
    saved: Option<&Path>,
    system: Option<&Path>,
) -> Failure<'a> {
    Failure {
        title: match system.and_then(Path::parent) {
            Some(folder) => system_title(folder, &case.scenario),
            None => title(&case.scenario, case.mutant.as_deref()),
        },
        case,
        rerun: rerun_command(case, system),
        saved: saved.map(|path| Saved {
            path: path.display().to_string(),
            is_known: !case.is_saved_as(path),
            replay: repros::command(&["replay"], path),
        }),
    }
}

/// Returns the command that runs the seed of a failure, if it has one.
fn rerun_command(case: &Counterexample, system: Option<&Path>) -> Option<String> {
    // The saved case of a tested command does not record the command line.
    if unclaimed::is_of_command(&case.scenario) {
        return None;
    }

    let flags = repro::seed_flags(&case.repro)?;
    let file = system.map(|file| paste::relative(file).display().to_string());
    let mut words =
        file.as_ref().map_or(vec!["explore", &case.scenario], |file| vec!["test", file]);
    words.extend(flags.iter().map(String::as_str));
    Some(paste::line(&words))
}

/// Returns whether a failure is best repeated from its seed. CI discards the saved file.
fn prefers_seed(saved: Option<&Path>) -> bool {
    saved.is_none() || repro::in_ci()
}

/// Returns the field with the command `verb` on a saved case.
pub(crate) fn command(verb: &'static str, saved: &Path) -> Field {
    field!(verb, "{}", repros::command(&[verb], saved))
}

/// Returns the whole report of a failure.
pub(crate) fn full(case: &Counterexample, saved: Option<&Path>, system: Option<&Path>) -> Section {
    let mut section = describe(case, saved, system).section(prefers_seed(saved));
    let fields = &mut section.fields;
    if let Some(known) =
        fields.get_mut(1).filter(|_| saved.is_some_and(|path| !case.is_saved_as(path)))
    {
        known.text += "; --repros DIR saves this one";
    }

    // Without --verbose, the size in the headline is enough.
    let mut shrinking = Vec::from_iter(details(describe_shrinking(case, saved)));
    if let Some(saved) = saved {
        let resume = || field!("resume", "{}", repros::command(&["shrink"], saved));
        shrinking.extend(case.cut_short.then(resume));
        fields.extend(details([command("view", saved)]));
        if repro::header(saved, &case.repro).is_ok_and(|header| header.engine.is_none()) {
            fields.extend(details([command("why", saved)]));
        }
    }
    fields.splice(1..1, shrinking);
    section
}

/// Says how far a case was shrunk, or else which command shrinks it.
fn describe_shrinking(case: &Counterexample, saved: Option<&Path>) -> Option<Field> {
    let Counterexample { before, runs, .. } = case;
    if *runs == 0 {
        return saved.filter(|saved| case.is_saved_as(saved)).map(|saved| command("shrink", saved));
    }

    // The original size does not count the injected delays, so a case that has only those would
    // seem to grow.
    let after = counterexample::size(case);
    let seems_to_grow = *before == case.after && size(*before) != after;
    let from = if seems_to_grow { "to".to_owned() } else { size(*before) + " →" };
    Some(field!("shrunk", "{from} {after} ({runs} runs)"))
}

/// Returns the report of a failure that was saved without shrinking. It has no trace.
pub(crate) fn short(case: &Counterexample, saved: Option<&Path>) -> Section {
    let Failure { title, rerun, .. } = describe(case, saved, None);
    let mut section = Section::violated(&title, &case.anomaly);
    if is_verbose() || prefers_seed(saved) {
        section.lead.extend(rerun.map(|command| field!("rerun", "{command}")));
    }
    section.fields.extend(saved.map(|saved| command("replay", saved)));
    section.fields.extend(details(saved).map(|saved| command("shrink", saved)));
    section
}
