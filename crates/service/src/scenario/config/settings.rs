//! The settings of a whole case. The exhaustive [`world::Case`] has no field for them, so a file
//! stores them in its first machine. No other module knows that.

use super::{Anchor, Choices, Config, Start, is_default};
use serde::{Deserialize, Serialize};

/// The settings of a case. The default is that of the oldest cases.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Settings {
    /// The revision of the rules under which it was drawn.
    pub(crate) revision: u32,
    /// Whether calls start at their exact times. In older cases they wait for the next millisecond
    /// of their client's timer.
    pub(crate) exact_calls: bool,
    /// Whether client programs go at their own pace after their first call.
    pub(crate) unpaced: bool,
    /// Without this, the case's seed and faults apply from the first moment.
    pub(crate) start: Option<Start>,
    /// How long a system gets to answer again after the heal. Without this, it need not.
    pub(crate) extra_wait_s: Option<u32>,
    /// How long the recovery phase watches a system in which no supervised machine has restarted.
    /// Without this, the case has no such phase.
    pub(crate) watch_s: Option<u32>,
    /// Whether programs resolve names through DNS, and not through `/etc/hosts`.
    pub(crate) name_server: bool,
    /// Whether a closure with two versions keeps its version when it crashes.
    pub(crate) pins_versions: bool,
    /// Whether services start as soon as their plain dependencies have.
    pub(crate) eager: bool,
    /// When the wall clocks start, in seconds since 1970.
    pub(crate) date: Option<u64>,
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
    eager: bool,
    #[serde(skip_serializing_if = "is_default")]
    date: Option<u64>,
}

impl Settings {
    /// The revision of new cases. Before 1, the labels of effects could contain a length byte or a
    /// value from `.env`, and Compose services had no life cycle.
    pub(crate) const REVISION: u32 = 1;

    pub(crate) fn of(nodes: &[Config]) -> Self {
        let Some(first) = nodes.first() else { return Self::default() };
        let Choices { exact_calls, unpaced, start, .. } = first.choices;
        let SavedSettings {
            revision,
            extra_wait_s,
            watch_s,
            name_server,
            pins_versions,
            eager,
            date,
        } = first.case;
        Self {
            revision,
            exact_calls,
            unpaced,
            start,
            extra_wait_s,
            watch_s,
            name_server,
            pins_versions,
            eager,
            date,
        }
    }

    pub(crate) fn update(nodes: &mut [Config], change: impl FnOnce(&mut Self)) {
        let mut new = Self::of(nodes);
        change(&mut new);
        let Some(Config { choices, case, .. }) = nodes.first_mut() else { return };
        let Self {
            revision, extra_wait_s, watch_s, name_server, pins_versions, eager, date, ..
        } = new;
        *case = SavedSettings {
            revision,
            extra_wait_s,
            watch_s,
            name_server,
            pins_versions,
            eager,
            date,
        };
        (choices.exact_calls, choices.unpaced, choices.start) =
            (new.exact_calls, new.unpaced, new.start);
    }
}

/// Returns the anchors of a case, including those that have no effect.
pub(crate) fn anchors(nodes: &[Config]) -> &[Anchor] {
    nodes.first().map_or(&[], |first| &first.anchors)
}

pub(crate) fn set_anchors(nodes: &mut [Config], anchors: Vec<Anchor>) {
    if let Some(first) = nodes.first_mut() {
        first.anchors = anchors;
    }
}

/// Keeps the settings and the anchors of a case whose machines have been rearranged.
pub(crate) fn inherit(nodes: &mut [Config], old: &[Config]) {
    Settings::update(nodes, |settings| *settings = Settings::of(old));
    set_anchors(nodes, anchors(old).to_vec());
}
