//! Sends runs to fork servers, decides which runs may use snapshots, and caches recent results.
//!
//! A snapshot may only save time: every case also runs *cold*, from the beginning, with the same
//! digest. The exception is a closure that depends on heap addresses, because it shares its heap
//! with the harness, and later snapshots change that.
//!
//! - A search uses only the snapshot of a *start*, in which the machines boot. Branching from later
//!   snapshots finds known bugs no sooner than new cases do.
//! - Shrinking and `why` also take later snapshots, up to the time at which a run diverges from the
//!   failing case.
//! - Replays, exports and the trace of a failure always run cold. So does a sample of the passing
//!   cases, and every failure before it is reported, at least in its shrunk form.
//! - If a case's cold runs agree but its run from a snapshot differs, the engine warns and stops
//!   using snapshots.
//!
//! A run from a snapshot is *warm*. A *variant* is a case that the shrinker or `why` derives from a
//! failing one. A *halt* is a run that is aborted without a verdict, for example by a timeout. A
//! *control* is a run without faults. See `scenario::sweep` and `scenario::scenes` for the terms
//! *sweep* and *scene*.

use super::Limits;
use super::controls::ControlKey;
use super::requests::judging::Judge;
use crate::evidence::{CaseResult, Fact, Ledger, suspects};
use crate::execution::masked;
use crate::job::{MAX_DEADLINES, REPORT_TIME};
use crate::protocol::{Attempt, Course, Detail, Ran, Reply, Request, Shown, Snapshots, exact};
use crate::scenario::{ServiceCase, scenes, sites, starts, sweep};
use crate::test::{Recovery, Test};
use crate::workload::Workload;
use checkers::{Anomaly, Verdict};
use explorer::Outcome;
use explorer::output::one_line;
use history::requests::Damage;
use process_pool::Pool;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;
use world::Digest;
use world::case::Start;
use world::parts::nanos;

/// After this many consecutive halts, the remaining cases are skipped, because halts are slow.
const MAX_HALTS: u32 = 3;

/// The most failing runs whose events are kept. The latest is not enough, because the shrinker's
/// later candidates may fail in other ways than its best case.
const MAX_RECORDS: usize = 8;

/// The most faults that a failure's message lists.
const MAX_FAULTS: usize = 4;

/// The value of `TRIBUNAL_SNAPSHOTS`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Mode {
    #[default]
    On,
    Off,
    /// Every run from a snapshot is repeated cold.
    Verify,
}

impl Mode {
    #[expect(clippy::disallowed_methods, reason = "snapshots do not affect any result")]
    pub(super) fn from_env() -> Result<Self, String> {
        match std::env::var("TRIBUNAL_SNAPSHOTS").as_deref().unwrap_or("") {
            "" | "on" => Ok(Self::On),
            "off" => Ok(Self::Off),
            "verify" => Ok(Self::Verify),
            other => Err(format!("TRIBUNAL_SNAPSHOTS={other:?}: expected on, off or verify")),
        }
    }
}

/// The fork servers, one of each kind for each concurrently running case.
#[derive(Debug)]
pub(super) struct Pools {
    /// The servers whose output is discarded.
    pub(super) quiet: Pool,
    /// The servers whose output is shown.
    pub(super) loud: Pool,
    /// The servers that keep snapshots. They are separate, because a cold run would discard those.
    pub(super) warm: Pool,
    /// The servers that keep the snapshot of the sweep's start. They are separate, because swept
    /// cases alternate with cases that have other starts.
    pub(super) usual: Pool,
    /// The servers that keep the snapshot of the [other start](history::requests::OTHER_START).
    pub(super) other: Pool,
}

