//! A protocol with one line for each request, and one for each reply.

use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

/// Answers one request on each connection, in a task of its own. While `handle` runs, that task
/// does not notice if its client leaves.
pub async fn serve<F>(
    address: SocketAddr,
    handle: impl Fn(String) -> F + Clone + Send + 'static,
) -> io::Result<()>
where
    F: Future<Output = String> + Send,
{
    let listener = TcpListener::bind(address).await?;
    loop {
        let mut stream = BufReader::new(listener.accept().await?.0);
        let handle = handle.clone();
        tokio::spawn(async move {
            let request = read(&mut stream).await?;
            let reply = handle(request).await;
            stream.write_all(format!("{reply}\n").as_bytes()).await
        });
    }
}

/// Reads a line, and returns it without its end.
pub async fn read(stream: &mut BufReader<TcpStream>) -> io::Result<String> {
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    line.strip_suffix('\n').map(String::from).ok_or(io::ErrorKind::UnexpectedEof.into())
}

/// Sends a request on a new connection, and returns the reply.
pub async fn ask(server: SocketAddr, request: &str) -> io::Result<String> {
    let mut stream = BufReader::new(TcpStream::connect(server).await?);
    stream.write_all(format!("{request}\n").as_bytes()).await?;
    read(&mut stream).await
}
