//! Tests the TCP tunnel bore: data passes through it unchanged, and it reopens after the faults
//! have ended.

use bore_cli::{client::Client, server::Server};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tribunal::checkers::Verdict;
use tribunal::prelude::Outcome;
use tribunal::{Failure, Trial};

/// The tunnel's public port, and the port of the service behind it.
const DOOR: u16 = 5000;
const SERVICE: u16 = 8000;

#[tribunal::test(
    seeds = 200,
    faults = "crash,restart,crash_loop,pause,cut,delay,slow_link,client_crash"
)]
async fn a_tunnel_carries_what_it_is_given(trial: Trial) -> Verdict {
    tunnel(trial).await
}

/// The tunnel's client only reads from its control connection. So it does not notice when the
/// server loses power, and waits forever on a dead connection.
#[tribunal::test(seeds = 200, faults = "power_loss", expected = "violated")]
async fn a_tunnel_does_not_survive_a_power_loss(trial: Trial) -> Verdict {
    tunnel(trial).await
}

async fn tunnel(trial: Trial) -> Verdict {
    let outside = trial.node("outside");
    outside.serve(|_| Server::new(DOOR..=DOOR, None).listen());
    trial.node("inside").serve(|_| async {
        tokio::spawn(echo());
        // Restart the client when it exits, as a service manager would.
        loop {
            if let Ok(tunnel) = Client::new("localhost", SERVICE, "outside", DOOR, None).await {
                _ = tunnel.listen().await;
            }
            sleep(Duration::from_secs(1)).await;
        }
    });

    let door = SocketAddr::new(outside.address().ip(), DOOR);
    let history = trial.clients(3, || 0..1000u32, move |_, number| ask(door, number)).await;
    trial.heal().await;

    for operation in history.operations() {
        if let Outcome::Ok(answer) = operation.outcome
            && answer != operation.op
        {
            let what = format!("{} went in, and {answer} came back", operation.op);
            return Verdict::violated("tunnel", "changed", what);
        }
    }
    for _ in 0..10 {
        if ask(door, 1).await.is_ok() {
            return Verdict::Holds;
        }
        sleep(Duration::from_secs(1)).await;
    }
    Verdict::violated("tunnel", "closed", "long after all faults nothing goes through")
}

/// The service behind the tunnel: an echo server.
async fn echo() -> io::Result<()> {
    let listener = TcpListener::bind(("localhost", SERVICE)).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        tokio::spawn(async move {
            let (mut from, mut to) = stream.split();
            tokio::io::copy(&mut from, &mut to).await
        });
    }
}

async fn ask(door: SocketAddr, number: u32) -> Result<u32, Failure> {
    let answer = timeout(Duration::from_secs(2), async {
        let mut stream = TcpStream::connect(door).await?;
        stream.write_u32(number).await?;
        stream.read_u32().await
    });
    Ok(answer.await??)
}