/// The engine for services.
#[derive(Debug)]
pub struct Processes {
    pub(super) test: Arc<Test>,
    pub(super) workload: Workload,
    pub(super) limits: Limits,
    pub(super) pools: Pools,
    pub(super) ledger: Arc<Ledger>,
    /// Whether the cases share their starts. This does not depend on the mode.
    pub(super) shares_starts: bool,
    /// The start of the sweep and of the serial runs, if the test has them.
    pub(super) usual_start: Option<Start>,
    pub(super) idle_limit: Duration,
    /// The name and the fingerprint of the file that defines the test.
    pub(super) source: Option<(String, u64)>,
    /// Whether a case has run a program.
    pub(super) has_programs: AtomicBool,
    /// The judge of `[requests]`, if the test has them.
    pub(super) judge: Option<Arc<dyn Judge>>,
    /// The service whose sweep helps to name failures. The reference is weak, because that sweep
    /// owns this engine.
    pub(super) service: OnceLock<Weak<super::Service>>,
    memory: Mutex<Memory>,
}

/// What the engine remembers of earlier runs. Cases are known by their hashes.
#[derive(Debug, Default)]
pub(super) struct Memory {
    mode: Mode,
    /// The current series of consecutive halts, or `None` if the latest case has not halted.
    halts: Option<Halts>,
    /// Whether a case has failed. If so, halts are not counted, so that shrinking can continue.
    has_failed: bool,
    /// Whether a case has been sent to a fork server.
    has_run: bool,
    /// The outcomes of the shrinker's candidates.
    outcomes: BTreeMap<u64, Outcome>,
    /// The latest failing runs that have events.
    records: Vec<RecordedRun>,
    /// The inputs of the latest cold run.
    inputs: Option<Inputs>,
    /// The host's path of each file that any run's programs have read.
    pub(super) files_read: BTreeSet<String>,
    /// The latest variant that has failed. The next ones will probably be similar.
    failing: Option<ServiceCase>,
    /// The scheduled run to reuse for the report, if the command runs and shows a single case.
    pub(super) shown: Option<Ran>,
    /// The keys of the shared starts that need late clients: see `late_clients`.
    pub(super) late_starts: BTreeSet<u64>,
    /// The results of the controls so far.
    pub(super) controls: BTreeMap<ControlKey, Ran>,
    /// How each case differs from the serial runs, or `None` for a case that does not.
    pub(super) damages: BTreeMap<u64, Option<Damage>>,
    /// The latest runs that had more time to settle.
    pub(super) patient_runs: Vec<(Request, Ran)>,
}

/// Consecutive cases that have halted.
#[derive(Debug)]
struct Halts {
    count: u32,
    last: Outcome,
}

/// A failing run with its events.
#[derive(Debug)]
struct RecordedRun {
    case_hash: u64,
    detail: Detail,
    ran: Ran,
}

/// The files that the programs of one case have read.
#[derive(Clone, Debug)]
struct Inputs {
    case_hash: u64,
    /// The host's path of each file.
    paths: BTreeMap<String, String>,
}

impl Memory {
    /// Forgets the results that may have come from snapshots.
    fn forget_variants(&mut self) {
        self.outcomes.clear();
        self.records.clear();
        self.patient_runs.clear();
    }
}

/// Returns the key under which the engine remembers a case.
pub(super) fn hash(case: &ServiceCase) -> u64 {
    let mut json = serde_json::Serializer::new(Vec::new());
    exact::serialize(case, &mut json).expect("a case has only strings as keys");
    hash_bytes(&json.into_inner())
}

pub(super) fn hash_bytes(bytes: &[u8]) -> u64 {
    let mut digest = Digest::default();
    digest.write(bytes);
    digest.value()
}

/// Returns whether two runs have the same digest and the same failure, if any.
fn agree(one: &Outcome, other: &Outcome) -> bool {
    let signature = |outcome: &Outcome| outcome.verdict.anomaly().map(Anomaly::signature);
    one.digest == other.digest && signature(one) == signature(other)
}

