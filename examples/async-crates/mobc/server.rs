//! An axum service with a mobc pool. It is a program, because mobc's timers use a static thread.

use axum::extract::{Path, State};
use axum::{Router, http::StatusCode, routing::get};
use common::Connection;
use mobc::{Manager, Pool};
use std::{env, error::Error, io, net::SocketAddr};
use tokio::net::TcpListener;

struct Backend(SocketAddr);

#[mobc::async_trait]
impl Manager for Backend {
    type Connection = Connection;
    type Error = io::Error;

    async fn connect(&self) -> io::Result<Connection> {
        Connection::open(self.0).await
    }

    async fn check(&self, mut connection: Connection) -> io::Result<Connection> {
        connection.square(0).await?;
        Ok(connection)
    }

    fn validate(&self, connection: &mut Connection) -> bool {
        !connection.is_broken()
    }
}

async fn square(pool: State<Pool<Backend>>, number: Path<u8>) -> Result<String, StatusCode> {
    let mut connection = pool.get().await.or(Err(StatusCode::SERVICE_UNAVAILABLE))?;
    let square = connection.square(*number).await.or(Err(StatusCode::BAD_GATEWAY))?;
    Ok(square.to_string())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let pool = Pool::builder().max_open(2).build(Backend(env::var("BACKEND")?.parse()?));
    let app = Router::new().route("/square/{number}", get(square)).with_state(pool);
    Ok(axum::serve(TcpListener::bind(env::var("LISTEN")?).await?, app).await?)
}
