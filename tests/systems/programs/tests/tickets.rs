//! A multi-threaded tokio binary under simulation.

#![cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tribunal::history::History;
use tribunal::prelude::{Just, Outcome, Verdict};
use tribunal::{Client, Failure, Machine, Trial};

#[path = "tickets/commands.rs"]
mod commands;
#[path = "tickets/guide.rs"]
mod guide;
#[path = "tickets/reports.rs"]
mod reports;

fn tickets(machine: &Machine, mode: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tickets"));
    command.arg(machine.address().to_string()).arg(mode);
    command
}

async fn one_server(trial: Trial, mode: &str) -> Verdict {
    let machine = trial.node("tickets");
    machine.run(tickets(&machine, mode));
    unique(&trial).await
}

/// The clients' requests. Each response is a ticket, with the addresses of all servers.
type Tickets = History<String, (u64, Vec<SocketAddr>)>;

async fn unique(trial: &Trial) -> Verdict {
    check_unique(trial, &take_tickets(trial).await).await
}

async fn take_tickets(trial: &Trial) -> Tickets {
    let ask = async |client: Client, _| -> Result<_, Failure> {
        Ok((TcpStream::connect(client.server).await?.read_u64().await?, client.servers))
    };
    trial.clients(2, || Just("next".to_owned()), ask).await
}

/// Checks that no ticket is given twice, and that every server answers after the faults.
async fn check_unique(trial: &Trial, history: &Tickets) -> Verdict {
    trial.heal().await;
    let (mut given, mut servers) = (BTreeSet::new(), Vec::new());
    for operation in history.operations() {
        let Outcome::Ok((ticket, all)) = operation.outcome else { continue };
        servers.clone_from(all);
        if !given.insert(*ticket) {
            return Verdict::violated("tickets", "given twice", format!("ticket {ticket}"));
        }
    }
    for server in servers {
        let mut stream = TcpStream::connect(server).await.expect("the server listens");
        stream.read_u64().await.expect("the server answers");
    }
    Verdict::Holds
}

#[tribunal::test(seeds = 100)]
#[ignore = "slow"]
async fn a_durable_counter_holds_under_every_fault(trial: Trial) -> Verdict {
    one_server(trial, "durable").await
}

/// The server also calls `tracing_subscriber::fmt().init()` in each incarnation.
#[tribunal::test(seeds = 50, faults = "crash,slow_sync")]
#[ignore = "slow"]
async fn a_static_lock_and_rayons_pool_work_after_a_crash(trial: Trial) -> Verdict {
    one_server(trial, "statics").await
}

#[tribunal::test(seeds = 5, faults = "delay")]
#[ignore = "slow"]
async fn a_spin_that_waits_for_another_thread_ends_and_repeats(trial: Trial) -> Verdict {
    one_server(trial, "handshake").await
}

#[tribunal::test(faults = "crash,power_loss", expected = "tickets / given twice", shrink = false)]
#[ignore = "slow"]
async fn state_in_a_static_is_lost(trial: Trial) -> Verdict {
    one_server(trial, "memory").await
}

#[tribunal::test(faults = "cut", expected = "tickets / given twice", shrink = false)]
#[ignore = "slow"]
async fn machines_do_not_share_a_static(trial: Trial) -> Verdict {
    trial.nodes("tickets", 3..=3).iter().for_each(|node| node.run(tickets(node, "memory")));
    unique(&trial).await
}

#[tribunal::test(seeds = 30, faults = "crash,restart")]
#[ignore = "slow"]
async fn sigterm_lets_a_program_save_its_state(trial: Trial) -> Verdict {
    trial.node("tickets").stop_with_sigterm(Duration::from_secs(30));
    one_server(trial, "graceful").await
}

#[tribunal::test(faults = "crash", expected = "tickets / given twice", shrink = false)]
async fn a_program_is_killed_after_its_grace_period(trial: Trial) -> Verdict {
    trial.node("tickets").stop_with_sigterm(Duration::from_millis(100));
    one_server(trial, "graceful").await
}

#[tribunal::test(
    faults = "crash",
    expected = "service / ended / tickets, status 134",
    shrink = false
)]
async fn a_crash_during_a_graceful_shutdown_is_a_failure(trial: Trial) -> Verdict {
    trial.node("tickets").stop_with_sigterm(Duration::from_secs(30));
    one_server(trial, "abort on sigterm").await
}

#[tribunal::test(seeds = 20, faults = "crash")]
async fn a_pid_file_from_before_a_crash_is_stale(trial: Trial) -> Verdict {
    let script = r#"kill -0 "$(cat pid)" && exit 1; echo $$ > pid; exec "$0" "$@""#;
    let machine = trial.node("tickets");
    let server = tickets(&machine, "durable");
    let mut shell = Command::new("sh");
    machine.run(shell.args(["-c", script]).arg(server.get_program()).args(server.get_args()));
    unique(&trial).await
}

/// This and the next are the pair whose cost `ci/check programs` compares.
#[tribunal::test(seeds = 10, faults = "power_loss,cut,pause")]
async fn as_a_program(trial: Trial) -> Verdict {
    one_server(trial, "durable").await
}

#[tribunal::test(seeds = 10, faults = "power_loss,cut,pause", flavor = "multi_thread")]
async fn as_a_closure(trial: Trial) -> Verdict {
    let machine = trial.node("tickets");
    let folder = machine.folder();
    machine.serve(move |address| programs::serve(address, folder.clone(), programs::durable()));
    unique(&trial).await
}
