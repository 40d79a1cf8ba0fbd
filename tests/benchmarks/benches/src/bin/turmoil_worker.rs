//! The ring on turmoil 0.7: `udp` uses its datagrams, and `tcp` its streams.
//!
//! Each run has one `Sim` with five clients, turmoil's term for hosts that the run waits for. The
//! latency and the tick are both 1 ms, so messages arrive in every tick. Half or double that tick
//! is no faster, and without latency messages arrive before their receiver has bound its port.

use benches::{ANSWER, CALLS, DELAY, FRAME, MESSAGES, NODES, REQUEST, serve};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use turmoil::net::{TcpListener, TcpStream, UdpSocket};

const HERE: (IpAddr, u16) = (IpAddr::V4(Ipv4Addr::UNSPECIFIED), 700);

fn main() -> anyhow::Result<()> {
    serve(|contestant| {
        let tcp = match contestant {
            "udp" => false,
            "tcp" => true,
            _ => return None,
        };
        Some(move || run(tcp))
    })
}

fn address(node: u16) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 168, 0, node as u8 + 1)), HERE.1)
}

fn run(tcp: bool) -> u64 {
    let mut sim = turmoil::Builder::new()
        .rng_seed(1)
        .tick_duration(DELAY)
        .min_message_latency(DELAY)
        .max_message_latency(DELAY)
        .simulation_duration(Duration::from_secs(3600))
        .build();
    for id in 0..NODES {
        if tcp {
            sim.client(address(id).ip(), async move { Ok(streams(id, CALLS).await?) });
        } else {
            sim.client(address(id).ip(), async move { Ok(datagrams(id, CALLS).await?) });
        }
    }
    sim.run().expect("every node makes its calls");
    // Each node ends when it has served all requests and has all its answers, and not before.
    MESSAGES
}

async fn datagrams(id: u16, calls: u32) -> io::Result<()> {
    let socket = UdpSocket::bind(HERE).await?;
    let successor = address((id + 1) % NODES);
    let (mut unanswered, mut unserved) = (calls, calls);
    let mut frame = [0; FRAME];
    socket.send_to(&[REQUEST; FRAME], successor).await?;
    while unanswered > 0 || unserved > 0 {
        let (_, from) = socket.recv_from(&mut frame).await?;
        if frame[0] == REQUEST {
            unserved -= 1;
            frame[0] = ANSWER;
            socket.send_to(&frame, from).await?;
        } else {
            unanswered -= 1;
            if unanswered > 0 {
                socket.send_to(&[REQUEST; FRAME], successor).await?;
            }
        }
    }
    Ok(())
}

async fn streams(id: u16, calls: u32) -> io::Result<()> {
    let listener = TcpListener::bind(HERE).await?;
    let server = async move {
        let (mut stream, _) = listener.accept().await?;
        let mut frame = [0; FRAME];
        for _ in 0..calls {
            stream.read_exact(&mut frame).await?;
            frame[0] = ANSWER;
            stream.write_all(&frame).await?;
        }
        io::Result::Ok(stream) // an open stream: the last answer is still on its way
    };
    let client = async move {
        let mut stream = TcpStream::connect(address((id + 1) % NODES)).await?;
        let mut frame = [REQUEST; FRAME];
        for _ in 0..calls {
            frame[0] = REQUEST;
            stream.write_all(&frame).await?;
            stream.read_exact(&mut frame).await?;
        }
        io::Result::Ok(stream)
    };
    let _open = tokio::try_join!(server, client)?;
    Ok(())
}
