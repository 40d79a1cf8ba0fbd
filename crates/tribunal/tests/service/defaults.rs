//! What a test gets without asking: repeated requests, clients that leave, a check that its server
//! works again, and reports that show the cause.

use super::green::{once, reports};
use super::restarts::numbers_are_unique;
use super::{Ask, asks, count, counted, failure, named};
use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tribunal::checkers::linearizable;
use tribunal::checkers::models::{FetchAndAdd, FetchAndAddOp, Fetched};
use tribunal::prelude::{Deserialize, Just, Serialize, Verdict, prop_oneof};
use tribunal::{Client, Failure, Request, Trial};

/// Handles each connection in a task of its own.
async fn serve<F>(address: SocketAddr, handle: impl Fn(TcpStream) -> F) -> io::Result<()>
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let listener = TcpListener::bind(address).await?;
    loop {
        tokio::spawn(handle(listener.accept().await?.0));
    }
}

/// Hands out tickets to requests with keys, which the server may ignore.
async fn tickets(trial: Trial, uses_keys: bool) -> Verdict {
    let machine = trial.node("server");
    machine.limit_faults("pause");
    machine.serve(move |address| {
        let sold = Arc::new(Mutex::new(BTreeMap::new()));
        serve(address, move |mut stream| {
            let sold = sold.clone();
            async move {
                let key = stream.read_u32().await?;
                let ticket = {
                    let mut sold = sold.lock().expect("no panic");
                    let next = sold.len() as u32;
                    *sold.entry(if uses_keys { key } else { next }).or_insert(next)
                };
                stream.write_i64(ticket.into()).await
            }
        })
    });

    let buy = async |request: Request, _| {
        let mut stream = TcpStream::connect(request.client.server).await?;
        stream.write_u32(request.id).await?;
        Ok(Fetched(stream.read_i64().await?))
    };
    let history = trial.requests(2, || Just(FetchAndAddOp::FetchAndAdd(1)), buy).await;
    linearizable(&FetchAndAdd(0), &history)
}

reports!(requests_with_keys_are_repeated, {faults: ""}, {},
    |trial| tickets(trial, false), ["VIOLATED   not linearizable"]);

reports!(a_server_that_uses_its_keys_holds, {faults: ""}, {},
    |trial| tickets(trial, true), ["HOLDS", "duplicate_request "]);

reports!(repeats_can_be_removed, {faults: "default,-retry,-duplicate_request"}, {},
    |trial| tickets(trial, false), ["HOLDS", "no request was repeated"]);

/// A server with three workers. With `leaks`, a request that has failed keeps its worker, and with
/// `always_leaks`, every request does.
async fn pool(trial: Trial, leaks: bool, always_leaks: bool) -> Verdict {
    let machine = trial.node("server");
    machine.limit_faults("reset");
    machine.serve(move |address| {
        let workers = Arc::new(Semaphore::new(3));
        serve(address, move |mut stream| {
            let workers = workers.clone();
            async move {
                let worker = workers.acquire().await.expect("the pool stays open");
                let request = timeout(Duration::from_secs(2), stream.read_u8()).await;
                if always_leaks || leaks && !matches!(request, Ok(Ok(_))) {
                    worker.forget();
                }
                stream.write_u32(0).await
            }
        })
    });
    trial.clients(2, asks, counted).await;
    Verdict::Holds
}

reports!(several_clients_leave_before_their_requests, {seeds: 100, calls: Some(24), faults: ""}, {},
    |trial| pool(trial, true, false), ["VIOLATED   no recovery"]);

reports!(a_pool_that_runs_dry_without_faults_fails, {faults: "none"}, {},
    |trial| pool(trial, false, true), ["VIOLATED   no recovery", "has stopped answering"]);

reports!(a_sound_pool_holds, {faults: ""}, {},
    |trial| pool(trial, false, false), ["HOLDS", "reset ", "no request was repeated"]);

/// A server that refuses all requests for `open_for` once a client has left without one.
async fn breaker(trial: Trial, open_for: Duration, stock: u32) -> Verdict {
    trial.node("server").serve(move |address| {
        let state = Arc::new(Mutex::new((None::<Instant>, stock)));
        serve(address, move |mut stream| {
            let state = state.clone();
            async move {
                let request = stream.read_u8().await;
                let works = {
                    let (opened, stock) = &mut *state.lock().expect("no panic");
                    if request.is_err() {
                        *opened = Some(Instant::now());
                    }
                    *stock = stock.saturating_sub(1);
                    *stock > 0 && opened.is_none_or(|since| since.elapsed() > open_for)
                };
                stream.write_u32(works.into()).await
            }
        })
    });

    trial.clients(1, asks, refused_at_zero).await;
    Verdict::Holds
}

