//! Tests gRPC with tonic's own health service: every call that succeeds must report `Serving`.

use tonic::transport::{Endpoint, Server};
use tonic_health::ServingStatus::Serving;
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};
use tribunal::checkers::Verdict;
use tribunal::prelude::Outcome;
use tribunal::{Client, Failure, Trial};

#[tribunal::test(seeds = 100)]
async fn calls_are_answered(trial: Trial) -> Verdict {
    trial.node("server").serve(|address| async move {
        let (reporter, service) = tonic_health::server::health_reporter();
        reporter.set_service_status("shop", Serving).await;
        Server::builder().add_service(service).serve(address).await
    });
    let history = trial.clients(2, || 0..10u32, |client, _| check(client)).await;
    trial.heal().await;

    let operations = history.operations().into_iter();
    let wrong = operations.filter(|one| matches!(one.outcome, Outcome::Ok(status) if *status != 1));
    match wrong.count() {
        0 => Verdict::Holds,
        some => Verdict::violated("health", "wrong", format!("{some} calls are told otherwise")),
    }
}

async fn check(client: Client) -> Result<i32, Failure> {
    let server = Endpoint::try_from(format!("http://{}", client.server))?.connect().await?;
    let request = HealthCheckRequest { service: "shop".into() };
    Ok(HealthClient::new(server).check(request).await?.into_inner().status)
}
