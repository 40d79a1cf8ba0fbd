//! A pool of workers, which has one for each concurrent request.

use crate::process::{Exit, Worker};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Workers of one kind. A worker that fails to answer is killed, and the next request gets a new
/// one.
pub struct Pool {
    start: Box<dyn Fn() -> Result<Worker, Exit> + Send + Sync>,
    idle: Mutex<Vec<Worker>>,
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
        (self.start)().map(|worker| self.idle().push(worker))
    }

    /// Sends a request and its attachment to an idle worker. Returns the answer and its attachment.
    ///
    /// # Errors
    /// If no worker starts, or no valid answer arrives in time.
    pub fn ask<T: DeserializeOwned>(
        &self,
        request: &impl Serialize,
        attachment: &[u8],
        timeout: Duration,
    ) -> Result<(T, Vec<u8>), Exit> {
        let idle = self.idle().pop();
        let mut worker = idle.map_or_else(&self.start, Ok)?;
        worker.send(request, attachment)?;
        let answer = worker.receive(timeout)?;
        self.idle().push(worker);
        Ok(answer)
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Worker>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pool").field("idle", &self.idle).finish_non_exhaustive()
    }
}
