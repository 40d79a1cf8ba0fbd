//! The simulated network, disks, clocks and clients, and what each fault does to them. Nothing
//! here runs a node, so every simulated engine shares this code.
//!
//! - A message's fate is drawn when it is sent. Partitions, and which incarnation receives it, are
//!   decided on arrival.
//! - That fate depends on the message's link, its *origin* (the operation, start or fault that
//!   caused it, also through timers) and its index among that origin's messages on the link. A
//!   background timer serves many operations, so it belongs to the node's start.
//! - Clients run on their own machines, so network faults affect them too.
//! - `Fail` means that an operation never takes effect. While another copy of the request still
//!   could, `Attempts` records the outcome as unknown.
//! - At `heal_at`, links recover, stopped nodes start and paused ones resume. `progress` must then
//!   hold by `end_at`.

pub(crate) mod adversary;
pub(crate) mod clients;
pub(crate) mod clock;
pub(crate) mod disk;
pub(crate) mod end;
pub(crate) mod environment;
pub(crate) mod network;
pub(crate) mod origin;
pub(crate) mod plan;
pub(crate) mod queue;
pub(crate) mod routing;
