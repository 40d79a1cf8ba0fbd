//! A tonic server with reflection, whose clients list its services.

use common::check_replies;
use std::net::SocketAddr;
use tonic::transport::{Endpoint, Error, Server};
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use tribunal::service::prelude::*;

async fn serve(address: SocketAddr) -> Result<(), Error> {
    let reflection = tonic_reflection::server::Builder::configure().build_v1().unwrap();
    Server::builder().add_service(reflection).serve(address).await
}

async fn list_services(client: Client, (): ()) -> Result<Vec<String>, Failure> {
    let channel = Endpoint::from_shared(format!("http://{}", client.server))?.connect().await?;
    let message_request = Some(MessageRequest::ListServices(String::new()));
    let requests = tokio_stream::once(ServerReflectionRequest { host: "".into(), message_request });

    let mut replies = ServerReflectionClient::new(channel).server_reflection_info(requests).await?;
    match replies.get_mut().message().await?.and_then(|reply| reply.message_response) {
        Some(MessageResponse::ListServicesResponse(list)) => {
            Ok(list.service.into_iter().map(|service| service.name).collect())
        }
        other => Err(Failure::Info(format!("{other:?}"))),
    }
}

#[tribunal::test]
async fn services_are_listed(trial: Trial) -> Verdict {
    trial.node("server").serve(serve);
    let history = trial.clients(4, || Just(()), list_services).await;
    check_replies(&history, |(), names| *names == ["grpc.reflection.v1.ServerReflection"])
}
