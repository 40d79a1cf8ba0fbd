//! Redis trials: durability across crashes and failovers, WATCH, and locks.

use super::{Ask, synced};
use crate::trials::{Server, Trial};
use crate::verb::on;
use crate::{
    Counter, Failure, Fault, Guarded, Identifier, LEASE, Place, Plan, Register, Service, Value,
    json,
};
use redis::aio::MultiplexedConnection as Connection;
use redis::{AsyncConnectionConfig, Client, Cmd, FromRedisValue, RedisError};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::sleep;

/// The one key that all operations use.
const KEY: &str = "trial";
/// The lock's TTL, which is longer than any undisturbed critical section.
const EXPIRES: Duration = Duration::from_millis(500);
/// The key of the counter that issues fencing tokens.
const FENCE: &str = "fence";

pub(crate) fn run(trial: &Trial, plan: &Plan) -> Option<u8> {
    let watched = plan.faults.iter().flatten().any(|fault| *fault == Fault::PowerLoss);
    let (alone, pair) = (Setup { watched, ..ALONE }, Setup { replica: true, watched, ..ALONE });
    let bare = Lock::new(Guarded::default(), EXPIRES);
    let fenced = Lock::new(Guarded::fenced(), EXPIRES);
    Some(match trial.name {
        "redis_always" => on(trial, &Redis(alone, Registers), plan),
        "redis_everysec" => {
            on(trial, &Redis(Setup { keeps: EVERY_SECOND, ..alone }, Registers), plan)
        }
        "redis_snapshots" => {
            on(trial, &Redis(Setup { keeps: SNAPSHOTS, ..alone }, Registers), plan)
        }
        "redis_fail_over" => on(trial, &Redis(pair, Registers), plan),
        "redis_watch" => on(trial, &Redis(alone, Watch), plan),
        "redis_lock" => on(trial, &Redis(alone, bare), plan),
        "redis_fenced_lock" => on(trial, &Redis(alone, fenced), plan),
        "redis_lock_fail_over" => on(trial, &Redis(pair, bare), plan),
        "redis_fence_fail_over" => on(trial, &Redis(pair, Fences(bare)), plan),
        _ => return None,
    })
}

/// Returns the client side of the trial `redis_always`.
pub fn redis_register() -> impl Service<Op = Register, Client: Send> + Send + Sync {
    Redis(ALONE, Registers)
}

/// Returns the client side of the trial `redis_lock`, with this TTL for the lock.
pub fn redis_lock(expires: Duration) -> impl Service<Op = Counter, Client: Send> + Send + Sync {
    Redis(ALONE, Lock::new(Guarded::default(), expires))
}

/// A Redis configuration.
#[derive(Clone, Copy)]
struct Setup {
    /// The persistence flags.
    keeps: &'static [&'static str],
    /// Whether there is a replica.
    replica: bool,
    /// Whether its writes and syncs are traced, to simulate power loss.
    watched: bool,
}

/// Every command is appended to the log and synced before its reply.
const ALONE: Setup = Setup {
    keeps: &["--save", "", "--appendonly", "yes", "--appendfsync", "always"],
    replica: false,
    watched: false,
};
/// The log is synced once a second.
const EVERY_SECOND: &[&str] = &["--save", "", "--appendonly", "yes", "--appendfsync", "everysec"];
/// A snapshot after each second in which something was written.
const SNAPSHOTS: &[&str] = &["--save", "1 1", "--appendonly", "no"];

/// A Redis server with the workload `A`.
struct Redis<A>(Setup, A);

impl<A: Ask<Connection>> Service for Redis<A> {
    type Op = A::Op;
    type Client = Connection;

    fn command(&self, place: &Place) -> io::Result<Command> {
        let mut command = Command::new(Server::Redis.program());
        command.args(["--bind", "127.0.0.1", "--port", &place.port.to_string(), "--dir"]);
        command.arg(&place.folder).args(self.0.keeps);
        if place.number != place.first {
            let way = place.ways[place.first].to_string();
            command.args(["--replicaof", "127.0.0.1", &way, "--repl-diskless-sync-delay", "0"]);
        }
        let watched = self.0.watched;
        Ok(if watched { synced::watched(&command, &notes(place)) } else { command })
    }

