//! One run: servers start, clients ask, faults strike, and at the end all is well for a while.

use crate::cluster::Cluster;
use crate::error::Error;
use crate::nemesis::Nemesis;
use crate::proxy::until;
use crate::recorder::{Recorder, Tally};
use crate::{Failure, Fault, Operation, Plan, Service};
use check::Said;
use node::{Dice, mix};
use std::cell::Cell;
use std::future::Future;
use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::LocalSet;
use tokio::time::{sleep, timeout};

/// How long clients ask on when all faults are over: what is lost must still be missed.
const CALM: Duration = Duration::from_secs(1);
/// How long a client waits before it calls again where nobody listens.
const AGAIN: Duration = Duration::from_millis(20);

/// What was seen of a server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Observed {
    /// Where the history is.
    pub history: PathBuf,
    /// What the history was held against, as flags of `tribunal check`.
    pub judge: String,
    /// What `tribunal check` says of it, and its exit code: 0 if the history is as it should be, 1
    /// if it is not, 2 if neither was shown.
    pub said: Said,
    /// The same of what the server does not promise, if that is known.
    pub beyond: Option<(String, Said)>,
    /// What was done, in numbers.
    pub tally: Tally,
    /// Whether somebody wanted it to end early.
    pub interrupted: bool,
}

/// Puts a server on trial. `stop` ends the run early, when it ends.
///
/// # Errors
/// When there is no verdict, because the server does not start, or something cannot be written.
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
    // What libraries have left running ends now, and not after the verdict.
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

/// What `tribunal check` says of a history.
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
        let dice = Dice::new(mix(plan.seed, 0));
        let interrupted = tokio::select! {
            failed = nemesis.strike(&kinds, dice) => {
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

/// Waits for all of these.
async fn all(futures: impl Iterator<Item = impl Future<Output = ()>>) {
    let mut futures: Vec<_> = futures.map(Box::pin).collect();
    std::future::poll_fn(|cx| {
        futures.retain_mut(|future| future.as_mut().poll(cx).is_pending());
        if futures.is_empty() { std::task::Poll::Ready(()) } else { std::task::Poll::Pending }
    })
    .await;
}

/// Somebody who asks.
struct Client<'a, S> {
    number: u16,
    service: &'a S,
    cluster: &'a Cluster<'a, S>,
    recorder: &'a Recorder,
    plan: &'a Plan,
    /// Greater than any value that was used.
    fresh: &'a Cell<i64>,
}

impl<S: Service> Client<'_, S> {
    /// Asks, one thing after the other, until all is over.
    async fn ask(self, mut stalled: watch::Receiver<bool>, over: &Cell<bool>) {
        let mut dice = Dice::new(mix(self.plan.seed, 1 + u64::from(self.number)));
        let mut process = u32::from(self.number);
        let mut client = None;
        while !over.get() {
            let mut one = pin!(self.one(&mut client, &mut dice, &mut process));
            loop {
                tokio::select! {
                    biased;
                    _ = until(&mut stalled, true) => {}
                    () = &mut one => break,
                }
                // Who is not polled stands still.
                until(&mut stalled, false).await;
            }
        }
    }

    async fn one(&self, client: &mut Option<S::Client>, dice: &mut Dice, process: &mut u32) {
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
        let op = S::Op::draw(dice, self.fresh.get());
        let open = recorder.invoke(*number, *process, &op);
        let told = timeout(patience, service.call(asked, &op)).await;
        let told = told.unwrap_or_else(|_| Err(Failure::Info("no answer".into())));
        if let Err(Failure::Info(_)) = told {
            // It may still be running, so whoever goes on is somebody else.
            *process += u32::from(plan.clients);
        }
        if let Err(Failure::Info(_) | Failure::Lost(_)) = told {
            *client = None;
        }
        recorder.complete::<S::Op>(&open, told);
        let rest = Duration::from_secs(1) / plan.rate;
        sleep(rest / 2 + rest.mul_f64(dice.below(1000) as f64 / 1000.0)).await;
    }
}

impl Observed {
    /// Which of these kinds of faults never struck an operation.
    pub fn idle(&self, kinds: &[Fault]) -> Vec<Fault> {
        let felt = |kind| self.tally.faults.get(kind).is_some_and(|(_, felt)| *felt > 0);
        kinds.iter().filter(|kind| !felt(kind)).copied().collect()
    }
}
