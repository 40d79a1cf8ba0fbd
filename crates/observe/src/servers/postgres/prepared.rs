//! A bank across two servers. The coordinator is that of `protocols::two_phase_commit`, run by the
//! shell with its log on disk. The participants are databases: `Work` runs between BEGIN and
//! PREPARE TRANSACTION, which is the vote, and the decision is COMMIT PREPARED or ROLLBACK
//! PREPARED. The coordinator also crashes, every few seconds.

use super::{connect, first, server, user, version};
use crate::workload;
use crate::{Failure, Place, Service, Value, json};
use bytes::Bytes;
use node::{Answer, NodeId};
use node_runtime::{Files, Identity, Server, SystemClock, Transport, Wire, WireOf, WireRef};
use protocols::commit::{Action, Config, Key, Op, Outcome, Ret, Role, TxId};
use protocols::two_phase_commit::{Msg, TwoPhaseCommit, Vote};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Error};

/// Accounts 0 and 1 are on the first server, 2 and 3 on the second.
const ACCOUNTS: u16 = 4;
/// The node IDs of the databases. The coordinator is node 0, and the client comes after them.
const DATABASES: [NodeId; 2] = [NodeId(1), NodeId(2)];
const CLIENT: NodeId = NodeId(3);
/// How long the coordinator runs between crashes.
const LIFE: Duration = Duration::from_secs(4);
/// The timeout for unprepared work, and the interval between inquiries about prepared transactions.
const WORK: Duration = Duration::from_millis(600);

/// Two databases and the channel to their coordinator.
#[derive(Default)]
pub(super) struct Bank {
    /// The addresses of the databases, and the coordinator's data directory.
    places: RefCell<(Vec<SocketAddr>, PathBuf)>,
    post: Rc<Post>,
    calls: Cell<u32>,
}

/// The coordinator's inbox, and the clients that await its replies.
#[derive(Default)]
struct Post {
    /// `None` while the coordinator is down, so that messages to it are lost.
    coordinator: RefCell<Option<mpsc::UnboundedSender<(NodeId, Bytes)>>>,
    waiting: RefCell<BTreeMap<u32, oneshot::Sender<Answer<Ret>>>>,
}

impl Post {
    fn send(&self, from: NodeId, frame: Bytes) {
        if let Some(coordinator) = &*self.coordinator.borrow() {
            let _lost = coordinator.send((from, frame));
        }
    }
}

impl Service for Bank {
    type Op = workload::Bank;
    type Client = ();

    fn command(&self, place: &Place) -> io::Result<Command> {
        let address = |ports: &[u16; 3]| SocketAddr::from((Ipv4Addr::LOCALHOST, ports[0]));
        let folder = place.folder.with_file_name("coordinator");
        self.places.replace((place.ports.iter().map(address).collect(), folder));
        server(place)
    }

    async fn connect(&self, server: SocketAddr) -> Result<(), Failure> {
        connect(server).await?;
        Ok(())
    }

    async fn call(&self, (): &mut (), op: &workload::Bank) -> Result<Value, Failure> {
        let account = |number: u16| (number / 2, Key(number));
        let op = match *op {
            workload::Bank::Read => Op::read_all((0..ACCOUNTS).map(account)),
            workload::Bank::Transfer { from, to, amount } => {
                Op::transfer(account(from), account(to), amount)
            }
        };
        self.calls.set(self.calls.get() + 1);
        let call = self.calls.get();
        let (answer, told) = oneshot::channel();
        self.post.waiting.borrow_mut().insert(call, answer);
        self.post.send(CLIENT, WireRef::<TwoPhaseCommit>::Request { call, op: &op }.encode());
        match told.await? {
            Answer::Ok(Ret::Committed { values }) if values.is_empty() => Ok(Value::Null),
            Answer::Ok(Ret::Committed { values }) => {
                let balances = values.iter().map(|seen| (seen.key.0.to_string(), seen.balance));
                Ok(json!(balances.collect::<BTreeMap<_, _>>()))
            }
            Answer::Ok(Ret::Already) => Err(Failure::Info("duplicate request".into())),
            Answer::Fail(why) => Err(Failure::Fail(why.to_string())),
            Answer::Retry(_) => Err(Failure::Fail("the node is not the coordinator".into())),
        }
    }