async fn refused_at_zero(client: Client, op: Ask) -> Result<(), Failure> {
    match counted(client, op).await? {
        0 => Err(Failure::Fail("refused".into())),
        _ => Ok(()),
    }
}

reports!(a_server_that_gives_only_errors_fails, {faults: "reset"}, {},
    |trial| breaker(trial, Duration::MAX, u32::MAX), ["VIOLATED   no recovery", "only errors"]);

reports!(errors_for_a_minute_are_no_failure, {faults: "reset"}, {allow_unchecked: &["reset"]},
    |trial| breaker(trial, Duration::from_secs(60), u32::MAX), ["HOLDS"]);

reports!(errors_that_no_restart_can_explain_are_unknown, {faults: "pause"}, {allow_unchecked: &["pause"]},
    |trial| breaker(trial, Duration::ZERO, 4), ["UNKNOWN", "a leak, or a stock that has run out"]);

reports!(errors_that_a_restart_cures_are_a_leak, {faults: "crash"}, {},
    |trial| breaker(trial, Duration::ZERO, 4), ["VIOLATED   no recovery", "a restart cures it"]);

reports!(a_stock_that_has_run_out_is_no_failure, {faults: "crash"}, {allow_unchecked: &["crash"]},
    async |trial: Trial| {
        // A captured value survives a crash, as a database would.
        let stock = Arc::new(Mutex::new(4_u32));
        trial.node("server").serve(move |address| {
            let stock = stock.clone();
            serve(address, move |mut stream| {
                let stock = stock.clone();
                async move {
                    stream.read_u8().await?;
                    let left = {
                        let mut stock = stock.lock().expect("no panic");
                        *stock = stock.saturating_sub(1);
                        *stock
                    };
                    stream.write_u32(left).await
                }
            })
        });
        trial.clients(1, asks, refused_at_zero).await;
        Verdict::Holds
    },
    ["HOLDS"]);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
enum Access {
    Get,
    Put,
}

/// Replicas that answer each request with what `answer` returns for their index, the request, and
/// whether a client has left one of them without a request. An answer of 0 is a success.
async fn replicas(trial: Trial, answer: fn(usize, Access, bool) -> u8) -> Verdict {
    for (index, machine) in trial.nodes("server", 2..=2).iter().enumerate() {
        machine.serve(move |address| {
            let is_hit = Arc::new(AtomicBool::new(false));
            serve(address, move |mut stream| {
                let is_hit = is_hit.clone();
                async move {
                    let request = stream.read_u8().await;
                    is_hit.fetch_or(request.is_err(), SeqCst);
                    let access = if request? == 0 { Access::Get } else { Access::Put };
                    stream.write_u8(answer(index, access, is_hit.load(SeqCst))).await
                }
            })
        });
    }

    let ask = async |client: Client, access: Access| {
        let mut stream = TcpStream::connect(client.server).await?;
        stream.write_u8(access as u8).await?;
        match stream.read_u8().await? {
            0 => Ok(()),
            1 => Err(Failure::Fail("not the leader".into())),
            _ => Err(Failure::Fail("read-only".into())),
        }
    };
    trial.clients(2, || prop_oneof![Just(Access::Get), Just(Access::Put)], ask).await;
    Verdict::Holds
}

reports!(one_kind_that_fails_on_one_server_is_found, {faults: "reset"}, {},
    |trial| replicas(trial, |index, access, is_hit| match access {
        Access::Put if index == 1 && is_hit => 2,
        _ => 0,
    }),
    ["VIOLATED   no recovery: Put has worked before", "`read-only` from server-2"]);

reports!(a_follower_may_refuse_a_kind, {faults: "reset"}, {},
    |trial| replicas(trial, |index, access, _| matches!((index, access), (1, Access::Put)).into()),
    ["HOLDS"]);

reports!(a_follower_excuses_no_leader, {faults: "reset"}, {},
    |trial| replicas(trial, |index, access, is_hit| match access {
        Access::Put => (index == 1 || is_hit).into(),
        Access::Get => 0,
    }),
    ["VIOLATED   no recovery: Put has worked before", "from the service"]);

