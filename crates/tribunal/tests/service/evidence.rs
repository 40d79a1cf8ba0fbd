//! A trial passes only on evidence, names the saved cases that it does not vouch for, and leaves no
//! fault behind after `heal`.

use super::common::rerun;
use super::green::{once, report, reports};
use super::{asks, count, counted, named, no_number_twice, told};
use explorer::repro;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tribunal::__private::Attribute;
use tribunal::Trial;
use tribunal::prelude::{Just, Verdict, prop_oneof};

reports!(faults_without_effect_prove_nothing, {seeds: 2, faults: "full_disk,failed_sync"}, {},
    |trial| once(trial, async || ()),
    ["UNKNOWN", "no fault took effect in 32 cases", "full_disk: it took effect in no case"]);

reports!(a_wrong_clock_that_nobody_reads_proves_nothing, {seeds: 2, faults: "wall_jump"}, {},
    |trial| once(trial, async || ()),
    ["UNKNOWN", "no fault took effect"]);

reports!(a_network_that_nobody_uses_proves_nothing, {seeds: 20, faults: "cut,delay,loss"}, {},
    |trial| once(trial, async || ()),
    ["UNKNOWN", "no machine sent data to another"]);

reports!(delay_alone_asks_for_a_calm_run, {seeds: 3, faults: "delay"}, {},
    |trial| once(trial, async || ()),
    ["HOLDS", "not exercised   network faults"]);

reports!(a_short_trial_runs_until_a_fault_takes_effect, {seeds: 1, faults: "crash"}, {},
    |trial| once(trial, async || ()),
    ["HOLDS"]);

reports!(a_trial_can_ask_for_no_faults, {seeds: 1, faults: "none"}, {},
    |trial| once(trial, async || ()),
    ["HOLDS", "1 case", "no fault"]);

#[derive(Clone, Debug, tribunal::serde::Serialize, tribunal::serde::Deserialize)]
#[serde(crate = "tribunal::serde")]
enum Op {
    Get,
    Put,
}

async fn puts_fail(trial: Trial) -> Verdict {
    trial.node("server").serve(count);
    let ask = async |_, op| if let Op::Get = op { Ok(()) } else { Err("refused".into()) };
    trial.clients(1, || prop_oneof![Just(Op::Get), Just(Op::Put)], ask).await;
    Verdict::Holds
}

reports!(an_operation_that_never_succeeds_proves_nothing, {seeds: 20, faults: "none"}, {},
    puts_fail,
    ["UNKNOWN   the operation \"Put\" never succeeded", "TRIBUNAL_SEED=0x"]);

#[tribunal::test(seeds = 20, faults = "none", allow_unchecked = ["Put"])]
async fn an_operation_may_be_meant_to_fail(trial: Trial) -> Verdict {
    puts_fail(trial).await
}

reports!(a_body_can_say_that_it_has_checked_nothing, {seeds: 3, faults: "none"}, {},
    async |trial: Trial| {
        _ = once(trial.clone(), async || ()).await;
        trial.unchecked("no read")
    },
    ["UNKNOWN   nothing was checked: no read"]);

#[tribunal::test(
    seeds = 20,
    faults = "crash,pause",
    ignore(signature = "tickets / other"),
    ignore(signature = "service / ended", message = "restarted"),
    allow_unchecked = ["crash", "pause"]
)]
async fn a_known_failure_can_be_ignored(trial: Trial) {
    let machine = trial.node("server");
    let lock = machine.folder().join("lock");
    machine.serve(move |address| {
        let created = fs::File::create_new(&lock).map_err(|_| std::io::Error::other("restarted"));
        async move { created.and(Ok(count(address)))?.await }
    });
    trial.clients(1, asks, counted).await;
}

reports!(only_the_expected_failure_passes, {faults: "crash", violated: true},
    {expected: Some("tickets / other")}, no_number_twice,
    ["VIOLATED   given twice", "expected another failure: tickets / other"]);

/// After the heal, requests are prompt: on new connections, and on one that was busy throughout.
#[tribunal::test(seeds = 150, faults = "delay,loss,cut,slow_link,pause", finish_timeout = "10s")]
#[ignore = "slow"]
async fn nothing_is_slow_after_the_heal(trial: Trial) {
    let (server, relay) = (trial.node("server"), trial.node("relay"));
    server.serve(count);
    let address = server.address();
    // The relay forwards each request on one connection, which it also keeps busy.
    relay.serve(move |own| async move {
        let listener = tokio::net::TcpListener::bind(own).await?;
        let mut upstream = loop {
            match TcpStream::connect(address).await {
                Ok(stream) => break stream,
                Err(_) => sleep(Duration::from_millis(10)).await,
            }
        };
        loop {
            let caller = timeout(Duration::from_millis(100), listener.accept()).await;
            upstream.write_u8(0).await?;
            let answer = upstream.read_u32().await?;
            if let Ok(caller) = caller {
                let _gone = caller?.0.write_u32(answer).await;
            }
        }
        #[expect(unreachable_code, reason = "it gives the future its type")]
        std::io::Result::Ok(())
    });
    let direct = move |client, op| counted(tribunal::Client { server: address, ..client }, op);
    trial.clients(2, asks, direct).await;
    trial.heal().await;
    for _ in 0..5 {
        let ask = async { TcpStream::connect(relay.address()).await?.read_u32().await };
        timeout(Duration::from_millis(300), ask).await.expect("prompt").expect("an answer");
    }
}

#[test]
#[ignore = "slow"]
fn saved_cases_are_named_unless_they_pass() {
    const NAME: &str = "service::evidence::saved_cases_are_named_unless_they_pass";
    if let Ok(repros) = std::env::var("AS_USER") {
        let faults = std::env::var("FAULTS").unwrap_or_default().leak();
        let test = Attribute { repros: repros.leak(), faults, ..named(NAME) };
        return println!("{}", told(&test, no_number_twice));
    }
    let root = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("repros-evidence");
    let _absent = fs::remove_dir_all(&root);
    let run = |faults| rerun(NAME, &[("AS_USER", &root.to_string_lossy()), ("FAULTS", faults)]);
    assert_ne!(run("crash").0, Some(0));
    let [saved] = &repro::below(&root)[..] else { panic!("expected one saved case") };

    // Without crashes, the search finds nothing new.
    let (code, text) = run("pause");
    assert!(code == Some(0) && text.contains("still fails: given twice"), "{text}");

    // The test has moved into another module, or another test program.
    let case = fs::read_to_string(saved).expect("a case");
    for old in [NAME.replace("::evidence", ""), NAME.replace("service::", "earlier::")] {
        fs::remove_dir_all(&root).expect("it exists");
        let moved = repro::folder(&root, &old, None).join("moved.toml");
        repro::write(&moved, &case.replace(NAME, &old)).expect("a file");
        let (code, text) = run("pause");
        assert!(
            code == Some(0) && text.contains("moved.toml: no test runs this saved case"),
            "{text}"
        );
        repro::write(&moved, &case.replace(NAME, &old).replace("\"open\"", "\"fixed\""))
            .expect("a file");
        let (code, text) = run("pause");
        assert!(code != Some(0) && text.contains("it fails again"), "{text}");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn no_case_is_no_pass() {
    let test = Attribute { seeds: 0, ..named("service::evidence::no_case_is_no_pass") };
    let text = report(&test, no_number_twice);
    assert!(text.contains("UNKNOWN") && text.contains("no case was tried"), "{text}");
}