    fn servers(&self) -> usize {
        DATABASES.len()
    }

    fn user(&self) -> Option<&str> {
        user()
    }

    fn version(&self) -> Option<Command> {
        Some(version())
    }

    fn patience(&self) -> Duration {
        Duration::from_secs(2)
    }

    async fn prepare(&self, _: SocketAddr) -> Result<(), Failure> {
        let (servers, folder) = self.places.borrow().clone();
        let mut databases = Vec::new();
        for (me, server) in DATABASES.into_iter().zip(servers) {
            let accounts = "CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL);
                            INSERT INTO accounts SELECT id, 100 FROM generate_series(0, 3) id;";
            connect(server).await?.batch_execute(accounts).await?;
            let (post, working) = (Rc::clone(&self.post), RefCell::default());
            let database = Rc::new(Database { me, server, post, working });
            spawn_local(Rc::clone(&database).ask_again());
            databases.push(database);
        }
        spawn_local(coordinate(folder, databases, Rc::clone(&self.post)));
        Ok(())
    }
}

/// Runs the coordinator, crashing and restarting it periodically.
async fn coordinate(folder: PathBuf, databases: Vec<Rc<Database>>, post: Rc<Post>) {
    let role = Role::Coordinator { participants: DATABASES.to_vec(), acceptors: Vec::new() };
    let vote_timeout = Duration::from_millis(500);
    let config = Config { vote_timeout, role, ..Config::default() };
    loop {
        let Ok(disk) = Files::open(&folder) else { return };
        let (sender, frames) = mpsc::unbounded_channel();
        post.coordinator.replace(Some(sender));
        let scenario = "postgres_prepared".to_owned();
        let life: Server<TwoPhaseCommit, _, _, _, _> = Server {
            identity: Identity { scenario, cluster: 0, node: NodeId(0) },
            config: config.clone(),
            servers: CLIENT.0,
            seed: 0,
            mutant: None,
            transport: Ways { databases: databases.clone(), post: Rc::clone(&post), frames },
            disk,
            clock: SystemClock,
            observer: (),
        };
        // Dropping the future crashes the coordinator.
        let _ended = timeout(LIFE, life.run(pending())).await;
        post.coordinator.replace(None);
        sleep(WORK / 4).await;
    }
}

/// The coordinator's transport to the databases and clients.
struct Ways {
    databases: Vec<Rc<Database>>,
    post: Rc<Post>,
    frames: mpsc::UnboundedReceiver<(NodeId, Bytes)>,
}

impl Transport for Ways {
    fn send(&mut self, to: NodeId, frame: Bytes) {
        match WireOf::<TwoPhaseCommit>::decode(&frame) {
            Ok(Wire::Peer(msg)) => {
                if let Some(database) = self.databases.iter().find(|database| database.me == to) {
                    spawn_local(Rc::clone(database).told(msg));
                }
            }
            Ok(Wire::Answer { call, answer, .. }) => {
                if let Some(client) = self.post.waiting.borrow_mut().remove(&call) {
                    let _gone = client.send(answer);
                }
            }
            _ => {}
        }
    }

    async fn recv(&mut self) -> (NodeId, Bytes) {
        match self.frames.recv().await {
            Some(frame) => frame,
            None => pending().await,
        }
    }
}

/// A participant.
struct Database {
    me: NodeId,
    server: SocketAddr,
    post: Rc<Post>,
    /// The connections whose transactions are neither prepared nor aborted.
    working: RefCell<BTreeMap<TxId, Client>>,
}

impl Database {
    fn tell(&self, msg: &Msg) {
        self.post.send(self.me, WireRef::<TwoPhaseCommit>::Peer(msg).encode());
    }

