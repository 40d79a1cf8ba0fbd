//! Sends a recorded request on a connection of its own, and waits for its response.

use crate::requests::journey::message::{MAX_BYTES, Request, Response};
use service::driver::Driver;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::timeout;
use wire::http::Frame;

/// The time after which a command's outcome is unknown.
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
/// The most bytes of one read.
const BUFFER: usize = 64 << 10;

/// A response, or the reason why there is none.
pub(super) type Answer = Result<Response, String>;

/// Sends a request from a client's machine, or else from the body's, which no fault affects.
pub(super) async fn send(driver: &Driver, request: &Request, client: Option<u16>) -> Answer {
    let machine = &request.to.machine;
    let node = driver.machines().find(machine).ok_or_else(|| format!("{machine} is missing"))?;
    let address = driver.network().address_of(node, request.to.port);
    let exchange = exchange(address, request.to_bytes(), format!("{} ", request.method));

    let answer = async {
        let Some(client) = client else { return exchange.await };

        let (mut sender, receiver) = oneshot::channel();
        driver.commands().spawn_on(client, async move {
            tokio::select! {
                biased;
                result = exchange => drop(sender.send(result)),
                // The caller has given up, which closes the connection.
                () = sender.closed() => {}
            }
        });
        receiver.await.map_err(io::Error::other)?
    };

    match timeout(TIMEOUT, answer).await {
        Ok(Ok(frame)) => Ok(Response::new(&frame)),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("no reply within {TIMEOUT:?}")),
    }
}

async fn exchange(address: SocketAddr, request: Vec<u8>, title: String) -> io::Result<Frame> {
    let mut stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    // A server may refuse a request, and hang up, before it has read all of it.
    let _sent = stream.write_all(&request).await;

    let mut bytes = Vec::new();
    while bytes.len() <= MAX_BYTES {
        bytes.reserve(BUFFER);
        let is_closed = stream.read_buf(&mut bytes).await? == 0;
        match Frame::response(&bytes, &title) {
            Some(frame) if is_closed || !frame.is_unframed => return Ok(frame),
            None if is_closed => return Err(io::Error::other("no complete reply")),
            _ => {}
        }
    }
    Err(io::Error::other(format!("a reply of more than {} MiB", MAX_BYTES >> 20)))
}
