//! Receives what simulated programs report to the test, such as the lines of a history.
//!
//! A *report file* is a path below `/dev` whose writes go to the driver. The writer blocks until
//! the driver drops the [`Written`], so an operation's start can be recorded or delayed before the
//! program performs it. The *plan*, from which a client reads its next call, works the other way
//! round: the reader blocks until the driver answers.
//!
//! The *body* is the test's main task. Its machine, which no fault affects, runs the setup, the
//! script and the final command. A `client` of `None` means that machine.

use super::Driver;
use crate::execution::state::SharedRun;
use kernel::control;
use node::NodeId;
use std::future::poll_fn;
use std::task::Poll;

/// The lines of one write to a report file. The writer waits until this is dropped.
pub struct Written {
    /// The lines.
    pub text: String,
    /// The writer's machine.
    pub node: NodeId,
    report: kernel::Report,
}

impl Written {
    /// Sets the result, if this is a read of the plan.
    pub fn answer(self, line: &str) {
        control::answer(&self.report, line.as_bytes());
    }
}

impl Drop for Written {
    fn drop(&mut self) {
        control::acknowledge(&self.report);
    }
}

/// The controls for the files below `/dev` through which programs report.
#[derive(Clone, Copy)]
pub struct ReportsHandle<'a> {
    driver: &'a Driver,
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for the files below `/dev` through which programs report.
    pub fn reports(&self) -> ReportsHandle<'_> {
        ReportsHandle { driver: self, shared: &self.shared }
    }
}

impl ReportsHandle<'_> {
    /// Creates another file through which programs report.
    pub fn add_file(self, path: &'static str) {
        control::add_report_file(path);
    }

    /// Waits for the next lines in a report file, from any machine.
    pub async fn read(self, file: &str) -> Written {
        self.read_report(file, None).await
    }

    /// Waits for a client's next lines in a report file.
    pub async fn read_from(self, client: Option<u16>, file: &str) -> Written {
        self.read_report(file, Some(self.driver.machine(client))).await
    }

    /// Waits for the next report in a file, from one machine or from any if `from` is `None`.
    async fn read_report(self, file: &str, from: Option<kernel::Id>) -> Written {
        let take = || control::take_report(file, from);
        let report = poll_fn(|cx| take().map_or_else(|| self.shared.wait(cx), Poll::Ready)).await;

        // Translate the kernel's id of the machine into the id that the trace uses.
        let node = self.shared.state().topology.column(report.machine).unwrap_or(NodeId(0));
        Written { text: String::from_utf8_lossy(&report.bytes).into_owned(), node, report }
    }
}
