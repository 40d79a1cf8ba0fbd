//! A test's body can make faults and calls of its own.

use crate::{Ask, Writes, ask, asks, count, counted, failure, named, repeated, serve};
use std::net::SocketAddr;
use std::time::Duration;
use std::{fs, io};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep};
use tribunal::__private::{Attribute, run_trial};
use tribunal::checkers::linearizable;
use tribunal::checkers::models::{Register, RegisterOp, RegisterRet};
use tribunal::prelude::{Just, Verdict};
use tribunal::{Client, Failure, Machine, Trial};

const MOMENT: Duration = Duration::from_millis(10);

/// Forwards each request to a counter.
async fn relay(address: SocketAddr, counter: SocketAddr) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        let (mut client, _) = listener.accept().await?;
        tokio::spawn(async move {
            let mut server = TcpStream::connect(counter).await?;
            server.write_u8(client.read_u8().await?).await?;
            client.write_u32(server.read_u32().await?).await
        });
    }
}

fn relay_and_counter(trial: &Trial) -> (Machine, Machine) {
    let (front, back) = (trial.node("relay"), trial.node("counter"));
    let counter = back.address();
    back.serve(count);
    front.serve(move |address| relay(address, counter));
    (front, back)
}

#[tribunal::test(seeds = 5, faults = "none")]
async fn a_machine_stays_as_the_script_leaves_it(trial: Trial) {
    let machine = trial.node("counter");
    machine.serve(count);
    let script = trial.script(counted);
    assert_eq!(script.call(&machine, Ask(0)).await, Ok(1));

    machine.pause();
    let resume = async {
        sleep(50 * MOMENT).await;
        machine.resume();
    };
    let began = Instant::now();
    assert_eq!(tokio::join!(script.call(&machine, Ask(0)), resume).0, Ok(2));
    assert!(began.elapsed() >= 50 * MOMENT);

    // The case's own heal comes within this time, and must not start it.
    machine.crash();
    sleep(Duration::from_secs(90)).await;
    assert!(script.call(&machine, Ask(0)).await.is_err());
    machine.restart();
    sleep(MOMENT).await;
    assert_eq!(script.call(&machine, Ask(0)).await, Ok(1));

    machine.cut_power();
    trial.heal().await;
    assert_eq!(script.call_each([&machine], Ask(0)).await, [Ok(1)]);
    assert_eq!(script.history().operations().len(), 5);
}

#[tribunal::test(seeds = 3, faults = "none", call_timeout = "1m")]
async fn links_have_the_latency_that_is_set(trial: Trial) {
    let (front, back) = relay_and_counter(&trial);
    let script = trial.script(counted);
    // A call takes one or two round trips on each link.
    let seconds = async |machine| {
        let start = Instant::now();
        script.call(machine, Ask(0)).await.expect("an answer");
        start.elapsed().as_secs_f64()
    };
    trial.set_link_latency(&front, &back, Duration::from_millis(200));
    assert!(seconds(&back).await < 0.4);
    assert!((0.4..1.6).contains(&seconds(&front).await));
    trial.set_latency(Duration::from_millis(200));
    assert!((0.4..1.2).contains(&seconds(&back).await));
}

#[tribunal::test(seeds = 5, faults = "none", call_timeout = "500ms")]
async fn links_can_be_cut_and_held(trial: Trial) {
    let (front, back) = relay_and_counter(&trial);
    let script = trial.script(counted);
    trial.hold(&front, &back);
    assert!(script.call(&front, Ask(0)).await.is_err());
    assert_eq!(script.call(&back, Ask(0)).await, Ok(1));
    trial.release(&front, &back);
    // TCP would send the request's SYN again only after a second.
    sleep(20 * MOMENT).await;
    assert_eq!(script.call(&back, Ask(0)).await, Ok(3));

    let cuts: [&dyn Fn(); 3] =
        [&|| trial.partition(&front, &back), &|| trial.partition_one_way(&back, &front), &|| {
            back.isolate()
        }];
    for (nth, cut) in cuts.into_iter().enumerate() {
        cut();
        assert!(script.call(&front, Ask(0)).await.is_err());
        match nth {
            0 => trial.repair(&back, &front),
            1 => back.rejoin(),
            _ => trial.heal().await,
        }
        assert!(script.call(&front, Ask(0)).await.is_ok());
    }
}

#[tribunal::test(seeds = 20, faults = "none")]
async fn a_crash_can_hit_a_mark(trial: Trial) {
    let machine = trial.node("server");
    let (folder, own) = (machine.folder(), machine.folder());
    machine.serve(move |address| {
        let folder = own.clone();
        async move {
            if folder.join("first").exists() {
                return count(address).await;
            }
            TcpListener::bind(address).await?.accept().await?;
            fs::write(folder.join("first"), "")?;
            tribunal::mark("between");
            fs::write(folder.join("second"), "")
        }
    });
    let (script, mark) = (trial.script(counted), machine.wait_for_mark("between"));
    let crash = async {
        mark.await;
        machine.crash();
    };
    assert!(tokio::join!(script.call(&machine, Ask(0)), crash).0.is_err());
    assert!(folder.join("first").exists() && !folder.join("second").exists());
    trial.heal().await;
    assert_eq!(script.call(&machine, Ask(0)).await, Ok(1));
}

