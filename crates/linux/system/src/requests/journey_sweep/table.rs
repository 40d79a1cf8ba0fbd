//! Reports what a search has done with each write of a journey, and what it has left out.
//!
//! A write that was not tested turns a pass into an unknown verdict, unless `allow_unchecked` names
//! the write. A write whose effect no read shows is only listed in the table, because nearly every
//! journey has one: its login.
//!
//! [`passes`](super::passes) defines *scene*, *partner* and *first pass*.

use super::passes::MAX_COMMITS;
use super::scenes::{Obstacle, Partner, Scene, journey};
use super::{JourneySweep, Round, StageId};
use crate::sweep::steps;
use explorer::trace::plural;
use explorer::{Field, field};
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

/// How far a search has got with a write.
#[derive(Clone, Copy, PartialEq)]
enum Reach {
    /// Some of the cases that test the write alone have not run.
    None,
    /// The cases that test the write alone have run, but the first pass is not complete.
    Own,
    /// The whole first pass has run.
    All,
}

/// How far a search has got with the first pass.
struct Progress<'a> {
    sweep: &'a JourneySweep,
    tallies: &'a Tallies,
    /// The partners that planning has found so far.
    partners: Vec<&'a Partner>,
    /// The number of cases that have been planned so far.
    length: u64,
    /// Whether all of the first pass has been planned.
    is_planned: bool,
}

impl<'a> Progress<'a> {
    fn of(sweep: &'a JourneySweep, tallies: &'a Tallies) -> Self {
        let stages = sweep.known_stages().chain(sweep.rest.get());
        Self {
            sweep,
            tallies,
            partners: stages.flat_map(|stage| &stage.partners).collect(),
            length: sweep.known_cases().count() as u64,
            is_planned: sweep.known_stages().count() == sweep.stages.len(),
        }
    }

    /// Returns whether the first pass is known to have no case.
    fn is_empty(&self) -> bool {
        self.is_planned && self.length == 0
    }

    /// Returns whether all cases of the first pass have run.
    fn is_complete(&self) -> bool {
        self.is_planned && self.tallies.cases >= self.length
    }

    /// Returns how far the search has got with the write that has this index and name.
    fn reach(&self, index: usize, name: &str) -> Reach {
        let own_stage = self.sweep.stage_cell(StageId { round: Round::Own, write: index });
        let own_cases = own_stage.get().map(|stage| stage.cases.len().max(1) as u64);
        if self.is_complete() {
            Reach::All
        } else if own_cases.is_some_and(|count| self.tallies.in_scene(name) >= count) {
            Reach::Own
        } else {
            Reach::None
        }
    }

    fn row(&self, index: usize, name: &'static str, result: String) -> Row {
        let cases = self.tallies.of(name).map(|(_, cases)| cases).sum();
        Row { number: index + 1, name, partners: partners(index, &self.partners), cases, result }
    }
}

/// The parts of the report.
#[derive(Default)]
struct Report {
    rows: Vec<Row>,
    /// A description of each write that could not be tested.
    obstacles: Vec<String>,
    /// The names of the writes whose own cases have not all run.
    unreached: Vec<&'static str>,
    warnings: Vec<String>,
}

impl Report {
    /// Adds a row for each write that has a scene, and notes those that were not tested.
    fn add_writes(&mut self, progress: &Progress<'_>, service: &Service) {
        let scenes = &progress.sweep.scenes;
        let allowed = &service.test().rules.allow_unchecked;

        for (index, request) in scenes.writes().iter().enumerate() {
            let name = request.name.as_str();
            let reach = progress.reach(index, name);
            let scene = scenes.known(index);

            let is_allowed = allowed.iter().any(|entry| request.is_called(entry));
            match scene {
                // `allow_unchecked` excuses single writes, but not a test without any case.
                _ if is_allowed && !progress.is_empty() => {}
                Some(Err(obstacle)) => self.obstacles.push(describe_obstacle(name, obstacle)),
                Some(Ok(scene)) if !scene.own.is_visible => {}
                _ if reach == Reach::None => self.unreached.push(name),
                _ => {}
            }
            self.rows.push(progress.row(index, name, result(name, scene, reach, progress.tallies)));
        }
    }

    /// Returns the reasons why a pass would be unknown.
    fn problems(&self, progress: &Progress<'_>) -> Vec<String> {
        let mut problems = self.obstacles.clone();
        if progress.is_empty() && problems.is_empty() {
            let writes = progress.sweep.scenes.writes().iter();
            let names = Vec::from_iter(writes.map(|write| write.name.as_str())).join(", ");
            problems.push(format!(
                "no read shows any write of the journey: {names}. Add a GET that works before a \
                 write and shows its effect, such as a list, or add a `state` command"
            ));
        }
        if !self.unreached.is_empty() {
            problems.push(format!(
                "the search ended before the cases of {}: leave out `--seeds` and `--budget` to \
                 run the whole first pass",
                self.unreached.join(", ")
            ));
        }
        problems
    }

