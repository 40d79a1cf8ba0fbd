//! Stubs for systems other than Linux with the GNU C library. Trials compile there, but cannot run.

use crate::engine::Detail;
use crate::scenario::config::Choices;
use crate::scenario::event::EventData;
use crate::scenario::timing::recovery_time;
use crate::scenario::{Service, ServiceCase};
use crate::trial::{Body, Life, Lines, Trial, Workload};
use explorer::{Outcome, Record};
use node::NodeId;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use std::time::Duration;

const WHY: &str = "trials of services need Linux with glibc: use a container";

pub use std::process::exit;

pub(crate) fn capture_logs() {}

pub(crate) fn gaps() -> Vec<&'static str> {
    Vec::new()
}

pub(crate) fn disable_aslr(_: &mut Command) {}

pub(crate) fn fork_each(_: impl Fn() -> bool) -> std::io::Result<ExitStatus> {
    Err(std::io::Error::other(WHY))
}

pub(crate) fn declare(_: &str, _: Body<'_>, _: Option<Duration>) -> Result<Service, String> {
    Err(WHY.to_owned())
}

pub(crate) fn run(
    body: Body<'_>,
    _: &ServiceCase,
    _: Detail,
    _: Option<Duration>,
    _: bool,
) -> (Outcome, Record) {
    let _never = |stage: SharedRun| body(Trial::on(stage));
    let _never = (EventData::store, Choices::fires, recovery_time);
    (Outcome::unknown(WHY.to_owned()), Record::default())
}

#[derive(Clone)]
pub(crate) struct SharedRun {
    nothing: Box<Nothing>,
}

#[derive(Clone, Copy)]
enum Nothing {}

impl SharedRun {
    pub(crate) fn machines(&self, _: &str, _: RangeInclusive<u16>) -> Vec<NodeId> {
        match *self.nothing {}
    }

    pub(crate) fn address(&self, _: NodeId) -> SocketAddr {
        match *self.nothing {}
    }

    pub(crate) fn folder(&self, _: NodeId) -> PathBuf {
        match *self.nothing {}
    }

    pub(crate) fn serve(&self, _: NodeId, _: Life) {
        match *self.nothing {}
    }

    pub(crate) fn run(&self, _: NodeId, _: &Command) {
        match *self.nothing {}
    }

    pub(crate) fn set_grace(&self, _: NodeId, _: Duration) {
        match *self.nothing {}
    }

    pub(crate) async fn work(&self, workload: Workload) -> Lines {
        let _never = workload.ask;
        match *self.nothing {}
    }

    pub(crate) async fn healed(&self) {
        match *self.nothing {}
    }
}
