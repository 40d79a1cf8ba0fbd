//! Redis, etcd and ZooKeeper as programs, under the workloads and checkers of `tribunal observe`.
//! `SERVER_BIN` is a directory with another release of etcd.

use check::recorded::{Setup, model};
use history::recorded::Format;
use observe::workloads::{etcd_register, redis_lock, redis_register, zookeeper_lock};
use observe::{Operation, Service, Value};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tribunal::history::{History, jsonl};
use tribunal::node::Rng;
use tribunal::prelude::{Strategy, Verdict, any};
use tribunal::serde::de::DeserializeOwned;
use tribunal::{Client, Failure, Machine, Trial};

/// The tests with power losses assume XFS. On ext4, Redis's log can end in zeros, and Redis then
/// refuses to start until `redis-check-aof` has repaired it.
#[tribunal::test(seeds = 2000, faults = "power_loss,pause,cut,delay,slow_sync", disk = "xfs")]
async fn redis_always(trial: Trial) -> Verdict {
    redis_alone(trial, "always").await
}

/// Crashes are tried apart from power losses, because Redis does not sync the log that it loads.
/// It can serve a write that a crash has left unsynced, and then lose that with the power.
#[tribunal::test(seeds = 500, faults = "crash,pause,cut,delay,slow_sync")]
async fn redis_always_with_crashes(trial: Trial) -> Verdict {
    redis_alone(trial, "always").await
}

#[tribunal::test(faults = "power_loss", disk = "xfs", expected = "linearizable / not linearizable")]
async fn redis_everysec(trial: Trial) -> Verdict {
    redis_alone(trial, "everysec").await
}

/// Replication needs forks and pipes, which must repeat too.
#[tribunal::test(seeds = 100, faults = "crash,power_loss,pause,cut,delay", disk = "xfs")]
async fn redis_lock_with_a_replica(trial: Trial) -> Verdict {
    redis_pair(trial, false).await
}

#[tribunal::test(
    seeds = 1000,
    calls = 30,
    faults = "crash,cut",
    expected = "linearizable / not linearizable"
)]
async fn redis_lock_fail_over(trial: Trial) -> Verdict {
    redis_pair(trial, true).await
}

#[tribunal::test(seeds = 100, faults = "crash,power_loss,pause,cut", deadline_s = 60)]
async fn etcd_linearizable(trial: Trial) -> Verdict {
    etcd(trial, 3, false).await
}

#[tribunal::test(
    faults = "pause,cut",
    deadline_s = 60,
    expected = "linearizable / not linearizable"
)]
async fn etcd_serializable_reads(trial: Trial) -> Verdict {
    etcd(trial, 3, true).await
}

/// Before 3.4.21, a single member replies before its log entry is durable.
#[tribunal::test(faults = "crash,power_loss,slow_sync", startup_time = "1500ms", deadline_s = 60)]
async fn etcd_alone(trial: Trial) -> Verdict {
    etcd(trial, 1, false).await
}

/// A power loss while a server replaces its epoch files can keep it from starting again: the files
/// disagree, or the temporary one is empty. So can a crash that leaves a new transaction log
/// without its header (ZOOKEEPER-2332). Any other exit fails the test.
#[tribunal::test(
    seeds = 20,
    calls = 10,
    fault_period = "4s",
    call_timeout = "10s",
    finish_timeout = "30s",
    deadline_s = 300,
    ignore(
        signature = "service / ended / zk, status 1 java.io.IOException: The accepted",
        message = "is less than the current epoch"
    ),
    ignore(
        signature = "service / ended / zk, status 1 java.io.IOException: Found null in",
        message = "currentEpoch.tmp"
    ),
    ignore(
        signature = "service / ended / zk, status 1 java.io.EOFException",
        message = "FileHeader.deserialize"
    )
)]
async fn zookeeper_fenced_lock(trial: Trial) -> Verdict {
    zookeeper(trial, true).await
}