/// Returns the text of a verdict that is not a pass.
pub(super) fn message_of(verdict: &mut Verdict) -> Option<&mut String> {
    match verdict {
        Verdict::Violated(Anomaly { message, .. }) | Verdict::Unknown(message) => Some(message),
        Verdict::Holds => None,
    }
}

/// Records a case's scene and its writes, and for a swept case whether its fault has struck.
fn add_sweep_facts(case: &ServiceCase, Ran { evidence, struck, .. }: &mut Ran) {
    if sweep::has(case) {
        // A case without a step has no fault that could miss.
        let has_struck = sweep::step_name(case).is_none() || !struck.is_empty();
        evidence.facts.insert(Fact::Swept(has_struck));
    }

    if let Some(scene) = scenes::scene_of(case) {
        evidence.facts.insert(Fact::Scene(scene.to_owned()));
        for write in scenes::calls_of(case) {
            // The ledger replaces this result with the case's own.
            evidence.facts.insert(Fact::Sent { write, result: CaseResult::Holds });
        }
    }
}

/// Adds the scene, the step of the sweep and the faults to the message of a failure.
fn describe_faults(case: &ServiceCase, Ran { outcome, struck, log, .. }: &mut Ran) {
    let Verdict::Violated(Anomaly { message, .. }) = &mut outcome.verdict else { return };

    let mut lines = String::new();
    if let Some(write) = scenes::scene_of(case) {
        lines += &checkers::field!("scene", "the journey just before {write}").below();
    }
    if let Some(step) = sweep::step_name(case)
        && !struck.is_empty()
    {
        lines += &checkers::field!("step", "{}", one_line(step)).below();
    }
    // Only a run of `[requests]` has a log.
    if !log.is_empty() {
        for fault in struck.iter().take(MAX_FAULTS) {
            lines += &checkers::field!("fault", "{fault}").below();
        }
    }

    // Insert the lines after the message's first line, and after any indented program output that
    // follows that line.
    let mut newlines = message.match_indices('\n').map(|(at, _)| at);
    let at = newlines.find(|at| !message[*at..].starts_with("\n   ")).unwrap_or(message.len());
    message.insert_str(at, &lines);
}

/// Sends a request to one of these fork servers.
///
/// # Errors
/// If it cannot be served from a snapshot.
pub(super) fn ask(servers: &Pool, request: &Request) -> Result<Ran, String> {
    let timeout = request.deadline.saturating_mul(MAX_DEADLINES).saturating_add(REPORT_TIME);
    loop {
        match servers.ask(request, &[], timeout) {
            Ok((Reply::Ran(ran), _)) => return Ok(*ran),
            Ok((Reply::Died(_), _)) if request.snapshots.is_some() => {
                return Err("the process that holds one has died".into());
            }
            Ok((Reply::Died(outcome), _)) => return Ok((*outcome).into()),
            Ok((Reply::Retry, _)) => {}
            Ok((Reply::NoSnapshot(why), _)) => return Err(why),
            Err(exit) => return Ok(Outcome::unknown(format!("the fork server {exit}")).into()),
        }
    }
}

impl Processes {
    pub(super) fn new(
        limits: Limits,
        pools: Pools,
        service: &super::Service,
        mode: Mode,
        judge: Option<Arc<dyn Judge>>,
    ) -> Self {
        let memory = Memory { mode, ..Memory::default() };
        Self {
            test: service.test.clone(),
            workload: service.workload.clone(),
            limits,
            pools,
            ledger: service.ledger.clone(),
            shares_starts: service.shares_starts(),
            usual_start: starts::usual(service)
                .filter(|_| service.test.has_sweep() || service.test.policy().has_sites_and_gaps),
            idle_limit: service.idle_limit,
            source: super::source_of(&service.test),
            has_programs: service.runs_programs.into(),
            judge,
            service: OnceLock::new(),
            memory: Mutex::new(memory),
        }
    }

