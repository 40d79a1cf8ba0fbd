//! A proxy in front of a server, whose connections can be cut.
//!
//! The real engine's proxy understands the shell's frames and decides the fate of each. These
//! servers use their own protocols, so this proxy forwards raw bytes and can only block them.

use std::cell::Cell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The delay before retrying a failed `accept`, as when the system has run out of sockets.
const REST: Duration = Duration::from_millis(20);

/// A TCP proxy to a server. It runs until the `LocalSet` in which it was opened is dropped.
pub(crate) struct Way {
    /// The address that the proxy listens on.
    pub(crate) address: SocketAddr,
    port: Rc<Cell<u16>>,
    cut: watch::Sender<bool>,
}

impl Way {
    /// Starts a proxy that forwards to `port`.
    pub(crate) async fn open(port: u16) -> io::Result<Self> {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
        let address = listener.local_addr()?;
        let port = Rc::new(Cell::new(port));
        let (cut, is_cut) = watch::channel(false);
        tokio::task::spawn_local(accept(listener, Rc::clone(&port), is_cut));
        Ok(Self { address, port, cut })
    }

    /// Forwards new connections to `port`.
    pub(crate) fn lead_to(&self, port: u16) {
        self.port.set(port);
    }

    /// Blocks or unblocks traffic. Bytes that were held back are delivered when it is unblocked.
    pub(crate) fn cut(&self, cut: bool) {
        self.cut.send_replace(cut);
    }
}

async fn accept(listener: TcpListener, port: Rc<Cell<u16>>, cut: watch::Receiver<bool>) {
    loop {
        match listener.accept().await {
            Ok((near, _)) => {
                tokio::task::spawn_local(connect(near, Rc::clone(&port), cut.clone()));
            }
            Err(_) => tokio::time::sleep(REST).await,
        }
    }
}

/// Proxies one connection. It is closed immediately if the server is not listening.
async fn connect(near: TcpStream, port: Rc<Cell<u16>>, mut cut: watch::Receiver<bool>) {
    if !until(&mut cut, false).await {
        return;
    }
    let Ok(far) = TcpStream::connect(("127.0.0.1", port.get())).await else { return };
    if near.set_nodelay(true).and_then(|()| far.set_nodelay(true)).is_err() {
        return;
    }
    let ((near_read, near_write), (far_read, far_write)) = (near.into_split(), far.into_split());
    tokio::join!(carry(near_read, far_write, cut.clone()), carry(far_read, near_write, cut));
}

async fn carry(mut read: OwnedReadHalf, mut write: OwnedWriteHalf, mut cut: watch::Receiver<bool>) {
    let mut buffer = vec![0; 16 << 10];
    while let Ok(length @ 1..) = read.read(&mut buffer).await {
        if !until(&mut cut, false).await || write.write_all(&buffer[..length]).await.is_err() {
            return;
        }
    }
    // A partition delays EOF too. Dropping the write half sends it.
    until(&mut cut, false).await;
}

/// Waits until the watched flag equals `is`. Returns `false` if the sender was dropped. It does not
/// return the borrow of the value, which would block the sender.
pub(crate) async fn until(told: &mut watch::Receiver<bool>, is: bool) -> bool {
    told.wait_for(|now| *now == is).await.is_ok()
}
