//! The facts that a case reports besides its verdict and its checks.
//!
//! A search counts the cases that have each fact. Those counts decide whether it has checked
//! enough, and fill its report.
//!
//! - The *sweep* places a fault or a delay at each step of a call: see
//!   [`sweep`](crate::scenario::sweep).
//! - A *scene* is the write of a journey before which a case stops replaying the script: see
//!   [`scenes`](crate::scenario::scenes).
//! - A *serial run* makes a case's requests one at a time without faults. Values that differ even
//!   between serial runs, such as ids, are *masked*: left out of comparisons.
//! - The *heal* is the moment at which all faults end.

use super::doubts::Refusal;
use super::error_replies::HttpLink;
use super::statics::StaticRole;
use super::uncounted::UncountedOutput;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeSet;
use world::FaultKind;

/// Something that happened in a case.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Fact {
    /// The case checked nothing, for this reason.
    Unchecked(String),
    /// The checker made this assumption.
    Assumed(String),
    /// This call is not simulated, and failed with this error.
    Unsimulated(String, String),
    /// The final command got its answers only when it was repeated, or after an extra wait.
    SlowRecovery,
    /// The case matched a serial run only after an extra wait.
    SlowState,
    /// The lines that show the results of the serial runs.
    Serial(String),
    /// The first serial runs have masked this kind of value, at the paths that follow it.
    SerialMask(String),
    /// The first serial runs have masked nothing.
    NoSerialMask,
    /// Further serial runs have shown that this path varies.
    Masked(String),
    /// The case is from the sweep. The value is `false` if it has a fault that has not struck.
    Swept(bool),
    /// An operation with this function failed, and nothing shows whether the system refused it.
    UnclearFailure(String),
    /// A system's operation has kept failing so after the heal, which its controls cannot decide.
    UnexplainedRefusal(Refusal),
    /// The same, in a Rust test.
    UnexplainedError(Refusal),
    /// An operation has failed so without any fault.
    CalmRefusal(Refusal),
    /// After the heal, this function has only been refused, although it succeeds in the controls.
    LastingRefusal(String),
    /// This function has only been refused in a whole round of a control.
    CalmLastingRefusal(String),
    /// The client has not made an operation of a probe.
    SkippedProbe,
    /// Something may be wrong that no check has judged: see [`Fact::doubtful`].
    Doubtful {
        /// The name with which `allow_unchecked` accepts it.
        name: String,
        /// Says what was seen, and what to change.
        text: String,
    },
    /// No result shows that the system has recovered, and no command could ask it.
    UnaskedRecovery,
    /// This machine's program kept failing and restarting after the heal.
    KeepsExiting(String),
    /// The checker skipped the results of this kind of operation.
    Unjudged(String),
    /// The clients wrote a history, but the test has no checker.
    UnjudgedHistory,
    /// Some case must satisfy this assertion.
    Required(String),
    /// Some request must match this part of a `duplicate`, which is also its mark.
    Duplicated(String),
    /// A fault other than a client's crash took effect.
    Effect,
    /// The case or the script has a fault of this kind.
    Drawn(FaultKind),
    /// A fault of this kind took effect.
    Hit(FaultKind),
    /// A note for the report.
    Note(String),
    /// A possible cause of a failure of this run, which the failure's message mentions.
    Suspect(String),
    /// The report should give this advice. It must hide no violation: see [`Fact::doubtful`].
    Warning(String),
    /// An operation ended under faults that must not make it fail.
    Available,
    /// The body injected a fault.
    ScriptedFault,
    /// `call_each` gave up on a machine.
    Unanswered,
    /// This `buggify` site fired.
    Buggify(String),
    /// A system call got an injected I/O error.
    IoError,
    /// This system call failed with `ENOSYS`.
    Fallback(String),
    /// A node used this shared file after a fault that could have damaged it, but spared it.
    UnreachedFile(String),
    /// The case has failed after a power loss has damaged this file in `/tmp`, which others read.
    DamagedNote(String),
    /// One machine sent data to another.
    Traffic,
    /// A machine refused a connection, as this text says, because it listens on another address.
    Unreachable(String),
    /// A program ran.
    Program,
    /// A closure ran as a node.
    Closure,
    /// Both the test and its nodes can use a static.
    Static {
        /// The static's path.
        path: String,
        /// What they have done with it.
        role: StaticRole,
    },
    /// The case's failure is a known one, and may hide others.
    Ignored,
    /// The case has not run, because the cases before it were all cut short.
    Skipped,
    /// The case has no verdict.
    Undecided,
    /// The checker has given up on the history, so the case is unchecked.
    HardHistory,
    /// A row of the state matches the test's `canceled` setting, so a saga was canceled.
    Canceled,
    /// After a fault, a reply had JSON keys or a `Location` that no serial run gives, and counted
    /// as an unknown outcome.
    UnfamiliarReply {
        /// The name of its request.
        request: String,
        /// The reply, on one line.
        example: String,
        /// Distinguishes the replies of one case, so that each is counted.
        ordinal: usize,
    },
    /// A request had an unknown outcome in a case without faults.
    FailedRequest {
        /// Its name.
        request: String,
        /// The lines that show its reply and its server's log.
        quote: String,
    },
    /// The state was read once more, minutes after the heal.
    LateReading,
    /// A thread was preempted in a test that is its own client.
    Preempted,
    /// A thread was preempted for a long time, because of the fault `pause`.
    LongPreemption,
    /// A thread was preempted between two instructions, at a breakpoint or after single steps.
    Stepped,
    /// A thread was preempted between two instructions that were reached by single steps.
    SingleStepped,
    /// Threads have passed breakpoints.
    Breakpoints {
        /// The number of different sites, each with its callers.
        places: u32,
    },
    /// The case is from the systematic search of thread schedules.
    Planned,
    /// The breakpoints have used up their budget.
    BreakpointsRanOut,
    /// A program could get no breakpoints, because its functions are unknown or its code cannot be
    /// changed.
    OpaqueCode,
    /// The case is in the scene of this write of a journey.
    Scene(String),
    /// The case has sent one of a journey's writes.
    Sent {
        /// Its name.
        write: String,
        /// How the case has ended. The ledger fills this in.
        result: CaseResult,
    },
    /// The case differs from the serial runs only in successful replies, and the test accepts that.
    RepliesDiffer {
        /// The case's requests, as a signature would have them.
        requests: String,
        /// The lines that show the difference.
        quote: String,
    },
    /// The case has had a failover, and its longest took this many milliseconds.
    Failover(u64),
    /// A member has left its cluster, and has joined it again.
    Replaced,
    /// A member has left, and the test has no way for it to join.
    Removed,
    /// A change of the members has kept failing after the heal, as this text says.
    Unreplaced(String),
    /// The test has asked its servers for digests of their data.
    Digests {
        /// Whether at least two servers have printed one.
        are_compared: bool,
    },
    /// A cluster's command has given an output that did not count as a success.
    Uncounted(UncountedOutput),
    /// A cluster's command has run before the first fault of the case.
    CalmRuns {
        /// Its key in the file.
        command: String,
        /// The number of its runs.
        runs: u32,
    },
    /// The machines of this group have sent each other data.
    Replicates(String),
    /// A machine has stayed down after damage to its disk, which `may_lose` allows.
    Lost {
        /// The name of its group.
        group: String,
        /// How it has failed.
        quote: String,
    },
    /// A setting had this value.
    Varied {
        /// The setting's name.
        name: String,
        /// The value's text.
        value: String,
    },
    /// A server may be stuck, but this operation also waits without faults, for an unknown reason.
    MayWait(String),
    /// Operations of this shape work on no server, and may need a machine that is lost or has left.
    MayNeedLost(String),
    /// The service ends with only errors, but each operation also gets some without faults.
    MayRefuse,
    /// The case has had this variation.
    Variation(Variation),
    /// A machine has made a claim for an invariant.
    Invariant {
        /// The invariant's name.
        name: String,
        /// Whether the claim was compared with an earlier one that could have contradicted it.
        is_compared: bool,
    },
    /// The case's failure matches an entry of `ignore` or `--except`.
    Matched {
        /// The entry's position among all.
        entry: usize,
        /// Whether that has left the case unchecked.
        hides_checks: bool,
    },
    /// A connection has carried HTTP or TLS.
    Http(HttpLink),
    /// A run without faults has reached this call site of the sweep.
    Site(String),
    /// The case's fault has hit this call site.
    SiteHit(String),
    /// The clients made no call for this many seconds.
    QuietGap(u64),
}

