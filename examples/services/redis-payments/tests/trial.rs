//! Runs two instances of the binary beside Redis, and checks that each payment is taken once.

use std::process::Command;
use tribunal::prelude::{Deserialize, Outcome, Serialize, Strategy, Verdict};
use tribunal::{Failure, Request, Trial};

/// A payment, in cents.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
struct Pay(u32);

#[tribunal::test(
    seeds = 100,
    faults = "crash,power_loss,pause,cut,duplicate_request,retry,error_reply"
)]
async fn each_payment_is_taken_once(trial: Trial) -> Verdict {
    payments(trial, "none").await
}

#[tribunal::test(faults = "pause,cut", expected = "violated")]
async fn without_a_fencing_token_a_payment_is_lost(trial: Trial) -> Verdict {
    payments(trial, "no-fencing").await
}

#[tribunal::test(faults = "duplicate_request,retry", expected = "violated")]
async fn check_then_set_charges_twice(trial: Trial) -> Verdict {
    payments(trial, "check-then-set").await
}

async fn payments(trial: Trial, bug: &str) -> Verdict {
    // Redis keeps its files in its working directory, which is its machine's disk.
    // A power loss can leave zeros in its log. It then refuses to start until the log is repaired.
    let script = "echo y | redis-check-aof --fix appendonlydir/appendonly.aof.manifest
        exec redis-server --appendonly yes --appendfsync always --protected-mode no \
            --loglevel warning";
    trial.node("redis").run(Command::new("sh").args(["-c", script]));

    let instances = trial.nodes("api", 2..=2);
    for instance in &instances {
        let mut api = Command::new(env!("CARGO_BIN_EXE_redis-payments"));
        api.env("LISTEN", instance.address().to_string()).env("REDIS_URL", "redis://redis");
        instance.run(api.env("BUG", bug));
    }
    let apis = [instances[0].address(), instances[1].address()];

    let pay = move |request: Request, Pay(cents)| async move {
        // The case may pick any machine, but only the API instances take payments.
        let server = Some(request.client.server).filter(|server| apis.contains(server));
        let url = format!("http://{}/pay/{cents}", server.unwrap_or(apis[0]));
        let post = reqwest::Client::new().post(url).header("Idempotency-Key", request.id);
        Ok::<usize, Failure>(post.send().await?.error_for_status()?.text().await?.parse()?)
    };
    let history = trial.requests(3, || (1..10_000u32).prop_map(Pay), pay).await;
    trial.heal().await;

    let ledger = async {
        reqwest::get(format!("http://{}/ledger", apis[0])).await?.error_for_status()?.text().await
    };
    let ledger = ledger.await.expect("the API answers once the faults have ended");
    for operation in history.operations() {
        let (key, Pay(cents)) = (operation.call, operation.op);
        let line = format!("{key} {cents}");
        if ledger.lines().filter(|entry| *entry == line).count() > 1 {
            return Verdict::violated("payments", "charged twice", format!("request {key}"));
        }
        if let Outcome::Ok(receipt) = operation.outcome
            && ledger.lines().nth(*receipt) != Some(&line)
        {
            let what = format!("request {key} has receipt {receipt}, but is not in the ledger");
            return Verdict::violated("payments", "payment lost", what);
        }
    }
    Verdict::Holds
}
