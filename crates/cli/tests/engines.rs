//! Runs the same cases on the heap engine, on madsim and in real processes, and expects no
//! violation. The cases are generated for the real engine, because that engine triggers faults by
//! time, and only timed faults mean the same on every engine.

use engine_madsim::{Madsim, Profile};
use explorer::engines::real::Real;
use explorer::simulator::{AnyCase, Erased, Watch};
use explorer::{
    AnyScenario, Budget, CaseOptions, Engine, Expected, Outcome, Progress, Record, Report, Shape,
};
use libtest_mimic::{Arguments, Failed, Trial};
use std::num::NonZero;
use std::process::ExitCode;
use std::sync::{Arc, OnceLock};
use world::Faults;

/// Cases per scenario. On the real engine they mostly wait, and run concurrently.
const CASES: u64 = 8;

fn main() -> ExitCode {
    let holding = registry::all().into_iter();
    let holding = holding.filter(|scenario| {
        let shape = scenario.shape();
        shape.expected == Expected::Holds && !shape.synchronous
    });
    let trial = |scenario: Box<dyn AnyScenario>| {
        let name = format!("engines::{}", scenario.name());
        Trial::test(name, move || holds_everywhere(&*scenario))
    };
    libtest_mimic::run(&Arguments::from_args(), holding.map(trial).collect()).exit_code()
}

fn holds_everywhere(scenario: &dyn AnyScenario) -> Result<(), Failed> {
    let program = env!("CARGO_BIN_EXE_tribunal");
    let real: Arc<dyn Engine> = Arc::new(Real::new(program, env!("CARGO_TARGET_TMPDIR")));
    let as_real =
        |runner| -> Arc<dyn Engine> { Arc::new(Guest { generator: Arc::clone(&real), runner }) };
    for engine in [as_real(Arc::new(Heap)), as_real(madsim()?), Arc::clone(&real)] {
        let name = engine.name();
        let report = explore(scenario, engine);
        if let Some(found) = report.findings.first() {
            return Err(format!("{name}: seed {}: {}", found.seed, found.anomaly).into());
        }
        if let Some(why) = report.reason {
            return Err(format!("{name}: {why}").into());
        }
        if report.cases != CASES || report.operations.1 == 0 {
            let (cases, (_, ok)) = (report.cases, report.operations);
            return Err(format!("{name}: {cases} cases, {ok} operations took effect").into());
        }
    }
    Ok(())
}

fn explore(scenario: &dyn AnyScenario, engine: Arc<dyn Engine>) -> Report {
    let narrow = CaseOptions { engine: Some(engine), ..CaseOptions::default() };
    scenario.explore(&Budget { narrow, ..Budget::seeds(CASES) }, &Progress::default())
}

/// Returns the shared madsim engine, building its worker on the first call.
fn madsim() -> Result<Arc<dyn Engine>, Failed> {
    static ENGINE: OnceLock<Result<Arc<dyn Engine>, String>> = OnceLock::new();
    let start = || -> Result<Arc<dyn Engine>, String> {
        let worker = engine_madsim::program(None).build(&mut |_| {}).map_err(|e| e.to_string())?;
        Ok(Arc::new(Madsim::start(Profile::Network, worker).map_err(|e| e.to_string())?))
    };
    Ok(ENGINE.get_or_init(start).clone()?)
}

/// An engine that generates cases as `generator` does, and runs them on `runner`.
#[derive(Debug)]
struct Guest {
    generator: Arc<dyn Engine>,
    runner: Arc<dyn Engine>,
}

impl Engine for Guest {
    fn name(&self) -> &'static str {
        self.runner.name()
    }

    fn kinds(&self) -> Faults {
        self.generator.kinds()
    }

    fn is_deterministic(&self) -> bool {
        self.runner.is_deterministic()
    }

    fn sees_effects(&self) -> bool {
        self.generator.sees_effects()
    }

    fn shape(&self, shape: Shape) -> Shape {
        self.generator.shape(shape)
    }

    fn jobs(&self) -> Option<NonZero<usize>> {
        self.runner.jobs()
    }

    fn judge(&self, scenario: &dyn Erased, case: &AnyCase, recording: bool) -> (Outcome, Record) {
        self.runner.judge(scenario, case, recording)
    }
}

/// The heap engine behind the `Engine` trait.
#[derive(Debug)]
struct Heap;

impl Engine for Heap {
    fn name(&self) -> &'static str {
        "heap"
    }

    fn kinds(&self) -> Faults {
        Faults::ALL
    }

    fn is_deterministic(&self) -> bool {
        true
    }

    fn judge(&self, scenario: &dyn Erased, case: &AnyCase, recording: bool) -> (Outcome, Record) {
        let mut watch = Watch::default();
        watch.record = recording;
        scenario.run(case, watch)
    }
}
