//! A shop of three services, each with its own database. The argument selects the service.

mod database;
mod orders;
mod participant;

use anyhow::{Result, bail};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use tokio::net::TcpListener;

use database::Database;
use orders::Protocol;

/// A planted bug, which the variable `FLAW` selects.
#[derive(Clone, Copy, PartialEq)]
enum Flaw {
    /// TCC: a Cancel releases an amount that no Try has reserved.
    EmptyRollback,
    /// TCC: a Cancel without a Try leaves no record, so that Try can still succeed.
    LateTry,
    /// TCC: a repeated Confirm spends the amount again.
    DoubleConfirm,
    /// Saga: a compensation does not resume after a crash.
    NoResume,
}

impl Flaw {
    fn from_env() -> Result<Option<Self>> {
        let name = std::env::var_os("FLAW").unwrap_or_default();

        match &*name.to_string_lossy() {
            "none" | "" => Ok(None),
            "empty-rollback" => Ok(Some(Self::EmptyRollback)),
            "late-try" => Ok(Some(Self::LateTry)),
            "double-confirm" => Ok(Some(Self::DoubleConfirm)),
            "no-resume" => Ok(Some(Self::NoResume)),
            unknown => bail!("unknown FLAW `{unknown}`: see README.md"),
        }
    }
}

/// A handler's error. The request may have taken effect, so its caller should repeat it.
struct Unavailable(anyhow::Error);

impl From<anyhow::Error> for Unavailable {
    fn from(error: anyhow::Error) -> Self {
        Self(error)
    }
}

impl IntoResponse for Unavailable {
    fn into_response(self) -> Response {
        eprintln!("request failed: {:#}", self.0);
        StatusCode::SERVICE_UNAVAILABLE.into_response()
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let flaw = Flaw::from_env()?;

    let routes = match std::env::args().nth(1).as_deref() {
        Some("orders-saga") => orders::start(Database::new("orders")?, Protocol::Saga, flaw)?,
        Some("orders-tcc") => orders::start(Database::new("orders")?, Protocol::Tcc, flaw)?,
        Some(name @ ("stock" | "payments")) => participant::routes(Database::new(name)?, flaw),
        _ => bail!("usage: sagas orders-saga | orders-tcc | stock | payments"),
    };

    axum::serve(TcpListener::bind("0.0.0.0:8000").await?, routes).await?;
    Ok(())
}
