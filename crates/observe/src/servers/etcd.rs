//! etcd trials: a register with quorum or single-member reads, and etcd's lock with its key's
//! `create_revision` as the fencing token.

use super::Ask;
use crate::trials::{Server, Trial};
use crate::verb::on;
use crate::{Counter, Failure, Guarded, LEASE, Place, Plan, Register, Service, Value, json};
use etcd_client::{Client, Compare, CompareOp, Error, GetOptions, LockOptions, Txn, TxnOp};
use std::io;
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;
use tokio::time::timeout;

/// The one key that all operations use.
const KEY: &str = "trial";

pub(crate) fn run(trial: &Trial, plan: &Plan) -> Option<u8> {
    Some(match trial.name {
        "etcd_register" => on(trial, &Etcd(Registers { by_one: false }), plan),
        "etcd_serializable_read" => on(trial, &Etcd(Registers { by_one: true }), plan),
        "etcd_lock" => on(trial, &Etcd(Lock(Guarded::default())), plan),
        "etcd_fenced_lock" => on(trial, &Etcd(Lock(Guarded::fenced())), plan),
        _ => return None,
    })
}

/// Returns the client side of the trial `etcd_register`, or of `etcd_serializable_read`.
pub fn etcd_register(
    serializable: bool,
) -> impl Service<Op = Register, Client: Send> + Send + Sync {
    Etcd(Registers { by_one: serializable })
}

/// A three-member etcd cluster with the workload `A`.
struct Etcd<A>(A);

impl<A: Ask<Client>> Service for Etcd<A> {
    type Op = A::Op;
    type Client = Client;

    fn command(&self, place: &Place) -> io::Result<Command> {
        let url = |port: u16| format!("http://127.0.0.1:{port}");
        let peers = (0..).zip(&place.ports).map(|(number, ports)| {
            let number: usize = number;
            format!("s{number}={}", url(ports[1]))
        });
        let [client, peer, _] = place.ports[place.number].map(url);
        let mut command = Command::new(Server::Etcd.program());
        command.args(["--name", &format!("s{}", place.number), "--data-dir"]);
        command.arg(place.folder.join("data"));
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.args(["--initial-cluster", &peers.collect::<Vec<_>>().join(",")]);
        command.args(["--logger", "zap", "--log-level", "error"]);
        Ok(command)
    }

    async fn connect(&self, server: SocketAddr) -> Result<Client, Failure> {
        let mut client = Client::connect([server.to_string()], None).await?;
        // This read succeeds only once there is a leader.
        client.get("ready", None).await?;
        Ok(client)
    }

    async fn call(&self, client: &mut Client, op: &A::Op) -> Result<Value, Failure> {
        self.0.ask(client, op).await
    }

    fn servers(&self) -> usize {
        3
    }

    fn version(&self) -> Option<Command> {
        let mut command = Command::new(Server::Etcd.program());
        command.arg("--version");
        Some(command)
    }

    fn patience(&self) -> Duration {
        self.0.patience()
    }

    fn judge(&self) -> String {
        self.0.judge()
    }

    fn beyond(&self) -> Option<String> {
        self.0.beyond()
    }
}

/// A register that uses get, put and a compare-and-set transaction.
struct Registers {
    /// Whether reads go to one member instead of a quorum.
    by_one: bool,
}

impl Ask<Client> for Registers {
    type Op = Register;

    async fn ask(&self, client: &mut Client, op: &Register) -> Result<Value, Failure> {
        Ok(match op {
            Register::Read => {
                let options = self.by_one.then(|| GetOptions::new().with_serializable());
                let found = client.get(KEY, options).await?;
                let value = found.kvs().first().map(|found| found.value_str()).transpose()?;
                json!(value.map(str::parse::<i64>).transpose()?)
            }
            Register::Write(value) => {
                client.put(KEY, value.to_string(), None).await?;
                Value::Null
            }
            Register::Cas(old, new) => {
                let compare = Compare::value(KEY, CompareOp::Equal, old.to_string());
                let put = TxnOp::put(KEY, new.to_string(), None);
                json!(client.txn(Txn::new().when([compare]).and_then([put])).await?.succeeded())
            }
        })
    }
}

/// An external counter protected by etcd's lock.
struct Lock(Guarded);

/// A lock that is held.
struct Held {
    key: Vec<u8>,
    lease: i64,
    /// The key's `create_revision`. Waiters acquire the lock in this order.
    fence: u64,
}

