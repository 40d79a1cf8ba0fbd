//! A machine's configuration in a case: its name, its thread preemptions, its `buggify` sites and
//! its disk's behavior.

mod preemption;
mod races;
mod saved;

pub(crate) use preemption::{Access, Place, Preemption, Surroundings};
pub(crate) use races::{Breakpoints, Picker};

use super::{Service, ServiceCase};
use node::{Rng, mix};
use serde::{Deserialize, Serialize};
use world::parts::{DiskModel, IoError, Stepping, Syscall};

/// The salt that makes this module's random choices independent of other uses of the case's seed.
const KEY: u64 = u64::from_be_bytes(*b"machines");

/// How often a `buggify` site fires, per mille. A case draws one rate for each site, so half of the
/// sites are off.
const FIRING_RATES: [u16; 8] = [0, 0, 0, 0, 20, 250, 250, 750];
/// The mean numbers of system calls between random preemptions, of which a case draws one.
const PREEMPTION_GAPS: [u32; 5] = [4, 8, 16, 50, 200];
/// The most I/O errors that a case places on one machine.
const MAX_IO_ERRORS: u64 = 3;

/// The name of a group of machines.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Name(pub String);

/// A machine's configuration. If its choices are the defaults, only its name is saved.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "saved::Saved", into = "saved::Saved")]
pub struct Config {
    pub(crate) name: Name,
    pub(crate) choices: Choices,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A machine's nondeterministic choices: its thread preemptions, the `buggify` calls that fire, and
/// its disk's behavior.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Choices {
    /// If set, threads are preempted at random, on average once per this many system calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) preempt_one_in: Option<u32>,
    /// Whether the machine is slow until the heal: its threads are often preempted, and for long.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) slow: bool,
    /// Whether the machine is [busy](super::variations) until the heal.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) busy: bool,
    /// If set, a few random preemptions last up to 256 ms. A larger value makes them rarer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) long_preemption_rarity: Option<u32>,
    /// The alternative to `long_preemption_rarity`. If set, each thread has a shorter preemption
    /// after this many system calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) long_preemption_period: Option<u32>,
    /// If set, the machine's threads can be preempted at atomics and locks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) breakpoints: Option<Breakpoints>,
    /// The alternative to `breakpoints`. If set, the threads are single-stepped, and preempted
    /// after random instructions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) stepping: Option<Stepping>,
    /// Explicit preemptions. The first machine's list also holds the preemptions of the clients'
    /// threads.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) preempt: Vec<Preemption>,
    /// If set, `buggify` sites fire at random, with this seed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) buggify_seed: Option<u32>,
    /// The `buggify` calls that fire regardless of `buggify_seed`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) buggify: Vec<Firing>,
    /// The guarantees of the machine's disk.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) disk: DiskModel,
    /// Whether the pages of a failed sync leave the cache at once.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) evict: bool,
    /// If set, this seed picks which unsynced writes each power loss discards, favoring outcomes
    /// that tend to expose bugs. If neither this nor `lost` is set, a random part of each file's
    /// changes survives.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) loss_seed: Option<u32>,
    /// Whether power losses discard all unsynced writes, unless `lost` is set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) loses_all: bool,
    /// If set, power losses discard only these writes, and those that depend on them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lost: Option<Vec<LostWrite>>,
    /// The system calls that fail.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) io_errors: Vec<PlacedError>,
}

/// An unsynced write that a power loss discards.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LostWrite {
    /// The id of the fault that cuts the power.
    pub(crate) fault: u32,
    /// The path of its file, relative to the disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) file: Option<String>,
    /// The write's position, from 0, among the unsynced writes of `file`, or of the whole disk if
    /// `file` is `None`.
    pub(crate) write: u32,
    /// How many of its leading sectors survive.
    pub(crate) sectors: u32,
}

/// An I/O error at one of a machine's system calls.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PlacedError {
    /// The id of a client's call. `nth` counts system calls from the start of that call, or from
    /// the machine's first boot if this is `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) since_call: Option<u32>,
    pub(crate) syscall: Syscall,
    pub(crate) nth: u32,
    pub(crate) error: IoError,
}

impl From<Name> for Config {
    fn from(name: Name) -> Self {
        Self { name, choices: Choices::default() }
    }
}

impl Config {
    /// Removes the machine's I/O errors and random choices. Keeps its disk model.
    pub(crate) fn remove_faults(&mut self) {
        self.choices = Choices { disk: self.choices.disk, ..Choices::default() };
    }
}

