//! One run: starts the servers, runs clients under faults, and ends with a fault-free period.

use crate::cluster::Cluster;
use crate::error::Error;
use crate::nemesis::Nemesis;
use crate::proxy::until;
use crate::recorder::{Recorder, Tally};
use crate::{Failure, Fault, Operation, Plan, Service};
use check::Said;
use node::{Rng, mix};
use std::cell::Cell;
use std::future::Future;
use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::LocalSet;
use tokio::time::{sleep, timeout};

/// How long clients keep running after the last fault, so that they can observe lost writes.
const CALM: Duration = Duration::from_secs(1);
/// The delay before a client retries a failed connection.
const AGAIN: Duration = Duration::from_millis(20);

/// The result of a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Observed {
    /// The path of the history file.
    pub history: PathBuf,
    /// The `tribunal check` flags with which the history was checked.
    pub judge: String,
    /// The output and exit code of `tribunal check`: 0 if the property holds, 1 if it is violated,
    /// and 2 if the verdict is unknown.
    pub said: Said,
    /// The flags and the result of checking a stronger property that the server does not guarantee,
    /// if the service names one.
    pub beyond: Option<(String, Said)>,
    /// The counts of operations and faults.
    pub tally: Tally,
    /// Whether the run was stopped early.
    pub interrupted: bool,
}

/// Tests a server under faults and checks the history. The run ends early if `stop` completes.
/// `tell` is called periodically with the progress so far.
///
/// # Errors
/// Returns an error if there is no verdict, for example because a server does not start or the
/// history cannot be written.
pub fn observe<S: Service>(
    service: &S,
    plan: &Plan,
    out: PathBuf,
    stop: impl Future,
    tell: impl Fn(&Tally),
) -> Result<Observed, Error> {
    if let Some(folder) = out.parent() {
        std::fs::create_dir_all(folder)?;
    }
    let recorder = Recorder::new(&out, plan.clients)
        .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", out.display())))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let interrupted = LocalSet::new().block_on(&runtime, async {
        let run = run(service, plan, &recorder, stop);
        let watch = async {
            loop {
                sleep(Duration::from_millis(100)).await;
                tell(&recorder.tally.borrow());
            }
        };
        tokio::select! {
            done = run => done,
            () = watch => Ok(false),
        }
    })?;
    // Stop the client libraries' background tasks before checking the history.
    drop(runtime);
    if let Some(source) = recorder.broken.take() {
        return Err(Error::History { out, source });
    }
    let judge = service.judge();
    let said = judged(&out, &judge)?;
    let beyond = service.beyond().map(|beyond| Ok::<_, Error>((judged(&out, &beyond)?, beyond)));
    let beyond = beyond.transpose()?.map(|(said, beyond)| (beyond, said));
    let tally = recorder.tally.take();
    Ok(Observed { history: out, judge, said, beyond, tally, interrupted })
}

/// Runs `tribunal check` on a history.
fn judged(history: &std::path::Path, judge: &str) -> Result<Said, Error> {
    let mut words = vec!["tribunal-check".into(), history.as_os_str().to_owned()];
    words.extend(judge.split_whitespace().map(Into::into));
    check::run_from(words).map_err(|refused| Error::Unjudged(refused.message))
}