// This is what Antithesis's SDK does, without its dependencies.
reports!(a_false_assertion_of_the_sdk_fails, {seeds: 1}, {},
    |trial| once(trial, async || {
        let path = std::env::var("ANTITHESIS_SDK_LOCAL_OUTPUT").expect("the harness sets it");
        let fields = r#""assert_type":"always","must_hit":true,"hit":true,"condition":false"#;
        let mut file = std::fs::File::create(path).expect("the harness has this file");
        writeln!(file, r#"{{"antithesis_assert":{{"id":"in stock",{fields}}}}}"#).expect("room");
    }),
    ["VIOLATED   in stock: this assertion is false on server"]);

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn skipped_cases_are_not_counted() {
    let test = named("service::defaults::skipped_cases_are_not_counted");
    let text = failure(&test, async |trial: Trial| {
        trial.node("server").serve(count);
        let spawn = async |_, _| Ok(std::process::Command::new("true").status().is_ok());
        trial.clients(1, asks, spawn).await;
        Verdict::Holds
    });
    let tried = text.split_once("  tried    ").and_then(|(_, rest)| rest.split(' ').next());
    let tried: usize = tried.and_then(|count| count.parse().ok()).expect(&text);

    // Three halts in a row end the search, and each other job may have one more case in progress.
    let jobs = std::thread::available_parallelism().expect("a number of cores").get();
    assert!(text.contains("not simulated") && (3..3 + jobs).contains(&tried), "{text}");
    assert!(text.contains(&format!("unknown  {tried} of {tried} cases")), "{text}");
}

reports!(the_first_tolerated_panic_is_shown, {seeds: 1, faults: "none"}, {allow_caught_panics: true},
    async |trial: Trial| {
        _ = once(trial, async || {
            for message in std::iter::once("the cause").chain(["poisoned"; 100]) {
                _ = std::panic::catch_unwind(|| panic!("{message}"));
            }
        })
        .await;
        Verdict::violated("test", "always", "it fails")
    },
    ["note     the first panic was earlier: server panics at defaults.rs", "the cause"]);

reports!(an_http_request_to_a_node_is_shown, {seeds: 1, faults: "none", shrink: true}, {},
    async |trial: Trial| {
        trial.node("server").serve(|address| serve(address, async |mut stream| {
            _ = stream.read(&mut [0; 100]).await?;
            stream.write_all(b"HTTP/1.1 201 Created\r\ncontent-length: 2\r\n\r\nok").await
        }));
        let post = async |client: Client, _: Ask| {
            let mut stream = TcpStream::connect(client.server).await?;
            stream.write_all(b"POST /orders HTTP/1.1\r\nhost: a\r\n\r\n").await?;
            Ok(stream.read_to_end(&mut Vec::new()).await?)
        };
        let history = trial.clients(1, asks, post).await;
        assert_eq!(history.operations().len(), 0);
        Verdict::Holds
    },
    ["POST /orders ◀─ client 0", "201 ok ─▶ client 0"]);

reports!(a_delay_says_when_it_ends, {faults: "delay", shrink: true}, {},
    async |trial: Trial| {
        trial.node("server").serve(count);
        let impatient = async |client: Client, op: Ask| {
            timeout(Duration::from_millis(300), counted(client, op)).await.expect("in time")
        };
        trial.clients(1, asks, impatient).await;
        Verdict::Holds
    },
    ["VIOLATED", "FAULT delay", ", until "]);

reports!(a_failure_after_a_failed_sync_says_how_to_leave_that_out, {faults: "failed_sync"}, {},
    async |trial: Trial| {
        let machine = trial.node("server");
        let path = machine.folder().join("log");
        let gave_up = Arc::new(Mutex::new(false));
        let flag = gave_up.clone();
        machine.serve(move |address| {
            let (path, flag) = (path.clone(), flag.clone());
            tokio::spawn(async move {
                let mut log = std::fs::File::create(path).expect("a file");
                while log.write_all(b"x").and_then(|()| log.sync_all()).is_ok() {
                    sleep(Duration::from_millis(100)).await;
                }
                *flag.lock().expect("no panic") = true;
            });
            count(address)
        });
        let verdict = numbers_are_unique(trial).await;
        let gave_up = *gave_up.lock().expect("no panic");
        if gave_up { Verdict::violated("test", "gave up", "a sync has failed") } else { verdict }
    },
    ["VIOLATED   gave up", "`faults = \"default,-failed_sync\"`"]);
