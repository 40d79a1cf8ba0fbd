//! With TLS, a certificate admits only the machine that it was issued for.
#![cfg(not(madsim))]

use bytes::Bytes;
use node::NodeId;
use node_runtime::tcp::{Admission, Limits, Tcp, Tls};
use node_runtime::{Identity, Transport};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

const SERVERS: u16 = 3;
const CLIENT: u16 = 9;

fn keys(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    fs::create_dir_all(&directory).expect("a directory");
    for (name, content) in Tls::generate(SERVERS).expect("keys") {
        fs::write(directory.join(name), content).expect("a file");
    }
    directory
}

/// Creates a machine that claims to be `claim`, and has the keys of `owner`.
fn machine(claim: u16, keys: &Path, owner: u16) -> Tcp {
    let identity = Identity { scenario: "bank".to_owned(), cluster: 3, node: NodeId(claim) };
    let tls = Some(Tls::load(keys, NodeId(owner), SERVERS).expect("valid keys"));
    Tcp::new(identity, Limits::default(), Admission { tls, roster: None }, 1)
}

async fn listen(machine: Tcp) -> Tcp {
    machine.bind("127.0.0.1:0".parse().expect("an address")).await.expect("a free port")
}

async fn refusal(dialer: &Tcp, listener: &Tcp) -> String {
    let address = listener.address().expect("it listens");
    dialer.probe(NodeId(0), address, Duration::from_secs(30)).await.expect("a refusal")
}

#[tokio::test]
async fn a_member_cannot_displace_another() {
    let keys = keys("tls-displace");
    let mut server = listen(machine(0, &keys, 0)).await;
    let address = server.address().expect("it listens").to_string();
    let mut peer = machine(1, &keys, 1);
    peer.call(NodeId(0), &address);
    peer.send(NodeId(0), Bytes::from_static(b"before"));
    assert_eq!(server.recv().await, (NodeId(1), Bytes::from_static(b"before")));
    for owner in [2, CLIENT] {
        let mut impostor = machine(1, &keys, owner);
        assert!(refusal(&impostor, &server).await.contains("certificate is not that of n1"));
        impostor.call(NodeId(0), &address);
        impostor.send(NodeId(0), Bytes::from_static(b"forged"));
        while impostor.stats().refused == 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
    peer.send(NodeId(0), Bytes::from_static(b"after"));
    assert_eq!(server.recv().await, (NodeId(1), Bytes::from_static(b"after")));
    assert_eq!((server.stats().connections, server.stats().replaced), (1, 0));
}

#[tokio::test]
async fn a_member_cannot_listen_as_another() {
    let keys = keys("tls-listen");
    let client = machine(CLIENT, &keys, CLIENT);
    for owner in [1, CLIENT] {
        let impostor = listen(machine(0, &keys, owner)).await;
        let refusal = refusal(&client, &impostor).await;
        assert!(refusal.contains("certificate is not valid"), "{refusal}");
    }
}
