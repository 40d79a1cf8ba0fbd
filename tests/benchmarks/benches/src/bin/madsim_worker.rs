//! The ring on madsim 0.2: `endpoint` uses its datagrams, `rpc` its calls and `tcp` its streams.
//! On the same executor, `network` uses Tribunal's network, and `shell` adds the tokio shell.
//!
//! Each run has one `Runtime`, five nodes with one task each (two with streams), and a latency of
//! 1 ms. `Endpoint` is madsim's primary interface; streams are included because they are cheaper
//! per message. A run ends by killing the nodes and simulating one more millisecond, because
//! dropping a runtime leaks its tasks and is slower.
//!
//! `network` carries the same 33 bytes between the same tasks. `shell` runs the ring's nodes as a
//! search does, with codec, digest, origins and the write-ahead log, but without checkers.
//!
//! madsim simulates only under `--cfg madsim`, which the bench sets. Without it this program
//! measures nothing and says so.

#[cfg(not(madsim))]
fn main() {
    eprintln!("built without --cfg madsim: run `cargo bench -p benches --bench peers`");
    std::process::exit(70);
}

#[cfg(madsim)]
fn main() -> anyhow::Result<()> {
    simulated::main()
}

#[cfg(madsim)]
mod simulated {
    use benches::workload::{Peer, case};
    use benches::{ANSWER, CALLS, DELAY, FRAME, NODES, REQUEST, serve};
    use bytes::Bytes;
    use engine_madsim::worker::{Wire, carry};
    use madsim::net::rpc::Request;
    use madsim::net::{Endpoint, TcpListener, TcpStream};
    use madsim::runtime::{Handle, Runtime};
    use node::NodeId;
    use node_runtime::Transport as _;
    use std::io;
    use std::net::{IpAddr, Ipv4Addr, SocketAddr};
    use std::sync::Arc;
    use std::time::Duration;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    pub fn main() -> anyhow::Result<()> {
        serve(|contestant| {
            let run: fn() -> u64 = match contestant {
                "endpoint" => || run(datagrams),
                "rpc" => || run(calls),
                "tcp" => || run(streams),
                "network" => || carry::<Peer, _>(&case(), frames),
                "shell" => || engine_madsim::worker::serve::<Peer>(&case()),
                _ => return None,
            };
            Some(run)
        })
    }

    fn address(node: u16) -> SocketAddr {
        SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 0, node as u8 + 1)), 700)
    }

    fn run<F>(machine: fn(u16, u32) -> F) -> u64
    where
        F: Future<Output = io::Result<u64>> + Send + 'static,
    {
        let mut config = madsim::Config::default();
        config.net.send_latency = DELAY..DELAY + Duration::from_nanos(1);
        let runtime = Runtime::with_seed_and_config(1, config);
        runtime.block_on(async {
            let handle = Handle::current();
            let (mut nodes, mut tasks) = (Vec::new(), Vec::new());
            for id in 0..NODES {
                let node = handle.create_node().ip(address(id).ip()).build();
                tasks.push(node.spawn(machine(id, CALLS)));
                nodes.push(node.id());
            }
            let mut deliveries = 0;
            for task in tasks {
                deliveries += task.await.expect("a node's task ended").expect("its sockets work");
            }
            for node in nodes {
                handle.kill(node);
            }
            madsim::time::sleep(Duration::from_millis(1)).await;
            deliveries
        })
    }

    async fn datagrams(id: u16, calls: u32) -> io::Result<u64> {
        let socket = Endpoint::bind(address(id)).await?;
        let successor = address((id + 1) % NODES);
        let (mut unanswered, mut unserved, mut deliveries) = (calls, calls, 0);
        let mut frame = [0; FRAME];
        socket.send_to(successor, 0, &[REQUEST; FRAME]).await?;
        while unanswered > 0 || unserved > 0 {
            let (_, from) = socket.recv_from(0, &mut frame).await?;
            deliveries += 1;
            if frame[0] == REQUEST {
                unserved -= 1;
                frame[0] = ANSWER;
                socket.send_to(from, 0, &frame).await?;
            } else {
                unanswered -= 1;
                if unanswered > 0 {
                    socket.send_to(successor, 0, &[REQUEST; FRAME]).await?;
                }
            }
        }
        Ok(deliveries)
    }

    type Words = [u64; 4];

    #[derive(serde::Serialize, serde::Deserialize)]
    struct Ask(Words);

    impl Request for Ask {
        type Response = Words;
        const ID: u64 = 1;
    }

    async fn calls(id: u16, calls: u32) -> io::Result<u64> {
        let server = Arc::new(Endpoint::bind(address(id)).await?);
        server.add_rpc_handler(|Ask(words): Ask| async move { words });
        // Wait until every node listens.
        madsim::time::sleep(DELAY).await;
        for call in 0..calls {
            server.call(address((id + 1) % NODES), Ask([u64::from(call); 4])).await?;
        }
        // Stay alive until the predecessor has its last response.
        madsim::time::sleep(DELAY * 1000).await;
        Ok(2 * u64::from(calls))
    }

    /// Runs the datagram workload over Tribunal's network.
    async fn frames(me: NodeId, mut wire: Wire<Peer>) {
        let successor = NodeId((me.0 + 1) % NODES);
        let (mut unanswered, mut unserved) = (CALLS, CALLS);
        wire.send(successor, Bytes::from(vec![REQUEST; FRAME]));
        while unanswered > 0 || unserved > 0 {
            let (from, frame) = wire.recv().await;
            if frame[0] == REQUEST {
                unserved -= 1;
                wire.send(from, Bytes::from(vec![ANSWER; FRAME]));
            } else {
                unanswered -= 1;
                if unanswered > 0 {
                    wire.send(successor, Bytes::from(vec![REQUEST; FRAME]));
                }
            }
        }
    }

    async fn streams(id: u16, calls: u32) -> io::Result<u64> {
        let listener = TcpListener::bind(address(id)).await?;
        let server = madsim::task::spawn(async move {
            let (mut stream, _) = listener.accept().await?;
            let mut frame = [0; FRAME];
            for _ in 0..calls {
                stream.read_exact(&mut frame).await?;
                frame[0] = ANSWER;
                stream.write_all(&frame).await?;
                stream.flush().await?;
            }
            io::Result::Ok(stream) // an open stream: the last answer is still on its way
        });
        // Wait until every node listens.
        madsim::time::sleep(DELAY).await;
        let mut stream = TcpStream::connect(address((id + 1) % NODES)).await?;
        let mut frame = [REQUEST; FRAME];
        for _ in 0..calls {
            frame[0] = REQUEST;
            stream.write_all(&frame).await?;
            stream.flush().await?;
            stream.read_exact(&mut frame).await?;
        }
        let _open = server.await.expect("the server's task ended")?;
        Ok(2 * u64::from(calls))
    }
}
