//! A PostgreSQL client that speaks only the simple query protocol.

use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tribunal::Failure;

pub struct Connection(BufReader<TcpStream>);

impl Connection {
    pub async fn open(server: SocketAddr) -> Result<Self, Failure> {
        let mut connection = Self(BufReader::new(TcpStream::connect(server).await?));
        connection.exchange(b"", b"\0\x03\0\0user\0postgres\0\0").await?;
        Ok(connection)
    }

    /// Returns the first column of each row. Only a conflict is a definite failure.
    pub async fn query(&mut self, sql: &str) -> Result<Vec<String>, Failure> {
        self.exchange(b"Q", &[sql.as_bytes(), b"\0"].concat()).await
    }

    async fn exchange(&mut self, tag: &[u8], body: &[u8]) -> Result<Vec<String>, Failure> {
        self.0.write_all(&[tag, &(body.len() as u32 + 4).to_be_bytes(), body].concat()).await?;
        let (mut rows, mut conflict) = (Vec::new(), None);
        loop {
            let tag = self.0.read_u8().await?;
            let mut body = vec![0; self.0.read_u32().await? as usize - 4];
            self.0.read_exact(&mut body).await?;
            let field = |code| {
                let found =
                    body.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(&[code]));
                String::from_utf8_lossy(found.unwrap_or_default()).into_owned()
            };
            match tag {
                b'D' => rows.push(String::from_utf8_lossy(&body[6..]).into_owned()),
                b'E' if field(b'C').starts_with("40") => conflict = Some(field(b'M')),
                b'E' => return Err(Failure::Info(field(b'M'))),
                b'Z' => return conflict.map_or(Ok(rows), |why| Err(Failure::Fail(why))),
                _ => {}
            }
        }
    }
}

/// Runs a query as soon as the server has recovered.
pub async fn query_when_ready(server: SocketAddr, sql: &str) -> Vec<String> {
    loop {
        let attempt = async { Connection::open(server).await?.query(sql).await };
        if let Ok(Ok(rows)) = timeout(Duration::from_secs(5), attempt).await {
            return rows;
        }
        sleep(Duration::from_millis(200)).await;
    }
}
