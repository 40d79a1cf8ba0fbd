//! A tonic server that offers the standard health service over TLS.

use common::check_replies;
use std::net::SocketAddr;
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Error, Identity};
use tonic::transport::{Server, ServerTlsConfig};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};
use tribunal::service::prelude::*;

async fn serve(address: SocketAddr, identity: Identity) -> Result<(), Error> {
    let (_reporter, health) = tonic_health::server::health_reporter();
    let tls = ServerTlsConfig::new().identity(identity);
    Server::builder().tls_config(tls)?.add_service(health).serve(address).await
}

async fn check_health(server: SocketAddr, root: Certificate) -> Result<ServingStatus, Failure> {
    let tls = ClientTlsConfig::new().ca_certificate(root).domain_name("server");
    let endpoint = Endpoint::from_shared(format!("https://{server}"))?.tls_config(tls)?;
    let mut client = HealthClient::new(endpoint.connect().await?);
    Ok(client.check(HealthCheckRequest::default()).await?.get_ref().status())
}

#[tribunal::test]
async fn the_server_is_healthy(trial: Trial) -> Verdict {
    let keys = rcgen::generate_simple_self_signed(["server".to_owned()]).unwrap();
    let root = Certificate::from_pem(keys.cert.pem());
    let identity = Identity::from_pem(keys.cert.pem(), keys.signing_key.serialize_pem());
    trial.node("server").serve(move |address| serve(address, identity.clone()));

    let ask = move |client: Client, (): ()| check_health(client.server, root.clone());
    let history = trial.clients(4, || Just(()), ask).await;
    check_replies(&history, |(), status| *status == ServingStatus::Serving)
}
