//! An axum service with metrics. It is a program, because the metrics' recorder is a static.

use axum::extract::{Path, State};
use axum::{Router, http::StatusCode, routing::get};
use axum_prometheus::PrometheusMetricLayer;
use common::Connection;
use std::{env, error::Error, net::SocketAddr};
use tokio::net::TcpListener;

async fn square(backend: State<SocketAddr>, number: Path<u8>) -> Result<String, StatusCode> {
    let mut connection = Connection::open(*backend).await.or(Err(StatusCode::BAD_GATEWAY))?;
    let square = connection.square(*number).await.or(Err(StatusCode::BAD_GATEWAY))?;
    Ok(square.to_string())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let (layer, metrics) = PrometheusMetricLayer::pair();
    let app = Router::new()
        .route("/square/{number}", get(square))
        .layer(layer)
        .route("/metrics", get(async move || metrics.render()))
        .with_state(env::var("BACKEND")?.parse()?);
    Ok(axum::serve(TcpListener::bind(env::var("LISTEN")?).await?, app).await?)
}