/// Waits for the lock. Returns `None` if `lease` has expired by then.
async fn acquire(client: &mut Client, lease: i64) -> Result<Option<Held>, Error> {
    let lock = client.lock(KEY, Some(LockOptions::new().with_lease(lease))).await?;
    // The revision in the response header is no fencing token: etcd 3.4 can also answer a waiter
    // whose lease has expired, with the same revision as the real holder.
    let found = client.get(lock.key(), None).await?;
    let fence = found.kvs().first().map(|found| found.create_revision().unsigned_abs());
    Ok(fence.map(|fence| Held { key: lock.key().to_vec(), lease, fence }))
}

impl Ask<Client> for Lock {
    type Op = Counter;

    async fn ask(&self, client: &mut Client, op: &Counter) -> Result<Value, Failure> {
        let Counter::FetchAndAdd(amount) = op;
        let held = async {
            let lease = client.lease_grant(LEASE.as_secs() as i64, None).await?.id();
            acquire(client, lease).await
        };
        // A client that times out stays in the lock's queue until its lease expires.
        let held = timeout(LEASE, held).await;
        let held = held.map_err(|_| Failure::Lost("timed out waiting for the lock".into()))?;
        let held = held.map_err(|error| Failure::from(error).before())?;
        let Some(Held { key, lease, fence }) = held else {
            return Err(Failure::Fail("the lease expired while waiting for the lock".into()));
        };
        let told = self.0.add(*amount, fence).await;
        // If the release fails, the lease expires instead.
        let released = async {
            client.unlock(key).await?;
            client.lease_revoke(lease).await
        };
        let _released = timeout(LEASE, released).await;
        told
    }

    fn patience(&self) -> Duration {
        LEASE * 5
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::Process;
    use std::fs;
    use std::net::TcpListener;
    use tokio::time::sleep;

    /// The interval between attempts while waiting for the server.
    const POLL: Duration = Duration::from_millis(20);

    /// Grants a lease that outlasts the test.
    async fn grant(client: &mut Client) -> i64 {
        client.lease_grant(600, None).await.expect("a lease").id()
    }

    /// Waits until the lock has `count` keys, and returns their `create_revision`s in order.
    async fn queue(client: &mut Client, count: usize) -> Vec<u64> {
        loop {
            let found = client.get(KEY, Some(GetOptions::new().with_prefix())).await;
            let found = found.expect("the lock's keys");
            let mut revisions: Vec<u64> =
                found.kvs().iter().map(|key| key.create_revision().unsigned_abs()).collect();
            if revisions.len() == count {
                revisions.sort_unstable();
                return revisions;
            }
            sleep(POLL).await;
        }
    }

    async fn contend(mut client: Client) {
        let mut waiter = client.clone();
        let lease = grant(&mut client).await;
        let first = acquire(&mut client, lease).await.expect("a response").expect("the lock");

        // The store's revision moves on while the second holder waits. Its token must not.
        let lease = grant(&mut client).await;
        let (second, revisions) = tokio::join!(acquire(&mut waiter, lease), async {
            let revisions = queue(&mut client, 2).await;
            client.unlock(first.key.clone()).await.expect("a release");
            revisions
        });
        let second = second.expect("a response").expect("the lock");
        assert_eq!(revisions, [first.fence, second.fence]);

        // The third loses its lease while it waits. Later versions of etcd return an error.
        let lease = grant(&mut client).await;
        let (third, ()) = tokio::join!(acquire(&mut waiter, lease), async {
            queue(&mut client, 2).await;
            client.lease_revoke(lease).await.expect("a revocation");
            client.unlock(second.key.clone()).await.expect("a release");
        });
        assert!(!matches!(third, Ok(Some(_))), "a waiter without a lease got a fencing token");
    }

    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn the_fencing_token_is_the_create_revision_of_a_live_key() {
        assert!(Server::Etcd.is_installed(), "this test needs etcd");

        let name = format!("tribunal-observe-{}-etcd", std::process::id());
        let folder = std::env::temp_dir().join(name);
        fs::create_dir_all(&folder).expect("a directory");
        let ports = [(); 3]
            .map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"))
            .each_ref()
            .map(|listener| listener.local_addr().expect("an address").port());
        let port = ports[0];
        let place = Place { number: 0, first: 0, folder, port, ports: vec![ports], ways: vec![] };
        let etcd = Etcd(Lock(Guarded::fenced()));
        let command = etcd.command(&place).expect("a command");
        let server = Process::start(&command, None, place.folder.join("log")).expect("a server");
        let test = async {
            loop {
                match etcd.connect(SocketAddr::from(([127, 0, 0, 1], port))).await {
                    Ok(client) => break contend(client).await,
                    Err(_) => sleep(POLL).await,
                }
            }
        };
        let done = timeout(Duration::from_secs(120), test).await;
        assert!(done.is_ok(), "timed out; etcd's output: {}", server.last_words());
        drop(server);
        fs::remove_dir_all(&place.folder).expect("the directory is deleted");
    }
}