/// A way in which the cases of a Rust test differ, besides their faults and their settings.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Variation {
    /// The nodes have tokio's multi-thread runtime, although the test has not chosen a flavor.
    MultiThread,
    /// The nodes see events late, and their tasks yield even at an `await` whose future is ready.
    BusyNode,
    /// The delay of a client's crash counts from when it sends its request, and not from the start
    /// of its call.
    EarlyHangUp,
}

impl Variation {
    pub(crate) const ALL: [Self; 3] = [Self::MultiThread, Self::BusyNode, Self::EarlyHangUp];

    /// Returns its name in reports.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::MultiThread => "the multi-thread runtime",
            Self::BusyNode => "busy nodes",
            Self::EarlyHangUp => "hang-ups right after a request",
        }
    }
}

/// How a case has ended, worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum CaseResult {
    /// It has failed.
    Violated,
    /// It has no verdict, or has checked nothing.
    Unknown,
    /// It has a known failure.
    Ignored,
    /// It has a [`Fact::RepliesDiffer`].
    Warning,
    /// It has passed.
    Holds,
}

impl Fact {
    /// Returns whether two unequal facts count as one, because they differ only in their examples,
    /// or in the counts and line numbers that end a checker's notes.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let subject =
            |text| str::split(text, ' ').take_while(|word| !word.starts_with(char::is_numeric));
        match (self, other) {
            (Self::Unchecked(a), Self::Unchecked(b)) | (Self::Assumed(a), Self::Assumed(b)) => {
                subject(a).eq(subject(b))
            }
            (Self::FailedRequest { request: a, .. }, Self::FailedRequest { request: b, .. }) => {
                a == b
            }
            (Self::MayWait(_), Self::MayWait(_)) => true,
            (Self::Unreplaced(_), Self::Unreplaced(_)) => true,
            (Self::Uncounted(a), Self::Uncounted(b)) => a.is_like(b),
            (Self::Lost { group: a, .. }, Self::Lost { group: b, .. }) => a == b,
            (Self::RepliesDiffer { requests: a, .. }, Self::RepliesDiffer { requests: b, .. }) => {
                a == b
            }
            (
                Self::UnfamiliarReply { request, ordinal, .. },
                Self::UnfamiliarReply { request: other_request, ordinal: other_ordinal, .. },
            ) => request == other_request && ordinal == other_ordinal,
            _ => false,
        }
    }

    /// Returns the text of the assumption that this fact records, if it records one.
    pub(crate) fn assumption(&self) -> Option<String> {
        match self {
            Self::Assumed(text) => Some(text.clone()),
            Self::Unsimulated(call, error) => {
                Some(format!("{call} is not simulated, and fails with {error}"))
            }
            _ => None,
        }
    }

    /// Returns the text that may quote the system under test, so that secrets in it can be masked.
    pub fn text_mut(&mut self) -> Option<&mut String> {
        use Fact::*;
        match self {
            Unchecked(text)
            | Assumed(text)
            | Unsimulated(text, _)
            | Unjudged(text)
            | Required(text)
            | Buggify(text)
            | Fallback(text)
            | UnreachedFile(text)
            | DamagedNote(text)
            | Unreachable(text)
            | KeepsExiting(text)
            | UnclearFailure(text)
            | LastingRefusal(text)
            | CalmLastingRefusal(text)
            | Duplicated(text)
            | Note(text)
            | Serial(text)
            | SerialMask(text)
            | Masked(text)
            | UnfamiliarReply { example: text, .. }
            | FailedRequest { quote: text, .. }
            | RepliesDiffer { quote: text, .. }
            | Lost { quote: text, .. }
            | Invariant { name: text, .. }
            | Uncounted(UncountedOutput { example: text, .. })
            | MayWait(text)
            | MayNeedLost(text)
            | Doubtful { text, .. }
            | UnexplainedRefusal(Refusal { function: text, .. })
            | UnexplainedError(Refusal { function: text, .. })
            | CalmRefusal(Refusal { function: text, .. })
            | Unreplaced(text)
            | Site(text)
            | SiteHit(text)
            | Suspect(text)
            | Warning(text) => Some(text),
            SlowRecovery
            | NoSerialMask
            | UnjudgedHistory
            | Effect
            | ScriptedFault
            | Unanswered
            | IoError
            | Traffic
            | Program
            | Closure
            | Static { .. }
            | Ignored
            | MayRefuse
            | SkippedProbe
            | Skipped
            | Undecided
            | HardHistory
            | Drawn(_)
            | Hit(_)
            | Available
            | UnaskedRecovery
            | Canceled
            | SlowState
            | LateReading
            | Preempted
            | LongPreemption
            | Stepped
            | SingleStepped
            | Breakpoints { .. }
            | Planned
            | BreakpointsRanOut
            | OpaqueCode
            | Scene(_)
            | Sent { .. }
            | Matched { .. }
            | Varied { .. }
            | Variation(_)
            | Failover(_)
            | QuietGap(_)
            | Replaced
            | Removed
            | Digests { .. }
            | CalmRuns { .. }
            | Replicates(_)
            | Http(_)
            | Swept(_) => None,
        }
    }
}

