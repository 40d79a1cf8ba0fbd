//! A proxy in front of a server, whose connections can be cut.
//!
//! The real engine's proxy carries frames of the shell and draws a fate for each. These servers
//! speak what they like, so this one carries bytes, and knows only whether they pass.

use std::cell::Cell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// How long accepting rests when the system has no sockets left.
const REST: Duration = Duration::from_millis(20);

/// A way to a server. It ends with the `LocalSet` in which it was opened.
pub(crate) struct Way {
    /// Where it begins.
    pub(crate) address: SocketAddr,
    port: Rc<Cell<u16>>,
    cut: watch::Sender<bool>,
}

impl Way {
    /// Opens a way to this port.
    pub(crate) async fn open(port: u16) -> io::Result<Self> {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
        let address = listener.local_addr()?;
        let port = Rc::new(Cell::new(port));
        let (cut, is_cut) = watch::channel(false);
        tokio::task::spawn_local(accept(listener, Rc::clone(&port), is_cut));
        Ok(Self { address, port, cut })
    }

    /// New connections lead there.
    pub(crate) fn lead_to(&self, port: u16) {
        self.port.set(port);
    }

    /// Nothing passes, or all that was held back, as when a network has healed.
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

/// One connection. Where nobody listens it ends at once.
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
    // That there is no more is news too. Dropping the half says it.
    until(&mut cut, false).await;
}

/// Waits until something is so; false when nobody can make it so any more. It holds on to nothing,
/// for that would keep whoever changes it waiting.
pub(crate) async fn until(told: &mut watch::Receiver<bool>, is: bool) -> bool {
    told.wait_for(|now| *now == is).await.is_ok()
}
