//! Splits the bytes of a connection into plain HTTP/1 requests.

/// The longest head of a request.
const MAX_HEAD: usize = 64 << 10;

/// What a client has sent on one connection since its last complete request.
#[derive(Default)]
pub(super) struct Connection {
    bytes: Vec<u8>,
    /// Whether it speaks another protocol.
    is_foreign: bool,
}

pub(super) struct Request {
    pub(super) bytes: Vec<u8>,
    /// Its first line and its headers.
    head: String,
}

impl Connection {
    /// Adds bytes, and returns the requests that they complete.
    ///
    /// # Errors
    /// Names a protocol that carries requests which cannot be repeated.
    pub(super) fn add(&mut self, bytes: &[u8]) -> Result<Vec<Request>, &'static str> {
        let mut requests = Vec::new();
        if !self.is_foreign {
            self.bytes.extend(bytes);
        }
        loop {
            match &self.bytes[..] {
                [0x16, 3, ..] => return Err("TLS"),
                start if start.starts_with(b"PRI * HTTP/2") => return Err("HTTP/2"),
                [] => return Ok(requests),
                // Servers ignore empty lines before a request.
                [b'\r' | b'\n', ..] => {
                    self.bytes.remove(0);
                    continue;
                }
                _ => {}
            }
            let end = find(&self.bytes, b"\r\n\r\n");
            let head = String::from_utf8_lossy(&self.bytes[..end.unwrap_or(0)]).into_owned();
            let is_http = head.lines().next().is_some_and(|line| line.contains(" HTTP/1."));
            if end.map_or(self.bytes.len() > MAX_HEAD, |_| !is_http) {
                *self = Self { bytes: Vec::new(), is_foreign: true };
                return Ok(requests);
            }
            let length =
                end.and_then(|end| Some(end + 4 + body_length(&head, &self.bytes[end + 4..])?));
            let Some(length) = length else { return Ok(requests) };
            requests.push(Request { bytes: self.bytes.drain(..length).collect(), head });
        }
    }
}

impl Request {
    /// Returns its method and its target.
    pub(super) fn title(&self) -> &str {
        self.head.split(" HTTP/1.").next().unwrap_or_default()
    }

    /// Returns its target, without the scheme and the host of one that is meant for a proxy.
    pub(super) fn path(&self) -> &str {
        let target = self.title().split(' ').nth(1).unwrap_or_default();
        let url = target.split_once("://").filter(|_| !target.starts_with('/'));
        url.map_or(target, |(_, rest)| rest.find('/').map_or("/", |start| &rest[start..]))
    }

    pub(super) fn has_header(&self, name: &str) -> bool {
        header(&self.head, name).is_some()
    }
}

pub(super) fn find(bytes: &[u8], part: &[u8]) -> Option<usize> {
    bytes.windows(part.len()).position(|window| window == part)
}

fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    let mut fields = head.lines().skip(1).filter_map(|line| line.split_once(':'));
    fields.find(|(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

/// Returns the length of the body at the start of `rest`, once all of it is there.
fn body_length(head: &str, rest: &[u8]) -> Option<usize> {
    if header(head, "transfer-encoding").is_none() {
        let length = header(head, "content-length").and_then(|it| it.parse().ok()).unwrap_or(0);
        return (length <= rest.len()).then_some(length);
    }
    let mut at = 0;
    loop {
        let line = at + find(rest.get(at..)?, b"\r\n")?;
        let digits = str::from_utf8(&rest[at..line]).ok()?.split(';').next()?;
        match usize::from_str_radix(digits.trim(), 16).ok()? {
            // Trailers may follow the last chunk.
            0 => return Some(line + find(&rest[line..], b"\r\n\r\n")? + 4),
            size => at = (line + 4).checked_add(size)?,
        }
    }
}

#[test]
fn requests_are_found_however_the_bytes_are_split() {
    let requests = [
        "GET /a HTTP/1.1\r\nHost: a\r\n\r\n",
        "POST /b HTTP/1.1\r\ncontent-LENGTH: 4\r\n\r\n\r\n\r\n",
        "PUT /c HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n\
         5;x\r\n0\r\n\r\n\r\n0\r\nA: b\r\n\r\n",
    ];
    let all = requests.concat();
    for size in 1..all.len() {
        let mut connection = Connection::default();
        let found = all.as_bytes().chunks(size).flat_map(|it| connection.add(it).expect("HTTP"));
        assert_eq!(found.map(|it| it.bytes).collect::<Vec<_>>(), requests.map(str::as_bytes));
    }
    assert_eq!(Connection::default().add(&[0x16, 3, 1]).err(), Some("TLS"));
    assert!(Connection::default().add(b"SET a b\r\n\r\n").expect("no error").is_empty());
}
