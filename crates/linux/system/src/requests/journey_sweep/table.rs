//! Reports what a campaign has done with each write of a journey, and what it has left out.
//!
//! A write that could not be tested makes a pass unknown, unless `allow_unchecked` names it. One
//! that no read shows is only listed, because nearly every journey has such a write: its login.

use super::passes::MAX_COMMITS;
use super::scenes::{Meeting, Obstacle, Scene};
use super::{JourneySweep, Pass};
use crate::requests::journey::Journey;
use crate::sweep::steps;
use explorer::story::plural;
use serde::Serialize;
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

pub(super) fn account(
    sweep: &JourneySweep,
    first: &Pass,
    service: &Service,
    tallies: &Tallies,
) -> Account {
    let passes = [first].into_iter().chain(sweep.rest.get());
    let meetings = Vec::from_iter(passes.flat_map(|pass| &pass.meetings));

    let mut rows = Vec::new();
    let mut problems = Vec::new();
    for (index, request) in sweep.scenes.requests().list.iter().enumerate() {
        let name = request.name.as_str();
        let scene = sweep.scenes.get(service, index);
        if let Err(obstacle) = scene
            && (first.cases.is_empty() || !service.options().allow_unchecked.contains(&name))
        {
            problems.push(describe_obstacle(name, obstacle));
        }

        rows.push(Row {
            number: index + 1,
            name,
            partners: partners(index, &meetings),
            cases: tallies.of(name).map(|(_, cases)| cases).sum(),
            result: result(name, scene, tallies),
        });
    }

    if first.cases.is_empty() && problems.is_empty() {
        let names = Vec::from_iter(rows.iter().map(|row| row.name)).join(", ");
        problems.push(format!(
            "no read shows any write of the journey: {names}. Add a GET that works before a write \
             and shows its effect, such as a list, or add a `state` command"
        ));
    }

    let mut lines = format_table(&rows);
    lines.extend(coverage(sweep, first, service, tallies));
    let json = serde_json::json!({
        "writes": rows,
        "first_pass": first.cases.len(),
        "pairs_left_out": sweep.pairs.left_out.len(),
    });
    Account { lines, problems, json }
}

/// Returns the numbers of the other writes that meet one, in any scene.
fn partners(write: usize, meetings: &[&Meeting]) -> Vec<usize> {
    let pairs = meetings.iter().map(|meeting| [meeting.scene, meeting.partner.index]);
    let mut all: BTreeSet<usize> = pairs.filter(|pair| pair.contains(&write)).flatten().collect();
    all.remove(&write);
    all.into_iter().map(|index| index + 1).collect()
}

fn result(name: &str, scene: &Result<Scene, Obstacle>, tallies: &Tallies) -> String {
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

    let remark = match scene {
        Err(Obstacle::NotReplayed(_)) => Some("could not be replayed"),
        Err(Obstacle::NoModel(_)) => Some("could not be tested"),
        Ok(scene) if !scene.own.is_visible => Some("no read shows it"),
        Ok(_) if tallies.of(name).next().is_none() => Some("not reached"),
        Ok(_) => parts.is_empty().then_some("holds"),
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

fn format_table(rows: &[Row]) -> Vec<String> {
    let mut cells = vec![["#", "write", "partners", "cases", "result"].map(str::to_owned)];
    for Row { number, name, partners, cases, result } in rows {
        cells.push([
            number.to_string(),
            (*name).to_owned(),
            ranges(partners),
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

/// Returns the lines that say how far the campaign has got, and what it has left out.
fn coverage(
    sweep: &JourneySweep,
    first: &Pass,
    service: &Service,
    tallies: &Tallies,
) -> Vec<String> {
    let length = first.cases.len() as u64;
    let share = |done: u64, all: u64| {
        if done < all { format!("{done} of {all}") } else { format!("all {all}") }
    };

    let mut swept = format!("  swept    {} cases of the first pass", share(tallies.cases, length));
    swept += &match sweep.rest.get() {
        Some(rest) => {
            let done = tallies.cases.saturating_sub(length);
            format!(", and {} further ones", share(done, rest.cases.len() as u64))
        }
        None => format!(
            ", at commits · `--budget`, or `--seeds` above {length}, goes on to other steps"
        ),
    };
    if tallies.missed > 0 {
        swept += &format!(" · in {}, the step did not occur", tallies.missed);
    }

    let mut lines = vec![swept];
    if let left_out @ 1.. = sweep.pairs.left_out.len() {
        let all = left_out + sweep.pairs.first.len();
        lines.push(format!(
            "  left out of the first pass: {left_out} of {all} pairs of writes, which are far \
             apart or like another pair"
        ));
    }

    let scenes = sweep.scenes.usable(service);
    for target in scenes.iter().map(|scene| &scene.own.target) {
        if let extra @ 1.. = steps::commits(&target.steps).len().saturating_sub(MAX_COMMITS) {
            let commits = plural(extra, "commit");
            lines.push(format!("  left out of the first pass: {commits} of `{}`", target.name));
        }
    }
    if scenes.iter().any(|scene| !scene.own.is_visible) {
        let hint = "  hint     to show a write, add a GET that already works before it, such as a \
                    list, or print it in `state`";
        lines.push(hint.to_owned());
    }

    for omission in Journey::current().iter().flat_map(|journey| &journey.omissions) {
        lines.push(format!("  warning  replays of the journey leave out {omission}"));
    }
    lines
}