    async fn connect(&self, server: SocketAddr) -> Result<Connection, Failure> {
        let client = Client::open(format!("redis://{server}"))?;
        // The crate's defaults, 1 s to connect and 500 ms per response, would preempt `patience`.
        let config =
            AsyncConnectionConfig::new().set_connection_timeout(None).set_response_timeout(None);
        let mut connection = client.get_multiplexed_async_connection_with_config(&config).await?;
        let () = ask(&mut connection, &["PING"]).await?;
        Ok(connection)
    }

    async fn call(&self, client: &mut Connection, op: &A::Op) -> Result<Value, Failure> {
        self.1.ask(client, op).await
    }

    fn servers(&self) -> usize {
        if self.0.replica { 2 } else { 1 }
    }

    fn has_first(&self) -> bool {
        self.0.replica
    }

    fn version(&self) -> Option<Command> {
        let mut command = Command::new(Server::Redis.program());
        command.arg("--version");
        Some(command)
    }

    fn patience(&self) -> Duration {
        self.1.patience()
    }

    fn judge(&self) -> String {
        self.1.judge()
    }

    fn beyond(&self) -> Option<String> {
        self.1.beyond()
    }

    async fn promote(&self, server: SocketAddr) -> Result<(), Failure> {
        let mut replica = self.connect(server).await?;
        ask(&mut replica, &["REPLICAOF", "NO", "ONE"]).await
    }

    async fn lose_power(&self, place: &Place) -> io::Result<String> {
        let bytes = synced::forget(&notes(place), &place.folder).await?;
        Ok(format!("{bytes} unsynced bytes were discarded"))
    }
}

/// Returns the path of the trace of a server's writes and syncs.
fn notes(place: &Place) -> PathBuf {
    place.folder.with_extension("synced")
}

/// Sends one command. An error reply is a definite failure; any other error is indeterminate.
async fn ask<T: FromRedisValue>(client: &mut Connection, words: &[&str]) -> Result<T, Failure> {
    let mut command = Cmd::new();
    words.iter().for_each(|word| {
        command.arg(word);
    });
    command.query_async(client).await.map_err(|error: RedisError| match error.code() {
        Some(_) => Failure::Fail(error.to_string()),
        None => Failure::Info(error.to_string()),
    })
}

/// A register that uses GET, SET and a compare-and-set script.
struct Registers;

impl Ask<Connection> for Registers {
    type Op = Register;

    async fn ask(&self, client: &mut Connection, op: &Register) -> Result<Value, Failure> {
        const CAS: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then \
                           redis.call('SET', KEYS[1], ARGV[2]) return 1 end return 0";
        Ok(match op {
            Register::Read => json!(ask::<Option<i64>>(client, &["GET", KEY]).await?),
            Register::Write(value) => {
                let () = ask(client, &["SET", KEY, &value.to_string()]).await?;
                Value::Null
            }
            Register::Cas(old, new) => {
                let (old, new) = (old.to_string(), new.to_string());
                json!(ask::<bool>(client, &["EVAL", CAS, "1", KEY, &old, &new]).await?)
            }
        })
    }
}

/// A counter that is updated optimistically with WATCH.
struct Watch;

impl Ask<Connection> for Watch {
    type Op = Counter;

    async fn ask(&self, client: &mut Connection, op: &Counter) -> Result<Value, Failure> {
        let Counter::FetchAndAdd(amount) = op;
        let before = async {
            let () = ask(client, &["WATCH", KEY]).await?;
            let total = ask::<Option<i64>>(client, &["GET", KEY]).await?.unwrap_or(0);
            let () = ask(client, &["MULTI"]).await?;
            let () = ask(client, &["SET", KEY, &(total + amount).to_string()]).await?;
            Ok(total)
        };
        // Reconnect after an error, or the next operation would inherit this WATCH or MULTI.
        let lost = |failure: Failure| Failure::Lost(failure.why().to_owned());
        let total = before.await.map_err(lost)?;
        match ask::<Option<Vec<String>>>(client, &["EXEC"]).await? {
            Some(_) => Ok(json!(total)),
            None => Err(Failure::Fail("EXEC aborted: the watched key changed".into())),
        }
    }
}

/// An external counter protected by a Redis lock.
struct Lock {
    guarded: Guarded,
    /// The number of lock tokens issued. Each identifies one acquisition.
    tokens: AtomicU64,
    /// The TTL in milliseconds.
    expires: String,
}

