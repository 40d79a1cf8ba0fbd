//! The table of the rules that have changed how cases run.
//!
//! A saved case must replay as it ran when it was found. So each case stores a *revision*, and
//! follows only the rules that existed by then. Code asks [`follows`](super::Settings::follows),
//! and never compares revisions itself.
//!
//! The rules use these terms. An *effect* is a system call that others can observe, and anchors
//! find it by its *label*, so a change to labels needs a rule. A *late reading* reads the system's
//! state again long after the faults. A *patient run* is a rerun that gives the system more time to
//! recover.
//!
//! To change how cases run, add a [`Rule`] with the revision after the last released one, and raise
//! [`REVISION`] to that. Never change the revision of a released rule.

/// The revision of new cases.
pub(crate) const REVISION: u32 = 7;

/// A change in how cases run. Those that were saved before it keep the old behavior.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rule {
    /// Compose services restart and get healthy as under Docker. Before, they had no life cycle.
    DockerLifecycle,
    /// A long wait for a machine polls at growing intervals. Before, the interval was constant.
    SlowingPolls,
    /// An effect's label has no length byte. The kernel's flag for that also makes each machine
    /// rotate a name's addresses by itself, and speeds up a loop that reads a clock.
    StableLabels,
    /// An effect's label has no value from `.env`.
    MaskedDotenv,

    /// An effect's label has no secret that the test declares, and no password of an inline `AUTH`.
    MaskedLogins,
    /// `[requests]` reads the state again long after the faults, empties pools, and keeps the
    /// setup's writes whole. Before, it had a fixed number of attempts after the faults.
    LateReadings,
    /// `[requests]` reports the failure of its patient run. Before, it reported that of the case's
    /// first run.
    PatientReports,
    /// `[requests]` checks recovery even if the replies differ.
    RecoveryPastReplies,
    /// `available_during` holds for `[requests]` from the first request on.
    AvailableRequests,
    /// The commands of `[requests]` are not preempted at random.
    UnpreemptedCommands,

    /// A program's short sleeps have timer slack. Before, they ended on time.
    TimerSlack,
    /// Asynchronous I/O exists. Before, `io_setup` failed with `ENOSYS`.
    Aio,

    /// All clients of `[requests]` have one address. Before, each had its own.
    SharedClientAddress,
    /// In `[requests]`, a read under a lock is an effect. Before, no read was.
    LockedReads,
    /// `[requests]` repeats a request only after the late reading. It also repeats links, and
    /// renews sessions.
    RepeatsAfterReading,
    /// An effect's label omits any credential that the run has seen. A journey's labels always did.
    MaskedCredentials,

    /// A cluster's commands are sampled on every server, and an update whose output matches no
    /// sample is read back. Before, there was one sample.
    SamplesEveryServer,
    /// A sleep gets its timer slack once. Before, consecutive ones got it up to 16 times.
    SingleSlack,
    /// Every kind of descriptor can be locked. Before, a test could assume an error for that.
    LocksOnPipes,
    /// Syncs and direct overwrites complete after `io_submit` has returned. Before, they blocked
    /// it, and every write with `RWF_NOWAIT` failed.
    QueuedAio,
    /// `IOCB_CMD_POLL` and `/proc/sys/fs/aio-*` exist.
    AioProbes,
    /// A Rust test's digest has only the bytes of short messages. Before, it had their texts too.
    DeferredTexts,

    /// A Rust test's servers must answer again, and close the connections that clients have left.
    FinalChecks,

    /// A repeated string instruction counts as one step. Before, each iteration did.
    WholeStrings,
    /// A replay searches for a preemption that an edit has moved, instead of reporting drift.
    AnchoredPreemptions,
    /// A system's machines get `TRIBUNAL_MEMBERS`, which moves their stacks.
    MemberNames,
}

impl Rule {
    /// Returns the oldest revision whose cases follow the rule.
    pub(super) fn first_revision(self) -> u32 {
        match self {
            Self::DockerLifecycle
            | Self::SlowingPolls
            | Self::StableLabels
            | Self::MaskedDotenv => 1,
            Self::MaskedLogins
            | Self::LateReadings
            | Self::PatientReports
            | Self::RecoveryPastReplies
            | Self::AvailableRequests
            | Self::UnpreemptedCommands => 2,
            Self::TimerSlack | Self::Aio => 3,
            Self::SharedClientAddress
            | Self::LockedReads
            | Self::RepeatsAfterReading
            | Self::MaskedCredentials => 4,
            Self::SamplesEveryServer
            | Self::SingleSlack
            | Self::LocksOnPipes
            | Self::QueuedAio
            | Self::AioProbes
            | Self::DeferredTexts => 5,
            Self::FinalChecks => 6,
            Self::WholeStrings | Self::AnchoredPreemptions | Self::MemberNames => 7,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Settings;
    use super::Rule::*;
    use super::*;

    /// The rules that each revision has added, from revision 1 on.
    const ADDED: [&[Rule]; REVISION as usize] = [
        &[DockerLifecycle, SlowingPolls, StableLabels, MaskedDotenv],
        &[
            MaskedLogins,
            LateReadings,
            PatientReports,
            RecoveryPastReplies,
            AvailableRequests,
            UnpreemptedCommands,
        ],
        &[TimerSlack, Aio],
        &[SharedClientAddress, LockedReads, RepeatsAfterReading, MaskedCredentials],
        &[SamplesEveryServer, SingleSlack, LocksOnPipes, QueuedAio, AioProbes, DeferredTexts],
        &[FinalChecks],
        &[WholeStrings, AnchoredPreemptions, MemberNames],
    ];

    #[test]
    fn a_case_follows_the_rules_up_to_its_revision() {
        for revision in 0..=REVISION {
            let settings = Settings { revision, ..Settings::default() };
            let (followed, later) = ADDED.split_at(revision as usize);

            for rule in followed.concat() {
                assert!(settings.follows(rule), "{rule:?} in revision {revision}");
            }
            for rule in later.concat() {
                assert!(!settings.follows(rule), "{rule:?} in revision {revision}");
            }
        }
    }
}
