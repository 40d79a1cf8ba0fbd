//! Reads and writes the settings that apply to a whole case, and not to one of its machines.
//!
//! A saved case must replay under the rules with which it was found. So newer behavior is a
//! setting that new cases turn on, and a file that omits it gets the old behavior.
//!
//! [`world::Case`] is released and exhaustive, and cannot gain a field. A file therefore stores the
//! settings in its first machine's [`Config`], some in `choices` and the rest in `case`. The case's
//! *anchors*, which tie faults and calls to events, are there too. No other module knows that.

use super::{Anchor, Config, Rule, Start, is_default};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The settings of a case. The default is that of the oldest cases.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Settings {
    /// The revision of the [rules](Rule) under which the case was generated.
    pub(crate) revision: u32,
    /// Whether calls start at their exact times. In older cases they wait for the next millisecond
    /// of their client's timer.
    pub(crate) exact_calls: bool,
    /// Whether client programs go at their own pace after their first call.
    pub(crate) unpaced: bool,
    /// The startup that the case shares with others.
    /// Without this, the case's seed and faults apply from the first moment.
    pub(crate) start: Option<Start>,
    /// How many seconds a system gets to answer again after the heal. With `None`, it is not
    /// required to answer.
    pub(crate) extra_wait_s: Option<u32>,
    /// How long the recovery phase watches a system in which no supervised machine has restarted.
    /// Without this, the case has no such phase.
    pub(crate) watch_s: Option<u32>,
    /// Whether programs resolve names through DNS instead of `/etc/hosts`.
    pub(crate) name_server: bool,
    /// Whether a closure with two versions keeps its version when it crashes.
    pub(crate) pins_versions: bool,
    /// Whether the disks are prepared with this case's values of the varied settings.
    pub(crate) varies_disks: bool,
    /// Whether services start as soon as their *plain* dependencies have started. Those are the
    /// dependencies that only have to start, not to become healthy.
    pub(crate) eager: bool,
    /// When the wall clocks start, in seconds since 1970.
    pub(crate) date: Option<u64>,
    /// An offset in seconds that is added to the wall clocks' start. Only the alternative start of
    /// serial runs sets it.
    pub(crate) date_delay_s: Option<u64>,
    /// Whether the test is its own client.
    pub(crate) solo: bool,
    /// How long a system call takes, unless that is the kernel's default.
    pub(crate) call_time_ns: Option<u32>,
    /// Whether closures have tokio's multi-thread runtime, unless the test chooses a flavor.
    pub(crate) multi_thread: bool,
    /// Whether the time of a client's crash counts from its call's first send.
    pub(crate) hangs_up_early: bool,
}

/// The settings that a file has outside the first machine's choices.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct SavedSettings {
    #[serde(skip_serializing_if = "is_default")]
    revision: u32,
    #[serde(skip_serializing_if = "is_default")]
    extra_wait_s: Option<u32>,
    #[serde(skip_serializing_if = "is_default")]
    watch_s: Option<u32>,
    #[serde(skip_serializing_if = "is_default")]
    name_server: bool,
    #[serde(skip_serializing_if = "is_default")]
    pins_versions: bool,
    #[serde(skip_serializing_if = "is_default")]
    varies_disks: bool,
    #[serde(skip_serializing_if = "is_default")]
    eager: bool,
    #[serde(skip_serializing_if = "is_default")]
    date: Option<u64>,
    #[serde(skip_serializing_if = "is_default")]
    date_delay_s: Option<u64>,
    #[serde(skip_serializing_if = "is_default")]
    solo: bool,
    #[serde(skip_serializing_if = "is_default")]
    call_time_ns: Option<u32>,
    #[serde(skip_serializing_if = "is_default")]
    multi_thread: bool,
    #[serde(skip_serializing_if = "is_default")]
    hangs_up_early: bool,
    /// Has no effect. Some saved cases and shard results have this key, and must still open.
    #[serde(skip_serializing_if = "is_default")]
    shortcuts: bool,
}

impl Settings {
    /// Returns whether the case was drawn under a rule.
    pub(crate) fn follows(self, rule: Rule) -> bool {
        self.revision >= rule.first_revision()
    }

