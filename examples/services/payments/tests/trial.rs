//! Tests that each payment is charged once, however often its request arrives.

use payments::{Dedup, api, ledger};
use tribunal::prelude::{Deserialize, Outcome, Serialize, Strategy, Verdict};
use tribunal::{Failure, Request, Trial};

/// A payment, in cents.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
struct Pay(u32);

#[tribunal::test(faults = "duplicate_request,retry,crash,power_loss,pause,cut,delay,client_crash")]
async fn an_atomic_insert_charges_once(trial: Trial) -> Verdict {
    charged_once(trial, Dedup::Atomic).await
}

#[tribunal::test(faults = "error_reply,retry,crash")]
async fn an_error_reply_charges_once(trial: Trial) -> Verdict {
    charged_once(trial, Dedup::Atomic).await
}

#[tribunal::test(faults = "duplicate_request,retry", expected = "violated")]
async fn check_then_act_charges_twice(trial: Trial) -> Verdict {
    charged_once(trial, Dedup::CheckThenAct).await
}

#[tribunal::test(faults = "duplicate_request", expected = "violated")]
async fn a_local_lock_charges_twice(trial: Trial) -> Verdict {
    charged_once(trial, Dedup::LocalLock).await
}

/// No other fault shows the bug: it takes a repeated request.
#[tribunal::test(seeds = 100, faults = "crash,power_loss,pause,cut,delay,client_crash")]
async fn the_bug_hides_without_repeats(trial: Trial) -> Verdict {
    charged_once(trial, Dedup::CheckThenAct).await
}

async fn charged_once(trial: Trial, dedup: Dedup) -> Verdict {
    let machine = trial.node("ledger");
    let (path, database) = (machine.folder().join("charges"), machine.address());
    machine.serve(move |address| ledger(address, path.clone()));
    let machines = trial.nodes("api", 1..=2);
    for machine in &machines {
        machine.serve(move |address| api(address, database, dedup));
    }
    let fallback = machines[0].address();

    let pay = move |request: Request, Pay(cents)| async move {
        // The case may pick any machine, but only the API servers take payments.
        let server = Some(request.client.server).filter(|server| *server != database);
        let url = format!("http://{}/pay/{cents}", server.unwrap_or(fallback));
        let post = reqwest::Client::new().post(url).header("Idempotency-Key", request.id);
        Ok::<usize, Failure>(post.send().await?.error_for_status()?.text().await?.parse()?)
    };
    let history = trial.requests(3, || (1..10_000u32).prop_map(Pay), pay).await;
    trial.heal().await;

    let charges = async { reqwest::get(format!("http://{database}/charges")).await?.text().await };
    let charges = charges.await.expect("the ledger answers once the faults have ended");
    for operation in history.operations() {
        let (key, Pay(cents)) = (operation.call, operation.op);
        let line = format!("{key} {cents}");
        let times = charges.lines().filter(|charge| *charge == line).count();
        if times > 1 {
            let what = format!("request {key} has {times} charges of {cents} cents");
            return Verdict::violated("payments", "charged twice", what);
        }
        if let Outcome::Ok(id) = operation.outcome
            && charges.lines().nth(*id) != Some(&line)
        {
            let what = format!("request {key} was confirmed as charge {id}");
            return Verdict::violated("payments", "charge lost", what);
        }
    }
    Verdict::Holds
}
