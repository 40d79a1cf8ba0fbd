//! A node's connections and event loop.
//!
//! A node keeps one connection to each peer, and only sends on it. Clients and peers connect to the
//! same port.

use super::Bug;
use super::message::{Command, Message};
use super::node::{Links, Node};
use super::storage::Storage;
use crate::wire::{malformed, receive, send};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::io::{AsyncReadExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::sync::oneshot;
use tokio::time::{sleep, sleep_until, timeout};

const CONNECT_TIMEOUT: Duration = Duration::from_millis(800);
const RECONNECT_DELAY: Duration = Duration::from_millis(100);

enum Event {
    Message(Message),
    Call(Command, oneshot::Sender<String>),
}

/// Runs node `id` of `cluster`, with its log in `folder`. A disk error ends it.
pub async fn serve(
    id: usize,
    cluster: Vec<SocketAddr>,
    folder: PathBuf,
    bug: Bug,
) -> io::Result<()> {
    let storage = Storage::recover(&folder, bug)?;
    let listener = TcpListener::bind(cluster[id]).await?;
    let mut links = Links::new();
    for (peer, address) in cluster.into_iter().enumerate().filter(|(peer, _)| *peer != id) {
        let (sender, queue) = mpsc::unbounded_channel();
        links.insert(peer, sender);
        tokio::spawn(link(address, queue));
    }
    let mut node = Node::new(id, links, storage, bug);
    let (events, mut inbox) = mpsc::unbounded_channel();
    loop {
        tokio::select! {
            biased;
            Some(event) = inbox.recv() => match event {
                Event::Message(message) => node.on_message(message)?,
                Event::Call(command, client) => node.on_call(command, client)?,
            },
            accepted = listener.accept() => {
                tokio::spawn(listen(accepted?.0, events.clone()));
            }
            () = sleep_until(node.deadline()) => node.on_deadline()?,
        }
    }
}

/// Passes on a peer's messages, or a client's call and its answer.
async fn listen(stream: TcpStream, events: UnboundedSender<Event>) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let line = receive(&mut stream).await?;
        if let Some(message) = Message::parse(&line) {
            let _ = events.send(Event::Message(message));
        } else {
            let (client, answer) = oneshot::channel();
            let _ = events.send(Event::Call(Command::parse(&line).ok_or_else(malformed)?, client));
            return send(stream.get_mut(), &answer.await.map_err(io::Error::other)?).await;
        }
    }
}

/// Keeps a connection to a peer. Messages are dropped while there is none.
async fn link(peer: SocketAddr, mut queue: UnboundedReceiver<Message>) {
    loop {
        if let Ok(Ok(stream)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(peer)).await {
            let _ = forward(stream, &mut queue).await;
        }
        sleep(RECONNECT_DELAY).await;
        while queue.try_recv().is_ok() {}
    }
}

/// Sends messages until the connection ends.
async fn forward(mut stream: TcpStream, queue: &mut UnboundedReceiver<Message>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    loop {
        tokio::select! {
            biased;
            // The peer sends nothing, so a read returns only when the connection ends.
            ended = stream.read_u8() => return ended.map(drop),
            Some(message) = queue.recv() => send(&mut stream, &message.to_string()).await?,
        }
    }
}