    /// Returns the settings of the case with these machines.
    pub(crate) fn of(nodes: &[Config]) -> Self {
        let Some(Config { choices, case, .. }) = nodes.first() else { return Self::default() };

        Self {
            exact_calls: choices.exact_calls,
            unpaced: choices.unpaced,
            start: choices.start,
            revision: case.revision,
            extra_wait_s: case.extra_wait_s,
            watch_s: case.watch_s,
            name_server: case.name_server,
            pins_versions: case.pins_versions,
            varies_disks: case.varies_disks,
            eager: case.eager,
            date: case.date,
            date_delay_s: case.date_delay_s,
            solo: case.solo,
            call_time_ns: case.call_time_ns,
            multi_thread: case.multi_thread,
            hangs_up_early: case.hangs_up_early,
        }
    }

    /// Returns when the wall clocks start, unless that is the kernel's default. A prepared system
    /// `resumes_at` a date of its own.
    pub(crate) fn start_date(self, resumes_at: Option<u64>) -> Option<u64> {
        let date = resumes_at.or(self.date);
        let Some(delay) = self.date_delay_s else { return date };

        let default = Duration::from_nanos(world::Clock::default().wall(0)).as_secs();
        Some(date.unwrap_or(default).saturating_add(delay))
    }

    /// Changes the settings of the case with these machines. Without a machine, nothing is stored.
    pub(crate) fn update(nodes: &mut [Config], change: impl FnOnce(&mut Self)) {
        let mut settings = Self::of(nodes);
        change(&mut settings);

        let Some(Config { choices, case, .. }) = nodes.first_mut() else { return };
        choices.exact_calls = settings.exact_calls;
        choices.unpaced = settings.unpaced;
        choices.start = settings.start;
        *case = SavedSettings {
            revision: settings.revision,
            extra_wait_s: settings.extra_wait_s,
            watch_s: settings.watch_s,
            name_server: settings.name_server,
            pins_versions: settings.pins_versions,
            varies_disks: settings.varies_disks,
            eager: settings.eager,
            date: settings.date,
            date_delay_s: settings.date_delay_s,
            solo: settings.solo,
            call_time_ns: settings.call_time_ns,
            multi_thread: settings.multi_thread,
            hangs_up_early: settings.hangs_up_early,
            shortcuts: false,
        };
    }
}

/// Returns the anchors of a case, including those that have no effect.
pub(crate) fn anchors(nodes: &[Config]) -> &[Anchor] {
    nodes.first().map_or(&[], |first| &first.anchors)
}

/// Replaces the anchors of a case.
pub(crate) fn set_anchors(nodes: &mut [Config], anchors: Vec<Anchor>) {
    if let Some(first) = nodes.first_mut() {
        first.anchors = anchors;
    }
}

pub(crate) fn scene(nodes: &[Config]) -> Option<&str> {
    nodes.first()?.scene.as_deref()
}

pub(crate) fn set_scene_of(nodes: &mut [Config], scene: Option<&str>) {
    if let Some(first) = nodes.first_mut() {
        first.scene = scene.map(str::to_owned);
    }
}

/// Returns the values that a case gives to the settings that [vary](crate::scenario::vary).
pub(crate) fn values(nodes: &[Config]) -> &BTreeMap<String, String> {
    static NONE: BTreeMap<String, String> = BTreeMap::new();
    nodes.first().map_or(&NONE, |first| &first.vary)
}

pub(crate) fn set_values(nodes: &mut [Config], values: BTreeMap<String, String>) {
    if let Some(first) = nodes.first_mut() {
        first.vary = values;
    }
}

/// Copies everything that applies to the whole case from the `old` machines, after they have been
/// rearranged into `nodes`.
pub(crate) fn inherit(nodes: &mut [Config], old: &[Config]) {
    Settings::update(nodes, |settings| *settings = Settings::of(old));
    set_anchors(nodes, anchors(old).to_vec());
    set_scene_of(nodes, scene(old));
    set_values(nodes, values(old).clone());
}

#[cfg(test)]
mod tests {
    use super::*;

    fn machine(case: &str) -> Config {
        toml::from_str(&format!("name = 'web'\ncase = {{ {case} }}")).expect("a machine")
    }

    #[test]
    fn the_key_shortcuts_is_read_and_changes_no_setting() {
        let mut old = [machine("revision = 2, shortcuts = true")];
        let new = [machine("revision = 2")];
        assert_eq!(Settings::of(&old), Settings::of(&new));

        let text = toml::to_string(&old[0]).expect("text");
        assert_eq!(toml::from_str::<Config>(&text).expect("a machine"), old[0]);

        // Values derived from an old case, such as its start, must equal those of a new case.
        Settings::update(&mut old, |_| {});
        assert_eq!(old, new);
    }
}