/// A holder whose session expires still updates the counter.
#[tribunal::test(
    calls = 40,
    faults = "cut",
    fault_period = "30s",
    call_timeout = "10s",
    deadline_s = 300,
    expected = "linearizable / not linearizable"
)]
async fn zookeeper_plain_lock(trial: Trial) -> Verdict {
    zookeeper(trial, false).await
}

async fn zookeeper(trial: Trial, is_fenced: bool) -> Verdict {
    const SETTINGS: &str = "tickTime=200\ninitLimit=20\nsyncLimit=5\nadmin.enableServer=false\n\
        dataDir=./data\nclientPort=7000\n4lw.commands.whitelist=srvr\n\
        server.1=zk-1:2888:3888\nserver.2=zk-2:2888:3888\nserver.3=zk-3:2888:3888\n";
    let (servers, service) = (trial.nodes("zk", 3..=3), zookeeper_lock(is_fenced));
    for (server, number) in servers.iter().zip(1..) {
        let setup = format!("echo '{SETTINGS}' >zoo.cfg && mkdir data && echo {number} >data/myid");
        server.setup(Command::new("sh").args(["-c", &setup])).await;
        let mut java = Command::new("java");
        java.args(["-Xmx64m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]);
        java.args(["-Dzookeeper.jmx.log4j.disable=true", "-Dzookeeper.preAllocSize=64"]);
        java.args(["-cp", "/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar"]);
        // It does not sync its first snapshot, and by default refuses a log without one.
        java.arg("-Dzookeeper.snapshot.trust.empty=true");
        java.arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=error");
        server.run(java.args(["org.apache.zookeeper.server.quorum.QuorumPeerMain", "./zoo.cfg"]));
    }
    for server in servers.iter().cycle() {
        match timeout(Duration::from_secs(2), service.prepare(server.address())).await {
            Ok(Ok(())) => break,
            Ok(Err(error)) if format!("{error:?}").contains("exists") => break,
            _ => sleep(Duration::from_millis(200)).await,
        }
    }
    run(&trial, service, |client| client.server).await
}

fn redis(machine: &Machine, sync: &str) -> Command {
    let mut command = Command::new("redis-server");
    command.args(["--port", &machine.address().port().to_string(), "--protected-mode", "no"]);
    command.args(["--save", "", "--appendonly", "yes", "--appendfsync", sync]);
    command.args(["--repl-diskless-sync-delay", "0", "--loglevel", "warning"]);
    command
}

async fn redis_alone(trial: Trial, sync: &str) -> Verdict {
    let machine = trial.node("redis");
    machine.run(redis(&machine, sync));
    run(&trial, redis_register(), |client| client.server).await
}

/// A lock that never expires, so that only a fail-over can give it a second holder.
async fn redis_pair(trial: Trial, fails_over: bool) -> Verdict {
    let (primary, replica) = (trial.node("primary"), trial.node("replica"));
    primary.run(redis(&primary, "always"));
    replica.run(redis(&replica, "always").args(["--replicaof", "primary", "7000"]));
    let (servers, promoted) = ([primary.address(), replica.address()], Arc::default());
    if fails_over {
        let promoted = Arc::clone(&promoted);
        trial.node("monitor").serve(move |_| monitor(servers, Arc::clone(&promoted)));
    }
    sleep(Duration::from_millis(300)).await;
    let lock = redis_lock(Duration::from_secs(3600));
    run(&trial, lock, move |_| servers[usize::from(promoted.load(SeqCst))]).await
}

/// Promotes the replica once the primary has stopped answering.
async fn monitor([primary, replica]: [SocketAddr; 2], promoted: Arc<AtomicBool>) {
    const INTERVAL: Duration = Duration::from_millis(50);
    let redis = redis_register();
    while !promoted.load(SeqCst) {
        sleep(INTERVAL).await;
        if !matches!(timeout(INTERVAL, redis.connect(primary)).await, Ok(Ok(_))) {
            let promotion = timeout(INTERVAL, redis.promote(replica)).await;
            promoted.store(matches!(promotion, Ok(Ok(()))), SeqCst);
        }
    }
    std::future::pending().await
}

/// A power loss while etcd creates its database can leave a file that it cannot open
/// (etcd-io/bbolt#567). A member that has no log yet has promised nothing, so it may start afresh.
const START_ETCD: &str = r#"[ -d data/member/wal ] || rm -rf data; exec etcd --data-dir data "$@""#;

#[expect(clippy::disallowed_methods, reason = "the check selects the release")]
async fn etcd(trial: Trial, size: u16, serializable: bool) -> Verdict {
    let (members, service) = (trial.nodes("etcd", size..=size), etcd_register(serializable));
    let url = |member: &Machine, port| format!("http://{}:{port}", member.address().ip());
    let peers =
        members.iter().zip(1..).map(|(member, number)| format!("m{number}={}", url(member, 2380)));
    let peers = peers.collect::<Vec<_>>().join(",");
    for (member, number) in members.iter().zip(1..) {
        let (client, peer) = (url(member, member.address().port()), url(member, 2380));
        let mut command = Command::new("sh");
        command.args(["-c", START_ETCD, "etcd"]);
        command.envs(std::env::var("SERVER_BIN").map(|bin| ("PATH", format!("{bin}:/usr/bin"))));
        command.args(["--name", &format!("m{number}"), "--initial-cluster", &peers]);
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        member.run(command.args(["--logger", "zap", "--log-level", "error"]));
    }
    // The clients start once there is a leader.
    sleep(Duration::from_millis(500)).await;
    run(&trial, service, |client| client.server).await
}

/// Runs a service's workload, and checks its history.
///
/// Clients keep their connections, because connecting to etcd makes a linearizable read. Before
/// every operation, that would hide stale reads.
async fn run<S>(
    trial: &Trial,
    service: S,
    server: impl Fn(&Client) -> SocketAddr + Send + Sync + 'static,
) -> Verdict
where
    S: Service<Op: DeserializeOwned + Debug, Client: Send> + Send + Sync + 'static,
{
    let draw = |(seed, fresh)| S::Op::draw(&mut Rng::new(seed), fresh);
    let shared = Arc::new((service, Mutex::new(BTreeMap::new())));
    let ask = move |client: Client, op: S::Op| {
        let (shared, server) = (shared.clone(), server(&client));
        async move {
            let ((service, idle), key) = (&*shared, (client.id, server));
            let kept = idle.lock().unwrap().remove(&key);
            let mut connection = match kept {
                Some(connection) => connection,
                None => service.connect(server).await.map_err(|error| convert(error.before()))?,
            };
            let result = service.call(&mut connection, &op).await;
            if matches!(result, Ok(_) | Err(observe::Failure::Fail(_))) {
                idle.lock().unwrap().insert(key, connection);
            }
            result.map_err(convert)
        }
    };
    let history = trial.clients(3, move || (any::<u64>(), 1..20_i64).prop_map(draw), ask).await;
    check(trial, &history)
}

fn convert(failure: observe::Failure) -> Failure {
    match failure {
        observe::Failure::Fail(why) | observe::Failure::Lost(why) => Failure::Fail(why),
        observe::Failure::Info(why) => Failure::Info(why),
    }
}

/// Checks a history with the model that `observe` names for its operations.
fn check<Op: Operation>(trial: &Trial, history: &History<Op, Value>) -> Verdict {
    let model = Op::JUDGE.split(' ').nth(1).and_then(model).expect("`--model NAME`");
    let setup = Setup::default();
    let mut text = Vec::new();
    jsonl::write(history, &mut text).expect("a history can be written");
    let finding = model.judge_text(&setup, Format::Jsonl, String::from_utf8_lossy(&text));
    match finding.expect("a history can be read back") {
        finding if finding.constrained == 0 && !finding.verdict.is_violated() => {
            trial.unchecked("no result in the history could have been wrong")
        }
        finding => finding.verdict,
    }
}