    /// Adds a row for each request that the script saw refused. Those run only as partners.
    fn add_refused_requests(&mut self, progress: &Progress<'_>) {
        for index in journey().refused_requests() {
            let name = progress.sweep.scenes.requests().list[index].name.as_str();

            let mut parts = results(name, progress.tallies);
            if progress.is_planned && partners(index, &progress.partners).is_empty() {
                parts.push("succeeds nowhere".to_owned());
                self.warnings.push(describe_refusal(name, index));
            } else if parts.is_empty() {
                parts.push(if progress.is_complete() { "holds" } else { "not reached" }.to_owned());
            }
            self.rows.push(progress.row(index, name, parts.join(", ")));
        }
    }
}

/// Returns the report of a search: its table and warnings, and what keeps it from passing.
pub(super) fn account(sweep: &JourneySweep, service: &Service, tallies: &Tallies) -> Account {
    let progress = Progress::of(sweep, tallies);
    let Progress { length, is_planned, .. } = progress;

    let mut report = Report::default();
    report.add_writes(&progress, service);
    report.add_refused_requests(&progress);
    let problems = report.problems(&progress);
    let Report { rows, obstacles, mut warnings, .. } = report;

    let scenes = (0..sweep.scenes.writes().len()).filter_map(|write| sweep.scenes.known(write));
    let scenes = Vec::from_iter(scenes.flatten());
    if is_planned && !progress.is_empty() {
        let unused = sweep.scenes.unused_masks(&scenes).into_iter();
        warnings.extend(unused.map(|entry| Survey::unused_mask(entry)));
    }
    for omission in &journey().omissions {
        warnings.push(format!("replays of the journey leave out {omission}"));
    }

    let mut lines = Vec::from_iter(format_table(&rows, is_planned).iter().map(Field::plain));
    lines.push(swept(sweep, is_planned.then_some(length), tallies));
    lines.extend(left_out(sweep, &scenes));

    // Problems are printed only in place of a pass, so a failure shows the obstacles as warnings.
    let is_violated = |row: &Row| tallies.of(row.name).any(|(own, _)| own == CaseResult::Violated);
    if rows.iter().any(is_violated) {
        lines.extend(obstacles.iter().map(|obstacle| field!("warning", "{obstacle}")));
    }
    lines.extend(warnings.iter().map(|warning| field!("warning", "{warning}")));
    let json = serde_json::json!({
        "writes": rows,
        "first_pass": length,
        "is_first_pass_complete": progress.is_complete(),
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

/// Returns the text of a write's column `result`. `scene` is `None` until it has been prepared.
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
        Obstacle::NotReplayed(how) => {
            let hint = field!(
                "hint",
                "it may need a value that the script computes, or something that it does outside \
                 HTTP, which belongs in `setup`"
            );
            format!("could not be replayed: {how}\n{hint}")
        }
        Obstacle::NoModel(why) => format!("could not be tested: {why}"),
    };
    let hint = field!("hint", "to go on without it, set `allow_unchecked = [{name:?}]`");
    format!("`{name}` {what}\n{hint}")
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

/// Formats the line that says how far the search has got. `length` is the number of cases in the
/// first pass, or `None` until all of that pass is planned.
fn swept(sweep: &JourneySweep, length: Option<u64>, tallies: &Tallies) -> Field {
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
    field!("swept", "{line}")
}

/// Returns the lines that say what the first pass leaves out.
fn left_out(sweep: &JourneySweep, scenes: &[&Scene]) -> Vec<Field> {
    let mut lines = Vec::new();
    if let left_out @ 1.. = sweep.pairs.left_out.len() {
        let all = left_out + sweep.pairs.first.len();
        lines.push(Field::plain(format!(
            "  left out of the first pass: {left_out} of {all} pairs of writes, which are far \
             apart or like another pair"
        )));
    }

    for traced in scenes.iter().map(|scene| &scene.own.traced) {
        if let extra @ 1.. = steps::commits(&traced.steps).len().saturating_sub(MAX_COMMITS) {
            let commits = plural(extra, "commit");
            lines.push(Field::plain(format!(
                "  left out of the first pass: {commits} of `{}`",
                traced.name
            )));
        }
    }
    if scenes.iter().any(|scene| !scene.own.is_visible) {
        lines.push(field!(
            "hint",
            "to show a write, add a GET that already works before it, such as a list, or print it \
             in `state`"
        ));
    }
    lines
}
