//! A pool of workers, which has one for each concurrent request, and threads to keep it busy.

use crate::process::{Exit, Worker};
use explorer::abandon::unwind_if_abandoned;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{ThreadId, current};
use std::time::Duration;

/// How often a waiting thread checks whether its run is [abandoned](explorer::abandon).
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Workers of one kind. A worker that fails to answer is killed, and the next request gets a new
/// one.
pub struct Pool {
    start: Box<dyn Fn() -> Result<Worker, Exit> + Send + Sync>,
    /// Each idle worker, and the thread that has used it last.
    idle: Mutex<Vec<(Worker, ThreadId)>>,
}

impl Pool {
    /// Creates an empty pool. `start` returns a new worker that has sent its greeting.
    pub fn new(start: impl Fn() -> Result<Worker, Exit> + Send + Sync + 'static) -> Self {
        Self { start: Box::new(start), idle: Mutex::default() }
    }

    /// Starts a worker ahead of the first request.
    ///
    /// # Errors
    /// If it does not start.
    pub fn warm_up(&self) -> Result<(), Exit> {
        (self.start)().map(|worker| self.idle().push((worker, current().id())))
    }

    /// Sends a request and its attachment to an idle worker. Returns the answer and its attachment.
    /// If the run is [abandoned](explorer::abandon), this kills the worker and unwinds.
    ///
    /// # Errors
    /// If no worker starts, or no valid answer arrives in time.
    pub fn ask<T: DeserializeOwned>(
        &self,
        request: &impl Serialize,
        attachment: &[u8],
        timeout: Duration,
    ) -> Result<(T, Vec<u8>), Exit> {
        unwind_if_abandoned();

        let idle = {
            // A worker may have kept something for its thread's next request.
            let mut idle = self.idle();
            let own = idle.iter().position(|(_, thread)| *thread == current().id());
            own.or(idle.len().checked_sub(1)).map(|index| idle.remove(index).0)
        };
        let mut worker = idle.map_or_else(&self.start, Ok)?;
        worker.send(request, attachment)?;
        let answer = await_answer(&mut worker, timeout)?;
        self.idle().push((worker, current().id()));
        Ok(answer)
    }

    fn idle(&self) -> MutexGuard<'_, Vec<(Worker, ThreadId)>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn await_answer<T: DeserializeOwned>(
    worker: &mut Worker,
    timeout: Duration,
) -> Result<(T, Vec<u8>), Exit> {
    let mut left = timeout;
    while !left.is_zero() {
        match worker.receive(left.min(POLL_INTERVAL)) {
            Err(Exit::Timeout(waited)) => left -= waited,
            answer => return answer,
        }
        unwind_if_abandoned();
    }
    Err(Exit::Timeout(timeout))
}

impl fmt::Debug for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pool").field("idle", &self.idle).finish_non_exhaustive()
    }
}

/// Maps items on at most `threads` threads, and returns the results in order.
pub fn parallel_map<T: Sync, R: Send>(
    threads: usize,
    items: &[T],
    job: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let work = || {
        let indices = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        indices.map_while(|index| Some((index, job(items.get(index)?)))).collect::<Vec<_>>()
    };
    let mut results = std::thread::scope(|scope| {
        let helpers: Vec<_> = (1..threads.min(items.len())).map(|_| scope.spawn(work)).collect();
        let mut results = work();
        for helper in helpers {
            results.extend(helper.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        results
    });
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}
