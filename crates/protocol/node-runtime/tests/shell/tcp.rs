//! The TCP transport: invalid input, limits and reconnection.

use bytes::Bytes;
use node::NodeId;
use node_runtime::roster::Sighting;
use node_runtime::tcp::{Limits, Refusal, Stats, Tcp, VERSION};
use node_runtime::{Backoff, Identity, Transport};
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

const MS: fn(u64) -> Duration = Duration::from_millis;

/// A timeout that only a test that hangs can reach.
const LONG: Duration = Duration::from_secs(300);

fn identity(node: u16) -> Identity {
    Identity { scenario: "bank".to_owned(), cluster: 3, node: NodeId(node) }
}

fn limits() -> Limits {
    Limits {
        frame: 4096,
        backoff: Backoff { first: MS(5), most: MS(50) },
        handshake: 2 * LONG,
        silence: 2 * LONG,
        close: LONG,
        ..Limits::default()
    }
}

async fn listen_with(node: u16, limits: Limits) -> (Tcp, SocketAddr) {
    let any = "127.0.0.1:0".parse().expect("an address");
    let tcp = Tcp::listen(identity(node), any, limits, 1).await.expect("a free port");
    let address = tcp.address().expect("it listens");
    (tcp, address)
}

async fn listen(node: u16) -> (Tcp, SocketAddr) {
    listen_with(node, limits()).await
}

fn client(node: u16, address: SocketAddr) -> Tcp {
    let mut tcp = Tcp::client(identity(node), limits(), 1);
    tcp.call(NodeId(0), address.to_string());
    tcp
}

fn framed(content: &[u8]) -> Vec<u8> {
    [&(content.len() as u32).to_be_bytes(), content].concat()
}

fn hello(from: Identity, to: NodeId) -> Vec<u8> {
    let mut content = b"TRIB".to_vec();
    content.extend_from_slice(&VERSION.to_le_bytes());
    content.extend(
        codec::encode_positional(&(from, to, None::<Sighting>, false)).expect("plain fields"),
    );
    framed(&content)
}

/// Sends `bytes` on a new connection, and reads until the peer closes it.
async fn exchange(address: SocketAddr, bytes: &[u8], hang_up: bool) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(bytes).await?;
    if hang_up {
        stream.shutdown().await?;
    }
    let mut received = Vec::new();
    timeout(LONG, stream.read_to_end(&mut received)).await??;
    Ok(received)
}

/// Decodes the response to a handshake.
fn answer(received: &[u8]) -> Result<(), Refusal> {
    let (len, rest) = received.split_first_chunk::<4>().expect("a frame");
    let frame = &rest[..u32::from_be_bytes(*len) as usize];
    assert_eq!(&frame[..6], b"TRIB\x02\x00");
    codec::decode::<Result<Option<Sighting>, _>>(&frame[6..]).expect("an answer").map(drop)
}

async fn wait_until(tcp: &Tcp, what: impl Fn(&Stats) -> bool) {
    for _ in 0..LONG.as_millis() / 10 {
        if what(&tcp.stats()) {
            return;
        }
        sleep(MS(10)).await;
    }
    panic!("timed out waiting for the condition: {:?}", tcp.stats());
}

/// Checks that the server still completes a round trip.
async fn assert_round_trip(server: &mut Tcp, address: SocketAddr) {
    let mut client = client(50_000, address);
    client.send(NodeId(0), Bytes::from_static(b"ask"));
    let (from, frame) = server.recv().await;
    assert_eq!((from, &frame[..]), (NodeId(50_000), &b"ask"[..]));
    server.send(from, Bytes::from_static(b"answer"));
    assert_eq!(client.recv().await, (NodeId(0), Bytes::from_static(b"answer")));
}

#[tokio::test]
async fn an_invalid_handshake_is_refused() {
    let (mut server, address) = listen(0).await;
    let mut version = hello(identity(9), NodeId(0));
    version[8] = 7;
    let mut flipped = hello(identity(9), NodeId(0));
    flipped[15] ^= 1;
    let foreign = Identity { scenario: "lease".to_owned(), ..identity(9) };
    let elsewhere = Identity { cluster: 4, ..identity(9) };
    // A refusal repeats the caller's claim, so it does not reveal the cluster's ID.
    let refused = |scenario: &str, cluster| Refusal::Foreign { scenario: scenario.into(), cluster };
    let cases = [
        (version, Refusal::Version(7)),
        (hello(foreign, NodeId(0)), refused("lease", 3)),
        (hello(elsewhere, NodeId(0)), refused("bank", 4)),
        (hello(identity(9), NodeId(1)), Refusal::Misdirected(NodeId(0))),
        (hello(identity(0), NodeId(0)), Refusal::Impostor(NodeId(0))),
    ];
    for (n, (bytes, refusal)) in (1..).zip(cases) {
        assert_eq!(
            answer(&exchange(address, &bytes, false).await.expect("received")),
            Err(refusal)
        );
        wait_until(&server, |stats| stats.refused == n).await;
    }
    // A message before the handshake, a corrupt handshake, an empty frame, and HTTP.
    for bytes in [framed(b"a message"), flipped, framed(b"")] {
        let received = exchange(address, &bytes, false).await.expect("received");
        assert!(matches!(answer(&received), Err(Refusal::Malformed(_))));
    }
    assert_eq!(exchange(address, b"GET / HTTP/1.1\r\n\r\n", false).await.expect("hung up"), b"");
    wait_until(&server, |stats| stats.oversized == 1).await;
    assert_eq!(
        exchange(address, &hello(identity(9), NodeId(0))[..9], true).await.expect("ended"),
        b""
    );
    wait_until(&server, |stats| stats.half == 1).await;
    assert_eq!(server.stats().connections, 0);
    assert_round_trip(&mut server, address).await;
}

