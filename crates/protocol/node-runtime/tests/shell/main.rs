//! Tests the server, the client, the log and the transport.
#![cfg(not(madsim))]

mod client;
#[path = "../common/mod.rs"]
mod common;
mod log;
mod loopback;
mod memory;
mod script;
mod server;
mod tcp;