impl Lock {
    fn new(guarded: Guarded, expires: Duration) -> Self {
        Self { guarded, tokens: AtomicU64::new(0), expires: expires.as_millis().to_string() }
    }

    /// Acquires the lock, and returns a new lock token and a fencing token.
    async fn acquire(&self, client: &mut Connection) -> Result<(String, u64), Failure> {
        // One script orders the fencing tokens like the holders. With a separate INCR, a client
        // whose lock expired in between would get a higher token than its successor.
        const ACQUIRE: &str = "if redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) then \
                               return redis.call('INCR', KEYS[2]) end return false";
        let token = (self.tokens.fetch_add(1, Relaxed) + 1).to_string();
        for _ in 0..50 {
            let words = &["EVAL", ACQUIRE, "2", KEY, FENCE, &token, &self.expires];
            let fence = ask::<Option<u64>>(client, words).await?;
            if let Some(fence) = fence {
                return Ok((token, fence));
            }
            sleep(Duration::from_millis(10)).await;
        }
        Err(Failure::Fail("the lock is held by another client".into()))
    }
}

/// Deletes the lock if `token` still holds it. If this fails, the lock expires instead.
async fn release(client: &mut Connection, token: &str) {
    const RELEASE: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then \
                           return redis.call('DEL', KEYS[1]) end return 0";
    let _released = ask::<i64>(client, &["EVAL", RELEASE, "1", KEY, token]).await;
}

impl Ask<Connection> for Lock {
    type Op = Counter;

    async fn ask(&self, client: &mut Connection, op: &Counter) -> Result<Value, Failure> {
        let Counter::FetchAndAdd(amount) = op;
        let (token, fence) = self.acquire(client).await.map_err(Failure::before)?;
        let told = self.guarded.add(*amount, fence).await;
        release(client, &token).await;
        told
    }

    fn patience(&self) -> Duration {
        LEASE * 3
    }
}

/// A workload that returns the lock's fencing tokens, which must be unique.
struct Fences(Lock);

impl Ask<Connection> for Fences {
    type Op = Identifier;

    async fn ask(&self, client: &mut Connection, _: &Identifier) -> Result<Value, Failure> {
        let (token, fence) = self.0.acquire(client).await?;
        release(client, &token).await;
        Ok(json!(fence))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    /// Starts a mock server for one connection. It answers each command named in `replies` after
    /// `delay`, and ignores all other input.
    async fn mock(delay: Duration, replies: &'static [(&'static str, &'static str)]) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        tokio::spawn(async move {
            let (stream, _) = listener.accept().await.expect("a client");
            let (reader, mut writer) = stream.into_split();
            let mut lines = BufReader::new(reader).lines();
            while let Ok(Some(line)) = lines.next_line().await {
                let reply = replies.iter().find(|pair| pair.0 == line).map(|pair| pair.1);
                if let Some(reply) = reply {
                    sleep(delay).await;
                    writer.write_all(reply.as_bytes()).await.expect("the client is waiting");
                }
            }
        });
        address
    }

    /// Each response exceeds the crate's default response timeout, and the two CLIENT commands of
    /// the handshake together exceed its default connection timeout.
    #[tokio::test]
    async fn the_client_has_no_timeouts_of_its_own() {
        let replies = &[("CLIENT", "+OK\r\n"), ("PING", "+PONG\r\n"), ("GET", "$1\r\n7\r\n")];
        let server = mock(Duration::from_millis(700), replies).await;
        let service = Redis(ALONE, Registers);
        let mut client = service.connect(server).await.expect("a connection");
        assert_eq!(service.call(&mut client, &Register::Read).await, Ok(json!(7)));
    }

    #[tokio::test]
    async fn one_command_takes_the_lock_and_its_fencing_token() {
        let replies = &[
            ("CLIENT", "+OK\r\n"),
            ("PING", "+PONG\r\n"),
            ("EVAL", ":7\r\n"),
            ("SET", "-ERR outside a script\r\n"),
            ("INCR", "-ERR outside a script\r\n"),
        ];
        let server = mock(Duration::ZERO, replies).await;
        let service = Redis(ALONE, Lock::new(Guarded::fenced(), EXPIRES));
        let mut client = service.connect(server).await.expect("a connection");
        assert_eq!(service.1.acquire(&mut client).await, Ok(("1".to_owned(), 7)));
    }
}
