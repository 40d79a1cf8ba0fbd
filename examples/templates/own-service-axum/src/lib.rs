//! Tickets over HTTP. A counter stores each buyer's ticket in a database. Desks sell tickets by
//! calling the counter over HTTP. This code does not depend on Tribunal.

use axum::Router;
use axum::extract::{self, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use redb::{
    Database, Durability, ReadableDatabase as _, ReadableTable as _, ReadableTableMetadata as _,
    TableDefinition,
};
use std::error::Error;
use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;

/// Each buyer's ticket number.
const TICKETS: TableDefinition<'_, &str, u64> = TableDefinition::new("tickets");

/// A desk's timeout for the counter, and its number of attempts.
const PATIENCE: Duration = Duration::from_millis(200);
const TRIES: u32 = 4;

/// A bug to plant in the service.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mistake {
    /// The correct service.
    None,
    /// The counter answers before the ticket is on its disk.
    AnswersFirst,
    /// The counter reads the next ticket number, awaits something, and only then assigns it.
    LooksThenGives,
    /// A desk that retries buys a second ticket.
    BuysAgain,
}

type Failure = Box<dyn Error + Send + Sync>;

/// The counter's database.
struct Counter {
    tickets: Database,
    mistake: Mistake,
}

impl Counter {
    fn open(file: &Path, mistake: Mistake) -> Result<Self, Failure> {
        if !file.exists() {
            // redb cannot open a half-created file. So create it under another name, then rename
            // it.
            let new = file.with_extension("new");
            let _half = std::fs::remove_file(&new);
            let tickets = Database::create(&new)?;
            let write = tickets.begin_write()?;
            write.open_table(TICKETS)?;
            write.commit()?;
            drop(tickets);
            std::fs::rename(&new, file)?;
            File::open(file.parent().unwrap_or(file))?.sync_all()?;
        }
        Ok(Self { tickets: Database::open(file)?, mistake })
    }

    fn sold(&self) -> Result<u64, Failure> {
        Ok(self.tickets.begin_read()?.open_table(TICKETS)?.len()?)
    }

    /// Returns the buyer's ticket, issuing a new one to a new buyer.
    async fn ticket(&self, buyer: &str) -> Result<u64, Failure> {
        let seen = self.sold()?;
        if self.mistake == Mistake::LooksThenGives {
            print_ticket().await;
        }
        let mut write = self.tickets.begin_write()?;
        if self.mistake == Mistake::AnswersFirst {
            write.set_durability(Durability::None)?;
        }
        let ticket = {
            let mut tickets = write.open_table(TICKETS)?;
            let known = tickets.get(buyer)?.map(|ticket| ticket.value());
            let next =
                if self.mistake == Mistake::LooksThenGives { seen } else { tickets.len()? };
            let ticket = known.unwrap_or(next + 1);
            tickets.insert(buyer, ticket)?;
            ticket
        };
        write.commit()?;
        Ok(ticket)
    }
}

/// Stands in for slow work, during which other requests can run.
async fn print_ticket() {
    tokio::time::sleep(Duration::from_millis(5)).await;
}

/// The database is unusable after an error, so exit and let the supervisor restart the process.
fn start_again(error: Failure) -> String {
    eprintln!("{error}");
    std::process::exit(1);
}

/// Serves the counter, with its database in `file`.
///
/// # Errors
/// If the file or the address cannot be used.
pub async fn counter(address: SocketAddr, file: &Path, mistake: Mistake) -> Result<(), Failure> {
    let counter = Arc::new(Counter::open(file, mistake)?);
    let ticket = async |State(counter): State<Arc<Counter>>,
                        extract::Path(buyer): extract::Path<String>| {
        counter.ticket(&buyer).await.map(|ticket| ticket.to_string()).unwrap_or_else(start_again)
    };
    let sold = async |State(counter): State<Arc<Counter>>| {
        counter.sold().map(|sold| sold.to_string()).unwrap_or_else(start_again)
    };
    let app = Router::new().route("/tickets/{buyer}", post(ticket)).route("/sold", get(sold));
    axum::serve(TcpListener::bind(address).await?, app.with_state(counter)).await?;
    Ok(())
}

/// A desk's client for the counter.
struct Desk {
    http: reqwest::Client,
    counter: SocketAddr,
    mistake: Mistake,
}

impl Desk {
    /// Buys a ticket, and retries if the counter does not answer.
    async fn sell(&self, buyer: &str) -> Result<String, Failure> {
        let mut tries = 0;
        loop {
            tries += 1;
            let buyer = match self.mistake {
                Mistake::BuysAgain => format!("{buyer}-{tries}"),
                _ => buyer.to_owned(),
            };
            let url = format!("http://{}/tickets/{buyer}", self.counter);
            let answer = self.http.post(url).timeout(PATIENCE).send().await;
            match answer.and_then(reqwest::Response::error_for_status) {
                Ok(answer) => return Ok(answer.text().await?),
                Err(error) if tries == TRIES => return Err(error.into()),
                Err(_) => {}
            }
        }
    }
}

/// Serves a desk, which forwards purchases to the counter.
///
/// # Errors
/// If the address cannot be used.
pub async fn desk(
    address: SocketAddr,
    counter: SocketAddr,
    mistake: Mistake,
) -> Result<(), Failure> {
    let desk = Arc::new(Desk { http: reqwest::Client::new(), counter, mistake });
    let sell = async |State(desk): State<Arc<Desk>>,
                      extract::Path(buyer): extract::Path<String>| {
        desk.sell(&buyer).await.map_err(|error| (StatusCode::BAD_GATEWAY, error.to_string()))
    };
    let app = Router::new().route("/buy/{buyer}", post(sell)).with_state(desk);
    axum::serve(TcpListener::bind(address).await?, app).await?;
    Ok(())
}
