//! The stock and payment services. One counts items and the other money, by the same rules.
//!
//! An amount is `available`, `held` or `spent`. A saga spends it at once, and may refund it. TCC
//! holds it (Try), and then spends it (Confirm) or releases it (Cancel).
//!
//! Calls may be repeated, lost or late. So each order has an *entry* that says where its amount is,
//! and one statement changes both that entry and the totals.

use anyhow::Result;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;

use crate::database::Database;
use crate::{Flaw, Unavailable};

/// One participant's part of an order.
#[derive(Deserialize, Serialize)]
pub struct Part {
    pub key: String,
    pub amount: i32,
}

#[derive(Serialize)]
struct Totals {
    unit: String,
    available: i32,
    held: i32,
    spent: i32,
}

#[derive(Clone)]
struct Participant {
    database: Database,
    flaw: Option<Flaw>,
}

pub fn routes(database: Database, flaw: Option<Flaw>) -> Router {
    Router::new()
        .route("/totals", get(totals))
        .route("/{action}", post(act))
        .with_state(Participant { database, flaw })
}

async fn totals(State(service): State<Participant>) -> Result<Json<Totals>, Unavailable> {
    let row = service.database.query_one("SELECT * FROM totals", &[]).await?;

    Ok(Json(Totals {
        unit: row.get("unit"),
        available: row.get("available"),
        held: row.get("held"),
        spent: row.get("spent"),
    }))
}

async fn act(
    State(service): State<Participant>,
    Path(action): Path<String>,
    Json(part): Json<Part>,
) -> Result<StatusCode, Unavailable> {
    Ok(match action.as_str() {
        "spend" => service.take(&part, "spent").await?,
        "refund" => service.give_back(&part, "spent").await?,
        "try" => service.take(&part, "held").await?,
        "confirm" => service.confirm(&part).await?,
        "cancel" => service.give_back(&part, "held").await?,
        _ => StatusCode::NOT_FOUND,
    })
}

impl Participant {
    /// Moves the amount from `available` to `column`, unless the order already has an entry.
    async fn take(&self, part: &Part, column: &'static str) -> Result<StatusCode> {
        let entry =
            format!("INSERT INTO entries VALUES ($1, $2, '{column}') ON CONFLICT DO NOTHING");
        match self.transfer(part, &entry, "available", column).await {
            Ok(true) => return Ok(StatusCode::OK),
            Ok(false) => {}
            Err(error) if is_overdraft(&error) => return Ok(StatusCode::CONFLICT),
            Err(error) => return Err(error),
        }

        // This call is a repeat, or its cancellation has overtaken it.
        let sql = "SELECT status = 'canceled' AS is_canceled FROM entries WHERE key = $1";
        let row = self.database.query_one(sql, &[(&part.key, Type::TEXT)]).await?;
        Ok(if row.get("is_canceled") { StatusCode::CONFLICT } else { StatusCode::OK })
    }

    /// Spends the amount if it is still held, so that a repeat changes nothing.
    async fn confirm(&self, part: &Part) -> Result<StatusCode> {
        let entry = if self.flaw == Some(Flaw::DoubleConfirm) {
            "UPDATE entries SET status = 'spent' WHERE key = $1"
        } else {
            "UPDATE entries SET status = 'spent' WHERE key = $1 AND status = 'held'"
        };

        self.transfer(part, entry, "held", "spent").await?;
        Ok(StatusCode::OK)
    }

    /// Undoes `take`. If that has not arrived, an entry of 0 returns nothing and blocks it.
    async fn give_back(&self, part: &Part, column: &'static str) -> Result<StatusCode> {
        let cancel = format!("SET status = 'canceled' WHERE entries.status = '{column}'");
        let or_cancel = format!("ON CONFLICT (key) DO UPDATE {cancel}");
        let entry = match self.flaw {
            Some(Flaw::LateTry) => format!("UPDATE entries {cancel} AND key = $1"),
            Some(Flaw::EmptyRollback) => {
                format!("INSERT INTO entries VALUES ($1, $2, 'canceled') {or_cancel}")
            }
            _ => format!("INSERT INTO entries VALUES ($1, 0, 'canceled') {or_cancel}"),
        };

        self.transfer(part, &entry, column, "available").await?;
        Ok(StatusCode::OK)
    }

    /// Runs the statement `entry` with the part's key and amount as `$1` and `$2`. If that writes
    /// an entry, moves the entry's amount between two columns of the totals, and returns true.
    async fn transfer(&self, part: &Part, entry: &str, from: &str, to: &str) -> Result<bool> {
        let sql = format!(
            "WITH entry AS ({entry} RETURNING amount) \
             UPDATE totals SET {from} = {from} - amount, {to} = {to} + amount \
             FROM entry RETURNING amount"
        );

        let rows = self
            .database
            .query(&sql, &[(&part.key, Type::TEXT), (&part.amount, Type::INT4)])
            .await?;
        Ok(!rows.is_empty())
    }
}

fn is_overdraft(error: &anyhow::Error) -> bool {
    error.downcast_ref().and_then(tokio_postgres::Error::code) == Some(&SqlState::CHECK_VIOLATION)
}
