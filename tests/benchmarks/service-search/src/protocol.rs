//! The clients' protocol: one request and one response on each connection, as lines of JSON.

use crate::wire::{receive, send};
use serde::{Deserialize, Serialize};
use std::io;
use std::net::SocketAddr;
use tokio::io::BufReader;
use tokio::net::TcpListener;

/// A missing key has the empty value, so a put of that value is a deletion.
#[derive(Clone, Serialize, Deserialize)]
pub enum Request {
    Get(String),
    Update(String, Update),
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Update {
    Put(String),
    Append(String),
}

impl Update {
    pub fn apply(&self, value: &mut String) {
        match self {
            Self::Put(text) => value.clone_from(text),
            Self::Append(text) => value.push_str(text),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub enum Response {
    Value(String),
    Done,
    /// The request has had no effect, and this server may accept it.
    Redirect(SocketAddr),
}

/// Answers each connection in a task of its own. An error closes it without a response.
pub async fn listen<F>(
    address: SocketAddr,
    handle: impl Fn(Request) -> F + Clone + Send + 'static,
) -> io::Result<()>
where
    F: Future<Output = io::Result<Response>> + Send,
{
    let listener = TcpListener::bind(address).await?;
    loop {
        let (stream, _) = listener.accept().await?;
        let handle = handle.clone();
        tokio::spawn(async move {
            let mut stream = BufReader::new(stream);
            let request = serde_json::from_str(&receive(&mut stream).await?)?;
            let response = serde_json::to_string(&handle(request).await?)?;
            send(stream.get_mut(), &response).await
        });
    }
}