    pub(super) fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the request for a cold run.
    pub(super) fn request(&self, case: &ServiceCase, course: Course, detail: Detail) -> Request {
        let case = case.clone();
        let deadline = self.limits.deadline;
        let shown = Shown::default();
        let attempt = Attempt::default();
        Request { case, course, attempt, deadline, detail, snapshots: None, logs: false, shown }
    }

    /// Returns the request for a run from the snapshot of the case's start, if it can have one.
    pub(super) fn warm_request(&self, case: &ServiceCase, detail: Detail) -> Request {
        let snapshots = self.may_be_warm(case).then_some(Snapshots::Start);
        Request { snapshots, ..self.request(case, Course::Planned, detail) }
    }

    /// Runs a case from its beginning.
    pub(super) fn run_cold(&self, case: &ServiceCase, detail: Detail) -> Ran {
        self.run(self.request(case, Course::Planned, detail))
    }

    /// Runs a variant of a failing case, and keeps snapshots of the part that both have in common.
    pub(super) fn run_variant(&self, case: &ServiceCase, course: Course, detail: Detail) -> Ran {
        let divergence = || match &self.memory().failing {
            Some(failing) => nanos(starts::divergence(failing, case)),
            None => u64::MAX,
        };

        // Snapshots are useful only up to the time at which this run diverges from the failing one.
        let until = match course {
            Course::Branched(at, _) => self.allows_snapshots().then_some(at),
            _ => self.may_be_warm(case).then(divergence),
        };
        let snapshots = until.map(Snapshots::Until);

        let ran = self.run(Request { snapshots, ..self.request(case, course, detail) });
        if ran.outcome.verdict.is_violated() && course == Course::Planned {
            let failing = self.may_be_warm(case).then(|| case.clone());
            self.memory().failing = failing;
        }

        // A halt may be due to a busy host, so it is not remembered.
        if course == Course::Planned && !matches!(ran.outcome.verdict, Verdict::Unknown(_)) {
            self.memory().outcomes.insert(hash(case), ran.outcome.clone());
        }
        ran
    }

    /// Returns the outcome of an earlier call of [`run_variant`](Self::run_variant).
    pub(super) fn known_outcome(&self, case: &ServiceCase) -> Option<Outcome> {
        self.memory().outcomes.get(&hash(case)).cloned()
    }

    /// Returns a recent failing run of this case with this detail, or else calls `run`.
    pub(super) fn recorded(
        &self,
        case: &ServiceCase,
        detail: Detail,
        run: impl FnOnce() -> Ran,
    ) -> Ran {
        let case_hash = hash(case);
        let is_same = |known: &&RecordedRun| known.case_hash == case_hash && known.detail == detail;
        if let Some(known) = self.memory().records.iter().find(is_same) {
            return known.ran.clone();
        }

        let ran = run();
        if ran.outcome.verdict.is_violated() {
            let mut memory = self.memory();
            memory.records.insert(0, RecordedRun { case_hash, detail, ran: ran.clone() });
            memory.records.truncate(MAX_RECORDS);
        }
        ran
    }

    /// Returns the host's path of each file that a case's programs read.
    pub(super) fn input_paths(&self, case: &ServiceCase) -> BTreeMap<String, String> {
        let latest = self.memory().inputs.clone();
        match latest {
            Some(inputs) if inputs.case_hash == hash(case) => inputs.paths,
            _ => self.run_cold(case, Detail::Outcome).inputs,
        }
    }

    fn allows_snapshots(&self) -> bool {
        self.shares_starts && self.memory().mode != Mode::Off
    }

    /// Returns whether snapshots are allowed, and a case has a shared start.
    fn may_be_warm(&self, case: &ServiceCase) -> bool {
        self.allows_snapshots() && starts::of(case).is_some()
    }

