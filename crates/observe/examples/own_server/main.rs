//! An example that tests your own server. The server loses writes unless `PROMPTLY=1` is set:
//! `cargo run -p observe --features trial --example own_server`

mod server;

use observe::{Failure, Place, Register, Service, Value, json};
use std::net::SocketAddr;
use std::process::{Command, ExitCode};
use std::{env, io};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

/// How the server is started, and how clients call it.
struct Own {
    /// Whether to pass `--promptly` to the server.
    promptly: bool,
}

impl Service for Own {
    type Op = Register;
    type Client = BufReader<TcpStream>;

    fn command(&self, place: &Place) -> io::Result<Command> {
        let mut command = Command::new(env::current_exe()?);
        command.args(["serve", &place.port.to_string()]).arg(place.folder.join("value"));
        if self.promptly {
            command.arg("--promptly");
        }
        Ok(command)
    }

    async fn connect(&self, server: SocketAddr) -> Result<Self::Client, Failure> {
        Ok(BufReader::new(TcpStream::connect(server).await?))
    }

    async fn call(&self, client: &mut Self::Client, op: &Register) -> Result<Value, Failure> {
        let line = match op {
            Register::Read => "read\n".to_owned(),
            Register::Write(value) => format!("write {value}\n"),
            Register::Cas(old, new) => format!("cas {old} {new}\n"),
        };
        client.write_all(line.as_bytes()).await?;
        let mut answer = String::new();
        client.read_line(&mut answer).await?;
        match answer.trim_end() {
            "" => Err(Failure::Info("connection closed".into())),
            "none" | "done" => Ok(Value::Null),
            "other" => Ok(json!(false)),
            number => Ok(json!(number.parse::<i64>()?)),
        }
    }
}

fn main() -> ExitCode {
    if env::args().nth(1).is_some_and(|word| word == "serve") {
        return server::run(env::args().skip(2));
    }
    observe::main("own_server", &Own { promptly: env::var_os("PROMPTLY").is_some() })
}
