//! The lines of a report that say what a search has tried: its cases, faults, marks and cost.

use crate::evidence::rules::Searched;
use crate::evidence::{Count, Fact};
use crate::kinds::LATENCY;
use crate::scenario::sweep::Size;
use explorer::trace::plural;
use explorer::verbosity::is_verbose;
use explorer::{Field, field};
use world::FaultKind;
use world::parts::fault_word;

impl Searched<'_> {
    /// Returns the number of cases that were not skipped.
    pub(crate) fn cases_run(&self) -> u64 {
        self.report.cases - self.totals.cases(&Fact::Skipped)
    }

    /// Formats the number of cases, and how often each kind of fault hit a call.
    pub(crate) fn tried(&self) -> Field {
        let cases = plural(self.cases_run() as usize, "case");

        let (begun, ok) = self.report.operations;
        let calls = match self.test.has_no_workload() {
            true => "no workload".to_owned(),
            false => format!("{ok} of {begun} {} ok", self.test.call_unit()),
        };

        let fault = match self.totals.cases(&Fact::ScriptedFault) {
            0 => "a fault".to_owned(),
            scripted => format!("scripted faults in {scripted}, a generated fault"),
        };
        let effective = self.totals.cases(&Fact::Effect);

        let mut hits = Vec::new();
        for (kind, tally) in &self.report.faults {
            hits.push(format!("{} {}/{}", fault_word(kind), tally.effective, tally.drawn));
        }
        let hits = if hits.is_empty() { "no fault".to_owned() } else { hits.join(", ") };

        field!(
            "tried",
            "{cases}, {calls}, {fault} took effect in {effective} · cases in which \
             each fault hit a call: {hits}"
        )
    }

    /// Formats the number of cases of a test without machines, and how they have differed.
    pub(crate) fn tried_alone(&self) -> Field {
        let cases = plural(self.report.cases as usize, "case");
        if self.report.unknown == self.report.cases {
            // After a few runs that are cut short, the engine skips the rest.
            return field!("tried", "no case to its end");
        }

        let preempted = self.totals.cases(&Fact::Preempted);
        let mut line = field!("tried", "{cases}, with preemptions in {preempted}");
        if let stepped @ 1.. = self.totals.cases(&Fact::Stepped) {
            line.text += &format!(" ({stepped} between instructions)");
        }
        if self.kinds.has(FaultKind::Pause) {
            line.text +=
                &format!(", and long ones in {}", self.totals.cases(&Fact::LongPreemption));
        }
        if let Some(delay) = self.report.faults.get(FaultKind::Delay.name()) {
            line.text += &format!(" · slow sockets in {}", delay.drawn);
        }
        line
    }

    /// Formats how much of a sweep has run. A *sweep* tries a fault at each step of a request.
    pub(crate) fn swept(&self, Size { cases: all, seeds }: Size) -> Field {
        let struck = self.totals.cases(&Fact::Swept(true));
        let missed = self.totals.cases(&Fact::Swept(false));

        let count = if struck == all { "all".to_owned() } else { format!("{struck} of") };
        let mut line = field!("swept", "{count} {all} single-fault cases");
        if !self.varied.is_empty() {
            line.text += ", with the first value of each setting";
        }
        if missed > 0 {
            line.text += &format!(" · in {missed} more, the step did not occur");
        }
        if struck + missed < all {
            line.text +=
                &format!(" · `--seeds {seeds}` runs them all, and `--shard I/N` divides them");
        }
        line
    }

    /// Returns report lines that say in how many cases each mark was reached, in how many each
    /// `buggify` site fired, and what an operation has cost.
    pub(crate) fn coverage(&self) -> Vec<Field> {
        let mut marks = Vec::new();
        for (mark, cases) in &self.report.marks {
            marks.push(format!("{mark:?} {cases}"));
        }

        let mut sites = Vec::new();
        for (fact, Count { cases, .. }) in &self.totals.facts {
            match fact {
                Fact::Buggify(site) => sites.push(format!("{site:?} {cases}")),
                Fact::IoError => marks.push(format!("an I/O error {cases}")),
                _ => {}
            }
        }

        let mut lines = Vec::new();
        for (label, verb, list) in [("marks", "reached", marks), ("buggify", "fired", sites)] {
            if !list.is_empty() {
                lines.push(field!(label, "{verb} (cases): {}", list.join(", ")));
            }
        }
        if is_verbose() {
            lines.extend(self.cost_line());
        }
        lines
    }

    /// Formats the messages and the latency of an operation, if the workload has measured that.
    fn cost_line(&self) -> Option<Field> {
        let latency = self.report.metrics.get(LATENCY)?;
        let [median, tail, max] =
            [50, 99, 100].map(|percent| latency.show(latency.percentile(percent)));

        let (begun, _) = self.report.operations;
        let messages = self.report.deliveries as f64 / begun.max(1) as f64;
        Some(field!(
            "cost",
            "{messages:.1} messages per operation between servers · latency p50 \
             {median}, p99 {tail}, max {max}"
        ))
    }
}