    /// Returns whether a case's warm run differs from its cold one, and stops using snapshots if
    /// so.
    pub(crate) fn audit(&self, case: &ServiceCase) -> bool {
        if !self.may_be_warm(case) {
            return false;
        }
        let warm = self.known_outcome(case);
        let warm =
            warm.unwrap_or_else(|| self.run(self.warm_request(case, Detail::Outcome)).outcome);
        self.compare(&self.request(case, Course::Planned, Detail::Outcome), &warm, Self::run)
            .is_some()
    }

    /// Runs a request cold, and compares the result with `warm`. If the snapshot is to blame for a
    /// difference, stops using snapshots, and returns the cold run.
    fn compare(
        &self,
        cold: &Request,
        warm: &Outcome,
        run: fn(&Self, Request) -> Ran,
    ) -> Option<Ran> {
        let ran = run(self, cold.clone());
        // A halt has no digest to compare.
        let has_halt = ran.outcome.steps == 0 || warm.steps == 0;
        if has_halt || agree(&ran.outcome, warm) {
            return None;
        }
        // If two cold runs differ too, the test is nondeterministic, and no snapshot is to blame.
        if !agree(&ran.outcome, &run(self, cold.clone()).outcome) {
            return None;
        }

        let seed = cold.case.seed;
        self.disable_snapshots(format!(
            "a run of seed {seed} from a snapshot differed from its cold run. The test went on \
             without snapshots. Unless its Rust code depends on heap addresses, this is a bug in \
             Tribunal: please report it"
        ));
        Some(ran)
    }

    fn disable_snapshots(&self, warning: String) {
        let memory = &mut *self.memory();
        memory.mode = Mode::Off;
        memory.forget_variants();
        self.ledger.warn(warning);
    }

    /// Returns the fork servers for a case's start. Each keeps only one start, so starts that
    /// alternate would otherwise boot the machines every time.
    fn warm_pool(&self, case: &ServiceCase) -> &Pool {
        let usual = self.usual_start.filter(|_| self.may_be_warm(case));
        let Some(usual) = usual else { return &self.pools.warm };

        let settings = &case.settings;
        if settings.date_delay_s.is_some() {
            &self.pools.other
        } else if settings.start.is_some_and(|start| start.seed == usual.seed) {
            &self.pools.usual
        } else {
            &self.pools.warm
        }
    }

    /// Serves a request from a snapshot. Returns `None` if it must run cold.
    fn run_warm(&self, request: &Request) -> Option<Ran> {
        let ran = self.serve(self.warm_pool(&request.case), request);
        // Discard the result if snapshots were disabled meanwhile. Another thread may just have
        // read the report that an idle snapshot has died. That report did not answer its request,
        // so each later reply of that server belongs to the previous request.
        if self.memory().mode == Mode::Off {
            return None;
        }

        let obstacle = match &ran {
            Ok(ran) => ran.refusal.as_ref(),
            Err(why) => Some(why),
        };
        if let Some(why) = obstacle {
            self.disable_snapshots(format!(
                "the cases ran without snapshots, which is slower: {why}"
            ));
        }
        let mut ran = ran.ok()?;
        self.memory().files_read.extend(std::mem::take(&mut ran.inputs).into_values());
        if self.memory().mode != Mode::Verify {
            return Some(ran);
        }

        self.ledger.verified.fetch_add(1, Ordering::Relaxed);
        let cold = Request { snapshots: None, ..request.clone() };
        self.compare(&cold, &ran.outcome, Self::run_once).or(Some(ran))
    }

