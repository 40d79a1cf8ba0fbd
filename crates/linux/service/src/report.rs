//! The parts of a trial's report that only services have.

mod probes;
mod races;

use crate::evidence::rules::{Campaign, NETWORK_FAULTS, NO_TRAFFIC};
use crate::evidence::strays::stray_warning;
use crate::evidence::{Check, Count, Fact, Hit};
use crate::execution;
use crate::kinds::{AIMED_KINDS, ALL_KINDS, LATENCY, NOT_EXERCISED, REPEATS};
use crate::options::{ClientKind, Options};
use crate::scenario::sweep::Size;
use explorer::story::plural;
use explorer::verbosity::{details, is_verbose};
use explorer::{Counterexample, Report};
use serde_json::{Value, json};
use world::parts::Tag;
use world::parts::{DiskModel, fault_word, fault_words};
use world::{EventKind, FaultKind, Faults};

/// The note on a failure whose clients learn only the number of their operations.
pub(crate) const COUNTED_CALLS: &str = "  note     shrinking and `why` could remove only each \
    client's last operations. To remove any, read $TRIBUNAL_PLAN instead of $TRIBUNAL_OPERATIONS";

/// Adds advice to the reason why no operation succeeded, if the clients could not connect. Their
/// errors are the user's own text, so there is no error code to test.
pub(crate) fn advise(report: &mut Report) {
    for reason in report.vacuous.iter_mut().filter(|reason| reason.contains("Connection refused")) {
        *reason += ". A server must listen on its machine's address and port, not on 127.0.0.1. \
                    If it is slow to start, set `startup_time`";
    }
}

/// The failovers of a campaign.
struct Failovers {
    /// The number of cases that have had one.
    cases: u64,
    longest_ms: u64,
}

