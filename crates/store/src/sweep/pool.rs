//! The fork servers that run a store's processes, and the threads that keep them busy.

use crate::run::protocol::{self, Reply, Request, StepResult};
use kernel::Image;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How long a process may take beyond its deadline, to derive images or resolve symbols.
const REPORT_TIME: Duration = Duration::from_secs(600);

pub(super) struct Pool {
    /// The test's name for libtest.
    test: &'static str,
    timeout: Duration,
    idle: Mutex<Vec<Server>>,
    threads: usize,
    runs: AtomicU64,
}

/// The test program, started again as a fork server.
struct Server {
    child: Child,
    socket: UnixStream,
}

impl Drop for Server {
    fn drop(&mut self) {
        // It exits at the end of its input. Waiting adds its CPU time to this process's.
        let _closed = self.socket.shutdown(std::net::Shutdown::Both);
        let _ended = self.child.wait();
    }
}

impl Pool {
    pub(super) fn new(test: &'static str, deadline: Duration) -> Self {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let timeout = deadline.saturating_add(REPORT_TIME);
        Self { test, timeout, idle: Mutex::default(), threads, runs: AtomicU64::new(0) }
    }

    /// Returns the number of processes that have run.
    pub(super) fn runs(&self) -> u64 {
        self.runs.load(Ordering::Relaxed)
    }

    /// Runs one process on an image. Any error of the harness is an unknown outcome.
    pub(super) fn run(&self, request: &Request, image: &Image) -> (Reply, Vec<Image>) {
        self.runs.fetch_add(1, Ordering::Relaxed);
        let idle = self.idle().pop();
        let result = idle.map_or_else(|| self.start(), Ok).and_then(|mut server| {
            let sent = protocol::send(&server.socket, request, std::slice::from_ref(image));
            let result = sent.and_then(|()| protocol::receive(&server.socket));
            match result {
                Ok(_) => self.idle().push(server),
                Err(_) => drop(server.child.kill()),
            }
            result
        });
        result.unwrap_or_else(|error| {
            let why = format!("the test program did not run the store's process: {error}");
            (Reply::only(StepResult::Unknown(why)), Vec::new())
        })
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Server>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn start(&self) -> io::Result<Server> {
        let (socket, theirs) = UnixStream::pair()?;
        socket.set_read_timeout(Some(self.timeout))?;
        let mut command = Command::new(std::env::current_exe()?);
        command.args([self.test, "--exact", "--include-ignored", "--nocapture"]);
        command.env(crate::ROLE, crate::NAME).stdin(OwnedFd::from(theirs));
        kernel::disable_aslr(command.stdout(Stdio::null()).stderr(Stdio::null()));
        Ok(Server { child: command.spawn()?, socket })
    }

    /// Maps items on all cores, and returns the results in order.
    pub(super) fn map<T: Sync, R: Send>(
        &self,
        items: &[T],
        job: impl Fn(&T) -> R + Sync,
    ) -> Vec<R> {
        let next = AtomicUsize::new(0);
        let work = || {
            let indices = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            indices.map_while(|index| Some((index, job(items.get(index)?)))).collect::<Vec<_>>()
        };
        let mut results = std::thread::scope(|scope| {
            let helpers: Vec<_> =
                (1..self.threads.min(items.len())).map(|_| scope.spawn(work)).collect();
            let mut results = work();
            for helper in helpers {
                results
                    .extend(helper.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            }
            results
        });
        results.sort_by_key(|(index, _)| *index);
        results.into_iter().map(|(_, result)| result).collect()
    }
}