#[tribunal::test(seeds = 2, faults = "none")]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "programs need x86-64 Linux")]
async fn a_script_can_wait_for_output(trial: Trial) {
    let machine = trial.node("server");
    let shell = "echo step 1; sleep 3; echo step 2; exec sleep 9999";
    machine.run(std::process::Command::new("sh").args(["-c", shell]));
    let began = Instant::now();
    sleep(MOMENT).await;
    assert_eq!(machine.wait_for_output("step").await, "step 1");
    assert_eq!(machine.wait_for_output("step").await, "step 2");
    assert_eq!(began.elapsed().as_secs(), 3);
    machine.restart();
    assert_eq!(machine.wait_for_output("step").await, "step 1");
    let _nothing = trial.script(async |_, _: Ask| Ok(())).call(&machine, Ask(0)).await;
}

#[test]
#[ignore = "slow"]
fn a_scripted_failure_has_a_trace_and_replays() {
    let name = "service::scripts::a_scripted_failure_has_a_trace_and_replays";
    let test = Attribute { faults: "pause,delay", shrink: true, ..named(name) };
    let body = async |trial: Trial| {
        let (front, back) = relay_and_counter(&trial);
        let script = trial.script(counted);
        script.call_each([&front], Ask(0)).await;
        back.restart();
        script.call_each([&front], Ask(0)).await;
        let history = script.history();
        repeated(&history).map_or(Verdict::Holds, |_| Verdict::violated("counter", "twice", ""))
    };
    let report = failure(&test, body);
    for expected in ["0 ops, 0 faults", "client (script)", "FAULT crash and", "Ask(0) ─▶ relay"]
    {
        assert!(report.contains(expected), "expected {expected:?} in:\n{report}");
    }
    let again = run_trial(&test, body).expect_err("it still fails");
    assert!(!again.contains("drifted") && again.contains("VIOLATED   twice"), "{again}");
}

async fn register(client: Client, op: Option<u32>) -> Result<RegisterRet<Option<u32>>, Failure> {
    let request =
        op.map_or("get a".to_owned(), |number| format!("put a {number} {}-{number}", client.id));
    match (op, ask(client.server, &request).await?) {
        (None, number) => Ok(RegisterRet::Value(number.parse().ok())),
        (_, answer) if answer == "done" => Ok(RegisterRet::Done),
        (_, answer) => Err(Failure::Info(answer)),
    }
}

/// Generates only writes, so only the final read can show that one is lost.
async fn final_read(trial: Trial, writes: Writes) -> Verdict {
    let machine = trial.node("server");
    let folder = machine.folder();
    machine.serve(move |address| {
        let folder = folder.clone();
        async move { serve(address, &folder, writes).await }
    });
    let script = trial.script(register);
    // A value is also its request's key, so no two may be equal.
    script.clients(2, || tribunal::service::sequence(|nth| Just(Some(nth + 1)))).await;
    machine.restart();
    trial.heal().await;
    script.call_each([&machine], None).await;
    let op = |op: &Option<u32>| {
        Some(op.map_or(RegisterOp::Read, |value| RegisterOp::Write(Some(value))))
    };
    linearizable(&Register(None), &script.history().project(op, |_, ret| Some(ret.clone())))
}

#[tribunal::test(seeds = 60, faults = "crash,cut,power_loss")]
#[ignore = "slow"]
async fn final_reads_hold_on_a_correct_service(trial: Trial) -> Verdict {
    final_read(trial, Writes::First).await
}

#[tribunal::test(seeds = 60, faults = "crash,cut", expected = "violated")]
async fn final_reads_find_a_lost_write(trial: Trial) -> Verdict {
    final_read(trial, Writes::Later).await
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn clients_beside_a_script_are_refused() {
    let test = named("service::scripts::clients_beside_a_script_are_refused");
    let report = failure(&test, async |trial: Trial| {
        trial.node("counter").serve(count);
        let _script = trial.script(counted);
        trial.clients(1, asks, counted).await;
        Verdict::Holds
    });
    assert!(report.contains("runs its clients with `script.clients(…)`"), "{report}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn final_reads_without_an_answer_are_unknown() {
    let name = "service::scripts::final_reads_without_an_answer_are_unknown";
    let report =
        failure(&Attribute { seeds: 3, faults: "none", ..named(name) }, async |trial: Trial| {
            let machine = trial.node("counter");
            machine.serve(count);
            let script = trial.script(counted);
            script.call_each([&machine], Ask(0)).await;
            machine.crash();
            script.call_each([&machine], Ask(0)).await;
            Verdict::Holds
        });
    for expected in ["UNKNOWN", "never answered `call_each`", "scripted faults in 3,"] {
        assert!(report.contains(expected), "expected {expected:?} in:\n{report}");
    }
}