#[tokio::test]
async fn a_refused_client_reconnects() {
    let (server, address) = listen(0).await;
    let mut stranger = Tcp::client(Identity { cluster: 4, ..identity(9) }, limits(), 1);
    stranger.call(NodeId(0), address.to_string());
    wait_until(&stranger, |stats| stats.refused >= 3).await;
    assert!(server.stats().refused >= 3);
    assert_eq!(stranger.stats().connections, 0);
}

#[tokio::test]
async fn oversized_or_truncated_frames_close_the_connection() {
    let (mut server, address) = listen(0).await;
    let hello = hello(identity(9), NodeId(0));
    let good = [&hello[..], &framed(b"one"), &framed(b"two")].concat();
    let long = [&good[..], &4097u32.to_be_bytes()].concat();
    let received = exchange(address, &long, false).await.expect("received");
    assert_eq!(answer(&received), Ok(()));
    wait_until(&server, |stats| stats.oversized == 1).await;
    for end in [&b"\0\0"[..], b"\0\0\0\x05", b"\0\0\0\x05four"] {
        exchange(address, &[&good[..], end].concat(), true).await.expect("received");
    }
    wait_until(&server, |stats| stats.half == 3).await;
    exchange(address, &good, true).await.expect("received");
    for _ in 0..5 {
        assert_eq!(server.recv().await, (NodeId(9), Bytes::from_static(b"one")));
        assert_eq!(server.recv().await, (NodeId(9), Bytes::from_static(b"two")));
    }
    let Stats { half, oversized, connections, .. } = server.stats();
    assert_eq!((half, oversized, connections), (3, 1, 5));
}

#[tokio::test]
async fn connections_are_limited() {
    let limits = Limits { connections: 2, ..limits() };
    let (server, address) = listen_with(0, limits).await;
    let first = client(5, address);
    let second = client(6, address);
    wait_until(&first, |stats| stats.connections == 1).await;
    wait_until(&second, |stats| stats.connections == 1).await;
    let third = client(7, address);
    wait_until(&third, |stats| stats.refused > 0).await;
    let received =
        exchange(address, &hello(identity(8), NodeId(0)), false).await.expect("received");
    assert!(matches!(answer(&received), Err(Refusal::Busy(_))));
    assert_eq!((server.stats().connections, third.stats().connections), (2, 0));
    drop(first);
    wait_until(&third, |stats| stats.connections == 1).await;
}