/// Selects the calls of one `buggify` site that return `true`: either one call, or all of them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Firing {
    pub(crate) site: String,
    /// The call, counted from 1 across restarts of the machine's process. `None` means every call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) nth: Option<u32>,
}

impl Choices {
    pub(crate) fn stop_preempting(&mut self) {
        self.preempt_one_in = None;
        self.slow = false;
        self.preempt = Vec::new();
        self.long_preemption_rarity = None;
        self.long_preemption_period = None;
        self.stepping = None;
        self.breakpoints = None;
    }

    pub(crate) fn preempts_at_random(&self) -> bool {
        self.preempt_one_in.is_some()
            || self.slow
            || self.stepping.is_some()
            || self.breakpoints.is_some_and(|breakpoints| breakpoints.picker.is_some())
            || self.long_preemption_rarity.or(self.long_preemption_period).is_some()
    }

    /// Returns whether the `nth` call of a site fires, in the case with this seed.
    ///
    /// A site is enabled on all machines or on none. The result does not depend on any other site
    /// or call, so it stays the same when the shrinker removes those.
    pub(crate) fn fires(&self, seed: u64, site: &str, nth: u32) -> bool {
        let listed =
            |firing: &Firing| firing.site == site && firing.nth.is_none_or(|listed| listed == nth);
        self.buggify.iter().any(listed)
            || self.buggify_seed.is_some_and(|own| {
                let key = site.bytes().fold(seed ^ KEY, |key, byte| mix(key, byte.into()));
                let per_mille =
                    FIRING_RATES[Rng::new(key).below(FIRING_RATES.len() as u64) as usize];
                Rng::at(key, [own.into(), nth.into()]).per_mille(per_mille)
            })
    }
}

/// Turns on preemption in half of the cases, and `buggify` in three quarters.
pub(super) fn draw_choices(nodes: &mut [Config], seed: u64) {
    let mut rng = Rng::new(mix(seed, KEY));
    let preempts = rng.below(2) == 0;
    let buggifies = rng.below(4) > 0;
    let one_in = PREEMPTION_GAPS[rng.below(PREEMPTION_GAPS.len() as u64) as usize];
    for Config { choices, .. } in nodes {
        choices.preempt_one_in = preempts.then_some(one_in);
        choices.buggify_seed = buggifies.then(|| rng.below(1 << 16) as u32);
    }
}

/// Chooses how disks lose data, and places the I/O errors that the options ask for.
pub(super) fn draw_disks(case: &mut ServiceCase, service: &Service) {
    use Syscall::{Create, Open, Read, Rename, Sync, Unlink, Write};
    const SYSCALLS: [Syscall; 10] =
        [Open, Read, Read, Write, Write, Write, Sync, Create, Rename, Unlink];
    let rng = &mut Rng::new(mix(case.seed.0, !KEY));
    let calls: Vec<u32> =
        case.calls.iter().filter(|call| call.at < case.heal_at).map(|call| call.id).collect();
    let evict = Rng::at(case.seed.0, [KEY, 0]).below(2) == 0;
    let test = &service.test;
    for Config { name, choices, .. } in &mut case.nodes {
        let has_errors =
            test.machines.io_errors && service.group(name).is_some_and(|group| group.has_io_errors);
        choices.disk = test.machines.disk;
        choices.evict = evict;
        choices.loss_seed = (rng.below(4) > 0).then(|| rng.below(1 << 16) as u32);

        let error_count = if has_errors { rng.below(MAX_IO_ERRORS + 1) } else { 0 };
        for _ in 0..error_count {
            let syscall = SYSCALLS[rng.below(SYSCALLS.len() as u64) as usize];
            let error = syscall.errors()[rng.below(syscall.errors().len() as u64) as usize];

            // One index past the calls stands for the machine's first boot.
            let since_call = calls.get(rng.below(calls.len() as u64 + 1) as usize).copied();
            let reach = [1, 2, 8][rng.below(3) as usize];
            let nth = 1 + rng.below(reach) as u32;
            choices.io_errors.push(PlacedError { since_call, syscall, nth, error });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configuration_without_choices_is_a_name() {
        let plain: Config = serde_json::from_str("\"server\"").expect("a name");
        assert_eq!(plain, Name("server".into()).into());
        assert_eq!(serde_json::to_string(&plain).expect("text"), "\"server\"");
        assert!(serde_json::from_str::<Config>(r#"{"name":"a","choices":{"x":1}}"#).is_err());
    }
}
