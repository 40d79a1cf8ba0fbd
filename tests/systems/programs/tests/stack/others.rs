//! Redis's snapshots, memcached, nginx and MariaDB.

use crate::{keeps_inserts, shell};
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tribunal::prelude::{Just, Outcome, Verdict};
use tribunal::service::sequence;
use tribunal::{Client, Failure, Trial};

/// Sends a request that makes the server hang up, and returns the lines of its response.
async fn exchange(server: SocketAddr, request: &str) -> Result<Vec<String>, Failure> {
    let (mut stream, mut response) = (TcpStream::connect(server).await?, String::new());
    stream.write_all(request.as_bytes()).await?;
    stream.read_to_string(&mut response).await?;
    Ok(response.lines().map(str::to_owned).collect())
}

fn expect(lines: Vec<String>, expected: &[&str]) -> Result<(), Failure> {
    if lines == expected { Ok(()) } else { Err(Failure::Info(lines.join(" "))) }
}

/// Before 7.0.3, Redis does not sync the directory of its snapshot.
#[tribunal::test(faults = "power_loss,delay", deadline_s = 60)]
async fn redis_snapshots(trial: Trial) -> Verdict {
    let redis = trial.node("redis");
    redis.run(shell("exec redis-server --port 7000 --protected-mode no --loglevel warning"));
    redis.wait_for_port(7000).await;
    let add = async |client: Client, number: u32| {
        let request = format!("SADD set {number}\r\nSAVE\r\nQUIT\r\n");
        expect(exchange(client.server, &request).await?, &[":1", "+OK", "+OK"])
    };
    let history = trial.clients(3, || sequence(Just), add).await;
    trial.heal().await;
    let members = redis.exec(shell("redis-cli -p 7000 SMEMBERS set")).await.expect("it is up");
    assert!(members.status.success(), "{members:?}");
    keeps_inserts(&history, |number| Some(*number), &words(&members.stdout))
}

fn words(output: &[u8]) -> Vec<String> {
    String::from_utf8_lossy(output).split_whitespace().map(str::to_owned).collect()
}

/// A cache may forget a value, but not change it.
#[tribunal::test(seeds = 20, deadline_s = 60)]
async fn memcached(trial: Trial) {
    let cache = trial.node("cache");
    cache.run(shell("exec memcached -p 7000"));
    cache.wait_for_port(7000).await;
    let set_and_get = async |client: Client, key: u32| {
        let request = format!("set {key} 0 0 5\r\n{key:05}\r\nget {}\r\nquit\r\n", key / 2);
        let lines = exchange(client.server, &request).await?;
        let is_whole = lines.last().is_some_and(|line| line == "END");
        if is_whole { Ok(lines.get(2).cloned()) } else { Err(Failure::Info(lines.join(" "))) }
    };
    for operation in trial.clients(3, || sequence(Just), set_and_get).await.operations() {
        if let Outcome::Ok(Some(value)) = operation.outcome {
            assert_eq!(*value, format!("{:05}", operation.op / 2));
        }
    }
}

/// A master and two workers serve a disk that comes from the host. A power loss may damage only the
/// files that the server writes.
#[tribunal::test(seeds = 20, deadline_s = 60)]
async fn nginx(trial: Trial) {
    let web = trial.node("web");
    web.load_disk("tests/stack/nginx");
    web.run(shell("exec nginx -e stderr -p . -c nginx.conf"));
    web.wait_for_port(7000).await;
    let get = async |client: Client, (): ()| {
        let lines = exchange(client.server, "GET /page.txt HTTP/1.0\r\n\r\n").await?;
        expect(lines.last().cloned().into_iter().collect(), &["served"])
    };
    let script = trial.script(get);
    script.clients(3, || Just(())).await;
    trial.heal().await;
    assert_eq!(script.call_each([&web], ()).await, [Ok(())]);
}

const MARIADB: &str = "--no-defaults --datadir=$PWD/data --innodb-log-file-size=4M \
    --innodb-buffer-pool-size=8M --aria-pagecache-buffer-size=1M --key-buffer-size=1M";

/// The clients are programs too.
#[tribunal::test(seeds = 20, calls = 8, call_timeout = "3s", deadline_s = 120)]
async fn mariadb(trial: Trial) -> Verdict {
    let sql = |sql: &str| shell(&format!("mariadb --no-defaults -N -h db -P 7000 -e '{sql}'"));
    let db = trial.node("db");
    db.setup(shell(&format!(
        "mariadb-install-db {MARIADB} && \
         echo 'CREATE TABLE test.numbers (n int);' | mariadbd {MARIADB} --bootstrap"
    )))
    .await;
    db.run(shell(&format!(
        "exec mariadbd {MARIADB} --port=7000 --socket=socket --skip-grant-tables --skip-name-resolve"
    )));
    db.wait_for_command(sql("SELECT 1")).await;
    let insert = move |client: Client, number: u32| async move {
        let output =
            client.exec(sql(&format!("INSERT INTO test.numbers VALUES ({number})"))).await?;
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        if output.status.success() { Ok(()) } else { Err(Failure::Info(error)) }
    };
    let history = trial.clients(2, || sequence(Just), insert).await;
    trial.heal().await;
    db.wait_for_command(sql("SELECT 1")).await;
    let rows = db.exec(sql("SELECT n FROM test.numbers")).await.expect("it is up");
    assert!(rows.status.success(), "{rows:?}");
    keeps_inserts(&history, |number| Some(*number), &words(&rows.stdout))
}
