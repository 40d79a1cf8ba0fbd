//! An axum service that asks a backend through a bb8 pool.

use axum::extract::{Path, State};
use axum::{Router, http::StatusCode, routing::get};
use bb8::{ManageConnection, Pool};
use common::{Connection, ask_for_squares, start_backend};
use std::{io, net::SocketAddr};
use tokio::net::TcpListener;
use tribunal::service::prelude::*;

struct Backend(SocketAddr);

impl ManageConnection for Backend {
    type Connection = Connection;
    type Error = io::Error;

    async fn connect(&self) -> io::Result<Connection> {
        Connection::open(self.0).await
    }

    async fn is_valid(&self, connection: &mut Connection) -> io::Result<()> {
        connection.square(0).await.map(drop)
    }

    fn has_broken(&self, connection: &mut Connection) -> bool {
        connection.is_broken()
    }
}

async fn square(pool: State<Pool<Backend>>, number: Path<u8>) -> Result<String, StatusCode> {
    let mut connection = pool.get().await.or(Err(StatusCode::SERVICE_UNAVAILABLE))?;
    let square = connection.square(*number).await.or(Err(StatusCode::BAD_GATEWAY))?;
    Ok(square.to_string())
}

async fn serve(address: SocketAddr, backend: SocketAddr) -> io::Result<()> {
    let pool = Pool::builder().max_size(2).build_unchecked(Backend(backend));
    let app = Router::new().route("/square/{number}", get(square)).with_state(pool);
    axum::serve(TcpListener::bind(address).await?, app).await
}

#[tribunal::test]
async fn squares_are_right(trial: Trial) -> Verdict {
    let (backend, server) = (start_backend(&trial), trial.node("server"));
    server.serve(move |address| serve(address, backend));
    ask_for_squares(&trial, server.address()).await
}
