//! etcd trials: a register with quorum or single-member reads, and etcd's lock with the revision as
//! its fencing token.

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

/// A lock that is held: its key, its lease, and the revision at which it was granted.
type Held = (Vec<u8>, i64, u64);

async fn acquire(client: &mut Client) -> Result<Held, Error> {
    let lease = client.lease_grant(LEASE.as_secs() as i64, None).await?.id();
    let lock = client.lock(KEY, Some(LockOptions::new().with_lease(lease))).await?;
    let revision = lock.header().map_or(0, |header| header.revision());
    Ok((lock.key().to_vec(), lease, revision.unsigned_abs()))
}

impl Ask<Client> for Lock {
    type Op = Counter;

    async fn ask(&self, client: &mut Client, op: &Counter) -> Result<Value, Failure> {
        let Counter::FetchAndAdd(amount) = op;
        // A client that times out stays in the lock's queue until its lease expires.
        let held = timeout(LEASE, acquire(client)).await;
        let held = held.map_err(|_| Failure::Lost("somebody else holds the lock".into()))?;
        let (key, lease, fence) = held.map_err(|error| Failure::from(error).before())?;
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
