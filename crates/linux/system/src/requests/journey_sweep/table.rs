//! Reports what a campaign has done with each write of a journey, and what it has left out.
//!
//! A write that was not tested makes a pass unknown, unless `allow_unchecked` names it. One
//! that no read shows is only listed, because nearly every journey has such a write: its login.

use super::JourneySweep;
use super::passes::MAX_COMMITS;
use super::scenes::{Obstacle, Partner, Scene, journey};
use crate::sweep::steps;
use explorer::story::plural;
use serde::Serialize;
use serial_oracle::Survey;
use service::Service;
use service::scenario::sweep::{Account, CaseResult, Tallies};
use std::collections::BTreeSet;

/// A write's line in the table. Writes are numbered from 1.
#[derive(Serialize)]
struct Row {
    number: usize,
    name: &'static str,
    partners: Vec<usize>,
    cases: u64,
    result: String,
}

/// How far a campaign has got with a write.
#[derive(Clone, Copy, PartialEq)]
enum Reach {
    /// Some of its own cases have not run.
    None,
    /// Those have, but not the whole first pass.
    Own,
    All,
}

pub(super) fn account(sweep: &JourneySweep, service: &Service, tallies: &Tallies) -> Account {
    let stages = sweep.known_stages().chain(sweep.rest.get());
    let found = Vec::from_iter(stages.flat_map(|stage| &stage.partners));
    let length = sweep.known_cases().count() as u64;
    let is_planned = sweep.known_stages().count() == sweep.stages.len();
    let is_empty = is_planned && length == 0;
    let is_complete = is_planned && tallies.cases >= length;

    let mut rows = Vec::new();
    let mut obstacles = Vec::new();
    let mut unreached = Vec::new();
    for (index, request) in sweep.scenes.writes().iter().enumerate() {
        let name = request.name.as_str();
        let own_cases = sweep.stages[index].get().map(|stage| stage.cases.len().max(1) as u64);
        let reach = match own_cases {
            _ if is_complete => Reach::All,
            Some(count) if tallies.in_scene(name) >= count => Reach::Own,
            _ => Reach::None,
        };

        let scene = sweep.scenes.known(index);
        let is_allowed = service.options().allow_unchecked.iter().any(|own| request.is_called(own));
        match scene {
            _ if is_allowed && !is_empty => {}
            Some(Err(obstacle)) => obstacles.push(describe_obstacle(name, obstacle)),
            Some(Ok(scene)) if !scene.own.is_visible => {}
            _ => unreached.extend((reach == Reach::None).then_some(name)),
        }

        rows.push(Row {
            number: index + 1,
            name,
            partners: partners(index, &found),
            cases: tallies.of(name).map(|(_, cases)| cases).sum(),
            result: result(name, scene, reach, tallies),
        });
    }

    let mut problems = obstacles.clone();
    if is_empty && problems.is_empty() {
        let names = Vec::from_iter(rows.iter().map(|row| row.name)).join(", ");
        problems.push(format!(
            "no read shows any write of the journey: {names}. Add a GET that works before a write \
             and shows its effect, such as a list, or add a `state` command"
        ));
    }
    if !unreached.is_empty() {
        problems.push(format!(
            "the search ended before the cases of {}: leave out `--seeds` and `--budget` to run \
             the whole first pass",
            unreached.join(", ")
        ));
    }

    let mut warnings = Vec::new();
    for index in journey().refused_requests() {
        let name = sweep.scenes.requests().list[index].name.as_str();
        let partners = partners(index, &found);
        let cases = tallies.of(name).map(|(_, cases)| cases).sum();

        let mut parts = results(name, tallies);
        if partners.is_empty() && is_planned {
            parts.push("succeeds nowhere".to_owned());
            warnings.push(describe_refusal(name, index));
        } else if parts.is_empty() {
            parts.push(if is_complete { "holds" } else { "not reached" }.to_owned());
        }
        rows.push(Row { number: index + 1, name, partners, cases, result: parts.join(", ") });
    }

    let scenes = (0..sweep.scenes.writes().len()).filter_map(|write| sweep.scenes.known(write));
    let scenes = Vec::from_iter(scenes.flatten());
    if is_planned && !is_empty {
        let unused = sweep.scenes.unused_masks(&scenes).into_iter();
        warnings.extend(unused.map(|entry| Survey::unused_mask(entry)));
    }
    for omission in &journey().omissions {
        warnings.push(format!("replays of the journey leave out {omission}"));
    }

    let mut lines = format_table(&rows, is_planned);
    lines.push(swept(sweep, is_planned.then_some(length), tallies));
    lines.extend(left_out(sweep, &scenes));

    // The problems are printed only in place of a pass.
    let is_violated = |row: &Row| tallies.of(row.name).any(|(own, _)| own == CaseResult::Violated);
    if rows.iter().any(is_violated) {
        lines.extend(obstacles.iter().map(|obstacle| format!("  warning  {obstacle}")));
    }
    lines.extend(warnings.iter().map(|warning| format!("  warning  {warning}")));
    let json = serde_json::json!({
        "writes": rows,
        "first_pass": length,
        "is_first_pass_complete": is_complete,
        "pairs_left_out": sweep.pairs.left_out.len(),
        "warnings": warnings,
    });
    Account { lines, problems, json }
}

fn describe_refusal(name: &str, request: usize) -> String {
    let status = journey().step_of(request).map(|step| journey().exchange(step).response.status);
    format!(
        "`{name}` got a {} in the script, and changes nothing before other writes either, so it \
         was not tested",
        status.unwrap_or_default()
    )
}