    /// Returns the final result of a request, after any further runs that its verdict needs.
    pub(super) fn run(&self, request: Request) -> Ran {
        let mut ran = match (self.judge.as_deref(), self.test.policy().recovery) {
            (Some(judge), _) => self.run_judged(judge, &request),
            (None, Recovery::FinalChecks) => self.run_body(&request),
            (None, Recovery::Phase | Recovery::FinalExits) => {
                self.check_recovery(&request, self.run_once(request.clone()))
            }
        };

        ran = self.check_replacement(&request, ran);

        if self.test.has_sweep() {
            add_sweep_facts(&request.case, &mut ran);
            describe_faults(&request.case, &mut ran);
        }
        ran.evidence.facts.extend(sites::site_hit(&request.case, ran.struck.len()));
        if let Some(message) = message_of(&mut ran.outcome.verdict) {
            *message += &suspects(&ran.evidence.facts);
            // A judge writes its message outside any run, and may quote the test's commands.
            if self.judge.is_some() {
                *message = masked(message);
            }
        }
        self.memory().has_failed |= ran.outcome.verdict.is_violated();
        self.check_losses(&request, self.check_notes(&request, ran))
    }

    /// Serves a request with a single run, which is warm if possible.
    pub(super) fn run_once(&self, mut request: Request) -> Ran {
        // A run that omits faults is a control or a rerun, and not the case that the user gave.
        let is_case_itself = request.attempt.omitted.is_empty();
        let is_first = {
            let mut memory = self.memory();
            if let Some(Halts { count: MAX_HALTS.., last }) = &memory.halts {
                let mut skipped = Ran::from(last.clone());
                skipped.evidence.facts.insert(Fact::Skipped);
                return skipped;
            }
            is_case_itself && !std::mem::replace(&mut memory.has_run, true)
        };

        request.shown.echo =
            self.limits.loud && request.detail == Detail::Sources && request.snapshots.is_none();
        request.shown.strace = if is_first { self.limits.strace.clone() } else { None };
        // A snapshot would skip some of the system calls to print.
        if request.shown.strace.is_some() {
            request.snapshots = None;
        }

        let warm = if request.snapshots.is_some() { self.run_warm(&request) } else { None };
        let is_warm = warm.is_some();
        let is_planned = request.course == Course::Planned;
        let ran = warm.unwrap_or_else(|| self.serve_cold(Request { snapshots: None, ..request }));

        // A scheduled run that does not pass is repeated as a planned one, which counts instead.
        if is_planned || ran.outcome.verdict.holds() {
            self.note_result(&ran, is_warm);
        }
        ran
    }

    /// Serves a request that has no snapshots, and remembers the files that its case has read.
    fn serve_cold(&self, request: Request) -> Ran {
        // A run that captures logs is a rerun, so its output has already been shown.
        let is_loud = (request.shown.echo && !request.logs) || request.shown.strace.is_some();
        let pool = if is_loud { &self.pools.loud } else { &self.pools.quiet };
        let mut ran = self.serve(pool, &request).unwrap_or_else(|why| Outcome::unknown(why).into());
        self.memory().files_read.extend(ran.inputs.values().cloned());

        // Only a case that may be saved or shown needs its own list, and many results are cached.
        if request.detail != Detail::Sources && ran.outcome.verdict.holds() {
            ran.inputs.clear();
        }

        let is_as_saved = request.course == Course::Planned && request.attempt.omitted.is_empty();
        if is_as_saved && !ran.inputs.is_empty() {
            let inputs = Inputs { case_hash: hash(&request.case), paths: ran.inputs.clone() };
            self.memory().inputs = Some(inputs);
        }
        ran
    }

    /// Notes whether a run had programs, and counts consecutive halts.
    fn note_result(&self, Ran { outcome, evidence, .. }: &Ran, is_warm: bool) {
        self.has_programs.fetch_or(evidence.facts.contains(&Fact::Program), Ordering::Relaxed);

        let memory = &mut *self.memory();
        match outcome.verdict {
            // A warm run without a verdict is followed by a cold run, which is counted instead.
            Verdict::Unknown(_) if is_warm => {}
            Verdict::Unknown(_) if outcome.steps == 0 && !memory.has_failed => {
                let earlier = memory.halts.as_ref().map_or(0, |halts| halts.count);
                memory.halts = Some(Halts { count: earlier + 1, last: outcome.clone() });
            }
            _ => memory.halts = None,
        }
    }
}
