//! The options of `#[tribunal::test]`, as its expansion sets them.

use service::{BodyKind, DiskModel, Machines, Rules, Rust, Test, Times, WorkloadKind};
use std::time::Duration;

type Texts = &'static [&'static str];
type Pairs = &'static [(&'static str, &'static str)];

/// A test's attribute. Most fields are the option of the same name.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "the attribute's documentation has the options")]
pub struct Attribute {
    /// The test's path, starting with the crate's name.
    pub name: &'static str,
    /// The package's directory.
    pub manifest: &'static str,
    /// The directory of its saved cases, relative to the package.
    pub repros: &'static str,
    pub body: BodyKind,
    pub seeds: u64,
    pub calls: Option<u16>,
    pub deadline_s: u64,
    pub faults: &'static str,
    /// Whether the test expects a violation.
    pub violated: bool,
    /// The start of that violation's signature.
    pub expected: Option<&'static str>,
    pub shrink: bool,
    pub shrink_runs: Option<u64>,
    pub fault_period: Option<Duration>,
    pub call_timeout: Option<Duration>,
    pub finish_timeout: Option<Duration>,
    pub startup_time: Option<Duration>,
    pub multi_thread: Option<bool>,
    pub shared_statics: Texts,
    pub disk: DiskModel,
    pub io_errors: bool,
    pub name_server: bool,
    pub unsimulated: Pairs,
    pub marks: Texts,
    pub allow_unchecked: Texts,
    pub allow_caught_panics: bool,
    pub ignore: Pairs,
    pub available_during: &'static str,
}

impl Attribute {
    /// Returns the attribute of a test without options.
    pub fn new(name: &'static str, manifest: &'static str, body: BodyKind) -> Self {
        Self {
            name,
            manifest,
            repros: "tests/repros",
            body,
            seeds: 200,
            calls: None,
            deadline_s: 20,
            faults: "",
            violated: false,
            expected: None,
            shrink: true,
            shrink_runs: None,
            fault_period: None,
            call_timeout: None,
            finish_timeout: None,
            startup_time: None,
            multi_thread: None,
            shared_statics: &[],
            disk: DiskModel::default(),
            io_errors: false,
            name_server: false,
            unsimulated: &[],
            marks: &[],
            allow_unchecked: &[],
            // As under libtest, only a panic that ends a plain function fails it.
            allow_caught_panics: body == BodyKind::Plain,
            ignore: &[],
            available_during: "",
        }
    }

    /// Returns the test's settings.
    pub(super) fn test(&self) -> Test {
        let Self { body, multi_thread, shared_statics, disk, io_errors, name_server, .. } = *self;
        let Self { fault_period, call_timeout, finish_timeout, startup_time, .. } = *self;
        let owned = |pairs: Pairs| pairs.iter().map(|&(a, b)| (a.into(), b.into())).collect();

        let workload = WorkloadKind::Rust(Rust { body, multi_thread, shared_statics });
        let mut test = Test::new(self.name, workload);
        test.times =
            Times { fault_period, call_timeout, finish_timeout, startup_time, ..Times::default() };
        let unsimulated = owned(self.unsimulated);
        test.machines =
            Machines { disk, io_errors, name_server, unsimulated, ..Machines::default() };
        test.rules = Rules {
            marks: self.marks,
            allow_unchecked: self.allow_unchecked.iter().map(|&entry| entry.into()).collect(),
            allow_caught_panics: self.allow_caught_panics,
            ignore: owned(self.ignore),
            available_during: self.available_during.to_owned(),
            shrink_runs: self.shrink_runs,
        };
        test
    }
}
