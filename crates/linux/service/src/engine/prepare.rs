//! Prepares a test's disks: runs the setup steps whose files every case starts from.
//!
//! The steps run in a helper process, a new instance of the test's own program, and only their
//! results and the disks come back. They leave no other state behind, so the runs that follow are
//! the same whether the disks are new or come from a cache.
//!
//! A system's step may read a setting whose value varies between cases, and only running the step
//! shows whether it does. So the steps run again for each other value of the setting. If that
//! changes a disk, the results are kept as *variants* of the disks, and a case starts from the
//! variant that matches its own values.

use super::Limits;
use crate::execution;
use crate::protocol::{Opening, Prepared};
use crate::scenario::FirstRun;
use crate::test::{Test, Varied};
use process_pool::test_program::{Role, TestProgram};
use serde::de::DeserializeOwned;
use std::process::Stdio;
use std::time::Duration;

/// The longest wait for the helper, which has a deadline of its own.
const SETUP_TIME: Duration = Duration::from_secs(24 * 60 * 60);
/// The most combinations of values that get their own disks. Each costs a run of all steps.
const MAX_VARIANTS: usize = 32;

/// A combination of values for which the disks have been prepared.
struct Variant {
    /// The index of the value of each setting so far.
    values: Vec<usize>,
    /// The name of each disk.
    names: Vec<String>,
    /// The hash of each disk.
    hashes: Vec<u64>,
}

/// The disks from one run of the steps.
struct Disks {
    hashes: Vec<u64>,
    /// All of them, encoded.
    bytes: Vec<u8>,
}

/// Runs the steps that prepare a test's disks, and returns their results and the encoded disks.
///
/// # Errors
/// If a step fails, or the helper ends without a reply.
pub fn prepare(test: &Test, limits: Option<&Limits>) -> Result<(Prepared, Vec<u8>), String> {
    let name = &test.name;
    let (mut prepared, mut disks) = run_steps(name, limits, &[])?;
    if prepared.names.is_empty() {
        return Ok((prepared, disks));
    }

    let settings = std::mem::take(&mut prepared.varied);
    let mut variants = vec![Variant {
        values: Vec::new(),
        names: prepared.names.clone(),
        hashes: prepared.hashes.clone(),
    }];

    for setting in &settings {
        // A system that is prepared as a whole takes too long to prepare for each value.
        let is_affordable =
            !test.machines.prepares_system && variants.len() * setting.values.len() <= MAX_VARIANTS;
        let mut added = Vec::new();
        if is_affordable {
            let mut run = |values: &[usize]| {
                let (other, bytes) = run_steps(name, limits, values)
                    .map_err(|why| why + &describe(&settings, values))?;
                prepared.add_findings(other.run, &describe(&settings, values));
                Ok(Disks { hashes: other.hashes, bytes })
            };
            added = vary_disks(setting, &variants, &mut disks, &mut run)?;
        } else if setting.values.len() > 1 {
            prepared.unvaried.push(setting.name.clone());
        }

        prepared.names.extend(added.iter().flat_map(|variant| variant.names.clone()));
        // The earlier variants have this setting's usual value, which is its first.
        for variant in &mut variants {
            variant.values.push(0);
        }
        variants.extend(added);
    }
    Ok((prepared, disks))
}

/// Runs the steps for each known variant with each value of `setting` other than its first. If that
/// changes any disk, appends the results to `disks`, and returns them as further variants.
fn vary_disks(
    setting: &Varied,
    known: &[Variant],
    disks: &mut Vec<u8>,
    run: &mut impl FnMut(&[usize]) -> Result<Disks, String>,
) -> Result<Vec<Variant>, String> {
    let mut added = Vec::new();
    let mut joined = disks.clone();
    let mut has_effect = false;
    for base in known {
        for index in 1..setting.values.len() {
            let values = [&base.values[..], &[index]].concat();
            let Disks { hashes, bytes } = run(&values)?;
            has_effect |= hashes != base.hashes;
            joined = execution::join_disks(&joined, &bytes);

            let names = base.names.iter().map(|disk| setting.disk_name(disk, index)).collect();
            added.push(Variant { values, names, hashes });
        }
    }

    if !has_effect {
        return Ok(Vec::new());
    }
    *disks = joined;
    Ok(added)
}

/// Returns the line of a failure's message that lists the settings whose value is not their first.
/// `values` has the index of each setting's value.
fn describe(settings: &[Varied], values: &[usize]) -> String {
    let unusual = settings.iter().zip(values).filter(|(_, index)| **index > 0);
    let texts =
        unusual.map(|(setting, index)| format!("{} = {}", setting.name, setting.values[*index]));
    checkers::field!("settings", "{}", Vec::from_iter(texts).join(", ")).below()
}

impl Prepared {
    /// Adds the host reads and the date of a run with other values, and its failures if there are
    /// none yet. `settings` describes those values for the failures' messages.
    fn add_findings(&mut self, other: FirstRun, settings: &str) {
        let FirstRun { host_reads, date, failures, .. } = &mut self.run;
        *date = other.date.max(*date);
        host_reads.extend(other.host_reads);
        host_reads.sort();
        host_reads.dedup();

        if failures.is_empty() {
            *failures = other.failures;
            failures.iter_mut().for_each(|failure| failure.message += settings);
        }
    }
}

/// Runs the steps once, with the values that have these indices.
fn run_steps(
    name: &str,
    limits: Option<&Limits>,
    values: &[usize],
) -> Result<(Prepared, Vec<u8>), String> {
    let opening = Opening::Prepare {
        images: execution::export_images(),
        deadline: limits.map(|limits| limits.deadline),
        strace: limits.and_then(|limits| limits.strace.clone()),
        values: values.to_vec(),
    };
    ask_helper(name, &opening)
}

/// Records a journey in a helper process. This is for a process that runs a single case, and so has
/// no first run in which to record it.
pub(super) fn record(name: &str, resumes_at: Option<u64>) -> Result<(), String> {
    let stored = execution::store_disks().map_err(|error| error.to_string())?;
    let disks = stored.as_ref().map(|file| (file.names.clone(), file.path.clone()));
    let images = execution::export_images();

    let opening = Opening::Record { disks, images, resumes_at };
    let ((), bytes) = ask_helper(name, &opening)?;
    crate::recording::import(&bytes).map_err(|error| error.to_string())
}

/// Returns the answer of a new helper, and its attachment.
fn ask_helper<T: DeserializeOwned>(name: &str, opening: &Opening) -> Result<(T, Vec<u8>), String> {
    let run_helper = || {
        let mut helper = TestProgram::own(name).start(Role::ForkServer, |command| {
            execution::disable_aslr(command.stderr(Stdio::inherit()))
        })?;
        helper.send(opening, &[])?;
        helper.receive::<Result<T, String>>(SETUP_TIME)
    };

    // The outer error is a failure of the helper, and the inner one a failure of a step.
    let (answer, bytes) = run_helper().map_err(|exit| format!("the setup's process {exit}"))?;
    Ok((answer?, bytes))
}
