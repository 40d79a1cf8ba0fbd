//! Clients that keep their connections between operations.

use crate::workload::{Client, Failure, Task};
use std::any::Any;
use std::cell::RefCell;
use std::net::SocketAddr;
use std::sync::Arc;

/// A connection that no operation is using.
struct Idle {
    server: SocketAddr,
    connection: Box<dyn Any>,
}

thread_local! {
    /// The idle connections of this thread's client.
    static IDLE: RefCell<Vec<Idle>> = const { RefCell::new(Vec::new()) };
}

/// Returns client code for [`Trial::clients`](crate::Trial::clients) or
/// [`Trial::script`](crate::Trial::script) that keeps each client's connection to each server.
///
/// `connect` opens a connection. If it fails, the operation has had no effect. `ask` performs one
/// operation. After a [`Failure::Info`], a timeout or a crash of the client, the connection is
/// closed, and the next operation opens another.
///
/// # Examples
///
/// ```no_run
/// # use service::{Client, Trial, keep_connection};
/// # use tokio::{io::{AsyncReadExt, AsyncWriteExt}, net::TcpStream};
/// # async fn test(trial: Trial) {
/// let connect = async |client: Client| Ok(TcpStream::connect(client.server).await?);
/// let add = async |stream: &mut TcpStream, amount: u8| {
///     stream.write_u8(amount).await?;
///     Ok(stream.read_u64().await?)
/// };
/// let history = trial.clients(3, || 1..10u8, keep_connection(connect, add)).await;
/// # }
/// ```
pub fn keep_connection<C: 'static, Op: 'static, Ret>(
    connect: impl AsyncFn(Client) -> Result<C, Failure> + Send + Sync + 'static,
    ask: impl AsyncFn(&mut C, Op) -> Result<Ret, Failure> + Send + Sync + 'static,
) -> impl Fn(Client, Op) -> Task<Result<Ret, Failure>> + Send + Sync + 'static {
    let code = Arc::new((connect, ask));
    move |client, op| {
        let code = code.clone();
        Box::pin(async move {
            let (connect, ask) = &*code;
            let server = client.server;
            let mut connection = match take_idle(server) {
                Some(connection) => connection,
                None => match connect(client).await {
                    Ok(connection) => Box::new(connection),
                    Err(Failure::Fail(why) | Failure::Info(why)) => return Err(Failure::Fail(why)),
                },
            };
            let result = ask(&mut connection, op).await;

            // After an unknown outcome, a late reply could be taken for that of the next operation.
            if !matches!(result, Err(Failure::Info(_))) {
                IDLE.with_borrow_mut(|idle| idle.push(Idle { server, connection }));
            }
            result
        })
    }
}

/// Takes this client's idle connection to a server, if it has one of this type.
fn take_idle<C: 'static>(server: SocketAddr) -> Option<Box<C>> {
    IDLE.with_borrow_mut(|idle| {
        let index =
            idle.iter().position(|kept| kept.server == server && kept.connection.is::<C>())?;
        idle.remove(index).connection.downcast().ok()
    })
}

/// Closes the idle connections of this thread's client.
pub(crate) fn close_idle() {
    drop(IDLE.take());
}
