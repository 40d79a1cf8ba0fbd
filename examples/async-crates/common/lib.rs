//! What several tests share: a backend, an HTTP client and a check of replies.

use std::{fmt::Debug, io, net::SocketAddr, process::Command, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tribunal::service::prelude::*;

const BACKEND_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts a backend that answers each number with its square, and returns its address.
pub fn start_backend(trial: &Trial) -> SocketAddr {
    let machine = trial.node("backend");
    machine.serve(serve_squares);
    machine.address()
}

/// Starts a backend and a server that runs `program`, and returns the server's address.
pub fn start_program(trial: &Trial, program: &str) -> SocketAddr {
    let (backend, server) = (start_backend(trial), trial.node("server"));
    let mut command = Command::new(program);
    command.env("LISTEN", server.address().to_string()).env("BACKEND", backend.to_string());
    server.run(command);
    server.address()
}

async fn serve_squares(address: SocketAddr) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        tokio::spawn(async move {
            while let Ok(number) = stream.read_u8().await
                && stream.write_u16(u16::from(number).pow(2)).await.is_ok()
            {}
        });
    }
}

/// A connection to the backend.
pub struct Connection {
    stream: TcpStream,
    is_in_query: bool,
}

impl Connection {
    pub async fn open(backend: SocketAddr) -> io::Result<Self> {
        let stream = timeout(BACKEND_TIMEOUT, TcpStream::connect(backend)).await??;
        Ok(Self { stream, is_in_query: false })
    }

    pub async fn square(&mut self, number: u8) -> io::Result<u16> {
        self.is_in_query = true;
        self.stream.write_u8(number).await?;
        let square = timeout(BACKEND_TIMEOUT, self.stream.read_u16()).await??;
        self.is_in_query = false;
        Ok(square)
    }

    /// Returns whether a query has failed or was cancelled, so that its reply may still arrive.
    pub fn is_broken(&self) -> bool {
        self.is_in_query
    }
}

/// Makes an HTTP request, and returns the body of a complete response with the status 200.
pub async fn http(server: SocketAddr, method: &str, path: &str) -> Result<String, Failure> {
    let (mut stream, mut response) = (TcpStream::connect(server).await?, String::new());
    let request = format!("{method} {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    stream.read_to_string(&mut response).await?;

    if let Some((head, body)) = response.split_once("\r\n\r\n")
        && head.starts_with("HTTP/1.1 200")
        && head.lines().any(|line| line == format!("content-length: {}", body.len()))
    {
        return Ok(body.to_owned());
    }
    Err(Failure::Info(response))
}

/// Has four clients ask `server` for squares, and checks the replies.
pub async fn ask_for_squares(trial: &Trial, server: SocketAddr) -> Verdict {
    let ask = move |_: Client, number: u8| async move {
        http(server, "GET", &format!("/square/{number}")).await
    };
    let history = trial.clients(4, any::<u8>, ask).await;
    check_replies(&history, |number, reply| *reply == u16::from(*number).pow(2).to_string())
}

/// Requires `is_right` of each operation that has succeeded.
pub fn check_replies<Op: Debug, Reply: Debug>(
    history: &History<Op, Reply>,
    mut is_right: impl FnMut(&Op, &Reply) -> bool,
) -> Verdict {
    for operation in history.operations() {
        if let Outcome::Ok(reply) = operation.outcome
            && !is_right(operation.op, reply)
        {
            let message = format!("{:?} got {reply:?}", operation.op);
            return Verdict::violated("replies", "wrong", message);
        }
    }
    Verdict::Holds
}
