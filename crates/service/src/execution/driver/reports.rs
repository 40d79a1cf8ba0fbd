//! The driver's controls for the files below `/dev` through which programs report.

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

    async fn read_report(self, file: &str, from: Option<kernel::Id>) -> Written {
        let take = || control::take_report(file, from);
        let report = poll_fn(|cx| take().map_or_else(|| self.shared.wait(cx), Poll::Ready)).await;
        let node = self.shared.state().column(report.machine).unwrap_or(NodeId(0));
        Written { text: String::from_utf8_lossy(&report.bytes).into_owned(), node, report }
    }
}
