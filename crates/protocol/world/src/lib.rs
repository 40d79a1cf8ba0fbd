//! The simulated cluster: cases, faults, and the heap engine, which runs nodes from a single
//! priority queue of events.
//!
//! A [`Case`] is the complete input of a run. A [`World`] runs a case one event at a time, and
//! correctness checks inspect the cluster through [`ClusterView`]. The same case always gives the
//! same run.
//!
//! # Source layout
//!
//! Each layer imports only those listed before it.
//!
//! | layer | contents |
//! |---|---|
//! | [`fault`] | faults as data: kinds, parameters, places, descriptions |
//! | [`case`] | the case and its validation |
//! | `trace` | the records of a run: digest, events, outline, history |
//! | `model` | network, disks, clocks, clients and the adversary, shared by all simulated engines |
//! | `cluster_view` | the view that checks get |
//! | `heap` | the heap engine |

pub mod case;
mod cluster_view;
pub mod fault;
mod heap;
mod model;
mod trace;

/// Building blocks for Tribunal's other engines.
pub mod parts {
    pub use crate::fault::describe;
    pub use crate::fault::kind::Sides;
    pub use crate::fault::service::{Breakage, ErrorStatus, LookupFault, Phase};
    pub use crate::fault::set::{
        DEPENDENCY_ERRORS, ListError, fault_word, fault_words, lists_error_reply, parse_kinds,
    };
    pub use crate::fault::stepping::{Instruction, Stepping};
    pub use crate::fault::syscall::{DiskModel, IoError, Lost, Syscall};
    pub use crate::fault::table::{
        KIND_TABLE, KindRow, NO_SERVICE_KIND, SERVICE_DEFAULT, SERVICE_KINDS, STOPPING,
        SYSTEM_DEFAULT, Usage, is_service_kind,
    };
    pub use crate::heap::{Activity, Arrival, Control, Decisions};
    pub use crate::model::adversary::{
        Act, Change, Cluster, Ending, Failing, Host, Pause, START, act, boot_later, disk_dice,
        stop, strike,
    };
    pub use crate::model::clients::Calls;
    pub use crate::model::clock::{MONOTONIC, WALL, nanos};
    pub use crate::model::disk::{DOWN_WHEN_FULL, READ_AGAIN, records_lost};
    pub use crate::model::end::{QUEUE_LIMIT, STEP_LIMIT, Stall};
    pub use crate::model::environment::Environment;
    pub use crate::model::network::{Fate, Late, Network as Links};
    pub use crate::model::origin::{OriginId, Origins};
    pub use crate::model::plan::Plan;
    pub use crate::model::queue::Queue;
    pub use crate::model::routing::{CORRUPT, Header, LOST};
    pub use crate::trace::{
        ChangedPath, Recorder, Tag, Trace, describe_end, last_asked, queue_log, texts, told_of,
        without_attachments,
    };
}

pub use case::{Call, Case, CaseOf, Clients, Mutant, Network, Profile, Seed};
pub use cluster_view::{ClusterView, NodeIds};
pub use fault::{
    Address, Direction, Edge, EffectPattern, Fault, FaultKind, Faults, Kind, Origin, Place,
    SyncFailure, describe, describe_with,
};
pub use heap::{Make, World};
pub use model::clock::Clock;
pub use model::end::{End, Misuse};
pub use model::environment::Uses;
pub use model::network::Drawn;
pub use trace::{Digest, EventKind, TraceEvent};

// Used by search strategies and engines, not by scenarios.
pub use {
    model::clients::Attempts,
    trace::{Acted, Handled, Observed, Outline, Sent},
};