impl Campaign<'_> {
    /// Formats the number of cases, and how often each kind of fault hit a call.
    pub(crate) fn tried(&self) -> String {
        let faults = self.report.faults.iter().map(|(kind, tally)| (fault_word(kind), tally));
        let faults: Vec<String> = faults
            .map(|(kind, tally)| format!("{kind} {}/{}", tally.effective, tally.drawn))
            .collect();
        let (begun, ok) = self.report.operations;
        let unit = self.options.client_kind.call_unit();
        let calls = match self.options.has_no_workload {
            true => "no workload".to_owned(),
            false => format!("{ok} of {begun} {unit} ok"),
        };
        let fault = match self.totals.cases(&Fact::ScriptedFault) {
            0 => "a fault",
            cases => &format!("scripted faults in {cases}, a generated fault"),
        };
        format!(
            "  tried    {}, {calls}, {fault} took effect in {} · cases in which \
             each fault hit a call: {}",
            plural(self.report.cases as usize, "case"),
            self.totals.cases(&Fact::Effect),
            if faults.is_empty() { "no fault".to_owned() } else { faults.join(", ") },
        )
    }

    /// Formats the number of cases of a test without machines, and how they have differed.
    pub(crate) fn tried_alone(&self) -> String {
        let cases = plural(self.report.cases as usize, "case");
        if self.report.unknown == self.report.cases {
            // After a few runs that are cut short, the engine skips the rest.
            return "  tried    no case to its end".to_owned();
        }

        let preempted = self.totals.cases(&Fact::Preempted);
        let mut line = format!("  tried    {cases}, with preemptions in {preempted}");
        if let stepped @ 1.. = self.totals.cases(&Fact::Stepped) {
            line += &format!(" ({stepped} between instructions)");
        }
        if self.kinds.has(FaultKind::Pause) {
            line += &format!(", and long ones in {}", self.totals.cases(&Fact::LongPreemption));
        }
        if let Some(delay) = self.report.faults.get(FaultKind::Delay.name()) {
            line += &format!(" · slow sockets in {}", delay.drawn);
        }
        line
    }

    /// Returns report lines that list what a test without machines has not tested.
    pub(crate) fn untested_alone(&self) -> Vec<String> {
        let mut untested = Vec::from_iter(details([self.untested_races()]));
        if !self.kinds.has(FaultKind::Pause) {
            untested.push("long preemptions, as on a loaded host: the fault `pause` adds them");
        } else if !self.totals.has(&Fact::LongPreemption) {
            untested.push("pause: it took effect in no case");
        }
        let untested = untested.iter().map(|what| format!("  not exercised   {what}"));
        untested.chain(self.stepping_gap()).collect()
    }

    /// Returns the number of cases with each kind of check.
    fn checks(&self) -> Vec<(&'static str, u64)> {
        let totals = self.totals;
        let judged = self.options.requests.map_or("the history", |_| "the replies and the state");
        let mut checks = vec![
            ("the test's own result", totals.checked_by(|check| *check == Check::End)),
            ("responses", totals.checked_by(|check| *check == Check::Body)),
            (judged, totals.checked_by(|check| *check == Check::History)),
            ("assertions", totals.checked_by(|check| matches!(check, Check::Assertion(_)))),
            ("exit statuses", totals.checked_by(|check| matches!(check, Check::Exit(_)))),
            ("availability", totals.cases(&Fact::Available)),
            ("only recovery", totals.checked_by(|check| *check == Check::Recovery)),
        ];
        checks.retain(|(_, cases)| *cases > 0);
        checks
    }

    /// Returns each kind of fault with the cases that checked nothing after it, and all its cases.
    fn unchecked_faults_by_kind(&self) -> Vec<(&'static str, Count, u64)> {
        let hits = self.totals.checks.keys().filter_map(|hit| match hit {
            Some(Hit { kind, group: None }) => Some((kind.name(), self.totals.unchecked(hit)?)),
            _ => None,
        });
        hits.map(|(kind, (unchecked, all))| (kind, unchecked, all)).collect()
    }

    /// Iterates over the results of the serial runs, and then over their masks.
    fn serial_lines(&self) -> impl Iterator<Item = String> {
        let (mut lines, mut paths) = (Vec::new(), Vec::new());
        for fact in self.totals.facts.keys() {
            match fact {
                Fact::Serial(text) => lines.extend(text.lines().map(str::to_owned)),
                Fact::Masked(path) => paths.push(path.as_str()),
                _ => {}
            }
        }
        if !paths.is_empty() {
            lines.retain(|line| line != "masked   nothing");
        }
        let what = match self.options.is_journey() {
            true => "what depends on the seed or on reading, in",
            false => "<varies>, as further serial runs showed",
        };
        let later = format!("masked   {what}: {}", paths.join(", "));
        lines.into_iter().chain((!paths.is_empty()).then_some(later))
    }

    fn serial_results(&self) -> impl Iterator<Item = String> {
        self.serial_lines().filter(|line| !line.starts_with("masked "))
    }

    /// Iterates over what was not compared, which could hide a bug.
    fn mask_lines(&self) -> impl Iterator<Item = String> {
        self.serial_lines().filter(|line| line.starts_with("masked "))
    }

    /// Formats how long after their faults the cases have looked at the state.
    fn late_line(&self) -> Option<String> {
        let count = self.totals.facts.get(&Fact::LateReading)?;
        Some(format!(
            "  waited   {:?} after the faults to read the state again, in {}; `recovery_time` \
             makes that longer",
            self.options.requests?.late_wait,
            plural(count.cases as usize, "case")
        ))
    }

    fn fault_period_line(&self) -> Option<String> {
        let Self { totals, options, .. } = self;
        let [last, end] = [totals.last_fault, totals.faults_end].map(|nanos| nanos as f64 / 1e9);
        (last > 0.0 && end > 0.0 && options.client_kind.is_system()).then(|| {
            format!(
                "  faults   began up to {last:.1} s into a case, and had ended by {end:.1} s; \
                 `fault_period` sets that"
            )
        })
    }

    fn failovers(&self) -> Failovers {
        let mut failovers = Failovers { cases: 0, longest_ms: 0 };
        for (fact, count) in &self.totals.facts {
            if let Fact::Failover(took_ms) = fact {
                failovers.cases += count.cases;
                failovers.longest_ms = failovers.longest_ms.max(*took_ms);
            }
        }
        failovers
    }

    fn failover_line(&self) -> Option<String> {
        let Failovers { cases, longest_ms } = self.failovers();
        (cases > 0).then(|| {
            let all = plural(self.report.cases as usize, "case");
            let seconds = longest_ms as f64 / 1000.0;
            format!("  failover in {cases} of {all}; the longest took {seconds:.1} s")
        })
    }

    /// Says why a replicated system has had no failover, unless the test has done all it can.
    fn unreached_failovers(&self) -> Option<String> {
        let groups = Vec::from_iter(self.totals.facts.keys().filter_map(|fact| match fact {
            Fact::Replicates(group) => Some(format!("`servers = {group:?}`")),
            _ => None,
        }));
        if groups.is_empty() || self.options.servers.is_some() || self.options.requests.is_some() {
            return None;
        }

        // Only clients that can wait for their calls are swept.
        if self.options.has_sweep {
            return Some(format!(
                "failovers: the search waits for them only if it chooses each client's server. \
                 Set {} in [workload]",
                groups.join(" or ")
            ));
        }
        let has_none = self.failovers().cases == 0 && !self.options.client_kind.is_system();
        has_none.then(|| "failovers: no case had one".to_owned())
    }

    /// Formats the number of replies that were taken for errors, with an example.
    fn unfamiliar_line(&self) -> Option<String> {
        let mut replies = 0;
        let mut first = None;
        for (fact, Count { cases, seed }) in &self.totals.facts {
            if let Fact::UnfamiliarReply { request, example, .. } = fact {
                replies += cases;
                first.get_or_insert_with(|| format!("`{request}` in seed {seed}: {example}"));
            }
        }

        let noun = if replies == 1 { "reply" } else { "replies" };
        Some(format!(
            "  assumed  an unknown outcome for {replies} {noun} after a fault, with JSON keys or a \
             Location that no serial run gives, such as {}",
            first?
        ))
    }

    fn has_sagas(&self) -> bool {
        self.options.requests.is_some_and(|requests| !requests.canceled.is_empty())
    }

    /// Formats how much of a sweep has run.
    pub(crate) fn swept(&self, Size { cases: all, seeds }: Size) -> String {
        let [struck, missed] =
            [true, false].map(|has_struck| self.totals.cases(&Fact::Swept(has_struck)));
        let count = if struck == all { "all".to_owned() } else { format!("{struck} of") };
        let mut line = format!("  swept    {count} {all} single-fault cases");
        if !self.varied.is_empty() {
            line += ", with the first value of each setting";
        }
        if missed > 0 {
            line += &format!(" · in {missed} more, the step did not occur");
        }
        if struck + missed < all {
            line += &format!(" · `--seeds {seeds}` runs them all, and `--shard I/N` divides them");
        }
        line
    }

    /// Returns report lines that say what the cases have checked, and what they have not.
    pub(crate) fn checked(&self) -> Vec<String> {
        let Self { report, totals, .. } = self;
        let mut lines = Vec::new();
        let describe = |(what, n): (_, u64)| format!("{what} in {}", plural(n as usize, "case"));
        let checks: Vec<_> = self.checks().into_iter().map(describe).collect();
        if !checks.is_empty() {
            lines.push(format!("  checked  {}", checks.join(", ")));
        }
        lines.extend(details(self.serial_results().map(|line| format!("  {line}"))));
        lines.extend(self.mask_lines().map(|line| format!("  {line}")));
        lines.extend(details(self.late_line()));
        lines.extend(self.failover_line());
        lines.extend(self.cluster_lines());
        lines.extend(self.uncounted_lines());
        lines.extend(self.unfamiliar_line());
        if self.has_sagas() {
            let cases = totals.cases(&Fact::Canceled);
            lines.push(format!(
                "  sagas    a request was canceled in {cases} of {} cases",
                report.cases
            ));
        }
        lines.extend(details(self.fault_period_line()));
        if let Some((Count { cases, seed }, all)) = totals.unchecked(&None) {
            let why = self.commonest_cause();
            lines.push(format!("  unchecked  {cases} of {all} cases, such as seed {seed}: {why}"));
        }
        let faults = self.unchecked_faults_by_kind().into_iter();
        let faults: Vec<_> = faults
            .map(|(kind, count, all)| format!("{} {}/{all}", fault_word(kind), count.cases))
            .collect();
        if !faults.is_empty() {
            lines.push(format!("  unchecked  after a fault (cases): {}", faults.join(", ")));
        }
        for (kind, (attempts, ..)) in totals.operations.iter().filter(|(_, counts)| counts.1 == 0) {
            lines.push(format!("  unchecked  {kind:?} succeeded in 0 of {attempts} attempts"));
        }
        for (fact, count) in &totals.facts {
            if let Fact::UnclearFailure(function) = fact {
                lines
                    .push(format!("  unchecked  {}", self.describe_unclear(function, count.cases)));
            } else if let Fact::MayWait(op) = fact {
                lines.push(format!(
                    "  unchecked  whether a server is stuck, in {}: {op} also waits for one client \
                     without faults, as a `pop` or a `lock` may",
                    plural(count.cases as usize, "case")
                ));
            } else if let Fact::Note(text) = fact {
                lines.push(format!("  note     {text}"));
            } else if *fact == Fact::UnaskedRecovery {
                lines.push(format!(
                    "  unchecked  recovery in {}: add a `final`, or read $TRIBUNAL_PLAN in the \
                     client",
                    plural(count.cases as usize, "case")
                ));
            } else if let Some(what) = fact.assumption() {
                let scope = match count.cases {
                    0 => "the setup".to_owned(),
                    cases => plural(cases as usize, "case"),
                };
                lines.push(format!("  assumed  in {scope}: {what}"));
            }
        }
        if let Some(Count { cases, seed }) = totals.facts.get(&Fact::Undecided) {
            lines.push(format!("  unknown  {cases} of {} cases, first seed {seed}", report.cases));
        }
        lines
    }

    /// Returns what [`Self::checked`] says, as JSON.
    pub(crate) fn json(&self) -> Value {
        let totals = self.totals;
        let faults = self.unchecked_faults_by_kind().into_iter().map(|(kind, unchecked, all)| {
            let seed = unchecked.seed.to_string();
            (kind, json!({ "cases": all, "unchecked": unchecked.cases, "seed": seed }))
        });
        let operations = totals.operations.iter().map(|(kind, (attempts, successes, _))| {
            (kind, json!({ "attempts": attempts, "successes": successes }))
        });
        let assumed = totals.facts.keys().filter_map(Fact::assumption);
        let Failovers { cases, longest_ms } = self.failovers();
        let limits = self.late_line().into_iter().chain(self.fault_period_line());
        let limits = limits.chain(self.untested()).map(|line| line.trim_start().to_owned());
        json!({
            "limits": Value::from_iter(limits.chain(self.general_limits())),
            "failovers": { "cases": cases, "longest_ms": longest_ms },
            "members": self.members_json(),
            "digests": self.compared_digests(),
            "uncounted": self.uncounted_json(),
            "settings": self.settings_json(),
            "variations": Value::from_iter(self.variations()),
            "invariants": Value::from_iter(self.compared()),
            "checked": Value::from_iter(self.checks()),
            "unchecked": totals.unchecked(&None).map_or(0, |(count, _)| count.cases),
            "unchecked_faults": Value::from_iter(faults),
            "operations": Value::from_iter(operations),
            "assumed": Value::from_iter(assumed),
            "serial": Value::from_iter(self.serial_lines()),
            "ignored": self.report.known.iter().map(|finding| finding.count).sum::<u64>(),
        })
    }

    /// Returns report lines that say in how many cases each mark was reached, in how many each
    /// `buggify` site fired, and what an operation has cost.
    pub(crate) fn coverage(&self) -> Vec<String> {
        let report = self.report;
        let mut marks: Vec<_> =
            report.marks.iter().map(|(mark, n)| format!("{mark:?} {n}")).collect();
        let mut sites = Vec::new();
        for (fact, Count { cases, .. }) in &self.totals.facts {
            match fact {
                Fact::Buggify(site) => sites.push(format!("{site:?} {cases}")),
                Fact::IoError => marks.push(format!("an I/O error {cases}")),
                _ => {}
            }
        }
        let mut lines = Vec::new();
        for (title, list) in [("marks    reached", marks), ("buggify  fired", sites)] {
            if !list.is_empty() {
                lines.push(format!("  {title} (cases): {}", list.join(", ")));
            }
        }
        if let Some(latency) = report.metrics.get(LATENCY).filter(|_| is_verbose()) {
            let [median, tail, max] =
                [50, 99, 100].map(|percent| latency.show(latency.percentile(percent)));
            let messages = report.deliveries as f64 / report.operations.0.max(1) as f64;
            lines.push(format!(
                "  cost     {messages:.1} messages per operation between servers · latency p50 \
                 {median}, p99 {tail}, max {max}"
            ));
        }
        lines
    }

    /// Returns the warnings about mistakes that may have weakened the test.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let stray = stray_warning(self.totals.facts.keys(), self.options.client_kind, false);
        let mut warnings = Vec::from_iter(stray.map(|warning| format!("nodes wrote {warning}")));
        for (fact, Count { cases, seed }) in &self.totals.facts {
            let cases = format!("in {}, such as seed {seed}", plural(*cases as usize, "case"));
            match fact {
                Fact::Unreachable(what) | Fact::Warning(what) => warnings.push(what.clone()),
                Fact::SlowRecovery if self.options.servers.is_some() => warnings.push(format!(
                    "recovery was slow {cases}: some of the last operations got their answers only \
                     when they were repeated, and those answers were not checked. If that is \
                     intended, set `recovery_time` in [workload]"
                )),
                Fact::SlowRecovery => warnings.push(format!(
                    "recovery was slow {cases}: final got its answers only when it was repeated, \
                     so they were not checked. Make it retry, because a pooled connection may be \
                     dead, or set `recovery_time` in [workload]"
                )),
                Fact::SlowState => warnings.push(format!(
                    "recovery was slow {cases}: the results matched a serial run only after an \
                     extra wait, or further attempts. If that is intended, raise `recovery_time` \
                     in [workload]"
                )),
                Fact::FailedRequest { request, quote } => warnings.push(format!(
                    "`{request}` failed without any fault {cases}. To make that a violation, set \
                     `available_during = \"none\"` at the top of the file\n{quote}"
                )),
                Fact::RepliesDiffer { requests, quote } => warnings.push(format!(
                    "only successful replies differ for {requests}, {cases}. To make that a \
                     violation, set `replies = true` in [workload]\n{quote}"
                )),
                Fact::Lost { group, quote } => warnings.push(format!(
                    "a machine of {group} stayed down after damage to its disk, {cases}. \
                     `may_lose` allows that\n  {quote}"
                )),
                Fact::KeepsExiting(name) => warnings.push(format!(
                    "{name} still exited with errors after the faults had ended, {cases}"
                )),
                _ => {}
            }
        }
        if self.has_sagas() && !self.totals.has(&Fact::Canceled) && self.report.findings.is_empty()
        {
            warnings.push(
                "no request was canceled in any case, so compensation is untested. Check that \
                 `canceled` fits a row of `state`, and list a request whose last step is refused"
                    .to_owned(),
            );
        }
        let is_search = self.report.cases > 1 && !self.kinds.only(AIMED_KINDS).is_empty();
        if self.options.servers.is_some()
            && self.has_replicas
            && is_search
            && self.report.findings.is_empty()
            && self.failovers().cases == 0
        {
            warnings.push(
                "no case had a failover: no server began to answer again while another was out. \
                 A system has none without a leader, or if nothing promotes its standby. If one \
                 takes over a minute, set `fault_period`"
                    .to_owned(),
            );
        }
        for key in self.unused_assumptions() {
            warnings.push(format!(
                "`unsimulated` has {key:?}, but this search met no such unsimulated call"
            ));
        }
        warnings
    }

    /// Returns the keys of `unsimulated` that have certainly had no effect.
    fn unused_assumptions(&self) -> Vec<&str> {
        let Self { report, totals, options, .. } = self;
        let used = totals.facts.keys().filter_map(|fact| match fact {
            Fact::Unsimulated(call, _) => Some(call.as_str()),
            _ => None,
        });
        let used: Vec<&str> = used.collect();
        let mut keys: Vec<&str> = options.unsimulated.iter().map(|(key, _)| *key).collect();
        // A use that is described by its flag may be due to any call's name. A run that is aborted
        // returns no facts.
        let is_attributed = |what: &&str| keys.contains(what);
        let all_passed =
            report.unknown == 0 && report.findings.is_empty() && report.known.is_empty();
        if report.cases == 0 || !all_passed || !used.iter().all(is_attributed) {
            return Vec::new();
        }
        keys.retain(|key| !used.contains(key));
        keys
    }

    /// Returns report lines that list what a campaign has not tested.
    pub(crate) fn untested(&self) -> Vec<String> {
        let Self { report, totals, .. } = self;
        let source = if totals.has(&Fact::ScriptedFault) { "generated " } else { "" };
        let mut untested = Vec::from_iter(self.unreached_failovers());
        untested.extend(self.untested_error_replies());
        for (kind, _) in report.faults.iter().filter(|(_, tally)| tally.effective == 0) {
            let kind = fault_word(kind);
            untested.push(format!("{source}{kind}: it took effect in no case"));
        }
        let listed = self.kinds.all().map(world::parts::AnyKind::name);
        let undrawn: Vec<_> =
            listed.filter(|kind| !report.faults.contains_key(*kind)).map(fault_word).collect();
        if !undrawn.is_empty() {
            untested.push(format!("the {source}kinds that no case had: {}", undrawn.join(", ")));
        }
        let is_calm = NETWORK_FAULTS.iter().all(|kind| !report.faults.contains_key(kind.name()));
        if !is_calm && !totals.has(&Fact::Traffic) {
            untested.push(format!("network faults: {NO_TRAFFIC}"));
        }
        for fact in totals.facts.keys() {
            if let Fact::Fallback(call) = fact {
                untested.push(format!("{call}: it fails with ENOSYS, as on an older kernel"));
            }
        }
        if self.lacks_availability() {
            untested.push("`available_during`: no operation ended under its faults alone".into());
        }
        // Requests are duplicated and repeated whatever `faults` lists.
        let implied = self.options.requests.map_or(Faults::NONE, |_| REPEATS);
        let off = ALL_KINDS.without(self.kinds.and(implied));
        if !off.is_empty() && self.options.client_kind != ClientKind::Maelstrom {
            untested
                .push(format!("the kinds that are not in `faults`: {}", fault_words(off, ", ")));
        }
        untested.iter().map(|what| format!("  not exercised   {what}")).collect()
    }

    /// Returns report lines that list what trials never test, or what this host cannot.
    pub(crate) fn limits(&self) -> Vec<String> {
        let disk = self.options.disk_model();
        let [_, _, statics, _] = NOT_EXERCISED;
        let statics = self.totals.has(&Fact::Closure).then(|| statics.to_owned());
        let is_narrowed = !matches!(disk, DiskModel::Default | DiskModel::Posix);
        let states =
            is_narrowed.then(|| format!("disk states that were observed, but not on {disk}"));
        let always = details(self.general_limits()).chain(statics).chain(states);
        let here = execution::gaps().into_iter().map(|gap| format!("  not on this host   {gap}"));
        let always = always.map(|what| format!("  not exercised   {what}"));
        always.chain(self.stepping_gap()).chain(here).collect()
    }

    /// Iterates over the limits that nearly all trials share.
    fn general_limits(&self) -> impl Iterator<Item = String> {
        let [_, posix, _, corruption] = NOT_EXERCISED;
        let posix = (self.options.disk_model() != DiskModel::Posix).then_some(posix);
        [self.untested_races()].into_iter().chain(posix).chain([corruption]).map(str::to_owned)
    }
}

