//! The order service, which coordinates the stock and the payment.
//!
//! An order's status is stored before the calls that it causes, so a restart can resume it:
//!
//! ```text
//! saga:  pending -> completed                or  pending -> canceling -> canceled
//! TCC:   pending -> confirming -> completed  or  pending -> canceling -> canceled
//! ```

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use crate::database::Database;
use crate::participant::Part;
use crate::{Flaw, Unavailable};

const PRICE: i32 = 30;
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(500);
const SCAN_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq)]
pub enum Protocol {
    /// Answers 202 once the order is stored.
    Saga,
    /// Answers 200 or 409 once the decision is stored.
    Tcc,
}

#[derive(Deserialize)]
struct NewOrder {
    /// The idempotency key, which the customer chooses.
    key: String,
    quantity: u16,
}

#[derive(Serialize)]
struct Order {
    key: String,
    quantity: i32,
    status: String,
}

impl From<Row> for Order {
    fn from(row: Row) -> Self {
        Self { key: row.get("key"), quantity: row.get("quantity"), status: row.get("status") }
    }
}

struct Orders {
    database: Database,
    http: reqwest::Client,
    protocol: Protocol,
    flaw: Option<Flaw>,
    new_work: Notify,
}

/// Starts the background worker, and returns the routes.
pub fn start(database: Database, protocol: Protocol, flaw: Option<Flaw>) -> Result<Router> {
    let http = reqwest::Client::builder().timeout(CALL_TIMEOUT).build()?;
    let service = Arc::new(Orders { database, http, protocol, flaw, new_work: Notify::new() });

    tokio::spawn(work(Arc::clone(&service)));
    Ok(Router::new().route("/orders", get(list).post(create)).with_state(service))
}

async fn list(State(service): State<Arc<Orders>>) -> Result<Json<Vec<Order>>, Unavailable> {
    let rows = service.database.query("SELECT * FROM orders ORDER BY key", &[]).await?;
    Ok(Json(rows.into_iter().map(Order::from).collect()))
}

async fn create(
    State(service): State<Arc<Orders>>,
    Json(order): Json<NewOrder>,
) -> Result<StatusCode, Unavailable> {
    let reply = service.accept(order).await;

    // Even after an error, the order may have been stored.
    service.new_work.notify_one();
    Ok(reply?)
}

/// Finishes all open orders, including those from before a restart.
async fn work(service: Arc<Orders>) {
    let open = if service.flaw == Some(Flaw::NoResume) {
        "SELECT * FROM orders WHERE status IN ('pending', 'confirming')"
    } else {
        "SELECT * FROM orders WHERE status IN ('pending', 'confirming', 'canceling')"
    };

    loop {
        for row in retry(|| service.database.query(open, &[])).await {
            let mut order = Order::from(row);
            while order.status != "completed" && order.status != "canceled" {
                order = retry(|| service.advance(&order)).await;
            }
        }

        // An insert can commit after its handler has gone, and then nobody wakes the worker.
        let _ = timeout(SCAN_INTERVAL, service.new_work.notified()).await;
    }
}

async fn retry<T, F: Future<Output = Result<T>>>(attempt: impl Fn() -> F) -> T {
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(error) => eprintln!("will retry: {error:#}"),
        }
        sleep(RETRY_DELAY).await;
    }
}

impl Orders {
    async fn accept(&self, new: NewOrder) -> Result<StatusCode> {
        // The update changes nothing, but makes a repeat return the existing row.
        let sql = "INSERT INTO orders VALUES ($1, $2, 'pending') \
                   ON CONFLICT (key) DO UPDATE SET key = $1 RETURNING *";
        let quantity = i32::from(new.quantity);
        let row = self
            .database
            .query_one(sql, &[(&new.key, Type::TEXT), (&quantity, Type::INT4)])
            .await?;
        if self.protocol == Protocol::Saga {
            return Ok(StatusCode::ACCEPTED);
        }

        let mut order = Order::from(row);
        if order.status == "pending" {
            order = self.advance(&order).await?;
        }

        Ok(match order.status.as_str() {
            "confirming" | "completed" => StatusCode::OK,
            _ => StatusCode::CONFLICT,
        })
    }

    /// Makes the calls of the order's status, and returns the order with its next status.
    async fn advance(&self, order: &Order) -> Result<Order> {
        let next = match (self.protocol, order.status.as_str()) {
            (Protocol::Saga, "pending") => self.decide("spend", order, "completed").await,
            (Protocol::Saga, "canceling") => {
                self.undo("refund", order).await.map(|()| "canceled")?
            }
            (Protocol::Tcc, "pending") => self.decide("try", order, "confirming").await,
            (Protocol::Tcc, "confirming") => {
                self.apply("confirm", order).await.map(|()| "completed")?
            }
            (Protocol::Tcc, "canceling") => {
                self.undo("cancel", order).await.map(|()| "canceled")?
            }
            (_, status) => bail!("order {} has the unexpected status {status}", order.key),
        };

        // The worker and two copies of a request may decide differently. The first write wins.
        let sql = "UPDATE orders SET status = CASE status WHEN $2 THEN $3 ELSE status END \
                   WHERE key = $1 RETURNING *";
        let row = self
            .database
            .query_one(
                sql,
                &[(&order.key, Type::TEXT), (&order.status, Type::TEXT), (&next, Type::TEXT)],
            )
            .await?;
        Ok(Order::from(row))
    }

    /// Returns the status `success` if both participants agree. Any failure cancels the order.
    async fn decide(&self, action: &str, order: &Order, success: &'static str) -> &'static str {
        if let Err(error) = self.apply(action, order).await {
            eprintln!("canceling order {}: {error:#}", order.key);
            return "canceling";
        }
        success
    }

    async fn apply(&self, action: &str, order: &Order) -> Result<()> {
        self.call("stock", action, &order.key, order.quantity).await?;
        self.call("payments", action, &order.key, order.quantity * PRICE).await
    }

    /// Undoes both steps in reverse order, because even a call that failed may take effect.
    async fn undo(&self, action: &str, order: &Order) -> Result<()> {
        self.call("payments", action, &order.key, order.quantity * PRICE).await?;
        self.call("stock", action, &order.key, order.quantity).await
    }

    async fn call(&self, host: &str, action: &str, key: &str, amount: i32) -> Result<()> {
        let url = format!("http://{host}:8000/{action}");
        let part = Part { key: key.to_owned(), amount };

        self.http.post(url).json(&part).send().await?.error_for_status()?;
        Ok(())
    }
}
