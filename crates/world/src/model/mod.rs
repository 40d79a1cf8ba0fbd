//! The simulated network, disks, clocks and clients, and what each fault does to them. Nothing
//! here runs a node, so every simulated engine shares this code.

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