/// Returns a warning to print with a violation that may be an artifact: of preparing a system, of
/// shrinking a client program's operations, or of closures, which share their statics and keep them
/// across restarts.
pub(crate) fn note(failure: &Counterexample, options: &Options) -> Option<String> {
    if options.requests.is_some() {
        return None;
    }
    if options.resumes_at.is_some() && failure.after.1 == 0 {
        return Some(
            "  note     this fails without faults. `prepare = true` stops the machines after the \
             setup, so remove it if they keep that data only in memory"
                .to_owned(),
        );
    }
    if options.client_kind.is_program() && failure.after == (1, 0) && failure.before.0 > 1 {
        return Some(
            "  note     one operation fails without faults. If your check assumes more \
             operations, see the original failure with --no-shrink"
                .to_owned(),
        );
    }
    // A run names the user's own statics if they have changed. This note has no such evidence.
    let boots = failure.events.iter().filter(|event| event.what == EventKind::Boot && is_verbose());
    let boots: Vec<_> = boots.filter(|event| event.tag() != Some(Tag::Program)).collect();
    let (cause, effect) = match boots.iter().any(|event| event.incarnation > 1) {
        true => ("a node restarted", "its statics kept their values, unlike in a new process"),
        false if boots.len() > 1 => ("several nodes ran", "they shared all statics"),
        false => return None,
    };
    let suspect = match &*failure.anomaly.checker {
        "progress" => "A static async mutex, semaphore or channel can then hang a correct service",
        _ => "A global lock, cache, thread pool or logger can then fail in a correct service",
    };
    Some(format!(
        "  note     {cause}, and {effect}. {suspect}. To rule that out, start the service's \
         binary with `machine.run`"
    ))
}