/// Reads a case's facts, without those of earlier releases that no rule needs any more.
pub(super) fn load<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeSet<Fact>, D::Error> {
    #[derive(Deserialize)]
    enum Retired {
        DiskWrite,
        StrayWrite(IgnoredAny),
    }

    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Stored {
        Current(Fact),
        Retired(Retired),
    }

    let current = |stored| match stored {
        Stored::Current(fact) => Some(fact),
        Stored::Retired(Retired::DiskWrite | Retired::StrayWrite(_)) => None,
    };
    Ok(Vec::<Stored>::deserialize(from)?.into_iter().filter_map(current).collect())
}

/// Returns the lines to add to the message of a run that has failed with these facts.
pub(crate) fn suspects(facts: &BTreeSet<Fact>) -> String {
    let line = |fact: &Fact| match fact {
        Fact::Suspect(text) => checkers::field!("note", "{text}").below(),
        _ => String::new(),
    };
    facts.iter().map(line).collect()
}

#[test]
fn retired_facts_are_dropped_and_unknown_ones_refused() {
    let read = |text| load(&mut serde_json::Deserializer::from_str(text)).ok();

    let stored = r#"["DiskWrite", {"StrayWrite": "/tmp/log"}, {"Hit": "crash"}]"#;
    assert_eq!(read(stored), Some([Fact::Hit(FaultKind::Crash)].into()));
    assert_eq!(read(r#"["Novel"]"#), None);
}
