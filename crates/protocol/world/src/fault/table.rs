//! The table of all kinds of faults. The enum, the default lists, the check in
//! `#[tribunal::test]`, `tribunal list`, rustdoc and the manual's table derive from it, so they
//! cannot disagree about a kind's name or about who gets it.
//!
//! There are three kinds of subjects here. A *protocol* is a state machine in the simulated world,
//! a *service* is async code in a Rust test, and a *system* is the programs of a `tribunal.toml`.
//!
//! A row has a kind's variant, its name and any alias, its [`Usage`], whether it ends a process,
//! and its description. For example, `Cut "cut" | "partition", Default, stops: false` declares a
//! fault with two names, which services and systems get without listing it, and which leaves their
//! processes running.

use super::Faults;
use super::set::OTHER_ERRORS;
use serde::{Deserialize, Serialize};

/// When services and systems get a kind of fault. The variants go from the narrowest use to the
/// widest, and the default lists depend on that order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Usage {
    /// Only protocols have the kind.
    Never,
    /// Services and systems get the kind only if they list it.
    Listed,
    /// Services get the kind by default, and systems only if they list it.
    RustDefault,
    /// Services and systems get the kind by default.
    Default,
}

/// One kind of fault.
#[derive(Clone, Copy, Debug)]
pub struct KindRow {
    /// The set with only this kind.
    pub kind: Faults,
    /// The name that users write, followed by its aliases.
    pub names: &'static [&'static str],
    /// When services and systems get it.
    pub usage: Usage,
    /// Whether it ends a process.
    pub stops: bool,
    /// A one-line description.
    pub description: &'static str,
}

/// Expands to a kind's entry in the list that `NO_SERVICE_KIND` prints. A kind with an alias is
/// listed by that alias, which is the term that the manual uses.
macro_rules! choice {
    (Never $($names:literal)+) => {
        ""
    };
    ($usage:ident $name:literal $alias:literal) => {
        concat!(", ", $alias)
    };
    ($usage:ident $name:literal) => {
        concat!(", ", $name)
    };
}

/// Expands to the sentence about a [`Usage`] in a kind's documentation.
macro_rules! usage {
    (Never) => {
        "Only protocols have it."
    };
    (Listed) => {
        "A service's test gets it if it lists it."
    };
    ($default:ident) => {
        "A service's test gets it by default."
    };
}

/// Declares `FaultKind`, `KIND_TABLE` and `NO_SERVICE_KIND` from the rows.
macro_rules! table {
    ($($variant:ident $name:literal $(| $alias:literal)?, $usage:ident, stops: $stops:literal,
        $doc:literal;)*) => {
        /// A kind of fault, without parameters. Each kind has the same name in `--faults` and in
        /// reports. Protocols have those in [`Faults::ALL`], and only services and programs have
        /// the rest.
        #[doc(alias = "nemesis")]
        #[derive(
            Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize,
        )]
        #[non_exhaustive]
        pub enum FaultKind {
            $(
                #[doc = concat!("`", $name, $("` or `", $alias,)? "`: ", $doc, ".")]
                #[doc = usage!($usage)]
                #[serde(rename = $name $(, alias = $alias)?)]
                $variant,
            )*
        }

        impl FaultKind {
            /// Every kind, in the order in which reports list them.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the name used in flags and reports.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns a one-line description.
            pub const fn describe(self) -> &'static str {
                match self { $(Self::$variant => $doc,)* }
            }

            /// Returns the kind with this name or alias.
            pub(super) fn named(name: &str) -> Option<Self> {
                match name { $($name $(| $alias)? => Some(Self::$variant),)* _ => None }
            }
        }

        /// Every kind of fault.
        pub const KIND_TABLE: &[KindRow] = &[$(KindRow {
            kind: Faults::of(&[FaultKind::$variant]),
            names: &[$name $(, $alias)?],
            usage: Usage::$usage,
            stops: $stops,
            description: $doc,
        },)*];

        /// The error for a name that [`is_service_kind`] rejects.
        pub const NO_SERVICE_KIND: &str = concat!(
            "a service has no such fault: expected \"none\", or some of default",
            $(choice!($usage $name $($alias)?),)*
        );
    };
}

