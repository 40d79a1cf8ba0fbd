//! Setup, readiness, commands that run to their end, and traces.

use super::reports::{again, assert_has, failure, output, test};
use super::{check_unique, one_server, take_tickets, tickets, unique};
use std::os::unix::process::ExitStatusExt as _;
use std::process::Command;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tribunal::__private::Attribute;
use tribunal::prelude::{Just, Outcome, Verdict};
use tribunal::service::sequence;
use tribunal::{Client, Failure, Machine, Trial};

fn shell(script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", script]);
    command
}

async fn stdout(machine: &Machine, script: &str) -> String {
    let output = machine.exec(shell(script)).await.expect("the machine is up");
    String::from_utf8(output.stdout).expect("text")
}

/// The setup never syncs, and each case changes what it has left.
#[tribunal::test(seeds = 20, faults = "power_loss")]
#[ignore = "slow"]
async fn every_case_starts_from_the_prepared_disk(trial: Trial) -> Verdict {
    let (machine, began) = (trial.node("tickets"), Instant::now());
    machine.load_disk("tests/stack/nginx");
    machine.setup(shell("sleep 100; mv page.txt kept; ln kept link; chmod 700 .")).await;
    let waited = began.elapsed().as_secs();
    machine.cut_power();
    machine.run(tickets(&machine, "durable"));
    machine.restart();
    machine.wait_for_port(7000).await;
    let history = take_tickets(&trial).await;
    // The first run has no operations.
    let has_operations = !history.operations().is_empty();
    assert!(waited == 0 || !has_operations, "only the first run waits for the setup");
    let verdict = check_unique(&trial, &history).await;
    let seen = stdout(&machine, "cat kept; stat -c '%a %h' . link; ls page.txt; rm kept").await;
    assert_eq!(seen, "served\n700 2\n644 2\n");
    verdict
}

#[tribunal::test(seeds = 3, faults = "none")]
async fn a_command_ends_with_its_machine_or_its_future(trial: Trial) -> Verdict {
    let machine = trial.node("tickets");
    machine.run(tickets(&machine, "durable"));
    let ended = machine.exec(shell("echo out; echo err >&2; exit 3")).await.unwrap();
    assert_eq!(
        (ended.status.code(), &*ended.stdout, &*ended.stderr),
        (Some(3), &b"out\n"[..], &b"err\n"[..])
    );

    let late = shell("(sleep 2; touch late) & wait");
    assert!(timeout(Duration::from_secs(1), machine.exec(&late)).await.is_err());
    let crash = async { (sleep(Duration::from_secs(1)).await, machine.crash()) };
    assert_eq!(tokio::join!(machine.exec(&late), crash).0.unwrap().status.signal(), Some(9));
    assert_eq!(machine.exec(&late).await.unwrap_err().to_string(), "tickets is down");
    machine.restart();
    machine.wait_for_command(shell("echo >>tries; [ $(wc -l <tries) = 8 ]")).await;
    assert_eq!(stdout(&machine, "ls").await, "tries\n");
    unique(&trial).await
}

#[tribunal::test(seeds = 3, calls = 4, faults = "none")]
async fn a_client_runs_commands_on_its_own_machine(trial: Trial) {
    let machine = trial.node("tickets");
    machine.run(tickets(&machine, "durable"));
    let ask = async |client: Client, number: u32| {
        let output = client.exec(shell(&format!("echo {number} $(uname -n)"))).await?;
        Ok::<_, Failure>((
            format!("{number} client-{}\n", client.id),
            String::from_utf8(output.stdout)?,
        ))
    };
    for operation in trial.clients(2, || sequence(Just), ask).await.operations() {
        assert!(matches!(operation.outcome, Outcome::Ok((expected, seen)) if expected == seen));
    }
}

/// Defines a test whose trial fails before its clients start, with a report that has these parts.
macro_rules! refused {
    ($name:ident, |$machine:ident| $body:block, $($part:literal),+) => {
        #[test]
        fn $name() {
            let test = test(concat!(module_path!(), "::", stringify!($name)));
            let report = failure(&test, async |trial| {
                let $machine = trial.node("tickets");
                $body
                unique(&trial).await
            });
            assert_has(&report, &[$($part),+]);
            assert!(!report.contains("VIOLATED"), "{report}");
        }
    };
}

refused!(
    a_failed_setup_shows_its_output,
    |machine| { machine.setup(shell("echo no space >&2; exit 2")).await },
    "tickets: the setup `echo no space >&2; exit 2` ends with exit status: 2",
    "│ no space"
);

refused!(
    a_missing_directory_is_named,
    |machine| { machine.load_disk("nowhere") },
    "tickets: cannot load \"nowhere\": No such file"
);

refused!(
    a_program_that_dies_at_its_start_shows_its_output,
    |machine| {
        machine.run(tickets(&machine, "nonsense"));
        std::future::pending::<()>().await;
    },
    "tickets exited unexpectedly: with status 1",
    "no mode nonsense"
);

refused!(
    a_wrong_port_is_explained,
    |machine| {
        machine.run(tickets(&machine, "durable"));
        machine.wait_for_port(80).await;
    },
    "tickets is not ready after 60s: it listens on 10.1.0.0:7000, but not on port 80",
    "│ listening on"
);

refused!(
    a_command_that_never_succeeds_shows_its_output,
    |machine| { machine.wait_for_command(shell("echo not yet; false")).await },
    "tickets is not ready after 60s: `echo not yet; false` ends with exit status: 1",
    "│ not yet"
);

#[test]
#[ignore = "slow"]
fn a_machine_that_does_not_recover_is_a_violation() {
    let test = test("tickets::commands::a_machine_that_does_not_recover_is_a_violation");
    let report = failure(&Attribute { shrink: false, ..test }, async |trial| {
        let machine = trial.node("tickets");
        let script = "[ -e lock ] && exec sleep 9999; touch lock; exec \"$0\" 0.0.0.0:7000 durable";
        machine.run(shell(script).arg(env!("CARGO_BIN_EXE_tickets")));
        machine.wait_for_port(7000).await;
        trial.clients(1, || Just(0), async |_, _: u8| Ok(())).await;
        trial.heal().await;
        machine.wait_for_port(7000).await;
        Verdict::Holds
    });
    assert_has(&report, &["VIOLATED", "tickets is not ready after 60s"]);
}

#[test]
fn a_machine_is_traced_on_request() {
    const NAME: &str = "commands::a_machine_is_traced_on_request";
    if std::env::var_os("TRIBUNAL_STRACE").is_some() {
        let test =
            Attribute { seeds: 2, faults: "none", ..test(format!("tickets::{NAME}").leak()) };
        return super::reports::run(&test, |trial| one_server(trial, "durable"));
    }
    let program = std::env::current_exe().unwrap();
    let trace = |machine| output(again(&program, NAME).env("TRIBUNAL_STRACE", machine));
    let calls = trace("tickets");
    assert_has(
        &calls,
        &["tickets [pid ", "SOCK_STREAM, 0) = ", "rename(\"/tribunal/tickets/new\"", "= -1 ENOENT"],
    );
    assert_eq!(calls.matches(", 10.1.0.0:7000, 16) = 0").count(), 1, "{calls}");
    assert_has(&trace("ticket"), &["cannot trace \"ticket\": expected one of tickets, client"]);
}
