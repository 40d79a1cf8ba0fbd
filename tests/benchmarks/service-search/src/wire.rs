//! Requests and answers as lines of text over TCP.

use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// Sends one request, such as `get a` or `put a 7`, on a new connection, and returns its answer.
pub async fn ask(server: SocketAddr, request: &str) -> io::Result<String> {
    let mut stream = BufReader::new(TcpStream::connect(server).await?);
    send(stream.get_mut(), request).await?;
    receive(&mut stream).await
}

pub async fn send(stream: &mut TcpStream, line: &str) -> io::Result<()> {
    stream.write_all(format!("{line}\n").as_bytes()).await
}

/// Reads one line, without its newline. An incomplete line is an error.
pub async fn receive(stream: &mut BufReader<TcpStream>) -> io::Result<String> {
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    if line.pop() == Some('\n') { Ok(line) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

/// Formats a number, or `-` for none.
pub fn format_optional(number: Option<impl ToString>) -> String {
    number.map_or_else(|| "-".to_owned(), |number| number.to_string())
}

/// Reverses [`format_optional`]. The outer `None` means that the word is malformed.
pub fn parse_optional<T: std::str::FromStr>(word: &str) -> Option<Option<T>> {
    if word == "-" { Some(None) } else { word.parse().ok().map(Some) }
}

pub fn malformed() -> io::Error {
    io::ErrorKind::InvalidData.into()
}
