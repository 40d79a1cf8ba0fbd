//! The fork servers that run a store's processes, and the threads that keep them busy.

use crate::run::protocol::{Reply, Request, StepResult};
use kernel::Image;
use process_pool::test_program::{Role, TestProgram};
use std::num::NonZero;
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// How long a process may take beyond its deadline, to derive images or resolve symbols.
const REPORT_TIME: Duration = Duration::from_secs(600);

pub(super) struct Pool {
    servers: process_pool::Pool,
    timeout: Duration,
    threads: usize,
    runs: AtomicU64,
}

impl Pool {
    /// Creates the pool of the test with this path.
    pub(super) fn new(name: &str, deadline: Duration, jobs: Option<NonZero<usize>>) -> Self {
        let test = TestProgram::own(name);
        let servers = process_pool::Pool::new(move || {
            test.start(Role::ForkServer, |command| {
                kernel::disable_aslr(command.stderr(Stdio::null()))
            })
        });
        let threads = jobs.or(std::thread::available_parallelism().ok()).map_or(1, NonZero::get);
        let timeout = deadline.saturating_add(REPORT_TIME);
        Self { servers, timeout, threads, runs: AtomicU64::new(0) }
    }

    /// Returns the number of processes that have run.
    pub(super) fn runs(&self) -> u64 {
        self.runs.load(Ordering::Relaxed)
    }

    /// Runs one process on an image. Any error of the harness is an unknown outcome.
    pub(super) fn run(&self, request: &Request, image: &Image) -> (Reply, Vec<Image>) {
        self.runs.fetch_add(1, Ordering::Relaxed);
        let image = Image::encode(std::slice::from_ref(image));
        let answer = self.servers.ask(request, &image, self.timeout).and_then(|(reply, images)| {
            let invalid = || process_pool::Exit::Protocol("its disk images".to_owned());
            Ok((reply, Image::decode(&images).ok_or_else(invalid)?))
        });
        answer.unwrap_or_else(|exit| {
            (Reply::only(StepResult::Unknown(format!("the fork server {exit}"))), Vec::new())
        })
    }

    /// Maps items on all threads, and returns the results in order.
    pub(super) fn map<T: Sync, R: Send>(
        &self,
        items: &[T],
        job: impl Fn(&T) -> R + Sync,
    ) -> Vec<R> {
        process_pool::parallel_map(self.threads, items, job)
    }
}
