//! A payment API. Its instances share a ledger, a lock and idempotency keys in Redis.
//!
//! It is configured by `LISTEN` and `REDIS_URL`. `BUG` plants one of two well-known mistakes.

use axum::Router;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::{get, post};
use redis::aio::MultiplexedConnection;
use redis::{AsyncTypedCommands as _, RedisError, Script};
use std::env;
use std::time::Duration;
use tokio::time::sleep;

/// The lock's TTL. It frees the lock if its holder crashes.
const LEASE_MS: u64 = 300;

/// Takes the lock if it is free, and returns a fencing token that is higher than all before it.
const LOCK: &str = "
    if redis.call('EXISTS', 'lock') == 1 then return false end
    local token = redis.call('INCR', 'fence')
    redis.call('SET', 'lock', token, 'PX', ARGV[1])
    return token";

/// Releases the lock, unless it has expired and someone else has it.
const UNLOCK: &str = "if redis.call('GET', 'lock') == ARGV[1] then redis.call('DEL', 'lock') end";

/// Stores the ledger and a payment's receipt together, unless a later token has been issued.
const COMMIT: &str = "
    if ARGV[1] ~= 'any' and redis.call('GET', 'fence') ~= ARGV[1] then return 0 end
    redis.call('MSET', 'ledger', ARGV[2], KEYS[1], ARGV[3])
    return 1";

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    /// Trusts the lock, although it can expire while its holder is paused.
    NoFencing,
    /// Checks the idempotency key before it takes the lock, not after.
    CheckThenSet,
}

#[derive(Clone)]
struct Api {
    redis: redis::Client,
    bug: Option<Bug>,
}

/// An error response. The client can safely retry with the same key.
struct Error(StatusCode, String);

impl From<RedisError> for Error {
    fn from(error: RedisError) -> Self {
        Self(StatusCode::BAD_GATEWAY, error.to_string())
    }
}

impl axum::response::IntoResponse for Error {
    fn into_response(self) -> axum::response::Response {
        eprintln!("{}: {}", self.0, self.1);
        (self.0, self.1).into_response()
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let bug = match env::var("BUG").as_deref() {
        Ok("no-fencing") => Some(Bug::NoFencing),
        Ok("check-then-set") => Some(Bug::CheckThenSet),
        _ => None,
    };
    let api = Api { redis: redis::Client::open(env::var("REDIS_URL")?)?, bug };
    let routes = Router::new().route("/pay/{cents}", post(pay)).route("/ledger", get(ledger));
    let listener = tokio::net::TcpListener::bind(env::var("LISTEN")?).await?;
    Ok(axum::serve(listener, routes.with_state(api)).await?)
}

/// Returns the ledger, which has a line with the key and the amount of each payment.
async fn ledger(State(api): State<Api>) -> Result<String, Error> {
    let mut redis = api.redis.get_multiplexed_async_connection().await?;
    Ok(redis.get("ledger").await?.unwrap_or_default())
}

/// Takes a payment at most once, and returns its receipt: the number of its line in the ledger.
async fn pay(
    State(api): State<Api>,
    Path(cents): Path<u32>,
    headers: HeaderMap,
) -> Result<String, Error> {
    let Some(key) = headers.get("Idempotency-Key").and_then(|key| key.to_str().ok()) else {
        return Err(Error(StatusCode::BAD_REQUEST, "no Idempotency-Key".into()));
    };
    let redis = &mut api.redis.get_multiplexed_async_connection().await?;
    if api.bug == Some(Bug::CheckThenSet)
        && let Some(receipt) = redis.get(format!("receipt:{key}")).await?
    {
        return Ok(receipt);
    }
    let token = lock(redis).await?;
    let receipt = charge(redis, key, cents, token, api.bug).await;
    // If this fails, the lock expires instead.
    Script::new(UNLOCK).arg(token).invoke_async::<()>(redis).await.ok();
    receipt
}

async fn lock(redis: &mut MultiplexedConnection) -> Result<u64, Error> {
    for _ in 0..25 {
        match Script::new(LOCK).arg(LEASE_MS).invoke_async(redis).await? {
            Some(token) => return Ok(token),
            None => sleep(Duration::from_millis(20)).await,
        }
    }
    Err(Error(StatusCode::SERVICE_UNAVAILABLE, "the ledger is locked".into()))
}

/// Adds a payment to the ledger. The caller has taken the lock.
async fn charge(
    redis: &mut MultiplexedConnection,
    key: &str,
    cents: u32,
    token: u64,
    bug: Option<Bug>,
) -> Result<String, Error> {
    let receipt_key = format!("receipt:{key}");
    if bug != Some(Bug::CheckThenSet)
        && let Some(receipt) = redis.get(&receipt_key).await?
    {
        return Ok(receipt);
    }
    let ledger = redis.get("ledger").await?.unwrap_or_default();
    // This stands for a call to a fraud check.
    sleep(Duration::from_millis(50)).await;
    let (receipt, ledger) = (ledger.lines().count(), format!("{ledger}{key} {cents}\n"));
    let token = if bug == Some(Bug::NoFencing) { "any".to_owned() } else { token.to_string() };
    let commit = Script::new(COMMIT);
    match commit.key(receipt_key).arg(token).arg(ledger).arg(receipt).invoke_async(redis).await? {
        true => Ok(receipt.to_string()),
        false => Err(Error(StatusCode::CONFLICT, "the lock has expired".into())),
    }
}
