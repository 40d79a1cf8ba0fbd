//! Files through which programs report to the harness, line by line.
//!
//! Such a file stays empty, so neither a truncation nor a fault loses a line. A write that
//! completes a line waits until the harness has handled it. A *feed* works the other way: a read
//! is an empty report, which the harness answers.

use crate::id::{Id, Ino, Pid, ThreadId};
use crate::scheduler::Channel;
use crate::state::Kernel;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

/// The name under which the sends on tapped links are reported. They do not wait.
pub const TAP: &str = "tap";

/// The lines that one write has completed.
pub struct Report {
    /// The writer's machine.
    pub machine: Id,
    /// The lines, each with its newline, unless their process has exited without one.
    pub bytes: Vec<u8>,
    /// For a report in [`TAP`], the stream of the bytes and their destination.
    pub connection: Option<(u64, SocketAddr)>,
    file: &'static str,
    writer: Option<ThreadId>,
}

#[derive(Default)]
pub(crate) struct Reports {
    pub(crate) files: BTreeMap<Ino, &'static str>,
    pub(crate) feeds: BTreeMap<Ino, &'static str>,
    /// The answers that each machine has yet to read.
    pub(crate) answers: BTreeMap<Id, Vec<u8>>,
    /// What each process has written to each file since its last newline.
    pub(super) unfinished: BTreeMap<Pid, BTreeMap<&'static str, Vec<u8>>>,
    /// The links whose TCP data is reported.
    pub(crate) taps: BTreeSet<(Id, Id)>,
    unread: Vec<Report>,
    /// The threads whose lines have not been acknowledged.
    pub(crate) waiting: BTreeSet<ThreadId>,
}

impl Reports {
    pub(super) fn has_unread(&self, machine: Id) -> bool {
        self.unread.iter().any(|report| report.machine == machine)
    }

    /// Takes the oldest report in a file, from one machine or from any.
    pub(crate) fn take(&mut self, file: &str, from: Option<Id>) -> Option<Report> {
        let is_wanted =
            |report: &Report| report.file == file && from.is_none_or(|from| from == report.machine);
        Some(self.unread.remove(self.unread.iter().position(is_wanted)?))
    }
}

impl Kernel {
    /// Handles a thread's write to a report file.
    pub(crate) fn write_report(&mut self, thread: ThreadId, file: &'static str, bytes: &[u8]) {
        let (pid, machine) = (self.pid_of(thread), self.scheduler.threads[thread].machine);
        let is_program = self.current().is_some();
        let lines = bytes.iter().filter(|byte| **byte == b'\n').count();
        self.charge_output(machine, lines, bytes.len());

        let reports = &mut self.programs.reports;
        let line = reports.unfinished.entry(pid).or_default().entry(file).or_default();
        line.extend_from_slice(bytes);
        if let Some(rest) = bytes.iter().rev().position(|byte| *byte == b'\n') {
            let bytes = line.drain(..line.len() - rest).collect();
            // A closure's thread may be the one that reads the reports.
            reports.waiting.extend(is_program.then_some(thread));
            self.add_report(Report {
                machine,
                bytes,
                connection: None,
                file,
                writer: Some(thread),
            });
        }
    }

    /// Asks the harness for more of a feed.
    pub(crate) fn request_feed(&mut self, thread: ThreadId, file: &'static str) {
        let machine = self.scheduler.threads[thread].machine;
        self.programs.reports.waiting.insert(thread);
        self.add_report(Report {
            machine,
            bytes: Vec::new(),
            connection: None,
            file,
            writer: Some(thread),
        });
    }

    /// Reports bytes that are sent on a TCP connection, if its link is tapped.
    pub(crate) fn tap(&mut self, link: (Id, Id), connection: (u64, SocketAddr), bytes: &[u8]) {
        if self.programs.reports.taps.contains(&link) {
            let (bytes, connection) = (bytes.to_vec(), Some(connection));
            self.add_report(Report { machine: link.0, bytes, connection, file: TAP, writer: None });
        }
    }

    /// Reports the unfinished lines of a process that exits. One that is killed loses them.
    pub(super) fn flush_reports(&mut self, machine: Id, pid: Pid) {
        let lines = self.programs.reports.unfinished.remove(&pid).unwrap_or_default();
        for (file, bytes) in lines.into_iter().filter(|(_, bytes)| !bytes.is_empty()) {
            self.add_report(Report { machine, bytes, connection: None, file, writer: None });
        }
    }

    fn add_report(&mut self, report: Report) {
        self.programs.reports.unread.push(report);
        self.programs.has_news = true;
        self.interrupt_harness();
    }

    /// Lets the write of a report return.
    pub(crate) fn acknowledge(&mut self, report: &Report) {
        if let Some(thread) = report.writer {
            self.programs.reports.waiting.remove(&thread);
            self.wake_all(Channel::Report(thread));
        }
    }
}