async fn run<S: Service>(
    service: &S,
    plan: &Plan,
    recorder: &Recorder,
    stop: impl Future,
) -> Result<bool, Error> {
    let mut stop = pin!(stop);
    let cluster = tokio::select! {
        cluster = Cluster::start(service, recorder, plan.clients) => cluster?,
        _ = &mut stop => return Err(Error::Early),
    };
    recorder.begin()?;
    let stalled: Vec<_> = (0..plan.clients).map(|_| watch::Sender::new(false)).collect();
    let nemesis = Nemesis { service, cluster: &cluster, recorder, stalled: &stalled };
    let (fresh, over) = (Cell::new(0), Cell::new(false));
    let clients = (0..plan.clients).map(|number| {
        let (cluster, stalled) = (&cluster, stalled[usize::from(number)].subscribe());
        let client = Client { number, service, cluster, recorder, plan, fresh: &fresh };
        client.ask(stalled, &over)
    });
    let faults = async {
        let kinds = plan.faults.clone().unwrap_or_else(|| service.faults());
        let rng = Rng::new(mix(plan.seed, 0));
        let interrupted = tokio::select! {
            failed = nemesis.strike(&kinds, rng) => {
                failed?;
                false
            }
            () = sleep(plan.time) => false,
            _ = &mut stop => true,
        };
        nemesis.heal().await?;
        nemesis.rest(CALM).await?;
        over.set(true);
        Ok::<_, Error>(interrupted)
    };
    let (interrupted, ()) = tokio::try_join!(faults, async {
        all(clients).await;
        Ok(())
    })?;
    Ok(interrupted)
}

/// Polls all futures concurrently until they have completed.
async fn all(futures: impl Iterator<Item = impl Future<Output = ()>>) {
    let mut futures: Vec<_> = futures.map(Box::pin).collect();
    std::future::poll_fn(|cx| {
        futures.retain_mut(|future| future.as_mut().poll(cx).is_pending());
        if futures.is_empty() { std::task::Poll::Ready(()) } else { std::task::Poll::Pending }
    })
    .await;
}

/// A client that runs the workload.
struct Client<'a, S> {
    number: u16,
    service: &'a S,
    cluster: &'a Cluster<'a, S>,
    recorder: &'a Recorder,
    plan: &'a Plan,
    /// A counter, shared by all clients, that yields unused values.
    fresh: &'a Cell<i64>,
}

impl<S: Service> Client<'_, S> {
    /// Runs operations one at a time until the run is over.
    async fn ask(self, mut stalled: watch::Receiver<bool>, over: &Cell<bool>) {
        let mut rng = Rng::new(mix(self.plan.seed, 1 + u64::from(self.number)));
        let mut process = u32::from(self.number);
        let mut client = None;
        while !over.get() {
            let mut one = pin!(self.one(&mut client, &mut rng, &mut process));
            loop {
                tokio::select! {
                    biased;
                    _ = until(&mut stalled, true) => {}
                    () = &mut one => break,
                }
                // A stalled client's operation is not polled, so it makes no progress.
                until(&mut stalled, false).await;
            }
        }
    }

    async fn one(&self, client: &mut Option<S::Client>, rng: &mut Rng, process: &mut u32) {
        let Self { number, service, recorder, plan, .. } = self;
        let patience = service.patience();
        let Some(asked) = client else {
            let server = self.cluster.clients[usize::from(*number)].address;
            match timeout(patience, service.connect(server)).await {
                Ok(Ok(connected)) => *client = Some(connected),
                _ => sleep(AGAIN).await,
            }
            return;
        };
        self.fresh.set(self.fresh.get() + 1);
        let op = S::Op::draw(rng, self.fresh.get());
        let open = recorder.invoke(*number, *process, &op);
        let told = timeout(patience, service.call(asked, &op)).await;
        let told = told.unwrap_or_else(|_| Err(Failure::Info("timed out".into())));
        if let Err(Failure::Info(_)) = told {
            // The operation may still be running, so continue as a new process.
            *process += u32::from(plan.clients);
        }
        if let Err(Failure::Info(_) | Failure::Lost(_)) = told {
            *client = None;
        }
        recorder.complete::<S::Op>(&open, told);
        let rest = Duration::from_secs(1) / plan.rate;
        sleep(rest / 2 + rest.mul_f64(rng.below(1000) as f64 / 1000.0)).await;
    }
}

impl Observed {
    /// Returns the fault kinds among `kinds` that never overlapped an operation.
    pub fn idle(&self, kinds: &[Fault]) -> Vec<Fault> {
        let felt = |kind| self.tally.faults.get(kind).is_some_and(|(_, felt)| *felt > 0);
        kinds.iter().filter(|kind| !felt(kind)).copied().collect()
    }
}