// Shard results store the tallies of a protocol's kinds by position, so those keep their order. A
// new one goes just before `Reset`.
table! {
    Delay "delay", Default, stops: false,
        "a message takes much longer than usual";
    Loss "loss", Default, stops: false,
        "a message is lost";
    Duplicate "duplicate", Never, stops: false,
        "a message arrives twice";
    Reorder "reorder", Never, stops: false,
        "a message is overtaken by later ones";
    Corrupt "corrupt", Never, stops: false,
        "a bit of a message flips, and the codec must reject it";
    Cut "cut" | "partition", Default, stops: false,
        "a partition drops messages in one or both directions";
    SlowLink "slow_link", Default, stops: false,
        "one link is slower for a while";
    Crash "crash", Default, stops: true,
        "a process crashes and restarts later; its writes survive";
    Restart "restart", Default, stops: true,
        "a process crashes and restarts at once";
    CrashLoop "crash_loop", Default, stops: true,
        "a process crashes repeatedly, soon after each start";
    Pause "pause", Default, stops: false,
        "a process is paused while its clocks keep running";
    Retire "retire", Never, stops: true,
        "a node is permanently lost";
    PowerLoss "power_loss", Default, stops: true,
        "nodes lose power, and may lose unsynced records";
    TornWrite "torn_write", Never, stops: true,
        "a power loss tears a write, and recovery discards the torn record";
    BitRot "bit_rot", Listed, stops: true,
        "a node restarts, and finds some of its stored data corrupt";
    FailedSync "failed_sync", Default, stops: true,
        "a sync fails with an I/O error";
    FullDisk "full_disk", Default, stops: false,
        "the disk is full until the heal";
    SlowSync "slow_sync", Default, stops: false,
        "syncs take longer for a while";
    WallOffset "wall_offset", Default, stops: false,
        "a wall clock is off from the start";
    WallDrift "wall_drift", Default, stops: false,
        "a wall clock runs fast or slow";
    WallJump "wall_jump", Default, stops: false,
        "a wall clock jumps, forward or back";
    Rate "rate", Default, stops: false,
        "a monotonic clock runs fast or slow, within the scenario's bound";
    Retry "retry", Listed, stops: false,
        "a client resends its request after a timeout";
    DuplicateRequest "duplicate_request", Listed, stops: false,
        "a client's request is sent twice";
    ClientCrash "client_crash", RustDefault, stops: false,
        "a client crashes during a call, whose outcome stays unknown";
    Reboot "reboot", Listed, stops: true,
        "a machine loses power, and its monotonic clock restarts from 0";

    // Only services and programs have the kinds from here on: see `Faults::SERVICE`.
    Reset "reset", RustDefault, stops: false,
        "one connection is reset or closed while both ends keep running";
    HalfOpen "half_open", Listed, stops: false,
        "one connection goes silent for good";
    Dns "dns", Listed, stops: false,
        "lookups of a machine's name are slow or fail";
    NewAddress "new_address", Listed, stops: true,
        "a machine restarts at another address";
    EarlyCrash "early_crash", Listed, stops: true,
        "a machine is killed during its first start";
    Upgrade "upgrade", Listed, stops: true,
        "a machine restarts with its other version";
    ClockStep "clock_step", Listed, stops: false,
        "a wall clock jumps by minutes or hours";
    StalledSync "stalled_sync", Listed, stops: false,
        "syncs block for seconds, while the machine's other threads run";
    Wipe "wipe", Listed, stops: true,
        "a machine restarts with its initial disk";
    SmallBuffers "small_buffers", Default, stops: false,
        "a machine's TCP sockets have buffers of 8 KiB, so large writes are short";
    Replace "replace", Listed, stops: true,
        "a member leaves its cluster, and joins again with its initial disk";
    ErrorReply "error_reply", Default, stops: false,
        "an HTTP request gets 429 or a 5xx, before or after it has taken effect";
}

/// The kinds of faults of a system that lists none.
pub const SYSTEM_DEFAULT: Faults = kinds_with_at_least(Usage::Default).without(OTHER_ERRORS);
/// The kinds of faults of a service that lists none.
pub const SERVICE_DEFAULT: Faults = kinds_with_at_least(Usage::RustDefault).without(OTHER_ERRORS);
/// The kinds of faults that services and systems can list.
pub const SERVICE_KINDS: Faults = kinds_with_at_least(Usage::Listed);
/// The kinds in [`SERVICE_KINDS`] that end a process.
pub const STOPPING: Faults = stopping_service_kinds();

// These functions run at compile time, where iterators and `==` on strings are not available.

/// Returns the kinds with this usage or a wider one.
const fn kinds_with_at_least(usage: Usage) -> Faults {
    let mut kinds = Faults::NONE;
    let mut rows = KIND_TABLE;
    while let [row, rest @ ..] = rows {
        if row.usage as u8 >= usage as u8 {
            kinds = kinds.and(row.kind);
        }
        rows = rest;
    }

    kinds
}

const fn stopping_service_kinds() -> Faults {
    let mut kinds = Faults::NONE;
    let mut rows = KIND_TABLE;
    while let [row, rest @ ..] = rows {
        if row.stops && row.is_for_services() {
            kinds = kinds.and(row.kind);
        }
        rows = rest;
    }

    kinds
}

/// Returns whether a service has a kind of this name. `#[tribunal::test]` asks at compile time.
pub const fn is_service_kind(name: &str) -> bool {
    let mut rows = KIND_TABLE;
    while let [row, rest @ ..] = rows {
        if row.has_name(name) {
            return row.is_for_services();
        }
        rows = rest;
    }

    false
}

impl KindRow {
    const fn is_for_services(&self) -> bool {
        !matches!(self.usage, Usage::Never)
    }

    const fn has_name(&self, wanted: &str) -> bool {
        let mut names = self.names;
        while let [name, rest @ ..] = names {
            if bytes_equal(name.as_bytes(), wanted.as_bytes()) {
                return true;
            }
            names = rest;
        }

        false
    }
}

const fn bytes_equal(left: &[u8], right: &[u8]) -> bool {
    match (left, right) {
        ([left_byte, left_rest @ ..], [right_byte, right_rest @ ..]) => {
            *left_byte == *right_byte && bytes_equal(left_rest, right_rest)
        }
        _ => left.is_empty() && right.is_empty(),
    }
}
