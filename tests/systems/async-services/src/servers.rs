//! The other services. Each function's comment says what its buggy version does.

use crate::Version::{self, Buggy, Fixed};
use crate::lines;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, RwLock, Semaphore, mpsc};
use tokio::time::sleep;

/// The time that a request spends on a disk or a database.
const WORK: Duration = Duration::from_millis(20);

/// Greets each subscriber, and then keeps its connection for good.
pub async fn feed(address: SocketAddr, version: Version) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        let mut stream = BufReader::new(listener.accept().await?.0);
        tokio::spawn(async move {
            lines::read(&mut stream).await?;
            stream.write_all(b"welcome\n").await?;
            match version {
                Buggy => std::future::pending().await, // waits for news
                Fixed => stream.read_u8().await,
            }
        });
    }
}

/// Holds a lock of std across an await, so that the next request blocks the thread.
pub async fn blocking(address: SocketAddr) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    let lock = std::sync::Mutex::new(());
    let answer = async || -> io::Result<()> {
        loop {
            let mut stream = BufReader::new(listener.accept().await?.0);
            let _guard = lock.lock(); // blocks the thread
            sleep(WORK).await;
            _ = lines::read(&mut stream).await;
            _ = stream.write_all(b"done\n").await;
        }
    };
    tokio::try_join!(answer(), answer()).map(drop)
}

/// Reports its progress under the lock that its own job, which it no longer polls, has.
pub async fn reporter(address: SocketAddr) -> io::Result<()> {
    async fn run(database: &Mutex<()>, time: Duration) {
        let _connection = database.lock().await; // waits for the database
        sleep(time).await; // has the database
    }

    let database = Arc::new(Mutex::new(()));
    let handle = move |request: String| {
        let database = database.clone();
        async move {
            let time = if request == "slow" { 10 * WORK } else { Duration::ZERO };
            let mut job = Box::pin(run(&database, time));
            loop {
                tokio::select! {
                    () = &mut job => return request,
                    () = sleep(5 * WORK) => run(&database, Duration::ZERO).await, // reports
                }
            }
        }
    };
    lines::serve(address, handle).await
}

/// A correct queue, whose `pop` waits for a `push`. It starts with `count` items.
pub async fn queue(address: SocketAddr, count: usize) -> io::Result<()> {
    let items = Arc::new(Semaphore::new(count));
    let handle = move |request: String| {
        let items = items.clone();
        async move {
            match request.as_str() {
                "push" => items.add_permits(1),
                _ => items.acquire().await.into_iter().for_each(|item| item.forget()),
            }
            request
        }
    };
    lines::serve(address, handle).await
}

/// A correct lock, which one request takes and another releases. A `read` waits while it is taken.
pub async fn lock(address: SocketAddr) -> io::Result<()> {
    let free = Arc::new(Semaphore::new(1));
    let handle = move |request: String| {
        let free = free.clone();
        async move {
            match request.as_str() {
                "lock" => free.acquire().await.into_iter().for_each(|permit| permit.forget()),
                "unlock" => free.add_permits(1 - free.available_permits().min(1)),
                _ => drop(free.acquire().await),
            }
            request
        }
    };
    lines::serve(address, handle).await
}

/// Spawns a task for each word of a request, and expects those to run in order.
pub async fn ordered(address: SocketAddr, version: Version) -> io::Result<()> {
    let handle = move |request: String| async move {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        for word in request.split(' ').map(String::from) {
            let sender = sender.clone();
            let task = tokio::spawn(async move { sender.send(word) });
            if version == Fixed {
                _ = task.await;
            }
        }

        drop(sender);
        let mut words = Vec::new();
        while receiver.recv_many(&mut words, usize::MAX).await > 0 {}
        words.join(" ")
    };
    lines::serve(address, handle).await
}

/// Sends as many bytes as a request says with one `write`, and ignores the count.
pub async fn download(address: SocketAddr, version: Version) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        let mut stream = BufReader::new(listener.accept().await?.0);
        tokio::spawn(async move {
            let body = "x".repeat(lines::read(&mut stream).await?.parse().unwrap_or(0));
            match version {
                Buggy => drop(stream.write(body.as_bytes()).await?),
                Fixed => stream.write_all(body.as_bytes()).await?,
            }
            stream.write_all(b"\n").await
        });
    }
}

/// Returns its request, but takes one `read` for all of it.
pub async fn echo(address: SocketAddr) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        let mut stream = listener.accept().await?.0;
        tokio::spawn(async move {
            let mut request = Vec::with_capacity(100);
            stream.read_buf(&mut request).await?;
            stream.write_all(&[&request[..], b"\n"].concat()).await
        });
    }
}

/// Takes a read lock twice for `read`, so a `write` that comes in between blocks both.
pub async fn ledger(address: SocketAddr, version: Version) -> io::Result<()> {
    let entries = Arc::new(RwLock::new(0));
    let handle = move |request: String| {
        let entries = entries.clone();
        async move {
            if request == "write" {
                *entries.write().await += 1;
            } else {
                let _first = entries.read().await;
                if version == Buggy {
                    let _second = entries.read().await; // reads again
                }
            }
            request
        }
    };
    lines::serve(address, handle).await
}

/// Tells each client how many requests have begun and not ended. As hyper does, it drops the
/// handler of a client that leaves, which then never ends.
pub async fn gauge(address: SocketAddr, version: Version) -> io::Result<()> {
    async fn count(active: Arc<AtomicU32>) -> u32 {
        active.fetch_add(1, SeqCst);
        sleep(Duration::from_millis(2)).await; // is counted
        active.fetch_sub(1, SeqCst) - 1
    }

    async fn answer(stream: TcpStream, active: Arc<AtomicU32>, version: Version) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        lines::read(&mut stream).await?;

        let others = match version {
            Fixed => tokio::spawn(count(active)).await?,
            Buggy => tokio::select! {
                biased;
                others = count(active) => others, // is a branch
                _ = stream.read_u8() => return Ok(()),
            },
        };
        stream.write_all(format!("{others}\n").as_bytes()).await
    }

    let listener = TcpListener::bind(address).await?;
    let active = Arc::new(AtomicU32::new(0));
    loop {
        tokio::spawn(answer(listener.accept().await?.0, active.clone(), version));
    }
}
