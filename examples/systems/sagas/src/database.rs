//! A pool of connections to one service's database.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use deadpool_postgres::{Manager, Object, Pool};
use tokio::time::timeout;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Config, NoTls, Row};

const TIMEOUT: Duration = Duration::from_secs(2);

type Parameter<'a> = (&'a (dyn ToSql + Sync), Type);

#[derive(Clone)]
pub struct Database(Pool);

impl Database {
    pub fn new(name: &str) -> Result<Self> {
        let mut config = Config::new();
        config.host("db").user("postgres").dbname(name);

        Ok(Self(Pool::builder(Manager::new(config, NoTls)).max_size(4).build()?))
    }

    /// Runs a statement as one transaction. After a timeout or a lost connection, it may still
    /// commit at any later time, so every statement must be safe to repeat and to delay.
    pub async fn query(&self, sql: &str, parameters: &[Parameter<'_>]) -> Result<Vec<Row>> {
        let client = timeout(TIMEOUT, self.0.get()).await??;

        let Ok(rows) = timeout(TIMEOUT, client.query_typed(sql, parameters)).await else {
            // The connection may be dead, so it must not return to the pool.
            drop(Object::take(client));
            bail!("the database timed out");
        };
        Ok(rows?)
    }

    pub async fn query_one(&self, sql: &str, parameters: &[Parameter<'_>]) -> Result<Row> {
        self.query(sql, parameters).await?.pop().context("expected a row")
    }
}