#[tokio::test]
async fn a_second_connection_replaces_the_first() {
    let (mut server, address) = listen(0).await;
    let mut stream = TcpStream::connect(address).await.expect("it listens");
    stream.write_all(&hello(identity(9), NodeId(0))).await.expect("taken");
    wait_until(&server, |stats| stats.connections == 1).await;
    let mut again = client(9, address);
    again.send(NodeId(0), Bytes::from_static(b"it is me"));
    assert_eq!(server.recv().await.1, Bytes::from_static(b"it is me"));
    let mut rest = Vec::new();
    stream.read_to_end(&mut rest).await.expect("the end of the first");
    server.send(NodeId(9), Bytes::from_static(b"welcome"));
    assert_eq!(again.recv().await.1, Bytes::from_static(b"welcome"));
    assert_eq!(server.stats().replaced, 1);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_silent_peer_times_out_but_keepalives_prevent_it() {
    let quick = Limits { silence: MS(600), ..limits() };
    let (mut server, address) = listen_with(0, quick.clone()).await;
    let mut idle = Tcp::client(identity(5), quick, 1);
    idle.call(NodeId(0), address.to_string());
    let mut stream = TcpStream::connect(address).await.expect("it listens");
    stream.write_all(&hello(identity(9), NodeId(0))).await.expect("taken");
    wait_until(&server, |stats| stats.silent == 1).await;
    sleep(MS(1500)).await;
    idle.send(NodeId(0), Bytes::from_static(b"still here"));
    assert_eq!(server.recv().await.1, Bytes::from_static(b"still here"));
    assert_eq!((idle.stats().connections, server.stats().silent), (1, 1));
}

#[tokio::test]
async fn an_invalid_frame_causes_a_reconnect() {
    let (mut server, address) = listen(0).await;
    let mut client = client(9, address);
    for n in 1..4 {
        client.send(NodeId(0), Bytes::from_static(b"garbage"));
        let (from, _) = server.recv().await;
        server.distrust(from);
        wait_until(&client, |stats| stats.connections == n + 1).await;
    }
    assert_eq!(server.stats().garbage, 3);
    // The client can also reject a frame, which closes its outgoing connection.
    let before = client.stats().connections;
    client.distrust(NodeId(0));
    wait_until(&client, |stats| stats.connections == before + 1).await;
    assert_round_trip(&mut server, address).await;
}

#[tokio::test]
async fn queued_frames_are_sent_after_a_reconnect() {
    let (mut server, address) = listen(0).await;
    let mut client = client(9, address);
    client.send(NodeId(0), Bytes::from_static(b"before"));
    assert_eq!(server.recv().await.1, Bytes::from_static(b"before"));
    drop(server);
    // A failed reconnect shows that the client has noticed the disconnection.
    wait_until(&client, |stats| stats.refused > 0).await;
    client.send(NodeId(0), Bytes::from_static(b"while it was away"));
    wait_until(&client, |stats| stats.refused > 2).await;
    let again = Tcp::listen(identity(0), address, limits(), 1).await;
    let mut server = again.expect("its port is free again");
    assert_eq!(server.recv().await.1, Bytes::from_static(b"while it was away"));
}

#[tokio::test]
async fn a_port_in_use_is_named() {
    let (_server, address) = listen(0).await;
    let error = Tcp::listen(identity(1), address, limits(), 1).await.err().expect("taken");
    let expected = format!("cannot listen on {address}: Address already in use");
    assert!(error.to_string().starts_with(&expected), "{error}");
}

/// If a node does not read, its senders drop their oldest frames instead of blocking.
#[tokio::test]
async fn a_full_outbox_drops_the_oldest_frames() {
    let small = Limits { inbox: 4, outbox: 8, ..limits() };
    let (mut server, address) = listen_with(0, small.clone()).await;
    let mut client = Tcp::client(identity(9), small, 1);
    client.call(NodeId(0), address.to_string());
    wait_until(&client, |stats| stats.connections == 1).await;
    let frame = |n: u32| Bytes::from([&n.to_be_bytes()[..], &[0; 4000]].concat());
    let sent = 20_000;
    for n in 0..sent {
        client.send(NodeId(0), frame(n));
        if n % 64 == 0 {
            tokio::task::yield_now().await;
        }
    }
    let lost = client.stats().lost;
    assert!(lost > 1000, "80 MB were sent, and only {lost} frames dropped");
    let mut last = None;
    for _ in 0..sent as u64 - lost {
        let (_, frame) = server.recv().await;
        let n = u32::from_be_bytes(*frame.first_chunk().expect("a number"));
        assert!(last.is_none_or(|last| last < n), "{last:?} and then {n}");
        last = Some(n);
    }
    assert_eq!(last, Some(sent - 1), "the newest frame is kept");
    client.send(NodeId(0), Bytes::from(vec![0; 4097]));
    assert_eq!(client.stats().lost, lost + 1);
}

#[tokio::test]
async fn close_flushes_queued_frames() {
    let (mut server, address) = listen(0).await;
    let mut client = client(9, address);
    for n in 0..100u8 {
        client.send(NodeId(0), Bytes::from(vec![n; 1000]));
    }
    client.close().await;
    drop(client);
    for n in 0..100u8 {
        assert_eq!(server.recv().await.1[..], vec![n; 1000]);
    }
}

#[test]
fn arbitrary_bytes_do_not_crash_the_server() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime");
    let (mut server, address) = runtime.block_on(listen(0));
    let config = ProptestConfig { cases: 300, failure_persistence: None, ..Default::default() };
    let bytes = prop::collection::vec(any::<u8>(), 0..200);
    let strategy = (any::<bool>(), any::<bool>(), bytes);
    let result = TestRunner::new(config).run(&strategy, |(introduced, in_frames, bytes)| {
        let mut input = if introduced { hello(identity(9), NodeId(0)) } else { Vec::new() };
        input.extend(if in_frames { framed(&bytes) } else { bytes });
        // A connection may be reset as soon as it is refused.
        let _ = runtime.block_on(exchange(address, &input, true));
        Ok(())
    });
    result.expect("no panic");
    runtime.block_on(async {
        let mut last = client(10, address);
        last.send(NodeId(0), Bytes::from_static(b"last"));
        let mut from = NodeId(9);
        while from == NodeId(9) {
            from = server.recv().await.0;
        }
        assert_eq!(from, NodeId(10));
        assert_round_trip(&mut server, address).await;
    });
}
