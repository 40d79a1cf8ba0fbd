//! A trial names the limits of the harness that it meets, and does not blame the service for them.

use super::green::{once, reports};
use super::{asks, count, counted};
use std::time::Duration;
use tokio::time::sleep;
use tribunal::Trial;
use tribunal::prelude::Verdict;

/// Runs a node that keeps an unsynced file in `/tmp`, and expects it after each restart.
async fn keeps_data_in_tmp(trial: Trial) -> Verdict {
    let machine = trial.node("server");
    let marker = machine.folder().join("marker");
    machine.serve(move |address| {
        let state = std::fs::read("/tmp/state").unwrap_or_default();
        assert!(state == b"x" || !marker.exists(), "the state is lost");
        std::fs::write("/tmp/state", "x").expect("a file in the simulation");
        std::fs::File::create(&marker).and_then(|file| file.sync_all()).expect("a marker");
        count(address)
    });
    trial.clients(1, asks, counted).await;
    Verdict::Holds
}

reports!(a_power_loss_reaches_data_in_tmp, {seeds: 12, faults: "power_loss"}, {},
    keeps_data_in_tmp,
    ["VIOLATED", "the state is lost"]);

reports!(a_child_process_is_unknown, {seeds: 1}, {},
    |trial| once(trial, async || drop(std::process::Command::new("true").status())),
    ["UNKNOWN", "not simulated"]);

reports!(heal_waits_for_a_restarted_node_to_listen, {seeds: 20, faults: "crash"}, {},
    async |trial: Trial| {
        let machine = trial.node("server");
        machine.serve(async |address| {
            sleep(Duration::from_millis(300)).await;
            count(address).await
        });
        sleep(Duration::from_millis(400)).await;
        trial.clients(1, asks, counted).await;
        trial.heal().await;
        match tokio::net::TcpStream::connect(machine.address()).await {
            Ok(_) => Verdict::Holds,
            Err(error) => Verdict::violated("test", "refused", error.to_string()),
        }
    },
    ["HOLDS"]);

reports!(heal_before_the_clients_is_explained, {seeds: 1}, {},
    async |trial: Trial| {
        trial.node("server").serve(count);
        trial.heal().await;
        trial.clients(1, asks, counted).await;
        Verdict::Holds
    },
    ["call `clients` first"]);

reports!(a_server_on_loopback_is_explained, {seeds: 4}, {},
    async |trial: Trial| {
        trial.node("server").serve(|address| count(([127, 0, 0, 1], address.port()).into()));
        trial.clients(1, asks, counted).await;
        Verdict::Holds
    },
    ["UNKNOWN   no operation succeeded", "not on 127.0.0.1"]);