    /// Handles a message from the coordinator. Sends no reply if the outcome is unknown.
    async fn told(self: Rc<Self>, msg: Msg) {
        match msg {
            Msg::Work { tx, work, .. } => match self.work(&work).await {
                Ok(Some((client, values))) => {
                    self.working.borrow_mut().insert(tx, client);
                    self.tell(&Msg::Done { tx, incarnation: 0, values });
                    sleep(WORK).await;
                    // Closing the connection aborts the transaction.
                    self.working.borrow_mut().remove(&tx);
                }
                _ => self.tell(&Msg::Refused { tx }),
            },
            Msg::Prepare { tx, .. } => {
                let client = self.working.borrow_mut().remove(&tx);
                let vote = match client {
                    None => Vote::No,
                    Some(client) => {
                        let prepare = format!("PREPARE TRANSACTION '{}'", name(tx));
                        match client.batch_execute(&prepare).await {
                            Ok(()) => Vote::Yes,
                            Err(error) if error.as_db_error().is_some() => Vote::No,
                            // It may have been prepared. If so, an inquiry resolves it.
                            Err(_) => return,
                        }
                    }
                };
                self.tell(&Msg::Vote { tx, vote });
            }
            Msg::Decision { tx, outcome } => {
                self.working.borrow_mut().remove(&tx);
                let done = self.end(tx, outcome).await.is_ok();
                if done && outcome == Outcome::Commit {
                    self.tell(&Msg::Ack { tx });
                }
            }
            _ => {}
        }
    }

    /// Executes a transaction's work and returns its connection and the values read. Returns `None`
    /// on a veto or insufficient funds.
    async fn work(&self, work: &[(Key, Action)]) -> Result<Option<(Client, Vec<i64>)>, Error> {
        let client = connect(self.server).await?;
        // Neither server can detect a deadlock that spans both, so time out instead.
        client.batch_execute("BEGIN; SET LOCAL lock_timeout = '100ms'").await?;
        let mut values = Vec::new();
        for (Key(key), action) in work {
            let statement = match action {
                Action::Read => format!("SELECT balance FROM accounts WHERE id = {key} FOR UPDATE"),
                Action::Add(amount) => format!(
                    "UPDATE accounts SET balance = balance + {amount} \
                     WHERE id = {key} AND balance + {amount} >= 0 RETURNING balance"
                ),
                Action::Veto => return Ok(None),
            };
            let balance = first(&client, &statement).await?.and_then(|text| text.parse().ok());
            let Some(balance) = balance else { return Ok(None) };
            if *action == Action::Read {
                values.push(balance);
            }
        }
        Ok(Some((client, values)))
    }

    /// Commits or rolls back a prepared transaction. A missing one has already been resolved.
    async fn end(&self, tx: TxId, outcome: Outcome) -> Result<(), Error> {
        let how = if outcome == Outcome::Commit { "COMMIT" } else { "ROLLBACK" };
        let client = connect(self.server).await?;
        match client.batch_execute(&format!("{how} PREPARED '{}'", name(tx))).await {
            Err(error) if error.code() == Some(&SqlState::UNDEFINED_OBJECT) => Ok(()),
            ended => ended,
        }
    }

    /// Periodically asks the coordinator for the outcome of in-doubt transactions.
    async fn ask_again(self: Rc<Self>) {
        loop {
            sleep(WORK).await;
            for tx in self.in_doubt().await.unwrap_or_default() {
                self.tell(&Msg::Inquiry { tx });
            }
        }
    }

    async fn in_doubt(&self) -> Result<Vec<TxId>, Error> {
        let names = "SELECT string_agg(gid, ' ') FROM pg_prepared_xacts \
                     WHERE prepared < now() - interval '300 ms'";
        let names = first(&connect(self.server).await?, names).await?.unwrap_or_default();
        Ok(names.split_whitespace().filter_map(transaction).collect())
    }
}

/// Returns the transaction's global identifier in the database.
fn name(TxId { coordinator, incarnation, seq }: TxId) -> String {
    format!("{}.{incarnation}.{seq}", coordinator.0)
}

fn transaction(name: &str) -> Option<TxId> {
    let mut parts = name.split('.');
    let coordinator = NodeId(parts.next()?.parse().ok()?);
    let (incarnation, seq) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    Some(TxId { coordinator, incarnation, seq })
}