/// Returns the numbers of the other writes that race with one, in any scene.
fn partners(write: usize, found: &[&Partner]) -> Vec<usize> {
    let pairs = found.iter().map(|partner| [partner.scene, partner.write.index]);
    let mut all: BTreeSet<usize> = pairs.filter(|pair| pair.contains(&write)).flatten().collect();
    all.remove(&write);
    all.into_iter().map(|index| index + 1).collect()
}

/// Describes the cases of a request that did not simply hold.
fn results(name: &str, tallies: &Tallies) -> Vec<String> {
    let mut parts = Vec::new();
    for (result, cases) in tallies.of(name) {
        match result {
            CaseResult::Violated => parts.push(format!("VIOLATED in {cases}")),
            CaseResult::Unknown => parts.push(format!("unknown in {cases}")),
            CaseResult::Ignored => parts.push(format!("ignored failures in {cases}")),
            CaseResult::Warning => parts.push(format!("replies differ in {cases}")),
            CaseResult::Holds => {}
        }
    }
    parts
}

fn result(
    name: &str,
    scene: Option<&Result<Scene, Obstacle>>,
    reach: Reach,
    tallies: &Tallies,
) -> String {
    let mut parts = results(name, tallies);
    let remark = match (scene, reach) {
        (Some(Err(Obstacle::NotReplayed(_))), _) => Some("could not be replayed"),
        (Some(Err(Obstacle::NoModel(_))), _) => Some("could not be tested"),
        (Some(Ok(scene)), _) if !scene.own.is_visible => Some("no read shows it"),
        _ if !parts.is_empty() => None,
        (_, Reach::None) => Some("not reached"),
        (_, Reach::Own) => Some("no failure so far"),
        (_, Reach::All) => Some("holds"),
    };
    parts.extend(remark.map(str::to_owned));
    parts.join(", ")
}

fn describe_obstacle(name: &str, obstacle: &Obstacle) -> String {
    let what = match obstacle {
        Obstacle::NotReplayed(how) => format!(
            "could not be replayed: {how}\n  hint     it may need a value that the script \
             computes, or something that it does outside HTTP, which belongs in `setup`"
        ),
        Obstacle::NoModel(why) => format!("could not be tested: {why}"),
    };
    format!("`{name}` {what}\n  hint     to go on without it, set `allow_unchecked = [{name:?}]`")
}

fn format_table(rows: &[Row], is_planned: bool) -> Vec<String> {
    let mut cells = vec![["#", "write", "partners", "cases", "result"].map(str::to_owned)];
    for Row { number, name, partners, cases, result } in rows {
        cells.push([
            number.to_string(),
            (*name).to_owned(),
            if is_planned || !partners.is_empty() { ranges(partners) } else { "none yet".into() },
            cases.to_string(),
            result.clone(),
        ]);
    }

    let width =
        |column: usize| cells.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let name_width = width(1);
    let partners_width = width(2);
    let line = |[number, name, partners, cases, result]: &[String; 5]| {
        format!(
            "  {number:>3}  {name:name_width$}  {partners:partners_width$}  {cases:>5}  {result}"
        )
    };
    cells.iter().map(line).collect()
}

/// Formats sorted numbers, as in `2, 4-7`.
fn ranges(numbers: &[usize]) -> String {
    let runs = numbers.chunk_by(|number, next| number + 1 == *next).map(|run| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    });
    if numbers.is_empty() { "none".to_owned() } else { Vec::from_iter(runs).join(", ") }
}

/// Says how far the campaign has got. The first pass has no `length` until all of it is planned.
fn swept(sweep: &JourneySweep, length: Option<u64>, tallies: &Tallies) -> String {
    let share = |done: u64, all: u64| {
        if done < all { format!("{done} of {all}") } else { format!("all {all}") }
    };

    let mut line = match (length, sweep.rest.get()) {
        (None, _) => {
            format!("{} of the first pass, which has more", plural(tallies.cases as usize, "case"))
        }
        (Some(length), Some(rest)) => format!(
            "all {length} cases of the first pass, and {} further ones",
            share(tallies.cases.saturating_sub(length), rest.cases.len() as u64)
        ),
        (Some(length), None) => format!(
            "{} cases of the first pass, at commits · `--budget`, or `--seeds` above {length}, \
             goes on to other steps",
            share(tallies.cases, length)
        ),
    };
    if tallies.missed > 0 {
        line += &format!(" · in {}, the step did not occur", tallies.missed);
    }
    format!("  swept    {line}")
}

/// Returns the lines that say what the first pass leaves out.
fn left_out(sweep: &JourneySweep, scenes: &[&Scene]) -> Vec<String> {
    let mut lines = Vec::new();
    if let left_out @ 1.. = sweep.pairs.left_out.len() {
        let all = left_out + sweep.pairs.first.len();
        lines.push(format!(
            "  left out of the first pass: {left_out} of {all} pairs of writes, which are far \
             apart or like another pair"
        ));
    }

    for traced in scenes.iter().map(|scene| &scene.own.traced) {
        if let extra @ 1.. = steps::commits(&traced.steps).len().saturating_sub(MAX_COMMITS) {
            let commits = plural(extra, "commit");
            lines.push(format!("  left out of the first pass: {commits} of `{}`", traced.name));
        }
    }
    if scenes.iter().any(|scene| !scene.own.is_visible) {
        let hint = "  hint     to show a write, add a GET that already works before it, such as a \
                    list, or print it in `state`";
        lines.push(hint.to_owned());
    }
    lines
}
