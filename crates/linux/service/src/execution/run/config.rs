//! Chooses the kernel's settings for a case.
//!
//! A saved case must run as it did when it was saved. So each change of the kernel's behavior has a
//! [`Rule`], and a case that predates the rule gets the old behavior.

use crate::execution::secrets::Secrets;
use crate::job::Job;
use crate::protocol::{Detail, Shown};
use crate::scenario::config::{Rule, Settings};
use crate::scenario::starts;
use kernel::Config;
use std::time::Duration;

/// Returns the settings with which the kernel starts a job.
pub(super) fn configure(
    Job { case, options, detail, deadline, snapshots, .. }: &Job,
    shown: &Shown,
) -> Config {
    let start = starts::of(case);
    let settings = Settings::of(&case.nodes);

    // A system must start without faults, and a start that several cases share must not depend on
    // one of them. Both begin with the defaults, and get the case's network and sync time once the
    // machines have started.
    let (network, sync) = match options.client_kind.is_system() || start.is_some() {
        true => Default::default(),
        false => (case.network.clone(), case.sync),
    };

    Config {
        seed: start.and_then(|start| start.seed).unwrap_or(case.seed.0),
        network,
        sync,
        call_time: settings.call_time_ns.map(|time| Duration::from_nanos(time.into())),
        deadline: *deadline,
        backtraces: *detail == Detail::Sources,
        snapshots: snapshots.is_some(),
        // Only a run under a debugger has no deadline.
        real_threads: deadline.is_none(),
        // A system formats message texts at once: the secrets to mask grow during its run, and the
        // formatting is cheap compared with running its programs.
        defers_texts: !options.client_kind.is_system() && settings.follows(Rule::DeferredTexts),
        logs_effects: true,
        logs_locked_reads: options.requests.is_some() && settings.follows(Rule::LockedReads),
        echo: shown.echo,
        strace: shown.strace.clone(),
        mask: Secrets::for_kernel(options),
        label_mask: Some(Secrets::for_labels(options, settings)),
        is_old_case: !settings.follows(Rule::StableLabels),
        exact_sleeps: !settings.follows(Rule::TimerSlack),
        growing_slack: !settings.follows(Rule::SingleSlack),
        lacks_aio: !settings.follows(Rule::Aio),
        blocking_aio: !settings.follows(Rule::QueuedAio),
        lacks_aio_probes: !settings.follows(Rule::AioProbes),
        steps_each_round: !settings.follows(Rule::WholeStrings),
        locks_only_files: !settings.follows(Rule::LocksOnPipes),
        date: settings.start_date(options.resumes_at),
        unsimulated: options.unsimulated,
        ..Config::default()
    }
}
