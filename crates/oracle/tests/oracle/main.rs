//! Tests the oracle against models of small systems, whose serial runs cost nothing.

#![cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64", not(madsim)))]

mod common;
mod generated;
mod ids;
mod json;
mod orders;
mod replies;
mod sagas;
