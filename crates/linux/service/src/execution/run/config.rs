//! Chooses the kernel's settings for a case.

use crate::execution::secrets::{Secrets, mask_label};
use crate::execution::state::stops;
use crate::job::Job;
use crate::protocol::{Detail, Shown};
use crate::scenario::starts;
use crate::test::{NOON, Test};
use kernel::Config;
use std::time::Duration;
use world::case::Settings;

/// Returns the settings with which the kernel starts a job.
pub(super) fn configure(
    Job { case, test, detail, deadline, snapshots, .. }: &Job,
    shown: &Shown,
) -> Config {
    let start = starts::of(case);
    let settings = &case.settings;

    // A system must start without faults, and a start that several cases share must not depend on
    // one of them. Both begin with the defaults, and get the case's network and sync time once the
    // machines have started.
    let (network, sync) = match test.awaits_startup() || start.is_some() {
        true => Default::default(),
        false => (case.network.clone(), case.sync),
    };

    Config {
        seed: start.and_then(|start| start.seed).unwrap_or(case.seed.0),
        network,
        sync,
        call_time: settings.call_time_ns.map(|time| Duration::from_nanos(time.into())),
        deadline: *deadline,
        deadline_option: Some(test.policy().deadline_option),
        backtraces: *detail == Detail::Sources,
        snapshots: snapshots.is_some(),
        // Only a run under a debugger has no deadline.
        real_threads: deadline.is_none(),
        defers_texts: test.policy().trace.defers_texts,
        logs_effects: true,
        on_record: Some(stops::at_record),
        logs_locked_reads: test.requests().is_some(),
        echo: shown.echo,
        strace: shown.strace.clone(),
        mask: Secrets::for_kernel(test),
        label_mask: Some(mask_label),
        date: Some(start_date(settings, test)),
        unsimulated: test.machines.unsimulated.clone(),
        ..Config::default()
    }
}

/// Returns when the wall clocks start. A test with prepared disks resumes at the date at which they
/// were complete.
fn start_date(settings: &Settings, test: &Test) -> u64 {
    let date = test.preparation.resumes_at.or(settings.date).unwrap_or(NOON);
    date.saturating_add(settings.date_delay_s.unwrap_or(0))
}
