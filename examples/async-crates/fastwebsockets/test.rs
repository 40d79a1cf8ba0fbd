//! An echo server on fastwebsockets. It omits the HTTP upgrade, whose API differs between releases.

use common::check_replies;
use fastwebsockets::{Frame, OpCode, Role, WebSocket};
use std::{io, net::SocketAddr};
use tokio::net::{TcpListener, TcpStream};
use tribunal::service::prelude::*;

async fn serve(address: SocketAddr) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        let mut socket = WebSocket::after_handshake(listener.accept().await?.0, Role::Server);
        tokio::spawn(async move {
            while let Ok(frame) = socket.read_frame().await
                && frame.opcode == OpCode::Text
                && socket.write_frame(Frame::text(frame.payload)).await.is_ok()
            {}
        });
    }
}

async fn connect(client: Client) -> Result<WebSocket<TcpStream>, Failure> {
    Ok(WebSocket::after_handshake(TcpStream::connect(client.server).await?, Role::Client))
}

async fn say(socket: &mut WebSocket<TcpStream>, number: u32) -> Result<String, Failure> {
    socket.write_frame(Frame::text(number.to_string().into_bytes().into())).await?;
    Ok(String::from_utf8_lossy(&socket.read_frame().await?.payload).into_owned())
}

#[tribunal::test]
async fn messages_come_back(trial: Trial) -> Verdict {
    trial.node("server").serve(serve);
    let history = trial.clients(4, any::<u32>, keep_connection(connect, say)).await;
    check_replies(&history, |number, reply| *reply == number.to_string())
}
